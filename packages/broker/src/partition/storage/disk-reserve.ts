/**
 * Keeps part of a log directory's disk free (`log.disk.reserve.bytes`), so that no log fails when producers fill the
 * disk. The reserve is left to offset commits, transaction markers, checkpoints and metadata.
 *
 * | free space             | effect                                                                          |
 * | ---------------------- | ------------------------------------------------------------------------------- |
 * | below the reserve      | leaders reject producers, and deleted files are removed without their delay     |
 * | below half the reserve | followers stop replicating all topics except the internal ones                  |
 * | above 5/4 of it        | leaders accept producers again                                                  |
 *
 * A broker below its reserve also hands over its leaderships (cluster/membership/disk-watch.ts).
 *
 * Followers stop later than leaders, so that replicas on disks of equal size stay in sync. The free space is measured
 * every second, and whenever a sixteenth of the reserve has been appended, so a fast producer cannot exhaust the
 * reserve between two measurements.
 */
import type { Logger } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'
import type { LogDirectory } from './log-directories.ts'

const MEBIBYTE = 1024 * 1024
/**
 * The default reserve is a share of the disk. The lower bound leaves room for the journal, but never takes more than
 * `shareMax`.
 */
const DEFAULT_RESERVE = { share: 0.05, shareMax: 0.25, bytesMin: 32 * MEBIBYTE, bytesMax: 1024 * MEBIBYTE }
/** The thresholds in the table above, as multiples of the reserve. */
const FOLLOWERS_STOP_AT = 1 / 2
const RESUME_AT = 5 / 4
const MEASURED_EVERY = 1 / 16
const INTERVAL_MS = 1000

export const BELOW_RESERVE_MESSAGE =
  "The broker's disk is almost full (log.disk.reserve.bytes). Records are accepted again when space has been freed"

export interface DiskReservesOptions {
  readonly directories: readonly LogDirectory[]
  /** The value of `log.disk.reserve.bytes`. */
  readonly configuredBytes: () => number
  /** Called every second while a directory is below its reserve. */
  readonly onLow: () => void
  readonly timers: Timers
  readonly logger: Logger
}

/** The reserves of all log directories of a broker. */
export class DiskReserves implements Disposable {
  readonly #options: DiskReservesOptions
  readonly #reserves: ReadonlyMap<LogDirectory, DiskReserve>
  #timer: Timer | null = null

  constructor(options: DiskReservesOptions) {
    this.#options = options
    this.#reserves = new Map(options.directories.map((directory) => [directory, new DiskReserve(directory, options)]))
  }

  of(directory: LogDirectory): DiskReserve {
    return this.#reserves.get(directory)!
  }

  /** Measures the disks now, and then every second until disposal. */
  start(): void {
    for (const reserve of this.#reserves.values()) reserve.measure()
    if (this.#reserves.values().some(({ isLow }) => isLow)) this.#options.onLow()
    this.#timer = this.#options.timers.after(INTERVAL_MS, () => this.start())
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }
}

export class DiskReserve {
  readonly #directory: Pick<LogDirectory, 'path' | 'space'>
  readonly #options: Pick<DiskReservesOptions, 'configuredBytes' | 'logger'>
  #bytes = 0
  /** The free space at the last measurement, minus the bytes admitted since. */
  #freeBytes = Number.POSITIVE_INFINITY
  /** The next measurement is due when `#freeBytes` has fallen to this value. */
  #measureAtBytes = Number.POSITIVE_INFINITY
  #isLow = false
  #hasStoppedFollowers = false

  constructor(
    directory: Pick<LogDirectory, 'path' | 'space'>,
    options: Pick<DiskReservesOptions, 'configuredBytes' | 'logger'>,
  ) {
    this.#directory = directory
    this.#options = options
  }

  /** The size of the reserve; 0 if it is disabled, or if the file system does not report its size. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether producers are rejected. */
  get isLow(): boolean {
    return this.#isLow
  }

  /** Whether a leader may append a producer's batch of this size. */
  admitProduced(bytes: number): boolean {
    this.#measureIfDue()
    if (!this.#isLow) this.#freeBytes -= bytes
    return !this.#isLow
  }

  /** Whether a follower may append fetched records of this size. */
  admitReplicated(bytes: number): boolean {
    if (this.#admit(bytes, FOLLOWERS_STOP_AT)) return true
    if (!this.#hasStoppedFollowers) {
      this.#options.logger.error(
        'Half of the disk reserve is used, so the followers in this log directory have stopped replicating and leave the ISR. Internal topics are not affected. Free disk space; replication resumes automatically',
        { event: 'log-directory.replication-paused', ...this.#fields },
      )
    }
    this.#hasStoppedFollowers = true
    return false
  }

  /**
   * Whether a replica that moves to this directory may write this many bytes. A move never causes producers to be
   * rejected.
   */
  admitMoved(bytes: number): boolean {
    return this.#admit(bytes, RESUME_AT)
  }

  /** Whether a replica of this size can currently move to this directory. */
  hasSpaceForMove(bytes: number): boolean {
    this.#measureIfDue()
    return this.#freeBytes - bytes >= this.#bytes * RESUME_AT
  }

  measure(): void {
    const configured = this.#options.configuredBytes()
    const { totalBytes = 0, usableBytes = 0 } = configured === 0 ? {} : this.#directory.space()
    const isKnown = totalBytes > 0
    this.#bytes = !isKnown ? 0 : configured < 0 ? defaultReserveBytes(totalBytes) : configured
    this.#freeBytes = isKnown ? usableBytes : Number.MAX_SAFE_INTEGER
    this.#measureAtBytes = isKnown ? usableBytes - this.#bytes * MEASURED_EVERY : 0
    const isLow = this.#freeBytes < this.#bytes * (this.#isLow ? RESUME_AT : 1)
    if (isLow === this.#isLow) return
    this.#isLow = isLow
    if (isLow) {
      this.#options.logger.error(
        'The disk of a log directory is almost full, so its partitions reject producers with KAFKA_STORAGE_ERROR, unless an in-sync replica with space takes over. Consumers are not affected. Delete topics or records, lower retention, or add capacity; producers are accepted again automatically',
        { event: 'log-directory.below-reserve', ...this.#fields, resumesAtBytes: Math.ceil(this.#bytes * RESUME_AT) },
      )
      return
    }
    this.#hasStoppedFollowers = false
    this.#options.logger.info('A log directory has enough free space again, and accepts producers', {
      event: 'log-directory.above-reserve',
      directory: this.#directory.path,
    })
  }

  #admit(bytes: number, reserves: number): boolean {
    this.#measureIfDue()
    const isAdmitted = this.#freeBytes - bytes >= this.#bytes * reserves
    if (isAdmitted) this.#freeBytes -= bytes
    return isAdmitted
  }

  #measureIfDue(): void {
    if (this.#freeBytes <= this.#measureAtBytes) this.measure()
  }

  get #fields() {
    return { directory: this.#directory.path, freeBytes: this.#freeBytes, reserveBytes: this.#bytes }
  }
}

function defaultReserveBytes(totalBytes: number): number {
  const { share, shareMax, bytesMin, bytesMax } = DEFAULT_RESERVE
  return Math.floor(Math.min(Math.max(totalBytes * share, bytesMin), totalBytes * shareMax, bytesMax))
}
