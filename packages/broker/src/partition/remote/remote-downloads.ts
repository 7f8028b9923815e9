/**
 * Owns the records that one broker downloads for its readers, from the first request until they have been served. A
 * read never waits for the object store: it queues a download, returns `pending`, and the partition wakes its listeners
 * when the download has ended.
 *
 * Downloads start in FIFO order, within one memory budget. A result that has not been served is evicted only after it
 * has been waiting for `WAIT_MS_MAX`, and only for a download that has been requested for just as long. However slow
 * the store is, and however many partitions are read, a reader that keeps fetching therefore receives each download.
 * The budget is divided among the readers, and what a reader's share leaves beyond its request is read ahead.
 */
import { freeBuffer } from '@ottla/base'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { batchBaseOffset, batchesIn, batchLastOffset, endOffsetOf } from '@ottla/protocol/records'
import {
  type AbortedTransaction,
  type BlockPool,
  LARGE_BLOCK_BYTES,
  noRecords,
  type ReadLease,
  type ReadRequest,
  RemoteLogError,
  SMALL_BLOCK_BYTES,
} from '@ottla/storage'
import { CACHED_MS_MAX, CHUNK_BYTES } from '@ottla/storage/remote'
import type { ReplicationQuota } from '../throttle/replication-quota.ts'

/** The size of a download for a sequential reader, if its share of the budget permits. */
const SEQUENTIAL_BYTES_MAX = 4 * LARGE_BLOCK_BYTES
/** The maximum number of downloads in all states. Further reads are pending, and are queued when they are repeated. */
const DOWNLOADS_MAX = 2000
const WAIT_MS_MAX = 5000
/** A result that no reader has asked for in this time is evicted as readily as one that was served. */
const IDLE_MS_MAX = 30_000
/**
 * The interval at which pending reads are woken. A queued download is dropped if its reader misses `MISSED_POLLS_MAX`
 * of them.
 */
const POLL_INTERVAL_MS = 1000
const MISSED_POLLS_MAX = 2

export interface Wanted {
  readonly offset: number
  /** The approximate size of the download. It includes the first batch in any case. */
  readonly bytes: number
  readonly needsAborted: boolean
}

export interface Downloaded {
  /** Whole batches in memory that nothing else uses. Null if there is none below `endOffset`. */
  readonly records: Buffer | null
  readonly endOffset: number
  readonly aborted?: readonly AbortedTransaction[] | undefined
}

type State =
  | { readonly kind: 'queued' | 'running' }
  | { readonly kind: 'done'; readonly result: Downloaded }
  | { readonly kind: 'failed'; readonly error: unknown }

interface Download extends Omit<Wanted, 'bytes'> {
  readonly source: DownloadSource
  /** See `DownloadSource.version`. */
  readonly version: string
  readonly maxBytes: number
  /** Whether any of its readers is exempt from the quota. */
  exceedsQuota: boolean
  /** Whether the download continues an earlier one. */
  readonly isSequential: boolean
  state: State
  /** When the state last changed. */
  sinceMs: number
  /** When a reader last asked for the download. Null while it is only read ahead. */
  requestedMs: number | null
  /** The bytes that are charged to the budget. */
  bytes: number
  isServed: boolean
}

interface SourcePartition {
  readonly leaderEpoch: number
  readonly log: { readonly truncations: number }
  readonly waiters: { wake(): void }
}

export interface DownloadSourceOptions {
  readonly downloads: RemoteDownloads
  readonly load: (wanted: Wanted) => Promise<Downloaded>
  /** Whether there are records to read ahead at this offset. */
  readonly hasMore: (offset: number) => boolean
  readonly quota: ReplicationQuota | null
}

/** The downloads of one partition from one kind of object. */
export class DownloadSource {
  readonly partition: SourcePartition
  readonly options: DownloadSourceOptions
  readonly downloads = new Set<Download>()

  constructor(partition: SourcePartition, options: DownloadSourceOptions) {
    this.partition = partition
    this.options = options
  }

  /**
   * A download is valid only in the version in which it was queued, because the same offsets may have other records
   * afterwards.
   */
  get version(): string {
    return `${this.partition.leaderEpoch} ${this.partition.log.truncations}`
  }

