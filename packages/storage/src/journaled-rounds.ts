/**
 * Owns a log's journal state (journal/journal.ts): its incarnation, and the entry that a sync round adds to a group.
 *
 * A round uses the journal if the round covers only new batches at the end of the active segment, totalling at most
 * `rangeBytesMax`. Everything else, such as the name of a new segment or an index, is fsynced directly, bypassing the
 * journal. The first batches of a segment are always fsynced directly too, so each entry can refer to the batch before
 * it.
 */
import { basename } from 'node:path'
import { type Disk, DiskError, type Writeback } from '@ottla/base/disk'
import { batchCrc } from '@ottla/protocol/records'
import { incarnationPath } from './files/incarnation-file.ts'
import type { Journal } from './journal/journal.ts'
import { ignoreDiskError } from './journal/journal-files.ts'
import { type GroupBuffer, logKeyOf } from './journal/journal-format.ts'
import type { JournalSummary } from './recovery/log-summary.ts'
import type { Segment } from './segment/segment.ts'
import type { Tail } from './tail/tail.ts'

/**
 * A writeback ends at a multiple of this, which is the largest common page size, so that it spares the page that the
 * next append changes.
 */
const PAGE_BYTES_MAX = 64 * 1024

interface JournaledRoundsOptions extends JournalSummary {
  readonly journal: Journal
  readonly disk: Disk
  /** The log's directory. */
  readonly directory: string
  readonly tail: Tail
  /** The active segment at the time the log was opened. */
  readonly segment: Segment
}

/** The last batch that a sync round covers. */
export interface RoundEnd {
  readonly segment: Segment
  /** The batch's end position in the segment file. */
  readonly position: number
  readonly bytes: number
  readonly crc: number
}

interface Incarnation {
  readonly id: string
  /** The key that identifies this log in the journal. Null until the journal has an entry with this incarnation id. */
  key: { readonly text: string; readonly bytes: Buffer } | null
}

export class JournaledRounds {
  readonly journal: Journal
  /** The point up to which the log is durable, or null if unknown. */
  lastRound: RoundEnd | null = null
  readonly #disk: Disk
  readonly #directory: string
  readonly #tail: Tail
  /** The last batch that was appended. */
  #last: { readonly segment: Segment; bytes: number; crc: number } | null = null
  #incarnation: Incarnation | null
  /**
   * The position in the segment up to which a writeback or an fsync has been started. Valid while the segment
   * `isInJournal`.
   */
  #dirtyFrom = 0

  constructor({ journal, disk, directory, tail, segment, lastBatch, incarnation }: JournaledRoundsOptions) {
    this.journal = journal
    this.#disk = disk
    this.#directory = directory
    this.#tail = tail
    this.#incarnation = incarnation ? { id: incarnation, key: null } : null
    if (lastBatch) this.#last = { segment, ...lastBatch }
    this.lastRound = this.end()
  }

  /** The state to save for the next startup after a clean shutdown. */
  summary(active: Segment): JournalSummary {
    const lastBatch = this.#last?.segment === active ? { bytes: this.#last.bytes, crc: this.#last.crc } : null
    return { lastBatch, incarnation: this.#incarnation?.id ?? null }
  }

  appended(segment: Segment, buffer: Buffer, at: { readonly from: number; readonly to: number }): void {
    const [bytes, crc] = [at.to - at.from, batchCrc(buffer, at.from)]
    if (this.#last?.segment === segment) {
      this.#last.bytes = bytes
      this.#last.crc = crc
    } else this.#last = { segment, bytes, crc }
  }

  /**
   * Returns the position up to which a round that starts now makes the log durable. All batches must have been written.
   */
  end(): RoundEnd | null {
    if (this.#last === null) return null
    const { segment, bytes, crc } = this.#last
    return { segment, position: segment.writtenBytes, bytes, crc }
  }

  /**
   * Called after a truncation. Discards the cached last batch, which may have been removed, so that no sync round
   * refers to it before the next append.
   */
  truncated(): void {
    this.#last = null
    this.lastRound = null
  }

  /**
   * Whether the round can use the journal; if not, increments the fallback counter. `unsynced` is the segment that the
   * round has to make durable, or null if other files need an fsync too.
   */
  takes(unsynced: Segment | null): boolean {
    const { lastRound: last, journal } = this
    const isAppend = last !== null && last.segment === unsynced && this.#incarnation !== null
    if (isAppend && last.segment.writtenBytes - last.position <= journal.limits.rangeBytesMax) return true
    journal.fallbacks[isAppend ? 'large' : 'metadata'].add()
    return false
  }

  /**
   * Adds the new batches to the group, and returns the log key. Call only if `takes` returned true. Throws DiskError.
   */
  addTo(group: GroupBuffer): string {
    const incarnation = this.#incarnation!
    if (incarnation.key === null) {
      const text = logKeyOf(basename(this.#directory), incarnation.id)
      incarnation.key = { text, bytes: Buffer.from(text) }
    }
    const { segment, position, bytes: previousBytes, crc: previousCrc } = this.lastRound!
    const bytes = segment.writtenBytes - position
    const range = { segment: segment.baseOffset, position, previousBytes, previousCrc, bytes }
    group.add(incarnation.key.bytes, range, (into, at) => {
      if (this.#tail.copyNewest(bytes, { into, at })) return
      // The bytes were evicted from the tail, so read them from the file. They were just written, so they are in the
      // page cache.
      if (segment.open().readSync(into.subarray(at, at + bytes), position) === bytes) return
      throw new DiskError(`Cannot read "${segment.file.path}": it was truncated by another process`, 'EIO')
    })
    if (!segment.isInJournal) this.#dirtyFrom = position
    segment.isInJournal = true
    return incarnation.key.text
  }

  /** See `PacedLog`. */
  get dirtyBytes(): number {
    return this.lastRound?.segment.isInJournal ? this.lastRound.position - this.#dirtyFrom : 0
  }

  /** See `PacedLog`. Call only if there are dirty bytes. */
  startWriteback(writeback: Writeback): boolean {
    const { segment, position } = this.lastRound!
    const span = { from: this.#dirtyFrom, to: position - (position % PAGE_BYTES_MAX) }
    if (!segment.isOpen || span.to <= span.from || !writeback.start(segment.file, span)) return false
    this.#dirtyFrom = span.to
    return true
  }

  /**
   * Called at the start of a round that fsyncs the segment files directly. Returns whether it created an incarnation
   * file, whose directory entry the round must make durable. If the file cannot be created, the next such round
   * retries.
   */
  beginIncarnation(): boolean {
    if (this.#incarnation !== null) return false
    const id = this.journal.newIncarnation()
    try {
      this.#disk.open(incarnationPath(this.#directory, id), { create: true }).close()
      this.#incarnation = { id, key: null }
    } catch (error) {
      ignoreDiskError(error)
    }
    return this.#incarnation !== null
  }

  /** If another process has removed the incarnation file, the next round starts a new incarnation. Throws DiskError. */
  checkIncarnation(): void {
    const id = this.#incarnation?.id
    if (id !== undefined && !this.#disk.exists(incarnationPath(this.#directory, id))) this.#incarnation = null
  }

  /**
   * Retires the incarnation id and returns the path of its file. If no journal entry has used the id yet, returns null
   * and keeps the id in use.
   */
  endIncarnation(): string | null {
    if (this.#incarnation?.key == null) return null
    const path = incarnationPath(this.#directory, this.#incarnation.id)
    this.#incarnation = null
    return path
  }
}
