/**
 * Manages the files of a journal: creates, writes and removes them, and tracks which logs need each file. The files are
 * independent of each other. A sealed file is removed as soon as every log with entries in it has been flushed or
 * replayed.
 *
 * Instead of being removed, one such file may be renamed to become the spare, which `create` returns next. Its blocks
 * are allocated and cached, so an fsync of its groups has no metadata to commit, and the file system neither frees nor
 * discards them.
 */
import type { Random } from '@ottla/base'
import { type Disk, DiskError, type DiskFile, type SyncQueue } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { DAMAGED_SUFFIX } from '../files/file-names.ts'
import { incarnationPath } from '../files/incarnation-file.ts'
import { isDiskFull } from '../log-errors.ts'
import {
  type JournalFileName,
  journalFileName,
  KEY_BYTES,
  parseJournalFileName,
  parseLogKey,
} from './journal-format.ts'

/**
 * The maximum number of logs that are flushed or replayed concurrently. They share the disk with the fsyncs that
 * producers wait for.
 */
const CONCURRENT_LOGS_MAX = 8

export interface JournalFilesOptions {
  readonly disk: Disk
  readonly syncs: SyncQueue
  readonly random: Random
  readonly logger: Logger
  /** Dates the replayed segments while the machine's clock is behind. */
  readonly clock?: Clock
  /** The log directory. */
  readonly directory: string
  /**
   * The other log directories of the broker. An operator may have moved a log to one of them after a crash. Default:
   * none.
   */
  readonly otherDirectories?: readonly string[]
  /**
   * Durably records whether the directory has a journal, so that older releases cannot ignore the journal. Rejects with
   * DiskError.
   */
  readonly reserve?: (isReserved: boolean) => Promise<void>
}

/** A log that this process has opened. */
export interface FlushableLog {
  /** Whether every batch that the journal has acknowledged is durable in the log's segments, or the log is deleted. */
  readonly isFlushed: boolean
  /** Whether the log has failed or is closed, and so cannot flush. */
  readonly isOffline: boolean
  /** Fsyncs the segment. A failure takes the log offline, and does not reject. */
  flush(): Promise<void>
}

export interface JournalFile extends JournalFileName {
  readonly path: string
  /**
   * The logs that may still need this file, by log key. The value is null if the log's entries are from a previous
   * process.
   */
  readonly logs: Map<string, FlushableLog | null>
  bytes: number
  /** The file's writer, or null until the first group is written. */
  writer: GroupWriter | null
  /** Whether the file is sealed against further writes. */
  isEnded: boolean
  /** Whether the file is renamed and preserved for an operator instead of being removed. */
  isDamaged: boolean
  /** Whether a write, an fsync or a rename of the file has failed. */
  hasFailed: boolean
  /**
   * The monotonic time of the first group that this process wrote to the file, under this or an earlier name. Null if
   * there is none.
   */
  firstGroupMs: number | null
  /** Like `firstGroupMs`, for the latest name under which the file has taken groups. */
  lastUseMs: number | null
}

export class JournalFiles {
  /** Oldest first. */
  readonly all: JournalFile[]
  readonly #options: JournalFilesOptions
  #lastNumber: number
  /**
   * The reused file that takes groups next. It is the last of `all`, so groups are always written in the order of the
   * file numbers.
   */
  #spare: JournalFile | null = null
  /** Serializes file creation and removal, so that `reserve` is called in the same order as those operations. */
  #changing: Promise<unknown> = Promise.resolve()

  /** Lists the existing journal files. Throws DiskError. */
  constructor(options: JournalFilesOptions) {
    const { disk, directory } = options
    this.#options = options
    this.all = journalFilesIn(disk, directory).map((name) => ({
      ...fileOf(name),
      bytes: disk.stat(name.path)?.size ?? 0,
      isEnded: true,
    }))
    this.#lastNumber = this.all.at(-1)?.number ?? 0
  }

