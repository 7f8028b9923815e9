/**
 * DescribeTopicPartitions (75): describes topics in name order. The response is limited to a number of partitions, and
 * has a cursor at which the next request continues. A partition without a leader has leader −1 and no error.
 */

import { isInternalTopic, type MetadataImage, NO_LEADER, topicNameProblem, ZERO_UUID } from '@ottla/metadata'
import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DescribeTopicPartitions } from '@ottla/protocol/apis/75-describe-topic-partitions.ts'
import type { Partitions } from '../partition/partitions.ts'
import { leaderState, localPartitionView, offlineReplicas, type SeenPartition } from './partitions/topic-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { authorizedOperations } from './request/permissions.ts'

type Request = RequestOf<typeof DescribeTopicPartitions>
type Response = ResponseInputOf<typeof DescribeTopicPartitions>
type TopicReply = NonNullable<Response['topics']>[number]
type Cursor = NonNullable<Request['cursor']>

type Parts = Pick<BrokerParts, 'brokerId' | 'config' | 'image'> & {
  readonly partitions: Pick<Partitions, 'find' | 'isOffline'>
}

export function describeTopicPartitions(parts: Parts): ServedApi<typeof DescribeTopicPartitions> {
  const handle: Handler<typeof DescribeTopicPartitions> = (context, request) => {
    const image = parts.image()
    const names = wantedNames(image, request)
    if (isInvalid(request, names)) {
      return { topics: request.topics.map(({ name }) => failed('INVALID_REQUEST', name)), nextCursor: null }
    }
    const { visible = [], hidden = [] } = Object.groupBy(names, (name) =>
      context.authorize('describe', 'topic', name) ? 'visible' : 'hidden',
    )
    const limit = Math.max(1, Math.min(request.responsePartitionLimit, parts.config().describedPartitionsMax))
    const { topics, nextCursor } = page(parts, context, { names: visible, cursor: request.cursor, limit })
    return {
      // If the request is for all topics, unauthorized topics are omitted instead of being returned with an error.
      topics: request.topics.length === 0 ? topics : [...topics, ...hidden.map(unauthorized)],
      nextCursor,
    }
  }
  return serve(DescribeTopicPartitions, handle, ({ topics }, { code }) => ({
    topics: topics.map(({ name }) => ({ name, topicId: ZERO_UUID, errorCode: code, partitions: [] })),
  }))
}

/** Returns the sorted, deduplicated topic names, starting at the cursor's topic. */
function wantedNames(image: MetadataImage, request: Request): string[] {
  const requested = request.topics.map(({ name }) => name)
  const names = requested.length === 0 ? [...image.topicsByName.keys()] : [...new Set(requested)]
  const from = request.cursor?.topicName ?? ''
  return names.filter((name) => name >= from).sort()
}

function isInvalid({ cursor, topics }: Request, names: readonly string[]): boolean {
  if (cursor === null) return false
  // In a request for all topics, the cursor's topic may have been deleted since the last page.
  const isElsewhere = topics.length > 0 && !names.includes(cursor.topicName)
  return isElsewhere || cursor.partitionIndex < 0
}

function page(
  parts: Parts,
  context: RequestContext,
  { names, cursor, limit }: { names: readonly string[]; cursor: Cursor | null; limit: number },
): { topics: TopicReply[]; nextCursor: Cursor | null } {
  const topics: TopicReply[] = []
  let left = limit
  for (const topicName of names) {
    const from = cursor?.topicName === topicName ? cursor.partitionIndex : 0
    if (left === 0) return { topics, nextCursor: { topicName, partitionIndex: from } }
    const count = parts.image().topicsByName.get(topicName)?.partitions.length ?? 0
    const to = Math.min(count, from + left)
    topics.push(describe(parts, context, { name: topicName, from, to }))
    if (to < count) return { topics, nextCursor: { topicName, partitionIndex: to } }
    left -= Math.max(0, to - from)
  }
  return { topics, nextCursor: null }
}

function describe(
  parts: Parts,
  context: RequestContext,
  { name, from, to }: { name: string; from: number; to: number },
): TopicReply {
  const topic = parts.image().topicsByName.get(name)
  if (topic === undefined) {
    const error = topicNameProblem(name) === null ? 'UNKNOWN_TOPIC_OR_PARTITION' : 'INVALID_TOPIC_EXCEPTION'
    const topicAuthorizedOperations = authorizedOperations(context, 'topic', name)
    // As in Kafka, the response for an unknown topic also indicates whether the name belongs to an internal topic.
    return { ...failed(error, name), isInternal: isInternalTopic(name), topicAuthorizedOperations }
  }
  return {
    errorCode: errorCode('NONE'),
    name,
    topicId: topic.id,
    isInternal: topic.internal,
    partitions: topic.partitions
      .slice(from, to)
      .map((partition) => describePartition(parts.image(), context, localPartitionView(parts, topic.id, partition))),
    topicAuthorizedOperations: authorizedOperations(context, 'topic', name),
  }
}

function describePartition(
  image: MetadataImage,
  { listener }: RequestContext,
  partition: SeenPartition,
): TopicReply['partitions'][number] {
  return {
    errorCode: errorCode('NONE'),
    partitionIndex: partition.index,
    leaderId: leaderState(image, partition, listener) === 'reachable' ? partition.leader : NO_LEADER,
    leaderEpoch: partition.leaderEpoch,
    replicaNodes: partition.replicas,
    isrNodes: partition.isr,
    eligibleLeaderReplicas: partition.elr ?? [],
    lastKnownElr: partition.lastKnownElr ?? [],
    offlineReplicas: offlineReplicas(image, partition, listener),
  }
}

function unauthorized(name: string): TopicReply {
  return failed('TOPIC_AUTHORIZATION_FAILED', name)
}

function failed(error: ErrorName, name: string): TopicReply {
  return { errorCode: errorCode(error), name, topicId: ZERO_UUID, partitions: [] }
}
