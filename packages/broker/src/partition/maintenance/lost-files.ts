/**
 * Detects logs whose files were removed while the broker is running: by a /tmp cleaner, by `rm`, or because a volume
 * was unmounted. The kernel lets a process keep using a deleted file that it has open. No write or fsync would
 * therefore fail, and the acknowledged records would be lost when the process exits.
 *
 * Up to 500 logs are visited each second, sequentially. Each check costs one `stat` of the newest segment, and no
 * request waits for it. A log that has grown is checked at every visit, because it is acknowledging records. Idle logs
 * are checked in rotation. The journal files are checked too.
 *
 * If a log has sealed segments or a transaction index, its check costs another `stat`, of its directory. Each file is
 * checked only if that has changed. The log is also reopened when a missing segment has been put back.
 */
import { type Disk, DiskError } from '@ottla/base/disk'
import type { Job, Timer, Timers } from '@ottla/base/time'
import type { PartitionImage } from '@ottla/metadata'
import { fileName, fileNamesIn, LOG_SUFFIX, type Log, segmentOffsetsIn } from '@ottla/storage'
import { possibleLeaders } from '../../cluster/controller/partition-change.ts'
import type { Held } from '../held-partitions.ts'
import type { LogDirectory } from '../storage/log-directories.ts'
import { nullOnStorageFailure } from '../storage/storage-failures.ts'

const INTERVAL_MS = 1000
/** The maximum number of logs that are checked per interval. */
const LOGS_MAX = 500
/** About this many idle logs are checked per interval. */
const IDLE_LOGS = 50

export interface LostFilesOptions {
  readonly disk: Disk
  readonly directories: readonly LogDirectory[]
  readonly held: () => Iterable<Held>
  readonly timers: Timers
  /** Called when the directory's `meta.properties` was deleted. */
  readonly onEmptied: (directory: LogDirectory) => void
  /** Called once in each interval. */
  readonly onInterval?: () => void
}

export class LostFiles implements Disposable {
  readonly #options: LostFilesOptions
  #timer: Timer | null = null
  /** The logs that this round has not checked yet. */
  #round: Iterator<Held> | null = null
  #roundCount = 0
  #visitedCount = 0
  /** An idle log is checked in one of this many rounds. */
  #idleRounds = 1
  /** The end offset of each log at its last visit. */
  readonly #endOffsets = new WeakMap<Log, number>()
  /** The modification time that each log's directory had when all its segments were found. */
  readonly #checkedNs = new WeakMap<Log, bigint>()
  /** The files in each log's gaps at its last check, with their sizes. */
  readonly #returning = new WeakMap<Log, string>()
  #checking: Job | null = null

  constructor(options: LostFilesOptions) {
    this.#options = options
  }

  /** Starts the checks, which run until disposal. */
  start(): void {
    this.#timer = this.#options.timers.after(INTERVAL_MS, () => {
      for (const directory of this.#options.directories) {
        if (directory.isEmptied) this.#options.onEmptied(directory)
        directory.journal?.checkFiles()
      }
      this.#options.onInterval?.()
      this.#checking?.cancel()
      this.#checking = this.#options.timers.scheduler.run('background', { slices: this.#checkSome() })
      this.start()
    })
  }

  [Symbol.dispose](): void {
    this.#checking?.cancel()
    this.#timer?.cancel()
  }

  /** Checks all segments of the log now, and takes it offline if one is missing. */
  async hasAllFiles(log: Log): Promise<boolean> {
    await this.#options.timers.scheduler.finish('background', this.#checkFiles(log))
    return log.isUsable
  }

  *#checkSome(): Generator<void, void> {
    this.#round ??= this.#options.held()[Symbol.iterator]()
    for (let count = 0; count < LOGS_MAX; count++) {
      const next = this.#round.next()
      if (next.done) {
        this.#endRound()
        return
      }
      yield* this.#checkLog(next.value.partition.log)
      yield
    }
  }

  #endRound(): void {
    this.#idleRounds = Math.max(1, Math.floor(Math.min(this.#visitedCount, LOGS_MAX) / IDLE_LOGS))
    this.#round = null
    this.#roundCount++
    this.#visitedCount = 0
  }

  *#checkLog(log: Log): Generator<void, void> {
    const isIdleCheckDue = (this.#roundCount + this.#visitedCount++) % this.#idleRounds === 0
    if (!isIdleCheckDue && this.#endOffsets.get(log) === log.logEndOffset) return
    this.#endOffsets.set(log, log.logEndOffset)
    yield* this.#checkFiles(log)
    if (log.isUsable && log.missing.length > 0) nullOnStorageFailure(() => this.#checkReturned(log))
  }

  *#checkFiles(log: Log): Generator<void, void> {
    const path = log.isUsable ? (lostFileOf(log, this.#options.disk) ?? (yield* this.#lostSealedFileOf(log))) : null
    if (path !== null) log.takeOffline(new DiskError(`"${path}" was removed while the broker was running`, 'ENOENT'))
  }

  *#lostSealedFileOf(log: Log): Generator<void, string | null> {
    if (!log.hasOlderFiles) return null
    try {
      const modifiedNs = this.#options.disk.stat(log.directory)?.modifiedNs ?? 0n
      if (modifiedNs === this.#checkedNs.get(log)) return null
      for (const path of log.removedFiles()) {
        if (path !== null) return path
        yield
      }
      if (log.isUsable) this.#checkedNs.set(log, modifiedNs)
    } catch (error) {
      // Other disk errors are ignored here, because the next read reports them.
      if (!(error instanceof DiskError)) throw error
    }
    return null
  }

  /** A copy takes time, so the files must be the same in two checks. */
  #checkReturned(log: Log): void {
    const { disk } = this.#options
    const paths = segmentOffsetsIn(fileNamesIn(disk, log.directory))
      .filter((offset) => log.missing.some(({ from, to }) => from <= offset && offset < to))
      .map((offset) => `${log.directory}/${fileName(offset, LOG_SUFFIX)}`)
    const found = paths.map((path) => `${path} ${disk.stat(path)?.size}`).join()
    if (paths.length > 0 && found === this.#returning.get(log))
      log.takeOffline(new DiskError(`"${paths[0]}" was put back, so the log is reopened`, 'EEXIST'))
    this.#returning.set(log, found)
  }
}

/**
 * Returns the path of the log's newest segment if the file is missing, or is empty although records were written to it.
 * Otherwise returns null.
 */
export function lostFileOf(log: Log, disk: Disk): string | null {
  // The log may have failed after removing its segments and before creating the next one.
  if (log.changes.isPartlyTruncated) return null
  const path = `${log.directory}/${fileName(log.activeBaseOffset, LOG_SUFFIX)}`
  try {
    const file = disk.stat(path)
    const isThere = file !== null && (file.size > 0 || log.writtenOffset <= log.activeBaseOffset)
    return isThere ? null : path
  } catch (error) {
    // Other disk errors are ignored here, because the next write reports them.
    if (error instanceof DiskError) return null
    throw error
  }
}

/**
 * Whether a replica whose files are lost may continue with an empty log. This is not allowed while the replica is
 * electable, because the followers would truncate their logs to match the empty log. It is also not allowed before the
 * controller has recorded the loss (`isReported`): the leader may already have proposed adding the replica to the ISR.
 */
export function mayStartEmpty(
  partition: PartitionImage,
  { brokerId, isReported }: { readonly brokerId: number; readonly isReported: boolean },
): boolean {
  if (partition.replicas.length === 1) return true
  return isReported && partition.leader !== brokerId && !possibleLeaders(partition).includes(brokerId)
}
