/**
 * Executes a plan: starts a bounded number of moves, starts further moves as the cluster completes them, and finally
 * elects the preferred leaders. If a topic is deleted or its replication factor changes before its move starts, the
 * move is skipped and left to the next plan. A move that is rejected, or whose topic rejects the throttle, is skipped
 * and reported at the end.
 * While brokers or the controller are unavailable, requests are retried (retries.ts).
 *
 * The cluster continues moves that have started even if this process exits, and their throttle stays in place. A new
 * run waits for these moves and then removes the throttle.
 */
import { pause } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import {
  alterPartitionReassignments,
  describeTopics,
  listPartitionReassignments,
  type ReassignmentOutcome,
} from '@ottla/client/admin'
import { keyOf } from './cluster-state.ts'
import { electPreferredLeaders, missingFor, type RunningMove, replicaSizes, runningMoveOf, withAdded } from './moves.ts'
import type { BalancePlan, Move } from './plan.ts'
import { isTransientError, OUTAGE_MS_MAX, retryDuringOutage } from './retries.ts'
import { presentBrokers, type Snapshot } from './snapshot.ts'
import { Throttle } from './throttle.ts'

/**
 * The maximum number of concurrent partition moves. Additional moves would only compete for disk and network bandwidth.
 */
export const MOVES_IN_FLIGHT_MAX = 20
const CHECK_INTERVAL_MS = 500
/**
 * How long a move may be neither in progress nor complete before it is treated as cancelled. The grace period is needed
 * because Metadata responses may reflect a completed move later than the list of reassignments does.
 */
const STRAY_MS_MAX = 5_000
/** The maximum polling interval. Polling backs off while all moves are waiting for offline brokers or for a leader. */
const STUCK_INTERVAL_MS_MAX = 30_000
/**
 * How long all moves may be blocked before the run reports what they are waiting for. This is long enough for a broker
 * restart. After OUTAGE_MS_MAX the run fails.
 */
const STUCK_REPORT_MS = 60_000
/** How long a finished run waits for offline brokers to return, so that it can remove their throttle. */
const GONE_MS_MAX = 60_000

/** The moves were cancelled by another client, or cannot make progress. */
export class ExecutionError extends Error {}

export interface MoveProgress {
  readonly movesDone: number
  readonly moves: number
  readonly bytesDone: number
  readonly bytes: number
}

export interface ExecutionOptions {
  readonly signal: AbortSignal
  /** The replication throttle, or null for no throttle. */
  readonly bytesPerSecond: number | null
  /**
   * Whether the user supplied the plan. Such a plan may change the replication factor, and does not affect the leaders
   * of other partitions.
   */
  readonly isOfUser: boolean
  /**
   * Whether all moves start at once. The cluster then completes the plan even if this process exits. Default: false.
   */
  readonly isAllAtOnce?: boolean
  readonly onProgress: (progress: MoveProgress) => void
  /** Called once the first moves have started, with the errors of those that the cluster has rejected. */
  readonly onStarted?: (errors: readonly Error[]) => void
  /**
   * If it is given, the run first removes a throttle that an earlier run has left. That needs permission to read all
   * settings.
   */
  readonly onLeftoverThrottle?: () => void
  /** Called for a retriable error; the run continues once the error has cleared. */
  readonly onRetry: (error: Error) => void
  /** Called with the ids of the brokers whose throttle could not be removed because they are offline. */
  readonly onThrottleLeft: (brokers: readonly number[]) => void
}

interface SizedMove extends RunningMove {
  readonly bytes: number
}

export class Execution {
  readonly #client: Client
  readonly #options: ExecutionOptions
  readonly #throttle: Throttle
  readonly #waiting: Move[]
  readonly #running = new Map<string, SizedMove>()
  readonly #topics: readonly string[]
  readonly #brokers: readonly number[]
  readonly #errors: Error[] = []
  readonly #inFlightMax: number
  #movesDone = 0
  #bytesDone = 0
  /**
   * How long some moves have been absent from the list of reassignments without having reached their target replicas.
   */
  #strayMs = 0
  /** How long all moves have waited for offline brokers or for a leader. */
  #stuckMs = 0
  #moves: number
  #bytes: number

