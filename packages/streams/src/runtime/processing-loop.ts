/**
 * The loop of an instance: it processes the running tasks in slices, commits them together, and rolls them back if a commit fails. It is
 * the only code that processes or commits, so the two never overlap.
 */
import { aborted, type Deferred, deferred, type Notifier } from '@ottla/base'
import { nextTurn, pause, type Timer } from '@ottla/base/time'
import type { MemberIdentity } from '@ottla/client/consumer'
import type { ActiveTask, TaskCommit } from './active-task.ts'
import type { AssignedTasks } from './assigned-tasks.ts'
import type { BoundedRun } from './bounded-run.ts'
import { type Committer, isRecoverable } from './committer.ts'
import type { InstanceContext } from './context.ts'
import { asError } from './errors.ts'

/** The loop yields to the event loop after this time, in ms, or after this many rounds over its tasks. */
const SLICE_MS_MAX = 20
const SLICE_ROUNDS_MAX = 100
const ROUND_RECORDS_MAX = 500
/** Uncommitted outputs and changes are buffered in memory. Reaching this size triggers a commit before the interval has elapsed. */
const PENDING_BYTES_MAX = 16 * 1024 * 1024
/**
 * Each failed commit halves the limit on pending bytes, down to this minimum, so that a slow or throttled cluster can complete a commit in
 * time.
 */
const PENDING_BYTES_MIN = 64 * 1024
/** Each successful commit raises the limit on pending bytes by this factor. */
const PENDING_GROWTH = 1.05
/** Without records, tasks run this often, in ms, to detect idle inputs. */
const IDLE_WAIT_MS_MAX = 100
/** The interval at which local state is saved to disk, in ms. After a crash, the changes since then are read from the changelogs. */
const SAVE_INTERVAL_MS = 10_000
/** An eviction shrinks the caches to this fraction of `cacheBytesMax`. */
const EVICTED_SHARE = 0.7

/**
 * A rebalance waits this long for asynchronous handlers, in ms, and then rolls their work back. An instance that missed the rebalance
 * timeout would be removed and would rejoin, so two instances with slow handlers would evict each other from the group indefinitely.
 */
const HAND_OVER_MS_MAX = 20_000

export interface LoopHost {
  readonly committer: Committer
  readonly boundedRun: BoundedRun | null
  /** Notified when a task may have work. */
  readonly wakeUps: Notifier
  /** Signals the loop to stop after a final commit. */
  readonly stopping: AbortSignal
  /** Signals the loop to stop without committing. */
  readonly aborting: AbortSignal
  tasks(): AssignedTasks
  onCommitted(commits: readonly TaskCommit[]): void
}

export class ProcessingLoop {
  /** Whether a bounded run has processed and committed all of its input. */
  isComplete = false
  /** Resolves when the transaction in flight is applied to the local state, or when its tasks are closed. */
  commitInFlight: Promise<void> | null = null
  readonly #context: InstanceContext
  readonly #host: LoopHost
  /** The member that owns the tasks. Null during a rebalance, when nothing is processed or uncommitted. */
  #identity: MemberIdentity | null = null
  #pausing: Deferred<void> | null = null
  #committedMs = 0
  #pendingBytesMax = PENDING_BYTES_MAX
  #savedMs: number
  /** Ends the wait for asynchronous handlers. Resolves with true if they have finished. */
  #draining: Deferred<boolean> | null = null
  #handOverTimer: Timer | null = null

