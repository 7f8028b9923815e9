/**
 * Replays the journal entries of one log: finds the log, writes the entries, fsyncs, and reports entries that do not
 * match the log. After a crash an operator may have moved or copied the log to another log directory, for example
 * because its disk was full. Every copy receives the entries, because the operator may keep any of the copies.
 */
import { DiskError, type DiskFile } from '@ottla/base/disk'
import { BATCH_OVERHEAD, batchCrc, batchLeaderEpoch, batchSize, checkCrc } from '@ottla/protocol/records'
import { openForSync, syncPathOrNote } from '../files/failed-sync-file.ts'
import { fileName, LOG_SUFFIX, RECORDS_LOST_NAME } from '../files/file-names.ts'
import { directoriesOfLog, type JournalFilesOptions } from './journal-files.ts'
import type { Entry } from './journal-format.ts'

/** The number of bytes that are compared and written in one event loop iteration. */
const RUN_BYTES_MAX = 1024 * 1024

export class LogReplay {
  readonly logKey: string
  /** The replay error, if any. If set, the log cannot be opened until another replay succeeds. */
  error: DiskError | null = null
  /**
   * The replay state of each copy of the log, keyed by directory. Empty if the log was deleted, truncated or compacted
   * after the entries were written.
   */
  readonly copies = new Map<string, { mismatch: ReplayMismatch | null; lastSegment: number }>()
  readonly #segments = new Set<number>()
  readonly #options: JournalFilesOptions

  constructor(logKey: string, options: JournalFilesOptions) {
    this.logKey = logKey
    this.#options = options
  }

  get hasGap(): boolean {
    return this.copies.values().some(({ mismatch }) => mismatch === 'gap')
  }

  /** Writes entries to the log. They must be in journal order, and follow the entries of the previous call. */
  async write(entries: readonly Entry[]): Promise<void> {
    for (const [segment, own] of Map.groupBy(entries, (entry) => entry.segment)) {
      this.#segments.add(segment)
      await this.#using(segment, async (file, directory) => {
        if (this.copies.get(directory)?.mismatch) return
        const { disk, clock } = this.#options
        const before = disk.stat(file.path)
        this.copies.set(directory, { mismatch: await restoreSegment(file, own), lastSegment: segment })
        // A segment that already had the batches keeps its age. But the journal holds only the last minute of a run, so
        // an earlier time may be that of a clock that was behind, which the crash kept `LogFiles.changed` from correcting.
        if (before?.size === file.size())
          disk.setModified(file.path, Math.max(before.modifiedMs, clock?.lastRunMs ?? 0))
        else if (clock?.isCorrected === true) disk.setModified(file.path, clock.wallMs())
      })
    }
  }

  /** Makes all written entries durable. */
  async finish(): Promise<void> {
    const { disk, syncs, logger } = this.#options
    for (const offset of this.#segments) {
      await this.#using(offset, async (file, directory) => {
        // Hundreds of logs wait here together, without descriptors. If the segment is renamed meanwhile, the replay
        // fails and is retried.
        file.close()
        using _ = syncs.allowSharing(directory)
        await syncPathOrNote(file.path, { disk, syncs, directory, offset, open: () => openForSync(disk, file.path) })
        if (this.copies.get(directory)?.mismatch !== 'gap') return
        disk.open(`${directory}/${RECORDS_LOST_NAME}`, { create: true }).close()
        await syncs.syncNames(directory)
      })
    }
    const { logKey: log, error } = this
    if (error !== null)
      return logger.warn('Cannot replay the journal into a log. Check the disk; the broker retries automatically', {
        event: 'journal.log-replay-failed',
        log,
        error,
      })
    for (const [directory, { mismatch }] of this.copies) {
      if (mismatch === 'gap') {
        logger.error(
          'Records are missing from both a log and the journal. They are lost unless another replica has them',
          { event: 'journal.records-lost', directory },
        )
      } else if (mismatch === 'diverged') {
        logger.warn('A log has diverged from its journal entries; skipping these entries. No action is needed', {
          event: 'journal.entries-skipped',
          directory,
        })
      }
    }
  }

  /**
   * Skips a segment that retention has removed. The incarnation is checked in the same event loop iteration in which
   * the files are opened.
   */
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

