/**
 * Owns which rounds of syncing of one log go to the journal (journal/journal.ts): those that have only a few new batches at the end of
 * the active segment. Everything else, such as the name of a new segment or an index, becomes durable in the log's own files. So the
 * first batches of a segment always do, and each range in the journal follows a batch that it can name.
 */
import { basename } from 'node:path'
import { batchCrc } from '@ottla/protocol/records/batch.ts'
import type { Journal } from './journal/journal.ts'
import type { LastBatch } from './recovery/log-summary.ts'
import type { Segment } from './segment/segment.ts'
import type { Tail } from './tail/tail.ts'

interface JournaledRoundsOptions {
  readonly journal: Journal
  /** Of the log. */
  readonly directory: string
  readonly tail: Tail
  /** Makes the log durable in its own files. */
  readonly settle: () => Promise<void>
  /** The active segment, as the log was opened, and its last batch, if that is known. */
  readonly opened: { readonly segment: Segment; readonly lastBatch: LastBatch | null }
}

/** The last batch that a round has made durable. */
export interface RoundEnd {
  readonly segment: Segment
  /** Where it ends in the segment's file. */
  readonly position: number
  readonly bytes: number
  readonly crc: number
}

export class JournaledRounds {
  readonly #journal: Journal
  readonly #name: string
  readonly #tail: Tail
  readonly #settle: () => Promise<void>
  /** The last batch that was appended. */
  #last: { readonly segment: Segment; bytes: number; crc: number } | null = null
  #lastRound: RoundEnd | null = null
  /** Where the last round ended in its segment that synced the log's own files. */
  #settledPosition = 0

  constructor(options: JournaledRoundsOptions) {
    this.#journal = options.journal
    this.#name = basename(options.directory)
    this.#tail = options.tail
    this.#settle = options.settle
    const { segment, lastBatch } = options.opened
    if (lastBatch === null) return
    this.#last = { segment, ...lastBatch }
    this.#lastRound = this.begin()
    this.#settledPosition = segment.writtenBytes
  }

  /** The last batch that was appended, if it is in this segment; null if it is not known. */
  lastBatchOf(segment: Segment): LastBatch | null {
    return this.#last?.segment === segment ? { bytes: this.#last.bytes, crc: this.#last.crc } : null
  }

  appended(segment: Segment, buffer: Buffer, at: { readonly from: number; readonly to: number }): void {
    const [bytes, crc] = [at.to - at.from, batchCrc(buffer, at.from)]
    if (this.#last?.segment === segment) {
      this.#last.bytes = bytes
      this.#last.crc = crc
    } else this.#last = { segment, bytes, crc }
  }

  /**
   * The batches that a round makes durable end here. The caller has written all batches, and passes the result to `ended` when they are
   * durable.
   */
  begin(): RoundEnd | null {
    if (this.#last === null) return null
    const { segment, bytes, crc } = this.#last
    return { segment, position: segment.writtenBytes, bytes, crc }
  }

  ended(end: RoundEnd | null): void {
    this.#lastRound = end
  }

  /** The last batch may be gone, also for a round that begins before the next append. */
  truncated(): void {
    this.#last = null
    this.#lastRound = null
  }

  /**
   * Gives the batches from the last round up to `end` to the journal. `syncedOffset` is where the last round has ended. As
   * `Journal.append`; null also if the log's own files have to become durable.
   */
  append(end: RoundEnd | null, syncedOffset: number): Promise<boolean> | null {
    const last = this.#lastRound
    if (last === null || end === null || last.segment !== end.segment) return null
    const { segment, position, bytes: previousBytes, crc: previousCrc } = last
    const bytes = end.position - position
    if (bytes === 0 || syncedOffset < this.#tail.startOffset) return null
    if (!this.#journal.isWorth(bytes, position - this.#settledPosition)) return null
    const request = { offset: syncedOffset, maxOffset: Number.POSITIVE_INFINITY, maxBytes: bytes, minOneBatch: false }
    const lease = this.#tail.read(request)
    if (lease === null) return null
    try {
      // Readers may hold so much of the memory that a part is left out.
      if (lease.bytes !== bytes) return null
      const range = { name: this.#name, segment: segment.baseOffset, position, previousBytes, previousCrc, bytes }
      return this.#journal.append(range, lease.parts, this.#settle)
    } finally {
      lease.release()
    }
  }

  /** As `SyncChoice.time`, for a round that syncs nothing but the segment of `end`. */
  timeOwnSync(end: RoundEnd): (() => void) | null {
    if (this.#lastRound?.segment !== end.segment || end.position === this.#settledPosition) return null
    return this.#journal.choice.time('own file', end.position - this.#settledPosition)
  }

  /** As `SyncChoice.noteDue`. */
  noteDue(isDue: boolean): void {
    this.#journal.choice.noteDue(isDue)
  }

  /** The log's own files have everything up to `end`, where a round has ended. Null also for a log that is removed. */
  settled(end: RoundEnd | null): void {
    this.#settledPosition = end?.position ?? 0
    this.#journal.settled(this.#name)
  }

  /** As `Journal.forget`. */
  forget(below?: number): Promise<void> {
    return this.#journal.forget(this.#name, below)
  }
}