  /** The keys of the logs that need a replay before they are opened again. */
  get offlineKeys(): Set<string> {
    const keysOf = ({ logs }: JournalFile) => logs.keys().filter((logKey) => needsReplay(logs.get(logKey)))
    return new Set(this.all.values().flatMap(keysOf))
  }

  isOffline(logKey: string): boolean {
    return this.all.some(({ logs }) => needsReplay(logs.get(logKey)))
  }

  /** Seals the spare unless it is still reusable, so that the next checkpoint removes it. */
  checkSpare(isReusable: (file: JournalFile) => boolean): void {
    if (this.#spare === null || isReusable(this.#spare)) return
    this.#spare.isEnded = true
    this.#spare = null
  }

  /**
   * Returns the spare, or creates the next journal file and fsyncs the directory. Rejects with DiskError, which may
   * leave behind a sealed file.
   */
  create(): Promise<JournalFile> {
    const { disk, directory, reserve } = this.#options
    return this.#change(async () => {
      const spare = this.#spare
      this.#spare = null
      if (spare !== null) return spare
      const file = this.#nextFile()
      disk.open(file.path, { create: true }).close()
      this.all.push(file)
      try {
        // Bypass the fsync queue, because producers may be waiting for this fsync.
        await this.#options.syncs.track(directory, disk.syncNames(directory))
        await reserve?.(true)
        return file
      } catch (error) {
        file.isEnded = true
        throw error
      }
    })
  }

  /**
   * Removes the given files, except for those that a log still needs. With `reuses`, a file becomes the spare if there
   * is none. The files must be sealed and closed. Rejects with DiskError.
   */
  removeUnneeded(files: readonly JournalFile[], { reuses = false } = {}): Promise<void> {
    const { reserve } = this.#options
    return this.#change(async () => {
      // Durably remove the oldest file first, because in a legacy journal later entries can cancel earlier ones.
      for (const file of files) {
        if (!this.all.includes(file) || file.logs.values().some((log) => log?.isFlushed !== true)) continue
        if (reuses && !file.isDamaged && this.#spare === null) this.#spare = await this.#reuse(file)
        else await this.#remove(file)
        this.all.splice(this.all.indexOf(file), 1)
      }
      // Releasing the reservation may fail on a full disk. The directory then stays reserved until the next clean
      // shutdown.
      if (this.all.length === 0) await reserve?.(false).catch(ignoreDiskError)
    })
  }

  async #remove(file: JournalFile): Promise<void> {
    const { disk, directory } = this.#options
    if (file.isDamaged && disk.exists(file.path)) disk.rename(file.path, file.path + DAMAGED_SUFFIX)
    else await disk.removeTree(file.path)
    await disk.syncNames(directory)
  }

  /**
   * Durably gives the file the next number and a new key, which invalidates its groups. After a failure, both names are
   * sealed files.
   */
  async #reuse(file: JournalFile): Promise<JournalFile> {
    const { disk, directory } = this.#options
    const next = this.#nextFile({ isReused: true })
    this.all.push(next)
    try {
      await disk.replaceName(file.path, next.path)
      await disk.syncNames(directory)
    } catch (error) {
      file.hasFailed = true
      next.isEnded = true
      throw error
    }
    next.firstGroupMs = file.firstGroupMs
    next.lastUseMs = file.lastUseMs
    return next
  }

  #nextFile(options: { readonly isReused?: boolean } = {}): JournalFile {
    const { directory, random } = this.#options
    const name = { number: ++this.#lastNumber, key: random.bytes(KEY_BYTES) }
    return fileOf({ ...name, path: `${directory}/${journalFileName(name, options)}` })
  }

  #change<T>(change: () => Promise<T>): Promise<T> {
    const changed = this.#changing.then(change)
    this.#changing = changed.catch(() => {})
    return changed
  }
}

/** Returns the journal files in the directory, in ascending order. Throws DiskError. */
export function journalFilesIn(disk: Disk, directory: string): (JournalFileName & { readonly path: string })[] {
  const files = disk.list(directory).flatMap(({ name, isDirectory }) => {
    const parsed = isDirectory ? null : parseJournalFileName(name)
    return parsed === null ? [] : [{ ...parsed, path: `${directory}/${name}` }]
  })
  return files.sort((left, right) => left.number - right.number)
}

