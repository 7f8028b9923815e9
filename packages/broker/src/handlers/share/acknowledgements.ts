/** Validates the acknowledgements in a share consumer's request, and passes them to each share-partition. */

import { type ErrorName, errorCode, errorMessage } from '@ottla/protocol'
import { ACK_TYPES, type AcknowledgedBatch } from '../../share-partition/acknowledged-batches.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import type { RequestContext } from '../request/handler.ts'

/** The first version in which a consumer may renew its acquisition locks. */
const RENEWALS_FROM = 2
const [RELEASE_OR_REJECT_MAX, RENEW] = [3, 4]

export interface Acknowledging {
  readonly context: RequestContext
  readonly groupId: string
  readonly memberId: string
  readonly isRenewAck: boolean
}

export interface AcknowledgedTopics {
  readonly topicId: string
  readonly partitions: readonly {
    readonly partitionIndex: number
    readonly acknowledgementBatches: readonly AcknowledgedBatch[]
  }[]
}

export interface AcknowledgeResult {
  readonly topicId: string
  readonly partitionIndex: number
  readonly errorCode: number
  /** The error message. As in Kafka, it is set only for errors that come from the share-partition. */
  readonly errorMessage: string | null
}

type Parts = Pick<BrokerParts, 'image' | 'shareDelivery'>

/**
 * Passes the acknowledgements to all share-partitions before it returns. The promise resolves when they are persisted.
 */
export function acknowledgeAll(
  parts: Parts,
  requested: Acknowledging,
  topics: readonly AcknowledgedTopics[],
): Promise<AcknowledgeResult[]> {
  const results = topics.flatMap(({ topicId, partitions }) =>
    partitions.map(async ({ partitionIndex, acknowledgementBatches: batches }) => {
      const rejection = rejectionOf(parts, requested, { topicId, partitionIndex, batches })
      const error =
        rejection ??
        (batches.length === 0 ? null : await acknowledge(parts, requested, { topicId, partitionIndex, batches }))
      const message = rejection === null && error !== null ? errorMessage(error) : null
      return { topicId, partitionIndex, errorCode: error === null ? 0 : errorCode(error), errorMessage: message }
    }),
  )
  return Promise.all(results)
}

interface AcknowledgedPartition {
  readonly topicId: string
  readonly partitionIndex: number
  readonly batches: readonly AcknowledgedBatch[]
}

/** Validates the acknowledgements, in the same order as Kafka. */
function rejectionOf(
  { image }: Parts,
  requested: Acknowledging,
  { topicId, partitionIndex, batches }: AcknowledgedPartition,
): ErrorName | null {
  const topic = image().topicsById.get(topicId)
  if (topic === undefined) return 'UNKNOWN_TOPIC_ID'
  if (!areValid(batches, requested)) return 'INVALID_REQUEST'
  if (!requested.context.authorize('read', 'topic', topic.name)) return 'TOPIC_AUTHORIZATION_FAILED'
  return topic.partitions[partitionIndex] === undefined ? 'UNKNOWN_TOPIC_OR_PARTITION' : null
}

function acknowledge(
  { shareDelivery }: Parts,
  { groupId, memberId }: Acknowledging,
  { topicId, partitionIndex, batches }: AcknowledgedPartition,
): Promise<ErrorName | null> | ErrorName | null {
  const found = shareDelivery.partitions.find(groupId, topicId, partitionIndex)
  return found === undefined ? 'UNKNOWN_TOPIC_OR_PARTITION' : found.acknowledge(memberId, batches)
}

function areValid(batches: readonly AcknowledgedBatch[], { context, isRenewAck }: Acknowledging): boolean {
  const typeMax = context.apiVersion >= RENEWALS_FROM && isRenewAck ? RENEW : RELEASE_OR_REJECT_MAX
  let lastOffset = -1
  return batches.every((batch) => {
    const { firstOffset, acknowledgeTypes: types } = batch
    const isInOrder = firstOffset <= batch.lastOffset && firstOffset >= lastOffset
    lastOffset = batch.lastOffset
    const areAllNamed = types.length === 1 || types.length === batch.lastOffset - firstOffset + 1
    return (
      isInOrder &&
      areAllNamed &&
      types.every((type) => (type >= 0 && type <= typeMax) || type === ACK_TYPES.unprocessed)
    )
  })
}
