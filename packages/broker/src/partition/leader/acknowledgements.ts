/**
 * Decides when a producer's batch satisfies its `acks`: when it is written, fsynced, or below the high watermark. Tracks the producers that
 * wait on one partition, and the `acks=all` batches that are not fsynced yet.
 */

import { assert } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'
import type { Log } from '@ottla/storage'
import { type BatchWaiter, OffsetWaiters } from './offset-waiters.ts'
import type { AckRequest } from './partition-requests.ts'

interface AcknowledgementsOptions {
  readonly log: Log
  readonly clock: Clock
  readonly timers: Timers
}

export class Acknowledgements {
  readonly #log: Log
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #unsynced = new UnsyncedBatches()
  /** The waiters with `acks=1`, and those with `acks=all`. The queues are allocated lazily, because most partitions have no waiters. */
  #unwritten: OffsetWaiters | null = null
  #uncommitted: OffsetWaiters | null = null
  /** Base offset of the newest batch that this leader has appended. */
  #lastBaseOffset = -1

  constructor(options: AcknowledgementsOptions) {
    this.#log = options.log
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

  /** Called for the batch that was just appended. With `acks=1` it waits for `written`, and with `acks=all` for `committed`. */
  appended(request: AckRequest, baseOffset: number): void {
    this.#lastBaseOffset = baseOffset
    if (request.acks === 0) return
    if (request.acks === 1) return this.#awaitWrite(request)
    this.#startSync(baseOffset)
    if (request.acks === -1) this.#awaitCommit(request)
  }

  /**
   * Called for a duplicate of the batch that ends at `lastOffset`. The original batch may have had a different `acks` value, so it can be
   * visible before it is durable. The duplicate waits for the log end offset instead of its own last offset, because waiters must be added
   * in ascending offset order.
   */
  duplicate(request: AckRequest, { lastOffset, highWatermark }: { lastOffset: number; highWatermark: number }): void {
    const { acks, waiter } = request
    const { releasedOffset, syncedOffset, logEndOffset, isCaching } = this.#log
    if (acks === 1 && lastOffset >= releasedOffset) this.#awaitWrite(request)
    if (acks !== -1 || waiter === undefined) return
    // Both conditions are needed: an fsynced batch may be missing on followers, and a committed batch may not be fsynced locally.
    if (lastOffset < highWatermark && (isCaching || lastOffset < syncedOffset)) return
    // A waiter for an offset that the high watermark has already passed would never be woken.
    if (!isCaching && highWatermark >= logEndOffset) return this.#awaitSync(waiter)
    this.#startSync(this.#lastBaseOffset)
    this.#awaitCommit(request)
  }

  /** Starts an fsync for an `acks=all` batch that begins at `baseOffset`. One fsync covers all such batches of an event loop iteration. */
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
  }

  /** Called when the log's `releasedOffset` may have advanced. */
  written(): void {
    this.#unwritten?.passed(this.#log.releasedOffset)
  }

  /** Called when the log's `syncedOffset` has advanced. */
  synced(): void {
    this.#unsynced.synced(this.#log.syncedOffset)
  }

  /** Called when everything below `offset` is committed. */
  committed(offset: number): void {
    this.#uncommitted?.passed(offset)
  }

  verify(highWatermark: number): void {
    this.#uncommitted?.verify({ passedOffset: highWatermark, logEndOffset: this.#log.logEndOffset })
  }

  fail(error: Error): void {
    this.#unwritten?.fail(error)
    this.#uncommitted?.fail(error)
  }
}

/**
 * Tracks the `acks=all` batches of a leader's log that are not fsynced yet. No record at or after the first of these batches is committed
 * before it is fsynced.
 */
class UnsyncedBatches {
  /** The base offset of the first unsynced batch of each event loop iteration, in ascending order. */
  readonly #firsts: number[] = []

  /** The base offset of the first unsynced `acks=all` batch; Infinity if there is none. */
  get from(): number {
    return this.#firsts[0] ?? Infinity
  }

  /**
   * Records an appended or duplicate batch. Returns true if the caller must start an fsync, and false if the batch is already fsynced or
   * covered by an fsync in progress.
   */
  add(baseOffset: number, log: Log): boolean {
    const { syncedOffset, logEndOffset } = log
    assert(baseOffset < logEndOffset, 'The base offset of the batch must be below the log end offset')
    // A duplicate batch may already be fsynced, and be waiting only for followers. It must not be added, because no further fsync would
    // remove the entry from the list.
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
