/**
 * Holds each record from its arrival until a call has returned with it, or its partition is gone. The records are
 * queued in bulks, each of which is the argument of one call. This module has no I/O or timers.
 */
import { ZERO_UUID } from '@ottla/protocol'
import type { ConsumerRecord, FetchedBatch } from '../fetched-batch.ts'
import { partitionKey } from '../group/membership.ts'

/** Consecutive records of one batch. Never empty. */
export interface Chunk {
  readonly batch: FetchedBatch
  readonly records: readonly ConsumerRecord[]
}

export interface BulkLimits {
  readonly recordsMax: number
  readonly bytesMax: number
  readonly waitMs: number
}

/**
 * Returns the lowest offset that is held for a partition, or Infinity. Without a topic id, any topic of the name
 * counts.
 */
export type FirstOffsets = (of: { topic: string; partition: number; topicId?: string }) => number

export class Bulk {
  chunks: Chunk[]
  /** The monotonic time at which the call may begin. −Infinity once no more records are added. */
  dueMs: number

  constructor(chunks: Chunk[], dueMs = Number.NEGATIVE_INFINITY) {
    this.chunks = chunks
    this.dueMs = dueMs
  }

  get isSealed(): boolean {
    return this.dueMs === Number.NEGATIVE_INFINITY
  }

  get recordCount(): number {
    return this.chunks.reduce((count, { records }) => count + records.length, 0)
  }

  seal(): void {
    this.dueMs = Number.NEGATIVE_INFINITY
  }

  has(partitionKeys: ReadonlySet<string>): boolean {
    return this.chunks.some(({ batch }) => partitionKeys.has(partitionKey(batch)))
  }

  /** Returns shallow copies, so that a handler may change the array and reassign fields. The bytes are shared. */
  records(): ConsumerRecord[] {
    const copies: ConsumerRecord[] = []
    for (const { records } of this.chunks)
      for (const { topic, partition, offset, timestampMs, key, value, headers } of records)
        copies.push({ topic, partition, offset, timestampMs, key, value, headers })
    return copies
  }
}

export class Bulks {
  readonly #limits: BulkLimits
  /** In the order of arrival. All but the last are sealed. */
  #queue: Bulk[] = []
  /** What the last bulk can still take, unless it is sealed. */
  #recordsLeft = 0
  #bytesLeft = 0

  constructor(limits: BulkLimits) {
    this.#limits = limits
  }

  /** The bulk of the running call, or else of the next one. */
  get first(): Bulk | undefined {
    return this.#queue[0]
  }

  /** Whether a complete bulk waits behind the first one. */
  get isFull(): boolean {
    return this.#queue[1]?.isSealed === true
  }

  /** Adds all of the batch's records, or throws RecordFormatError or DecompressionError and adds none. */
  add(batch: FetchedBatch, nowMs: number): void {
    const records = batch.records()
    for (let from = 0; from < records.length;) {
      const last = this.#queue.at(-1)
      const bulk = last === undefined || last.isSealed ? this.#open(nowMs) : last
      let until = from
      for (; until < records.length && this.#recordsLeft > 0; until++) {
        this.#bytesLeft -= sizeOf(records[until]!)
        if (this.#bytesLeft < 0 && this.#recordsLeft < this.#limits.recordsMax) break
        this.#recordsLeft--
      }
      if (until > from) bulk.chunks.push({ batch, records: records.slice(from, until) })
      if (this.#recordsLeft === 0 || this.#bytesLeft <= 0) bulk.seal()
      from = until
    }
  }

  /** Removes a bulk whose records are processed, unless it is gone already. */
  finish(bulk: Bulk): void {
    if (this.#queue[0] === bulk) this.#queue.shift()
  }

  /** Replaces the first bulk, which must have several records, with its halves, and returns them. */
  halve(): Bulk[] {
    const whole = this.#queue[0]!
    const halves = [new Bulk([]), new Bulk([])] as const
    let left = whole.recordCount >> 1
    for (const { batch, records } of whole.chunks) {
      const count = Math.min(left, records.length)
      if (count > 0) halves[0].chunks.push({ batch, records: records.slice(0, count) })
      if (count < records.length) halves[1].chunks.push({ batch, records: records.slice(count) })
      left -= count
    }
    this.#queue.splice(0, 1, ...halves)
    return [...halves]
  }

  drop(partitionKeys: ReadonlySet<string>): void {
    for (const bulk of this.#queue)
      bulk.chunks = bulk.chunks.filter(({ batch }) => !partitionKeys.has(partitionKey(batch)))
    this.#queue = this.#queue.filter(({ chunks }) => chunks.length > 0)
  }

  /** The lowest offset need not be the oldest record's, because offsets go back when a log is truncated. */
  firstOffsets(): FirstOffsets {
    const all = this.#queue.flatMap(({ chunks }) => chunks)
    const byPartition = Map.groupBy(all, ({ batch }) => partitionKey(batch))
    return ({ topicId = ZERO_UUID, ...of }) => {
      let first = Number.POSITIVE_INFINITY
      for (const { batch, records } of byPartition.get(partitionKey(of)) ?? []) {
        const isOfDeletedTopic = topicId !== batch.topicId && topicId !== ZERO_UUID && batch.topicId !== ZERO_UUID
        if (!isOfDeletedTopic) first = Math.min(first, records[0]!.offset)
      }
      return first
    }
  }

  #open(nowMs: number): Bulk {
    const bulk = new Bulk([], nowMs + this.#limits.waitMs)
    this.#queue.push(bulk)
    this.#recordsLeft = this.#limits.recordsMax
    this.#bytesLeft = this.#limits.bytesMax
    return bulk
  }
}

function sizeOf({ key, value, headers }: ConsumerRecord): number {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0)
  return bytes
}