/**
 * Why entries were not written. `gap`: batches before them are missing. `diverged`: the file has other batches in their
 * place.
 */
type ReplayMismatch = 'gap' | 'diverged'

/**
 * Writes journal entries into one segment file. The file may have been replaced by a copy that has diverged, so an
 * entry is written only if the preceding batch in the file matches, and never overwrites a different valid batch. The
 * entries are in journal order. Stops at the first entry that does not match. Does not fsync. Rejects with DiskError.
 */
async function restoreSegment(file: DiskFile, entries: readonly Entry[]): Promise<ReplayMismatch | null> {
  for (const run of runsOf(entries)) {
    const { position, previousBytes, previousCrc } = run[0]!
    const previous = await read(file, position - previousBytes, BATCH_OVERHEAD)
    if (previous.length < BATCH_OVERHEAD || position > file.size()) return 'gap'
    if (batchSize(previous, 0) !== previousBytes || batchCrc(previous, 0) !== previousCrc) return 'gap'
    const wanted = Buffer.concat(run.map(({ batches }) => batches))
    const fits = await fittingBytes(file, position, wanted)
    // Write the bytes even if the file already has them: after a failed fsync they may exist only in the page cache,
    // marked as clean.
    if (fits > 0) file.write(wanted.subarray(0, fits), position)
    if (fits < wanted.length) return 'diverged'
  }
  return null
}

/** Coalesces adjacent entries: a busy log has an entry in each group, and large reads and writes are faster. */
function* runsOf(entries: readonly Entry[]): Generator<readonly Entry[]> {
  let run: Entry[] = []
  for (const entry of entries) {
    const continues = run.length > 0 && isNextOf(run.at(-1)!, entry)
    if (run.length > 0 && (!continues || entry.position + entry.bytes - run[0]!.position > RUN_BYTES_MAX)) {
      yield run
      run = []
    }
    run.push(entry)
  }
  if (run.length > 0) yield run
}

function isNextOf(last: Entry, { position, previousBytes, previousCrc }: Entry): boolean {
  const at = last.bytes - previousBytes
  if (position !== last.position + last.bytes || at < 0) return false
  return batchSize(last.batches, at) === previousBytes && batchCrc(last.batches, at) === previousCrc
}

/**
 * Returns how many of the bytes can be written. All bytes can be written, unless the file has a valid batch with
 * different records at the position of the first mismatch. A torn write never leaves such a batch. A torn write may,
 * however, leave a batch whose first header bytes are missing, because the checksum does not cover them.
 */
async function fittingBytes(file: DiskFile, position: number, wanted: Buffer): Promise<number> {
  const found = await read(file, position, wanted.length + BATCH_OVERHEAD)
  let at = 0
  let end = batchSize(wanted, 0)
  while (end <= found.length && found.compare(wanted, at, end, at, end) === 0) {
    at = end
    if (at === wanted.length) return at
    end += batchSize(wanted, at)
  }
  if (found.length < at + BATCH_OVERHEAD) return wanted.length
  const bytes = batchSize(found, at)
  if (bytes < BATCH_OVERHEAD || position + at + bytes > file.size()) return wanted.length
  const isSame = bytes === end - at && batchCrc(found, at) === batchCrc(wanted, at)
  // The checksum does not cover the leader epoch either. A batch that a producer has retried has a later epoch.
  if (isSame && batchLeaderEpoch(found, at) === batchLeaderEpoch(wanted, at)) return wanted.length
  return checkCrc(await read(file, position + at, bytes), 0) ? at : wanted.length
}

/** Reads `bytes` from the file, or fewer if the file ends earlier. */
async function read(file: DiskFile, position: number, bytes: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(bytes)
  return buffer.subarray(0, await file.read(buffer, position))
}
