/**
 * Owns the `.damaged` files: data that recovery truncates from a log although it may have been acknowledged. Recovery
 * never discards such bytes, but preserves them next to the segments, for an operator and for `ottla log dump`. No
 * broker reads them again.
 *
 * Name: `<base offset of the segment>-at-<position>.damaged`, with a number before the suffix if that name is taken.
 * Neither Ottla nor Kafka treats such a file as part of the log. Crash rule: the file is complete and durable before
 * the log is truncated.
 */
import type { Disk, DiskFile, SyncQueue } from '@ottla/base/disk'
import type { LogFields, Logger } from '@ottla/base/logging'
import { DAMAGED_SUFFIX, fileName, LOG_SUFFIX } from '../files/file-names.ts'
import { findBatch, type Span } from '../segment/batch-search.ts'
import type { Segment } from '../segment/segment.ts'

const COPY_BYTES_MAX = 1024 * 1024

interface DamagedFilesOptions {
  readonly disk: Disk
  readonly directory: string
  readonly syncs: SyncQueue
  readonly logger: Logger
  /** The checkpointed recovery point. Records below it were durable, so they may have been acknowledged. */
  readonly recoveryPoint: number
}

type PreservedFields = LogFields & {
  readonly file: string
  readonly position: number
  readonly keptIn: string
  readonly logEndOffset: number
}

export class DamagedFiles {
  readonly #options: DamagedFilesOptions

  constructor(options: DamagedFilesOptions) {
    this.#options = options
  }

  /**
   * Called before the caller truncates this byte range from the segment file. `logEndOffset` is the log end offset
   * after the truncation.
   */
  async keepEnd(segment: Segment, span: Span, logEndOffset: number): Promise<void> {
    const file = segment.path(LOG_SUFFIX)
    const fields = { file, position: span.from, bytesCut: span.to - span.from, logEndOffset }
    if (!(await this.#mustKeep(segment, span, logEndOffset))) {
      this.#options.logger.warn(
        'Truncated an incomplete write at the end of a log, as is normal after a crash. No fsynced record is lost',
        { event: 'log.torn-write-truncated', ...fields },
      )
      return
    }
    segment.pin()
    const keptIn = await this.#copyEnd(segment.open(), span, segment.baseOffset).finally(() => segment.unpin())
    this.#logPreserved({ ...fields, keptIn })
  }

  /** Called before the caller deletes the whole segment. Renames its file so that it is preserved. */
  async keepSegment(segment: Segment, logEndOffset: number): Promise<void> {
    if (!(await this.#mustKeep(segment, { from: 0, to: segment.bytes }, logEndOffset))) return
    const file = segment.path(LOG_SUFFIX)
    const keptIn = await this.#rename(file, 0, segment.baseOffset)
    this.#logPreserved({ file, position: 0, bytesCut: segment.bytes, keptIn, logEndOffset })
  }

  /** Whether this byte range must be preserved. Returns false for a torn write that was never fsynced. */
  async #mustKeep(segment: Segment, span: Span, logEndOffset: number): Promise<boolean> {
    if (span.from === span.to) return false
    if (logEndOffset < this.#options.recoveryPoint) return true
    segment.pin()
    try {
      return (await findBatch(segment.open(), span, segment.baseOffset)) !== null
    } finally {
      segment.unpin()
    }
  }

  /** Durably copies the end of a segment file, and returns the path of the copy. */
  async #copyEnd(file: DiskFile, { from, to }: Span, baseOffset: number): Promise<string> {
    const { disk, directory } = this.#options
    const copy = disk.open(`${directory}/${fileName(baseOffset, DAMAGED_SUFFIX)}.tmp`, { create: true })
    try {
      copy.truncate(0)
      for (let position = from; position < to;) {
        const piece = Buffer.allocUnsafe(Math.min(COPY_BYTES_MAX, to - position))
        const read = await file.read(piece, position)
        if (read === 0) break
        copy.write(piece.subarray(0, read), position - from)
        position += read
      }
      await this.#options.syncs.sync(copy)
    } finally {
      copy.close()
    }
    return this.#rename(copy.path, from, baseOffset)
  }

  async #rename(path: string, position: number, baseOffset: number): Promise<string> {
    const { disk, directory, syncs } = this.#options
    const stem = `${directory}/${fileName(baseOffset, `-at-${position}`)}`
    let candidate = `${stem}${DAMAGED_SUFFIX}`
    for (let number = 1; disk.exists(candidate); number++) candidate = `${stem}.${number}${DAMAGED_SUFFIX}`
    disk.rename(path, candidate)
    await syncs.syncNames(directory)
    return candidate
  }

  /**
   * Logs that data was preserved. Above the recovery point this is only a warning, because batches that follow a hole
   * in that range were probably never fsynced, and so never acknowledged.
   */
  #logPreserved(fields: PreservedFields): void {
    const { logger, recoveryPoint } = this.#options
    if (fields.logEndOffset < recoveryPoint) {
      logger.error(
        'Truncated a log at its first corrupt batch. The truncated records are preserved in a .damaged file. If no other replica has them, read them with ottla log dump',
        { event: 'log.corruption-truncated', ...fields },
      )
    } else
      logger.warn(
        'A log lost unflushed records in a crash. The records after the gap are preserved in a .damaged file, which ottla log dump can read',
        { event: 'log.unflushed-records-lost', ...fields },
      )
  }
}
