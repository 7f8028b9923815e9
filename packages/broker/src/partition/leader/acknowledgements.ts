/**
 * Decides when a producer's batch satisfies its `acks`: when it is written, fsynced, or below the high watermark. Tracks the producers that
 * wait on one partition, and the `acks=all` batches that are not fsynced yet.
 */

import { assert } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'
import type { Log } from '@ottla/storage'
import { OffsetWaiters } from './offset-waiters.ts'
import type { AppendRequest } from './partition-requests.ts'

export class Acknowledgements {
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #unsynced = new UnsyncedBatches()
  /** Allocated when the first producer waits, because most partitions have none. */
  #waiters: OffsetWaiters | null = null
  /** Base offset of the newest batch that this leader has appended. */
  #lastBaseOffset = -1

  constructor(options: { clock: Clock; timers: Timers }) {
    this.#clock = options.clock
    this.#timers = options.timers
  }

  /** The number of waiting producers. */
  get count(): number {
    return this.#waiters?.count ?? 0
  }

  /** Base offset of the first `acks=all` batch that is not fsynced; Infinity if there is none. */
  get firstUnsyncedAcksAll(): number {
    return this.#unsynced.from
  }

  /**
   * Resolves when the batch that was just appended can be acknowledged: with `acks=1` when the log has written it, with `acks=all` when
   * `committed` is called with its end offset. Returns null if the producer does not wait.
   */
  whenSafe(request: AppendRequest, baseOffset: number, log: Log): Promise<void> | null {
    this.#lastBaseOffset = baseOffset
    const { acks, timeoutMs } = request
    if (acks === 0 || acks === 1) return acks === 1 ? log.whenWritten() : null
    if (!log.isCaching) this.#startSync(baseOffset, log)
    return acks === 'internal' ? null : this.#wait(log.logEndOffset, timeoutMs)
  }

  /**
   * Resolves when a duplicate batch with `acks=all` can be acknowledged; null if it already can. The original may have had different
   * `acks`, so it can be visible before it is durable.
   */
  whenDuplicateIsSafe(
    batch: { lastOffset: number; timeoutMs: number },
    log: Log,
    highWatermark: number,
  ): Promise<void> | null {
    const { syncedOffset, logEndOffset, isCaching } = log
    const { lastOffset, timeoutMs } = batch
    // Both conditions are needed: an fsynced batch may be missing on followers, and a committed one may not be fsynced here.
    const isCommitted = lastOffset < highWatermark
    if (isCommitted && (isCaching || lastOffset < syncedOffset)) return null
    if (!isCaching) {
      // A waiter for an offset that the high watermark has already passed would never be woken.
      if (highWatermark >= logEndOffset) return log.whenSynced()
      this.#startSync(this.#lastBaseOffset, log)
    }
    // Wait for the end of the log instead of the end of the batch, because waiters need ascending offsets.
    return this.#wait(logEndOffset, timeoutMs)
  }

  /** Starts an fsync for an `acks=all` batch that begins at `baseOffset`. One fsync serves all such batches of an event loop turn. */
  #startSync(baseOffset: number, log: Log): void {
    if (this.#unsynced.add(baseOffset, log)) log.startSync()
  }

  #wait(offset: number, timeoutMs: number): Promise<void> {
    this.#waiters ??= new OffsetWaiters({ clock: this.#clock, timers: this.#timers })
    return this.#waiters.wait(offset, timeoutMs)
  }

  /** Called when the log is fsynced up to `offset`. */
  synced(offset: number): void {
    this.#unsynced.synced(offset)
  }

  /** Called when everything below `offset` is committed. */
  committed(offset: number): void {
    this.#waiters?.passed(offset)
  }

  verify(highWatermark: number, log: Log): void {
    this.#waiters?.verify({ passedOffset: highWatermark, logEndOffset: log.logEndOffset })
  }

  fail(error: Error): void {
    this.#waiters?.fail(error)
  }
}

/**
 * The `acks=all` batches of a leader's log that are not fsynced yet. From the first of them on, no record is committed before it is
 * fsynced.
 */
class UnsyncedBatches {
  /** Base offset of the first batch of each turn of the event loop, ascending. */
  readonly #firsts: number[] = []

  /** Base offset of the first such batch; Infinity if there is none. */
  get from(): number {
    return this.#firsts[0] ?? Infinity
  }

  /**
   * Records an appended or duplicate batch. Returns true if the caller must start an fsync, and false if the batch is already fsynced or
   * covered by an fsync in progress.
   */
  add(baseOffset: number, log: Log): boolean {
    const { syncedOffset, logEndOffset } = log
    assert(baseOffset < logEndOffset, 'The batch is in the log')
    // A duplicate batch may already be fsynced, and wait only for followers. No further fsync would remove it from the list.
    if (syncedOffset >= logEndOffset) return false
    const last = this.#firsts.at(-1)
    // The batches of one turn are written and fsynced together.
    if (last !== undefined && last >= log.writtenOffset) return false
    const first = Math.max(baseOffset, syncedOffset)
    assert(last === undefined || last <= first, 'Unsynced batches are in the order of the log')
    this.#firsts.push(first)
    return true
  }

  synced(syncedOffset: number): void {
    while (this.#firsts.length > 0 && this.#firsts[0]! < syncedOffset) this.#firsts.shift()
  }
}