  constructor(
    client: Client,
    work: { readonly snapshot: Pick<Snapshot, 'state' | 'running'>; readonly plan: Pick<BalancePlan, 'moves'> },
    options: ExecutionOptions,
  ) {
    const { state, running } = work.snapshot
    this.#client = client
    this.#options = options
    this.#throttle = new Throttle(client)
    this.#inFlightMax = options.isAllAtOnce === true ? Number.POSITIVE_INFINITY : MOVES_IN_FLIGHT_MAX
    this.#waiting = [...work.plan.moves]
    this.#topics = [...new Set(state.partitions.map(({ topic }) => topic))]
    this.#brokers = state.brokers.map(({ id }) => id)
    const sizes = new Map(state.partitions.map((partition) => [keyOf(partition), partition.bytes]))
    for (const row of running)
      this.#running.set(keyOf(row), { ...runningMoveOf(row), bytes: sizes.get(keyOf(row)) ?? 0 })
    // If this plan retargets a partition that is already being reassigned, count the partition only once.
    for (const move of this.#waiting) this.#running.delete(keyOf(move))
    const moves = [...this.#running.values()]
    this.#moves = this.#waiting.length + moves.length
    this.#bytes = [...this.#waiting, ...moves].reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** The number of moves that are in progress in the cluster. */
  get runningMoves(): number {
    return this.#running.size
  }

  /** The moves that are not known to have started. */
  get waitingMoves(): readonly Move[] {
    return this.#waiting
  }

  get progress(): MoveProgress {
    return { movesDone: this.#movesDone, moves: this.#moves, bytesDone: this.#bytesDone, bytes: this.#bytes }
  }

  /** Whether the throttle is still set. */
  get isThrottled(): boolean {
    return this.#throttle.isOn
  }

  /**
   * Resolves with the errors of moves that the cluster rejected. Rejects when it is aborted, when the cluster is
   * unreachable, or when all remaining moves are waiting for offline brokers or for a leader. If moves are still
   * running then, the throttle remains, because otherwise up to MOVES_IN_FLIGHT_MAX moves would saturate the network.
   */
  async run(): Promise<readonly Error[]> {
    const { onLeftoverThrottle, onStarted } = this.#options
    try {
      if (onLeftoverThrottle && (await this.#retry(() => this.#removeLeftovers()))) onLeftoverThrottle()
      await this.#retry(() => this.#beginThrottle())
      await this.#startMore()
      onStarted?.([...this.#errors])
      while (this.#waiting.length > 0 || this.#running.size > 0) await this.#step()
    } finally {
      if (this.#running.size === 0) await this.#endThrottle()
    }
    if (!this.#options.isOfUser) await this.#retry(() => this.#electPreferred())
    return this.#errors
  }

  async #retry<T>(request: () => Promise<T>): Promise<T> {
    return await retryDuringOutage(this.#client, request, this.#options)
  }

  /**
   * Returns the brokers, except those that joined after planning. The plan does not use them, and their addresses may
   * be unknown.
   */
  async #plannedBrokers(): Promise<number[]> {
    const present = await presentBrokers(this.#client, { signal: this.#options.signal })
    return this.#brokers.filter((id) => present.has(id))
  }

  async #removeLeftovers(): Promise<boolean> {
    return await this.#throttle.removeLeftovers(this.#topics, await this.#plannedBrokers())
  }

  async #beginThrottle(): Promise<void> {
    const { bytesPerSecond } = this.#options
    if (bytesPerSecond === null || this.#bytes === 0) return
    await this.#throttle.setRates(await this.#plannedBrokers(), bytesPerSecond)
    this.#errors.push(...(await this.#throttle.addReplicas([...this.#running.values()])).values())
  }

  /** Removes the throttle. If the run was interrupted, this does not wait for offline brokers. */
  async #endThrottle(): Promise<void> {
    const { signal, onThrottleLeft } = this.#options
    const remove = () => this.#throttle.removeAll()
    let gone = await (signal.aborted ? remove() : this.#retry(remove))
    for (let waitedMs = 0; gone.length > 0 && waitedMs < GONE_MS_MAX && !signal.aborted;) {
      await pause(STUCK_INTERVAL_MS_MAX, { timers: this.#client.ports.timers, signal })
      waitedMs += STUCK_INTERVAL_MS_MAX
      gone = await (signal.aborted ? remove() : this.#retry(remove))
    }
    if (gone.length > 0) onThrottleLeft(gone)
  }

  async #step(): Promise<void> {
    const { signal } = this.#options
    const pauseMs = Math.min(STUCK_INTERVAL_MS_MAX, Math.max(CHECK_INTERVAL_MS, this.#stuckMs))
    await this.#client.ports.timers.sleep(pauseMs, { signal })
    await this.#retry(() => this.#check(pauseMs))
    // A move that may have been cancelled ends the run, so none is started until that is known.
    if (this.#strayMs === 0) await this.#startMore()
  }

  async #check(pauseMs: number): Promise<void> {
    const { signal, onProgress } = this.#options
    const running = new Set((await listPartitionReassignments(this.#client, { signal })).map(keyOf))
    const ended = await this.#arrived(new Map([...this.#running].filter(([key]) => !running.has(key))), pauseMs)
    for (const [key, { bytes }] of ended) {
      this.#running.delete(key)
      this.#movesDone++
      this.#bytesDone += bytes
    }
    await this.#throttle.removeReplicas(ended.map(([, move]) => move))
    const present = await presentBrokers(this.#client, { signal })
    onProgress({ ...this.progress, bytesDone: this.#bytesDone + (await this.#copiedBytes(present)) })
    const leaderless = ended.length > 0 ? new Set<string>() : await this.#leaderless()
    const stuck = this.#stallError(present, leaderless)
    if (stuck === null) {
      this.#stuckMs = 0
      return
    }
    const wasReported = this.#stuckMs >= STUCK_REPORT_MS
    this.#stuckMs += pauseMs
    if (this.#stuckMs >= OUTAGE_MS_MAX) throw stuck
    if (!wasReported && this.#stuckMs >= STUCK_REPORT_MS) this.#options.onRetry(stuck)
  }

  /**
   * Returns the moves that are no longer in progress and have reached their target. Throws if any move was cancelled.
   */
  async #arrived(gone: ReadonlyMap<string, SizedMove>, pauseMs: number): Promise<[string, SizedMove][]> {
    const names = [...new Set(Array.from(gone.values(), ({ topic }) => topic))]
    const topics = await describeTopics(this.#client, names, { signal: this.#options.signal })
    const now = new Map(
      topics.flatMap(({ name: topic, partitions }) =>
        partitions.map((row) => [keyOf({ topic, ...row }), row.replicas]),
      ),
    )
    const isElsewhere = ([key, { to }]: readonly [string, SizedMove]): boolean => {
      const replicas = now.get(key)
      return replicas !== undefined && !(replicas.length === to.length && replicas.every((id) => to.includes(id)))
    }
    const stray = [...gone].filter(isElsewhere).map(([key]) => key)
    this.#strayMs = stray.length === 0 ? 0 : this.#strayMs + pauseMs
    if (this.#strayMs >= STRAY_MS_MAX) {
      for (const key of stray) this.#running.delete(key)
      throw new ExecutionError(`These moves were cancelled, or replaced by another reassignment: ${stray.join(', ')}`)
    }
    return [...gone].filter(([key]) => !stray.includes(key))
  }

  /** Returns the partitions that are being reassigned and have no leader. */
  async #leaderless(): Promise<ReadonlySet<string>> {
    const names = [...new Set([...this.#running.values()].map(({ topic }) => topic))]
    const topics = await describeTopics(this.#client, names, { signal: this.#options.signal })
    const rows = topics.flatMap(({ name: topic, partitions }) => partitions.map((row) => ({ topic, ...row })))
    return new Set(rows.filter(({ leader }) => leader < 0).map(keyOf))
  }

  /** Returns an error that describes what all moves are waiting for, or null if at least one move can make progress. */
  #stallError(present: ReadonlySet<number>, leaderless: ReadonlySet<string>): ExecutionError | null {
    const moves = [...this.#running.values()]
    const canBegin = this.#waiting.length > 0 && moves.length < this.#inFlightMax
    const missing = moves.map((move) => missingFor(move, present))
    const isStuck = (move: SizedMove, index: number): boolean =>
      missing[index]!.length > 0 || leaderless.has(keyOf(move))
    if (moves.length === 0 || canBegin || !moves.every(isStuck)) return null
    const gone = [...new Set(missing.flat())].sort((a, b) => a - b)
    if (gone.length === 0) {
      return new ExecutionError(
        `The remaining partitions have no leader to replicate from: ${[...leaderless].join(', ')}\n` +
          'Start a broker that hosts one of their replicas',
      )
    }
    return new ExecutionError(
      `The remaining moves are waiting for brokers that are not running: ${gone.join(', ')}\n` +
        `Start them, or move their replicas to other brokers: ottla cluster drain ${gone[0]} --execute`,
    )
  }

  async #startMore(): Promise<void> {
    const next = this.#waiting.slice(0, Math.max(0, this.#inFlightMax - this.#running.size))
    if (next.length === 0) return
    this.#options.signal.throwIfAborted()
    const moves = new Map(next.map((move) => [keyOf(move), withAdded(move)]))
    const unthrottled = await this.#retry(() => this.#throttle.addReplicas([...moves.values()]))
    this.#errors.push(
      ...[...unthrottled.values()].filter((error) => !this.#errors.some(({ message }) => message === error.message)),
    )
    for (const [key, { topic }] of moves) if (unthrottled.has(topic)) moves.delete(key)
    // Record the moves as running before the request is sent, because they may have started even if the response is
    // lost.
    for (const [key, move] of moves) this.#running.set(key, move)
    if (moves.size > 0) await this.#retry(() => this.#start(moves))
    this.#waiting.splice(0, next.length)
  }

  /**
   * Starts the moves, and removes each from `moves` once the cluster has returned its result. Starting a move is
   * idempotent.
   */
  async #start(moves: Map<string, SizedMove>): Promise<void> {
    const wanted = [...moves.values()].map(({ topic, partition, to: replicas }) => ({ topic, partition, replicas }))
    const rules = { allowReplicationFactorChange: this.#options.isOfUser }
    let passing: Error | null = null
    // The signal does not abort this request, so that an interrupted run still records which moves have started.
    for (const outcome of await alterPartitionReassignments(this.#client, wanted, rules)) {
      const { error } = outcome
      if (error !== null && !OUTDATED.has(error.error) && isTransientError(error)) {
        passing = error
        continue
      }
      const move = moves.get(keyOf(outcome))!
      moves.delete(keyOf(outcome))
      if (error !== null) await this.#startFailed(move, error)
    }
    if (passing !== null) throw passing
  }

  async #startFailed(move: SizedMove, error: NonNullable<ReassignmentOutcome['error']>): Promise<void> {
    this.#running.delete(keyOf(move))
    if (OUTDATED.has(error.error)) {
      this.#moves--
      this.#bytes -= move.bytes
    } else this.#errors.push(error)
    await this.#throttle.removeReplicas([move])
  }

  /**
   * Returns the bytes that the running moves have copied so far. The value is only used for the progress line, so it is
   * 0 on error.
   */
  async #copiedBytes(present: ReadonlySet<number>): Promise<number> {
    const { signal } = this.#options
    const moves = [...this.#running.values()].filter(({ adding }) => adding.length > 0)
    const nodeIds = [...new Set(moves.flatMap(({ adding }) => adding))].filter((id) => present.has(id))
    const sizeOf = await replicaSizes(this.#client, moves, { signal, nodeIds })
    let bytes = 0
    for (const move of moves)
      for (const id of move.adding) bytes += Math.min(sizeOf(move, id) ?? 0, move.bytes / move.adding.length)
    return bytes
  }

  async #electPreferred(): Promise<void> {
    const errors = await electPreferredLeaders(this.#client, { signal: this.#options.signal })
    const passing = errors.find(isTransientError)
    if (passing !== undefined) throw passing
    this.#errors.push(...errors)
  }
}

/** These errors mean that the topic has changed since the plan was made. */
const OUTDATED: ReadonlySet<string> = new Set(['INVALID_REPLICATION_FACTOR', 'UNKNOWN_TOPIC_OR_PARTITION'])
