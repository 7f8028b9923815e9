/**
 * Owns the journal of one log directory. A log that needs to make a few new batches durable adds them to the next group
 * commit, which takes one write and one fsync. So `acks=all` costs one fsync, however many partitions have new records.
 * The logs write their segments as they would without a journal.
 *
 * Invariant: a batch that a group has made durable stays in a journal file until its segment is fsynced.
 *
 * A checkpoint starts the next file, flushes the logs that have entries in earlier files while new groups are written,
 * and removes those files. Only one checkpoint runs at a time, and the current file grows meanwhile, so the journal's
 * size depends on the duration of one pass over all logs. A checkpoint releases space as it progresses. If the logs
 * fill the journal faster than space is released, their syncs are delayed.
 *
 * The writeback of the segments starts long before their checkpoint, in small steps (writeback-pacer.ts).
 *
 * A file that filled up within seconds is reused instead of being removed (journal-files.ts).
 *
 * After a failed write or fsync, the logs in the group fsync their segment files directly, and the next group starts a
 * new file.
 */

import { basename } from 'node:path'
import { Counter, renewedIfEmpty } from '@ottla/base'
import { DiskError, type Writeback } from '@ottla/base/disk'
import { taskFields } from '@ottla/base/logging'
import type { WithProbes } from '@ottla/base/probes'
import type { Timers } from '@ottla/base/time'
import { newIncarnation } from '../files/incarnation-file.ts'
import {
  type FlushableLog,
  forEachLog,
  GroupWriter,
  ignoreDiskError,
  type JournalFile,
  JournalFiles,
} from './journal-files.ts'
import { BLOCK_BYTES, endMarkOf, GroupBuffer, isReusedFileName, paddedBytes } from './journal-format.ts'
import { JournalRecovery, type JournalRecoveryOptions } from './journal-recovery.ts'
import { type PacedLog, WritebackPacer } from './writeback-pacer.ts'

export interface JournalLimits {
  /**
   * The maximum number of new bytes for which a log uses the journal. Above this size, the log fsyncs its segment file,
   * which costs less than writing the bytes twice. The default covers the five batches of 16 KiB that a Java producer
   * has in flight.
   */
  readonly rangeBytesMax?: number
  /**
   * A checkpoint begins when the current file reaches this size, scaled by the ratio of the file's log count to
   * `LOGS_PER_FILE`.
   */
  readonly fileBytesMax?: number
  /**
   * A checkpoint begins when the current file reaches this age, so that copies of deleted records do not remain in the
   * journal.
   */
  readonly fileMsMax?: number
  /** The maximum combined size of the current file and the file being checkpointed. Default: `capacityOf`. */
  readonly capacityBytes?: number
  /** The writeback of a segment starts once it has this many dirty bytes. */
  readonly writebackStepBytes?: number
}

const MEBIBYTE = 1024 * 1024
const DEFAULT_LIMITS = {
  rangeBytesMax: 96 * 1024,
  fileBytesMax: 16 * MEBIBYTE,
  fileMsMax: 60_000,
  writebackStepBytes: 128 * 1024,
}
/** The capacity is a fraction of the disk size. The upper bound limits the replay time. */
const CAPACITY = { share: 0.1, bytesMin: 64 * MEBIBYTE, bytesMax: 4096 * MEBIBYTE }
const LOGS_PER_FILE = 256
/** Limits how far the file size scales with the number of logs, and thus the typical replay time. */
const FILE_FACTOR_MAX = 8
/**
 * The fraction of a file's capacity that is available when a checkpoint starts. The rest is released as the checkpoint
 * progresses.
 */
const INITIAL_SHARE = 0.25
/** The size of a group is limited because it is copied and checksummed in one event loop iteration. */
const GROUP_BYTES_MAX = 4 * 1024 * 1024
/**
 * The fraction of `fileBytesMax` that is preallocated at a time. Preallocation adds latency to the group commit that
 * triggers it.
 */
