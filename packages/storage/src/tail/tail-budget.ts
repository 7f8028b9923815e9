/**
 * Owns the memory that the tails of all logs share: its limit, the eviction policy, and the
 * pool of free chunks.
 *
 * The least recently used tail loses its oldest chunk first. A chunk is not evicted until all its bytes are written to
 * the file. So the tails may exceed the limit, but only by the amount of unwritten data that each log's writer allows.
 *
 * A chunk can be evicted while readers still use it; the last reader then releases it. A client that does not read its
 * response holds such chunks for minutes, and a response of a few bytes pins a whole chunk. So readers may hold at most
 * half of the memory (plus one chunk). Beyond that limit, they read from the files, using memory from the response
 * budget.
 */
import { assert, FreeList, freeBuffer, getOrInsert } from '@ottla/base'

/**
 * The smallest chunk size. It is small enough that ten thousand low-traffic logs can each keep their newest batches in
 * memory.
 */
export const CHUNK_BYTES_MIN = 4 * 1024
export const CHUNK_BYTES_MAX = 1024 * 1024
/** The assumed average batch size, used to presize a new chunk's array of batch positions. */
const BYTES_PER_BATCH = 512
/** An eviction pass stops after visiting this many tails that have nothing to evict. */
const FAILED_EVICTIONS_MAX = 64
/** The fraction of the limit that free chunks may occupy while no tail needs them. */
const IDLE_POOLED_SHARE = 1 / 8
/** The fraction of the limit that readers may hold through leases. */
const LENT_SHARE = 1 / 2

assert(CHUNK_BYTES_MAX % CHUNK_BYTES_MIN === 0, 'The largest chunk size must be a multiple of the smallest')

/**
 * A buffer of contiguous batches. The bytes below `usedBytes` do not change while a tail or a reader holds the chunk.
 */
export class TailChunk {
  readonly buffer: Buffer
  usedBytes = 0
  /** How much of `usedBytes` has been written to the segment file. */
  writtenBytes = 0
  batchCount = 0
  /** The base offset and position of each batch. Only the first `batchCount` elements are valid. */
  baseOffsets: Float64Array
  positions: Int32Array
  leases = 0
  /** Whether the chunk's tail no longer needs it. The last reader then returns it to the budget. */
  retired = false

  constructor(bytes: number) {
    this.buffer = Buffer.allocUnsafeSlow(bytes)
    const batches = Math.ceil(bytes / BYTES_PER_BATCH)
    this.baseOffsets = new Float64Array(batches)
    this.positions = new Int32Array(batches)
  }

  /**
   * Publishes the batch of `bytes` that the caller has copied to position `usedBytes`, which makes it visible to
   * readers.
   */
  publish(baseOffset: number, bytes: number): void {
    assert(this.usedBytes + bytes <= this.buffer.length, 'A batch must fit into its chunk')
    const isNext = this.batchCount === 0 || baseOffset > this.baseOffsets[this.batchCount - 1]!
    assert(isNext, 'The batches of a chunk must be in offset order')
    if (this.batchCount === this.positions.length) this.#grow()
    this.baseOffsets[this.batchCount] = baseOffset
    this.positions[this.batchCount] = this.usedBytes
    this.batchCount++
    this.usedBytes += bytes
  }

  /** Returns the end position of the batch with this index, which is where the next batch starts. */
  endOf(batch: number): number {
    return batch + 1 < this.batchCount ? this.positions[batch + 1]! : this.usedBytes
  }

  reset(): void {
    assert(this.leases === 0, 'A chunk must have no readers when it is reused')
    this.usedBytes = 0
    this.writtenBytes = 0
    this.batchCount = 0
    this.retired = false
  }

  #grow(): void {
    const baseOffsets = new Float64Array(this.batchCount * 2)
    baseOffsets.set(this.baseOffsets)
    this.baseOffsets = baseOffsets
    const positions = new Int32Array(this.batchCount * 2)
    positions.set(this.positions)
    this.positions = positions
  }
}

/** The tail interface that the budget uses. Only the budget changes `older` and `newer`. */
export interface BudgetedTail {
  older: BudgetedTail | null
  newer: BudgetedTail | null
  /** Whether the tail was used since the last idle check. */
  recent: boolean
  /** Evicts the oldest chunk, and returns whether it succeeded. A tail without chunks is removed from the budget. */
  evictOldest(): boolean
}

export class TailBudget {
  readonly #bytesMax: number
  #liveBytes = 0
  #pooledBytes = 0
  #lentBytes = 0
  /** The free chunks of each size. */
  readonly #pool = new Map<number, FreeList<TailChunk>>()
  #oldest: BudgetedTail | null = null
  #newest: BudgetedTail | null = null

  constructor(bytesMax: number) {
    assert(bytesMax >= CHUNK_BYTES_MIN, 'The budget must fit at least one chunk')
    this.#bytesMax = bytesMax
  }

  get bytesMax(): number {
    return this.#bytesMax
  }
  /** The bytes held by tails and readers. */
  get liveBytes(): number {
    return this.#liveBytes
  }
  get pooledBytes(): number {
    return this.#pooledBytes
  }
  /** The part of `liveBytes` that readers hold, whether the chunks are still in a tail or not. */
  get lentBytes(): number {
    return this.#lentBytes
  }

  /** Returns a chunk of at least `bytes`, evicting the oldest chunks from other tails if necessary. */
  take(bytes: number): TailChunk {
    const size = bytes > CHUNK_BYTES_MAX ? bytes : Math.max(CHUNK_BYTES_MIN, 2 ** Math.ceil(Math.log2(bytes)))
    this.#evict(size)
    this.#liveBytes += size
    const pooled = this.#pool.get(size)?.take()
    if (pooled === undefined) return new TailChunk(size)
    this.#pooledBytes -= size
    return pooled
  }

