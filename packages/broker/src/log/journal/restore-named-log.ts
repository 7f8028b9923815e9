/**
 * Owns the replay of one log that a journal names: it finds the log, writes the entries, fsyncs, and reports what does not fit. After a
 * crash an operator may have moved or copied the log to another log directory, for example because its disk was full. Every copy gets
 * the entries, because any of them may be the one that stays.
 */
import { DiskError, type DiskFile } from '@ottla/base/disk/disk.ts'
import { syncOrNote } from '../files/failed-sync-file.ts'
import { fileName, LOG_SUFFIX, RECORDS_LOST_NAME } from '../files/file-names.ts'
import { directoriesOfLog, type JournalFilesOptions } from './journal-files.ts'
import type { Entry } from './journal-format.ts'
import { type Misfit, restoreSegment } from './restore-log.ts'

export class LogReplay {
  readonly logKey: string
  /** The log cannot be opened until another replay succeeds. */
  error: DiskError | null = null
  /** The copies that were written to, by directory. None if the log is gone, or was truncated or compacted since. */
  readonly copies = new Map<string, { misfit: Misfit | null; lastSegment: number }>()
  readonly #segments = new Set<number>()
  readonly #options: JournalFilesOptions

  constructor(logKey: string, options: JournalFilesOptions) {
    this.logKey = logKey
    this.#options = options
  }

  get hasGap(): boolean {
    return this.copies.values().some(({ misfit }) => misfit === 'gap')
  }

  /** The entries are in journal order, and follow those of the last call. */
  async write(entries: readonly Entry[]): Promise<void> {
    for (const [segment, own] of Map.groupBy(entries, (entry) => entry.segment)) {
      this.#segments.add(segment)
      await this.#using(segment, async (file, directory) => {
        if (this.copies.get(directory)?.misfit) return
        this.copies.set(directory, { misfit: await restoreSegment(file, own), lastSegment: segment })
      })
    }
  }

  /** Makes everything durable that was written. */
  async finish(): Promise<void> {
    const { disk, syncs, logger } = this.#options
    for (const offset of this.#segments) {
      await this.#using(offset, async (file, directory) => {
        await syncOrNote(file, { disk, syncs, directory, offset })
        if (this.copies.get(directory)?.misfit !== 'gap') return
        disk.open(`${directory}/${RECORDS_LOST_NAME}`, { create: true }).close()
        await syncs.syncNames(directory)
      })
    }
    const { logKey: log, error } = this
    if (error !== null)
      return logger.warn('Cannot replay the journal into a log. The broker retries; check the disk', { log, error })
    for (const [directory, { misfit }] of this.copies) {
      if (misfit === 'gap') {
        logger.error(
          'A log lacks records that the journal does not have either. Without other replicas they are lost',
          { directory },
        )
      } else if (misfit === 'diverged') {
        logger.warn('A log was replaced by another history, so its journal entries are skipped. No action is needed', {
          directory,
        })
      }
    }
  }

  /** Skips a segment that retention has removed. The incarnation is checked in the same turn in which the files are opened. */
  async #using(segment: number, use: (file: DiskFile, directory: string) => Promise<void>): Promise<void> {
    if (this.error !== null) return
    const { disk } = this.#options
    const files = new Map<string, DiskFile>()
    try {
      for (const directory of directoriesOfLog(this.logKey, this.#options)) {
        const path = `${directory}/${fileName(segment, LOG_SUFFIX)}`
        if (disk.exists(path)) files.set(directory, disk.open(path))
      }
      for (const [directory, file] of files) await use(file, directory)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      this.error = error
    } finally {
      for (const file of files.values()) file.close()
    }
  }
}
