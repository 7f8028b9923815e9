/**
 * Orders one partition's batches: open (being filled), closed (not sent), pending (has a sequence, not acknowledged).
 * It is a state machine without network or timers: the sender polls it for batches, and reports the results.
 *
 * Order is preserved with several batches in flight, because a broker accepts an idempotent producer's batches only in
 * sequence order. If one batch fails, the broker rejects the later ones as out of order, and all are retried, oldest
 * first. While a batch awaits a retry, no new batch gets a sequence. A broker caches the last five batches, so it
 * deduplicates a batch whose response was lost. Therefore at most five batches may be in flight, counting those that
 * were stored after the oldest one was sent.
 *
 * All in-flight batches go to the same broker. A new leader without state for the producer accepts any sequence, so it
 * could store a later batch before an earlier one that the old leader has yet to reject.
 *
 * If the sequence numbers of the broker and the producer diverge, because the broker has lost records or the producer
 * has failed a batch, the epoch is bumped for this partition and the pending batches restart at sequence 0 (KIP-360,
 * KIP-588). Brokers track epochs per producer and partition, so other partitions are not affected.
 *
 * A broker rejects a whole batch for one invalid record. The calls that its response names are then taken out or, if it
 * names none, the batch is halved until the call at fault is alone. The parts take over the batch's sequence numbers.
 * Only the oldest batch is split or failed for its records, so no later batch is stored in between.
 */
import { assert } from '@ottla/base'
import type { NewRecord } from '@ottla/protocol/records'
import type { Blame, Delivery, ProducerBatch, ProducerIdentity, Stored } from './producer-batch.ts'

/** A broker can deduplicate this many recent batches per producer and partition. */
export const PENDING_MAX = 5

const SEQUENCES = 0x8000_0000
const EPOCH_MAX = 0x7fff
/**
 * After this long without a batch, the broker may have forgotten the producer (`producer.id.expiration.ms`, by default
 * a day).
 */
const IDLE_MS_MAX = 60_000

export interface PartitionQueueOptions {
  readonly topic: string
  readonly partition: number
  /**
   * The maximum number of batches in flight. It is 5 with idempotence, and 1 without, because order can then be
   * preserved only by waiting for each response.
   */
  readonly pendingMax: number
  readonly idempotent: boolean
  /** The linger time. If it is 0, an open batch is ready to send as soon as no batch is pending. */
  readonly lingerMs: number
}

interface NextOptions {
  readonly nodeId: number
  readonly topicId: string
  readonly flushing: boolean
  readonly isFull: boolean
}

export class PartitionQueue {
  readonly topic: string
  readonly partition: number
  readonly #options: PartitionQueueOptions
  #open: ProducerBatch | null = null
  readonly #closed: ProducerBatch[] = []
  readonly #pending: ProducerBatch[] = []
  #identity: ProducerIdentity | null = null
  #sequence = 0
  /** Whether the pending batches must restart at `#firstSequence` once none of them is in flight. */
  #mustRenumber = false
  #firstSequence = 0
  /** Whether renumbering also bumps the epoch. This is unnecessary if the producer gets a new producer id anyway. */
  #mustBumpEpoch = false
  /**
   * Whether the leader has stored a batch with this producer id and epoch, and will therefore reject out-of-order
   * batches.
   */
  #isKnown = false
  #notBeforeMs = 0
  /** When the latest batch was sent. */
  #sentMs = 0
  /** Half the size of the smallest batch that was rejected as too large. An open batch is closed at this size. */
  #bytesMax = Number.POSITIVE_INFINITY
  /** The broker that the latest batch was sent to, or −1 if none has been sent. */
  #nodeId = -1
  /** The topic id with which the latest batch was sent. A recreated topic has no producer state. */
  #topicId = ''
  /**
   * The number of failed attempts for the oldest batch since the last successful send. Failures of later batches result
   * from that failure, and are not counted.
   */
  failures = 0

