/**
 * Detects that this broker cannot write because a disk is below its reserve or hangs, so that other brokers take over its partitions
 * (`Registration.setDiskState`). A write that fails needs no such detection, because it takes its log offline.
 *
 * A disk hangs if fsyncs are pending and none has ended for HUNG_MS_MAX. A slow disk that makes progress does not hang. The time is counted
 * in checks, so a pause of the process does not count.
 */
import type { SyncProgress } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'

/** The longest time without progress that is tolerated. It equals the default of `replica.lag.time.max.ms`. */
export const HUNG_MS_MAX = 30_000
const CHECK_INTERVAL_MS = 1000

/**
 * - `impaired`: a log directory rejects or blocks producers, but the broker still follows the metadata. A broker without the object store
 *   that it needs reports the same state (`lifecycle/join-cluster.ts`).
 * - `hung`: the broker cannot store a change of the metadata, and so would not even learn that it was replaced as a leader.
 */
export type DiskState = 'writable' | 'impaired' | 'hung'

export interface WatchedDirectory {
  readonly path: string
  readonly reserve: { readonly isLow: boolean }
  readonly syncs: SyncProgress
}

export interface DiskWatchOptions {
  readonly directories: readonly WatchedDirectory[]
  /** The writes of the local copy of the metadata; null if the broker has no copy. */
  readonly metadataWrites: SyncProgress | null
  /** Called after every check, even if the state is unchanged. */
  readonly onState: (state: DiskState) => void
  readonly timers: Timers
  readonly logger: Logger
}

export class DiskWatch implements Disposable {
  readonly #options: DiskWatchOptions
  readonly #directories: readonly (WatchedDirectory & { readonly stall: Stall })[]
  readonly #metadata: Stall | null
  #timer: Timer | null = null

  constructor(options: DiskWatchOptions) {
    this.#options = options
    this.#directories = options.directories.map((directory) => ({ ...directory, stall: new Stall(directory.syncs) }))
    this.#metadata = options.metadataWrites && new Stall(options.metadataWrites)
  }

  /** Checks the disks now, and then every second until disposal. */
  start(): void {
    for (const { path, stall } of this.#directories) {
      const wasHung = stall.isHung
      stall.check()
      if (stall.isHung !== wasHung) this.#logChange(path, stall)
    }
    this.#metadata?.check()
    this.#options.onState(this.#state())
    this.#timer = this.#options.timers.after(CHECK_INTERVAL_MS, () => this.start())
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }

  #state(): DiskState {
    if (this.#metadata?.isHung === true || this.#directories.every(({ stall }) => stall.isHung)) return 'hung'
    return this.#directories.some(({ stall, reserve }) => stall.isHung || reserve.isLow) ? 'impaired' : 'writable'
  }

  #logChange(directory: string, { isHung }: Stall): void {
    const { logger } = this.#options
    if (isHung)
      logger.error(
        'The disk of a log directory hangs, so other in-sync replicas take over the partitions that this broker leads. Check the disk; the broker recovers automatically when an fsync completes',
        { event: 'log-directory.hung', directory, timeoutMs: HUNG_MS_MAX },
      )
    else logger.info('The disk of a log directory responds again', { event: 'log-directory.responsive', directory })
  }
}

/** Measures for how long one sequence of fsyncs has made no progress. */
class Stall {
  readonly #progress: SyncProgress
  /** The number of ended fsyncs at the last check, or null if none was pending then. */
  #ended: number | null = null
  #stalledMs = 0

  constructor(progress: SyncProgress) {
    this.#progress = progress
  }

  get isHung(): boolean {
    return this.#stalledMs >= HUNG_MS_MAX
  }

  check(): void {
    const { started, ended } = this.#progress
    this.#stalledMs = ended === this.#ended ? this.#stalledMs + CHECK_INTERVAL_MS : 0
    this.#ended = started > ended ? ended : null
  }
}
