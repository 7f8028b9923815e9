/**
 * Provides one broker's access to the shared objects that hold diskless records. It writes this broker's objects,
 * caches the newest ones on the local disk, reads ranges of any object, and deletes unreferenced objects.
 */

import { type Random, Semaphore } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { taskFields } from '@ottla/base/logging'
import { type ObjectPart, type ObjectRange, ObjectStoreError } from '@ottla/base/objects'
import { type Timers, withTimeout } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import type { Uuid } from '@ottla/metadata'
import { type BatchLocation, objectKey, objectPrefix } from '@ottla/storage'
import { ChunkCache, DeletedObjects, ObjectWriter, STREAMED_BYTES_MIN } from '@ottla/storage/diskless'
import { CHUNK_BYTES, type TimedStore } from '@ottla/storage/remote'
import { processIdOf } from '../remote/bucket-ownership.ts'
import { MergeThrottle } from './merge-throttle.ts'
import { ObjectSweep, type ObjectSweepOptions, type SweepStats } from './object-sweep.ts'

export interface SharedObjectsOptions extends Omit<ObjectSweepOptions, 'store' | 'writer' | 'deleted' | 'roundMsMax'> {
  readonly store: TimedStore
  readonly incarnation: Uuid
  readonly timers: Timers
  readonly random: Random
  readonly disk: Disk
  /** The log directory that holds the cache. */
  readonly directory: string
  /** The memory limit for records that wait for upload. */
  readonly cacheBytesMax: number
  readonly config: () => BrokerConfig
  /** Called with the content of each object that this broker has uploaded. */
  readonly stored: (key: string, chunks: readonly Buffer[]) => void
}

export interface SharedObjectStats {
  /** Null if this broker has no diskless partitions. */
  readonly writer: Pick<ObjectWriter, 'traffic' | 'heldBytes'> | null
  readonly sweep: SweepStats
  readonly throttled: MergeThrottle['batches']
}

interface SizedObject {
  readonly key: string
  readonly bytes: number
}

/** The maximum number of concurrent uploads. While the store is slow, objects grow larger instead. */
const UPLOADS_MAX = 4
/**
 * The maximum number of concurrent reads across all merges. Half of the connections to the store stay free for
 * producers and consumers.
 */
const MERGE_READS_MAX = 32
/**
 * A low `remote.log.reader.threads` also limits the merges, whose concurrent reads would otherwise all time out on a
 * slow link.
 */
const MERGE_READS_PER_THREAD_MAX = 4
/** Records are normally merged within the merge interval plus this many runs of the remote writer. */
const MERGE_RUNS = 4
/** How long shutdown waits for the upload of the last records. */
const STOP_GRACE_MS = 3_000
/** How many times per sweep interval the diskless partitions are checked for completed merges. */
const STEPS = 10

export class SharedObjects implements AsyncDisposable {
  readonly #options: SharedObjectsOptions
  readonly #cache: ChunkCache
  readonly #sweep: ObjectSweep
  #mergeReads: { readonly permitsMax: number; readonly semaphore: Semaphore } | null = null
  /** The chunks that merges are downloading into the cache, by `chunkId`. */
  readonly #downloads = new Map<string, Promise<void>>()
  readonly deleted: DeletedObjects
  readonly throttle: MergeThrottle
  #writer: ObjectWriter | null = null
  #isSweeping = false
  #sweepDueMs = Number.NEGATIVE_INFINITY

