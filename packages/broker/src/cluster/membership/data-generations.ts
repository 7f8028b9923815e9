/**
 * Lets the cluster detect that a broker has restarted with a stale copy of its data, for example after a restore from a
 * backup, a rollback to a snapshot, or the repair of a disk that was offline. Such a broker may lack records that it
 * had acknowledged. It must not lead or be in the ISR until it has fetched them.
 *
 * The data has a generation number, which increases at each startup and every minute. The broker writes the generation
 * durably to all its log directories, and then to the metadata store. After a crash at any point, the directories
 * therefore have at least the generation that is in the store. A directory with an older generation is a stale copy
 * (`outdatedDirectories` in `controller/broker-plans.ts`). The only undetected case is a snapshot of the running broker
 * that is less than a minute old.
 *
 * At startup, the generation is increased after the logs are opened, because it is also used to identify the newer of
 * two directories of the same partition. The generation is increased before the broker has a session, and therefore
 * before the broker can join an ISR.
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
import { awaitedData } from '../controller/displaced-logs.ts'
import { settled } from './registration.ts'

const INTERVAL_MS = 60_000
/**
 * The backoff after a failed write of the generation. Until a write succeeds, restored data is treated as stale even if
 * its replicas have caught up.
 */
const RETRY_MS = 500

/** The subset of the log directory interface that this module uses. */
export interface GenerationDirectory {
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
  readonly directories: readonly GenerationDirectory[]
  /** Returns the paths of the missing log directories that partitions are waiting for, keyed by directory id. */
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

  /**
   * Resolves when the directories and the store have a new generation. The generation then increases every minute,
   * until this object is disposed.
   */
  async begin(): Promise<void> {
    const started = this.#advanceGeneration()
    // Ignore a failure of the first generation bump here, because the caller receives that error.
    this.#running = started.then(
      () => this.#advanceLoop(),
      () => undefined,
    )
    await started
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  async #advanceLoop(): Promise<void> {
    const { timers, watcher, logger } = this.#options
    const { signal } = this.#stop
    try {
      for (;;) {
        await timers.sleep(this.#isNoted ? INTERVAL_MS : RETRY_MS, { signal })
        // As long as this is the only broker, no other replica can have newer data, so the generation need not
        // increase.
        if (watcher.image.brokers.size > 1 || !this.#isNoted) await this.#advanceGeneration()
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

  /**
   * Uses the store's revision as the next generation. The revision exceeds the last generation, because publishing that
   * generation increased the revision.
   */
  async #advanceGeneration(): Promise<void> {
    const { revision } = this.#options.watcher.image
    this.#isNoted = await this.#note(revision)
    if (this.#isNoted) await this.#publish(revision)
  }

  /**
   * Returns false if a write fails, for example on a full disk. The store then keeps the last generation that all
   * directories have.
   */
  async #note(generation: number): Promise<boolean> {
    const { directories } = this.#options
    const outcomes = await Promise.allSettled(directories.map((directory) => directory.noteGeneration(generation)))
    const failures = outcomes.filter((outcome) => outcome.status === 'rejected')
    for (const { reason } of failures) if (!(reason instanceof DiskError)) throw reason
    return failures.length === 0
  }

  /**
   * Publishes the generation. Retries until the image reflects it, or until another process has registered as this
   * broker.
   */
  async #publish(generation: number): Promise<void> {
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
      const displaced = awaitedData(watcher.image, brokerId)
      const data = { generation, directories, missing: this.#options.missing(), ...(displaced && { displaced }) }
      const puts = [{ key, value: encodeBrokerData(data) }]
      await settled({ ...this.#options, signal: this.#stop.signal }, { ifRevision, puts, deletes: [] })
    }
  }
}
