/**
 * Buffers the fetched batches that the reader has not consumed yet, and tracks their size. Each partition has a queue.
 * The reader takes one batch of a partition, and releases the partition after processing that batch. It can therefore
 * process several partitions concurrently, and still receives the batches of each partition in order.
 */
import { getOrInsert } from '@ottla/base'
import type { FetchedBatch, ReaderPosition } from './fetched-batch.ts'
import type { PartitionPosition } from './partition-position.ts'

/** The number of empty slots at the front of a queue that triggers compaction of the array. */
const EMPTY_SLOTS_MAX = 1024
/** The default size limit for merged batches, before decompression. Merging larger batches has no benefit. */
const JOINED_BYTES_MAX = 1024 * 1024
/**
 * A visit to a partition ends with the batch that reaches one of these limits. Bytes alone would not limit compressed
 * records.
 */
const VISIT_BYTES_MAX = 256 * 1024
const VISIT_RECORDS_MAX = 500
/** A group's visit also ends after this much processing, in ms, even within a batch: see `Delivery.isTurnOver`. */
export const VISIT_MS_MAX = 200

export class FetchBuffer {
  readonly #queues = new Map<ReaderPosition, BufferedPartition>()
  /** The queues from which the reader can take a batch, in the order in which they are served. */
  #ready: BufferedPartition[] = []
  #bytes = 0

  /** The total size of the buffered batches, including those that are not currently available to the reader. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether there is a batch that the reader can take. */
  get isReady(): boolean {
    return this.#ready.length > 0
  }

  /** Whether the partition has buffered batches, or the reader is processing one of its batches. */
  holds(position: PartitionPosition): boolean {
    const queue = this.#queues.get(position)
    return queue !== undefined && (queue.isTaken || queue.length > 0)
  }

  push(position: PartitionPosition, batches: readonly FetchedBatch[]): void {
    if (batches.length === 0) return
    const queue = getOrInsert(this.#queues, position, () => new BufferedPartition(position))
    for (const batch of batches) {
      queue.push(batch)
      this.#bytes += batch.sizeBytes
    }
    this.#offer(queue)
  }

  /**
   * Takes the next batch, and locks its partition until `release`. Partitions are served round-robin, and one visit to
   * a partition covers the batches that were buffered when the visit began, up to its limits.
   */
  shift(): FetchedBatch | undefined {
    const queue = this.#ready.shift()
    if (queue === undefined) return undefined
    queue.isOffered = false
    queue.isTaken = true
    if (queue.batchesLeftInVisit <= 0) {
      queue.batchesLeftInVisit = queue.visitLength
      queue.visitMs = 0
    }
    return this.#takeFrom(queue)
  }

  /**
   * Dequeues further batches of the same partition, up to a total (including `batch`) of `recordsMax` records and
   * `bytesMax` bytes. Batches are not joined if offsets go backwards: in that case the log was truncated and rewritten.
   */
  takeMore(
    batch: FetchedBatch,
    recordsMax: number,
    { bytesMax = JOINED_BYTES_MAX, isWithinVisit = false } = {},
  ): FetchedBatch[] {
    const more: FetchedBatch[] = []
    const queue = this.#queueOf(batch)
    let leftRecords = recordsMax
    let leftBytes = bytesMax - batch.sizeBytes
    let { nextOffset } = batch
    for (let one = queue?.first; one !== undefined; one = queue?.first) {
      if (isWithinVisit && queue!.batchesLeftInVisit <= 0) break
      leftRecords -= one.recordCount
      leftBytes -= one.sizeBytes
      if (leftRecords < 0 || leftBytes < 0 || one.topicId !== batch.topicId || one.fromOffset < nextOffset) break
      more.push(this.#takeFrom(queue!))
      nextOffset = one.nextOffset
    }
    return more
  }

  /**
   * Returns a batch to the front of its partition's queue. Once released, that partition is served next, unless the
   * batch `hasFailed`: a batch that fails every time would then starve the other partitions.
   */
  putBack(batch: FetchedBatch, { hasFailed = false } = {}): void {
    const queue = this.#queueOf(batch)
    if (queue === undefined) return
    queue.putBack(batch)
    queue.batchesLeftInVisit = hasFailed ? 0 : queue.batchesLeftInVisit + 1
    this.#bytes += batch.sizeBytes
  }

  /** Adds processing time to the current visit. Called before `release`. */
  spend(batch: FetchedBatch, busyMs: number): void {
    const queue = this.#queueOf(batch)
    if (queue === undefined) return
    queue.visitMs += busyMs
    if (queue.visitMs >= VISIT_MS_MAX) queue.batchesLeftInVisit = 0
  }

  /** Called when the reader has processed the batch that it took from this partition, or has put the batch back. */
  release(position: ReaderPosition): void {
    const queue = this.#queues.get(position)
    if (queue === undefined) return
    queue.isTaken = false
    this.#offer(queue)
  }

  /** Withholds the partition's batches from the reader until `resume` is called. */
  pause(position: PartitionPosition): void {
    position.isPaused = true
    const queue = this.#queues.get(position)
    if (queue !== undefined) this.#withdraw(queue)
  }

  resume(position: PartitionPosition): void {
    position.isPaused = false
    const queue = this.#queues.get(position)
    if (queue !== undefined) this.#offer(queue)
  }

  /**
   * Drops the batches of paused partitions, except for requeued batches. The dropped batches are fetched again after
   * `resume`.
   */
  dropPaused(): void {
    for (const queue of this.#queues.values()) {
      const { position } = queue
      if (!position.isPaused || position.isFetching || queue.isTaken) continue
      const dropped = queue.dropNew()
      if (dropped[0] === undefined) continue
      for (const { sizeBytes } of dropped) this.#bytes -= sizeBytes
      position.fetchAgain(dropped[0])
    }
  }

  /** Drops the buffered batches of a partition that remains assigned. */
  empty(position: PartitionPosition): void {
    const queue = this.#queues.get(position)
    if (queue === undefined) return
    this.#bytes -= queue.clear()
    queue.batchesLeftInVisit = 0
    this.#withdraw(queue)
  }

  /** Removes a partition that is no longer assigned, and drops its buffered batches. */
  remove(position: PartitionPosition): void {
    this.empty(position)
    this.#queues.delete(position)
  }

  clear(): void {
    this.#queues.clear()
    this.#ready = []
    this.#bytes = 0
  }

  #queueOf({ position }: FetchedBatch): BufferedPartition | undefined {
    return position === null ? undefined : this.#queues.get(position)
  }

  #takeFrom(queue: BufferedPartition): FetchedBatch {
    const batch = queue.shift()
    queue.batchesLeftInVisit--
    this.#bytes -= batch.sizeBytes
    return batch
  }

