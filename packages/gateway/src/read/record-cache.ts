/**
 * Caches fetched records as JSON for all readers of a partition. All topics share one size limit, so stalled readers
 * pin no memory.
 */
import { firstIndex } from '@ottla/base'
import type { Clock } from '@ottla/base/time'

/** The maximum cache size in characters. A character takes one or two bytes. */
export const CACHE_LENGTH_MAX = 32 * 1024 * 1024
/** The maximum age of a chunk, which bounds how long deleted or compacted records are still served. */
const AGE_MS_MAX = 30_000
const CHUNK_OVERHEAD = 256
export const RECORD_OVERHEAD = 64

/** All committed records in an offset range. */
export interface Chunk {
  readonly from: number
  /** The end offset of the range, exclusive. */
  readonly until: number
  readonly records: readonly { readonly offset: number; readonly json: string }[]
  /** Whether the records in this range were deleted, that is, the range is below the log start offset. */
  readonly isDeleted?: boolean
}

/**
 * The cached chunks of one partition. They are sorted by offset, and do not overlap. Only RecordCache modifies the
 * list.
 */
export type PartitionChunks = Chunk[]

export class RecordCache {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** The cached chunks in insertion order, oldest first. */
  readonly #entries = new Map<
    Chunk,
    { readonly list: PartitionChunks; readonly length: number; readonly addedMs: number }
  >()
  #length = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  get length(): number {
    return this.#length
  }

  find(list: PartitionChunks, offset: number): Chunk | null {
    const chunk = list[indexAfter(list, offset)]
    return chunk !== undefined && chunk.from <= offset ? chunk : null
  }

  /**
   * Adds the chunk, truncated at the first offset that is already cached. An oversized chunk is retained until the next
   * one is added.
   */
  add(list: PartitionChunks, given: Chunk): void {
    const index = indexAfter(list, given.from)
    const until = Math.min(given.until, list[index]?.from ?? given.until)
    if (until <= given.from) return
    const chunk = { ...given, until, records: given.records.filter(({ offset }) => offset < until) }
    const length = chunk.records.reduce((sum, { json }) => sum + json.length + RECORD_OVERHEAD, CHUNK_OVERHEAD)
    list.splice(index, 0, chunk)
    this.#evictWhile(() => this.#length + length > CACHE_LENGTH_MAX)
    this.#entries.set(chunk, { list, length, addedMs: this.#clock.monotonicMs() })
    this.#length += length
  }

  expire(): void {
    const oldestMs = this.#clock.monotonicMs() - AGE_MS_MAX
    this.#evictWhile((addedMs) => addedMs <= oldestMs)
  }

  #evictWhile(mustEvict: (addedMs: number) => boolean): void {
    for (const [chunk, { list, addedMs }] of this.#entries) {
      if (!mustEvict(addedMs)) return
      list.splice(indexAfter(list, chunk.from), 1)
      this.#forget(chunk)
    }
  }

  clear(list: PartitionChunks): void {
    for (const chunk of list.splice(0)) this.#forget(chunk)
  }

  #forget(chunk: Chunk): void {
    this.#length -= this.#entries.get(chunk)!.length
    this.#entries.delete(chunk)
  }
}

/** The index of the first chunk that ends after the offset. */
function indexAfter(list: PartitionChunks, offset: number): number {
  return firstIndex((index) => list[index]!.until > offset, { to: list.length })
}
