/**
 * Finds the live brokers that this broker cannot reach. A session proves only a path to the store, so such a broker is
 * never fenced. registration.ts publishes the result, and controller/link-cuts.ts acts on it.
 *
 * There are no heartbeats. A peer is probed only while there is a doubt, such as a request that is unanswered for a
 * second. Any response ends the doubt, so a link that is slow, or works for a moment, is not cut. Time is measured in
 * checks, so that a pause of this process counts as only one.
 */
import type { Network } from '@ottla/base/network'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { BrokerConnection } from '@ottla/client/connection'
import type { BrokerConfig } from '@ottla/config'
import { endpointOf, type MetadataImage, type Uuid } from '@ottla/metadata'

/** A peer is unreachable after this many checks, which take a session timeout. Each check starts a probe. */
const CHECKS_MAX = 9
/** After this many checks, all other peers are probed too, because the fault may be this broker's own. */
const WIDENING_CHECKS = 2
/**
 * Those peers are reported together with the first one. Otherwise a broker that can reach no other would at first seem
 * to have one cut link, and the healthy broker at its other end would give way.
 */
const FURTHER_CHECKS_MAX = CHECKS_MAX - WIDENING_CHECKS - 1

/** What the users of inter-broker connections observe. */
export interface PeerSigns {
  /** Called when a connection to the broker has failed, or it is slow to respond. */
  doubt(brokerId: number): void
  /** Called when the broker has responded. */
  responded(brokerId: number): void
}

export interface PeerWatchOptions {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly config: () => BrokerConfig
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
}

interface Doubt {
  readonly incarnation: Uuid
  /** Aborts the probes in flight. */
  readonly ended: AbortController
  checks: number
}

export class PeerWatch implements PeerSigns, AsyncDisposable {
  readonly #options: PeerWatchOptions
  readonly #doubts = new Map<number, Doubt>()
  /** Each probe times out after a session timeout, so there are at most `CHECKS_MAX` for each peer. */
  readonly #probes = new Set<Promise<void>>()
  #timer: Timer | null = null
  #isDisposed = false

  constructor(options: PeerWatchOptions) {
    this.#options = options
  }

  /** The ids of the unreachable brokers, in ascending order. */
  get unreachable(): number[] {
    if (!this.#doubts.values().some(({ checks }) => checks >= CHECKS_MAX)) return []
    const lasting = [...this.#doubts].filter(([, { checks }]) => checks >= FURTHER_CHECKS_MAX)
    return lasting.map(([id]) => id).sort((a, b) => a - b)
  }

  doubt(brokerId: number): void {
    const incarnation = this.#servingIncarnation(brokerId)
    if (incarnation === null || this.#doubts.has(brokerId) || this.#isDisposed) return
    this.#doubts.set(brokerId, { incarnation, ended: new AbortController(), checks: 0 })
    this.#scheduleCheck()
  }

  responded(brokerId: number): void {
    this.#doubts.get(brokerId)?.ended.abort()
    this.#doubts.delete(brokerId)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    this.#timer?.cancel()
    for (const id of this.#doubts.keys()) this.responded(id)
    await Promise.all(this.#probes)
  }

  /** Returns null for a broker that starts, stops or has died, because it is expected to accept no connection. */
  #servingIncarnation(id: number): Uuid | null {
    const session = this.#options.image().sessions.get(id)
    return session === undefined || session.stopping || id === this.#options.brokerId ? null : session.incarnation
  }

  get #sessionMs(): number {
    return this.#options.config().int('broker.session.timeout.ms')
  }

  #scheduleCheck(): void {
    this.#timer ??= this.#options.timers.after(this.#sessionMs / CHECKS_MAX, () => {
      this.#timer = null
      for (const [id, doubt] of [...this.#doubts]) this.#check(id, doubt)
    })
  }

  #check(id: number, doubt: Doubt): void {
    if (this.#servingIncarnation(id) !== doubt.incarnation) return this.responded(id)
    const probe = this.#probe(id, doubt.ended.signal).finally(() => this.#probes.delete(probe))
    this.#probes.add(probe)
    if (++doubt.checks === WIDENING_CHECKS) for (const other of this.#options.image().sessions.keys()) this.doubt(other)
    this.#scheduleCheck()
  }

  async #probe(id: number, signal: AbortSignal): Promise<void> {
    const { brokerId, image, config, network, clock, timers } = this.#options
    const { brokers, controllerId, controllerListener } = image()
    const broker = brokers.get(id)
    const listener = (id === controllerId ? controllerListener : null) ?? config().interBrokerListenerName
    const endpoint = broker && endpointOf(broker, listener)
    if (endpoint === undefined) return
    const { host, port } = endpoint
    const options = { clientId: `broker-${brokerId}-probe`, connectTimeoutMs: this.#sessionMs, signal }
    const connection = await BrokerConnection.open({ host, port, network, clock, timers, ...options }).catch(() => null)
    if (connection !== null) this.responded(id)
    await connection?.[Symbol.asyncDispose]()
  }
}