  has(request: ReadRequest): boolean {
    return this.find(request) !== undefined
  }

  /**
   * Like `Log.read`, but returns `pending` until the records are downloaded. Waits only for memory. Throws the error of
   * the download.
   */
  read(request: ReadRequest): ReadLease | Promise<ReadLease> {
    return this.options.downloads.read(this, request)
  }

  find({ offset, needsAborted }: Pick<ReadRequest, 'offset' | 'needsAborted'>): Download | undefined {
    if (this.downloads.size === 0) return undefined
    const { version } = this
    const matching = [...this.downloads].filter(
      (one) =>
        one.version === version &&
        (one.needsAborted || needsAborted !== true) &&
        (one.offset === offset || (one.offset < offset && offset < endOf(one))),
    )
    return matching.find(({ state }) => state.kind === 'done') ?? matching[0]
  }
}

export interface RemoteDownloadsOptions extends WithProbes {
  readonly clock: Clock
  readonly timers: Timers
  /**
   * The response memory. Each read copies its records there, so a client that does not read its socket holds no
   * download.
   */
  readonly readBlocks: BlockPool
  readonly bytesMax: number
  /** `remote.log.reader.threads` */
  readonly readsMax: () => number
  /** `remote.fetch.max.wait.ms` */
  readonly fetchWaitMs: () => number
}

export class RemoteDownloads implements Disposable {
  readonly #options: RemoteDownloadsOptions
  readonly #bytesMax: number
  /** In the order in which they were queued. */
  readonly #all = new Set<Download>()
  /** The sources whose reads were not queued, because of `DOWNLOADS_MAX`. */
  readonly #rejected = new Set<DownloadSource>()
  #bytes = 0
  #running = 0
  /** One reader's share of the budget for each of its two downloads: the one that it reads, and the next. */
  #shareBytes = 0
  #isScheduled = false
  #timer: Timer | null = null
  #isOver = false

  constructor(options: RemoteDownloadsOptions) {
    this.#options = options
    this.#bytesMax = Math.max(options.bytesMax, 2 * LARGE_BLOCK_BYTES)
  }

  /** See `DownloadSource.read`. */
  read(source: DownloadSource, request: ReadRequest): ReadLease | Promise<ReadLease> {
    if (this.#isOver) throw new RemoteLogError('Cannot read from the object store: the broker is shutting down')
    if (request.offset >= request.maxOffset) return noRecords('end')
    const nowMs = this.#options.clock.monotonicMs()
    for (const one of source.downloads) if (isExpired(one, nowMs)) this.#drop(one)
    const download = source.find(request) ?? this.#queue(source, request)
    if (download === null) return noRecords('pending')
    download.requestedMs = nowMs
    download.exceedsQuota ||= request.exceedsQuota === true
    const { state } = download
    if (state.kind === 'queued') this.#schedule()
    if (state.kind !== 'done' && state.kind !== 'failed') return noRecords('pending')
    const isFinal = state.kind === 'done' && state.result.endOffset > download.offset
    // All readers that were woken in this turn get this outcome. Later reads try again.
    if (!isFinal) this.#options.timers.soon(() => this.#drop(download))
    if (state.kind === 'failed') throw state.error
    if (state.result.records !== null) return this.#serve(download, state.result, request)
    return { ...noRecords('moved'), nextOffset: state.result.endOffset }
  }

  #serve(download: Download, result: Downloaded, request: ReadRequest): ReadLease | Promise<ReadLease> {
    const { readBlocks } = this.#options
    const batches = selectBatches(result.records!, request)
    if (batches === null) return noRecords('end')
    const copyInto = (block: Buffer | null): ReadLease | Promise<ReadLease> => {
      if (block === null) return noRecords('skipped')
      const release = (): void => readBlocks.giveBlock(block)
      // The download may have been evicted during the wait for memory.
      if (!this.#all.has(download)) {
        release()
        return this.read(download.source, request)
      }
      const [bytes, to] = [batches.copy(block), endOffsetOf(batches)]
      const aborted = result.aborted?.filter((one) => one.lastOffset >= request.offset && one.firstOffset < to)
      const served = (endOffset: number): void => this.#served(download, endOffset)
      return { kind: 'records', parts: [block.subarray(0, bytes)], bytes, isCounted: true, aborted, served, release }
    }
    const block = readBlocks.takeBlock(batches.length, request.whenFull ?? 'exceed')
    return block instanceof Promise ? block.then(copyInto) : copyInto(block)
  }

