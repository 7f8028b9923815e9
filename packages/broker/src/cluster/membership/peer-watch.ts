/**
 * Detects a controller that this broker cannot reach. Such a controller can still reach the store, so its term does not
 * expire, but no other broker can change metadata. unresponsive-leaders.ts ends its term once enough brokers have
 * reported it.
 *
 * There are no heartbeats. The broker connects to the controller only while it has a reason for doubt: one of its own
 * calls is slow, or another broker has reported the controller.
 */
import type { Network } from '@ottla/base/network'
import { type Clock, pause, type Timers } from '@ottla/base/time'
import { BrokerConnection } from '@ottla/client/connection'
import type { BrokerConfig } from '@ottla/config'
import { endpointOf, type MetadataImage, unresponsiveReportKey } from '@ottla/metadata'
import type { UnresponsiveLeaders } from './unresponsive-leaders.ts'

/** The minimum interval between two connection attempts. */
const PROBE_PAUSE_MS = 500
/**
 * The controller is reported when all attempts have failed for a session timeout, which allows for at least this many
 * attempts.
 */
const PROBES_PER_SESSION = 3

export interface ControllerWatchOptions {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly config: () => BrokerConfig
  readonly reports: Pick<UnresponsiveLeaders, 'report' | 'withdraw'>
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
}

export class ControllerWatch implements AsyncDisposable {
  readonly #options: ControllerWatchOptions
  readonly #stop = new AbortController()
  #watching: Promise<void> | null = null

  constructor(options: ControllerWatchOptions) {
    this.#options = options
  }

  /** Checks the current controller, until it responds or is replaced. */
  check(): void {
    this.#watching ??= this.#watch(this.#options.image()).finally(() => {
      this.#watching = null
    })
  }

  publish({ silentReports, sessions, controllerId }: MetadataImage): void {
    if (silentReports.size === 0) return
    if (sessions.keys().some((id) => silentReports.has(unresponsiveReportKey(controllerId, id)))) this.check()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#watching
  }

  async #watch({ controllerId, controllerEpoch }: MetadataImage): Promise<void> {
    const { brokerId, image, config, reports, clock, timers } = this.#options
    const { signal } = this.#stop
    if (controllerId === brokerId || !image().brokers.has(controllerId)) return
    const sessionMs = config().int('broker.session.timeout.ms')
    const reportAtMs = clock.monotonicMs() + sessionMs
    const isInOffice = (): boolean =>
      !signal.aborted && image().controllerId === controllerId && image().controllerEpoch === controllerEpoch
    let isReported = false
    while (isInOffice() && !(await this.#responds(sessionMs / PROBES_PER_SESSION))) {
      if (isInOffice() && clock.monotonicMs() >= reportAtMs) {
        isReported = true
        reports.report(controllerId, 'controller')
      }
      await pause(PROBE_PAUSE_MS, { timers, signal })
    }
    if (isReported && !signal.aborted) reports.withdraw(controllerId, 'controller')
    await pause(PROBE_PAUSE_MS, { timers, signal })
  }

  async #responds(connectTimeoutMs: number): Promise<boolean> {
    const { brokerId, image, config, network, clock, timers } = this.#options
    const { brokers, controllerId, controllerListener } = image()
    const broker = brokers.get(controllerId)
    const endpoint = broker && endpointOf(broker, controllerListener ?? config().interBrokerListenerName)
    if (endpoint === undefined) return false
    const { host, port } = endpoint
    const options = { clientId: `broker-${brokerId}-controller`, connectTimeoutMs, signal: this.#stop.signal }
    const connection = await BrokerConnection.open({ host, port, network, clock, timers, ...options }).catch(() => null)
    await connection?.[Symbol.asyncDispose]()
    return connection !== null
  }
}
