/** Reads ranges of a partition from either cluster of a link, and compares batches. */

import { type Client, retryRequest } from '@ottla/client'
import { FETCH_BY_NAME_MAX } from '@ottla/client/admin'
import { type ErrorName, errorName, ProtocolError } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import {
  batchesIn,
  batchMagic,
  isControl,
  MAGIC_V2,
  readBatchHeader,
  readControlRecord,
  withoutMirrorEnds,
} from '@ottla/protocol/records'

export interface BatchPosition {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

type BatchRead = BatchPosition & { readonly bytesMax?: number }

/** The size of a batch up to its magic byte, which all message formats have in the same place. */
const BYTES_THROUGH_MAGIC = 17

export interface Bounds {
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/**
 * Returns the batches starting at the offset. The list is empty only at the end of the log. Returns null if the offset
 * is out of range. Rejects with ProtocolError or a connection error, and with UNSUPPORTED_FOR_MESSAGE_FORMAT if the
 * offset is in message format 0 or 1.
 */
export async function fetchBatches(client: Client, read: BatchRead, bounds: Bounds): Promise<Buffer[] | null> {
  const canRetry = (error: unknown) => error instanceof ProtocolError && error.error === 'REQUEST_TIMED_OUT'
  return await retryRequest(client, async () => await fetchOnce(client, read, bounds), { canRetry, ...bounds })
}

async function fetchOnce(client: Client, { topic, partition, offset, bytesMax = 1 }: BatchRead, bounds: Bounds) {
  const connection = await leaderConnection(client, { topic, partition }, bounds)
  const partitions = [{ partition, fetchOffset: offset, partitionMaxBytes: bytesMax }]
  const request = { maxWaitMs: 0, minBytes: 0, maxBytes: bytesMax, topics: [{ topic, partitions }] }
  const { responses } = await connection.request(Fetch, request, { versionMax: FETCH_BY_NAME_MAX, ...bounds })
  const row = responses[0]?.partitions[0]
  const failure = (error: ErrorName) =>
    new ProtocolError(error, `Cannot read "${topic}-${partition}" at offset ${offset}: ${error}`)
  // A broker that throttles a client responds without partitions.
  if (row === undefined) throw failure('REQUEST_TIMED_OUT')
  const error = errorName(row.errorCode)
  if (error === 'OFFSET_OUT_OF_RANGE') return null
  if (error !== 'NONE') throw failure(error)
  const records = row.records ?? Buffer.alloc(0)
  if (records.length >= BYTES_THROUGH_MAGIC && batchMagic(records, 0) < MAGIC_V2) {
    const message = `The record at offset ${offset} of ${topic}-${partition} has a message format from before Kafka 0.11`
    throw new ProtocolError('UNSUPPORTED_FOR_MESSAGE_FORMAT', message)
  }
  // Remove the mirror end records, because a source of an earlier release returns them in fetches and this cluster does
  // not.
  const batches = [...batchesIn(withoutMirrorEnds(records))]
  // A broker responds without records if its read from tiered storage takes too long.
  if (batches.length === 0 && offset < row.highWatermark) throw failure('REQUEST_TIMED_OUT')
  return batches
}

/**
 * Returns the end offset of the leader epoch (the start offset of the next epoch), or −1 if the log has neither this
 * epoch nor a later one.
 */
export async function endOfEpoch(
  client: Client,
  { topic, partition, leaderEpoch }: Omit<BatchPosition, 'offset'> & { readonly leaderEpoch: number },
  bounds: Bounds,
): Promise<number> {
  const connection = await leaderConnection(client, { topic, partition }, bounds)
  const request = { topics: [{ topic, partitions: [{ partition, leaderEpoch }] }] }
  const row = (await connection.request(OffsetForLeaderEpoch, request, bounds)).topics[0]!.partitions[0]!
  const error = errorName(row.errorCode)
  if (error !== 'NONE')
    throw new ProtocolError(error, `Cannot read the leader epochs of "${topic}-${partition}": ${error}`)
  return row.endOffset
}

/**
 * Whether the leader supports topic IDs in Fetch (KIP-516, Kafka 3.1), and so rejects a fetch for a recreated topic.
 */
export async function fetchesById(client: Client, topicPartition: Omit<BatchPosition, 'offset'>, bounds: Bounds) {
  return (await leaderConnection(client, topicPartition, bounds)).versionOf(Fetch, {}) > FETCH_BY_NAME_MAX
}

async function leaderConnection(client: Client, { topic, partition }: Omit<BatchPosition, 'offset'>, bounds: Bounds) {
  await client.metadata.find(topic, { ...bounds, timeoutMs: 0, autoCreate: false })
  const leader = client.metadata.leader(topic, partition)
  if (leader === undefined) throw new ProtocolError('LEADER_NOT_AVAILABLE', `"${topic}-${partition}" has no leader`)
  return await client.connections.to(leader.leaderId, 'main', { signal: bounds.signal })
}

export function isAbortMarker(batch: Buffer): boolean {
  const { attributes, recordCount } = readBatchHeader(batch, 0)
  if (!isControl(attributes) || recordCount === 0) return false
  const record = readControlRecord(batch)
  return record.kind === 'end-transaction' && !record.commit
}
