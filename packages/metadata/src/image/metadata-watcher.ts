/**
 * This broker's view of the metadata: reads the store once, then watches its revisions, and publishes each new image in
 * order. Reloads everything if the store's history has been compacted past the last image.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Scheduler } from '@ottla/base/time'
import type { Uuid } from '@ottla/protocol'
import {
  type Change,
  type MetadataStore,
  type Snapshot,
  StoreUnavailable,
  type WatchEvent,
} from '../store/metadata-store.ts'
import { applyRevision, imageOf } from './image-builder.ts'
import type { MetadataImage } from './metadata-image.ts'

/** Receives the metadata before the watcher publishes it. Calls do not overlap. A rejection stops the watcher. */
export interface MetadataKeeper {
  replace(snapshot: Snapshot): Promise<void>
  /** `changes` are all changes since the last call, up to `revision`. */
  append(revision: number, changes: readonly Change[]): Promise<void>
}

export interface MetadataWatcherOptions {
  readonly store: MetadataStore
  readonly keeper?: MetadataKeeper | null
  /**
   * Lets the watcher yield to the event loop between revisions. Without it, all revisions that have arrived are
   * published in one turn.
   */
  readonly scheduler?: Scheduler
  /**
   * Called with the first image by `open`, then with each later image. It is synchronous, so that no component sees a
   * partial change.
   */
  readonly onImage: (image: MetadataImage) => void
  /**
   * Called when the watcher cannot continue: a document has a newer schema version, the store is broken, or `onImage`
   * threw.
   */
  readonly onFailure: (error: unknown) => void
}

/** Thrown to a caller that is waiting for an image if the broker shuts down or the caller aborts. */
export class WatcherClosed extends Error {
  override readonly name = 'WatcherClosed'
}

export interface WaitOptions {
  /** Aborts the wait. Without a signal, the caller waits for as long as the store is unreachable. */
  readonly signal?: AbortSignal
}

interface Waiter {
  readonly isReady: (image: MetadataImage) => boolean
  readonly done: Deferred<MetadataImage>
}

/**
 * The maximum number of callers that may wait for an image concurrently. Exceeding it is a bug: components that wait on
 * behalf of clients must limit their own waits.
 */
export const IMAGE_WAITERS_MAX = 10_000

/**
 * The maximum number of revisions that are read ahead while the keeper is busy. They are then passed to the keeper
 * together.
 */
const BATCH_REVISIONS_MAX = 1000

export class MetadataWatcher implements AsyncDisposable {
  readonly #options: MetadataWatcherOptions
  readonly #stop = new AbortController()
  #image: MetadataImage
  #waiters: Waiter[] = []
  readonly #seenSessions = new Map<number, Uuid>()
  #running: Promise<void> = Promise.resolve()

  private constructor(options: MetadataWatcherOptions, image: MetadataImage) {
    this.#options = options
    this.#image = image
  }

