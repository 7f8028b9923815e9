/**
 * Collects batches of many partitions, and stores them together: one object per interval, or per `objectBytesMax` if
 * that is reached first. So the number of object store requests does not grow with the number of partitions. An object
 * contains only batches; the references in the logs record where each one is.
 *
 * Several uploads may be in flight. A partition's batches are completed in arrival order, even if a later object is
 * stored first, because their owner appends them in that order. While the store is slow, objects grow in size rather
 * than in number.
 */
import { allocateOffHeap, Counter, type Deferred, deferred, freeBuffer } from '@ottla/base'
import type { ObjectSource } from '@ottla/base/objects'
import type { Timer } from '@ottla/base/time'
import type { Uuid } from '@ottla/protocol'
import { HedgedRequests, type HedgedRequestsOptions } from '../remote/hedged-requests.ts'
import { CHUNK_BYTES } from '../remote/object-chunks.ts'
import type { TimedStore } from '../remote/timed-store.ts'
import { type BatchLocation, objectKey, type SharedObject } from '../segment/diskless-reference.ts'
import { type ObjectNumbers, ReferencedObjects } from './referenced-objects.ts'

export interface ObjectWriterOptions extends HedgedRequestsOptions {
  readonly store: Pick<TimedStore, 'put'>
  readonly clusterId: () => string
  readonly brokerId: number
  /** The writer's initial id, which is unique and random. */
  readonly writer: Uuid
  /** How long a batch waits for more batches before it is uploaded. */
  readonly intervalMs: () => number
  readonly objectBytesMax: () => number
  /** The maximum number of uploads in flight. */
  readonly uploadsMax: number
  /** The total size of pending batches at which producers are paused. At twice this size, batches are rejected. */
  readonly bytesMax: number
  /** Receives the content of each stored object, in chunks of `CHUNK_BYTES`. */
  readonly stored: (key: string, chunks: readonly Buffer[]) => void
}

export interface CollectedBatch {
  /** A key that uniquely identifies the partition. */
  readonly partition: string
  /** Copied before `add` returns. */
  readonly bytes: Buffer
  /**
   * Called once, with the batch's location or the store's error. After an error the object may exist nevertheless. Must
   * not throw.
   */
  readonly onResult: (outcome: BatchLocation | Error) => void
}

interface Waiting {
  /** The bytes of the batch. Empty once they have been copied into the object's content. */
  readonly bytes: Buffer
  readonly size: number
  readonly onResult: CollectedBatch['onResult']
  outcome: BatchLocation | Error | null
}

/** The pending batches of one partition. */
interface Queue {
  readonly partition: string
  readonly waiting: Waiting[]
}

/** The batches of one object, by partition. */
type Collection = Map<Queue, Waiting[]>

export class ObjectWriter implements AsyncDisposable {
  /** The writer id in the keys of new objects. If the owner replaces it, the object numbers continue. */
  id: Uuid
  readonly traffic = { objects: new Counter(), failedObjects: new Counter(), bytes: new Counter() }
  readonly #options: ObjectWriterOptions
  readonly #uploading: HedgedRequests
  readonly #queues = new Map<string, Queue>()
  #collection: Collection = new Map()
  #collectedBytes = 0
  /** The linger timer. It runs while the current object may still wait for more batches. */
  #timer: Timer | null = null
  #isDue = false
  #heldBytes = 0
  /** The numbers of the objects that still have pending batches, in ascending order. */
  readonly #open = new Set<number>()
  readonly #referenced = new ReferencedObjects()
  #uploads = 0
  #nextNumber = 0
  #capacity: Deferred<void> | null = null
  #isEnding = false
  readonly #ended = deferred<void>()

  constructor(options: ObjectWriterOptions) {
    this.#options = options
    this.id = options.writer
    this.#uploading = new HedgedRequests(options)
  }

