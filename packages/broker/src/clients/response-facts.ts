/**
 * Finds in responses what Produce and the fetches cannot tell of a client: its groups, its denials, and the errors of
 * batches that fail after their append.
 */
import { errorCode, errorName, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import type { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import type { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { readAssignment } from '../coordinator/group/consumer/consumer-protocol.ts'
import type { ClientActivity, Sender } from './client-activity.ts'

const TOPIC_DENIED = errorCode('TOPIC_AUTHORIZATION_FAILED')
/** The end of a subject such as `orders-3`. */
const PARTITION_SUFFIX = /-\d+$/

type GroupApi = typeof OffsetCommit | typeof SyncGroup | typeof ConsumerGroupHeartbeat

interface Exchange<A extends GroupApi> {
  readonly context: Sender
  readonly request: RequestOf<A>
}

export type GroupRecorder<A extends GroupApi = never> = (
  clients: ClientActivity,
  exchange: Exchange<A>,
  reply: ResponseInputOf<A>,
) => void

const ofCommit: GroupRecorder<typeof OffsetCommit> = (clients, { context, request }, { topics = [] }) => {
  for (let i = 0; i < topics.length; i++) {
    const { name, topicId, partitions } = topics[i]!
    if (partitions?.[0]?.errorCode !== 0) continue
    const topic = name || clients.image().topicsById.get(topicId ?? '')?.name
    clients.of(context)?.readsForGroup(request.groupId, topic ?? '')
  }
}

const ofSync: GroupRecorder<typeof SyncGroup> = (clients, { context, request }, { assignment }) => {
  const topicIds = assignment === undefined ? [] : (readAssignment(assignment, clients.image())?.assigned.keys() ?? [])
  for (const topicId of topicIds) recordAssigned(clients, { context, request }, topicId)
}

const ofHeartbeat: GroupRecorder<typeof ConsumerGroupHeartbeat> = (clients, exchange, { assignment }) => {
  if (assignment == null) return
  for (const { topicId } of assignment.topicPartitions) recordAssigned(clients, exchange, topicId)
}

function recordAssigned(clients: ClientActivity, { context, request }: Exchange<GroupApi>, topicId: string): void {
  clients.of(context)?.readsForGroup(request.groupId, clients.image().topicsById.get(topicId)?.name ?? '')
}

/** A Fetch request names no group. These APIs show for which group a client reads a topic. */
export const GROUP_RECORDERS = {
  OffsetCommit: ofCommit,
  SyncGroup: ofSync,
  ConsumerGroupHeartbeat: ofHeartbeat,
} as { readonly [api: string]: ((clients: ClientActivity, exchange: object, reply: object) => void) | undefined }

interface RejectedRequest {
  readonly api: string
  readonly context: Sender & { readonly denials: readonly { readonly type: string; readonly name: string }[] | null }
  /** The subject is a topic, a partition such as `orders-3`, another resource, or empty. */
  readonly rejections: readonly { readonly subject: string; readonly code: number }[]
}

/**
 * Records the errors of Produce, and the denials of any API. A client without any ACL for a topic is denied its
 * metadata, and so never sends a Produce or a Fetch.
 */
export function recordRejections(clients: ClientActivity, { api, context, rejections }: RejectedRequest): void {
  const denied = (context.denials ?? []).filter(({ type }) => type === 'topic').map(({ name }) => name)
  for (const { subject, code } of rejections) {
    const ofPartition = subject.replace(PARTITION_SUFFIX, '')
    if (api === 'Produce') clients.of(context)?.failed(api, ofPartition, code)
    else if (code === TOPIC_DENIED) {
      const topic = [subject, ofPartition].find((name) => denied.includes(name)) ?? denied[0]
      clients.of(context)?.failed(api, topic ?? '', code)
    } else if (errorName(code).endsWith('_AUTHORIZATION_FAILED')) clients.of(context)?.failed(api, '', code)
  }
}