  static async open(options: MetadataWatcherOptions): Promise<MetadataWatcher> {
    const snapshot = await options.store.read('')
    if (options.keeper) await options.keeper.replace(snapshot)
    const watcher = new MetadataWatcher(options, imageOf(snapshot))
    watcher.#noteSessions()
    options.onImage(watcher.#image)
    watcher.#running = watcher.#watch()
    return watcher
  }

  /** The latest published image. */
  get image(): MetadataImage {
    return this.#image
  }

  /** The incarnation id of each broker's latest known session, by broker id. The session may have ended since. */
  get seenSessions(): ReadonlyMap<number, Uuid> {
    return this.#seenSessions
  }

  /** Whether no more images will arrive, because the broker is stopping or `onFailure` was called. */
  get isClosed(): boolean {
    return this.#stop.signal.aborted
  }

  /** Resolves once an image with at least this revision is published. */
  reached(revision: number, options: WaitOptions = {}): Promise<MetadataImage> {
    return this.until((image) => image.revision >= revision, options)
  }

  /**
   * Resolves with the current image, or the first later one, for which `isReady` is true. Rejects with WatcherClosed.
   */
  async until(isReady: (image: MetadataImage) => boolean, { signal }: WaitOptions = {}): Promise<MetadataImage> {
    if (isReady(this.#image)) return this.#image
    if (this.#stop.signal.aborted || signal?.aborted) throw new WatcherClosed('The broker is stopping')
    assert(
      this.#waiters.length < IMAGE_WAITERS_MAX,
      `At most ${IMAGE_WAITERS_MAX} callers may wait for a metadata image`,
    )
    const waiter = { isReady, done: deferred<MetadataImage>() }
    this.#waiters.push(waiter)
    const leave = (): void => this.#endWait(waiter)
    signal?.addEventListener('abort', leave, { once: true })
    try {
      return await waiter.done.promise
    } finally {
      signal?.removeEventListener('abort', leave)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#close()
    await this.#running
  }

  async #watch(): Promise<void> {
    try {
      while (!this.#stop.signal.aborted) {
        const { keeper } = this.#options
        const outcome = await (keeper ? this.#keepUntilCompacted(keeper) : this.#watchUntilCompacted())
        if (outcome === 'ended') return this.#close()
        const snapshot = await this.#reload()
        if (snapshot === null) continue
        if (keeper) await keeper.replace(snapshot)
        this.#publish({ ...imageOf(snapshot), isReloaded: true })
      }
    } catch (error) {
      this.#close()
      this.#options.onFailure(error)
    }
  }

  /**
   * Reads a full snapshot, or returns null if the store is unavailable. The next watch then reports `compacted`,
   * causing a retry.
   */
  async #reload(): Promise<Snapshot | null> {
    try {
      return await this.#options.store.read('', { signal: this.#stop.signal })
    } catch (error) {
      if (error instanceof StoreUnavailable || this.#stop.signal.aborted) return null
      throw error
    }
  }

  async #watchUntilCompacted(): Promise<'compacted' | 'ended'> {
    const { store } = this.#options
    for await (const event of store.watch(this.#image.revision, { signal: this.#stop.signal })) {
      if (event.type === 'compacted') return 'compacted'
      await this.#apply(event.revision, event.changes)
    }
    return 'ended'
  }

  async #keepUntilCompacted(keeper: MetadataKeeper): Promise<'compacted' | 'ended'> {
    const events = this.#options.store.watch(this.#image.revision, { signal: this.#stop.signal })
    for await (const batch of inBatches(events)) {
      const revisions = batch.filter((event) => event.type === 'revision')
      const last = revisions.at(-1)
      if (last !== undefined)
        await keeper.append(
          last.revision,
          revisions.flatMap(({ changes }) => changes),
        )
      for (const { revision, changes } of revisions) {
        if (this.isClosed) return 'ended'
        await this.#apply(revision, changes)
      }
      if (revisions.length < batch.length) return 'compacted'
    }
    return 'ended'
  }

  /** Returns a promise if the watcher must yield before the next revision. */
  #apply(revision: number, changes: readonly Change[]): Promise<void> | undefined {
    this.#publish(applyRevision(this.#image, revision, changes))
    return this.#options.scheduler?.pace('replication')
  }

  /**
   * Publishes the image even if its revision is unchanged, because a full read may contain changes that an interrupted
   * watch missed.
   */
  #publish(image: MetadataImage): void {
    if (this.#stop.signal.aborted || image.revision < this.#image.revision) return
    this.#image = image
    this.#noteSessions()
    this.#options.onImage(image)
    const byReadiness = Map.groupBy(this.#waiters, (waiter) => waiter.isReady(image))
    this.#waiters = byReadiness.get(false) ?? []
    for (const waiter of byReadiness.get(true) ?? []) waiter.done.resolve(image)
  }

  #endWait(waiter: Waiter): void {
    this.#waiters = this.#waiters.filter((other) => other !== waiter)
    waiter.done.reject(new WatcherClosed('The wait for a metadata image was aborted'))
  }

  #noteSessions(): void {
    for (const [id, { incarnation }] of this.#image.sessions) this.#seenSessions.set(id, incarnation)
  }

  #close(): void {
    this.#stop.abort()
    const waiters = this.#waiters
    this.#waiters = []
    for (const waiter of waiters) waiter.done.reject(new WatcherClosed('The broker is stopping'))
  }
}

/**
 * Yields the events that have arrived while the caller was busy with the previous batch. The caller ends the watch
 * through its signal.
 */
async function* inBatches(events: AsyncIterable<WatchEvent>): AsyncIterable<readonly WatchEvent[]> {
  let waiting: WatchEvent[] = []
  let arrived = deferred<void>()
  let taken = deferred<void>()
  let isOver = false
  const read = async (): Promise<void> => {
    for await (const event of events) {
      waiting.push(event)
      arrived.resolve()
      if (waiting.length >= BATCH_REVISIONS_MAX) await taken.promise
    }
  }
  const end = (): void => {
    isOver = true
    arrived.resolve()
  }
  const reading = read()
  reading.then(end, end)
  while (!isOver || waiting.length > 0) {
    if (waiting.length === 0) await arrived.promise
    const batch = waiting
    taken.resolve()
    ;[waiting, arrived, taken] = [[], deferred(), deferred()]
    if (batch.length > 0) yield batch
  }
  await reading
}
