/**
 * Reads the records of one partition from the object store, by offset and by timestamp. remote-log.ts tracks which segments contain them.
 */
import { hasFailed } from '@ottla/base/objects'
import { batchMaxTimestamp } from '@ottla/protocol/records'
import {
  type AbortedTransaction,
  EMPTY_LEASE,
  findLargestTimestamp,
  findTimestamp,
  isNewer,
  type Log,
  type ReadLease,
  type ReadRequest,
  RemoteLogError,
  readSegment,
  THROTTLED_LEASE,
  type TimestampOffset,
} from '@ottla/storage'
import { type OpenedSegment, type RemoteSegment, segmentFrom } from '@ottla/storage/remote'
import { nameOf, type RemoteErrors } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { RemoteReads, TieredPartition } from './remote-records.ts'
import type { RemoteTraffic } from './remote-stats.ts'
import { leaseOf } from './slow-reads.ts'
import { LateReadError, RETRY_WAIT_MS_MAX, TimedReads } from './timed-reads.ts'

/** The maximum age of a follower's cached manifest. */
export const FOLLOWER_AGE_MS_MAX = 5000

type ListSegments = (options?: { readonly ageMsMax?: number }) => Promise<readonly RemoteSegment[]>

/** See `RemoteLog`. */
export interface ReaderHost {
  readonly partition: TieredPartition
  readonly parts: RemoteParts
  readonly traffic: RemoteTraffic
  readonly errors: RemoteErrors
  readonly knownSegments: readonly RemoteSegment[] | null
  readonly segments: ListSegments
  readonly readable: ListSegments
  keyOf(name: string): string
  forgetManifest(): void
}

export class RemoteReader implements RemoteReads {
  readonly #host: ReaderHost
  readonly #partition: TieredPartition
  readonly #parts: RemoteParts
  readonly #timed: TimedReads
  readonly #timedAborted: TimedReads
  readonly #readOwn: Log['read']
  /** Caches the record with the largest timestamp in each segment that was searched for it. */
  readonly #newestRecords = new WeakMap<RemoteSegment, { startOffset: number; found: TimestampOffset | null }>()

  /** The last segment whose object was missing on a read. */
  #missing: { readonly segment: RemoteSegment; readonly error: RemoteLogError } | null = null

  /** `readOwn` is like `Log.read`, but resolves diskless references to their records. */
  constructor(host: ReaderHost, { readOwn }: { readonly readOwn: Log['read'] }) {
    this.#host = host
    this.#partition = host.partition
    this.#parts = host.parts
    this.#timed = new TimedReads(host.parts)
    this.#timedAborted = new TimedReads(host.parts)
    this.#readOwn = readOwn
  }

