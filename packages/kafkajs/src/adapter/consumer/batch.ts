/** The batch that a handler receives, with its messages in kafkajs's form. */
import type { FetchedBatch } from '@ottla/client/consumer'
import { headersByName } from '@ottla/client/kafkajs/messages'
import {
  batchAttributes,
  batchLastOffset,
  isControl,
  isLogAppendTime,
  isTransactional,
  RecordReader,
  readBatchHeader,
  withBatchOffsets,
} from '@ottla/protocol/records'
import type * as Api from '../../../types/index.js'
import { throughRegistered } from '../codecs.ts'

export class Batch implements Api.Batch {
  readonly topic: string
  readonly partition: number
  readonly highWatermark: string
  readonly fetchedOffset: string
  readonly messages: Api.KafkaMessage[]
  // Not #private, because programs wrap batches in proxies and copy them with their prototype.
  private readonly first: number
  private readonly last: number

  /** Rejects if the records cannot be decoded. */
  static async of(fetched: FetchedBatch): Promise<Batch> {
    const messages: Api.KafkaMessage[] = []
    const { fromOffset } = fetched
    for (const part of fetched.parts) {
      if (isControl(batchAttributes(part, 0)) || batchLastOffset(part, 0) < fromOffset) continue
      const decompressing = throughRegistered(part)
      try {
        decodeInto(messages, { bytes: decompressing === null ? part : await decompressing, fromOffset })
      } catch (error) {
        throw withBatchOffsets(error, part, fetched)
      }
    }
    return new Batch(fetched, messages)
  }

  private constructor(fetched: FetchedBatch, messages: Api.KafkaMessage[]) {
    this.topic = fetched.topic
    this.partition = fetched.partition
    this.highWatermark = `${fetched.highWatermark}`
    this.fetchedOffset = `${fetched.fromOffset}`
    this.messages = messages
    this.first = Number(this.messages[0]?.offset ?? fetched.fromOffset)
    this.last = fetched.nextOffset - 1
  }

  isEmpty(): boolean {
    return this.messages.length === 0
  }

  firstOffset(): string {
    return `${this.first}`
  }

  /** Includes transaction markers after the last message, so that a group that has read everything has no lag. */
  lastOffset(): string {
    return `${this.last}`
  }

  offsetLag(): string {
    return `${Number(this.highWatermark) - 1 - this.last}`
  }

  offsetLagLow(): string {
    return `${Number(this.highWatermark) - 1 - this.first}`
  }
}

function decodeInto(messages: Api.KafkaMessage[], { bytes, fromOffset }: { bytes: Buffer; fromOffset: number }): void {
  const header = readBatchHeader(bytes, 0)
  const batchContext = {
    firstOffset: `${header.baseOffset}`,
    firstTimestamp: `${header.baseTimestampMs}`,
    partitionLeaderEpoch: header.leaderEpoch,
    inTransaction: isTransactional(header.attributes),
    isControlBatch: false,
    lastOffsetDelta: header.lastOffsetDelta,
    producerId: `${header.producerId}`,
    producerEpoch: header.producerEpoch,
    firstSequence: header.baseSequence,
    maxTimestamp: `${header.maxTimestampMs}`,
    timestampType: isLogAppendTime(header.attributes) ? 1 : 0,
    magicByte: header.magic,
  }
  // Consecutive records often have the same timestamp, and printing it is slow.
  let [timestampMs, timestamp] = [header.baseTimestampMs, batchContext.firstTimestamp]
  for (const reader = new RecordReader(bytes); reader.next();) {
    const { offset, cursor } = reader
    if (offset < fromOffset) continue
    if (reader.timestamp !== timestampMs) {
      timestampMs = reader.timestamp
      timestamp = `${timestampMs}`
    }
    const message = {
      magicByte: header.magic,
      attributes: 0,
      timestamp,
      offset: `${offset}`,
      key: cursor.key(),
      value: cursor.value(),
      headers: headersByName(reader.headers) as Api.IHeaders,
      isControlRecord: false,
      batchContext,
    }
    messages.push(message)
  }
}
