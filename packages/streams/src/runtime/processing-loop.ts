/**
 * The loop of an instance: it processes the running tasks in slices, commits them together, and rolls them back if a
 * commit fails. One commit is in flight at a time, and processing continues meanwhile. A failed commit also discards
 * the work that followed it.
 */
import { aborted, assert, type Deferred, deferred, type Notifier } from '@ottla/base'
import { nextTurn, pause } from '@ottla/base/time'
import type { MemberIdentity, SessionLease } from '@ottla/client/consumer'
import { concatenated } from '../task/checkpoints.ts'
import { PackMerger } from '../task/packs.ts'
import type { ActiveTask } from './active-task.ts'
import type { AssignedTasks } from './assigned-tasks.ts'
import type { BoundedRun } from './bounded-run.ts'
import { blameLargest, type Commit, type Committer, isRecoverable } from './committer.ts'
import type { InstanceContext } from './context.ts'
import { asError } from './errors.ts'
import type { OutputTimes } from './output-times.ts'

/** The loop yields to the event loop after this time, in ms, or after this many rounds over its tasks. */
const SLICE_MS_MAX = 20
/** A commit needs several turns of the event loop, so slices are shorter while one is in flight. */
const COMMITTING_SLICE_MS_MAX = 4
/**
 * A slice that has lasted this long, in ms, ends in the middle of its round. Its handlers are slow, or the process has
 * lost the CPU.
 */
const LONG_SLICE_MS = 100
/**
 * Once a long slice and the commit in flight have together taken this fraction of the transaction timeout, processing
 * waits for commits. A container's CPU limit also causes long slices, but much shorter ones.
 */
const BLOCKED_SHARE = 0.1
const SLICE_ROUNDS_MAX = 100
const ROUND_RECORDS_MAX = 500
/**
 * Uncommitted outputs and changes are buffered in memory. Reaching this size triggers a commit before the interval has
 * elapsed.
 */
const PENDING_BYTES_MAX = 16 * 1024 * 1024
/**
 * Each failed commit halves the limit on pending bytes, down to this minimum, so that a slow or throttled cluster can
 * complete a commit in time.
 */
const PENDING_BYTES_MIN = 64 * 1024
/** Each successful commit raises the limit on pending bytes by this factor. */
const PENDING_GROWTH = 1.05
/** Without records, tasks run this often, in ms, to detect idle inputs. */
const IDLE_WAIT_MS_MAX = 100
/**
 * A checkpoint that had to wait for asynchronous calls is committed at most this long after the previous commit began,
 * in ms.
 */
const DELAYED_COMMIT_MS_MAX = 100
/**
 * The interval at which local state is saved to disk, in ms. After a crash, the changes since then are read from the
 * changelogs.
 */
const SAVE_INTERVAL_MS = 10_000
/** An eviction shrinks the caches to this fraction of `cacheBytesMax`. */
const EVICTED_SHARE = 0.7

/**
 * A rebalance waits this long for asynchronous handlers, in ms, and then rolls their work back. An instance that missed
 * the rebalance timeout would be removed and would rejoin, so two instances with slow handlers would evict each other
 * from the group indefinitely.
 */
const HAND_OVER_MS_MAX = 20_000

export interface LoopHost {
  readonly committer: Committer
  readonly boundedRun: BoundedRun | null
  readonly outputTimes: OutputTimes
  /** Notified when a task may have work. */
  readonly wakeUps: Notifier
  /** Signals the loop to stop after a final commit. */
  readonly stopping: AbortSignal
  /** Signals the loop to stop without committing. */
  readonly aborting: AbortSignal
  tasks(): AssignedTasks
  session(): SessionLease
  onCommitted(commits: Commit['tasks']): void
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
  #checkpointedMs = 0
  #committedMs = 0
  #merger = new PackMerger()
  /** The error of a commit whose tasks are closed, and not reopened yet. */
  #failure: { readonly error: unknown } | null = null
  #pendingBytesMax = PENDING_BYTES_MAX
  #savedMs: number
  /**
   * The task with which a round begins. It moves past a task that has blocked the event loop, so that the others can
   * run.
   */
  #firstTask = 0