  constructor(options: SharedObjectsOptions) {
    this.#options = options
    this.#cache = new ChunkCache({ ...options, bytesMax: () => options.config().int('diskless.cache.bytes') })
    this.deleted = new DeletedObjects({ ...options, clusterId: () => options.image().clusterId })
    this.throttle = new MergeThrottle({ ...options, lagMsMax: () => this.#mergeMs })
    // A round waits for the next merge, and then for retention to delete the references. It is overdue once it has
    // taken twice the expected time.
    const roundMsMax = (): number =>
      2 * (options.config().int('diskless.merge.interval.ms') + options.config().int('log.retention.check.interval.ms'))
    this.#sweep = new ObjectSweep({ ...options, writer: () => this.#writer, deleted: this.deleted, roundMsMax })
  }

  get stats(): SharedObjectStats {
    return { writer: this.#writer, sweep: this.#sweep.stats, throttled: this.throttle.batches }
  }

  /** The time within which records are normally merged. */
  get #mergeMs(): number {
    const config = this.#options.config()
    return config.int('diskless.merge.interval.ms') + MERGE_RUNS * config.int('remote.log.manager.task.interval.ms')
  }

  /** The writer is created lazily, because most brokers have no diskless topic. */
  get writer(): ObjectWriter {
    const { config, incarnation, image, cacheBytesMax, stored } = this.#options
    this.#writer ??= new ObjectWriter({
      ...this.#options,
      clusterId: () => image().clusterId,
      writer: processIdOf(incarnation),
      intervalMs: () => config().int('diskless.upload.interval.ms'),
      objectBytesMax: () => config().int('diskless.upload.bytes'),
      uploadsMax: UPLOADS_MAX,
      bytesMax: cacheBytesMax,
      stored: (key, chunks) => {
        for (const [number, chunk] of chunks.entries()) this.#cache.keep(chunkId(key, number), chunk)
        stored(key, chunks)
        this.#options.probes?.reach('diskless.shared-object-stored')
      },
    })
    return this.#writer
  }