/**
 * Returns the directories of the log that this log key identifies. Throws DiskError if a log directory is unreadable,
 * unless the log was found in the journal's own log directory.
 */
export function directoriesOfLog(
  logKey: string,
  { disk, directory, otherDirectories = [] }: Pick<JournalFilesOptions, 'disk' | 'directory' | 'otherDirectories'>,
): string[] {
  const { name, incarnation } = parseLogKey(logKey)
  const found: string[] = []
  for (const candidate of [directory, ...otherDirectories].map((one) => `${one}/${name}`)) {
    try {
      if (disk.exists(incarnation === null ? candidate : incarnationPath(candidate, incarnation))) found.push(candidate)
    } catch (error) {
      if (found.length === 0 || !(error instanceof DiskError)) throw error
    }
  }
  // Without an incarnation id, use only the first match, because a same-named directory elsewhere may belong to another
  // topic.
  return incarnation === null ? found.slice(0, 1) : found
}

/** Calls `act` for each item, with bounded concurrency. */
export async function forEachLog<T>(
  items: IterableIterator<T>,
  act: (item: T) => Promise<void>,
  { concurrency = CONCURRENT_LOGS_MAX } = {},
): Promise<void> {
  const work = async (): Promise<void> => {
    for (const item of items) await act(item)
  }
  await Promise.all(Array.from({ length: concurrency }, work))
}

export function ignoreDiskError(error: unknown): void {
  if (!(error instanceof DiskError)) throw error
}

function fileOf(name: JournalFileName & { readonly path: string }): JournalFile {
  const state = { isEnded: false, isDamaged: false, hasFailed: false }
  return { ...name, ...state, bytes: 0, logs: new Map(), writer: null, firstGroupMs: null, lastUseMs: null }
}

function needsReplay(log: FlushableLog | null | undefined): boolean {
  return log === null || (log?.isOffline === true && !log.isFlushed)
}

/**
 * The maximum size of a group for which space is preallocated. For a larger group, writing zeros would cost more than
 * the metadata commit that preallocation avoids.
 */
const SMALL_GROUP_BYTES_MAX = 32 * 1024

/**
 * Writes groups (batches of entries that share one fsync) to one journal file. Small groups overwrite zeros that an
 * earlier fsync has made durable. Their fsync then changes neither the file's size nor its block allocation, so the
 * file system has no metadata to commit.
 */
export class GroupWriter {
  readonly file: DiskFile
  readonly #zeros: Buffer
  /** What follows each group in a reused file, until the next group overwrites it. */
  readonly endMark: Buffer | null
  #position = 0
  /** The end of the region that is filled with zeros, or with the earlier content of a reused file. */
  #filledTo: number

  /** The file has no valid group. `zeros` is the block of zeros that each preallocation writes. */
  constructor(file: DiskFile, zeros: Buffer, reused?: { readonly bytes: number; readonly endMark: Buffer }) {
    this.file = file
    this.#zeros = zeros
    this.#filledTo = reused?.bytes ?? 0
    this.endMark = reused?.endMark ?? null
  }

  /**
   * Writes a group that was sealed with `endMark`. Throws DiskError. After a failed write or fsync, the file takes no
   * further group.
   */
  write(sealed: Buffer): void {
    const bytes = sealed.length - (this.endMark?.length ?? 0)
    const end = this.#position + bytes
    if (bytes <= SMALL_GROUP_BYTES_MAX && end >= this.#filledTo) this.#fill(end)
    this.file.write(sealed, this.#position)
    this.#position = end
  }

  #fill(from: number): void {
    this.#filledTo = from + this.#zeros.length
    try {
      this.file.write(this.#zeros, from)
    } catch (error) {
      // Ignore a failed preallocation on a full disk, because the write itself may still fit.
      if (!isDiskFull(error)) throw error
    }
  }
}
