/**
 * Lets the cluster notice that a broker comes back with an old copy of its data: restored from a backup, rolled back to a
 * snapshot, or on a repaired disk that was away. Such a broker may lack records that it had acknowledged. It must not lead or
 * count as in sync before it has copied them.
 *
 * The data have a generation, which rises with each start and each minute. The broker writes it into all its log directories,
 * durably, and then into the metadata store. So after a crash between any two steps the directories have at least the generation
 * that the store knows. A directory with an older one is a copy (`outdatedDirectories` in `controller/broker-plans.ts`). Only a
 * snapshot of the running broker that is less than a minute old is taken for the newest data.
 *
 * At a start the generation rises after the logs are open, because it also tells which of two directories of one partition is the
 * newer one. It rises before the broker has a session, and so before it can be in sync.
 */
import { resolve } from 'node:path'
import { DiskError } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Timers } from '@ottla/base/time'
import {
  brokerDataKey,
  brokerKey,
  encodeBrokerData,
  type MetadataStore,
  type MetadataWatcher,
  type Uuid,
} from '@ottla/metadata'
import { settled } from './registration.ts'

const INTERVAL_MS = 60_000
/** After a directory has rejected a generation. Until it accepts one, restored data that have caught up still look like an old copy. */
const RETRY_MS = 500

/** A log directory, as far as this file needs it. */
export interface NotingDirectory {
  readonly id: Uuid
  readonly path: string
  /** Writes the generation into the directory, durably. Rejects with DiskError. One call at a time. */
  noteGeneration(generation: number): Promise<void>
}

export interface DataGenerationsOptions {
  readonly brokerId: number
  /** Of this process. */
  readonly brokerEpoch: number
  readonly store: MetadataStore
  readonly watcher: MetadataWatcher
  readonly timers: Timers
  readonly logger: Logger
  readonly directories: readonly NotingDirectory[]
  /** The paths of the log directories that are missing, and that partitions wait for. By their ids. */
  readonly missing: () => ReadonlyMap<Uuid, string>
}

export class DataGenerations implements AsyncDisposable {
  readonly #options: DataGenerationsOptions
  readonly #stop = new AbortController()
  #running: Promise<void> = Promise.resolve()
  #isNoted = true

  constructor(options: DataGenerationsOptions) {
    this.#options = options
  }

  /** Resolves when the directories and the store have a new generation. It rises again each minute, until disposed. */
  async begin(): Promise<void> {
    const begun = this.#rise()
    // The caller gets an error of the first one.
    this.#running = begun.then(
      () => this.#keepRising(),
      () => undefined,
    )
    await begun
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  async #keepRising(): Promise<void> {
    const { timers, watcher, logger } = this.#options
    const { signal } = this.#stop
    try {
      for (;;) {
        await timers.sleep(this.#isNoted ? INTERVAL_MS : RETRY_MS, { signal })
        // No other replica is newer while there is no other broker.
        if (watcher.image.brokers.size > 1 || !this.#isNoted) await this.#rise()
      }
    } catch (error) {
      if (signal.aborted) return
      logger.error(
        "Cannot advance the data generation, so a stale copy of this broker's data may go undetected. Restart the broker",
        {
          event: 'data-generation.update-failed',
          error,
        },
      )
    }
  }

  /** The revision of the store is higher than the last generation, at least because that was told. */
  async #rise(): Promise<void> {
    const { revision } = this.#options.watcher.image
    this.#isNoted = await this.#note(revision)
    if (this.#isNoted) await this.#tell(revision)
  }

  /** False if a directory does not take it, on a full disk, say. Then the store keeps the last one that all directories have. */
  async #note(generation: number): Promise<boolean> {
    const { directories } = this.#options
    const outcomes = await Promise.allSettled(directories.map((directory) => directory.noteGeneration(generation)))
    const failures = outcomes.filter((outcome) => outcome.status === 'rejected')
    for (const { reason } of failures) if (!(reason instanceof DiskError)) throw reason
    return failures.length === 0
  }

  /** Tries until the image shows it, or until another process is this broker. */
  async #tell(generation: number): Promise<void> {
    const { brokerId, brokerEpoch, watcher } = this.#options
    const directories = new Map(this.#options.directories.map(({ id, path }) => [id, resolve(path)]))
    const key = brokerDataKey(brokerId)
    for (;;) {
      const broker = watcher.image.brokers.get(brokerId)
      const known = watcher.image.brokerData.get(brokerId)
      if (broker?.epoch !== brokerEpoch || known?.generation === generation) return
      const ifRevision = [
        { key: brokerKey(brokerId), revision: broker.revision },
        { key, revision: known?.revision ?? 0 },
      ]
      const puts = [{ key, value: encodeBrokerData({ generation, directories, missing: this.#options.missing() }) }]
      await settled({ ...this.#options, signal: this.#stop.signal }, { ifRevision, puts, deletes: [] })
    }
  }
}
