/**
 * Owns the memory that the tails of all logs share: its limit, which tail gives back a chunk when another tail needs
 * one, and the free chunks.
 *
 * The least recently used tail loses its oldest chunk first. A chunk stays if its file does not have all its bytes yet. So the
 * tails may exceed the limit, but only by what each log's writer allows.
 *
 * A tail can lose a chunk that readers still use; the last reader gives it back. A client that does not read its reply holds
 * such chunks for minutes, and a reply of a few bytes holds a whole chunk. So readers get at most half of the memory (and one
 * chunk). Beyond that they read the files, with memory of the budget of replies.
 */
import { assert, FreeList, freeBuffer, getOrInsert } from '@ottla/base'

/** Small enough for the newest batches of ten thousand logs with few writes. */
export const CHUNK_BYTES_MIN = 4 * 1024
export const CHUNK_BYTES_MAX = 1024 * 1024
/** A new chunk has room for the position of one batch for each so many bytes. */
const BYTES_PER_BATCH = 512
/** After so many tails that can give nothing, the search for memory ends. */
const REFUSALS_MAX = 64
/** The share of the limit that free chunks may hold although no tail needs them. */
const IDLE_POOLED_SHARE = 1 / 8
/** The share of the limit that readers may hold. */
const LENT_SHARE = 1 / 2

assert(CHUNK_BYTES_MAX % CHUNK_BYTES_MIN === 0, 'Chunk sizes double from the smallest to the largest')

/** Batches back to back. The bytes below `usedBytes` do not change while a tail or a reader has the chunk. */
export class TailChunk {
  readonly buffer: Buffer
  usedBytes = 0
  /** How much of `usedBytes` the segment's file has. */
  writtenBytes = 0
  batchCount = 0
  /** Base offset and position of each batch; only the first `batchCount` mean anything. */
  baseOffsets: Float64Array
  positions: Int32Array
  leases = 0
  /** Its tail does not need it any more: the last reader gives it back to the budget. */
  retired = false

  constructor(bytes: number) {
    this.buffer = Buffer.allocUnsafeSlow(bytes)
    const batches = Math.ceil(bytes / BYTES_PER_BATCH)
    this.baseOffsets = new Float64Array(batches)
    this.positions = new Int32Array(batches)
  }

  /** Adds the batch of `bytes` that the caller has copied behind the used bytes. */
  publish(baseOffset: number, bytes: number): void {
    assert(this.usedBytes + bytes <= this.buffer.length, 'A batch fits into its chunk')
    const isNext = this.batchCount === 0 || baseOffset > this.baseOffsets[this.batchCount - 1]!
    assert(isNext, 'Batches of a chunk are in the order of the log')
    if (this.batchCount === this.positions.length) this.#grow()
    this.baseOffsets[this.batchCount] = baseOffset
    this.positions[this.batchCount] = this.usedBytes
    this.batchCount++
    this.usedBytes += bytes
  }

  /** Where the batch after this one starts, which is where this one ends. */
  endOf(batch: number): number {
    return batch + 1 < this.batchCount ? this.positions[batch + 1]! : this.usedBytes
  }

