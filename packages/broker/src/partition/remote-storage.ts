/**
 * The tiered storage of one broker (KIP-405): one object store for all partitions with `remote.storage.enable`. Runs
 * the writers of the partitions that this broker leads, a few at a time (remote-writer.ts). The controller also deletes
 * the objects of deleted topics.
 *
 * A broker without `remote.log.storage.system.enable` does not load this file.
 */
import { Gauge } from '@ottla/base'
import { taskFields } from '@ottla/base/logging'
import {
  hasFailed,
  type ListOptions,
  type ObjectEntry,
  type ObjectPart,
  type ObjectRange,
  type ObjectSource,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
} from '@ottla/base/objects'
import { DAY_MS, type Timer } from '@ottla/base/time'
import { type MetadataImage, STORE_RETRY_BACKOFF_MS, type Uuid, WatcherClosed } from '@ottla/metadata'
import { type OpenSegments, objectPrefix, RemoteLogError } from '@ottla/storage'
import { type HedgedRequestsOptions, probeAtStartup, TimedStore } from '@ottla/storage/remote'
import { DisklessLog } from './diskless/diskless-log.ts'
import { SharedObjects, type SharedObjectsOptions } from './diskless/shared-objects.ts'
import { BucketOwnership, type BucketOwnershipOptions } from './remote/bucket-ownership.ts'
import { DeletedTopicSweep } from './remote/deleted-topics.ts'
import { RemoteLog } from './remote/remote-log.ts'
import { makeRemoteParts, type RemoteParts } from './remote/remote-parts.ts'
import type { RemoteStorage, TieredPartition } from './remote/remote-records.ts'
import { RemoteWriter } from './remote/remote-writer.ts'
import { StoreLocation, type StoreLocationOptions } from './remote/store-location.ts'
import { TopicCatalog } from './remote/topic-catalog.ts'
import { TopicFolders } from './remote/topic-folders.ts'

export interface ObjectRemoteStorageOptions extends Omit<SharedObjectsOptions, 'store' | 'stored'> {
  readonly store: ObjectStore
  readonly openSegments: OpenSegments
  /** The size of the read cache, and also the memory limit for records that wait for upload. */
  readonly cacheBytesMax: number
  readonly partitions: () => Iterable<TieredPartition>
  readonly advanceHistory: BucketOwnershipOptions['advanceHistory']
  readonly commit: StoreLocationOptions['commit']
  /** Deletes records in the same way as a DeleteRecords request. */
  readonly deleteRecords: (topicId: string, index: number, offset: number) => Promise<unknown>
}

/**
 * The delay before the remote writer's first run on a new leader, and before any work triggered by a metadata change.
 */
const SOON_MS = 1000
/** The interval between a recovering leader's attempts to take over its manifest, unless requests trigger more. */
const RECOVERY_RETRY_MS = 3000
/** The interval between the controller's scans for deleted topics. */
const SWEEP_INTERVAL_MS = 600_000
/** Incomplete multipart uploads are removed after this time, which is longer than any upload takes. */
const UPLOAD_MS_MAX = DAY_MS
const RENEWAL_WARNING_INTERVAL_MS = 600_000

interface Work {
  readonly partition: TieredPartition
  readonly remote: RemoteLog
  readonly writer: RemoteWriter
  /** When the remote writer's next run is due. */
  dueMs: number
  /** When the last run began. */
  beganMs: number
  /** The leader epoch in which the last run began. */
  leaderEpoch: number
  /** The leader epoch in which the manifest was last taken over ahead of a remote writer run. */
  takeoverEpoch: number
  /** The sequence number of the last run that attempted an upload, or 0. */
  lastUploadOrder: number
}