  /** Pins a chunk for a reader until `takeBack` is called. Returns false if readers have reached their memory limit. */
  lend(chunk: TailChunk): boolean {
    if (chunk.leases === 0) {
      if (this.#lentBytes >= this.#bytesMax * LENT_SHARE) return false
      this.#lentBytes += chunk.buffer.length
    }
    chunk.leases++
    return true
  }

  /** Called when a reader no longer needs the chunk. */
  takeBack(chunk: TailChunk): void {
    assert(chunk.leases > 0, 'A returned chunk must have an outstanding lease')
    chunk.leases--
    if (chunk.leases > 0) return
    this.#lentBytes -= chunk.buffer.length
    assert(this.#lentBytes >= 0, 'The lent byte count must not become negative')
    if (chunk.retired) this.give(chunk)
  }

  /** Called when the chunk's tail no longer needs it. */
  retire(chunk: TailChunk): void {
    if (chunk.leases === 0) this.give(chunk)
    else chunk.retired = true
  }

  /**
   * Takes back a chunk that neither a tail nor a reader holds. The chunk is pooled for reuse, because newly allocated
   * memory causes page faults, and V8 runs a garbage collection for every few megabytes allocated.
   */
  give(chunk: TailChunk): void {
    chunk.reset()
    const size = chunk.buffer.length
    this.#liveBytes -= size
    assert(this.#liveBytes >= 0, 'A chunk must be returned to the budget only once')
    const pooledMax = Math.max(this.#bytesMax * IDLE_POOLED_SHARE, this.#bytesMax - this.#liveBytes)
    if (size > CHUNK_BYTES_MAX || this.#pooledBytes + size > pooledMax) {
      freeBuffer(chunk.buffer)
      return
    }
    this.#pooledBytes += size
    getOrInsert(this.#pool, size, () => new FreeList()).give(chunk)
  }

  /** Marks a tail as the most recently used one, and adds it if it is new. */
  touch(tail: BudgetedTail): void {
    if (this.#newest === tail) return
    this.remove(tail)
    tail.older = this.#newest
    if (this.#newest !== null) this.#newest.newer = tail
    this.#newest = tail
    this.#oldest ??= tail
  }

  /** Removes a tail. Does nothing if it is not in the list. */
  remove(tail: BudgetedTail): void {
    if (tail.older !== null) tail.older.newer = tail.newer
    else if (this.#oldest === tail) this.#oldest = tail.newer
    if (tail.newer !== null) tail.newer.older = tail.older
    else if (this.#newest === tail) this.#newest = tail.older
    tail.older = null
    tail.newer = null
  }

  /**
   * Reclaims the chunks of all tails that have been idle since the last call. Frees most of the pooled chunks that no
   * tail has needed since then.
   */
  giveBackIdle(): void {
    for (let tail = this.#oldest; tail !== null;) {
      // A tail that releases all its chunks leaves the list, so read its successor first.
      const { newer }: BudgetedTail = tail
      if (tail.recent) tail.recent = false
      else emptyTail(tail)
      tail = newer
    }
    for (const [size, chunks] of this.#pool) {
      const surplusBytes = Math.max(0, this.#pooledBytes - this.#bytesMax * IDLE_POOLED_SHARE)
      for (const chunk of chunks.takeIdle(Math.ceil(surplusBytes / size))) this.#free(chunk)
    }
  }

  /** Checks the byte accounting, for tests. O(chunk sizes). */
  verify(): void {
    let pooledBytes = 0
    for (const [size, chunks] of this.#pool) pooledBytes += size * chunks.count
    assert(pooledBytes === this.#pooledBytes, 'The pooled byte count must match the size of the free chunks')
    assert(
      this.#lentBytes <= this.#liveBytes,
      'The size of the leased chunks must not exceed the size of the live chunks',
    )
  }

  /**
   * Evicts chunks until a new chunk of `bytes` fits. All tails in the list have chunks, so the oldest tail can usually
   * evict a chunk.
   */
  #evict(bytes: number): void {
    for (let failures = 0; failures < FAILED_EVICTIONS_MAX && this.#isOver(bytes);) {
      // Reuse a free chunk of the right size: it adds no memory, and new memory would cause page faults.
      if (this.#hasPooled(bytes)) return
      const oldest = this.#oldest
      if (this.#pooledBytes > 0) this.#shrinkPool(Math.max(0, this.#bytesMax - this.#liveBytes - bytes))
      else if (oldest === null) return
      else if (!oldest.evictOldest()) {
        // This tail's oldest chunk is not written yet, so move the tail to the end of the LRU list and try the others
        // first.
        this.touch(oldest)
        failures++
      }
    }
  }

  #isOver(bytes: number): boolean {
    return this.#liveBytes + this.#pooledBytes + bytes > this.#bytesMax
  }

  #hasPooled(bytes: number): boolean {
    return (this.#pool.get(bytes)?.count ?? 0) > 0
  }

  /** Frees pooled chunks until their total size is at most `bytesMax`. */
  #shrinkPool(bytesMax: number): void {
    for (const chunks of this.#pool.values()) {
      while (chunks.count > 0 && this.#pooledBytes > bytesMax) this.#free(chunks.take()!)
    }
  }

  /** Frees a chunk that was removed from the pool. */
  #free({ buffer }: TailChunk): void {
    this.#pooledBytes -= buffer.length
    freeBuffer(buffer)
  }
}

function emptyTail(tail: BudgetedTail): void {
  let hasGiven = true
  while (hasGiven) hasGiven = tail.evictOldest()
}