  /**
   * Reads a chunk of any object. Chunks of shared objects go through the cache, because readers of other partitions
   * will need them too. Rejects with ObjectStoreError.
   */
  async chunk(key: string, range: Omit<ObjectRange, 'signal'>): Promise<Pick<ObjectPart, 'content'>> {
    const { store, image } = this.#options
    if (!key.startsWith(objectPrefix(image().clusterId))) return await store.get(key, range)
    const id = chunkId(key, range.position / CHUNK_BYTES)
    if (this.#cache.has(id)) {
      const content = Buffer.allocUnsafeSlow(range.bytesMax)
      if (await this.#cache.read(id, content, 0)) return { content }
    }
    const read = await store.get(key, range)
    this.#cache.keep(id, read.content)
    return read
  }

  /** Fills `into` with a range of a shared object. Rejects with ObjectStoreError. */
  async read(object: SizedObject, into: Uint8Array, position: number): Promise<void> {
    const { probes } = this.#options
    const { key } = object
    await this.#cacheChunkAround(object, { position, size: into.length })
    if (!probes?.buggify('diskless.merge-cache-miss') && (await this.#readCached(key, into, position))) return
    const { content } = await this.#getForMerge(key, { position, bytesMax: into.length })
    if (content.length !== into.length) throw new ObjectStoreError(`Object "${key}" is too short`, 'absent')
    into.set(content)
  }

  /**
   * Downloads the whole chunk that contains a small range, because the merges of other partitions need the rest. With
   * one request per object and partition, the merges of a few hundred partitions would never catch up after a restart
   * or a leader change.
   */
  async #cacheChunkAround(
    { key, bytes }: SizedObject,
    { position, size }: Omit<BatchLocation, 'object'>,
  ): Promise<void> {
    const number = Math.floor(position / CHUNK_BYTES)
    const id = chunkId(key, number)
    const range = { position: number * CHUNK_BYTES, bytesMax: Math.min(CHUNK_BYTES, bytes - number * CHUNK_BYTES) }
    const isInside = position + size <= range.position + range.bytesMax
    if (size >= STREAMED_BYTES_MIN || !isInside || this.#cache.has(id)) return
    // A download must not evict chunks whose merge is still to come. A small cache would otherwise download each chunk
    // repeatedly.
    if (!this.#downloads.has(id) && this.#cache.hasSpaceFor(range.bytesMax, { retainedMs: this.#mergeMs })) {
      const download = this.#getForMerge(key, range).then(({ content }) => this.#cache.keep(id, content))
      this.#downloads.set(
        id,
        download.finally(() => this.#downloads.delete(id)),
      )
    }
    await this.#downloads.get(id)
  }

  async #getForMerge(key: string, range: Omit<ObjectRange, 'signal'>): Promise<ObjectPart> {
    const { config, store } = this.#options
    const permitsMax = Math.min(MERGE_READS_MAX, MERGE_READS_PER_THREAD_MAX * config().int('remote.log.reader.threads'))
    // When the setting changes, the reads that are already queued complete under the previous limit.
    if (this.#mergeReads?.permitsMax !== permitsMax) {
      this.#mergeReads = { permitsMax, semaphore: new Semaphore({ permitsMax }) }
    }
    const { semaphore } = this.#mergeReads
    await semaphore.acquire()
    return await store.get(key, range).finally(() => semaphore.release())
  }

  /** Whether `read` would currently find this range in the disk cache. */
  isCached({ object, position, size }: BatchLocation): boolean {
    const key = objectKey(this.#options.image().clusterId, object)
    for (let number = Math.floor(position / CHUNK_BYTES); number * CHUNK_BYTES < position + size; number++) {
      if (!this.#cache.has(chunkId(key, number))) return false
    }
    return true
  }

  /**
   * Switches to a new writer id, as a restart does. The sweep then quarantines the existing objects instead of deleting
   * them, because they may hold the only copy of records whose partitions are missing from restored metadata.
   */
  metadataReloaded(): void {
    if (this.#writer !== null) this.#writer.id = processIdOf(this.#writer.id)
  }

  /** Drops the cache because it is corrupt. Later reads go to the object store. */
  dropCache(): void {
    this.#cache.forget()
  }

  async #readCached(key: string, into: Uint8Array, position: number): Promise<boolean> {
    for (let done = 0; done < into.length;) {
      const at = position + done
      const inChunk = at % CHUNK_BYTES
      const part = into.subarray(done, done + CHUNK_BYTES - inChunk)
      if (!(await this.#cache.read(chunkId(key, Math.floor(at / CHUNK_BYTES)), part, inChunk))) return false
      done += part.length
    }
    return true
  }

  /** Called every second. Deletes unreferenced objects once in each interval. */
  async sweepIfDue(): Promise<void> {
    const { clock, logger, config, store, session } = this.#options
    this.#cache.giveBack()
    if (this.#isSweeping || clock.monotonicMs() < this.#sweepDueMs) return
    this.#isSweeping = true
    const intervalMs = config().int('diskless.merge.interval.ms')
    // The sweep sends no requests while the broker has no live session.
    let waitMs = session.isLive() ? intervalMs / STEPS : 0
    try {
      if (await this.#sweep.run()) waitMs = intervalMs
    } catch (error) {
      const problem = 'Cannot delete unreferenced objects of diskless topics; retrying'
      if (!store.isEnding)
        logger.warn(problem, { event: 'diskless.sweep-failed', ...taskFields('object-deletion'), error })
    } finally {
      this.#isSweeping = false
      this.#sweepDueMs = clock.monotonicMs() + waitMs
    }
  }

  /**
   * Uploads the remaining records, which may have been produced with acks=0. Resolves within a few seconds. The caller
   * then aborts the remaining requests, and disposes this object.
   */
  async finish(): Promise<void> {
    const writer = this.#writer
    if (writer === null) return
    await withTimeout(() => writer[Symbol.asyncDispose](), { timers: this.#options.timers, timeoutMs: STOP_GRACE_MS })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writer?.[Symbol.asyncDispose]()
    this.#cache[Symbol.dispose]()
  }
}

function chunkId(key: string, number: number): string {
  return `${number} ${key}`
}
