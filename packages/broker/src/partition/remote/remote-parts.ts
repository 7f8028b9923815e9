/** The dependencies that all tiered partitions of one broker share. */
import { BoundedMap, type Random } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { ObjectPart, ObjectRange } from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import type { BlockPool } from '@ottla/storage'
import type { DeletedObjects, PrefetchOptions, ReadObject } from '@ottla/storage/diskless'
import { CACHED_MS_MAX, ObjectChunks, OpenedSegment, type RemoteSegment, type TimedStore } from '@ottla/storage/remote'
import { ReplicationQuota } from '../throttle/replication-quota.ts'
import { RemoteDownloads } from './remote-downloads.ts'
import type { TieredPartition } from './remote-records.ts'

export interface RemoteParts extends WithProbes {
  readonly store: TimedStore
  /** Like `store`, but its writes do not wait for an owner object without a position to expire. */
  readonly claimStore: Pick<TimedStore, 'get' | 'put'>
  /** Whether the bucket is known to belong to another history: see bucket-ownership.ts. */
  readonly isForeign: () => boolean
  readonly clusterId: () => string
  /** See manifest-objects.ts. */
  readonly segmentsPerPage: () => number
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly logger: Logger
  /** The response memory. */
  readonly readBlocks: BlockPool
  readonly chunks: ObjectChunks
  readonly opened: OpenedSegments
  readonly downloads: RemoteDownloads
  /**
   * Reads the records of diskless partitions from shared objects in order to merge them. Each record is read only once.
   */
  readonly readShared: ReadObject
  readonly isSharedCached: PrefetchOptions['isCached']
  /** Called when cached data is corrupt, so that the next read goes to the object store. */
  readonly distrustShared: () => void
  /** The shared objects that are permanently deleted. */
  readonly deletedShared: Pick<DeletedObjects, 'emptied'>
  /** `diskless.merge.interval.ms` */
  readonly mergeIntervalMs: () => number
  /** `remote.log.manager.copy.max.bytes.per.second` and `remote.log.manager.fetch.max.bytes.per.second` */
  readonly copyQuota: ReplicationQuota
  readonly fetchQuota: ReplicationQuota
  /** `remote.fetch.max.wait.ms` */
  readonly fetchWaitMs: () => number
  /** Schedules the next run of the partition's writer immediately. */
  readonly runSoon: (partition: TieredPartition) => void
  /** Durably advances the partition's start offset. */
  readonly advanceLogStart: (partition: TieredPartition, offset: number) => Promise<void>
}

export interface RemotePartsOptions
  extends Pick<RemoteParts, 'store' | 'claimStore' | 'isForeign' | 'runSoon' | 'advanceLogStart'>,
    Pick<RemoteParts, 'clock' | 'timers' | 'random' | 'logger' | 'probes'> {
  readonly openSegments: BlockPool
  readonly cacheBytesMax: number
  readonly config: () => BrokerConfig
  readonly image: () => Pick<MetadataImage, 'clusterId'>
  /** See shared-objects.ts. */
  readonly shared: {
    readonly chunk: (key: string, range: Omit<ObjectRange, 'signal'>) => Promise<Pick<ObjectPart, 'content'>>
    readonly read: ReadObject
    readonly isCached: PrefetchOptions['isCached']
    readonly dropCache: () => void
    readonly deleted: RemoteParts['deletedShared']
  }
}

export function makeRemoteParts(options: RemotePartsOptions): RemoteParts {
  const { clock, config, image, shared, cacheBytesMax, openSegments: readBlocks } = options
  const readsMax = () => config().int('remote.log.reader.threads')
  const fetchWaitMs = () => config().int('remote.fetch.max.wait.ms')
  const chunks = new ObjectChunks({
    store: { get: (key, range) => shared.chunk(key, range) },
    clock,
    bytesMax: cacheBytesMax,
    readsMax,
    waitingMax: config().int('remote.log.reader.max.pending.tasks'),
  })
  return {
    ...options,
    chunks,
    readBlocks,
    opened: new OpenedSegments(chunks, clock),
    downloads: new RemoteDownloads({ ...options, bytesMax: cacheBytesMax / 2, readBlocks, readsMax, fetchWaitMs }),
    readShared: (object, into, position) => shared.read(object, into, position),
    isSharedCached: (location) => shared.isCached(location),
    distrustShared: () => shared.dropCache(),
    deletedShared: shared.deleted,
    clusterId: () => image().clusterId,
    segmentsPerPage: () => config().int('internal.remote.log.chapter.segments'),
    copyQuota: new ReplicationQuota(),
    fetchQuota: new ReplicationQuota(),
    mergeIntervalMs: () => config().int('diskless.merge.interval.ms'),
    fetchWaitMs,
  }
}

/** The maximum number of open segments in the cache. Each has up to 112 KB of indexes. */
const OPENED_MAX = 200

/** A cache of the most recently read remote segments, with their indexes. */
class OpenedSegments {
  readonly #chunks: ObjectChunks
  readonly #clock: Clock
  /** The open segments by object key, least recently used first. */
  readonly #opened = new BoundedMap<string, { readonly opened: Promise<OpenedSegment>; readonly expiresMs: number }>(
    OPENED_MAX,
  )

  constructor(chunks: ObjectChunks, clock: Clock) {
    this.#chunks = chunks
    this.#clock = clock
  }

  /** Rejects with ObjectStoreError and CorruptLogError. */
  open(key: string, segment: RemoteSegment): Promise<OpenedSegment> {
    const nowMs = this.#clock.monotonicMs()
    let entry = this.#opened.get(key)
    if (entry === undefined || entry.expiresMs <= nowMs) {
      entry = { opened: OpenedSegment.open(this.#chunks, key, segment), expiresMs: nowMs + CACHED_MS_MAX }
    }
    this.#opened.set(key, entry)
    entry.opened.catch(() => {
      if (this.#opened.get(key) === entry) this.#opened.delete(key)
    })
    return entry.opened
  }
}
