/**
 * Decides when a producer's batch satisfies its `acks`: when it is written, fsynced, or below the high watermark.
 * Tracks the producers that wait on one partition, and the `acks=all` batches that are not fsynced yet.
 */

import { assert, type Deferred, deferred } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import type { Log } from '@ottla/storage'
import type { AckRequest, BatchWaiter } from './partition-requests.ts'

/**
 * A partition is stalled if its high watermark does not move for this long, and for several times as long as usual,
 * while producers wait for it. Where replication is always slow, a fixed limit would hold a connection for one
 * partition after another.
 */
const STALLED_MS_MIN = 100
const STALLED_FACTOR = 3
/** A longer wait was a stall, and does not count as usual. */
const USUAL_WAIT_MS_MAX = 2_000
/** The factor by which a long wait counts less with each commit. */
const USUAL_WAIT_DECAY = 0.75

interface AcknowledgementsOptions {
  readonly log: Log
  readonly leader: { acksOneOffset(): number }
  readonly clock: Clock
  readonly timers: Timers
}

export class Acknowledgements {
  readonly #log: Log
  readonly #leader: AcknowledgementsOptions['leader']
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #unsynced = new UnsyncedBatches()
  /**
   * The waiters for a write, and those for a commit. The queues are allocated lazily, because most partitions have no
   * waiters.
   */
  #unwritten: OffsetWaiters | null = null
  #uncommitted: OffsetWaiters | null = null
  /** Base offset of the newest batch that this leader has appended. */
  #lastBaseOffset = -1
  /** Since when producers have waited for the commit of `#waitingOffset`. Their timeouts do not reset it. */
  #waitingSinceMs: number | null = null
  #waitingOffset = 0
  /** The longest recent wait for an advance of the high watermark. */
  #usualWaitMs = 0
  #stall: Deferred<void> | null = null

  constructor(options: AcknowledgementsOptions) {
    this.#log = options.log
    this.#leader = options.leader
    this.#clock = options.clock
    this.#timers = options.timers
  }

