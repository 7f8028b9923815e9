/**
 * Bounds the idle producers of all logs of a broker. A producer has a state in each partition that it has written to,
 * so a bound for each log would not bound the broker's memory.
 *
 * Invariant: a state expires early only if it has no open transaction, and has been idle for `EARLY_EXPIRY_MS`. Other
 * states are never limited, because a retry of their batches would become a duplicate. Among the idle states, the
 * oldest expire first.
 *
 * A sweep first finds the idle time from which states exceed the budget, and then expires those. It runs when many
 * states were added, and on each call of `check`, because states also become idle without any event.
 */
import { Counter } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { type Clock, type DeletionTime, deletionTime, type Timers } from '@ottla/base/time'
import type { ProducerObserver, ProducerStates } from './producer-state.ts'

/**
 * The idle time in ms from which a producer may expire early, because there are too many. It exceeds the clients' retry
 * period. An application that creates a producer for each record would otherwise exhaust the broker's memory within a
 * day.
 */
export const EARLY_EXPIRY_MS = 600_000

/**
 * The next sweep starts when the states have grown by this factor, so that the cost for each added state is constant.
 */
const GROWTH_FACTOR = 1.5

/**
 * Idle times are counted in classes, because sorting millions of them would block the event loop. Each class is this
 * much wider than the previous one. The first spans 0.3 s, and the last begins after decades.
 */
const CLASS_GROWTH = 1 / 2048
const CLASSES = 32_768

/** The numbers of idle states that are retained. */
export interface IdleProducerLimits {
  readonly brokerMax: number
  /** The states of one log are stored in one turn of the event loop, so its limit may be lower. */
  readonly logMax: number
}

export interface ProducerBudgetOptions {
  readonly clock: Clock
  readonly timers: Pick<Timers, 'scheduler'>
  readonly logger: Pick<Logger, 'warn'>
  /** Read at each check. */
  readonly limits: () => IdleProducerLimits
}

export class ProducerBudget implements ProducerObserver {
  /** Counts the states that were removed before `producer.id.expiration.ms`. */
  readonly earlyExpirations = new Counter()
  readonly #options: ProducerBudgetOptions
  readonly #logs = new Set<ProducerStates>()
  /** An upper bound on the number of states. A sweep corrects it. */
  #countBound = 0
  #sweepsAt = 0
  #isSweeping = false

  constructor(options: ProducerBudgetOptions) {
    this.#options = options
  }

  /** The number of states in memory. O(logs). */
  get count(): number {
    return this.#logs.values().reduce((sum, { count }) => sum + count, 0)
  }

  /** O(logs). */
  get memoryBytes(): number {
    return this.#logs.values().reduce((sum, { memoryBytes }) => sum + memoryBytes, 0)
  }

  join(states: ProducerStates): void {
    this.#logs.add(states)
    states.observer = this
    this.added(states.count)
  }

  leave(states: ProducerStates): void {
    this.#logs.delete(states)
    states.observer = null
  }

  added(count: number): void {
    this.#countBound += count
    if (this.#countBound >= this.#sweepsAt) this.check()
  }

  /** Starts a sweep if the budget may be exceeded. */
  check(): void {
    if (this.#isSweeping) return
    const limits = this.#options.limits()
    const lowestMax = Math.min(limits.brokerMax, limits.logMax)
    this.#sweepsAt = lowestMax * GROWTH_FACTOR
    if (this.#countBound <= lowestMax) return
    this.#isSweeping = true
    this.#options.timers.scheduler.run('background', { slices: this.#sweepAll(limits), done: () => this.#endSweep() })
  }

  #endSweep(): void {
    this.#isSweeping = false
    this.#countBound = this.count
    this.#sweepsAt = Math.max(this.#sweepsAt, this.#countBound * GROWTH_FACTOR)
  }

  /** Yields after each log. Logs that join meanwhile are visited too. */
  *#sweepAll({ brokerMax, logMax }: IdleProducerLimits): Generator<void> {
    for (const states of this.#logs) {
      if (states.count > logMax) yield* this.#sweepLogs([states], { idleMax: logMax, scope: 'A partition' })
    }
    if (this.count > brokerMax) yield* this.#sweepLogs(this.#logs, { idleMax: brokerMax, scope: 'This broker' })
  }

  *#sweepLogs(logs: Iterable<ProducerStates>, limit: ReachedLimit): Generator<void> {
    const { clock } = this.#options
    const began = deletionTime(clock)
    const idleMs = yield* idleMsToExpire(logs, began, limit.idleMax)
    if (idleMs === Number.POSITIVE_INFINITY) return
    for (const states of logs) {
      // The clock is read again, because a state that was used meanwhile would seem to be from the future, and be dated
      // back.
      const time = deletionTime(clock)
      const removed = states.removeIdle(time, idleMs + Math.max(0, time.nowMs - began.nowMs))
      if (removed > 0 && this.earlyExpirations.value === 0) this.#logFirstExpiry(limit, idleMs)
      this.earlyExpirations.add(removed)
      yield
    }
  }

  #logFirstExpiry({ idleMax, scope }: ReachedLimit, idleMs: number): void {
    this.#options.logger.warn(
      `${scope} has more than ${idleMax} states of idle producers, so those that have been idle for ${Math.floor(idleMs / 60_000)} minutes expire early. If such a producer retries a batch, it can be stored twice. Reuse producers, or raise producer.id.max.idle.states. Further expirations are only counted, in ottla_producer_states_expired_early_total`,
      { event: 'producer-states.expired-early' },
    )
  }
}

interface ReachedLimit {
  readonly idleMax: number
  /** What the limit applies to, for the log. */
  readonly scope: string
}

/**
 * Returns the idle time from which states must expire, so that at most `idleMax` idle ones remain. Infinity if none
 * must.
 */
function* idleMsToExpire(logs: Iterable<ProducerStates>, time: DeletionTime, idleMax: number): Generator<void, number> {
  const counts = new Uint32Array(CLASSES)
  const add = (idleMs: number): void => {
    if (idleMs < EARLY_EXPIRY_MS) return
    counts[Math.min(CLASSES - 1, Math.floor(Math.log(idleMs / EARLY_EXPIRY_MS) / CLASS_GROWTH))]!++
  }
  for (const states of logs) {
    states.visitIdleTimes(time, add)
    yield
  }
  for (let index = 0, count = 0; index < CLASSES; index++) {
    count += counts[index]!
    if (count > idleMax) return EARLY_EXPIRY_MS * Math.exp(index * CLASS_GROWTH)
  }
  return Number.POSITIVE_INFINITY
}
