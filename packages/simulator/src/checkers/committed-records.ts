/**
 * Derives the records that a read_committed consumer must see from the transaction markers alone, independently of the
 * brokers' transaction index, which is under test. Pure.
 */
import { FetchedBatch } from '@ottla/client/consumer'
import { ZERO_UUID } from '@ottla/protocol'
import {
  batchAttributes,
  batchesIn,
  batchLastOffset,
  batchProducerId,
  isControl,
  isTransactional,
  readBatchHeader,
  readControlRecord,
} from '@ottla/protocol/records'
import { type FinalLog, type Seen, seenOf, type TopicPartition } from '../workloads/workload.ts'

export interface CommittedLog extends FinalLog {
  /** Records of transactions without a marker. */
  readonly open: readonly Seen[]
}

export function committedIn(bytes: Buffer, topicPartition: TopicPartition): CommittedLog {
  const committed: Seen[] = []
  const open = new Map<number, Seen[]>()
  for (const batch of batchesIn(bytes)) {
    const producerId = batchProducerId(batch, 0)
    const records = open.get(producerId) ?? []
    const attributes = batchAttributes(batch, 0)
    if (!isTransactional(attributes)) {
      committed.push(...recordsOf(batch, topicPartition))
      continue
    }
    if (!isControl(attributes)) {
      open.set(producerId, [...records, ...recordsOf(batch, topicPartition)])
      continue
    }
    // An empty control batch means that compaction has removed the marker. The batch still ends the transaction, and
    // aborts no records.
    const marker = readBatchHeader(batch, 0).recordCount === 0 ? null : readControlRecord(batch)
    if (marker !== null && marker.kind !== 'end-transaction') continue
    if (marker === null || marker.commit) committed.push(...records)
    open.delete(producerId)
  }
  const byOffset = (left: Seen, right: Seen): number => left.offset - right.offset
  return { ...topicPartition, records: committed.sort(byOffset), open: [...open.values()].flat() }
}

function recordsOf(batch: Buffer, { topic, partition }: TopicPartition): Seen[] {
  const untilOffset = batchLastOffset(batch, 0) + 1
  const bounds = { fromOffset: 0, untilOffset, highWatermark: untilOffset }
  return new FetchedBatch({ topic, topicId: ZERO_UUID, partition, bytes: batch, ...bounds }).records().map(seenOf)
}
