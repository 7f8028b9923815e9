/**
 * Reads ranges of immutable objects, in chunks that are cached in memory. A caller that retains what it reads bypasses
 * the cache, and shares only the limit on concurrent requests.
 *
 * Chunks have a memory budget, which includes those in flight. Requests wait in a short queue for a free slot, so a
 * slow store consumes a bounded amount of memory. A chunk's memory is freed immediately when it is evicted
 * (free-buffer.ts).
 */
import { assert, Counter, type Deferred, deferred, freeBuffer } from '@ottla/base'
import { type ObjectPart, type ObjectRange, ObjectStoreError } from '@ottla/base/objects'
import type { Clock } from '@ottla/base/time'

export const CHUNK_BYTES = 1024 * 1024
/** How long downloaded data is served from memory. Retries would otherwise keep a corrupt download there for good. */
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
   * The manifest entry of a truncated segment has a smaller size than its object, so readers of the same object may
   * pass different sizes.
   */
  readonly bytes: number
}

interface Chunk {
  /** Resolves when the chunk has arrived. */
  readonly content: Promise<Buffer>
  readonly expiresMs: number
  /** The content, once it has arrived. */
  arrived: Buffer | null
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
    for (let done = 0; done < into.length;) {
      const at = position + done
      const number = Math.floor(at / CHUNK_BYTES)
      const chunk = this.#take(object, number)
      chunk.readers++
      const content = await chunk.content
      const part = content.subarray(at % CHUNK_BYTES, (at % CHUNK_BYTES) + into.length - done)
      into.set(part, done)
      done += part.length
      const isShort = done < into.length && content.length < CHUNK_BYTES
      chunk.readers--
      if (chunk.isForgotten && chunk.readers === 0) freeBuffer(content)
      if (isShort) throw tooShort(object)
    }
  }

  /** Like `read`, but returns false instead of waiting for the store. */
  readCached(object: SizedObject, into: Uint8Array, position: number): boolean {
    for (let done = 0; done < into.length;) {
      const at = position + done
      const content = this.#cached(idOf(object, Math.floor(at / CHUNK_BYTES)))?.arrived
      const count = content?.copy(into, done, at % CHUNK_BYTES) ?? 0
      if (count === 0) return false
      done += count
    }
    return true
  }

  /**
   * Like `read`, but downloads exactly this range, in parallel requests, and caches nothing. The caller limits its
   * concurrent calls.
   */
  async download(object: SizedObject, into: Uint8Array, position: number): Promise<void> {
    const requests = Array.from({ length: Math.ceil(into.length / CHUNK_BYTES) }, async (_, number) => {
      const part = into.subarray(number * CHUNK_BYTES, (number + 1) * CHUNK_BYTES)
      const content = await this.#get(object.key, { position: position + number * CHUNK_BYTES, bytesMax: part.length })
      if (content.length < part.length) throw tooShort(object)
      part.set(content)
      freeBuffer(content)
    })
    // The caller frees the buffer after a failure, so no request may still write to it.
    for (const outcome of await Promise.allSettled(requests)) if (outcome.status === 'rejected') throw outcome.reason
  }

  /**
   * Caches an object that this broker has just uploaded, because readers will probably request it next. `chunks` is the
   * whole object, in parts of `CHUNK_BYTES`.
   */
  keep(key: string, chunks: readonly Buffer[]): void {
    const bytes = chunks.reduce((sum, { length }) => sum + length, 0)
    for (const [number, content] of chunks.entries()) {
      this.#chunks.set(idOf({ key, bytes }, number), {
        content: Promise.resolve(content),
        expiresMs: Number.POSITIVE_INFINITY,
        arrived: content,
        readers: 0,
        isForgotten: false,
      })
    }
    this.#evict()
  }

  #cached(id: string): Chunk | undefined {
    const known = this.#chunks.get(id)
    if (known === undefined) return undefined
    if (known.arrived !== null && known.expiresMs <= this.#options.clock.monotonicMs()) {
      this.#forget(id, known)
      return undefined
    }
    this.#chunks.delete(id)
    this.#chunks.set(id, known)
    return known
  }

  #take(object: SizedObject, number: number): Chunk {
    const id = idOf(object, number)
    const known = this.#cached(id)
    if (known !== undefined) return known
    const chunk: Chunk = {
      content: this.#load(object, number),
      expiresMs: this.#options.clock.monotonicMs() + CACHED_MS_MAX,
      arrived: null,
      readers: 0,
      isForgotten: false,
    }
    this.#chunks.set(id, chunk)
    chunk.content.then(
      (content) => {
        chunk.arrived = content
        // A truncated object may be restored, so the next read must download the chunk again.
        if (content.length < Math.min(CHUNK_BYTES, object.bytes - number * CHUNK_BYTES)) this.#chunks.delete(id)
        this.#evict()
      },
      () => {
        if (this.#chunks.get(id) === chunk) this.#chunks.delete(id)
      },
    )
    this.#evict()
    return chunk
  }

  async #load({ key, bytes }: SizedObject, number: number): Promise<Buffer> {
    const position = number * CHUNK_BYTES
    if (this.#waiting.length >= this.#options.waitingMax) {
      throw new ObjectStoreError('Too many object store reads are already queued', 'unavailable')
    }
    return await this.#get(key, { position, bytesMax: Math.min(CHUNK_BYTES, bytes - position) })
  }

  async #get(key: string, range: Omit<ObjectRange, 'signal'>): Promise<Buffer> {
    await this.#acquireReadPermit()
    try {
      this.requests.add(1)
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

  async #acquireReadPermit(): Promise<void> {
    if (this.#reading < Math.min(this.#options.readsMax(), this.#chunksMax)) {
      this.#reading++
      return
    }
    const permit = deferred<void>()
    this.#waiting.push(permit)
    await permit.promise
  }

  /** Evicts the least recently used chunks. Readers that are waiting for them still receive them. */
  #evict(): void {
    for (const [id, chunk] of this.#chunks) {
      if (this.#chunks.size <= this.#chunksMax) return
      if (chunk.arrived !== null) this.#forget(id, chunk)
    }
  }

  #forget(id: string, chunk: Chunk): void {
    this.#chunks.delete(id)
    chunk.isForgotten = true
    if (chunk.readers === 0) void chunk.content.then(freeBuffer)
  }
}

function tooShort({ key }: SizedObject): ObjectStoreError {
  return new ObjectStoreError(`Object "${key}" is shorter than the size in its manifest`, 'absent')
}

/** Returns a chunk's cache key. The key includes the object's size, which determines the length of the last chunk. */
function idOf({ key, bytes }: SizedObject, number: number): string {
  return `${number} ${bytes} ${key}`
}
