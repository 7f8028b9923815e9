/**
 * Lets the cluster detect that a broker has returned with a stale copy of its data: restored from a backup, rolled back to a snapshot, or
 * on a repaired disk that was offline. Such a broker may lack records that it had acknowledged. It must not lead or be in the ISR before it
 * has fetched them.
 *
 * The data has a generation, which increases with each start and each minute. The broker writes it durably to all its log directories, and
 * then to the metadata store. So after a crash between any two steps, the directories have at least the generation that is in the store. A
 * directory with an older one is a copy (`outdatedDirectories` in `controller/broker-plans.ts`). Only a snapshot of the running broker that
 * is less than a minute old is mistaken for the current data.
 *
 * At startup the generation increases after the logs are opened, because it also identifies the newer of two directories of one partition.
 * It increases before the broker has a session, and so before the broker can be in sync.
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
/** The backoff after a failed write of the generation. Until a write succeeds, restored data that has caught up still looks stale. */
const RETRY_MS = 500

/** The part of a log directory that this file needs. */
export interface NotingDirectory {
  readonly id: Uuid
  readonly path: string
  /** Writes the generation durably to the directory. Rejects with DiskError. Calls must not overlap. */
  noteGeneration(generation: number): Promise<void>
}

export interface DataGenerationsOptions {
  readonly brokerId: number
  /** The broker epoch of this process. */
  readonly brokerEpoch: number
  readonly store: MetadataStore
  readonly watcher: MetadataWatcher
  readonly timers: Timers
  readonly logger: Logger
  readonly directories: readonly NotingDirectory[]
  /** The paths of the missing log directories that partitions wait for, by directory id. */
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

  /** Resolves when the directories and the store have a new generation. It then increases each minute, until disposed. */
  async begin(): Promise<void> {
    const begun = this.#rise()
    // The caller receives an error of the first increase.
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
        // While there is no other broker, no other replica can be newer.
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

  /** The store's revision exceeds the last generation, because publishing that generation increased it. */
  async #rise(): Promise<void> {
    const { revision } = this.#options.watcher.image
    this.#isNoted = await this.#note(revision)
    if (this.#isNoted) await this.#tell(revision)
  }

  /** Returns false if a write fails, for example on a full disk. The store then keeps the last generation that all directories have. */
  async #note(generation: number): Promise<boolean> {
    const { directories } = this.#options
    const outcomes = await Promise.allSettled(directories.map((directory) => directory.noteGeneration(generation)))
    const failures = outcomes.filter((outcome) => outcome.status === 'rejected')
    for (const { reason } of failures) if (!(reason instanceof DiskError)) throw reason
    return failures.length === 0
  }

  /** Publishes the generation. Retries until the image reflects it, or until another process has registered as this broker. */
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