  /** See `RemoteReads`. */
  get missing(): RemoteReads['missing'] {
    if (this.#missing === null || !this.#isNeeded(this.#missing.segment)) return null
    const { segment, error } = this.#missing
    return { offsets: segment.endOffset - Math.max(segment.startOffset, this.#partition.logStartOffset), error }
  }

  /** Whether consumers may still need the segment. Only the leader can confirm that retention has not deleted it. */
  #isNeeded({ name, endOffset }: RemoteSegment): boolean {
    const { isLeader, logStartOffset } = this.#partition
    const listed = segmentFrom(this.#host.knownSegments ?? [], endOffset - 1)
    return isLeader && endOffset > logStartOffset && listed?.name === name
  }

  /**
   * Like `read`, for references to deleted objects. Returns null if no merged segment has the records either. A follower may have to reload
   * the manifest, because the leader keeps uploading.
   */
  async readCopy(request: ReadRequest): Promise<ReadLease | null> {
    for (const ageMsMax of [Number.POSITIVE_INFINITY, 0]) {
      const copiedEnd =
        (await this.#host.errors.translated(() => this.#host.readable({ ageMsMax }))).at(-1)?.endOffset ?? 0
      if (request.offset >= copiedEnd) continue
      this.#parts.probes?.reach('diskless.merged-copy-read')
      return await this.read(request, copiedEnd)
    }
    return null
  }

  /** Reads from uploaded segments up to `copiedEnd`, even if the local log starts earlier. */
  async read(request: ReadRequest, copiedEnd = 0): Promise<ReadLease> {
    const { clock, fetchQuota, probes } = this.#parts
    // If the quota is exhausted, return no records. The consumer then fetches again.
    const isThrottled = request.exceedsQuota !== true && fetchQuota.availableBytes(clock.monotonicMs()) <= 0
    if (isThrottled || probes?.buggify('remote.fetch-throttled')) return THROTTLED_LEASE
    probes?.reach('remote.fetch')
    this.#host.traffic.fetches.add()
    const lease = await this.#timed.run(request.offset, () => {
      const reading = this.#host.errors.translated(() => this.#read(request, copiedEnd))
      reading.catch(() => this.#host.traffic.failedFetches.add())
      return reading
    })
    this.#host.traffic.fetchedBytes.add(lease.bytes)
    if (lease.bytes === 0) return lease
    fetchQuota.record(lease.bytes, clock.monotonicMs())
    lease.isCostly = true
    return lease
  }

  isFailing(offset: number): boolean {
    return this.#timed.isFailing(offset)
  }

  async #read(request: ReadRequest, copiedEnd: number): Promise<ReadLease> {
    const { log } = this.#partition
    for (let { offset } = request; ; ) {
      const ownStart = Math.max(copiedEnd, log.logStartOffset)
      const segment = offset < ownStart ? await this.#segmentFrom(offset) : undefined
      // Retention or a truncation may have changed the log meanwhile.
      if (ownStart !== Math.max(copiedEnd, log.logStartOffset)) continue
      const from = Math.max(offset, Math.min(segment?.startOffset ?? ownStart, ownStart))
      // Offsets may be absent from both tiers only if they were deleted.
      if (from > Math.max(offset, this.#partition.logStartOffset)) throw this.#notListed({ offset, from })
      if (segment === undefined || from >= ownStart) {
        return from > log.logEndOffset ? EMPTY_LEASE : await this.#readOwn({ ...request, offset: from })
      }
      const maxOffset = Math.min(request.maxOffset, segment.endOffset)
      if (from >= request.maxOffset) return EMPTY_LEASE
      const lease = await this.#readFrom(segment, { ...request, offset: from, maxOffset })
      const isPast = lease === null || (lease === EMPTY_LEASE && request.minOneBatch)
      if (!isPast) return lease
      offset = segment.endOffset
    }
  }

  async #readFrom(segment: RemoteSegment, request: ReadRequest): Promise<ReadLease | null> {
    const cached = this.#parts.slowReads.read(this.#host.keyOf(segment.name), request)
    if (cached !== null) return cached
    try {
      const lease = await this.#download(segment, request)
      if (this.#missing?.segment.name === segment.name) this.#missing = null
      return lease
    } catch (error) {
      if (!hasFailed(error, 'absent') || !this.#isNeeded(segment)) throw error
      this.#missing = { segment, error: this.#host.errors.missing(segment, this.#host.keyOf(segment.name)) }
      throw this.#missing.error
    }
  }

  /** Caches the result if even a retry would time out before it could download the records again. */
  async #download(segment: RemoteSegment, request: ReadRequest): Promise<ReadLease | null> {
    const { clock, fetchWaitMs, readBlocks, slowReads } = this.#parts
    const deadlineMs = clock.monotonicMs() + Math.max(fetchWaitMs(), RETRY_WAIT_MS_MAX)
    const opened = await this.#open(segment)
    const lease = await readSegment(opened, request, readBlocks)
    if (lease === null || lease.bytes === 0 || clock.monotonicMs() < deadlineMs) return lease
    const result = slowReads.add(this.#host.keyOf(segment.name), { from: request.offset, lease })
    if (result === null) return lease
    lease.release()
    // A read_committed fetch needs both at once. After an error, it reads the aborted transactions itself.
    result.aborted = await opened.abortedTransactions(result).catch(() => null)
    return leaseOf(result.records, request)
  }

  /**
   * Returns the error for an offset that the manifest does not list. Only the leader reports a gap, because a follower may not have learned
   * of a deletion yet.
   */
  #notListed({ offset, from }: { readonly offset: number; readonly from: number }): RemoteLogError {
    if (this.#partition.isLeader) return this.#host.errors.gap({ firstOffset: offset, endOffset: from })
    this.#host.forgetManifest()
    return new RemoteLogError(`The manifest of "${nameOf(this.#partition)}" does not list offset ${offset}`)
  }

  /**
   * The first segment with records at or after `offset`. A follower may have to reload the manifest, because the leader keeps uploading.
   */
  async #segmentFrom(offset: number): Promise<RemoteSegment | undefined> {
    const known = segmentFrom(await this.#host.readable(), offset)
    if (known !== undefined || this.#partition.isLeader) return known
    return segmentFrom(await this.#host.segments({ ageMsMax: 0 }), offset)
  }

  async #open(segment: RemoteSegment): Promise<OpenedSegment> {
    try {
      return await this.#parts.opened.open(this.#host.keyOf(segment.name), segment)
    } catch (error) {
      // Retention on the leader may have deleted the segment. This follower will then receive the new start offset.
      if (hasFailed(error, 'absent') && !this.#partition.isLeader) this.#host.forgetManifest()
      throw error
    }
  }

  /** Rejects with LateReadError if the store is too slow, because the caller holds response memory while it waits. */
  async abortedTransactions(from: number, to: number): Promise<AbortedTransaction[] | null> {
    const read = async () => ({ aborted: await this.#abortedTransactions(from, to), release: () => {} })
    const result = await this.#timedAborted.run(from, read)
    if ('aborted' in result) return result.aborted
    throw new LateReadError(`Timed out reading the aborted transactions of "${nameOf(this.#partition)}"`)
  }

  /** The records of one read may span several objects and the log, because batches that compaction has emptied are skipped. */
  #abortedTransactions(from: number, to: number): Promise<AbortedTransaction[] | null> {
    return this.#host.errors.translated(async () => {
      const found = new Map<string, AbortedTransaction>()
      const add = (some: readonly AbortedTransaction[]): void => {
        for (const one of some) found.set(`${one.producerId} ${one.firstOffset}`, one)
      }
      for (let offset = from; offset < to; ) {
        const { log } = this.#partition
        const segment = offset < log.logStartOffset ? await this.#segmentFrom(offset) : undefined
        // The leader may have deleted the segment since the read, before this follower has received the new start offset.
        const next = Math.min(segment?.startOffset ?? Infinity, log.logStartOffset)
        if (next > Math.max(offset, this.#partition.logStartOffset)) throw this.#notListed({ offset, from: next })
        if (segment === undefined || segment.startOffset >= to) {
          const own =
            to <= log.logStartOffset ? [] : await log.abortedTransactions(Math.max(offset, log.logStartOffset), to)
          if (own === null) return null
          add(own)
          break
        }
        const range = { from: offset, to }
        const cached = this.#parts.slowReads.abortedTransactions(this.#host.keyOf(segment.name), range)
        add(cached ?? (await (await this.#open(segment)).abortedTransactions(range)))
        offset = segment.endOffset
      }
      return [...found.values()]
    })
  }

  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null> {
    return this.#host.errors.translated(async () => {
      for (const segment of await this.#onlyRemote()) {
        if (segment.maxTimestamp < timestamp) continue
        const startOffset = Math.max(segment.startOffset, this.#partition.logStartOffset)
        const found = await findTimestamp(await this.#open(segment), {
          timestamp,
          startOffset,
          decoder: this.#partition.log.decoder,
        })
        if (found === null || found.offset >= segment.endOffset) continue
        const gap = await this.#gapBefore(found.offset)
        if (gap !== null) throw this.#notListed(gap)
        return found
      }
      const gap = await this.#gapBefore(this.#partition.log.logStartOffset)
      if (gap !== null && !(await this.#logStartsBefore(timestamp))) throw this.#notListed(gap)
      return null
    })
  }

  /** Returns the gap that ends at `from`, if any. A search that ends right after a gap has probably skipped the record that it wanted. */
  async #gapBefore(from: number): Promise<{ readonly offset: number; readonly from: number } | null> {
    const previous = (await this.#host.readable()).findLast(({ startOffset }) => startOffset < from)
    const offset = Math.max(previous?.endOffset ?? 0, this.#partition.logStartOffset)
    return offset < from ? { offset, from } : null
  }

  /** Whether the first batch of the local log is older than the timestamp. */
  async #logStartsBefore(timestamp: number): Promise<boolean> {
    const { log } = this.#partition
    const lease = await log.read({ offset: log.logStartOffset, maxOffset: Infinity, maxBytes: 1, minOneBatch: true })
    const isOlder = lease.bytes > 0 && batchMaxTimestamp(lease.parts[0]!, 0) < timestamp
    lease.release()
    return isOlder
  }

  maxTimestampOffset(): Promise<TimestampOffset | null> {
    return this.#host.errors.translated(async () => {
      let newest: TimestampOffset | null = null
      const newestFirst = (await this.#onlyRemote()).toSorted((left, right) => right.maxTimestamp - left.maxTimestamp)
      for (const segment of newestFirst) {
        if (segment.maxTimestamp < (newest?.timestamp ?? 0)) break
        const found = await this.#newestIn(segment)
        if (found !== null && isNewer(found, newest)) newest = found
      }
      return newest
    })
  }

  /**
   * Returns the newest of the segment's valid records. An unclean election or DeleteRecords may have removed the record that the manifest
   * describes, and the search then reads all batch headers, so its result is cached.
   */
  async #newestIn(segment: RemoteSegment): Promise<TimestampOffset | null> {
    const { log, logStartOffset } = this.#partition
    const startOffset = Math.max(segment.startOffset, logStartOffset)
    const known = this.#newestRecords.get(segment)
    if (known?.startOffset === startOffset) return known.found
    const { endOffset, maxTimestamp: timestampMax } = segment
    const found = await findLargestTimestamp(await this.#open(segment), {
      startOffset,
      endOffset,
      timestampMax,
      decoder: log.decoder,
    })
    this.#newestRecords.set(segment, { startOffset, found })
    return found
  }

  /** The segments with records that the local log does not have. */
  async #onlyRemote(): Promise<readonly RemoteSegment[]> {
    const { log, isLeader, logStartOffset } = this.#partition
    const segments = await this.#host.readable(isLeader ? {} : { ageMsMax: FOLLOWER_AGE_MS_MAX })
    return segments.filter((one) => one.startOffset < log.logStartOffset && one.endOffset > logStartOffset)
  }
}
