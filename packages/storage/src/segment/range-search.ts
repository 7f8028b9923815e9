/**
 * Finds the batches that a read would return as a range of a segment file, by reading only headers, and only from the
 * page cache.
 *
 * The search handles only the ordinary case: consecutive offsets in the expected leader epoch, beginning with data. It
 * gives up on anything else, such as a gap, a damaged header, many tiny batches to check, or a page that is not in
 * memory. The caller then reads the bytes (segment-read.ts), which decides what is damage.
 */
import { DiskError, type DiskFile } from '@ottla/base/disk'
import type { FileSpan } from '@ottla/base/sending'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchRecordCount,
  batchSize,
  isControl,
  isTransactional,
} from '@ottla/protocol/records'
import type { ReadRequest } from '../read-lease.ts'
import { headerProblem } from './header-problem.ts'
import type { RangeBatches } from './range-reader.ts'

/** The headers of smaller batches are read together, and those of larger batches one by one. */
const SMALL_BATCH_BYTES = 4 * 1024
/**
 * A search reads at most this many headers, and one more for each `BYTES_PER_HEADER` that it has passed. All ranges of
 * a fetch are found in one event loop turn, and checking a full response of single records would take over 30 ms.
 */
const FIRST_HEADERS_MAX = 128
const BYTES_PER_HEADER = 512

export interface SearchedSegment {
  readonly baseOffset: number
  readonly writtenBytes: number
  readonly file: Pick<DiskFile, 'readSync'>
}

export interface RangeSearch {
  /** The position of a batch at or before the requested one. */
  readonly start: number
  /** The leader epoch of the requested offset. The request's `maxOffset` must not be beyond the end of this epoch. */
  readonly leaderEpoch: number
  readonly isCached: (span: FileSpan) => boolean
  /** The buffer into which headers are read. */
  readonly window: Buffer
}

type Limits = Pick<ReadRequest, 'offset' | 'maxOffset' | 'maxBytes' | 'minOneBatch'>

/** Returns null if the records must be read as bytes. */
export function findRange(segment: SearchedSegment, request: Limits, search: RangeSearch): RangeBatches | null {
  const headers = new CachedHeaders(segment, search, request.maxBytes)
  let position = search.start
  let header = headers.at(position)
  while (header !== null && header.lastOffset < request.offset) {
    position += header.bytes
    header = headers.at(position)
  }
  if (header?.baseOffset !== request.offset) return null
  const bytesMax = request.minOneBatch ? Math.max(request.maxBytes, header.bytes) : request.maxBytes
  const limit = Math.min(segment.writtenBytes, position + bytesMax)
  return walk(headers, request, { position, limit, leaderEpoch: search.leaderEpoch })
}

interface Walk {
  readonly position: number
  readonly limit: number
  readonly leaderEpoch: number
}

function walk(headers: CachedHeaders, request: Limits, { position, limit, leaderEpoch }: Walk): RangeBatches | null {
  let end = position
  let endOffset = request.offset
  let batchBytesMax = 0
  let hasData = false
  while (end < limit && endOffset < request.maxOffset) {
    const header = headers.at(end)
    if (header?.baseOffset !== endOffset || header.leaderEpoch !== leaderEpoch) return null
    if (!hasData && header.kind === 'other') return null
    if (end + header.bytes > limit) break
    hasData ||= header.kind === 'data'
    batchBytesMax = Math.max(batchBytesMax, header.bytes)
    end += header.bytes
    endOffset = header.lastOffset + 1
  }
  if (!hasData || !headers.areCachedUpTo(end)) return null
  return { position, length: end - position, baseOffset: request.offset, endOffset, leaderEpoch, batchBytesMax }
}

interface Header {
  readonly bytes: number
  readonly baseOffset: number
  readonly lastOffset: number
  readonly leaderEpoch: number
  /**
   * `other` is an empty batch or one of Ottla's own control records. Before the first data, these need the bytes: see
   * `forClients`, and the handling of emptied batches in a fetch.
   */
  readonly kind: 'data' | 'transaction marker' | 'other'
}

/** Reads headers at increasing positions, without waiting for the disk. */
class CachedHeaders {
  readonly #segment: SearchedSegment
  readonly #search: RangeSearch
  /** How many bytes one question to the page cache covers. */
  readonly #aheadBytes: number
  /** The bytes from the start of the search up to this position are in the page cache. */
  #cachedTo: number
  readonly #oneHeader: Buffer
  #windowFrom = 0
  #windowTo = 0
  #lastBatchBytes = Number.POSITIVE_INFINITY
  #count = 0

  constructor(segment: SearchedSegment, search: RangeSearch, maxBytes: number) {
    this.#segment = segment
    this.#search = search
    this.#aheadBytes = maxBytes + search.window.length
    this.#cachedTo = search.start
    this.#oneHeader = search.window.subarray(0, BATCH_OVERHEAD)
  }

  /** Returns null if the header is not in memory, cannot be read, is invalid, or is one too many. */
  at(position: number): Header | null {
    if (++this.#count > FIRST_HEADERS_MAX + (position - this.#search.start) / BYTES_PER_HEADER) return null
    if (position + BATCH_OVERHEAD > this.#windowTo && !this.#read(position)) return null
    const [{ window }, at] = [this.#search, position - this.#windowFrom]
    if (headerProblem(window, at, this.#segment) !== null) return null
    this.#lastBatchBytes = batchSize(window, at)
    return {
      bytes: this.#lastBatchBytes,
      baseOffset: batchBaseOffset(window, at),
      lastOffset: batchLastOffset(window, at),
      leaderEpoch: batchLeaderEpoch(window, at),
      kind: kindOf(window, at),
    }
  }

  areCachedUpTo(end: number): boolean {
    if (end <= this.#cachedTo) return true
    const position = this.#cachedTo
    const to = Math.min(this.#segment.writtenBytes, Math.max(end, position + this.#aheadBytes))
    if (to < end || !this.#search.isCached({ position, length: to - position })) return false
    this.#cachedTo = to
    return true
  }

  #read(position: number): boolean {
    if (!this.areCachedUpTo(position + BATCH_OVERHEAD)) return false
    const isSmall = this.#lastBatchBytes < SMALL_BATCH_BYTES
    const into = isSmall ? this.#search.window.subarray(0, this.#cachedTo - position) : this.#oneHeader
    try {
      this.#windowFrom = position
      this.#windowTo = position + this.#segment.file.readSync(into, position)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
    return position + BATCH_OVERHEAD <= this.#windowTo
  }
}

function kindOf(buffer: Buffer, at: number): Header['kind'] {
  const attributes = batchAttributes(buffer, at)
  if (isControl(attributes)) return isTransactional(attributes) ? 'transaction marker' : 'other'
  return batchRecordCount(buffer, at) > 0 ? 'data' : 'other'
}