  /** The number of waiting producers. */
  get count(): number {
    return (this.#unwritten?.count ?? 0) + (this.#uncommitted?.count ?? 0)
  }

  /** Base offset of the first `acks=all` batch that is not fsynced; Infinity if there is none. */
  get firstUnsyncedAcksAll(): number {
    return this.#unsynced.from
  }

  /**
   * Called for the batch that was just appended. With `acks=all` it waits for `committed`, and with `acks=1` for
   * `written`.
   */
  appended(request: AckRequest, baseOffset: number): void {
    this.#lastBaseOffset = baseOffset
    if (request.acks === 0) return
    if (request.acks === 1) return this.#awaitWrite(request)
    this.#startSync(baseOffset)
    if (request.acks === -1) this.#awaitCommit(request)
  }

  /**
   * Called for a duplicate of the batch that ends at `lastOffset`. The original batch may have had a different `acks`
   * value, so it can be visible before it is durable. The duplicate waits for the log end offset instead of its own
   * last offset, because waiters must be added in ascending offset order.
   */
  duplicate(request: AckRequest, { lastOffset, highWatermark }: { lastOffset: number; highWatermark: number }): void {
    const { acks, waiter } = request
    const { syncedOffset, logEndOffset, isCaching } = this.#log
    if (acks === 1 && lastOffset >= this.#leader.acksOneOffset()) this.#awaitWrite(request)
    if (acks !== -1 || waiter === undefined) return
    // Both conditions are needed: an fsynced batch may be missing on followers, and a committed batch may not be
    // fsynced locally.
    if (lastOffset < highWatermark && (isCaching || lastOffset < syncedOffset)) return
    // A waiter for an offset that the high watermark has already passed would never be woken.
    if (!isCaching && highWatermark >= logEndOffset) return this.#awaitSync(waiter)
    this.#startSync(this.#lastBaseOffset)
    this.#awaitCommit(request)
  }

  /**
   * Starts an fsync for an `acks=all` batch that begins at `baseOffset`. One fsync covers all such batches of an event
   * loop iteration.
   */
  #startSync(baseOffset: number): void {
    const log = this.#log
    if (!log.isCaching && this.#unsynced.add(baseOffset, log)) log.startSync()
  }

  #awaitWrite({ waiter }: AckRequest): void {
    if (waiter === undefined) return
    this.#unwritten ??= new OffsetWaiters({ clock: this.#clock, timers: this.#timers })
    this.#unwritten.add(waiter, { offset: this.#log.logEndOffset, timeoutMs: Infinity })
    this.#log.reportWrite()
  }

  #awaitSync(waiter: BatchWaiter): void {
    waiter.expect()
    this.#log.whenSynced().then(
      () => waiter.settle(null),
      (error) => waiter.settle(error),
    )
  }

  #awaitCommit({ waiter, timeoutMs }: AckRequest): void {
    if (waiter === undefined) return
    this.#uncommitted ??= new OffsetWaiters({ clock: this.#clock, timers: this.#timers })
    this.#uncommitted.add(waiter, { offset: this.#log.logEndOffset, timeoutMs })
    if (this.#waitingSinceMs === null) {
      this.#waitingSinceMs = this.#clock.monotonicMs()
      this.#waitingOffset = this.#lastBaseOffset
    } else if (waiter.sent === null && this.#isStalled(this.#waitingSinceMs)) {
      this.#stall ??= deferred()
      waiter.stalled?.(this.#stall.promise)
    }
  }

  /** A wait for the leader's own disk is no stall, because further batches would then miss its next fsync. */
  #isStalled(sinceMs: number): boolean {
    const awaitsFollowers = this.#log.isCaching || this.#log.syncedOffset > this.#waitingOffset
    const limitMs = Math.max(STALLED_MS_MIN, STALLED_FACTOR * this.#usualWaitMs)
    return awaitsFollowers && this.#clock.monotonicMs() >= sinceMs + limitMs
  }

  /** Called when the leader's `acksOneOffset` may have advanced. */
  written(): void {
    if (this.#unwritten !== null && this.#unwritten.count > 0) this.#unwritten.passed(this.#leader.acksOneOffset())
  }

  /** Called when the log's `syncedOffset` has advanced. */
  synced(): void {
    this.#unsynced.synced(this.#log.syncedOffset)
  }

  /** Called when everything below `offset` is committed. */
  committed(offset: number): void {
    this.#uncommitted?.passed(offset)
    this.#waitingOffset = offset
    if (this.#waitingSinceMs !== null) {
      const waitMs = this.#clock.monotonicMs() - this.#waitingSinceMs
      if (waitMs <= USUAL_WAIT_MS_MAX) this.#usualWaitMs = Math.max(waitMs, USUAL_WAIT_DECAY * this.#usualWaitMs)
    }
    this.#endStall()
  }

  verify(highWatermark: number): void {
    this.#uncommitted?.verify({ passedOffset: highWatermark, logEndOffset: this.#log.logEndOffset })
  }

  fail(error: Error): void {
    this.#unwritten?.fail(error)
    this.#uncommitted?.fail(error)
    this.#endStall()
  }

  #endStall(): void {
    this.#waitingSinceMs = this.#uncommitted?.count ? this.#clock.monotonicMs() : null
    this.#stall?.resolve()
    this.#stall = null
  }
}

/**
 * Tracks the `acks=all` batches of a leader's log that are not fsynced yet. No record at or after the first of these
 * batches is committed before it is fsynced.
 */
class UnsyncedBatches {
  /** The base offset of the first unsynced batch of each event loop iteration, in ascending order. */
  readonly #firsts: number[] = []

  /** The base offset of the first unsynced `acks=all` batch; Infinity if there is none. */
  get from(): number {
    return this.#firsts[0] ?? Infinity
  }

  /**
   * Records an appended or duplicate batch. Returns true if the caller must start an fsync, and false if the batch is
   * already fsynced or covered by an fsync in progress.
   */
  add(baseOffset: number, log: Log): boolean {
    const { syncedOffset, logEndOffset } = log
    assert(baseOffset < logEndOffset, 'The base offset of the batch must be below the log end offset')
    // A duplicate batch may already be fsynced, and be waiting only for followers. It must not be added, because no
    // further fsync would remove the entry from the list.
    if (syncedOffset >= logEndOffset) return false
    const last = this.#firsts.at(-1)
    // The batches of one event loop iteration are written and fsynced together.
    if (last !== undefined && last >= log.writtenOffset) return false
    const first = Math.max(baseOffset, syncedOffset)
    assert(last === undefined || last <= first, 'Unsynced batches must be added in offset order')
    this.#firsts.push(first)
    return true
  }

  synced(syncedOffset: number): void {
    while (this.#firsts.length > 0 && this.#firsts[0]! < syncedOffset) this.#firsts.shift()
  }
}

/** A waiter that exposes a promise, for callers that await a single batch. */
export class PromiseWaiter implements BatchWaiter {
  #done: Deferred<void> | null = null

