/**
 * Decides when a producer's batch is as safe as its `acks` asks for: written, synced, or below the high watermark. Holds the
 * producers that wait at one partition, and the `acks=all` batches that are not synced yet.
 */
import type { Clock } from '@ottla/base/time/clock.ts'
import type { Timer, Timers } from '@ottla/base/time/timers.ts'
import type { Log } from '../../log/log.ts'
import { OffsetWaiters } from './offset-waiters.ts'
import type { AppendRequest } from './partition-requests.ts'
import { UnsyncedBatches } from './unsynced-batches.ts'

/** The longest time that the sync of a marker waits for the producer's next record. */
const LINGER_MS_MAX = 10
/** With `write.caching` markers are synced this late. The coordinator answers for them for half a second. */
const CACHED_MARKER_MS = 250

export class Acknowledgements {
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #unsynced = new UnsyncedBatches()
  /** Null until a producer waits: most partitions have none. */
  #waiters: OffsetWaiters | null = null
  /** Base offset of the newest batch that this leader has appended. */
  #lastBaseOffset = -1
  /** How long the last sync took that was started here. */
  #syncMs = 0
  /** The log end offset when the sync was started whose time is being measured, and the time then. −1 if there is none. */
  #timedOffset = -1
  #timedSinceMs = 0
  /** Until a sync begins that has waited for further batches. */
  #lingering: Timer | null = null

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
    const { acks, timeoutMs, maySyncLater = false } = request
    if (acks === 0 || acks === 1) return acks === 1 ? log.whenWritten() : null
    if (!log.settings.writeCaching) this.#startSync(baseOffset, log, maySyncLater)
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
    const { syncedOffset, logEndOffset, settings } = log
    const { lastOffset, timeoutMs } = batch
    // Both conditions are needed: a synced batch may be missing on followers, and a committed one may not be synced here.
    const isCommitted = lastOffset < highWatermark
    if (isCommitted && (settings.writeCaching || lastOffset < syncedOffset)) return null
    if (!settings.writeCaching) {
      // No waiter is called for an offset that the high watermark has passed already.
      if (highWatermark >= logEndOffset) return log.whenSynced()
      this.#startSync(this.#lastBaseOffset, log)
    }
    // Waits for the end of the log instead of the end of the batch, as waiters need ascending offsets.
    return this.#wait(logEndOffset, timeoutMs)
  }

  /**
   * Starts a sync of the log for an `acks=all` batch that begins at `baseOffset`. One sync serves all such batches of a
   * turn. If the sync may be later, it waits for further batches, for half the time of a sync at most: on a slow disk one sync then
   * serves the marker of a transaction and the first record of the next.
   */
  #startSync(baseOffset: number, log: Log, maySyncLater = false): void {
    const isFirst = this.#unsynced.add(baseOffset, log)
    const lingerMs = maySyncLater ? Math.min(Math.floor(this.#syncMs / 2), LINGER_MS_MAX) : 0
    if (lingerMs > 0) {
      if (isFirst) this.#lingering ??= this.#timers.after(lingerMs, () => this.#sync(log))
    } else if (isFirst || this.#lingering !== null) this.#sync(log)
  }

  /**
   * For a marker with `write.caching`, for which nobody waits. If a power failure took it and left the records of its transaction, readers
   * of committed records would wait there for ever.
   */
  syncMarkerSoon(log: Log): void {
    this.#lingering ??= this.#timers.after(CACHED_MARKER_MS, () => this.#sync(log))
  }

  #sync(log: Log): void {
    this.#lingering?.cancel()
    this.#lingering = null
    log.startSync()
    if (this.#timedOffset >= 0 || log.syncedOffset === log.logEndOffset) return
    this.#timedOffset = log.logEndOffset
    this.#timedSinceMs = this.#clock.monotonicMs()
  }

  #wait(offset: number, timeoutMs: number): Promise<void> {
    this.#waiters ??= new OffsetWaiters({ clock: this.#clock, timers: this.#timers })
    return this.#waiters.wait(offset, timeoutMs)
  }

  /** The log is synced up to `offset`. */
  synced(offset: number): void {
    this.#unsynced.synced(offset)
    if (this.#timedOffset < 0 || offset < this.#timedOffset) return
    this.#timedOffset = -1
    this.#syncMs = this.#clock.monotonicMs() - this.#timedSinceMs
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