const FILL_SHARE = 1 / 64
/**
 * A file is reused only if its last use began less than this fraction of `fileMsMax` ago, and as much time is left for
 * the next. Its age includes its earlier uses, whose records it may still hold, so an older file would cause a
 * checkpoint before it is full.
 */
const REUSE_AGE_SHARE = 1 / 6
/** After two failures within this time, the journal backs off for the same duration before it creates a new file. */
const RETRY_BACKOFF_MS = 1000
/** The minimum interval between log messages about failures or about a full journal. */
const LOG_INTERVAL_MS = 60_000

export interface JournalOptions extends WithProbes, JournalRecoveryOptions, JournalLimits {
  readonly timers: Timers
  /** Whether the journal accepts batches. If not, it only replays the files that an earlier process left behind. */
  readonly isOn: boolean
  /** Whether a release that is unaware of this journal has used the logs since the journal's files were written. */
  readonly isStale?: boolean
  /** Default: the writeback is paced with fsyncs. */
  readonly writeback?: Writeback | undefined
}

export interface JournaledLog extends FlushableLog, PacedLog {
  /**
   * Starts the log's sync round, and returns the log key of its entry in the group. Returns null if the log no longer
   * needs a round, or if it fsyncs its segment files instead, as it must if `group` is null.
   */
  joinGroup(group: GroupBuffer | null): string | null
  /**
   * Called when the group's write and fsync have finished. If the group is not durable, the log fsyncs its segment
   * files.
   */
  groupEnded(isDurable: boolean): void
}

/** The checkpoint in progress. */
interface Checkpoint {
  /** The number of bytes written to the journal since the checkpoint started. */
  bytes: number
  /** The fraction of the checkpoint's logs that have been flushed, from 0 to 1. */
  progress: number
}

export class Journal {
  readonly limits: Required<JournalLimits>
  /**
   * Counts the sync rounds that bypassed the journal, by reason: too many new bytes, changes outside the active
   * segment, or a journal failure.
   */
  readonly fallbacks = { large: new Counter(), metadata: new Counter(), error: new Counter() }
  readonly failures = new Counter()
  /** The total time that logs have spent waiting for journal space. */
  readonly fullMs = new Counter()
  /** The duration of the last checkpoint. */
  checkpointMs = 0
  readonly #options: JournalOptions
  readonly #files: JournalFiles
  readonly #recovery: JournalRecovery
  readonly #pacer: WritebackPacer
  readonly #group = new GroupBuffer()
  /** The logs that are waiting for the next group commit, in request order. */
  #due = new Set<JournaledLog>()
  #current: JournalFile | null = null
  #zeros: Buffer | null = null
  #isScheduled = false
  #writing: Promise<void> | null = null
  #rolling: Promise<void> | null = null
  #checkpointing: Promise<void> | null = null
  #checkpoint: Checkpoint | null = null
  #fullSinceMs: number | null = null
  #failedMs = Number.NEGATIVE_INFINITY
  #retryMs = 0
  readonly #loggedMs = { failure: Number.NEGATIVE_INFINITY, full: Number.NEGATIVE_INFINITY }
  #isClosed = false

  private constructor(options: JournalOptions) {
    const {
      rangeBytesMax,
      fileBytesMax,
      fileMsMax,
      writebackStepBytes,
      capacityBytes = capacityOf(options),
    } = { ...DEFAULT_LIMITS, ...options }
    this.limits = { rangeBytesMax, fileBytesMax, fileMsMax, capacityBytes, writebackStepBytes }
    this.#pacer = new WritebackPacer(options.writeback, writebackStepBytes)
    this.#options = options
    this.#files = new JournalFiles(options)
    this.#recovery = new JournalRecovery(this.#files, options)
  }

  /**
   * Replays the previous process's files. If that fails, `restore` retries. Rejects with DiskError if stale files
   * cannot be renamed.
   */
  static async open(options: JournalOptions): Promise<Journal> {
    const journal = new Journal(options)
    if (options.isStale) await journal.#setAside()
    if (journal.isEmpty) journal.#recovery.isRead = true
    else await journal.#recovery.replay()
    return journal
  }