  /**
   * A promise that settles when the batch satisfies its `acks`; null if `acks` was already satisfied at append time.
   */
  get whenAcknowledged(): Promise<void> | null {
    return this.#done?.promise ?? null
  }

  expect(): void {
    this.#done = deferred()
  }

  settle(error: Error | null): void {
    if (error === null) this.#done!.resolve()
    else this.#done!.reject(error)
  }
}

interface Entry {
  readonly offset: number
  readonly deadlineMs: number
  readonly waiter: BatchWaiter
  next: Entry | null
}

/**
 * A queue of batches that wait until a partition offset, such as the high watermark, has advanced past them.
 *
 * Waiters arrive in ascending offset order, so the queue is sorted. A single timer, set for the earliest deadline,
 * serves all waiters. A waiter is a callback instead of a promise, so that a request with a thousand batches needs only
 * one promise.
 */
export class OffsetWaiters {
  readonly #clock: Clock
  readonly #timers: Timers
  #first: Entry | null = null
  #last: Entry | null = null
  #count = 0
  #timer: Timer | null = null
  #timerMs = Infinity

  constructor(options: { clock: Clock; timers: Timers }) {
    this.#clock = options.clock
    this.#timers = options.timers
  }

  get count(): number {
    return this.#count
  }

  /**
   * Settles the waiter when `passed` is called with this offset or a higher one. Otherwise fails it with
   * REQUEST_TIMED_OUT, or with the error passed to `fail`.
   */
  add(waiter: BatchWaiter, { offset, timeoutMs }: { readonly offset: number; readonly timeoutMs: number }): void {
    const deadlineMs = timeoutMs === Infinity ? Infinity : Math.ceil(this.#clock.monotonicMs() + timeoutMs)
    waiter.expect()
    this.#enqueue({ offset, deadlineMs, waiter, next: null })
    this.#setTimer(deadlineMs)
  }

  /** Completes the waiters up to `offset`. */
  passed(offset: number): void {
    for (let entry = this.#first; entry !== null && entry.offset <= offset; entry = this.#first) {
      this.#first = entry.next
      if (entry.next === null) this.#last = null
      // Unlink the entry. Otherwise an entry in V8's old generation would keep all later entries alive until the next
      // full collection.
      entry.next = null
      this.#count--
      entry.waiter.settle(null)
    }
  }

  fail(error: Error): void {
    for (const { waiter } of this.#takeAll()) waiter.settle(error)
  }

  /** Checks that every waiter's offset is above `passedOffset` and not beyond the log end offset. O(waiters). */
  verify({ passedOffset, logEndOffset }: { readonly passedOffset: number; readonly logEndOffset: number }): void {
    for (const { offset } of this.#entries()) {
      assert(offset > passedOffset, 'A waiter must not remain queued after its offset has been reached')
      assert(offset <= logEndOffset, "A waiter's offset must not exceed the log end offset")
    }
  }

  #enqueue(entry: Entry): void {
    const last = this.#last
    assert(last === null || last.offset <= entry.offset, 'Waiters must be added in ascending offset order')
    if (last === null) this.#first = entry
    else last.next = entry
    this.#last = entry
    this.#count++
  }

  #entries(): Entry[] {
    const entries: Entry[] = []
    for (let entry = this.#first; entry !== null; entry = entry.next) entries.push(entry)
    return entries
  }

  #takeAll(): Entry[] {
    const entries = this.#entries()
    this.#first = null
    this.#last = null
    this.#count = 0
    this.#timer?.cancel()
    this.#timer = null
    this.#timerMs = Infinity
    return entries
  }

  #setTimer(deadlineMs: number): void {
    if (deadlineMs >= this.#timerMs) return
    this.#timer?.cancel()
    this.#timerMs = deadlineMs
    this.#timer = this.#timers.after(Math.max(0, deadlineMs - this.#clock.monotonicMs()), this.#expire.bind(this))
  }

  /**
   * Fails the waiters that have timed out. The timer is not cancelled when waiters complete, so it may fire for a
   * completed waiter; it is then rescheduled here.
   */
  #expire(): void {
    const nowMs = this.#clock.monotonicMs()
    const entries = this.#takeAll()
    const remaining = entries.filter(({ deadlineMs }) => deadlineMs > nowMs)
    for (const entry of remaining) this.#enqueue({ ...entry, next: null })
    this.#setTimer(remaining.reduce((least, { deadlineMs }) => Math.min(least, deadlineMs), Infinity))
    for (const { deadlineMs, waiter } of entries)
      if (deadlineMs <= nowMs) waiter.settle(new ProtocolError('REQUEST_TIMED_OUT'))
  }
}
