/**
 * Caches the results of reads from remote segments that took longer than any fetch waits. Other downloads may evict the chunks of such a
 * read before its retry arrives, so that no retry would ever succeed. A result here is not evicted until it has been served or has expired.
 */
import type { Clock } from '@ottla/base/time'
import { batchBaseOffset, batchesIn, batchLastOffset, endOffsetOf } from '@ottla/protocol/records'
import { type AbortedTransaction, EMPTY_LEASE, type ReadLease, type ReadRequest } from '@ottla/storage'
import { CACHED_MS_MAX } from '@ottla/storage/remote'

const RESULTS_MAX = 100

interface SlowRead {
  /** The key of the segment's object, which is immutable. */
  readonly key: string
  readonly from: number
  readonly to: number
  readonly records: Buffer
  readonly expiresMs: number
  /** The aborted transactions among the records; null unless they have been read. */
  aborted: readonly AbortedTransaction[] | null
  isServed: boolean
}

export class SlowReads {
  readonly #clock: Clock
  readonly #bytesMax: number
  /** Oldest first. */
  readonly #results: SlowRead[] = []

  /** A single result may exceed `bytesMax`. */
  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock
    this.#bytesMax = bytesMax
  }

  /** Copies the records that were read at offset `from`. Returns null if the cache is full of results that have not been served. */
  add(key: string, { from, lease }: { readonly from: number; readonly lease: ReadLease }): SlowRead | null {
    this.#expire()
    while (!this.#hasSpace(lease.bytes)) {
      const index = this.#results.findIndex(({ isServed }) => isServed)
      if (index < 0) return null
      this.#results.splice(index, 1)
    }
    const records = Buffer.concat(lease.parts)
    const expiresMs = this.#clock.monotonicMs() + CACHED_MS_MAX
    const result = { key, from, to: endOffsetOf(records), records, expiresMs, aborted: null, isServed: false }
    this.#results.push(result)
    return result
  }

  /** Returns null if the offset is not cached. */
  read(key: string, request: ReadRequest): ReadLease | null {
    const result = this.#find(key, { from: request.offset, to: request.offset + 1 })
    if (result === undefined) return null
    const lease = leaseOf(result.records, request)
    result.isServed ||= lease.bytes > 0
    return lease
  }

  /** Returns undefined if the range is not cached. */
  abortedTransactions(key: string, range: Pick<SlowRead, 'from' | 'to'>): AbortedTransaction[] | undefined {
    return this.#find(key, range)?.aborted?.filter((one) => one.lastOffset >= range.from && one.firstOffset < range.to)
  }

  #find(key: string, { from, to }: Pick<SlowRead, 'from' | 'to'>): SlowRead | undefined {
    this.#expire()
    return this.#results.findLast((one) => one.key === key && one.from <= from && to <= one.to)
  }

  #expire(): void {
    while (this.#results.length > 0 && this.#results[0]!.expiresMs <= this.#clock.monotonicMs()) this.#results.shift()
  }

  #hasSpace(bytes: number): boolean {
    const totalBytes = this.#results.reduce((sum, { records }) => sum + records.length, bytes)
    return this.#results.length === 0 || (this.#results.length < RESULTS_MAX && totalBytes <= this.#bytesMax)
  }
}

/** Selects the batches within the request's limits. */
export function leaseOf(records: Buffer, { offset, maxOffset, maxBytes, minOneBatch }: ReadRequest): ReadLease {
  let start = 0
  let bytes = 0
  for (const batch of batchesIn(records)) {
    const fits = bytes + batch.length <= maxBytes || (bytes === 0 && minOneBatch)
    if (bytes === 0 && batchLastOffset(batch, 0) < offset) start += batch.length
    else if (fits && batchBaseOffset(batch, 0) < maxOffset) bytes += batch.length
    else break
  }
  if (bytes === 0) return EMPTY_LEASE
  return { parts: [records.subarray(start, start + bytes)], bytes, isCounted: false, release: () => {} }
}