export class ObjectRemoteStorage implements RemoteStorage, AsyncDisposable {
  readonly #options: ObjectRemoteStorageOptions
  readonly #store: FencedStore
  readonly #parts: RemoteParts
  readonly #works = new WeakMap<TieredPartition, Work>()
  /** The queue of partitions whose remote writer is due to run. */
  readonly #due = new Set<Work>()
  /**
   * The partitions with a run in progress. The run may belong to a writer that has been closed, in which case the new
   * writer waits for that run.
   */
  readonly #busy = new Set<TieredPartition>()
  readonly #running = new Set<Promise<void>>()
  /** The number of partitions with a run in progress. */
  readonly working = new Gauge()
  readonly #shared: SharedObjects
  #timer: Timer | null = null
  #sweptMs = Number.NEGATIVE_INFINITY
  readonly #deletedTopics: DeletedTopicSweep
  readonly #catalog: TopicCatalog
  readonly #folders = new TopicFolders()
  /** Whether this process owned the bucket at the last call of `poll`. */
  #wasOwner = false
  #renewalWarnedMs = Number.NEGATIVE_INFINITY
  #takeovers = 0
  #uploadCount = 0
  #isSweeping = false
  #isOver = false

  constructor(options: ObjectRemoteStorageOptions) {
    this.#options = options
    const location = options.config().text('object.store')!
    this.#store = new FencedStore(options.store, { ...options, location, intervalMs: () => this.#intervalMs })
    this.#track(probeAtStartup(this.#store, options.logger))
    const hasTopic = (folder: Uuid): Promise<boolean> => this.#isInUse(folder)
    this.#deletedTopics = new DeletedTopicSweep({ ...options, store: this.#store, hasTopic })
    this.#catalog = new TopicCatalog({ ...options, store: this.#store, hasTopic, mayWrite: options.session.confirm })
    const stored = (key: string, parts: readonly Buffer[]): void => this.#parts.chunks.keep(key, parts)
    const session = { ...options.session, isLive: () => this.ownsBucket && options.session.isLive() }
    this.#shared = new SharedObjects({ ...options, store: this.#store, stored, session })
    this.#parts = makeRemoteParts({
      ...options,
      store: this.#store,
      isForeign: () => this.#store.ownership.isForeign,
      claimStore: this.#store.withoutWaiting,
      shared: this.#shared,
      advanceLogStart: async ({ topicId, index }, offset) => void (await options.deleteRecords(topicId, index, offset)),
      runSoon: (partition) => this.#track(this.#runSoon(partition)),
    })
  }

  /**
   * Called once the broker is registered, and before it can create a topic. Waits for the metadata store, but not for
   * the object store.
   */
  async start(): Promise<void> {
    const { location } = this.#store
    while (!this.#isOver && !(await location.propose())) await this.#options.timers.sleep(STORE_RETRY_BACKOFF_MS)
    // The location logs a wrong store, and the first check of the ownership logs a failure.
    this.#track(location.assertRight().catch(() => undefined))
  }

  get location(): Pick<StoreLocation, 'problem' | 'isUnusable'> {
    return this.#store.location
  }

  open(partition: TieredPartition): { readonly remote: RemoteLog; readonly diskless: DisklessLog | null } {
    const remote = new RemoteLog(partition, this.#parts)
    const diskless = partition.rules.isDiskless
      ? new DisklessLog(
          partition,
          { ...this.#parts, writer: this.#shared.writer, throttle: this.#shared.throttle },
          { remote },
        )
      : null
    const writer = new RemoteWriter(remote)
    const neverRan = { dueMs: -Infinity, beganMs: -Infinity, leaderEpoch: -1, takeoverEpoch: -1, lastUploadOrder: 0 }
    this.#works.set(partition, { partition, remote, writer, ...neverRan })
    return { remote, diskless }
  }

  /** Whether a topic uses this folder according to the current metadata. Rejects if that cannot be determined. */
  async #isInUse(folder: Uuid): Promise<boolean> {
    const { session, image } = this.#options
    if (!(await session.confirm())) throw new Error('Cannot confirm that the metadata is current')
    return this.#folders.topicIn(image(), folder) !== undefined
  }

  /** See bucket-ownership.ts. */
  get ownsBucket(): boolean {
    return this.#store.ownership.isOwner
  }

  get sharedObjects(): SharedObjects['stats'] {
    return this.#shared.stats
  }

  /** Called when the broker has applied a new image. */
  publish(image: MetadataImage): void {
    if (image.isReloaded) this.#shared.metadataReloaded()
    // Schedule a sweep immediately, because a deleted topic may have had objects.
    if (this.#deletedTopics.publish(image)) this.#sweptMs = Number.NEGATIVE_INFINITY
    this.#schedulePoll(SOON_MS)
  }

  #schedulePoll(delayMs: number): void {
    if (this.#isOver || this.#timer !== null) return
    this.#timer = this.#options.timers.after(delayMs, () => {
      this.#timer = null
      this.poll()
      this.#schedulePoll(Math.min(SOON_MS, this.#intervalMs))
    })
  }

  get #intervalMs(): number {
    return this.#options.config().int('remote.log.manager.task.interval.ms')
  }

  /** Queues the work that is due. */
  poll(): void {
    const { clock, partitions, isController, probes } = this.#options
    this.#configure()
    this.#track(this.#refreshOwnership())
    const hasAcquired = this.ownsBucket && !this.#wasOwner
    this.#wasOwner = this.ownsBucket
    const nowMs = clock.monotonicMs()
    const due: Work[] = []
    for (const partition of partitions()) {
      const work = this.#works.get(partition)
      if (work === undefined || this.#busy.has(partition)) continue
      if (hasAcquired && work.remote.lastError !== null) work.dueMs = nowMs
      if (!partition.isLeader) {
        work.writer.rollInTime()
        continue
      }
      // A recovering partition is unavailable, so a failed takeover is retried well before the next scheduled run.
      if (partition.recovery.isActive && nowMs - work.beganMs >= RECOVERY_RETRY_MS) {
        work.leaderEpoch = -1
        work.takeoverEpoch = -1
      }
      if (nowMs >= work.dueMs || work.leaderEpoch !== partition.leaderEpoch) due.push(work)
    }
    // The least recently uploaded partitions run first. In a fixed order, the same partitions would always use up the
    // copy quota.
    for (const work of due.sort((left, right) => left.lastUploadOrder - right.lastUploadOrder)) this.#due.add(work)
    this.#beginNext()
    this.#takeOverNext()
    this.#track(this.#shared.sweepIfDue())
    if (this.ownsBucket) this.#track(this.#catalog.syncIfDue())
    const sweepIntervalMs = probes?.knob('remote.deleted-topic-delay-ms') ?? SWEEP_INTERVAL_MS
    const isDue = !this.#isSweeping && nowMs - this.#sweptMs >= sweepIntervalMs
    if (isDue && isController() && this.ownsBucket) this.#track(this.#sweep())
  }

  async #refreshOwnership(): Promise<void> {
    const { clock, logger } = this.#options
    try {
      await this.#store.ownership.refreshIfDue()
    } catch (error) {
      // A renewal commits through the controller, which stops before this does.
      if (this.#isOver || error instanceof WatcherClosed) return
      if (clock.monotonicMs() - this.#renewalWarnedMs < RENEWAL_WARNING_INTERVAL_MS) return
      this.#renewalWarnedMs = clock.monotonicMs()
      logger.warn(
        'Cannot read or renew the owner object in the object store; retrying. If this persists, check the store',
        {
          event: 'object-store-lease.renewal-failed',
          ...taskFields('object-store'),
          error,
        },
      )
    }
  }

  async #runSoon(partition: TieredPartition): Promise<void> {
    // Defer the work, because the broker is still applying an image.
    await Promise.resolve()
    const work = this.#works.get(partition)
    if (work === undefined || this.#busy.has(partition)) return
    this.#configure()
    this.#due.add(work)
    this.#beginNext()
  }

  #configure(): void {
    const config = this.#options.config()
    const quotas = { copy: this.#parts.copyQuota, fetch: this.#parts.fetchQuota }
    for (const [name, quota] of Object.entries(quotas)) {
      const rate = config.int(`remote.log.manager.${name}.max.bytes.per.second`)
      quota.configure({
        bytesPerSecond: rate >= Number.MAX_SAFE_INTEGER ? Number.POSITIVE_INFINITY : rate,
        windows: config.int(`remote.log.manager.${name}.quota.window.num`),
        windowMs: config.int(`remote.log.manager.${name}.quota.window.size.seconds`) * 1000,
      })
    }
  }

  get #runsMax(): number {
    return this.#options.config().int('remote.log.manager.copier.thread.pool.size')
  }

  /**
   * Starts the next manifest takeovers. They do not queue behind uploads, because producers and followers wait until a
   * new leader has taken over its manifest.
   */
  #takeOverNext(): void {
    const runsMax = this.#runsMax
    for (const work of this.#due) {
      if (this.#takeovers >= runsMax || this.#isOver) return
      const { partition, remote } = work
      const { leaderEpoch } = partition
      if (work.leaderEpoch === leaderEpoch || work.takeoverEpoch === leaderEpoch) continue
      if (!remote.leads(leaderEpoch) || partition.rules.remote === null) continue
      work.takeoverEpoch = leaderEpoch
      this.#takeovers++
      const ended = (): void => {
        this.#takeovers--
        this.#takeOverNext()
      }
      // Errors are ignored here, because the next run retries the takeover and reports a failure.
      this.#track(remote.segments().then(ended, ended))
    }
  }

  #beginNext(): void {
    const runsMax = this.#runsMax
    for (const work of this.#due) {
      if (this.working.value >= runsMax || this.#isOver) return
      this.#due.delete(work)
      const { isLeader, rules } = work.partition
      // A removed or replaced partition stays in the queue until it reaches the head.
      const isHeld = this.#works.get(work.partition) === work
      if (isHeld && isLeader && (rules.remote !== null || rules.deletesRemote)) this.#begin(work)
    }
  }

  #begin(work: Work): void {
    const { partition } = work
    this.#busy.add(partition)
    work.leaderEpoch = partition.leaderEpoch
    work.beganMs = this.#options.clock.monotonicMs()
    this.working.add(1)
    const run = async (): Promise<void> => {
      let waitMs = this.#intervalMs
      const copiesBefore = work.remote.traffic.copies.value
      try {
        waitMs = Math.min(waitMs, (await work.writer.run()) ?? waitMs)
      } catch (error) {
        this.#failed(work, error)
      } finally {
        this.#busy.delete(partition)
        if (work.remote.traffic.copies.value > copiesBefore) work.lastUploadOrder = ++this.#uploadCount
        work.dueMs = this.#options.clock.monotonicMs() + waitMs
        this.working.add(-1)
        if (waitMs === 0) this.#due.add(work)
        this.#beginNext()
      }
    }
    this.#track(run())
  }

  #failed({ partition, remote, leaderEpoch }: Work, error: unknown): void {
    if (this.#isOver || !partition.isLeader || partition.leaderEpoch !== leaderEpoch) return
    remote.lastError = error as Error
    // Errors caused by leader changes and truncations are expected, and are not logged.
    if (error instanceof RemoteLogError) return
    if (error instanceof ObjectStoreError) return remote.errors.log(error)
    const { topicName: topic, index } = partition
    this.#options.logger.error('Cannot upload a partition to the object store; retrying', {
      event: 'tiering.upload-failed',
      ...taskFields('object-store'),
      topic,
      partition: index,
      error,
    })
  }

  #track(running: Promise<void>): void {
    this.#running.add(running)
    void running.finally(() => this.#running.delete(running))
  }

  async #sweep(): Promise<void> {
    const { clock, logger } = this.#options
    this.#isSweeping = true
    try {
      await this.#deletedTopics.sweep(() => this.#isOver).finally(() => this.#removeOldUploads())
      this.#sweptMs = clock.monotonicMs()
    } catch (error) {
      if (!this.#isOver)
        logger.warn('Cannot scan the object store for deleted topics; retrying', {
          event: 'tiering.topic-sweep-failed',
          ...taskFields('object-deletion'),
          error,
        })
      this.#sweptMs =
        clock.monotonicMs() - SWEEP_INTERVAL_MS + (hasFailed(error, 'denied') ? SWEEP_INTERVAL_MS : 30_000)
    } finally {
      this.#isSweeping = false
    }
  }

  async #removeOldUploads(): Promise<void> {
    const { clock } = this.#options
    // An upload that is aborted too early is retried, so the time need not be witnessed.
    const beganBeforeMs = (clock.evidence?.().deletionMs ?? clock.wallMs()) - UPLOAD_MS_MAX
    const clusterId = this.#parts.clusterId()
    for (const prefix of [`${clusterId}/`, objectPrefix(clusterId)]) {
      await this.#store.removeUploads({ beganBeforeMs, prefix })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    this.#timer?.cancel()
    this.#parts.downloads[Symbol.dispose]()
    await this.#shared.finish()
    await this.#store[Symbol.asyncDispose]()
    await this.#shared[Symbol.asyncDispose]()
    await Promise.all(this.#running)
  }
}

