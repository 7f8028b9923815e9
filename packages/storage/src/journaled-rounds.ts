/**
 * Owns a log's side of the journal (journal/journal.ts): its incarnation, and the entry that a round of syncing adds to a group.
 *
 * The rule: a round goes to the journal if it has only new batches at the end of the active segment, and at most `rangeBytesMax` of them.
 * Everything else, such as the name of a new segment or an index, becomes durable in the log's own files. So the first batches of a segment
 * always do, and each entry can name the batch before it.
 */
import { basename } from 'node:path'
import { type Disk, DiskError } from '@ottla/base/disk'
import { batchCrc } from '@ottla/protocol/records'
import { incarnationPath } from './files/incarnation-file.ts'
import type { Journal } from './journal/journal.ts'
import { ignoreDiskError } from './journal/journal-files.ts'
import { type GroupBuffer, logKeyOf } from './journal/journal-format.ts'
import type { JournalSummary } from './recovery/log-summary.ts'
import type { Segment } from './segment/segment.ts'
import type { Tail } from './tail/tail.ts'

interface JournaledRoundsOptions extends JournalSummary {
  readonly journal: Journal
  readonly disk: Disk
  /** Of the log. */
  readonly directory: string
  readonly tail: Tail
  /** The active segment, as the log was opened. */
  readonly segment: Segment
}

/** The last batch of a round. */
export interface RoundEnd {
  readonly segment: Segment
  /** Where it ends in the segment's file. */
  readonly position: number
  readonly bytes: number
  readonly crc: number
}

interface Incarnation {
  readonly id: string
  /** Null until the journal has an entry with this id. */
  key: { readonly text: string; readonly bytes: Buffer } | null
}

export class JournaledRounds {
  readonly journal: Journal
  /** Where the log is durable. Null if that is not known. */
  lastRound: RoundEnd | null = null
  readonly #disk: Disk
  readonly #directory: string
  readonly #tail: Tail
  /** The last batch that was appended. */
  #last: { readonly segment: Segment; bytes: number; crc: number } | null = null
  #incarnation: Incarnation | null

  constructor({ journal, disk, directory, tail, segment, lastBatch, incarnation }: JournaledRoundsOptions) {
    this.journal = journal
    this.#disk = disk
    this.#directory = directory
    this.#tail = tail
    this.#incarnation = incarnation ? { id: incarnation, key: null } : null
    if (lastBatch) this.#last = { segment, ...lastBatch }
    this.lastRound = this.end()
  }

  /** For the next start after a clean shutdown. */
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

  /** The end of a round that begins now. All batches are written. */
  end(): RoundEnd | null {
    if (this.#last === null) return null
    const { segment, bytes, crc } = this.#last
    return { segment, position: segment.writtenBytes, bytes, crc }
  }

  /** The last batch may be gone, also for a round that begins before the next append. */
  truncated(): void {
    this.#last = null
    this.lastRound = null
  }

  /** Applies the rule, and counts a fallback. `unsynced` is the segment that the round has to make durable, or null if there is more. */
  takes(unsynced: Segment | null): boolean {
    const { lastRound: last, journal } = this
    const isAppend = last !== null && last.segment === unsynced && this.#incarnation !== null
    if (isAppend && last.segment.writtenBytes - last.position <= journal.limits.rangeBytesMax) return true
    journal.fallbacks[isAppend ? 'large' : 'metadata'].add()
    return false
  }

  /** Adds the batches since the last round, which `takes` has accepted. Returns the log key. Throws DiskError. */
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
      // The budget has taken the memory back. The page cache has the bytes, which were just written.
      if (segment.open().readSync(into.subarray(at, at + bytes), position) === bytes) return
      throw new DiskError(`Cannot read "${segment.file.path}": it was truncated by another process`, 'EIO')
    })
    segment.isInJournal = true
    return incarnation.key.text
  }

  /**
   * Called when a round of the log's own files begins. Returns whether it has created an incarnation file, whose name the round must make
   * durable. If the disk refuses the file, the next such round retries.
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

  /** If another process has removed the incarnation file, the next round begins a new one. Throws DiskError. */
  checkIncarnation(): void {
    const id = this.#incarnation?.id
    if (id !== undefined && !this.#disk.exists(incarnationPath(this.#directory, id))) this.#incarnation = null
  }

  /** No further entry has the id. Returns the path of its file; null if no entry has it, and it stays in use. */
  endIncarnation(): string | null {
    if (this.#incarnation?.key == null) return null
    const path = incarnationPath(this.#directory, this.#incarnation.id)
    this.#incarnation = null
    return path
  }
}
