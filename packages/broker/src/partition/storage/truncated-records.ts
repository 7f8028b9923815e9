/**
 * Manages the backup copies of records that replicas have truncated although they may have been committed. The replica
 * decides what to save (follower/lost-records.ts, remote/log-restart.ts). No broker reads or deletes the copies.
 *
 * Path: `<log directory>/.ottla_truncated/<reason>/<topic>-<partition>/<offset>-<end offset>-<last leader epoch>-<topic
 * id>.log`. The content has the format of a log segment, with diskless references replaced by their records. The name
 * identifies the records, so a truncation that is retried leaves one copy.
 *
 * Crash rule: a copy is renamed only once it is durable, and the log is truncated only once the rename is durable. A
 * crash may leave `incomplete.tmp`, which the next attempt overwrites.
 */
import { type Disk, DiskError, type DiskFile, type SyncQueue } from '@ottla/base/disk'
import { endOffsetOf } from '@ottla/protocol/records'
import { fileName, LOG_SUFFIX, type Log, type ReadLease } from '@ottla/storage'
import { nullOnStorageFailure } from './storage-failures.ts'

export const TRUNCATED_NAME = '.ottla_truncated'
export const LOSS_REASONS = ['committed', 'possibly-committed', 'unclean-election'] as const
export type LossReason = (typeof LOSS_REASONS)[number]

/** The number of bytes that are read, written and fsynced at a time. */
const CHUNK_BYTES_MAX = 1024 * 1024
/** The chunk size for a diskless log, where each reference takes about a hundred bytes but expands to a whole batch. */
const REFERENCES_BYTES_MAX = 8 * 1024
/** The minimum free disk space that must remain for the logs after a copy is saved. */
const FREE_BYTES_MIN = 16 * 1024 * 1024
/** The maximum number of files and directories that one call of `bytes` scans. */
const SCANNED_ENTRIES_MAX = 500

export interface SaveOptions {
  readonly topicId: string
  readonly topicName: string
  readonly index: number
  /** The backup starts at the batch that contains this offset, and extends to the end of the log. */
  readonly offset: number
  readonly reason: LossReason
  /** Returns false once the truncation is cancelled. */
  readonly isWanted: () => boolean
  /**
   * Set for a diskless log. Replaces its references with their records, whose objects are deleted after the truncation.
   */
  readonly references?: { resolveAll(lease: ReadLease): AsyncIterable<Buffer> } | null
}

type Sizes = Record<LossReason, number>

export class TruncatedRecords {
  readonly #disk: Disk
  readonly #syncs: SyncQueue
  readonly #logDirectory: string
  #sizes = noSizes()
  #scan: Generator<void> | null = null

  constructor({ disk, syncs }: { disk: Disk; syncs: SyncQueue }, logDirectory: string) {
    this.#disk = disk
    this.#syncs = syncs
    this.#logDirectory = logDirectory
  }