  constructor(context: InstanceContext, host: LoopHost) {
    this.#context = context
    this.#host = host
    this.#savedMs = this.#nowMs
    void aborted(host.stopping).then(() => host.wakeUps.notifyAll())
    void aborted(host.aborting).then(() => this.#draining?.reject(host.aborting.reason))
  }

  /** Resolves after the work so far is committed or rolled back. */
  pause(): Promise<void> {
    this.#pausing ??= deferred()
    if (this.#draining !== null) this.#limitDrain()
    this.#host.wakeUps.notifyAll()
    return this.#pausing.promise
  }

  resume(identity: MemberIdentity): void {
    this.#identity = identity
    this.#host.wakeUps.notifyAll()
  }

  /** Rejects with the error of a handler, or with any other non-retriable error. */
  async run(): Promise<void> {
    const { stopping, aborting } = this.#host
    while (!stopping.aborted && !this.isComplete) {
      if (this.#pausing !== null) await this.#handOver(this.#pausing)
      else if (this.#identity === null) await this.#wait(IDLE_WAIT_MS_MAX)
      else await this.#step()
    }
    if (!aborting.aborted) await this.#commit()
  }

  get #nowMs(): number {
    return this.#context.client.ports.clock.monotonicMs()
  }

  async #handOver(pausing: Deferred<void>): Promise<void> {
    await this.#commit()
    this.#identity = null
    this.#pausing = null
    pausing.resolve()
  }

  async #step(): Promise<void> {
    const { client, settings } = this.#context
    const { boundedRun, stopping } = this.#host
    const outcome = this.#processSlice()
    const untilCommitMs = this.#committedMs + settings.commitIntervalMs - this.#nowMs
    const isAtEnd = outcome === 'idle' && boundedRun?.hasReadSources(this.#host.tasks()) === true
    if (outcome === 'full' || untilCommitMs <= 0 || isAtEnd) {
      const hasCommitted = await this.#commit()
      this.#maintainState()
      // The interval begins after the commit. Otherwise a slow commit would be followed by another commit after a single processing slice.
      this.#committedMs = this.#nowMs
      if (isAtEnd && !stopping.aborted)
        this.isComplete = await boundedRun.isComplete(this.#host.tasks(), this.#host.aborting)
      if (hasCommitted || this.isComplete) return
    }
    if (outcome !== 'idle') await nextTurn(client.ports.timers)
    else await this.#wait(untilCommitMs > 0 ? Math.min(untilCommitMs, IDLE_WAIT_MS_MAX) : IDLE_WAIT_MS_MAX)
  }

  #processSlice(): 'idle' | 'busy' | 'full' {
    const { client, settings } = this.#context
    const tasks = this.#host.tasks()
    const { running } = tasks
    const endMs = this.#nowMs + SLICE_MS_MAX
    for (let round = 0; round < SLICE_ROUNDS_MAX && this.#nowMs < endMs; round++) {
      const options = { nowMs: client.ports.clock.wallMs(), recordsMax: ROUND_RECORDS_MAX }
      let count = 0
      let pendingBytes = 0
      for (const task of running) {
        count += task.process(options)
        pendingBytes += task.pendingBytes
      }
      if (pendingBytes >= this.#pendingBytesMax || tasks.cacheBytes > settings.cacheBytesMax) return 'full'
      if (count === 0) return 'idle'
    }
    return 'busy'
  }

  /** The sleep timer also keeps the process from exiting. */
  async #wait(delayMs: number): Promise<void> {
    if (this.#pausing !== null || this.#host.stopping.aborted) return
    const ended = new AbortController()
    const { signal } = ended
    const { timers } = this.#context.client.ports
    await Promise.race([this.#host.wakeUps.wait({ signal }), pause(delayMs, { timers, signal })])
    ended.abort(null)
  }

  /** Returns false if there was nothing to commit. */
  async #commit(): Promise<boolean> {
    const identity = this.#identity
    if (identity === null) return false
    const { committer, boundedRun, aborting } = this.#host
    const { running } = this.#host.tasks()
    if (!(await this.#drain(running))) {
      await this.#rollBack(
        new Error(`Asynchronous handlers did not finish within ${HAND_OVER_MS_MAX} ms during a rebalance`),
      )
      return true
    }
    const commits = running.flatMap((task) => task.takeCommit() ?? [])
    if (commits.length === 0) return false
    boundedRun?.committing(commits)
    const startedMs = this.#context.client.ports.clock.wallMs()
    const finished = deferred<void>()
    this.commitInFlight = finished.promise
    try {
      await committer.commit(commits, identity)
    } catch (error) {
      this.#host.tasks().closeActive()
      if (aborting.aborted || !isRecoverable(error)) throw error
      await this.#rollBack(asError(error))
      return true
    } finally {
      this.commitInFlight = null
      finished.resolve()
    }
    // Only a commit proves that no other instance has taken over these tasks and written to their changelogs.
    for (const { stores } of running) for (const { copy } of stores.values()) copy.completeAtMs = startedMs
    this.#context.counters.commits++
    this.#pendingBytesMax = Math.min(PENDING_BYTES_MAX, this.#pendingBytesMax * PENDING_GROWTH)
    this.#host.onCommitted(commits)
    return true
  }

  /** Returns false if a rebalance cannot wait for the handlers any longer. */
  async #drain(tasks: readonly ActiveTask[]): Promise<boolean> {
    this.#host.aborting.throwIfAborted()
    const draining = deferred<boolean>()
    this.#draining = draining
    Promise.all(tasks.map((task) => task.drain())).then(() => draining.resolve(true), draining.reject)
    if (this.#pausing !== null) this.#limitDrain()
    try {
      return await draining.promise
    } finally {
      this.#handOverTimer?.cancel()
      this.#handOverTimer = null
      this.#draining = null
    }
  }

  #limitDrain(): void {
    const { timers } = this.#context.client.ports
    this.#handOverTimer ??= timers.after(HAND_OVER_MS_MAX, () => this.#draining?.resolve(false))
  }

  /**
   * The transaction may have been committed even though the commit call failed. The reopened tasks are correct in both cases, because they
   * fetch the group's offsets and replay the changelogs from the offsets of their local state.
   */
  async #rollBack(error: Error): Promise<void> {
    const { client, counters } = this.#context
    const { committer, stopping } = this.#host
    const tasks = this.#host.tasks()
    tasks.closeActive()
    counters.rollbacks++
    this.#pendingBytesMax = Math.max(PENDING_BYTES_MIN, this.#pendingBytesMax / 2)
    const message = `Commit failed; resuming from the last committed offsets: ${error.message}`
    this.#context.emit({ type: 'rolled-back', error, level: 'warn', message })
    if (stopping.aborted) return
    await committer.recover(error)
    await pause(client.backoff.firstMs, { timers: client.ports.timers, signal: stopping })
    tasks.reopen()
  }

  /** Called directly after a commit, when no cache has uncommitted writes. */
  #maintainState(): void {
    const tasks = this.#host.tasks()
    const { cacheBytesMax } = this.#context.settings
    if (tasks.cacheBytes > cacheBytesMax) tasks.evict(cacheBytesMax * EVICTED_SHARE)
    if (this.#nowMs - this.#savedMs < SAVE_INTERVAL_MS) return tasks.host.state.saveIfFull()
    tasks.maintainCopies()
    this.#savedMs = this.#nowMs
  }
}
