/**
 * Runs the steps of the continuous balancer (packages/balance) in a service's thread, for as long as a broker of this
 * process is the controller. It reports them in the status, the metrics, the log and the audit trail.
 */
import type { BalancerSettings, BalancerStatus, ReasonedMove, Step } from '@ottla/balance'
import { errorMessageOf } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { family, type MetricDefinition } from '@ottla/base/metrics'
import { pause, type Timers } from '@ottla/base/time'
import type { ServiceTrail } from '@ottla/broker/options'
import type { BrokerConfig } from '@ottla/config'

const RESTART_PAUSE_MS = 10_000
const ACTOR = { principal: 'Service:balancer', address: '127.0.0.1', port: 0, clientId: 'ottla-balancer', listener: '' }

export const BALANCER_METRICS = {
  ottla_balancer_blocked: {
    type: 'gauge',
    help: '1 if the balancer cannot do something that is needed. "ottla cluster balancer" says why.',
  },
  ottla_balancer_pending_moves: { type: 'gauge', help: 'Moves that are in progress or planned.' },
  ottla_balancer_pending_bytes: { type: 'gauge', help: 'The size of the replicas that these moves copy.' },
  ottla_balancer_moves_total: { type: 'counter', help: 'Moves that the balancer has started.' },
  ottla_balancer_moved_bytes_total: { type: 'counter', help: 'The size of the replicas that it has started to copy.' },
} as const satisfies Record<string, MetricDefinition>

export interface BalancerHostOptions {
  /** Returns the settings of the controller's broker, or null if the controller is not in this process. */
  readonly config: () => BrokerConfig | null
  /** Sends a request to the balancer's thread, and starts the thread if necessary. */
  readonly query: (url: string) => Promise<unknown>
  readonly trail: () => ServiceTrail | null
  readonly timers: Timers
  readonly logger: Logger
}

export class BalancerHost {
  /** Null until the first step has ended. */
  status: BalancerStatus | null = null
  readonly #options: BalancerHostOptions
  #moves = 0
  #movedBytes = 0

  constructor(options: BalancerHostOptions) {
    this.#options = options
  }

  /**
   * Resolves when the signal aborts, the controller is elsewhere, or the balancer is off and has removed its throttle.
   * Never rejects.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { config, timers } = this.#options
    for (let now = config(); now !== null && !signal.aborted; now = config()) {
      const settings = settingsOf(now)
      const { status, started, hasWork, pauseMs } = await this.#step(settings)
      if (signal.aborted) return
      for (const move of started) this.#record(move)
      this.#report(status)
      if (!settings.isEnabled && !hasWork) return
      await pause(pauseMs, { timers, signal })
    }
  }

  metrics(): string {
    if (this.status === null) return ''
    const values: Record<keyof typeof BALANCER_METRICS, number> = {
      ottla_balancer_blocked: Number(this.status.state === 'blocked'),
      ottla_balancer_pending_moves: this.status.pendingMoves,
      ottla_balancer_pending_bytes: this.status.pendingBytes,
      ottla_balancer_moves_total: this.#moves,
      ottla_balancer_moved_bytes_total: this.#movedBytes,
    }
    const names = Object.keys(values) as (keyof typeof values)[]
    return names.map((name) => family(name, BALANCER_METRICS[name], values[name])).join('')
  }

  async #step(settings: BalancerSettings): Promise<Step> {
    try {
      return (await this.#options.query(`/step?${new URLSearchParams({ settings: JSON.stringify(settings) })}`)) as Step
    } catch (error) {
      const message = `The balancer has failed, and restarts: ${errorMessageOf(error)}`
      const status = { state: 'blocked', message, running: [], next: [], pendingMoves: 0, pendingBytes: 0 } as const
      return { status, started: [], observedMs: null, hasWork: true, pauseMs: RESTART_PAUSE_MS }
    }
  }

  #record({ topic, partition, from, to, bytes, reason }: ReasonedMove): void {
    const { logger, trail } = this.#options
    this.#moves++
    this.#movedBytes += bytes
    const data = { partition, from, to, bytes, reason }
    logger.info('The balancer has started a move', { event: 'balancer.move-started', topic, ...data })
    const resource = { type: 'topic', name: topic, data }
    const audit = trail()
    if (audit?.isRecording !== true) return
    audit.begin(ACTOR)([
      { service: 'balancer', operation: 'MovePartition', activity: 'update', resource, status: 'success' },
    ])
  }

  #report(status: BalancerStatus): void {
    const { logger } = this.#options
    const { state, message: why } = status
    if (state !== this.status?.state) {
      if (state !== 'blocked') logger.info(`The balancer is ${state}`, { event: 'balancer.state-changed', why })
      else
        logger.warn('The balancer is blocked. Run "ottla cluster balancer" for the remedy', {
          event: 'balancer.blocked',
          why,
        })
    }
    this.status = status
  }
}

function settingsOf(config: BrokerConfig): BalancerSettings {
  const diskFailureMs = config.int('balancer.disk.failure.ms')
  return {
    isEnabled: config.boolean('balancer.enable'),
    brokerFailureMs: config.int('balancer.broker.failure.ms'),
    ...(diskFailureMs >= 0 && { diskFailureMs }),
    bytesPerSecond: config.int('balancer.throttle.bytes.per.second'),
    excludedTopics: config.list('balancer.exclude.topics'),
    excludedBrokers: [],
  }
}
