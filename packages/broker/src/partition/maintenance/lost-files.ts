/**
 * Detects logs whose files were removed while the broker is running: by a /tmp cleaner, by `rm`, or because a volume
 * was unmounted. The kernel lets a process keep using a deleted file that it has open. No write or fsync would
 * therefore fail, and the acknowledged records would be lost when the process exits.
 *
 * Up to 500 logs are visited each second, sequentially. Each check costs one `stat` of the newest segment, and no
 * request waits for it. A log that has grown is checked at every visit, because it is acknowledging records. Idle logs
 * are checked in rotation. The journal files are checked too.
 */
import { type Disk, DiskError } from '@ottla/base/disk'
import type { Job, Timer, Timers } from '@ottla/base/time'
import type { PartitionImage } from '@ottla/metadata'
import { fileName, LOG_SUFFIX, type Log } from '@ottla/storage'
import { possibleLeaders } from '../../cluster/controller/partition-change.ts'
import type { Held } from '../held-partitions.ts'
import type { LogDirectory } from '../storage/log-directories.ts'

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
      this.#checking?.cancel()
      this.#checking = this.#options.timers.scheduler.run('background', { slices: this.#checkSome() })
      this.start()
    })
  }

  [Symbol.dispose](): void {
    this.#checking?.cancel()
    this.#timer?.cancel()
  }

  *#checkSome(): Generator<void, void> {
    this.#round ??= this.#options.held()[Symbol.iterator]()
    for (let count = 0; count < LOGS_MAX; count++) {
      const next = this.#round.next()
      if (next.done) {
        this.#endRound()
        return
      }
      this.#checkLog(next.value.partition.log)
      yield
    }
  }

  #endRound(): void {
    this.#idleRounds = Math.max(1, Math.floor(Math.min(this.#visitedCount, LOGS_MAX) / IDLE_LOGS))
    this.#round = null
    this.#roundCount++
    this.#visitedCount = 0
  }

  #checkLog(log: Log): void {
    const isIdleCheckDue = (this.#roundCount + this.#visitedCount++) % this.#idleRounds === 0
    if (!isIdleCheckDue && this.#endOffsets.get(log) === log.logEndOffset) return
    this.#endOffsets.set(log, log.logEndOffset)
    const path = log.isUsable ? lostFileOf(log, this.#options.disk) : null
    if (path !== null) log.takeOffline(new DiskError(`"${path}" was removed while the broker was running`, 'ENOENT'))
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