  #served(download: Download, endOffset: number): void {
    if (!this.#all.has(download)) return
    const { source, needsAborted, maxBytes } = download
    const next = { offset: endOf(download), needsAborted, maxBytes }
    const readsAhead = download.isSequential && this.#shareBytes >= LARGE_BLOCK_BYTES
    if (readsAhead && source.options.hasMore(next.offset) && source.find(next) === undefined) this.#queue(source, next)
    download.isServed ||= endOffset >= next.offset
    this.#schedule()
  }

  #queue(source: DownloadSource, request: Omit<ReadRequest, 'maxOffset' | 'minOneBatch'>): Download | null {
    const { offset, maxBytes, needsAborted = false } = request
    const isSequential = [...source.downloads].some((one) => one.state.kind === 'done' && endOf(one) === offset)
    this.#schedule()
    if (this.#all.size >= DOWNLOADS_MAX && !this.#evictOne({ mayBeUnserved: true })) {
      this.#rejected.add(source)
      return null
    }
    const download: Download = {
      source,
      version: source.version,
      offset,
      maxBytes,
      needsAborted,
      isSequential,
      exceedsQuota: false,
      state: { kind: 'queued' },
      sinceMs: this.#options.clock.monotonicMs(),
      requestedMs: null,
      bytes: 0,
      isServed: false,
    }
    this.#all.add(download)
    source.downloads.add(download)
    return download
  }

  /** Downloads start after the current fetch has read all its partitions, so that the number of readers is known. */
  #schedule(): void {
    if (this.#isScheduled || this.#isOver) return
    this.#isScheduled = true
    this.#options.timers.soon(() => {
      this.#isScheduled = false
      this.#startNext()
    })
    this.#timer ??= this.#options.timers.after(POLL_INTERVAL_MS, () => this.#poll())
  }

  #poll(): void {
    this.#timer = null
    const nowMs = this.#options.clock.monotonicMs()
    const waiting = new Set(this.#rejected)
    this.#rejected.clear()
    for (const one of this.#all) {
      if (isPending(one) && one.requestedMs !== null) waiting.add(one.source)
      if (isExpired(one, nowMs)) this.#drop(one)
    }
    if (this.#all.size > 0) this.#schedule()
    for (const { partition } of waiting) partition.waiters.wake()
  }

  #startNext(): void {
    const { clock, readsMax, probes } = this.#options
    const nowMs = clock.monotonicMs()
    const all = [...this.#all]
    const readers = all.filter(({ isServed, requestedMs }) => !isServed && requestedMs !== null).length
    const sources = new Set(all.filter(({ isServed }) => !isServed).map(({ source }) => source)).size
    this.#shareBytes = Math.floor(this.#bytesMax / 2 / Math.max(1, readers, sources))
    for (const download of all) {
      if (this.#running >= readsMax()) return
      if (download.state.kind !== 'queued') continue
      const quota = download.exceedsQuota ? null : download.source.options.quota
      const quotaBytes = quota?.availableBytes(nowMs) ?? Infinity
      if (quotaBytes <= 0 || (quota !== null && probes?.buggify('remote.fetch-throttled'))) continue
      const bytes = Math.max(SMALL_BLOCK_BYTES, Math.min(this.#sizeOf(download), Math.floor(quotaBytes)))
      const mayBeUnserved = (download.requestedMs ?? 0) - download.sinceMs >= WAIT_MS_MAX
      while (this.#bytes + reserved(bytes) > this.#bytesMax) if (!this.#evictOne({ mayBeUnserved })) return
      void this.#run(download, bytes)
    }
  }

  /**
   * A reader takes its `maxBytes` at once, so only the bytes beyond that stay in memory, and are limited by its share.
   */
  #sizeOf({ maxBytes, isSequential }: Download): number {
    const aheadBytes = Math.min(this.#shareBytes, isSequential ? SEQUENTIAL_BYTES_MAX : LARGE_BLOCK_BYTES)
    return Math.max(aheadBytes, Math.min(maxBytes, LARGE_BLOCK_BYTES))
  }

  /** Evicts the oldest served result, or else one that its reader has abandoned. Returns false if there is none. */
  #evictOne({ mayBeUnserved }: { readonly mayBeUnserved: boolean }): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const isAbandoned = ({ sinceMs, requestedMs }: Download): boolean =>
      mayBeUnserved ? nowMs - sinceMs >= WAIT_MS_MAX : nowMs - Math.max(sinceMs, requestedMs ?? 0) >= IDLE_MS_MAX
    const victim =
      this.#all.values().find(({ isServed }) => isServed) ??
      this.#all.values().find((one) => !isPending(one) && isAbandoned(one))
    if (victim !== undefined) this.#drop(victim)
    return victim !== undefined
  }

  async #run(download: Download, bytes: number): Promise<void> {
    const { clock, timers, fetchWaitMs } = this.#options
    const { source, offset, needsAborted } = download
    const end = (state: State): void => {
      Object.assign(download, { state, sinceMs: clock.monotonicMs() })
      source.partition.waiters.wake()
    }
    // An error is delayed, because a client would otherwise retry without backoff. It must still reach the fetch that
    // is waiting.
    let failure: State | null = null
    let isErrorDue = false
    const backoff = timers.after(fetchWaitMs() / 2, () => {
      isErrorDue = true
      if (failure !== null) end(failure)
    })
    download.state = { kind: 'running' }
    this.#running++
    this.#charge(download, reserved(bytes))
    try {
      const result = await source.options.load({ offset, bytes, needsAborted })
      backoff.cancel()
      this.#charge(download, result.records?.length ?? 0)
      source.options.quota?.record(download.bytes, clock.monotonicMs())
      end({ kind: 'done', result })
    } catch (error) {
      this.#charge(download, 0)
      failure = { kind: 'failed', error }
      if (isErrorDue) end(failure)
    } finally {
      this.#running--
      this.#schedule()
    }
  }

  #charge(download: Download, bytes: number): void {
    this.#bytes += bytes - download.bytes
    download.bytes = bytes
  }

  #drop(download: Download): void {
    if (!this.#all.delete(download)) return
    const { source, state } = download
    source.downloads.delete(download)
    this.#charge(download, 0)
    if (state.kind === 'done' && state.result.records !== null) freeBuffer(state.result.records)
  }

  [Symbol.dispose](): void {
    this.#isOver = true
    this.#timer?.cancel()
    const waiting = new Set([...this.#rejected, ...[...this.#all].filter(isPending).map(({ source }) => source)])
    for (const one of this.#all) this.#drop(one)
    for (const { partition } of waiting) partition.waiters.wake()
  }
}

/** The memory for a running download. A small object is downloaded whole, however little was requested. */
function reserved(bytes: number): number {
  return Math.max(bytes, CHUNK_BYTES)
}

function isPending({ state }: Download): boolean {
  return state.kind === 'queued' || state.kind === 'running'
}

function isExpired(download: Download, nowMs: number): boolean {
  const { state, sinceMs, requestedMs } = download
  if (state.kind === 'queued') return nowMs - (requestedMs ?? sinceMs) > MISSED_POLLS_MAX * POLL_INTERVAL_MS
  if (state.kind === 'running') return false
  // An error must not outlast its cause.
  return nowMs - sinceMs >= (state.kind === 'failed' ? POLL_INTERVAL_MS : CACHED_MS_MAX)
}

/** The offset after the download's records. It equals the first offset until the download has succeeded. */
function endOf({ state, offset }: Download): number {
  return state.kind === 'done' ? state.result.endOffset : offset
}

/** Returns the batches within the request's limits, or null if there are none. */
export function selectBatches(
  records: Buffer,
  { offset, maxOffset, maxBytes, minOneBatch }: ReadRequest,
): Buffer | null {
  let start = 0
  let bytes = 0
  for (const batch of batchesIn(records)) {
    const fits = bytes + batch.length <= maxBytes || (bytes === 0 && minOneBatch)
    if (bytes === 0 && batchLastOffset(batch, 0) < offset) start += batch.length
    else if (fits && batchBaseOffset(batch, 0) < maxOffset) bytes += batch.length
    else break
  }
  return bytes === 0 ? null : records.subarray(start, start + bytes)
}