  /**
   * Backs up the records. Resolves to the backup's path once it is durable, or to null if the truncation was cancelled.
   * Rejects with DiskError, CorruptLogError, LogOfflineError or RemoteLogError.
   */
  async save(log: Log, options: SaveOptions): Promise<string | null> {
    const { topicId, topicName, index, offset, reason } = options
    const root = `${this.#logDirectory}/${TRUNCATED_NAME}`
    const directory = `${root}/${reason}/${topicName}-${index}`
    const { logEndOffset } = log
    const suffix = `-${logEndOffset}-${Math.max(0, log.leaderEpochs.epochAt(logEndOffset - 1))}-${topicId}${LOG_SUFFIX}`
    const path = `${directory}/${fileName(offset, suffix)}`
    if (!this.#disk.exists(path)) {
      const whole = log.retainedSegments.filter(({ baseOffset }) => baseOffset >= offset)
      this.#requireSpace(whole.reduce((sum, { bytes }) => sum + bytes, 0))
      this.#disk.makeDirectory(directory)
      if (!(await this.#write(log, { ...options, directory, path }))) return null
    }
    for (const one of [directory, `${root}/${reason}`, root, this.#logDirectory]) await this.#syncs.syncNames(one)
    return path
  }

  async #write(log: Log, options: SaveOptions & { directory: string; path: string }): Promise<boolean> {
    const file = this.#disk.open(`${options.directory}/incomplete.tmp`, { create: true })
    let isComplete = false
    try {
      file.truncate(0)
      isComplete = await this.#copy(log, { ...options, file })
    } finally {
      file.close()
      if (!isComplete) nullOnStorageFailure(() => this.#disk.remove(file.path))
    }
    if (isComplete) await this.#disk.replaceName(file.path, options.path)
    return isComplete
  }

  async #copy(log: Log, { offset, isWanted, file, references }: SaveOptions & { file: DiskFile }): Promise<boolean> {
    const maxOffset = log.logEndOffset
    const maxBytes = references ? REFERENCES_BYTES_MAX : CHUNK_BYTES_MAX
    let position = 0
    for (let next = offset; isWanted();) {
      // Retention may delete the oldest records meanwhile.
      next = Math.max(next, log.logStartOffset)
      if (next >= maxOffset) return true
      const lease = await log.read({ offset: next, maxOffset, maxBytes, minOneBatch: true })
      try {
        if (lease.bytes === 0)
          throw new DiskError(`Offset ${next} of "${log.directory}" is currently unreadable`, 'EAGAIN')
        for await (const part of references?.resolveAll(lease) ?? lease.parts) {
          this.#requireSpace(part.length)
          file.write(part, position)
          position += part.length
        }
        next = endOffsetOf(lease.parts.at(-1)!)
      } finally {
        lease.release()
      }
      await this.#syncs.sync(file)
    }
    return false
  }

  /**
   * Throws if the disk has too little free space, because a copy that fills the disk would take other logs offline.
   * Some file systems do not report their free space.
   */
  #requireSpace(bytes: number): void {
    const usableBytes = nullOnStorageFailure(() => this.#disk.space(this.#logDirectory).usableBytes) ?? Infinity
    if (usableBytes >= bytes + FREE_BYTES_MIN) return
    const needed = `the backup requires at least ${bytes + FREE_BYTES_MIN}`
    throw new DiskError(`"${this.#logDirectory}" has ${usableBytes} free bytes, but ${needed}`, 'ENOSPC')
  }

  /**
   * Returns the size of the copies on the disk. An operator may remove copies at any time, so each call continues an
   * incremental scan; with many copies, the result lags by a few calls. If the disk cannot be read, the previous result
   * is returned.
   */
  bytes(): Readonly<Sizes> {
    const scan = this.#scan ?? this.#scanAll()
    const isUnfinished = nullOnStorageFailure(() => {
      for (let entries = 0; entries < SCANNED_ENTRIES_MAX; entries++) if (scan.next().done) return false
      return true
    })
    this.#scan = isUnfinished ? scan : null
    return this.#sizes
  }

  *#scanAll(): Generator<void> {
    const sizes = noSizes()
    for (const reason of LOSS_REASONS) {
      for (const bytes of this.#sizesIn(`${this.#logDirectory}/${TRUNCATED_NAME}/${reason}`)) {
        sizes[reason] += bytes
        this.#sizes[reason] = Math.max(this.#sizes[reason], sizes[reason])
        yield
      }
    }
    this.#sizes = sizes
  }

  /** Walks the directory recursively, and yields a size for each entry. */
  *#sizesIn(directory: string): Generator<number> {
    if (!this.#disk.exists(directory)) return
    for (const { name, isDirectory } of this.#disk.list(directory)) {
      const path = `${directory}/${name}`
      yield isDirectory ? 0 : (this.#disk.stat(path)?.size ?? 0)
      if (isDirectory) yield* this.#sizesIn(path)
    }
  }
}

function noSizes(): Sizes {
  return { committed: 0, 'possibly-committed': 0, 'unclean-election': 0 }
}
