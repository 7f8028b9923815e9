/**
 * Stores the producers of one log as rows of one buffer, in the order in which they were added, with a hash index by
 * producer id. producer-state.ts decides what the rows contain.
 *
 * A log may have 100,000 producers. As objects they would take 460 bytes of heap each, and loading them would block the
 * event loop for hundreds of milliseconds.
 */

/** The number of batches retained per producer: as many as a client may have in flight. */
const BATCHES_REMEMBERED_MAX = 5

// The position of each field in its row, in words of 8 bytes.
const PRODUCER_ID = 0
const TXN_FIRST_OFFSET = 1
const LAST_TIMESTAMP_MS = 2
const SEEN_MS = 3
const BATCHES = 6
const BATCH_LAST_OFFSET = 0
const BATCH_TIMESTAMP_MS = 1
const BATCH_WORDS = 3
const ROW_WORDS = BATCHES + BATCHES_REMEMBERED_MAX * BATCH_WORDS

// The positions of the fields of 4 bytes, in half words.
const EPOCH = 8
const COORDINATOR_EPOCH = 9
const BATCH_COUNT = 10
const BATCH_LAST_SEQUENCE = 4
const BATCH_OFFSET_DELTA = 5

export interface RememberedBatch {
  readonly lastSequence: number
  readonly lastOffset: number
  readonly offsetDelta: number
  readonly timestampMs: number
}

/** Two views of the same rows. */
interface Rows {
  readonly words: Float64Array
  readonly halves: Int32Array
}

export class ProducerTable {
  #rows = allocateRows(0)
  /**
   * Open addressing with linear probing. A slot holds a row's number plus 1, or 0. At least half of the slots are free.
   */
  #slots = new Int32Array(1)
  #count = 0

  get count(): number {
    return this.#count
  }

  get memoryBytes(): number {
    return this.#rows.words.byteLength + this.#slots.byteLength
  }