  #offer(queue: BufferedPartition): void {
    if (queue.isTaken || queue.isOffered || queue.position.isPaused || queue.length === 0) return
    queue.isOffered = true
    if (queue.batchesLeftInVisit > 0) this.#ready.unshift(queue)
    else this.#ready.push(queue)
  }

  #withdraw(queue: BufferedPartition): void {
    if (!queue.isOffered) return
    queue.isOffered = false
    this.#ready = this.#ready.filter((one) => one !== queue)
  }
}

class BufferedPartition {
  readonly position: PartitionPosition
  /** Whether the reader is processing a batch of this partition. */
  isTaken = false
  /** Whether this queue is in the list of ready queues. */
  isOffered = false
  /**
   * The number of batches that the reader may still take before it moves on to the next partition. At most 0 between
   * visits.
   */
  batchesLeftInVisit = 0
  visitMs = 0
  /**
   * The queued batches. Slots before `#at` are set to null once their batches are taken, because a batch retains the
   * whole fetch response, and the queue of a lagging reader may never become empty.
   */
  #batches: (FetchedBatch | null)[] = []
  #at = 0
  /** Whether the first batch was delivered before and then requeued. */
  #hasRest = false

  constructor(position: PartitionPosition) {
    this.position = position
  }

  get length(): number {
    return this.#batches.length - this.#at
  }

  /** The number of batches in a visit that begins now. */
  get visitLength(): number {
    let count = 0
    for (
      let bytes = 0, records = 0;
      count < this.length && bytes < VISIT_BYTES_MAX && records < VISIT_RECORDS_MAX;
      count++
    ) {
      const batch = this.#batches[this.#at + count]!
      bytes += batch.sizeBytes
      records += batch.recordCount
    }
    return count
  }

  get first(): FetchedBatch | undefined {
    return this.#batches[this.#at] ?? undefined
  }

  push(batch: FetchedBatch): void {
    this.#batches.push(batch)
  }

  putBack(batch: FetchedBatch): void {
    this.#hasRest = true
    if (this.#at > 0) this.#batches[--this.#at] = batch
    else this.#batches.unshift(batch)
  }

  shift(): FetchedBatch {
    const batch = this.#batches[this.#at]!
    this.#hasRest = false
    this.#batches[this.#at++] = null
    if (this.length === 0 || this.#at >= EMPTY_SLOTS_MAX) {
      this.#batches = this.#batches.slice(this.#at)
      this.#at = 0
    }
    return batch
  }

  /** Drops and returns the batches that the reader has not received yet. */
  dropNew(): FetchedBatch[] {
    const left = this.#batches.slice(this.#at).filter((batch) => batch !== null)
    const retained = this.#hasRest ? left.splice(0, 1) : []
    // The remaining batch is copied, because it would otherwise retain the whole fetch response.
    this.#batches = retained.map((batch) => batch.withOwnMemory())
    this.#at = 0
    return left
  }

  /** Drops all batches and returns their total size. */
  clear(): number {
    let bytes = 0
    for (let at = this.#at; at < this.#batches.length; at++) bytes += this.#batches[at]!.sizeBytes
    this.#batches = []
    this.#at = 0
    this.#hasRest = false
    return bytes
  }
}