  constructor(options: PartitionQueueOptions) {
    assert(
      options.pendingMax >= 1 && options.pendingMax <= PENDING_MAX,
      'pendingMax must be from 1 to 5, because brokers deduplicate only five batches',
    )
    this.topic = options.topic
    this.partition = options.partition
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#open === null && this.#closed.length === 0 && this.#pending.length === 0
  }

  /** True from the first failure of the oldest batch until a batch is stored or the queue is empty. */
  get isFailing(): boolean {
    return this.failures > 0 && !this.isEmpty
  }

  /** Whether the queue needs a producer id from the sender before it can send any batch. */
  get needsIdentity(): boolean {
    return this.#options.idempotent && this.#identity === null && !this.isEmpty
  }

  get identity(): ProducerIdentity | null {
    return this.#identity
  }

  /** Adds a record to the open batch. Returns false if there is no open batch, or if it is full and was closed. */
  append(record: NewRecord, delivery: Delivery): boolean {
    if (this.#open === null) return false
    if (this.#open.sizeBytes < this.#bytesMax && this.#open.append(record, delivery)) return true
    this.#close(this.#open)
    return false
  }

  /** Returns the open batch if this many more bytes fit into it. Otherwise closes it, and returns null. */
  openBatchFor(bytes: number): ProducerBatch | null {
    const open = this.#open
    if (open === null || open.sizeBytes + bytes <= Math.min(this.#bytesMax, open.builder.bytesMax)) return open
    this.#close(open)
    return null
  }

  /** Opens a new batch. It must already contain a record, because an empty batch cannot be sent. */
  begin(batch: ProducerBatch): void {
    assert(batch.recordCount > 0, 'A new batch must contain a record')
    assert(this.#open === null, 'The open batch must be closed before a new batch begins')
    this.#open = batch
  }

  closeOpenBatch(): void {
    if (this.#open !== null) this.#close(this.#open)
  }

  /** The batch that is being filled, or null. */
  get openBatch(): ProducerBatch | null {
    return this.#open
  }

  /**
   * Sets a new producer id or epoch. Sequence numbers restart at 0, including those of the pending batches. The epoch
   * may also change when a transaction begins.
   */
  adopt(identity: ProducerIdentity): void {
    const isFree = this.#identity === null || this.#pending.length === 0
    assert(this.#options.idempotent && isFree, 'The producer id must not be replaced while batches are pending')
    this.#identity = identity
    this.#sequence = 0
    this.#firstSequence = 0
    this.#isKnown = false
    this.#mustBumpEpoch = false
    this.#mustRenumber = this.#pending.length > 0
  }

  /**
   * Returns the batch to send to this broker now, or null, and marks it as in flight. `topicId` is the current id of
   * the topic. With `flushing`, an open batch is ready immediately. With `isFull`, the batch does not linger.
   */
  next(nowMs: number, options: NextOptions): ProducerBatch | null {
    const { nodeId, topicId } = options
    if (nowMs < this.#notBeforeMs || this.needsIdentity) return null
    if (nodeId !== this.#nodeId || topicId !== this.#topicId) {
      if (this.#hasInFlight) return null
      this.#isKnown = false
    }
    if (nowMs - this.#sentMs > IDLE_MS_MAX) this.#isKnown = false
    if (this.#mustRenumber && !this.#renumber()) return null
    // The first batch is sent alone until it is acknowledged, because a broker without state for the producer would
    // accept the second batch without the first. After a failure, batches are also sent one at a time, because a full
    // pipeline would probably fail again. The same holds for the parts of a split batch.
    if ((this.failures > 0 || !this.#isKnown || this.#pending[0]?.origin != null) && this.#hasInFlight) return null
    const again = this.#pending.find((batch, index) => index < this.#window && !batch.isInFlight)
    const batch = again ?? this.#take(nowMs, options)
    // The parts of a split batch already have a sequence, but their compression may not have finished.
    if (batch === null || !batch.close()) return null
    this.#nodeId = nodeId
    this.#topicId = topicId
    this.#sentMs = nowMs
    batch.isInFlight = true
    batch.wasSent = true
    return batch
  }

  /** When `next` should be called again, in ms. Infinity if only a response can change its result. */
  wakeMs(): number {
    if (this.isEmpty) return Number.POSITIVE_INFINITY
    const waits = this.#pending.some((batch) => !batch.isInFlight) || this.#closed.length > 0
    if (waits) return this.#notBeforeMs
    if (this.#open === null || this.#pending.length >= this.#options.pendingMax) return Number.POSITIVE_INFINITY
    return Math.max(this.#notBeforeMs, this.#open.createdMs + this.#options.lingerMs)
  }

  /** Called when the broker has stored the batch or, with acks 0, when the batch was written to the socket. */
  succeeded(batch: ProducerBatch, stored: Stored): void {
    for (let index = 0; this.#pending[index] !== batch; index++) this.#pending[index]!.storedAfter++
    this.#remove(batch)
    this.#isKnown = true
    this.failures = 0
    batch.succeed(stored)
  }

  /** Schedules a retry of the batch, after `notBeforeMs`. */
  retry(batch: ProducerBatch, error: Error, notBeforeMs: number): void {
    assert(this.#pending.includes(batch), 'A retried batch must be pending')
    batch.isInFlight = false
    batch.lastError = error
    if (this.#pending[0] === batch) this.failures++
    this.#notBeforeMs = Math.max(this.#notBeforeMs, notBeforeMs)
  }

  /**
   * Fails the batch, and reports the error to its callers. Later batches continue with a gap in the sequence, which the
   * broker will report.
   */
  failed(batch: ProducerBatch, error: Error): void {
    this.#remove(batch)
    batch.fail(error)
  }

  /** Sends the batch again without a backoff, after the older ones. The attempt does not count as a failure. */
  requeue(batch: ProducerBatch): void {
    batch.isInFlight = false
    this.#isKnown = false
  }

  /**
   * Fails the oldest batch, whose records the broker has rejected, and closes the gap that it leaves in the sequence.
   */
  rejected(batch: ProducerBatch, { error, blamed }: { error: Error; blamed: Blame }): void {
    assert(this.isHead(batch), 'A rejected batch must be the oldest')
    this.#remove(batch)
    batch.fail(error, blamed)
    this.failures = 0
    // If the batch may be stored, another batch with its sequence could be taken for a duplicate. The broker reports a
    // gap, if there is one.
    if (this.#identity === null || batch.hasUnknownAttempt) return
    if (batch.mayBeStored) {
      // A new epoch would store the other parts again. At this sequence, the broker accepts them only if the whole
      // batch was not stored.
      const others = this.#pending.filter(({ origin }) => origin === batch.origin)
      this.#place(others, batch.baseSequence)
    } else if (this.#identity.isTransactional) {
      // The epoch is fixed until the transaction ends. It will be aborted, so a delayed request with an old sequence
      // does no harm.
      this.#mustRenumber = true
      this.#firstSequence = batch.baseSequence
    } else this.loseSequence({ renew: false })
  }

  /** Replaces the oldest batch with its parts, which take over its sequence numbers. */
  replace(batch: ProducerBatch, { parts, isTooLarge }: { parts: readonly ProducerBatch[]; isTooLarge: boolean }): void {
    assert(this.isHead(batch), 'A split batch must be the oldest')
    this.#pending.splice(0, 1, ...parts)
    if (isTooLarge) this.#bytesMax = Math.min(this.#bytesMax, batch.sizeBytes / 2)
    this.failures = 0
    this.#place(parts, batch.baseSequence)
  }

  /**
   * Whether this is the oldest pending batch, and has its final sequence. An out-of-order error for any other batch is
   * only a consequence of an older batch's failure.
   */
  isHead(batch: ProducerBatch): boolean {
    return this.#pending[0] === batch && !this.#mustRenumber
  }

  /**
   * Handles a sequence number mismatch between the broker and the producer. All pending batches get a new epoch or,
   * with `renew`, a new producer id.
   */
  loseSequence(options: { renew: boolean }): void {
    this.#mustRenumber = true
    const isOver = options.renew || this.#identity === null || this.#identity.epoch >= EPOCH_MAX
    if (isOver) this.#identity = null
    this.#mustBumpEpoch = !isOver
  }

  /**
   * Removes and returns the batches whose delivery timeout started before `sinceMs`. In-flight batches may still be
   * stored.
   */
  expire(sinceMs: number): ProducerBatch[] {
    const expired = [...this.#pending, ...this.#closed].filter((batch) => batch.sinceMs < sinceMs)
    for (const batch of expired) this.#remove(batch)
    if (this.#open !== null && this.#open.sinceMs < sinceMs) {
      expired.push(this.#open)
      this.#open = null
    }
    return expired
  }

  /** Returns all batches that are neither acknowledged nor failed, oldest first. */
  unsettled(): ProducerBatch[] {
    return [...this.#pending, ...this.#closed, ...(this.#open === null ? [] : [this.#open])]
  }

  get #hasInFlight(): boolean {
    return this.#pending.some((batch) => batch.isInFlight)
  }

  /** How many pending batches may be sent without evicting the oldest from the broker's deduplication window. */
  get #window(): number {
    return this.#options.pendingMax - (this.#pending[0]?.storedAfter ?? 0)
  }

  #take(nowMs: number, options: NextOptions): ProducerBatch | null {
    if (this.#pending.length >= this.#window) return null
    if (this.#closed.length === 0 && this.#open !== null && this.#isDue(this.#open, nowMs, options)) {
      this.#close(this.#open)
    }
    const batch = this.#closed[0]
    if (batch === undefined || !batch.close()) return null
    this.#closed.shift()
    batch.place(this.#identity, this.#sequence)
    if (this.#identity !== null) this.#sequence = (this.#sequence + batch.recordCount) % SEQUENCES
    this.#pending.push(batch)
    return batch
  }

  /**
   * Whether the open batch is ready. Without linger, a record is sent at once, and later records accumulate while it is
   * in flight.
   */
  #isDue(open: ProducerBatch, nowMs: number, { flushing, isFull }: NextOptions): boolean {
    const lingerMs = isFull ? 0 : this.#options.lingerMs
    if (flushing) return true
    return lingerMs === 0 ? this.#pending.length === 0 : nowMs >= open.createdMs + lingerMs
  }

  /** Closes the open batch. This starts the compression of a large batch, which runs while earlier batches are sent. */
  #close(open: ProducerBatch): void {
    open.close()
    this.#closed.push(open)
    this.#open = null
  }

  /**
   * Renumbers the pending batches. Returns false while a batch is in flight, because its response refers to the old
   * sequence.
   */
  #renumber(): boolean {
    if (this.#hasInFlight) return false
    const known = this.#identity
    assert(known !== null, 'Renumbering batches requires a producer id')
    if (this.#mustBumpEpoch) this.#identity = { producerId: known.producerId, epoch: known.epoch + 1 }
    this.#mustBumpEpoch = false
    this.#isKnown = false
    this.#sequence = this.#place(this.#pending, this.#firstSequence)
    this.#mustRenumber = false
    return true
  }

  /** Gives the batches consecutive sequence numbers, and returns the next one. */
  #place(batches: readonly ProducerBatch[], firstSequence: number): number {
    let sequence = firstSequence
    for (const batch of batches) {
      batch.place(this.#identity, sequence)
      sequence = (sequence + batch.recordCount) % SEQUENCES
    }
    return sequence
  }

  #remove(batch: ProducerBatch): void {
    if (batch === this.#open) {
      this.#open = null
      return
    }
    const list = this.#pending.includes(batch) ? this.#pending : this.#closed
    const index = list.indexOf(batch)
    assert(index >= 0, 'A completed batch must belong to this queue')
    list.splice(index, 1)
  }
}
