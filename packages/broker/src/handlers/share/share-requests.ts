/**
 * Code shared by ShareFetch and ShareAcknowledge: authorization, and leader hints for partitions that this broker does
 * not lead.
 */

import type { MetadataImage } from '@ottla/metadata'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { LeaderHints } from '../partitions/leader-hint.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import type { Draft, RequestContext } from '../request/handler.ts'

const MEMBER_ID_LENGTH_MAX = 36
const UNKNOWN_PARTITIONS_MAX = 4_000
const NOT_LEADER_ERRORS = new Set([errorCode('NOT_LEADER_OR_FOLLOWER'), errorCode('FENCED_LEADER_EPOCH')])

/** The leader field of a partition without an error. Clients read this field only after an error. */
export const NO_LEADER = { leaderId: 0, leaderEpoch: 0 }
/**
 * The leader field for an error that does not redirect to another leader. Kafka sends 0 here too, but 0 can be a broker
 * id, so franz-go treats that broker as the leader and never fetches the partition again.
 */
const UNKNOWN_LEADER = { leaderId: -1, leaderEpoch: -1 }

interface ShareRequest {
  readonly groupId: string | null
  readonly memberId: string | null
  readonly topics: readonly { readonly topicId: string; readonly partitions: readonly unknown[] }[]
}

export function rejectionOf(
  { shareDelivery, image }: Pick<BrokerParts, 'shareDelivery' | 'image'>,
  context: RequestContext,
  { groupId, memberId, topics }: ShareRequest,
): ErrorName | null {
  if (!shareDelivery.isEnabled) return 'UNSUPPORTED_VERSION'
  if (groupId === null) return 'INVALID_REQUEST'
  if (!context.authorize('read', 'group', groupId)) return 'GROUP_AUTHORIZATION_FAILED'
  const isMember = memberId !== null && memberId !== '' && memberId.length <= MEMBER_ID_LENGTH_MAX
  return isMember && !hasTooManyPartitions(image(), topics) ? null : 'INVALID_REQUEST'
}

/**
 * Whether the request lists so many partitions that most of them must be nonexistent. Such a request is rejected,
 * because each partition takes time to handle.
 */
function hasTooManyPartitions({ topicsById }: MetadataImage, topics: ShareRequest['topics']): boolean {
  let [named, known] = [0, 0]
  for (const { topicId, partitions } of topics) {
    named += 1 + partitions.length
    known += topicsById.get(topicId)?.partitions.length ?? 0
  }
  return named > UNKNOWN_PARTITIONS_MAX + 2 * known
}

interface Row {
  readonly partitionIndex: number
  readonly errorCode: number
  currentLeader: { leaderId: number; leaderEpoch: number }
}

/** Groups the results by topic, and adds the leaders of partitions that other brokers lead. */
export function replyOf<R extends Row>(
  parts: Pick<BrokerParts, 'image' | 'partitions'>,
  { listener }: RequestContext,
  rows: readonly { readonly topicId: string; readonly row: Draft<R> }[],
) {
  const hints = new LeaderHints(parts, listener)
  const topics = new Map<string, Draft<R>[]>()
  for (const { topicId, row } of rows) {
    const leader = NOT_LEADER_ERRORS.has(row.errorCode) ? hints.of(topicId, row.partitionIndex) : undefined
    if (row.errorCode !== 0) row.currentLeader = leader ?? UNKNOWN_LEADER
    const partitions = topics.get(topicId)
    if (partitions === undefined) topics.set(topicId, [row])
    else partitions.push(row)
  }
  const responses = [...topics].map(([topicId, partitions]) => ({ topicId, partitions }))
  return { responses, nodeEndpoints: hints.endpoints }
}