type FencedStoreOptions = HedgedRequestsOptions &
  Omit<BucketOwnershipOptions, 'store' | 'location'> &
  Omit<StoreLocationOptions, 'store'>

/**
 * The object store of a broker. Every mutating request passes through this wrapper, and requires ownership
 * (bucket-ownership.ts). Only the cluster's own store is written, or can show that an object does not exist
 * (store-location.ts).
 */
class FencedStore extends TimedStore {
  readonly location: StoreLocation
  readonly ownership: BucketOwnership
  /** Its writes fail only if the bucket is not the cluster's, or is known to belong to another history. */
  readonly withoutWaiting: BucketOwnershipOptions['store']
  readonly #image: FencedStoreOptions['image']

  constructor(store: ObjectStore, options: FencedStoreOptions) {
    super(store, options)
    this.#image = options.image
    const unfenced: Pick<TimedStore, 'get' | 'put' | 'list'> = {
      get: (key, range) => super.get(key, range),
      put: (key, source, condition) => super.put(key, source, condition),
      list: (prefix) => super.list(prefix),
    }
    this.location = new StoreLocation({ ...options, store: unfenced })
    this.ownership = new BucketOwnership({ ...options, store: unfenced, location: this.location })
    this.withoutWaiting = {
      get: (key, range) => this.get(key, range),
      put: async (key, source, condition) => {
        await this.ownership.assertOwner({ mayBeWaiting: true })
        await this.location.assertRight()
        return await unfenced.put(key, source, condition)
      },
    }
  }