  /** The size of the pending batches. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  /** Resolves when the pending bytes fall below `bytesMax`. Null if that is already the case. */
  get whenWritable(): Promise<void> | null {
    if (this.#heldBytes < this.#options.bytesMax) return null
    this.#capacity ??= deferred()
    return this.#capacity.promise
  }

  /** All batches in objects with a lower number than this have been completed. */
  get completedNumber(): number {
    const [first = this.#nextNumber] = this.#open
    return first
  }

  /** See `ReferencedObjects`. */
  stillReferenced(mergedBelow: (partition: string) => number): ObjectNumbers[] {
    return this.#referenced.stillReferenced(mergedBelow)
  }

  /** Returns false, and does not store the batch, if the buffer is full. A single batch always fits. */
  add({ partition, bytes, onResult }: CollectedBatch): boolean {
    const { bytesMax, objectBytesMax } = this.#options
    if (this.#isEnding || (this.#heldBytes > 0 && this.#heldBytes + bytes.length > bytesMax * 2)) return false
    const queue = this.#queueOf(partition)
    const waiting: Waiting = { bytes: Buffer.from(bytes), size: bytes.length, onResult, outcome: null }
    queue.waiting.push(waiting)
    const collected = this.#collection.get(queue)
    if (collected === undefined) this.#collection.set(queue, [waiting])
    else collected.push(waiting)
    this.#heldBytes += bytes.length
    this.#collectedBytes += bytes.length
    if (this.#collectedBytes >= objectBytesMax()) this.#isDue = true
    else this.#timer ??= this.#options.timers.after(this.#options.intervalMs(), this.#due)
    this.#uploadIfDue()
    return true
  }

  #queueOf(partition: string): Queue {
    const known = this.#queues.get(partition)
    if (known !== undefined) return known
    const queue = { partition, waiting: [] }
    this.#queues.set(partition, queue)
    return queue
  }

  readonly #due = (): void => {
    this.#isDue = true
    this.#uploadIfDue()
  }

  #uploadIfDue(): void {
    if (!this.#isDue || this.#uploads >= this.#options.uploadsMax || this.#collection.size === 0) return
    const collection = this.#collection
    this.#collection = new Map()
    this.#collectedBytes = 0
    this.#isDue = false
    this.#timer?.cancel()
    this.#timer = null
    void this.#upload(collection)
  }

  async #upload(collection: Collection): Promise<void> {
    const { clusterId, brokerId, store, stored } = this.#options
    const batches = [...collection.values()].flat()
    const chunks = chunksOf(batches)
    const bytes = chunks.reduce((sum, { length }) => sum + length, 0)
    const number = this.#nextNumber++
    const object: SharedObject = { writer: this.id, brokerId, number, bytes }
    const key = objectKey(clusterId(), object)
    this.#uploads++
    this.#open.add(number)
    for (const { partition } of collection.keys()) this.#referenced.add(partition, number)
    const put = (signal: AbortSignal): Promise<string> => store.put(key, sourceOf(chunks), { signal, isUrgent: true })
    const failure = await this.#uploading.run(bytes, put).then(
      () => null,
      (error: Error) => error,
    )
    if (failure === null) {
      this.traffic.objects.add()
      this.traffic.bytes.add(bytes)
      stored(key, chunks)
    } else this.traffic.failedObjects.add()
    let position = 0
    for (const batch of batches) {
      const { size } = batch
      batch.outcome = failure ?? { object, position, size }
      position += size
    }
    this.#uploads--
    this.#uploadIfDue()
    // A large object has thousands of batches, and each has a completion callback.
    await this.#options.timers.scheduler.finish('requests', this.#completeBatches(collection))
    this.#open.delete(number)
    this.#endIfDone()
  }

  /**
   * Completes the batches at the head of each partition's queue whose outcome is known. Their owners append them from
   * the callback.
   */
  *#completeBatches(collection: Collection): Generator<void, void> {
    for (const queue of collection.keys()) {
      while (queue.waiting[0]?.outcome != null) {
        const { size, onResult, outcome } = queue.waiting.shift()!
        this.#release(size)
        onResult(outcome!)
        yield
      }
      // An earlier completion may already have emptied the queue, in which case new batches have their own queue.
      if (queue.waiting.length === 0 && this.#queues.get(queue.partition) === queue)
        this.#queues.delete(queue.partition)
    }
  }

  #release(bytes: number): void {
    this.#heldBytes -= bytes
    if (this.#capacity === null || this.#heldBytes >= this.#options.bytesMax) return
    this.#capacity.resolve()
    this.#capacity = null
  }

  #endIfDone(): void {
    if (this.#isEnding && this.#open.size === 0 && this.#collection.size === 0) this.#ended.resolve()
  }

  /** Uploads the collected batches immediately. Resolves when all of them are completed. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnding = true
    this.#due()
    this.#endIfDone()
    await this.#ended.promise
  }
}

/** Returns the content of the object, split into the chunks that the cache stores individually. */
function chunksOf(batches: readonly Waiting[]): Buffer[] {
  const bytes = batches.reduce((sum, { size }) => sum + size, 0)
  const chunks: Buffer[] = []
  for (let at = 0; at < bytes; at += CHUNK_BYTES) chunks.push(allocateOffHeap(Math.min(CHUNK_BYTES, bytes - at)))
  let position = 0
  for (const batch of batches) {
    for (let done = 0; done < batch.size;) {
      const count = batch.bytes.copy(chunks[Math.floor(position / CHUNK_BYTES)]!, position % CHUNK_BYTES, done)
      done += count
      position += count
    }
    freeBuffer(batch.bytes)
  }
  return chunks
}

function sourceOf(chunks: readonly Buffer[]): ObjectSource {
  const read = async (into: Uint8Array, position: number): Promise<number> => {
    let done = 0
    for (let at = position; done < into.length && at < size; at = position + done) {
      const chunk = chunks[Math.floor(at / CHUNK_BYTES)]!
      // Another attempt has stored the object, and the cache has freed the chunk since. The short read fails this
      // attempt.
      if (chunk.length === 0) break
      done += chunk.copy(into, done, at % CHUNK_BYTES)
    }
    return done
  }
  const size = chunks.reduce((sum, { length }) => sum + length, 0)
  return { size, read }
}
