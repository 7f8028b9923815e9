/**
 * Decides when a journal is replayed: for all logs after a crash, and for a failed log before it is reopened. Until its
 * replay has succeeded, a log stays offline and its journal files are retained. While a journal file is unreadable, the
 * same applies to every log in the directory, and to every log that was moved between log directories.
 */
import { basename, dirname } from 'node:path'
import { DiskError } from '@ottla/base/disk'
import type { Clock } from '@ottla/base/time'
import { fileNamesIn } from '../files/file-names.ts'
import { incarnationsIn, isIncarnationOf } from '../files/incarnation-file.ts'
import { afterCancellation, checkFirstJournalReplay, isOfFirstJournal } from '../legacy/first-journal.ts'
import {
  directoriesOfLog,
  forEachLog,
  ignoreDiskError,
  type JournalFile,
  type JournalFiles,
  type JournalFilesOptions,
} from './journal-files.ts'
import { type Entry, logKeyOf, parseLogKey } from './journal-format.ts'
import { readGroups } from './journal-reading.ts'
import { LogReplay } from './restore-named-log.ts'

/**
 * The backoff after a failed replay. The backoff is needed because thousands of offline logs may each request another
 * replay.
 */
const RETRY_BACKOFF_MS = 400
/** The backoff between background retries, when no log is waiting to be replayed. */
const IDLE_RETRY_BACKOFF_MS = 30_000

/** A replay buffers up to this many bytes of journal entries in memory, and then writes them log by log. */
const REPLAY_WINDOW_BYTES = 32 * 1024 * 1024

/**
 * No producer uses the directory before its first replay, so this many logs can wait for the disk together, and share a
 * sync.
 */
const AFTER_CRASH = { concurrency: 512 }

export interface JournalRecoveryOptions extends JournalFilesOptions {
  readonly clock: Clock
}

export class JournalRecovery {
  /** Whether the previous process's files have been read. */
  isRead = false
  /** The sequence number that follows the last group in the previous process's files. */
  nextGroup = 0
  readonly #files: JournalFiles
  readonly #options: JournalRecoveryOptions
  /**
   * The last segment of each replayed log that has not been opened yet, keyed by directory. These segments are fully
   * durable.
   */
  readonly #durableSegments = new Map<string, number>()
  #replaying: Promise<void> | null = null
  #failure: { readonly error: DiskError; readonly atMs: number } | null = null

  constructor(files: JournalFiles, options: JournalRecoveryOptions) {
    this.#files = files
    this.#options = options
  }

