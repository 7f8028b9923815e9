/**
 * Reads ranges of immutable objects, in chunks that are cached in memory. For a sequential reader, the next chunks are read ahead.
 *
 * Chunks have a memory budget, which includes those in flight. Requests wait in a short queue for a free slot, so a slow store
 * consumes a bounded amount of memory. A chunk's memory is freed immediately when it is evicted (free-buffer.ts).
 */
import { assert, Counter, type Deferred, deferred, freeBuffer } from '@ottla/base'
import { type ObjectPart, type ObjectRange, ObjectStoreError } from '@ottla/base/objects'
import type { Clock } from '@ottla/base/time'

export const CHUNK_BYTES = 1024 * 1024
/** The number of chunks that are read ahead of a sequential reader. */
const AHEAD_MAX = 4
/**
 * How long downloaded data is served from memory. Only consumers verify the checksums of records, so their retries would otherwise keep a
 * corrupt download in the cache indefinitely.
 */
export const CACHED_MS_MAX = 300_000

export interface ObjectChunksOptions {
  readonly store: { get(key: string, range: Omit<ObjectRange, 'signal'>): Promise<Pick<ObjectPart, 'content'>> }
  readonly clock: Clock
  readonly bytesMax: number
  /** The maximum number of concurrent requests to the store. */
  readonly readsMax: () => number
  /** The maximum number of queued requests. */
  readonly waitingMax: number
}

interface SizedObject {
  readonly key: string
  /**
   * The manifest entry of a truncated segment has a smaller size than its object, so readers of the same object may pass different sizes.
   */
  readonly bytes: number
}

interface Chunk {
  /** Resolves when the chunk has arrived. */
  readonly content: Promise<Buffer>
  readonly expiresMs: number
  hasArrived: boolean
  /** The number of reads that are waiting for the chunk, or are about to copy from it. */
  readers: number
  isForgotten: boolean
}

export class ObjectChunks {
  readonly #options: ObjectChunksOptions
  readonly #chunksMax: number
  /** Keyed by `idOf`, least recently used first. */
  readonly #chunks = new Map<string, Chunk>()
  #reading = 0
  readonly #waiting: Deferred<void>[] = []
  readonly requests = new Counter()
  readonly errors = new Counter()
  readonly bytes = new Counter()

  constructor(options: ObjectChunksOptions) {
    this.#options = options
    this.#chunksMax = Math.max(2, Math.floor(options.bytesMax / CHUNK_BYTES))
  }

  /** Fills `into` with the bytes from `position` on. Rejects with ObjectStoreError. */
  async read(object: SizedObject, into: Uint8Array, position: number): Promise<void> {
    assert(position >= 0 && position + into.length <= object.bytes, 'A read must lie within its object')
    for (let done = 0; done < into.length; ) {
      const at = position + done
      const number = Math.floor(at / CHUNK_BYTES)
      const isInOrder = this.#chunks.get(idOf(object, number - 1))?.hasArrived === true
      const chunk = this.#take(object, number)
      chunk.readers++
      if (isInOrder) this.#readAhead(object, number)
      const content = await chunk.content
      const part = content.subarray(at % CHUNK_BYTES, (at % CHUNK_BYTES) + into.length - done)
      into.set(part, done)
      done += part.length
      const isShort = done < into.length && content.length < CHUNK_BYTES
      chunk.readers--
      if (chunk.isForgotten && chunk.readers === 0) freeBuffer(content)
      if (isShort)
        throw new ObjectStoreError(`Object "${object.key}" is shorter than the size in its manifest`, 'absent')
    }
  }

  /**
   * Caches an object that this broker has just uploaded, because readers will probably request it next. `chunks` is the whole object, in
   * parts of `CHUNK_BYTES`.
   */
  keep(key: string, chunks: readonly Buffer[]): void {
    const bytes = chunks.reduce((sum, { length }) => sum + length, 0)
    for (const [number, content] of chunks.entries()) {
      this.#chunks.set(idOf({ key, bytes }, number), {
        content: Promise.resolve(content),
        expiresMs: Number.POSITIVE_INFINITY,
        hasArrived: true,
        readers: 0,
        isForgotten: false,
      })
    }
    this.#evict()
  }

  #take(object: SizedObject, number: number): Chunk {
    const id = idOf(object, number)
    const known = this.#chunks.get(id)
    const nowMs = this.#options.clock.monotonicMs()
    if (known?.hasArrived === true && known.expiresMs <= nowMs) this.#forget(id, known)
    else if (known !== undefined) {
      this.#chunks.delete(id)
      this.#chunks.set(id, known)
      return known
    }
    const chunk: Chunk = {
      content: this.#load(object, number),
      expiresMs: nowMs + CACHED_MS_MAX,
      hasArrived: false,
      readers: 0,
      isForgotten: false,
    }
    this.#chunks.set(id, chunk)
    chunk.content.then(
      ({ length }) => {
        chunk.hasArrived = true
        // A truncated object may be restored, so the next read must download the chunk again.
        if (length < Math.min(CHUNK_BYTES, object.bytes - number * CHUNK_BYTES)) this.#chunks.delete(id)
        this.#evict()
      },
      () => {
        if (this.#chunks.get(id) === chunk) this.#chunks.delete(id)
      },
    )
    this.#evict()
    return chunk
  }

  #readAhead(object: SizedObject, number: number): void {
    const last = Math.min(number + AHEAD_MAX, Math.ceil(object.bytes / CHUNK_BYTES) - 1)
    const hasCapacity = (): boolean => this.#reading < this.#options.readsMax() && this.#reading + 2 < this.#chunksMax
    for (let next = number + 1; next <= last && hasCapacity(); next++) this.#take(object, next)
  }

  async #load({ key, bytes }: SizedObject, number: number): Promise<Buffer> {
    await this.#turn()
    const position = number * CHUNK_BYTES
    try {
      this.requests.add(1)
      const range = { position, bytesMax: Math.min(CHUNK_BYTES, bytes - position) }
      const { content } = await this.#options.store.get(key, range)
      this.bytes.add(content.length)
      return content
    } catch (error) {
      this.errors.add(1)
      throw error
    } finally {
      const next = this.#waiting.shift()
      // If a request is waiting, it takes over the slot.
      if (next === undefined) this.#reading--
      else next.resolve()
    }
  }

  async #turn(): Promise<void> {
    const { readsMax, waitingMax } = this.#options
    if (this.#reading < Math.min(readsMax(), this.#chunksMax)) {
      this.#reading++
      return
    }
    if (this.#waiting.length >= waitingMax) {
      throw new ObjectStoreError('Too many object store reads are already queued', 'unavailable')
    }
    const turn = deferred<void>()
    this.#waiting.push(turn)
    await turn.promise
  }

  /** Evicts the least recently used chunks. Readers that are waiting for them still receive them. */
  #evict(): void {
    for (const [id, chunk] of this.#chunks) {
      if (this.#chunks.size <= this.#chunksMax) return
      if (chunk.hasArrived) this.#forget(id, chunk)
    }
  }

  #forget(id: string, chunk: Chunk): void {
    this.#chunks.delete(id)
    chunk.isForgotten = true
    if (chunk.readers === 0) void chunk.content.then(freeBuffer)
  }
}

/** Returns a chunk's cache key. The key includes the object's size, which determines the length of the last chunk. */
function idOf({ key, bytes }: SizedObject, number: number): string {
  return `${number} ${bytes} ${key}`
}
