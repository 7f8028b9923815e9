/**
 * Holds the newest batches of one log in memory, whether or not they have been written to the file. Consumers and
 * followers that are caught up read from here, without copying.
 *
 * The chunks hold one contiguous run of batches, up to the end of the log. Batches that compaction has replaced in the
 * files are no longer served: `startOffset` is the first offset that is read from here. A tail without chunks uses
 * almost no memory. The first chunk is small, and each further chunk is twice as large as its predecessor.
 *
 * Once a log has grown by more than `UNREAD_BYTES_MAX` without a read, it keeps only two chunks. Its appends then reuse
 * memory that is still in the CPU's cache, and do not evict the tails that have readers.
 */
import { assert } from '@ottla/base'
import { batchLastOffset, batchLeaderEpoch } from '@ottla/protocol/records'
import { noRecords, type ReadLease, type ReadRequest } from '../read-lease.ts'
import { type BudgetedTail, CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, type TailBudget, type TailChunk } from './tail-budget.ts'

/**
 * A reader that keeps up fetches before its log has grown by this much. One that lags is served from the page cache.
 */
const UNREAD_BYTES_MAX = 8 * 1024 * 1024

export class Tail implements BudgetedTail {
  older: BudgetedTail | null = null
  newer: BudgetedTail | null = null
  recent = false
  readonly #budget: TailBudget
  #chunks: TailChunk[] = []
  #nextChunkBytes = CHUNK_BYTES_MIN
  /**
   * Below this offset, the batches have been replaced by compacted segments on disk. The first chunk may have batches
   * both below and above this offset.
   */
  #compactedBelow = 0
  /** The size of the chunks that were added since the log was last read. */
  #unreadBytes = 0

  constructor(budget: TailBudget) {
    this.#budget = budget
  }

