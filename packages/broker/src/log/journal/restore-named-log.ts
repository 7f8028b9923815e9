/**
 * Owns the replay of one log that a journal names: it finds the log's directory, writes the entries, fsyncs, and reports what does not
 * fit. After a crash an operator may have moved the log to another log directory, for example because its disk was full.
 */
import { DiskError, type DiskFile } from '@ottla/base/disk/disk.ts'
import { syncOrNote } from '../files/failed-sync-file.ts'
import { fileName, LOG_SUFFIX, RECORDS_LOST_NAME } from '../files/file-names.ts'
import { directoryOfLog, type JournalFilesOptions } from './journal-files.ts'
import type { Entry } from './journal-format.ts'
import { type Misfit, restoreSegment } from './restore-log.ts'

export class LogReplay {
  readonly logKey: string
  /** The log cannot be opened until another replay succeeds. */
  error: DiskError | null = null
  misfit: Misfit | null = null
  /** Null if the log is gone, or was truncated or compacted since the entries were written. */
  directory: string | null = null
  /** The base offsets of the segments that were written to, ascending. */
  readonly segments = new Set<number>()
  readonly #options: JournalFilesOptions

  constructor(logKey: string, options: JournalFilesOptions) {
    this.logKey = logKey
    this.#options = options
  }

  /** The entries are in journal order, and follow those of the last call. */
  async write(entries: readonly Entry[]): Promise<void> {
    for (const [segment, own] of Map.groupBy(entries, (entry) => entry.segment)) {
      if (this.misfit !== null) return
      await this.#using(segment, async (file) => {
        this.segments.add(segment)
        this.misfit = await restoreSegment(file, own)
      })
    }
  }

  /** Makes everything durable that was written. */
  async finish(): Promise<void> {
    const { disk, syncs, logger } = this.#options
    for (const offset of this.segments) {
      await this.#using(offset, async (file, directory) => {
        await syncOrNote(file, { disk, syncs, directory, offset })
        if (this.misfit !== 'gap') return
        disk.open(`${directory}/${RECORDS_LOST_NAME}`, { create: true }).close()
        await syncs.syncNames(directory)
      })
    }
    const { directory, error } = this
    if (error !== null) {
      logger.warn('Cannot replay the journal into a log. The broker retries; check the disk', {
        log: this.logKey,
        error,
      })
    } else if (this.misfit === 'gap') {
      logger.error('A log lacks records that the journal does not have either. Without other replicas they are lost', {
        directory,
      })
    } else if (this.misfit === 'diverged') {
      logger.warn('A log was replaced by another history, so its journal entries are skipped. No action is needed', {
        directory,
      })
    }
  }

  /** Skips a segment that retention has removed. The incarnation is checked in the same turn in which the file is opened. */
  async #using(segment: number, use: (file: DiskFile, directory: string) => Promise<void>): Promise<void> {
    if (this.error !== null) return
    const { disk } = this.#options
    try {
      this.directory = directoryOfLog(this.logKey, this.#options)
      const path = `${this.directory}/${fileName(segment, LOG_SUFFIX)}`
      if (this.directory === null || !disk.exists(path)) return
      const file = disk.open(path)
      await use(file, this.directory).finally(() => file.close())
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      this.error = error
    }
  }
}