  reset(): void {
    assert(this.leases === 0, 'Nobody reads a chunk that is used again')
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

/** What the budget needs of a tail. Only the budget changes `older` and `newer`. */
export interface BudgetedTail {
  older: BudgetedTail | null
  newer: BudgetedTail | null
  /** Used since the budget last checked it. */
  recent: boolean
  /** Gives back the oldest chunk, and returns whether it could. A tail without chunks leaves the budget. */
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
    assert(bytesMax >= CHUNK_BYTES_MIN, 'There is room for a chunk')
    this.#bytesMax = bytesMax
  }

  /** Held by tails and readers. */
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

  /** A chunk with room for at least `bytes`. Other tails lose their oldest chunks for it. */
  take(bytes: number): TailChunk {
    const size = bytes > CHUNK_BYTES_MAX ? bytes : Math.max(CHUNK_BYTES_MIN, 2 ** Math.ceil(Math.log2(bytes)))
    this.#makeRoom(size)
    this.#liveBytes += size
    const pooled = this.#pool.get(size)?.take()
    if (pooled === undefined) return new TailChunk(size)
    this.#pooledBytes -= size
    return pooled
  }

  /** Lends a chunk to one more reader, until `takeBack`. Returns false if readers hold too much. */
  lend(chunk: TailChunk): boolean {
    if (chunk.leases === 0) {
      if (this.#lentBytes >= this.#bytesMax * LENT_SHARE) return false
      this.#lentBytes += chunk.buffer.length
    }
    chunk.leases++
    return true
  }

  /** A reader does not need the chunk any more. */
  takeBack(chunk: TailChunk): void {
    assert(chunk.leases > 0, 'Leases are counted')
    chunk.leases--
    if (chunk.leases > 0) return
    this.#lentBytes -= chunk.buffer.length
    assert(this.#lentBytes >= 0, 'Lent chunks are counted once')
    if (chunk.retired) this.give(chunk)
  }

  /** Its tail does not need the chunk any more. */
  retire(chunk: TailChunk): void {
    if (chunk.leases === 0) this.give(chunk)
    else chunk.retired = true
  }

  /**
   * Takes back a chunk that neither a tail nor a reader holds. It is kept for the next tail that grows: new memory costs page
   * faults, and each time that a few megabytes are new, V8 collects garbage.
   */
  give(chunk: TailChunk): void {
    chunk.reset()
    const size = chunk.buffer.length
    this.#liveBytes -= size
    assert(this.#liveBytes >= 0, 'Chunks are given back once')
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

  /** Forgets a tail; no error when it is not there. */
  remove(tail: BudgetedTail): void {
    if (tail.older !== null) tail.older.newer = tail.newer
    else if (this.#oldest === tail) this.#oldest = tail.newer
    if (tail.newer !== null) tail.newer.older = tail.older
    else if (this.#newest === tail) this.#newest = tail.older
    tail.older = null
    tail.newer = null
  }

  /**
   * Takes back the chunks of all tails that were not used since the last call. Frees most of the chunks that no tail has needed since
   * then.
   */
  giveBackIdle(): void {
    for (let tail = this.#oldest; tail !== null; ) {
      // A tail that gives back all its chunks leaves the list, so its successor is read before.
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

  /** Checks that all bytes are counted, for tests. O(sizes of chunks). */
  verify(): void {
    let pooledBytes = 0
    for (const [size, chunks] of this.#pool) pooledBytes += size * chunks.count
    assert(pooledBytes === this.#pooledBytes, 'The bytes of free chunks are counted')
    assert(this.#lentBytes <= this.#liveBytes, 'What readers hold is not free')
  }

  /** `bytes` is the size of a chunk. All tails in the list have chunks, so the oldest one usually gives one back. */
  #makeRoom(bytes: number): void {
    for (let refusals = 0; refusals < REFUSALS_MAX && this.#isOver(bytes); ) {
      // A free chunk of the right size is used again: it adds no memory, and new memory would cost page faults.
      if (this.#hasPooled(bytes)) return
      const oldest = this.#oldest
      if (this.#pooledBytes > 0) this.#shrinkPool(Math.max(0, this.#bytesMax - this.#liveBytes - bytes))
      else if (oldest === null) return
      else if (!oldest.evictOldest()) {
        // Its oldest chunk is not written yet: the next search begins with other tails.
        this.touch(oldest)
        refusals++
      }
    }
  }

  #isOver(bytes: number): boolean {
    return this.#liveBytes + this.#pooledBytes + bytes > this.#bytesMax
  }

  #hasPooled(bytes: number): boolean {
    return (this.#pool.get(bytes)?.count ?? 0) > 0
  }

  /** Frees chunks until at most `bytesMax` are left. */
  #shrinkPool(bytesMax: number): void {
    for (const chunks of this.#pool.values()) {
      while (chunks.count > 0 && this.#pooledBytes > bytesMax) this.#free(chunks.take()!)
    }
  }

  /** The chunk has left the pool. */
  #free({ buffer }: TailChunk): void {
    this.#pooledBytes -= buffer.length
    freeBuffer(buffer)
  }
}

function emptyTail(tail: BudgetedTail): void {
  let hasGiven = true
  while (hasGiven) hasGiven = tail.evictOldest()
}
