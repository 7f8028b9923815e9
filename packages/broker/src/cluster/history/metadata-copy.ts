/**
 * This broker's local copy of the metadata. The watcher passes each change here before it publishes the change, so the
 * broker acts only on metadata that continues its own history, and that it has stored.
 *
 * If no log directory accepts the write, the broker continues with an error. It cannot append records in that state,
 * and it must still apply the change that frees its disk. A stalled write is repeated in another log directory, so that
 * one hung disk does not stop the partitions on the others. If it stalls in all of them, the broker gives up its
 * session (membership/disk-watch.ts).
 */
import { assert } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { type Timers, withTimeout } from '@ottla/base/time'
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

/** A write that takes longer than this is stalled. */
const WRITE_MS_MAX = 5_000

const TASK = taskFields('metadata-copy')

/** The documents of a cluster at one position. */
export interface Copy {
  readonly clusterId: string
  readonly history: History
  readonly snapshot: Snapshot
}

/**
 * Thrown if the store is on hold, or does not continue the history that this broker has seen. The broker then restarts.
 */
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

/**
 * Returns the newest copy of this cluster's metadata in the directories, or null. Throws DiskError or DocumentError.
 */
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

export class MetadataCopy implements MetadataKeeper, AsyncDisposable {
  /** Called repeatedly while a write is stalled, because the broker's image is then falling behind. */
  onStalled: () => void = () => {}
  /** Counts the changes that are being stored. See `SyncProgress`. */
  readonly progress = { started: 0, ended: 0 }
  readonly #options: MetadataCopyOptions
  readonly #entries = new Map<string, StoreEntry>()
  #history: History
  #newest: Pick<StoredCopy, 'path' | 'sequence'> | null
  /** The file with the newest copy, or null if the next write must start a new file. */
  #current: { readonly directory: string; readonly file: CopyFile } | null = null
  /** The directories with an abandoned write. They are not used until that write has ended. */
  readonly #abandoned = new Map<string, Promise<void>>()
  #state: 'current' | 'stalled' | 'failing' = 'current'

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

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closeFile()
    await Promise.all(this.#abandoned.values())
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
      this.#reportStall()
      this.onStalled()
    }
    let timer = timers.after(WRITE_MS_MAX, stalled)
    this.progress.started++
    try {
      this.#report((await this.#append({ revision, changes })) ? null : await this.#rewrite(revision))
    } finally {
      this.progress.ended++
      timer.cancel()
    }
  }

  /** Returns false if there is no file, or if it is full, has failed or was abandoned. */
  async #append(batch: Batch): Promise<boolean> {
    if (this.#current?.file.hasRoomFor(batch) !== true) return false
    const { directory, file } = this.#current
    const write = file.append(batch).then(
      () => file,
      (error) => {
        file[Symbol.dispose]()
        throw error
      },
    )
    this.#current = null
    return (await this.#adopt(write, { directory, others: this.#options.directories })) === 'written'
  }

  /** Writes all documents to the first directory that accepts them. Returns the last error if none does. */
  async #rewrite(revision: number): Promise<DiskError | null> {
    const { disk, directories } = this.#options
    const snapshot = { revision, entries: [...this.#entries.values()] }
    const sequence = (this.#newest?.sequence ?? 0) + 1
    let failure: DiskError | null = null
    this.#closeFile()
    for (const [index, directory] of directories.entries()) {
      if (this.#abandoned.has(directory)) continue
      const path = copyPathsIn(directory).find((one) => one !== this.#newest?.path)!
      const write = CopyFile.create(disk, { directory, path, sequence, snapshot })
      const outcome = await this.#adopt(write, { directory, others: directories.slice(index + 1) })
      if (outcome === 'written') {
        this.#newest = { path, sequence }
        return null
      }
      if (outcome !== 'abandoned') failure = outcome
    }
    assert(failure !== null, 'A write must be abandoned only if another directory is tried afterwards')
    return failure
  }

  /**
   * Awaits a write, and continues with its file. Abandons a stalled write if one of the other directories can take
   * over.
   */
  async #adopt(
    write: Promise<CopyFile>,
    { directory, others }: { readonly directory: string; readonly others: readonly string[] },
  ): Promise<'written' | 'abandoned' | DiskError> {
    const hasSpare = others.some((one) => one !== directory && !this.#abandoned.has(one))
    const timeoutMs = hasSpare ? WRITE_MS_MAX : Number.POSITIVE_INFINITY
    try {
      const file = await withTimeout(() => write, { timers: this.#options.timers, timeoutMs })
      if (file !== undefined) {
        this.#current = { directory, file }
        return 'written'
      }
    } catch (error) {
      if (error instanceof DiskError) return error
      throw error
    }
    // The outcome no longer matters, because another directory gets the copy.
    const closed = write.then((file) => file[Symbol.dispose]()).catch(() => {})
    this.#abandoned.set(
      directory,
      closed.then(() => void this.#abandoned.delete(directory)),
    )
    return 'abandoned'
  }

  #reportStall(): void {
    if (this.#state !== 'current') return
    this.#state = 'stalled'
    this.#options.logger.warn(
      'A write of the local copy of the metadata has stalled. Until it completes, this broker sees no change of leaders, settings or ACLs. Check the disk. If the write hangs, other brokers take over automatically',
      { event: 'metadata-copy.write-stalled', ...TASK },
    )
  }

  #report(error: DiskError | null): void {
    const state = error === null ? 'current' : 'failing'
    if (this.#state === state) return
    this.#state = state
    const { logger } = this.#options
    if (error === null)
      logger.info('The local copy of the metadata is current again', { event: 'metadata-copy.written', ...TASK })
    else
      logger.error(
        'Cannot write the local copy of the metadata, so a recovery from the loss of the metadata store depends on the other brokers. Free space or repair the disk',
        { event: 'metadata-copy.write-failed', ...TASK, error },
      )
  }

  #closeFile(): void {
    this.#current?.file[Symbol.dispose]()
    this.#current = null
  }
}