  async #setAside(): Promise<void> {
    const { logger, directory } = this.#options
    for (const file of this.#files.all) file.isDamaged = file.bytes > 0
    if (this.bytes > 0) {
      logger.error(
        'An older release has used the log directory since its journal was written. Skipping journal replay and preserving the journal as .damaged files. Records that were only in the journal are lost unless another replica has them',
        { event: 'journal.stale', directory },
      )
    }
    await this.#files.removeUnneeded([...this.#files.all])
  }

  get isOn(): boolean {
    return this.#options.isOn && !this.#isClosed
  }
  /** False while the previous process's files cannot be read. No log in the directory can be opened meanwhile. */
  get isRead(): boolean {
    return this.#recovery.isRead
  }
  /** Whether the journal is empty, so that the next startup has nothing to replay. */
  get isEmpty(): boolean {
    return this.#files.all.length === 0
  }
  get bytes(): number {
    return this.#files.all.reduce((sum, { bytes }) => sum + bytes, 0)
  }
  /**
   * The number of offline logs that prevent journal files from being removed. These files do not count towards the
   * capacity.
   */
  get offlineCount(): number {
    return this.#files.offlineKeys.size
  }

  newIncarnation(): string {
    return newIncarnation(this.#options.random, this.#options.directory)
  }

  /**
   * Called before the log in this directory is opened from its files, or created. Replays the entries that the log's
   * segments may lack. Returns the base offset of the last segment if a replay has fsynced that segment, otherwise
   * null. Rejects with DiskError.
   */
  restore(directory: string): Promise<number | null> {
    return this.#recovery.restore(directory)
  }

  /** Schedules a call to the log's `joinGroup` before the next group is written. */
  enqueue(log: JournaledLog): void {
    this.#due.add(log)
    if (this.#isScheduled || this.#writing !== null) return
    this.#isScheduled = true
    // Defer the write, so that all logs appended to in this event loop iteration share one group commit.
    this.#options.timers.soon(this.#writeNext)
  }

  /** Checks the journal files and starts a checkpoint if one is due. Called every second. */
  checkFiles(): void {
    if (this.#isClosed) return
    const { clock, disk } = this.#options
    const current = this.#current
    try {
      // The kernel lets a process write and fsync an unlinked file, but the file's data would be lost in a power
      // failure.
      if (current !== null && !disk.exists(current.path)) throw new DiskError(`"${current.path}" was removed`, 'ENOENT')
    } catch (error) {
      this.#fail(error, current)
    }
    this.#files.checkSpare(this.#isReusable)
    const isOld = current?.firstGroupMs != null && clock.monotonicMs() - current.firstGroupMs >= this.limits.fileMsMax
    const hasEnded = this.#files.all.some(({ isEnded }) => isEnded)
    if (hasEnded && this.#checkpointing === null) void this.#recovery.replayOffline({ isUrgent: false })
    if (isOld || hasEnded) this.#startCheckpoint({ rolls: isOld })
  }

  /** Called when all logs are closed. Files that an offline log needs are retained. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([this.#recovery.replayOffline({ isUrgent: true }), this.#rolling])
    while ((this.#writing ?? this.#checkpointing) !== null) await (this.#writing ?? this.#checkpointing)
    this.#files.checkSpare(this.#isReusable)
    this.#startCheckpoint({ rolls: true })
    await this.#checkpointing
  }

  readonly #writeNext = (): void => {
    this.#isScheduled = false
    if (this.#writing !== null || this.#due.size === 0 || this.#mustWait()) return
    this.#writing = this.#writeGroup().then(() => {
      this.#writing = null
      this.#writeNext()
    })
  }

  /**
   * Whether logs must wait because the journal is filling faster than the checkpoint frees space. Also records the
   * waiting time.
   */
  #mustWait(): boolean {
    const { clock, logger, directory, probes } = this.#options
    const { bytes = 0, progress = 1 } = this.#checkpoint ?? {}
    const isFull = bytes >= (this.limits.capacityBytes / 2) * (INITIAL_SHARE + (1 - INITIAL_SHARE) * progress)
    if (this.#fullSinceMs !== null) this.fullMs.add(clock.monotonicMs() - this.#fullSinceMs)
    this.#fullSinceMs = isFull ? clock.monotonicMs() : null
    if (isFull) probes?.reach('journal.full')
    if (isFull && this.#mayLog('full')) {
      logger.warn(
        'The journal is full, so produce requests are blocked until the next journal checkpoint. Use a faster disk, more log directories or fewer active partitions',
        { event: 'journal.full', directory, bytes: this.bytes },
      )
    }
    return isFull
  }

  async #writeGroup(): Promise<void> {
    if (this.#current === null) await this.#roll()
    const file = this.#options.probes?.buggify('journal.append-refused') ? null : this.#current
    const logs: JournaledLog[] = []
    for (const log of this.#due) {
      if (this.#group.bytes >= GROUP_BYTES_MAX) break
      this.#due.delete(log)
      const logKey = log.joinGroup(file && this.#group)
      if (logKey === null) continue
      logs.push(log)
      file!.logs.set(logKey, log)
    }
    this.#due = renewedIfEmpty(this.#due)
    if (file === null) return
    const groupBytes = this.#group.bytes
    const isDurable = logs.length === 0 || (await this.#commit(file))
    for (const log of logs) log.groupEnded(isDurable)
    if (isDurable) this.#pacer.groupEnded(logs, groupBytes)
    const { fileBytesMax, capacityBytes } = this.limits
    const bytesMax = fileBytesMax * Math.min(Math.max(1, file.logs.size / LOGS_PER_FILE), FILE_FACTOR_MAX)
    const isLarge = file.bytes >= Math.min(bytesMax, (capacityBytes / 2) * INITIAL_SHARE)
    if (isLarge && !file.isEnded) this.#startCheckpoint({ rolls: true })
  }

  /** Writes and fsyncs the group. Returns whether it is durable. */
  async #commit(file: JournalFile): Promise<boolean> {
    const { clock, syncs, probes } = this.#options
    try {
      const bytes = paddedBytes(this.#group.bytes)
      if (file.writer === null) file.lastUseMs = clock.monotonicMs()
      file.firstGroupMs ??= file.lastUseMs
      file.bytes += bytes
      if (this.#checkpoint !== null) this.#checkpoint.bytes += bytes
      file.writer ??= this.#openWriter(file)
      file.writer.write(this.#group.seal({ key: file.key, number: this.#recovery.nextGroup }, file.writer.endMark))
      probes?.reach('journal.group-written')
      await syncs.syncAtOnce(file.writer.file)
      this.#recovery.nextGroup++
      return true
    } catch (error) {
      this.#fail(error, file)
      return false
    } finally {
      this.#group.clear()
    }
  }

  #openWriter({ path, key }: JournalFile): GroupWriter {
    const { disk } = this.#options
    this.#zeros ??= Buffer.alloc(Math.max(2 * BLOCK_BYTES, this.limits.fileBytesMax * FILL_SHARE))
    const isReused = isReusedFileName(basename(path))
    const reused = isReused ? { bytes: disk.stat(path)?.size ?? 0, endMark: endMarkOf(key) } : undefined
    return new GroupWriter(disk.open(path), this.#zeros, reused)
  }

  /**
   * Seals the current file, and creates the next one if possible. Writes continue to go to the old file during the
   * roll.
   */
  #roll(): Promise<void> {
    this.#rolling ??= this.#createFile().then((next) => {
      if (this.#current !== null) this.#current.isEnded = true
      this.#current = next
      this.#rolling = null
    })
    return this.#rolling
  }

  async #createFile(): Promise<JournalFile | null> {
    if (!this.isOn || this.#options.clock.monotonicMs() < this.#retryMs) return null
    try {
      const file = await this.#files.create()
      this.#options.probes?.reach('journal.file-begun')
      return file
    } catch (error) {
      this.#fail(error, null)
      return null
    }
  }

  #startCheckpoint({ rolls }: { readonly rolls: boolean }): void {
    if (this.#checkpointing !== null || !this.#recovery.isRead) return
    const { clock } = this.#options
    const startedMs = clock.monotonicMs()
    this.#checkpoint = { bytes: 0, progress: 0 }
    this.#checkpointing = this.#runCheckpoint(this.#checkpoint, rolls).then(() => {
      this.#checkpointing = null
      this.#checkpoint = null
      if (rolls) this.checkpointMs = clock.monotonicMs() - startedMs
      this.#writeNext()
    })
  }

  async #runCheckpoint(checkpoint: Checkpoint, rolls: boolean): Promise<void> {
    await (rolls ? this.#roll() : this.#rolling)
    const ended = this.#files.all.filter(({ isEnded }) => isEnded)
    // Wait for the in-flight write, because it may still be using one of these files.
    await this.#writing
    const logs = new Map(ended.flatMap((file) => [...file.logs]))
    await forEachLog(logs.entries(), async ([logKey, log]) => {
      await log?.flush()
      if (log?.isOffline === false) for (const file of ended) file.logs.delete(logKey)
      checkpoint.progress += 1 / logs.size
      if (this.#fullSinceMs !== null) this.#writeNext()
    })
    this.#options.probes?.reach('journal.logs-flushed')
    for (const file of ended) await this.#remove(file).catch((error) => this.#report(error))
  }

  async #remove(file: JournalFile): Promise<void> {
    file.writer?.file.close()
    await this.#files.removeUnneeded([file], { reuses: this.#isReusable(file) })
  }

  readonly #isReusable = ({ hasFailed, firstGroupMs, lastUseMs }: JournalFile): boolean => {
    if (!this.isOn || hasFailed || firstGroupMs === null) return false
    const [nowMs, useMs] = [this.#options.clock.monotonicMs(), this.limits.fileMsMax * REUSE_AGE_SHARE]
    return nowMs - lastUseMs! < useMs && nowMs + useMs - firstGroupMs < this.limits.fileMsMax
  }

  /**
   * Stops writing groups to `file` after an error. The next `checkFiles` starts the checkpoint that removes the file.
   */
  #fail(error: unknown, file: JournalFile | null): void {
    this.#report(error)
    if (file !== null) Object.assign(file, { isEnded: true, hasFailed: true })
    if (file === this.#current) this.#current = null
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#failedMs <= RETRY_BACKOFF_MS) this.#retryMs = nowMs + RETRY_BACKOFF_MS
    this.#failedMs = nowMs
  }

  #report(error: unknown): void {
    if (!(error instanceof DiskError)) throw error
    const { logger, directory } = this.#options
    this.failures.add()
    if (!this.#mayLog('failure')) return
    logger.warn(
      'Cannot write or remove a journal file. While the journal is unavailable, partitions fsync their own files, which increases latency. Check the disk; the broker retries automatically',
      { event: 'journal.write-failed', ...taskFields('journal'), directory, error },
    )
  }

  #mayLog(topic: 'failure' | 'full'): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#loggedMs[topic] < LOG_INTERVAL_MS) return false
    this.#loggedMs[topic] = nowMs
    return true
  }
}

function capacityOf({ disk, directory }: JournalOptions): number {
  try {
    const bytes = Math.floor(disk.space(directory).totalBytes * CAPACITY.share)
    return Math.min(Math.max(bytes, CAPACITY.bytesMin), CAPACITY.bytesMax)
  } catch (error) {
    // Ignore the error, because some file systems do not report their size.
    ignoreDiskError(error)
    return CAPACITY.bytesMax
  }
}
