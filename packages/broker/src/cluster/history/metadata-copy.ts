/**
 * This broker's local copy of the metadata. The watcher passes each change here before it publishes the change, so the broker acts only on
 * metadata that continues its own history, and that it has stored.
 *
 * If no log directory accepts the write, the broker continues with an error. It cannot append records in that state, and it must still
 * apply the change that frees its disk.
 */
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import type { Timers } from '@ottla/base/time'
import {
  applyToHistory,
  type Change,
  CLUSTER_KEY,
  containsPosition,
  decodeCluster,
  type History,
  isLeasedKey,
  type MetadataKeeper,
  NO_HISTORY,
  positionOf,
  type Snapshot,
  type StoreEntry,
  timelineOf,
} from '@ottla/metadata'
import { type Batch, CopyFile, readCopies, type StoredCopy } from './copy-files.ts'
import { copyPathsIn } from './copy-paths.ts'

/** A write that takes longer than this is reported to `onStalled`. */
const WRITE_MS_MAX = 5_000

/** The documents of a cluster at one position. */
export interface Copy {
  readonly clusterId: string
  readonly history: History
  readonly snapshot: Snapshot
}

/** Thrown if the store is on hold, or does not continue the history that this broker has seen. The broker then restarts. */
export class HistoryBroken extends Error {
  override readonly name = 'HistoryBroken'
}

export function copyOf(snapshot: Snapshot): Copy {
  const cluster = snapshot.entries.find(({ key }) => key === CLUSTER_KEY)
  const clusterId = cluster === undefined ? '' : decodeCluster(cluster.value)
  return { clusterId, history: applyToHistory(NO_HISTORY, snapshot.entries), snapshot }
}

/** Orders the copies of one history, oldest first. */
export function byAge(a: Copy, b: Copy): number {
  const [left, right] = [a.history, b.history]
  return (
    timelineOf(left) - timelineOf(right) || left.counter - right.counter || a.snapshot.revision - b.snapshot.revision
  )
}

/** Returns the newest copy of this cluster's metadata in the directories, or null. Throws DiskError or DocumentError. */
export function findCopy(
  disk: Disk,
  { directories, clusterId }: { readonly directories: readonly string[]; readonly clusterId: string },
): (Copy & StoredCopy) | null {
  const stored = directories.flatMap((directory) => readCopies(disk, directory))
  const own = stored.map((one) => ({ ...one, ...copyOf(one.snapshot) })).filter((one) => one.clusterId === clusterId)
  return own.toSorted((a, b) => byAge(a, b) || a.sequence - b.sequence).at(-1) ?? null
}

export interface MetadataCopyOptions {
  readonly disk: Disk
  readonly timers: Timers
  readonly logger: Logger
  readonly directories: readonly string[]
  /** The newest copy on the disks. */
  readonly found: Pick<StoredCopy, 'path' | 'sequence'> | null
  /** The store's history, which startup has compared with the copy on the disks. */
  readonly history: History
}

export class MetadataCopy implements MetadataKeeper, Disposable {
  /** Called repeatedly while a write is stalled, because the broker's image is then falling behind. */
  onStalled: () => void = () => {}
  readonly #options: MetadataCopyOptions
  readonly #entries = new Map<string, StoreEntry>()
  #history: History
  #newest: Pick<StoredCopy, 'path' | 'sequence'> | null
  /** The file with the newest copy, or null if the next write must start a new file. */
  #file: CopyFile | null = null
  #isFailing = false

  constructor(options: MetadataCopyOptions) {
    this.#options = options
    this.#history = options.history
    this.#newest = options.found
  }

  /** Whether the copy has a position, without which a restore goes undetected. */
  get hasPosition(): boolean {
    return this.#history.terms.length > 0
  }

  async replace({ revision, entries }: Snapshot): Promise<void> {
    this.#continueWith(applyToHistory(NO_HISTORY, entries))
    this.#entries.clear()
    this.#closeFile()
    await this.#store(revision, entries)
  }

  async append(revision: number, changes: readonly Change[]): Promise<void> {
    this.#continueWith(applyToHistory(this.#history, changes))
    await this.#store(revision, changes)
  }

  [Symbol.dispose](): void {
    this.#closeFile()
  }

  #continueWith(next: History): void {
    const known = this.#history
    if (next.hold !== null) throw new HistoryBroken('The cluster is on hold')
    if (timelineOf(next) > timelineOf(known)) throw new HistoryBroken('The cluster has started a new timeline')
    if (!containsPosition(next, positionOf(known))) throw new HistoryBroken('The metadata store has gone back in time')
    this.#history = next
  }

  async #store(revision: number, all: readonly Change[]): Promise<void> {
    const changes = all.filter(({ key }) => !isLeasedKey(key))
    for (const { key, value, revision } of changes) {
      if (value === null) this.#entries.delete(key)
      else this.#entries.set(key, { key, value, revision })
    }
    if (changes.length === 0 || !this.hasPosition) return
    const { timers } = this.#options
    const stalled = (): void => {
      timer = timers.after(WRITE_MS_MAX, stalled)
      this.onStalled()
    }
    let timer = timers.after(WRITE_MS_MAX, stalled)
    try {
      if (!(await this.#append({ revision, changes }))) this.#report(await this.#rewrite(revision))
    } finally {
      timer.cancel()
    }
  }

  /** Returns false if there is no file, or if it is full or has failed. */
  async #append(batch: Batch): Promise<boolean> {
    if (this.#file?.hasRoomFor(batch) !== true) return false
    try {
      await this.#file.append(batch)
      return true
    } catch (error) {
      if (error instanceof DiskError) return false
      throw error
    }
  }

  /** Writes all documents to the first directory that accepts them. Returns the last error if none does. */
  async #rewrite(revision: number): Promise<DiskError | null> {
    const { disk, directories } = this.#options
    const snapshot = { revision, entries: [...this.#entries.values()] }
    const sequence = (this.#newest?.sequence ?? 0) + 1
    let failure: DiskError | null = null
    this.#closeFile()
    for (const directory of directories) {
      const path = copyPathsIn(directory).find((one) => one !== this.#newest?.path)!
      try {
        this.#file = await CopyFile.create(disk, { directory, path, sequence, snapshot })
        this.#newest = { path, sequence }
        return null
      } catch (error) {
        if (!(error instanceof DiskError)) throw error
        failure = error
      }
    }
    return failure
  }

  #report(error: DiskError | null): void {
    if (this.#isFailing === (error !== null)) return
    this.#isFailing = error !== null
    const { logger } = this.#options
    const task = taskFields('metadata-copy')
    if (error === null)
      logger.info('The local copy of the metadata is current again', { event: 'metadata-copy.written', ...task })
    else
      logger.error(
        'Cannot write the local copy of the metadata, so a recovery from the loss of etcd depends on the other brokers. Free space or repair the disk',
        { event: 'metadata-copy.write-failed', ...task, error },
      )
  }

  #closeFile(): void {
    this.#file?.[Symbol.dispose]()
    this.#file = null
  }
}
