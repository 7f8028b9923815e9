/** The result of reading one partition of a fetch (partition-read.ts), and what it means for the response. */
import { type ErrorName, errorCode, type ResponseInputOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { type FetchLease, noRecords } from '@ottla/storage'
import type { Partition } from '../../partition/partition.ts'
import type { SessionPartition } from '../fetch-session/session-partitions.ts'
import type { Draft } from '../request/handler.ts'

export type FetchResponse = ResponseInputOf<typeof Fetch>

export type PartitionResponse = Draft<FetchResponse['responses'][number]['partitions'][number]>

export interface PartitionResult {
  /** The session's entry for the partition, which has what the reader has requested and what it was last sent. */
  readonly target: SessionPartition
  /** Null if the request names no partition that is open on this broker, or the reader is not authorized. */
  readonly partition: Partition | null
  readonly response: PartitionResponse
  /** The records of `response`. The lease must be released. */
  readonly lease: FetchLease
}

/** The errors for partitions that exist but are not open on this broker. */
const NOT_LOCAL_ERRORS = new Set((['NOT_LEADER_OR_FOLLOWER', 'KAFKA_STORAGE_ERROR'] as const).map(errorCode))

/** Whether the partition exists and the reader is authorized for it, even if it is not open on this broker. */
export function isKnownPartition({ partition, response }: PartitionResult): boolean {
  return partition !== null || NOT_LOCAL_ERRORS.has(response.errorCode)
}

/** Whether this result requires an immediate response. */
export function isUrgent({ response }: PartitionResult): boolean {
  const { errorCode, divergingEpoch, preferredReadReplica } = response
  return errorCode !== 0 || divergingEpoch !== undefined || preferredReadReplica !== undefined
}

/** Whether the result has records. Also true if the records were skipped because no memory was free. */
export function hasRecords({ lease }: PartitionResult): boolean {
  return lease.bytes > 0 || lease.kind === 'skipped'
}

/** Whether an incremental response has to include the partition. */
export function mustInclude(result: PartitionResult): boolean {
  const { target, response, lease } = result
  return (
    lease.bytes > 0 ||
    isUrgent(result) ||
    response.highWatermark !== target.highWatermark ||
    response.logStartOffset !== target.logStartOffset
  )
}

export function failedResult(target: SessionPartition, partition: Partition | null, error: ErrorName): PartitionResult {
  const response: PartitionResponse = {
    partitionIndex: target.requested.partition,
    errorCode: errorCode(error),
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset: -1,
    // As in Kafka, this field is null if the partition was found, even if the result is an error.
    abortedTransactions: partition === null ? [] : null,
    records: [],
  }
  return { target, partition, response, lease: noRecords('end') }
}

/** Returns the result without its records. The caller must release the lease. */
export function withoutRecords(result: PartitionResult): PartitionResult {
  if (result.lease.bytes === 0) return result
  return { ...result, response: { ...result.response, records: [] }, lease: noRecords('skipped') }
}

/** Groups the responses for the given partitions, which are in the same order. */
export function groupByTopic(
  targets: readonly SessionPartition[],
  responses: readonly PartitionResponse[],
): FetchResponse['responses'] {
  const topics = new Map<string, { topic: string; topicId: string; partitions: PartitionResponse[] }>()
  for (let index = 0; index < targets.length; index++) {
    const { topicName: topic, topicId } = targets[index]!.requested
    const group = topics.get(topic || topicId)
    if (group) group.partitions.push(responses[index]!)
    else topics.set(topic || topicId, { topic, topicId, partitions: [responses[index]!] })
  }
  return [...topics.values()]
}