  /** Returns the producer in this row, from 0 to `count` − 1. */
  at(row: number): ProducerState {
    return new ProducerState(this.#rows, row * ROW_WORDS)
  }

  find(producerId: number): ProducerState | undefined {
    const row = this.#slots[this.#slotOf(producerId)]! - 1
    return row < 0 ? undefined : this.at(row)
  }

  /** Adds a producer that the table does not have. */
  add(producerId: number, epoch: number): ProducerState {
    if (this.#count * ROW_WORDS === this.#rows.words.length) this.#resize(Math.max(1, 2 * this.#count))
    const { words, halves } = this.#rows
    const at = this.#count * ROW_WORDS
    this.#slots[this.#slotOf(producerId)] = ++this.#count
    words[at + PRODUCER_ID] = producerId
    words[at + TXN_FIRST_OFFSET] = -1
    words[at + LAST_TIMESTAMP_MS] = -1
    words[at + SEEN_MS] = -1
    halves[2 * at + EPOCH] = epoch
    halves[2 * at + COORDINATOR_EPOCH] = -1
    halves[2 * at + BATCH_COUNT] = 0
    return new ProducerState(this.#rows, at)
  }

  /** Removes the producers for which `isRemoved` returns true, and returns their number. O(producers). */
  remove(isRemoved: (state: ProducerState) => boolean): number {
    const { words } = this.#rows
    const before = this.#count
    this.#count = 0
    // Consecutive retained rows are moved together.
    let from = 0
    for (let row = 0; row <= before; row++) {
      if (row < before && !isRemoved(this.at(row))) continue
      if (from < row && from > this.#count) words.copyWithin(this.#count * ROW_WORDS, from * ROW_WORDS, row * ROW_WORDS)
      this.#count += row - from
      from = row + 1
    }
    if (this.#count === before) return 0
    if (4 * this.#count * ROW_WORDS < words.length) this.#resize(this.#count)
    else this.#index()
    return before - this.#count
  }

  /** Removes all producers, and allocates rows for `capacity` new ones. */
  clear(capacity = 0): void {
    this.#count = 0
    this.#resize(capacity)
  }

  #resize(capacity: number): void {
    const rows = allocateRows(capacity)
    rows.words.set(this.#rows.words.subarray(0, this.#count * ROW_WORDS))
    this.#rows = rows
    this.#slots = new Int32Array(2 ** Math.ceil(Math.log2(Math.max(1, 2 * capacity))))
    this.#index()
  }

  #index(): void {
    const { words } = this.#rows
    this.#slots.fill(0)
    for (let row = 0; row < this.#count; row++)
      this.#slots[this.#slotOf(words[row * ROW_WORDS + PRODUCER_ID]!)] = row + 1
  }

  /** Returns the producer's slot, or else the free slot that it would get. */
  #slotOf(producerId: number): number {
    const { words } = this.#rows
    const slots = this.#slots
    const mask = slots.length - 1
    let slot = hashOf(producerId) & mask
    while (slots[slot] !== 0 && words[(slots[slot]! - 1) * ROW_WORDS + PRODUCER_ID] !== producerId)
      slot = (slot + 1) & mask
    return slot
  }
}

function allocateRows(capacity: number): Rows {
  const words = new Float64Array(capacity * ROW_WORDS)
  return { words, halves: new Int32Array(words.buffer) }
}

/** Mixes all bits, because brokers assign producer ids in blocks. */
function hashOf(producerId: number): number {
  const mixed = Math.imul((producerId | 0) ^ Math.imul(producerId / 2 ** 32, 0x85eb_ca6b), 0x9e37_79b1)
  return mixed ^ (mixed >>> 15)
}

/** A view of one row. It is valid until a producer is added or removed. */
export class ProducerState {
  readonly #words: Float64Array
  readonly #halves: Int32Array
  readonly #at: number

  constructor({ words, halves }: Rows, at: number) {
    this.#words = words
    this.#halves = halves
    this.#at = at
  }

  get producerId(): number {
    return this.#words[this.#at + PRODUCER_ID]!
  }
  get epoch(): number {
    return this.#halves[2 * this.#at + EPOCH]!
  }
  get coordinatorEpoch(): number {
    return this.#halves[2 * this.#at + COORDINATOR_EPOCH]!
  }
  set coordinatorEpoch(epoch: number) {
    this.#halves[2 * this.#at + COORDINATOR_EPOCH] = epoch
  }
  get currentTxnFirstOffset(): number {
    return this.#words[this.#at + TXN_FIRST_OFFSET]!
  }
  set currentTxnFirstOffset(offset: number) {
    this.#words[this.#at + TXN_FIRST_OFFSET] = offset
  }
  get lastTimestampMs(): number {
    return this.#words[this.#at + LAST_TIMESTAMP_MS]!
  }
  set lastTimestampMs(timestampMs: number) {
    this.#words[this.#at + LAST_TIMESTAMP_MS] = timestampMs
  }
  /**
   * When the producer's last batch was appended or replayed, by this broker's clock. −1 if the producer is known only
   * from a snapshot.
   */
  get seenMs(): number {
    return this.#words[this.#at + SEEN_MS]!
  }
  set seenMs(nowMs: number) {
    this.#words[this.#at + SEEN_MS] = nowMs
  }

  /**
   * When the producer was last active. Records may have old timestamps, for example when a topic is mirrored from
   * another cluster, or timestamps in the future. So the append time is used if it is known. Otherwise the producer
   * would either expire immediately, so that its retries would create duplicates, or never expire.
   */
  get newestMs(): number {
    return this.seenMs >= 0 ? this.seenMs : this.lastTimestampMs
  }

  get batchCount(): number {
    return this.#halves[2 * this.#at + BATCH_COUNT]!
  }
  get lastBatch(): RememberedBatch | undefined {
    return this.batchCount === 0 ? undefined : this.batchAt(this.batchCount - 1)
  }

  /** Returns a retained batch. The oldest has index 0. */
  batchAt(index: number): RememberedBatch {
    const at = this.#at + BATCHES + index * BATCH_WORDS
    return {
      lastSequence: this.#halves[2 * at + BATCH_LAST_SEQUENCE]!,
      lastOffset: this.#words[at + BATCH_LAST_OFFSET]!,
      offsetDelta: this.#halves[2 * at + BATCH_OFFSET_DELTA]!,
      timestampMs: this.#words[at + BATCH_TIMESTAMP_MS]!,
    }
  }

  /** Adds the newest batch, which may displace the oldest. */
  remember(batch: RememberedBatch): void {
    const first = this.#at + BATCHES
    if (this.batchCount < BATCHES_REMEMBERED_MAX) this.#halves[2 * this.#at + BATCH_COUNT] = this.batchCount + 1
    else this.#dropOldest()
    const at = first + (this.batchCount - 1) * BATCH_WORDS
    this.#halves[2 * at + BATCH_LAST_SEQUENCE] = batch.lastSequence
    this.#words[at + BATCH_LAST_OFFSET] = batch.lastOffset
    this.#halves[2 * at + BATCH_OFFSET_DELTA] = batch.offsetDelta
    this.#words[at + BATCH_TIMESTAMP_MS] = batch.timestampMs
    this.lastTimestampMs = batch.timestampMs
  }

  /** A loop is faster than `copyWithin` for so few bytes. */
  #dropOldest(): void {
    const halves = this.#halves
    const end = 2 * (this.#at + ROW_WORDS - BATCH_WORDS)
    for (let at = 2 * (this.#at + BATCHES); at < end; at++) halves[at] = halves[at + 2 * BATCH_WORDS]!
  }

  /** Forgets the batches of the previous epoch. */
  beginEpoch(epoch: number): void {
    this.#halves[2 * this.#at + EPOCH] = epoch
    this.#halves[2 * this.#at + BATCH_COUNT] = 0
  }
}
