/**
 * Converts a classic group of consumers to a consumer group (KIP-848) when the first member that uses the consumer
 * protocol joins. The old group's generation becomes the new group's epoch. The members and their assignments carry
 * over unchanged, and the assignments become the target. The existing members are asked to rejoin, and continue with
 * the classic protocol (`classic-requests.ts`).
 */
import { ProtocolError } from '@ottla/protocol'
import { respondWithError, step, together } from '../../runtime/state-machine.ts'
import { addTo, has, type TopicPartitions, union } from '../assignors/topic-partitions.ts'
import type { ClassicGroup } from '../classic/classic-group.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../classic/classic-subscriptions.ts'
import { type ConvertibleMember, convertibleMembers, whenReplaced } from '../classic/group-conversion.ts'
import { decodeGroupRecord, type GroupRecord } from '../group-records.ts'
import { ConsumerGroup, type ConsumerGroupParts } from './consumer-group.ts'
import { sessionTimer } from './consumer-group-context.ts'
import { GroupDraft } from './consumer-group-draft.ts'
import { GroupState } from './consumer-group-state.ts'
import { type ConsumerHeartbeatCall, heartbeat } from './consumer-heartbeat.ts'
import { type Member, newMember, subscriptionOf } from './consumer-member.ts'
import { readAssignment, readSubscription } from './consumer-protocol.ts'
import { downgradeKey } from './downgrade-group.ts'
import { NO_TOPICS_HASH } from './metadata-hash.ts'

/** Throws ProtocolError: GROUP_ID_NOT_FOUND if the group may not be converted, and the errors of `heartbeat`. */
export function upgrade(
  parts: ConsumerGroupParts,
  { call, present }: { readonly call: ConsumerHeartbeatCall; readonly present: ClassicGroup },
  nowMs: number,
): { readonly group: ConsumerGroup; readonly step: ReturnType<typeof step> } {
  const members = checkedMembers(parts, present)
  const draft = conversion(parts.groupId, { members, generation: present.generation })
  const converted = draft.records.map((record) => decodeGroupRecord(record)).filter((record) => record !== null)
  const { group, step: joined } = ConsumerGroup.withPendingRecords(
    parts,
    converted satisfies GroupRecord[],
    (context) => {
      context.soft.areTopicsStale = true
      return together([
        step({ timers: Array.from(context.state.members.values(), (member) => sessionTimer(context, member)) }),
        heartbeat(context, call, nowMs),
      ])
    },
  )
  const records = [...present.tombstones(), ...draft.records]
  const replaced = together([whenReplaced(present), step({ records, cancelled: [downgradeKey(parts.groupId)] })])
  // If the log rejects the records, the classic group and its pending requests remain unchanged.
  const rejected = (error: ConstructorParameters<typeof ProtocolError>[0]) =>
    step({ responses: [respondWithError(call.ticket, new ProtocolError(error))] })
  return { group, step: { ...together([replaced, joined]), rejected } }
}

function checkedMembers({ environment, groupId }: ConsumerGroupParts, present: ClassicGroup): Member[] {
  const { consumerMigrationPolicy: policy, consumerMaxSize } = environment.settings(groupId)
  if (policy !== 'bidirectional' && policy !== 'upgrade') throw notConverted(groupId, 'online upgrade is disabled')
  if (present.protocolType !== CONSUMER_PROTOCOL_TYPE) {
    throw notConverted(groupId, 'the group does not use the consumer embedded protocol')
  }
  if (present.memberCount() > consumerMaxSize) {
    throw notConverted(groupId, 'the group size exceeds the consumer group maximum size')
  }
  const taken = new Map<string, Set<number>>()
  return convertibleMembers(present)
    .map((member) => {
      const { converted, owned } = convertedMember({ environment, groupId }, member, present.generation)
      return { converted, owned, assigned: withoutDuplicatePartitions(converted.assigned, taken) }
    })
    .map(({ converted, owned, assigned }) => ({
      ...converted,
      assigned: union(assigned, withoutDuplicatePartitions(owned, taken)),
    }))
}

/**
 * `owned` contains the partitions that the member owned when it last joined. With a cooperative assignor, the member
 * keeps consuming them until a response revokes them, and that response may not have arrived yet. The member therefore
 * owns these partitions until it rejoins.
 */
function convertedMember(
  { environment, groupId }: Pick<ConsumerGroupParts, 'environment' | 'groupId'>,
  member: ConvertibleMember,
  generation: number,
): { readonly converted: Member; readonly owned: TopicPartitions } {
  const subscription = readSubscription(member.subscription, environment.image())
  const assignment = readAssignment(member.assignment, environment.image())
  if (subscription === null || assignment === null) {
    throw notConverted(groupId, 'the embedded consumer protocol is malformed')
  }
  if (assignment.hasUserData) {
    const advice = 'Please refer to the documentation or switch to a default assignor before re-attempting the upgrade'
    throw notConverted(groupId, `an unsupported custom assignor is in use. ${advice}`)
  }
  const { memberId, groupInstanceId, clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs, protocols } = member
  const converted = {
    ...newMember(memberId),
    instanceId: groupInstanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    rackId: subscription.rackId,
    subscription: subscriptionOf(subscription.topics, ''),
    classic: { sessionTimeoutMs, supportedProtocols: protocols.map(({ name, metadata }) => ({ name, metadata })) },
    epoch: generation,
    previousEpoch: generation,
    assigned: assignment.assigned,
  }
  return { converted, owned: subscription.owned }
}

/**
 * Removes the partitions that are already assigned to a previously converted member, because the group leader's
 * assignor may have assigned a partition twice.
 */
function withoutDuplicatePartitions(assigned: TopicPartitions, taken: Map<string, Set<number>>): TopicPartitions {
  const own = new Map<string, Set<number>>()
  for (const [topicId, partitions] of assigned) {
    for (const partition of partitions) {
      if (has(taken, topicId, partition)) continue
      addTo(taken, topicId, partition)
      addTo(own, topicId, partition)
    }
  }
  return own
}

/**
 * Returns the records that create the consumer group, with the classic generation as its epoch. The records contain the
 * metadata hash of an empty topic set, so the heartbeat always bumps the epoch and computes a new target, even if a
 * static member only replaces itself. A new target is needed because members may have joined or left, and partitions
 * may have been added, since the leader computed its assignment. Without a new target, unowned partitions would never
 * be assigned.
 */
function conversion(
  groupId: string,
  { members, generation }: { members: readonly Member[]; generation: number },
): GroupDraft {
  const before = new GroupState(groupId, () => {})
  before.groupEpoch = generation - 1
  const draft = new GroupDraft(before)
  for (const member of members) draft.putMetadata(member)
  draft.bumpGroupEpoch(NO_TOPICS_HASH)
  for (const { memberId, assigned } of members) draft.putTarget(memberId, assigned)
  draft.finishTarget()
  for (const member of members) draft.putAssignment(member)
  return draft
}

function notConverted(groupId: string, reason: string): ProtocolError {
  const message = `Cannot upgrade classic group ${groupId} to consumer group because ${reason}.`
  return new ProtocolError('GROUP_ID_NOT_FOUND', message)
}
