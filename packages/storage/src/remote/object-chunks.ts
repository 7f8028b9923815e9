/**
 * Reads parts of objects that never change, in chunks that stay in memory for a while. A reader that goes on in order finds the next
 * chunks there: they are read ahead.
 *
 * Chunks have a budget, in which those that are on their way count. A request that finds no place waits in a short queue. So a slow
 * store costs a bounded part of the memory. The memory of a chunk is freed at once when it is forgotten (free-buffer.ts).
 */
import { assert, Counter, type Deferred, deferred, freeBuffer } from '@ottla/base'
import { type ObjectPart, type ObjectRange, ObjectStoreError } from '@ottla/base/objects'

export const CHUNK_BYTES = 1024 * 1024
/** Chunks that are read ahead of a reader that reads in order. */
const AHEAD_MAX = 4

export interface ObjectChunksOptions {
  readonly store: { get(key: string, range: Omit<ObjectRange, 'signal'>): Promise<Pick<ObjectPart, 'content'>> }
  readonly bytesMax: number
  /** Requests to the store at the same time. */
  readonly readsMax: () => number
  /** Requests that wait for that. */
  readonly waitingMax: number
}

interface Chunk {
  /** Resolves when the chunk has arrived. */
  readonly content: Promise<Buffer>
  hasArrived: boolean
  /** Reads that wait for it, or are about to copy from it. */
  readers: number
  isForgotten: boolean
}

export class ObjectChunks {
  readonly #options: ObjectChunksOptions
  readonly #chunksMax: number
  /** By key and number, the least recently used first. */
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
  async read(
    object: { readonly key: string; readonly bytes: number },
    into: Uint8Array,
    position: number,
  ): Promise<void> {
    assert(position >= 0 && position + into.length <= object.bytes, 'A read lies inside its object')
    for (let done = 0; done < into.length; ) {
      const at = position + done
      const number = Math.floor(at / CHUNK_BYTES)
      const isInOrder = this.#chunks.get(idOf(object.key, number - 1))?.hasArrived === true
      const chunk = this.#take(object, number)
      chunk.readers++
      if (isInOrder) this.#readAhead(object, number)
      const content = await chunk.content
      const part = content.subarray(at % CHUNK_BYTES, (at % CHUNK_BYTES) + into.length - done)
      into.set(part, done)
      done += part.length
      const isShort = part.length === 0
      chunk.readers--
      if (chunk.isForgotten && chunk.readers === 0) freeBuffer(content)
      if (isShort) throw new ObjectStoreError(`Object "${object.key}" is shorter than its manifest says`, 'absent')
    }
  }

  /** Keeps what this broker has just written, as readers probably want it next. `chunks`: the whole object, in parts of `CHUNK_BYTES`. */
  keep(key: string, chunks: readonly Buffer[]): void {
    for (const [number, content] of chunks.entries()) {
      this.#chunks.set(idOf(key, number), {
        content: Promise.resolve(content),
        hasArrived: true,
        readers: 0,
        isForgotten: false,
      })
    }
    this.#makeRoom()
  }

  #take(object: { readonly key: string; readonly bytes: number }, number: number): Chunk {
    const id = idOf(object.key, number)
    const known = this.#chunks.get(id)
    if (known !== undefined) {
      this.#chunks.delete(id)
      this.#chunks.set(id, known)
      return known
    }
    const chunk: Chunk = { content: this.#load(object, number), hasArrived: false, readers: 0, isForgotten: false }
    this.#chunks.set(id, chunk)
    chunk.content.then(
      () => {
        chunk.hasArrived = true
        this.#makeRoom()
      },
      () => {
        if (this.#chunks.get(id) === chunk) this.#chunks.delete(id)
      },
    )
    this.#makeRoom()
    return chunk
  }

  #readAhead(object: { readonly key: string; readonly bytes: number }, number: number): void {
    const last = Math.min(number + AHEAD_MAX, Math.ceil(object.bytes / CHUNK_BYTES) - 1)
    const isRoom = (): boolean => this.#reading < this.#options.readsMax() && this.#reading + 2 < this.#chunksMax
    for (let next = number + 1; next <= last && isRoom(); next++) this.#take(object, next)
  }

  async #load({ key, bytes }: { readonly key: string; readonly bytes: number }, number: number): Promise<Buffer> {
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
      // It takes over the place.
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
      throw new ObjectStoreError('Too many reads of the object store wait already', 'unavailable')
    }
    const turn = deferred<void>()
    this.#waiting.push(turn)
    await turn.promise
  }

  /** Forgets the chunks that were not used for longest. Their readers keep what they wait for. */
  #makeRoom(): void {
    for (const [id, chunk] of this.#chunks) {
      if (this.#chunks.size <= this.#chunksMax) return
      if (!chunk.hasArrived) continue
      this.#chunks.delete(id)
      chunk.isForgotten = true
      if (chunk.readers === 0) void chunk.content.then(freeBuffer)
    }
  }
}

function idOf(key: string, number: number): string {
  return `${number} ${key}`
}