  /** Concurrent callers share one replay. Never rejects: `restore` reports a failure. */
  replay(): Promise<void> {
    this.#replaying ??= this.#replay().finally(() => {
      this.#replaying = null
    })
    return this.#replaying
  }

  /**
   * Replays the offline logs, so that their journal files can be removed. On a full disk the logs cannot be opened
   * until that space is freed.
   */
  async replayOffline({ isUrgent }: { readonly isUrgent: boolean }): Promise<void> {
    await this.#replaying
    const mayRetry = isUrgent || this.#mayRetryAfter(IDLE_RETRY_BACKOFF_MS)
    if (mayRetry && this.isRead && this.#files.offlineKeys.size > 0) await this.replay()
  }

  #mayRetryAfter(backoffMs: number): boolean {
    return this.#failure === null || this.#options.clock.monotonicMs() - this.#failure.atMs >= backoffMs
  }

  /** See `Journal.restore`. */
  async restore(directory: string): Promise<number | null> {
    // Wait for any replay in progress to finish, because it may have started before this log failed.
    if (this.#needsReplay(directory)) await this.#replaying
    if (this.#mayRetryAfter(RETRY_BACKOFF_MS) && this.#needsReplay(directory)) await this.replay()
    if (this.#needsReplay(directory)) {
      const { message = 'its replay is pending', code = 'EIO' } = this.#failure?.error ?? {}
      throw new DiskError(`Cannot open "${directory}" until the journal is replayed: ${message}`, code)
    }
    const segment = this.#durableSegments.get(directory) ?? null
    this.#durableSegments.delete(directory)
    return segment
  }

  #needsReplay(directory: string): boolean {
    const { disk } = this.#options
    if (!this.isRead && dirname(directory) === this.#options.directory) return true
    if (this.#files.all.length === 0 || !disk.exists(directory)) return false
    const incarnations = incarnationsIn(fileNamesIn(disk, directory))
    if (!this.isRead) return incarnations.some((id) => !isIncarnationOf(id, dirname(directory)))
    return incarnations.some((id) => this.#files.isOffline(logKeyOf(basename(directory), id)))
  }

  async #replay(): Promise<void> {
    const { clock, logger, directory } = this.#options
    try {
      const error = await this.#replayFiles()
      this.#failure = error && { error, atMs: clock.monotonicMs() }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      this.#failure = { error, atMs: clock.monotonicMs() }
      logger.error(
        'Cannot replay the journal. The journal files are retained, and the affected partitions stay offline. Check the disk; the broker retries automatically',
        { event: 'journal.replay-failed', directory, error },
      )
    }
  }

  /**
   * Whether the log's directory has disappeared since this process opened the log, in which case an operator may
   * restore the directory.
   */
  #isAwaited(logKey: string): boolean {
    if (!this.#files.all.some(({ logs }) => logs.get(logKey))) return false
    try {
      return directoriesOfLog(parseLogKey(logKey).name, this.#options).length === 0
    } catch (error) {
      ignoreDiskError(error)
      return true
    }
  }

  /** Replays the files. Returns the error of a log that could not be written, or null. Rejects with DiskError. */
  async #replayFiles(): Promise<DiskError | null> {
    const { offlineKeys } = this.#files
    const awaited = new Set(offlineKeys.values().filter((key) => this.#isAwaited(key)))
    const logKeys = this.isRead ? offlineKeys.difference(awaited) : null
    const files = this.#files.all.filter(({ logs }) => logKeys === null || logs.keys().some((key) => logKeys.has(key)))
    const { logs, nextGroup } = await replay(files, { ...this.#options, logKeys })
    for (const [directory, copy] of logs.flatMap(({ error, copies }) => (error === null ? [...copies] : []))) {
      if (copy.mismatch === null) this.#durableSegments.set(directory, copy.lastSegment)
    }
    if (!this.isRead) {
      await this.#files.removeUnneeded(files)
      this.nextGroup = nextGroup
      this.isRead = true
    }
    const missing = awaited.size > 0 ? new DiskError('The directory of an offline log is missing', 'ENOENT') : null
    return logs.find(({ error }) => error !== null)?.error ?? missing
  }
}

interface Replayed {
  readonly logs: readonly LogReplay[]
  /** The sequence number of the next group commit. */
  readonly nextGroup: number
}

interface ReplayOptions extends JournalFilesOptions {
  /** The logs to replay, or null for all logs, as after a crash. */
  readonly logKeys: ReadonlySet<string> | null
}

/**
 * Replays journal files into the segments of their logs. Afterwards the segments contain everything that the journal
 * had made durable, so log recovery does not need the journal. A replay is idempotent.
 *
 * After the replay, only the logs that could not be written still pin the files. Rejects with DiskError if a file
 * cannot be read.
 */
async function replay(files: readonly JournalFile[], options: ReplayOptions): Promise<Replayed> {
  const { disk, logKeys } = options
  const logs = new Map(Array.from(logKeys ?? [], (logKey) => [logKey, new LogReplay(logKey, options)]))
  const window = new Map<string, Entry[]>()
  let [windowBytes, nextGroup] = [0, 0]
  const existing = files.filter(({ path }) => disk.exists(path))
  for await (const { file, position, bytes, number, entries, followsDamage } of readGroups(disk, existing)) {
    // A running broker writes groups during this read, so zeros can appear between valid groups. Report damage only
    // after a crash.
    if (followsDamage && logKeys === null) reportDamage(file, position, options)
    nextGroup = number + 1
    for (const entry of entries) {
      const { logKey } = entry
      if (logKeys === null && !logs.has(logKey)) logs.set(logKey, new LogReplay(logKey, options))
      if (logKeys === null) file.logs.set(logKey, null)
      if (logs.has(logKey)) collect(window, entry)
    }
    if (!isOfFirstJournal(entries[0]!)) windowBytes += bytes
    if (windowBytes < REPLAY_WINDOW_BYTES) continue
    await write(window, logs)
    windowBytes = 0
  }
  await write(window, logs)
  await forEachLog(logs.values(), (log) => log.finish(), logKeys === null ? AFTER_CRASH : {})
  for (const { logKey, error, hasGap } of logs.values()) {
    checkFirstJournalReplay({ logKey, error })
    if (error === null) for (const file of files) if (file.logs.delete(logKey) && hasGap) file.isDamaged = true
  }
  return { logs: [...logs.values()], nextGroup }
}

function collect(window: Map<string, Entry[]>, entry: Entry): void {
  const entries = window.get(entry.logKey) ?? []
  const remaining = afterCancellation(entries, entry)
  if (remaining === null) entries.push(entry)
  window.set(entry.logKey, remaining ?? entries)
}

async function write(window: Map<string, Entry[]>, logs: ReadonlyMap<string, LogReplay>): Promise<void> {
  await forEachLog(window.entries(), ([logKey, entries]) => logs.get(logKey)!.write(entries))
  window.clear()
}

function reportDamage(file: JournalFile, position: number, { logger }: JournalFilesOptions): void {
  if (file.isDamaged) return
  file.isDamaged = true
  logger.error(
    'Journal file is corrupt, and was preserved as a .damaged file. Its partitions may have lost records; see the following messages for known losses',
    { event: 'journal.file-corrupt', file: file.path, position },
  )
}
