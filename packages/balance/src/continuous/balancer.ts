/**
 * One step of the continuous balancer: reads the cluster, lets the policy decide, and sends the requests. Its caller
 * repeats the step: the controller's `ottla start`, or `ottla cluster balance --continuous`. Nothing is retried within
 * a step, because the next one starts from what the cluster shows then.
 */
import { errorMessageOf } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { alterPartitionReassignments, listPartitionReassignments } from '@ottla/client/admin'
import { keyOf } from '../cluster-state.ts'
import { cancelMoves, electPreferredLeaders, runningMoveOf, withAdded } from '../moves.ts'
import { isTransientError } from '../retries.ts'
import { presentBrokers, readCluster } from '../snapshot.ts'
import type { Copy } from '../throttle.ts'
import { TieredSizes } from '../tiered-sizes.ts'
import { TrafficMeter } from '../traffic.ts'
import { catchUpRate, MarkedThrottle } from './marked-throttle.ts'
import { type Decision, type Observation, Policy } from './policy.ts'
import { type BalancerSettings, type BalancerStatus, idleStatus, type ReasonedMove } from './status.ts'

/** The pause between steps while moves are pending, and otherwise. */
const BUSY_PAUSE_MS = 1_000
const IDLE_PAUSE_MS = 5_000
/** In a large cluster, the pause is this many times as long as reading it took, up to PAUSE_MS_MAX. */
const PAUSE_PER_READ = 4
const PAUSE_MS_MAX = 30_000
/**
 * How long a step waits for one broker. A longer wait for a broker that has died would leave the previous status in
 * place.
 */
const RESPONSE_MS_MAX = 10_000
/** Nothing is started or cancelled on older observations, as after a suspension of the process. */
const OBSERVATION_AGE_MS_MAX = 60_000
/** Failing steps are an outage at first, and need an operator after this time. */
const FAILING_MS_MAX = 60_000

export interface Step {
  readonly status: BalancerStatus
  readonly started: readonly ReasonedMove[]
  /** When the cluster was as the status says, on the balancer's clock. Null if the step has failed. */
  readonly observedMs: number | null
  /** Whether a move or a throttle of the balancer may remain. */
  readonly hasWork: boolean
  /** When the next step is due. */
  readonly pauseMs: number
}

type Requests = Pick<Decision, 'start' | 'cancel'>
type Outcome = Pick<ReasonedMove, 'topic' | 'partition'> & { readonly error: Error | null }

export class Balancer {
  readonly #client: Client
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #policy = new Policy()
  readonly #meter: TrafficMeter
  readonly #sizes: TieredSizes
  readonly #throttle: MarkedThrottle
  #failingSinceMs: number | null = null

  /** `clock` measures the balancer's waits. The simulator passes a faster one. */
  constructor(client: Client, clock: Pick<Clock, 'monotonicMs'> = client.ports.clock) {
    this.#client = client
    this.#clock = clock
    this.#meter = new TrafficMeter(client)
    this.#sizes = new TieredSizes(client)
    this.#throttle = new MarkedThrottle(client)
  }

  /** Rejects only if the signal aborts. Other errors become the status. */
  async step(settings: BalancerSettings, signal: AbortSignal): Promise<Step> {
    const started: ReasonedMove[] = []
    try {
      const step = await this.#step(settings, { signal, started })
      this.#failingSinceMs = null
      return step
    } catch (error) {
      signal.throwIfAborted()
      const nowMs = this.#clock.monotonicMs()
      this.#failingSinceMs ??= nowMs
      const state = nowMs - this.#failingSinceMs < FAILING_MS_MAX ? 'waiting' : 'blocked'
      const status = idleStatus(state, `Retrying after an error: ${errorMessageOf(error)}`)
      return { status, started, observedMs: null, hasWork: true, pauseMs: IDLE_PAUSE_MS }
    }
  }