  /** The first offset that is served from memory; Infinity if there is none. */
  get startOffset(): number {
    const first = this.#chunks[0]
    if (first === undefined || first.batchCount === 0) return Number.POSITIVE_INFINITY
    return Math.max(first.baseOffsets[0]!, this.#compactedBelow)
  }

  /**
   * Returns the chunk that has space for a batch of `bytes`. The caller copies the batch to its `usedBytes` position
   * and publishes it.
   */
  chunkFor(bytes: number): TailChunk {
    this.recent = true
    const last = this.#chunks.at(-1)
    if (last !== undefined && last.buffer.length - last.usedBytes >= bytes) return last
    if (last !== undefined && last.buffer.length >= CHUNK_BYTES_MAX) this.#evictIfUnread()
    this.#budget.touch(this)
    const chunk = this.#budget.take(Math.max(bytes, this.#nextChunkBytes))
    // Touch the tail again, because `take` may have evicted its last chunk and removed it from the LRU list.
    this.#budget.touch(this)
    this.#nextChunkBytes = Math.min(this.#nextChunkBytes * 2, CHUNK_BYTES_MAX)
    this.#chunks.push(chunk)
    this.#unreadBytes += chunk.buffer.length
    return chunk
  }

  /** Records that the log has a reader, whether or not the tail holds the records that it reads. */
  noteReader(): void {
    this.#unreadBytes = 0
  }

  #evictIfUnread(): void {
    let mayEvict = this.#unreadBytes > Math.min(UNREAD_BYTES_MAX, this.#budget.bytesMax)
    while (mayEvict && this.#chunks.length > 1) mayEvict = this.evictOldest()
  }

  /**
   * Reads complete batches starting with the batch that contains `request.offset`, which must not be below
   * `startOffset`. Returns null if readers have reached their limit on tail memory.
   */
  read(request: ReadRequest): ReadLease | null {
    const { offset, maxOffset, maxBytes } = request
    assert(offset >= this.startOffset, 'The tail must contain the requested offset')
    this.recent = true
    this.#budget.touch(this)
    let index = this.#chunkOf(offset)
    let batch = batchHolding(this.#chunks[index]!, offset)
    if (batch === this.#chunks[index]!.batchCount) {
      index++
      batch = 0
    }
    const lease = new TailLease(this.#budget)
    let bytesLeft = maxBytes
    for (; index < this.#chunks.length; index++, batch = 0) {
      const chunk = this.#chunks[index]!
      const from = chunk.positions[batch]!
      let end = endOfBatches(chunk, { from: batch, maxOffset, maxBytes: bytesLeft })
      if (end === from && lease.bytes === 0 && request.minOneBatch && chunk.baseOffsets[batch]! < maxOffset) {
        end = chunk.endOf(batch)
      }
      if (end > from) {
        if (!this.#budget.lend(chunk)) return lease.bytes === 0 ? null : lease
        lease.add(chunk, from, end)
      }
      bytesLeft -= end - from
      if (end < chunk.usedBytes) break
    }
    return lease.bytes === 0 ? noRecords('end') : lease
  }

  /** Copies the last `bytes` of the log, without a lease. Returns false if the tail no longer holds all these bytes. */
  copyNewest(bytes: number, { into, at }: { readonly into: Buffer; readonly at: number }): boolean {
    let left = bytes
    for (let index = this.#chunks.length - 1; index >= 0 && left > 0; index--) {
      const { buffer, usedBytes } = this.#chunks[index]!
      const count = Math.min(left, usedBytes)
      left -= count
      buffer.copy(into, at + left, usedBytes - count, usedBytes)
    }
    return left === 0
  }

  evictOldest(): boolean {
    const first = this.#chunks[0]
    if (first === undefined || first.writtenBytes < first.usedBytes) return false
    // The chunk is empty only while this log is appending the first batch to it, so it must not be evicted.
    if (first.batchCount === 0) return false
    this.#chunks.shift()
    this.#budget.retire(first)
    if (this.#chunks.length === 0) {
      this.#nextChunkBytes = CHUNK_BYTES_MIN
      this.#budget.remove(this)
    }
    return true
  }

  /**
   * Called when compaction has replaced the segments below `offset`, so that reads below it go to the files.
   * Outstanding leases stay valid.
   */
  compactedBelow(offset: number): void {
    const firstRetained = this.#chunks.findIndex((chunk) => chunk.baseOffsets[chunk.batchCount - 1]! >= offset)
    if (firstRetained < 0) {
      this.clear()
      return
    }
    for (const chunk of this.#chunks.splice(0, firstRetained)) this.#budget.retire(chunk)
    this.#compactedBelow = Math.max(this.#compactedBelow, offset)
  }

  /** Frees all chunks. Outstanding leases stay valid until they are released. */
  clear(): void {
    for (const chunk of this.#chunks) this.#budget.retire(chunk)
    this.#chunks = []
    this.#nextChunkBytes = CHUNK_BYTES_MIN
    this.#compactedBelow = 0
    this.#budget.remove(this)
  }

  /** Checks that the chunks hold consecutive batches up to `logEndOffset`. */
  verify(logEndOffset: number): void {
    let lastOffset = -1
    for (const chunk of this.#chunks) {
      assert(chunk.writtenBytes <= chunk.usedBytes, 'The written bytes of a chunk must not exceed its used bytes')
      for (let batch = 0; batch < chunk.batchCount; batch++) {
        const at = chunk.positions[batch]!
        assert(
          chunk.buffer.readInt32BE(at + 8) + 12 === chunk.endOf(batch) - at,
          'The batches of a chunk must be contiguous',
        )
        assert(chunk.baseOffsets[batch]! > lastOffset, 'Offsets in the tail must increase')
        lastOffset = batchLastOffset(chunk.buffer, at)
      }
    }
    assert(lastOffset === -1 || lastOffset + 1 === logEndOffset, 'The tail must end at the log end offset')
  }

  /** Returns the index of the last chunk that starts at or before the offset. */
  #chunkOf(offset: number): number {
    let index = this.#chunks.length - 1
    while (this.#chunks[index]!.baseOffsets[0]! > offset) index--
    return index
  }
}

class TailLease implements ReadLease {
  readonly parts: Buffer[] = []
  bytes = 0
  epochMax = -1
  readonly isCounted = false
  readonly kind = 'records'
  readonly #budget: TailBudget
  readonly #chunks: TailChunk[] = []
  #released = false

  constructor(budget: TailBudget) {
    this.#budget = budget
  }

  add(chunk: TailChunk, from: number, to: number): void {
    this.parts.push(chunk.buffer.subarray(from, to))
    this.bytes += to - from
    this.epochMax = batchLeaderEpoch(chunk.buffer, chunk.positions[chunk.batchCount - 1]!)
    this.#chunks.push(chunk)
  }

  release(): void {
    assert(!this.#released, 'A lease must be released only once')
    this.#released = true
    for (const chunk of this.#chunks) this.#budget.takeBack(chunk)
  }
}

/**
 * The index of the batch that contains the offset, or of the first batch after it. Returns `batchCount` if all batches
 * end before the offset.
 */
function batchHolding(chunk: TailChunk, offset: number): number {
  const batch = countBelow(chunk, offset + 1) - 1
  assert(batch >= 0, 'The chunk must start at or before the offset')
  // Offset gaps between batches occur only if the leader's log was compacted.
  return batchLastOffset(chunk.buffer, chunk.positions[batch]!) < offset ? batch + 1 : batch
}

/**
 * Returns the end position of the last batch that starts before `maxOffset` and fits within `maxBytes`, searching from
 * batch `from`.
 */
function endOfBatches(chunk: TailChunk, limit: { from: number; maxOffset: number; maxBytes: number }): number {
  const start = chunk.positions[limit.from]!
  const last = countBelow(chunk, limit.maxOffset) - 1
  if (last < limit.from) return start
  const endMax = start + limit.maxBytes
  if (chunk.endOf(last) <= endMax) return chunk.endOf(last)
  // Binary search for the batch that crosses the size limit. Its start position is the result.
  let low = limit.from
  let high = last
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if (chunk.positions[middle]! <= endMax) low = middle
    else high = middle - 1
  }
  return chunk.positions[low]!
}

/** Returns the number of batches in the chunk that start before the offset. */
function countBelow(chunk: TailChunk, offset: number): number {
  let low = 0
  let high = chunk.batchCount
  if (high > 0 && chunk.baseOffsets[high - 1]! < offset) return high
  while (low < high) {
    const middle = (low + high) >>> 1
    if (chunk.baseOffsets[middle]! < offset) low = middle + 1
    else high = middle
  }
  return low
}
