/**
 * A test model of a partition across unclean leader elections, record deletion and topic recreation. It serves fetches
 * like Apache Kafka. Each record has a unique value.
 */

import { type ErrorName, errorCode, type RequestOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { BatchBuilder, buildEndTransactionBatch } from '@ottla/protocol/records'

type FetchedRow = RequestOf<typeof Fetch>['topics'][number]['partitions'][number]

interface Batch {
  readonly baseOffset: number
  readonly nextOffset: number
  /** The record values. Empty for a transaction marker. */
  readonly values: readonly string[]
  readonly bytes: Buffer
}

export class ChangingLog {
  topicId = topicIdOf(0)
  startOffset = 0
  #topicCount = 1
  #valueCount = 0
  #batches: Batch[] = []
  /** The start offset of each leader epoch, oldest first. */
  #epochs = [{ epoch: 0, startOffset: 0 }]

  get endOffset(): number {
    return this.#batches.at(-1)?.nextOffset ?? 0
  }

  get leaderEpoch(): number {
    return this.#epochs.at(-1)!.epoch
  }

  append(recordCount: number): void {
    const values = Array.from({ length: recordCount }, () => `v${this.#valueCount++}`)
    const builder = new BatchBuilder()
    for (const value of values) builder.append({ timestampMs: 1, key: null, value })
    this.#push(values, builder.build({ baseOffset: this.endOffset, leaderEpoch: this.leaderEpoch }))
  }

  appendMarker(): void {
    const { endOffset: baseOffset, leaderEpoch } = this
    const producer = { producerId: 99, producerEpoch: 0, coordinatorEpoch: 0 }
    this.#push([], buildEndTransactionBatch({ ...producer, commit: true, timestampMs: 1, baseOffset, leaderEpoch }))
  }

  /** Elects a new leader that lacks the last `lostBatches` batches. */
  elect(options: { lostBatches: number }): void {
    const epoch = this.leaderEpoch + 1
    const retainedMin = this.#batches.filter(({ baseOffset }) => baseOffset < this.startOffset).length
    this.#batches.length = Math.max(retainedMin, this.#batches.length - options.lostBatches)
    const { endOffset: startOffset } = this
    this.#epochs = [...this.#epochs.filter((row) => row.startOffset < startOffset), { epoch, startOffset }]
  }

  deleteRecords(beforeOffset: number): void {
    const last = this.#epochs.findLast(({ startOffset }) => startOffset <= beforeOffset)!
    const later = this.#epochs.filter(({ startOffset }) => startOffset > beforeOffset)
    this.#epochs = [{ epoch: last.epoch, startOffset: beforeOffset }, ...later]
    this.startOffset = beforeOffset
  }

  createAgain(): void {
    this.topicId = topicIdOf(this.#topicCount++)
    this.startOffset = 0
    this.#batches = []
    this.#epochs = [{ epoch: 0, startOffset: 0 }]
  }

  values(range: { from: number; to?: number }): string[] {
    const { from, to = this.endOffset } = range
    return this.#batches.flatMap(({ baseOffset, values }) =>
      values.filter((_, index) => baseOffset + index >= from && baseOffset + index < to),
    )
  }

  /** The leader epoch of the record that precedes this offset. */
  epochBefore(offset: number): number {
    return this.#epochs.findLast(({ startOffset }) => startOffset < offset)?.epoch ?? -1
  }

  /** Returns the offset at which a reader resumes after it has read up to this offset. */
  continuesAt(read: { offset: number; leaderEpoch: number }): number {
    const end = read.leaderEpoch < 0 ? this.endOffset : this.#endOf(read.leaderEpoch).endOffset
    return Math.max(this.startOffset, Math.min(read.offset, end))
  }

  /** Returns the response to a fetch, with a limited number of batches. */
  fetch(row: FetchedRow, options: { topicId: string; batchesMax: number }) {
    const { currentLeaderEpoch, lastFetchedEpoch, fetchOffset } = row
    const shared = { partitionIndex: row.partition, highWatermark: this.endOffset, abortedTransactions: null }
    const errorResponse = (error: ErrorName) => ({ ...shared, errorCode: errorCode(error), records: null })
    if (options.topicId !== this.topicId) return errorResponse('UNKNOWN_TOPIC_ID')
    if (currentLeaderEpoch >= 0 && currentLeaderEpoch < this.leaderEpoch) return errorResponse('FENCED_LEADER_EPOCH')
    if (fetchOffset < this.startOffset) return errorResponse('OFFSET_OUT_OF_RANGE')
    if (lastFetchedEpoch >= 0) {
      const divergingEpoch = this.#endOf(lastFetchedEpoch)
      const isDiverging = divergingEpoch.epoch < lastFetchedEpoch || divergingEpoch.endOffset < fetchOffset
      if (isDiverging) return { ...errorResponse('NONE'), divergingEpoch }
    }
    if (fetchOffset > this.endOffset) return errorResponse('OFFSET_OUT_OF_RANGE')
    const batches = this.#batches.filter(({ nextOffset }) => nextOffset > fetchOffset).slice(0, options.batchesMax)
    return { ...shared, errorCode: 0, records: Buffer.concat(batches.map(({ bytes }) => bytes)) }
  }

  #push(values: readonly string[], bytes: Buffer): void {
    const { endOffset: baseOffset } = this
    const nextOffset = baseOffset + Math.max(1, values.length)
    this.#batches.push({ baseOffset, nextOffset, values, bytes: Buffer.from(bytes) })
  }

  /** Returns the latest epoch that is not newer than this one, and its end offset. */
  #endOf(epoch: number): { epoch: number; endOffset: number } {
    const next = this.#epochs.find((row) => row.epoch > epoch)
    const found = this.#epochs.findLast((row) => row.epoch <= epoch)
    return { epoch: found?.epoch ?? epoch, endOffset: next?.startOffset ?? this.endOffset }
  }
}

function topicIdOf(index: number): string {
  return Buffer.from(`source topic ${String(index).padStart(3, '0')}`).toString('base64url')
}
