/**
 * Monitors whether a broker's log directories are writable: writes the checkpoints periodically, and probes failed
 * directories. As in Kafka, a broker stops when all its directories have failed. It does not stop for transient errors,
 * such as a full disk.
 */
import { DiskError } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'
import { type Held, noteOffsets } from '../held-partitions.ts'
import type { LogDirectory } from '../storage/log-directories.ts'
import { remedyFor } from '../storage/storage-failures.ts'

export interface DirectoryHealthOptions {
  readonly directories: readonly LogDirectory[]
  /**
   * The log directory that also holds the cluster's metadata. If its files are removed, metadata changes would be lost
   * when the process exits.
   */
  readonly metadataDirectory?: LogDirectory | undefined
  readonly held: () => Iterable<Held>
  readonly timers: Timers
  readonly logger: Logger
  /**
   * Called when the broker must stop: every log directory has failed with a permanent error, or the metadata files were
   * removed.
   */
  readonly onFailure: (error: unknown) => void
}

export class DirectoryHealth implements Disposable {
  readonly #options: DirectoryHealthOptions
  #timer: Timer | null = null
  #isOver = false

  constructor(options: DirectoryHealthOptions) {
    this.#options = options
  }

  /** Writes the checkpoints every `log.flush.offset.checkpoint.interval.ms`. */
  keepCheckpoints(intervalMs: number): void {
    this.#timer = this.#options.timers.after(intervalMs, () => {
      void this.tryCheckpoint()
      this.keepCheckpoints(intervalMs)
    })
  }

  /** Rejects with DiskError. */
  async checkpoint(): Promise<void> {
    this.#noteOffsets()
    await Promise.all(this.#options.directories.map(({ checkpoints }) => checkpoints.flush()))
  }

  /**
   * Writes the checkpoints without rejecting. A stale checkpoint only lengthens the next recovery, but a failed write
   * may indicate a failed directory. Resolves when all writes have completed. A slow directory does not delay the
   * writes to the others.
   */
  async tryCheckpoint(): Promise<void> {
    this.#noteOffsets()
    await Promise.all(this.#options.directories.map((directory) => this.#tryCheckpointOf(directory)))
  }

  async #tryCheckpointOf(directory: LogDirectory): Promise<void> {
    try {
      await directory.checkpoints.flush()
    } catch (error) {
      this.#failed(directory, error)
    }
    // The flush writes nothing if no offset has changed, so probe the directory to determine whether it is still
    // failing.
    if (directory.isOffline && !this.#isOver) void this.probe(directory)
  }

  /** Probes the directory with a test write. Resolves to true if the write fails. */
  async probe(directory: LogDirectory): Promise<boolean> {
    try {
      await directory.probe()
      directory.clearFailure()
    } catch (error) {
      this.#failed(directory, error)
      if (!this.#isOver && this.#isLastLost(directory)) this.#options.onFailure(error)
    }
    return directory.isOffline
  }

  /** Stops the timer and the probes. A final checkpoint can still be written afterwards. */
  [Symbol.dispose](): void {
    this.#isOver = true
    this.#timer?.cancel()
  }

  #isLastLost(directory: LogDirectory): boolean {
    const { directories, metadataDirectory } = this.#options
    return directories.every(({ isLost }) => isLost) || (directory === metadataDirectory && directory.isEmptied)
  }

  #noteOffsets(): void {
    for (const held of this.#options.held()) noteOffsets(held)
  }

  #failed(directory: LogDirectory, error: unknown): void {
    if (!(error instanceof DiskError)) throw error
    const fields = { directory: directory.path, error }
    if (!directory.isOffline)
      this.#options.logger.error(
        `Log directory is not writable and was taken offline. ${remedyFor(error)}; the broker retries automatically`,
        { event: 'log-directory.offline', ...fields },
      )
    directory.failed(error)
  }
}