  async #step(
    settings: BalancerSettings,
    { signal, started }: { readonly signal: AbortSignal; readonly started: ReasonedMove[] },
  ): Promise<Step> {
    const client = this.#client
    const beginMs = this.#clock.monotonicMs()
    const observation = await this.#observe(signal)
    const decision = this.#policy.decide(observation, settings)
    const { status, elect } = decision
    const copies = status.running.map(withAdded).filter(({ adding }) => adding.length > 0)
    const bytesInOf = (copy: Copy): number => this.#policy.bytesInOf(keyOf(copy))
    const rateOf = (id: number): number => settings.bytesPerSecond + catchUpRate(id, { copies, bytesInOf })
    const errors: Error[] = []
    const rejected = new Set<string>()
    // A retriable error concerns the cluster, and fails the step. Any other concerns only its partition.
    const note = ({ error, ...partition }: Outcome): void => {
      if (error !== null && isTransientError(error)) errors.push(error)
      else {
        this.#policy.noteOutcome(keyOf(partition), error?.message ?? null)
        if (error !== null) rejected.add(keyOf(partition))
      }
    }
    let unchanged: ReadonlyMap<string, Error>
    try {
      unchanged = await this.#throttle.apply({ copies, rateOf: settings.isEnabled ? rateOf : null })
      const errorOf = (move: ReasonedMove) =>
        withAdded(move).adding.length > 0 ? (unchanged.get(move.topic) ?? null) : null
      const throttled = decision.start.filter((move) => errorOf(move) === null)
      for (const move of decision.start) if (!throttled.includes(move)) note({ ...move, error: errorOf(move) })
      const { start, cancel } = await this.#confirmed({ ...decision, start: throttled }, { signal, beginMs })
      for (const outcome of await this.#start(start, { signal, started })) note(outcome)
      if (cancel.length > 0) for (const outcome of await cancelMoves(client, cancel, { signal })) note(outcome)
    } finally {
      this.#policy.putBack(decision.start.filter((move) => !started.includes(move) && !rejected.has(keyOf(move))))
    }
    if (elect.length > 0) errors.push(...(await electPreferredLeaders(client, { signal, partitions: elect })))
    if (errors.length > 0) throw errors[0]
    const [leftover] = [...unchanged].filter(([topic]) => !decision.start.some((move) => move.topic === topic))
    const hasWork = status.pendingMoves > 0 || this.#throttle.isSet
    const isBusy = status.pendingMoves > 0 || (hasWork && leftover === undefined)
    const pauseMs = Math.max(isBusy ? BUSY_PAUSE_MS : IDLE_PAUSE_MS, PAUSE_PER_READ * (observation.nowMs - beginMs))
    return {
      status:
        leftover === undefined || status.state === 'off' || status.state === 'blocked'
          ? status
          : { ...status, state: 'blocked', message: `The throttle cannot be updated: ${leftover[1].message}` },
      started,
      observedMs: observation.nowMs,
      hasWork,
      pauseMs: Math.min(PAUSE_MS_MAX, pauseMs),
    }
  }

  /**
   * Reading takes several requests, and one may wait for a broker that has failed since the first. So the brokers are
   * listed again.
   */
  async #observe(signal: AbortSignal): Promise<Observation> {
    const client = this.#client
    const options = { signal, timeoutMs: RESPONSE_MS_MAX }
    const stored = await readCluster(client, options)
    const [snapshot, traffic] = await Promise.all([
      this.#sizes.weigh(stored, options),
      this.#meter.read(stored.state, signal),
    ])
    await this.#throttle.read(snapshot, options)
    const nowMs = this.#clock.monotonicMs()
    const present = await presentBrokers(client, options)
    const left = snapshot.state.brokers.find(({ id }) => !present.has(id))
    if (left !== undefined) throw new Error(`Broker ${left.id} has stopped while the cluster was read`)
    return { nowMs, snapshot, traffic, isOwn: (move) => this.#throttle.owns(move) }
  }

  /**
   * Kafka's protocol has no conditional reassignment, so this leaves out the partitions that an operator has just
   * reassigned.
   */
  async #confirmed(
    { start, cancel }: Requests,
    { signal, beginMs }: { signal: AbortSignal; beginMs: number },
  ): Promise<Requests> {
    if (start.length + cancel.length === 0) return { start, cancel }
    const running = (await listPartitionReassignments(this.#client, { signal })).map(runningMoveOf)
    if (this.#clock.monotonicMs() - beginMs > OBSERVATION_AGE_MS_MAX)
      throw new Error('Reading the cluster took too long to act on the result')
    const targets = new Map(running.map((move) => [keyOf(move), move.to.join()]))
    return {
      start: start.filter((move) => targets.get(keyOf(move)) === move.replaces?.join()),
      cancel: cancel.filter((move) => targets.get(keyOf(move)) === move.to.join()),
    }
  }

  /** Adds the moves that have started to `started`. */
  async #start(
    moves: readonly ReasonedMove[],
    { signal, started }: { signal: AbortSignal; started: ReasonedMove[] },
  ): Promise<Outcome[]> {
    if (moves.length === 0) return []
    const client = this.#client
    const wanted = moves.map(({ topic, partition, to: replicas }) => ({ topic, partition, replicas }))
    const outcomes = await alterPartitionReassignments(client, wanted, { signal, allowReplicationFactorChange: false })
    const accepted = new Set(outcomes.filter(({ error }) => error === null).map(keyOf))
    started.push(...moves.filter((move) => accepted.has(keyOf(move))))
    return outcomes
  }
}
