/**
 * Reads the records of one partition from the object store, by offset and by timestamp. remote-log.ts tracks which
 * segments contain them.
 */
import { hasFailed } from '@ottla/base/objects'
import { batchMaxTimestamp, endOffsetOf } from '@ottla/protocol/records'
import {
  findLargestTimestamp,
  findTimestamp,
  isNewer,
  type ReadLease,
  type ReadRequest,
  RemoteLogError,
  type TimestampOffset,
} from '@ottla/storage'
import { type OpenedSegment, type RemoteSegment, segmentFrom } from '@ottla/storage/remote'
import { type Downloaded, DownloadSource, type Wanted } from './remote-downloads.ts'
import { nameOf, type RemoteErrors } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { RemoteReads, TieredPartition } from './remote-records.ts'
import type { RemoteTraffic } from './remote-stats.ts'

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
  readonly #downloads: DownloadSource
  /** Caches the record with the largest timestamp in each segment that was searched for it. */
  readonly #newestRecords = new WeakMap<RemoteSegment, { startOffset: number; found: TimestampOffset | null }>()

  /** The last segment whose object was missing on a read. */
  #missing: { readonly segment: RemoteSegment; readonly error: RemoteLogError } | null = null

  constructor(host: ReaderHost) {
    this.#host = host
    this.#partition = host.partition
    this.#parts = host.parts
    this.#downloads = new DownloadSource(host.partition, {
      downloads: host.parts.downloads,
      load: (wanted) => this.#download(wanted, 0),
      hasMore: (offset) => offset < host.partition.log.logStartOffset,
      quota: host.parts.fetchQuota,
    })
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

  read(request: ReadRequest): ReadLease | Promise<ReadLease> {
    return this.#downloads.read(request)
  }

  /**
   * Downloads the records of references to deleted objects. Returns null if no merged segment has the records either. A
   * follower may have to reload the manifest, because the leader keeps uploading.
   */
  async downloadCopy(wanted: Wanted): Promise<Downloaded | null> {
    for (const ageMsMax of [Number.POSITIVE_INFINITY, 0]) {
      const copiedEnd =
        (await this.#host.errors.translated(() => this.#host.readable({ ageMsMax }))).at(-1)?.endOffset ?? 0
      if (wanted.offset >= copiedEnd) continue
      this.#parts.probes?.reach('diskless.merged-copy-read')
      return await this.#download(wanted, copiedEnd)
    }
    return null
  }

  /** Downloads from uploaded segments up to `copiedEnd`, even if the local log starts earlier. */
  async #download(wanted: Wanted, copiedEnd: number): Promise<Downloaded> {
    const { traffic, errors } = this.#host
    this.#parts.probes?.reach('remote.fetch')
    traffic.fetches.add()
    try {
      const downloaded = await errors.translated(() => this.#downloadFirst(wanted, copiedEnd))
      traffic.fetchedBytes.add(downloaded.records?.length ?? 0)
      return downloaded
    } catch (error) {
      traffic.failedFetches.add()
      throw error
    }
  }

  async #downloadFirst(wanted: Wanted, copiedEnd: number): Promise<Downloaded> {
    const { offset } = wanted
    const segment = await this.#segmentFrom(offset)
    const ownStart = Math.max(copiedEnd, this.#partition.log.logStartOffset)
    const from = Math.max(offset, Math.min(segment?.startOffset ?? ownStart, ownStart))
    // Offsets may be absent from both tiers only if they were deleted.
    if (from > Math.max(offset, this.#partition.logStartOffset)) throw this.#notListed({ offset, from })
    if (segment === undefined || from >= ownStart) return { records: null, endOffset: from }
    try {
      const opened = await this.#open(segment)
      const records = await opened.download({ ...wanted, offset: from, maxOffset: segment.endOffset })
      if (this.#missing?.segment.name === segment.name) this.#missing = null
      if (records === null) return { records, endOffset: segment.endOffset }
      const endOffset = endOffsetOf(records)
      const aborted = wanted.needsAborted ? await opened.abortedTransactions({ from, to: endOffset }) : undefined
      return { records, endOffset, aborted }
    } catch (error) {
      if (!hasFailed(error, 'absent') || !this.#isNeeded(segment)) throw error
      this.#missing = { segment, error: this.#host.errors.missing(segment, this.#host.keyOf(segment.name)) }
      throw this.#missing.error
    }
  }

  /**
   * Returns the error for an offset that the manifest does not list. Only the leader reports a gap, because a follower
   * may not have learned of a deletion yet.
   */
  #notListed({ offset, from }: { readonly offset: number; readonly from: number }): RemoteLogError {
    if (this.#partition.isLeader) return this.#host.errors.gap({ firstOffset: offset, endOffset: from })
    this.#host.forgetManifest()
    return new RemoteLogError(`The manifest of "${nameOf(this.#partition)}" does not list offset ${offset}`)
  }

  /**
   * The first segment with records at or after `offset`. A follower may have to reload the manifest, because the leader
   * keeps uploading.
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

  /**
   * Returns the gap that ends at `from`, if any. A search that ends right after a gap has probably skipped the record
   * that it wanted.
   */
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
   * Returns the newest of the segment's valid records. An unclean election or DeleteRecords may have removed the record
   * that the manifest describes, and the search then reads all batch headers, so its result is cached.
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
