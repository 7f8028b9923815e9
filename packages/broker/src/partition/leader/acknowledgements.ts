/**
 * Decides when a producer's batch is as safe as its `acks` asks for: written, synced, or below the high watermark. Holds the
 * producers that wait at one partition, and the `acks=all` batches that are not synced yet.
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
  /** Null until a producer waits: most partitions have none. */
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

  /** Base offset of the first `acks=all` batch that is not synced; Infinity if there is none. */
  get firstUnsyncedAcksAll(): number {
    return this.#unsynced.from
  }

  /**
   * Resolves when the batch that was just appended is safe: with `acks=1` when the log has written it, with `acks=all` when `committed`
   * is called with its end. Null if the producer does not wait.
   */
  whenSafe(request: AppendRequest, baseOffset: number, log: Log): Promise<void> | null {
    this.#lastBaseOffset = baseOffset
    const { acks, timeoutMs } = request
    if (acks === 0 || acks === 1) return acks === 1 ? log.whenWritten() : null
    if (!log.isCaching) this.#startSync(baseOffset, log)
    return acks === 'internal' ? null : this.#wait(log.logEndOffset, timeoutMs)
  }

  /**
   * When a batch that a producer sends again with `acks=all` is safe; null if it already is. The first copy may have come
   * with other `acks`, so it can be visible before it is durable.
   */
  whenRepeatedIsSafe(
    batch: { lastOffset: number; timeoutMs: number },
    log: Log,
    highWatermark: number,
  ): Promise<void> | null {
    const { syncedOffset, logEndOffset, isCaching } = log
    const { lastOffset, timeoutMs } = batch
    // Both conditions are needed: a synced batch may be missing on followers, and a committed one may not be synced here.
    const isCommitted = lastOffset < highWatermark
    if (isCommitted && (isCaching || lastOffset < syncedOffset)) return null
    if (!isCaching) {
      // No waiter is called for an offset that the high watermark has passed already.
      if (highWatermark >= logEndOffset) return log.whenSynced()
      this.#startSync(this.#lastBaseOffset, log)
    }
    // Waits for the end of the log instead of the end of the batch, as waiters need ascending offsets.
    return this.#wait(logEndOffset, timeoutMs)
  }

  /** Starts a sync of the log for an `acks=all` batch that begins at `baseOffset`. One sync serves all such batches of a turn. */
  #startSync(baseOffset: number, log: Log): void {
    if (this.#unsynced.add(baseOffset, log)) log.startSync()
  }

  #wait(offset: number, timeoutMs: number): Promise<void> {
    this.#waiters ??= new OffsetWaiters({ clock: this.#clock, timers: this.#timers })
    return this.#waiters.wait(offset, timeoutMs)
  }

  /** The log is synced up to `offset`. */
  synced(offset: number): void {
    this.#unsynced.synced(offset)
  }

  /** Everything below `offset` is committed. */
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
 * The `acks=all` batches of a leader's log that are not synced yet. From the first of them on, no record counts as committed
 * before it is synced.
 */
class UnsyncedBatches {
  /** Base offset of the first batch of each turn of the event loop, ascending. */
  readonly #firsts: number[] = []

  /** Base offset of the first such batch; Infinity if there is none. */
  get from(): number {
    return this.#firsts[0] ?? Infinity
  }

  /**
   * Records a batch that was appended or is sent again. Returns true if the caller has to start a sync of the log, false if
   * the batch is synced or a sync that covers it was started before.
   */
  add(baseOffset: number, log: Log): boolean {
    const { syncedOffset, logEndOffset } = log
    assert(baseOffset < logEndOffset, 'The batch is in the log')
    // A batch that is sent again may be synced already, and wait for followers only. No further sync would remove it from
    // the list.
    if (syncedOffset >= logEndOffset) return false
    const last = this.#firsts.at(-1)
    // Batches of one turn are written, and so synced, together.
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