  override async get(key: string, range: Pick<ObjectRange, 'position' | 'bytesMax'>): Promise<ObjectPart> {
    try {
      return await super.get(key, range)
    } catch (error) {
      if (hasFailed(error, 'absent')) await this.#assertConclusive()
      throw error
    }
  }

  override async list(prefix: string, options?: Omit<ListOptions, 'signal'>): Promise<readonly ObjectEntry[]> {
    await this.#assertConclusive()
    return await super.list(prefix, options)
  }

  /** A missing object or a listing can look like damage, whose remedy depends on whether this cluster is a clone. */
  async #assertConclusive(): Promise<void> {
    await this.location.assertRight()
    await this.ownership.checked()
  }

  override async put(key: string, source: ObjectSource, options?: PutOptions): Promise<string> {
    if (!this.location.isRight) await this.location.assertRight()
    // The key of a shared object is unique to this process, so the write overwrites nothing, and producers need not
    // wait.
    if (key.startsWith(objectPrefix(this.#image().clusterId))) this.ownership.assertNotForeign()
    else if (!this.ownership.isOwner) await this.ownership.assertOwner()
    return await super.put(key, source, options)
  }

  override async delete(keys: readonly string[]): Promise<void> {
    if (!this.ownership.isOwner) await this.ownership.assertOwner()
    await super.delete(keys)
  }

  override async removeUploads(options: { readonly beganBeforeMs: number; readonly prefix?: string }): Promise<void> {
    if (!this.ownership.isOwner) await this.ownership.assertOwner()
    await super.removeUploads(options)
  }
}