  constructor(context: InstanceContext, host: LoopHost) {
    this.#context = context
    this.#host = host
    this.#savedMs = this.#nowMs
    void aborted(host.stopping).then(() => host.wakeUps.notifyAll())
    void aborted(host.aborting).then(() => host.wakeUps.notifyAll())
  }

  /** Resolves after the work so far is committed or rolled back. */
  pause(): Promise<void> {
    this.#pausing ??= deferred()
    this.#host.wakeUps.notifyAll()
    return this.#pausing.promise
  }

  resume(identity: MemberIdentity): void {
    this.#identity = identity
    this.#merger = new PackMerger()
    this.#host.wakeUps.notifyAll()
  }

  /** Closes the tasks, which aborts the signals of their handlers, and rolls their work back. */
  interrupt(): void {
    if (this.#identity === null) return
    this.#host.tasks().closeActive()
    const error = Object.assign(new Error('The session in the group may have expired'), { blame: 'transient' })
    this.#failure ??= { error }
    this.#host.wakeUps.notifyAll()
  }

  /** Rejects with the error of a handler, or with any other non-retriable error. */
  async run(): Promise<void> {
    const { stopping, aborting } = this.#host
    try {
      while (!stopping.aborted && !this.isComplete) {
        if (this.#failure !== null) await this.#finishCommit()
        else if (this.#pausing !== null) await this.#handOver(this.#pausing)
        else if (this.#identity === null || !this.#host.session().isHeld) await this.#wait(IDLE_WAIT_MS_MAX)
        else if (this.#host.session().isBehind(this.#nowMs)) await this.#catchUp()
        else await this.#step()
      }
      if (!aborting.aborted) await this.#commitAll()
    } catch (error) {
      // The commit in flight precedes the failure, so it may finish.
      await this.commitInFlight
      throw error
    }
  }

  get #nowMs(): number {
    return this.#context.client.ports.clock.monotonicMs()
  }

  async #handOver(pausing: Deferred<void>): Promise<void> {
    do await this.#commitAll()
    while (this.#failure !== null)
    this.#identity = null
    this.#pausing = null
    pausing.resolve()
  }

  async #step(): Promise<void> {
    const { client, settings } = this.#context
    const { boundedRun, stopping } = this.#host
    const outcome = this.#processSlice()
    const tasks = this.#host.tasks()
    const isAtEnd = outcome === 'idle' && boundedRun?.hasReadSources(tasks) === true
    if (outcome === 'full' || outcome === 'blocked' || isAtEnd) await this.#finishCommit()
    if (this.commitInFlight === null && this.#failure === null) {
      const isFull = outcome === 'full' || (outcome === 'blocked' && (this.#isFull || this.#isCacheFull))
      const hasBegun = this.#commitIfDue({ isFull, isAtEnd })
      // A commit takes several round trips. With a slow handler between each two, its transaction would time out.
      if (isAtEnd || outcome === 'blocked' || this.#isCacheFull) await this.#finishCommit()
      await this.#maintainState()
      if (isAtEnd && !stopping.aborted)
        this.isComplete = (await boundedRun.isComplete(tasks, this.#host.aborting)) && this.#failure === null
      if ((hasBegun && isAtEnd) || this.isComplete) return
    }
    const untilCommitMs = this.#checkpointedMs + settings.commitIntervalMs - this.#nowMs
    if (outcome === 'blocked') await this.#catchUp()
    else if (outcome !== 'idle') await nextTurn(client.ports.timers)
    else await this.#wait(untilCommitMs > 0 ? Math.min(untilCommitMs, IDLE_WAIT_MS_MAX) : IDLE_WAIT_MS_MAX)
  }

  /** Lets the timers and sockets of the process run, and waits for a heartbeat that is due. */
  async #catchUp(): Promise<void> {
    await nextTurn(this.#context.client.ports.timers)
    await this.#host.session().catchUp()
  }

  get #isFull(): boolean {
    return this.#host.tasks().running.reduce((sum, task) => sum + task.pendingBytes, 0) >= this.#pendingBytesMax
  }

  get #isCacheFull(): boolean {
    return this.#host.tasks().cacheBytes > this.#context.settings.cacheBytesMax
  }

  #processSlice(): 'idle' | 'busy' | 'full' | 'blocked' {
    const { client } = this.#context
    const { running } = this.#host.tasks()
    const session = this.#host.session()
    const beganMs = this.#nowMs
    const admitsRecord = (): boolean => {
      const nowMs = this.#nowMs
      return nowMs - beganMs < LONG_SLICE_MS && !session.isBehind(nowMs) && session.admitsRecord()
    }
    const endMs = beganMs + (this.commitInFlight === null ? SLICE_MS_MAX : COMMITTING_SLICE_MS_MAX)
    for (let round = 0; round < SLICE_ROUNDS_MAX && this.#nowMs < endMs; round++) {
      const options = { nowMs: client.ports.clock.wallMs(), recordsMax: ROUND_RECORDS_MAX, admitsRecord }
      const ahead = this.#host.boundedRun?.tasksAhead(running)
      let count = 0
      for (let index = 0; index < running.length; index++) {
        const task = running[(this.#firstTask + index) % running.length]!
        if (ahead?.has(task) === true) continue
        count += task.process(options)
        if (admitsRecord()) continue
        this.#firstTask = (this.#firstTask + index + 1) % running.length
        if (this.#isBlockedSince(beganMs)) return 'blocked'
        return this.#isFull || this.#isCacheFull ? 'full' : 'busy'
      }
      if (this.#isFull || (count > 0 && this.#isCacheFull)) return 'full'
      if (count === 0) return 'idle'
    }
    return 'busy'
  }

  #isBlockedSince(beganMs: number): boolean {
    const session = this.#host.session()
    const nowMs = this.#nowMs
    if (session.isBehind(nowMs) || !session.admitsRecord()) return true
    const sinceMs = this.commitInFlight === null ? beganMs : this.#committedMs
    return nowMs - sinceMs >= this.#context.settings.transactionTimeoutMs * BLOCKED_SHARE
  }

  async #wait(delayMs: number): Promise<void> {
    if (this.#pausing === null && !this.#host.stopping.aborted && this.#failure === null) await this.#sleep(delayMs)
  }

  /** Ends early if a task may have work. The timer also keeps the process from exiting. */
  async #sleep(delayMs: number): Promise<void> {
    const ended = new AbortController()
    const { signal } = ended
    const { timers } = this.#context.client.ports
    await Promise.race([this.#host.wakeUps.wait({ signal }), pause(delayMs, { timers, signal })])
    ended.abort(null)
  }

  /** Returns whether a commit has begun. */
  #commitIfDue({ isFull, isAtEnd }: { isFull: boolean; isAtEnd: boolean }): boolean {
    const { running } = this.#host.tasks()
    const nowMs = this.#nowMs
    if (isFull || isAtEnd || nowMs - this.#checkpointedMs >= this.#context.settings.commitIntervalMs) {
      this.#checkpointedMs = nowMs
      for (const task of running) task.beginCheckpoint({ isFinal: false })
    } else if (nowMs - this.#committedMs < DELAYED_COMMIT_MS_MAX) return false
    return this.#beginCommit(running, { isUrgent: isAtEnd })
  }

  /** Commits or rolls back all work, before a rebalance or a shutdown. */
  async #commitAll(): Promise<void> {
    await this.#finishCommit()
    if (this.#identity === null) return
    const { aborting, stopping } = this.#host
    const deadlineMs = this.#nowMs + HAND_OVER_MS_MAX
    const begun = this.#host.tasks().running
    for (const task of begun) task.beginCheckpoint({ isFinal: true })
    for (;;) {
      aborting.throwIfAborted()
      const running = begun.filter(({ isRunning }) => isRunning)
      if (running.every(({ checkpointCounts }) => checkpointCounts.begun === 0)) return
      if (this.#beginCommit(running, { isUrgent: true })) await this.#finishCommit()
      else if (running.every(({ checkpointCounts }) => checkpointCounts.begun === 0)) return
      else if (stopping.aborted || this.#nowMs < deadlineMs) await this.#sleep(IDLE_WAIT_MS_MAX)
      else
        await this.#rollBack(
          new Error(`Asynchronous handlers did not finish within ${HAND_OVER_MS_MAX} ms during a rebalance`),
        )
    }
  }

  /** Starts to commit the complete checkpoints. Returns false if they have nothing to commit. */
  #beginCommit(running: readonly ActiveTask[], { isUrgent }: { isUrgent: boolean }): boolean {
    assert(this.commitInFlight === null, 'A commit must not begin while another is in flight')
    const nowMs = this.#context.client.ports.clock.wallMs()
    const taken = running.flatMap((task) => task.takeCommit() ?? [])
    const packs = this.#merger.merge(
      taken.flatMap(({ channels }) => channels),
      { nowMs, isUrgent },
    )
    const tasks = taken.filter(({ isEmpty, channels }) => !isEmpty || channels.some(({ topic }) => packs.has(topic)))
    if (tasks.length === 0) return false
    const commit = { tasks, outputs: concatenated([...tasks.map(({ outputs }) => outputs), packs]) }
    this.#host.outputTimes.check(commit.outputs)
    this.#host.boundedRun?.committing(commit)
    this.#committedMs = this.#nowMs
    this.commitInFlight = this.#commit(commit, { running, startedMs: nowMs })
    return true
  }

  /** Never rejects. */
  async #commit(
    commit: Commit,
    { running, startedMs }: { running: readonly ActiveTask[]; startedMs: number },
  ): Promise<void> {
    try {
      await this.#host.committer.commit(commit, this.#identity!)
      // Only a commit proves that no other instance has taken over these tasks and written to their changelogs.
      for (const { stores } of running) for (const { copy } of stores.values()) copy.completeAtMs = startedMs
      this.#context.counters.commits++
      this.#pendingBytesMax = Math.min(PENDING_BYTES_MAX, this.#pendingBytesMax * PENDING_GROWTH)
      this.#host.onCommitted(commit.tasks)
    } catch (error) {
      this.#host.tasks().closeActive()
      this.#failure = { error: blameLargest(error, commit) }
    }
    this.commitInFlight = null
    this.#host.wakeUps.notifyAll()
  }

  /** Waits for the commit in flight, and rolls back if it has failed. */
  async #finishCommit(): Promise<void> {
    await this.commitInFlight
    if (this.#failure === null) return
    const { error } = this.#failure
    this.#failure = null
    if (this.#host.aborting.aborted || !isRecoverable(error)) throw error
    await this.#rollBack(asError(error))
  }

  /**
   * The transaction may have been committed even though the commit call failed. The reopened tasks are correct in both
   * cases, because they fetch the group's offsets and replay the changelogs from the offsets of their local state.
   */
  async #rollBack(error: Error): Promise<void> {
    const { client, counters } = this.#context
    const { committer, stopping } = this.#host
    const tasks = this.#host.tasks()
    tasks.closeActive()
    this.#merger = new PackMerger()
    counters.rollbacks++
    this.#pendingBytesMax = Math.max(PENDING_BYTES_MIN, this.#pendingBytesMax / 2)
    const message = `Commit failed; resuming from the last committed offsets: ${error.message}`
    this.#context.emit({ type: 'rolled-back', error, level: 'warn', message })
    if (stopping.aborted) return
    await committer.recover(error)
    await pause(client.backoff.firstMs, { timers: client.ports.timers, signal: stopping })
    tasks.reopen()
  }

  async #maintainState(): Promise<void> {
    const { client, settings } = this.#context
    const tasks = this.#host.tasks()
    const { state } = tasks.host
    const isDue = this.#nowMs - this.#savedMs >= SAVE_INTERVAL_MS
    const evicts = this.#isCacheFull
    state.purge()
    if (!isDue && !evicts && !state.isFull) return
    if (isDue) tasks.maintainCopies()
    await state.flush(client.ports.timers)
    if (evicts) tasks.evict(settings.cacheBytesMax * EVICTED_SHARE)
    if (isDue) this.#savedMs = this.#nowMs
  }
}
