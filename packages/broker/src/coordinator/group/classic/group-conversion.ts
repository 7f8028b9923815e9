/**
 * Converts a classic group to a consumer group and back (KIP-848): what a classic group tells of its members, and how a
 * classic group is made from the members of a consumer group. `consumer/upgrade-group.ts` and `consumer/downgrade-group.ts` decide
 * when a group is converted.
 */
import { assert } from '@ottla/base'
import { answer, type CoordinatorRecord, type Step, step } from '../../runtime/state-machine.ts'
import type { GroupEnvironment } from '../group.ts'
import { ClassicGroup } from './classic-group.ts'
import { groupMetadataRecord } from './classic-group-record.ts'
import {
  type MemberIdentity,
  type MemberProtocol,
  metadataFor,
  NO_BYTES,
  newMember,
  selectProtocol,
} from './classic-members.ts'
import { joinRefusal, syncRefusal } from './classic-replies.ts'
import { buildStep, timerKeys } from './classic-step.ts'
import { CONSUMER_PROTOCOL_TYPE, subscribedTopicsOf } from './classic-subscriptions.ts'
import { beginJoinPhase, startSession } from './rebalance.ts'

export interface ConvertibleMember extends MemberIdentity {
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  /** In the member's order of preference. After a fail-over only the protocol in use is known. */
  readonly protocols: readonly MemberProtocol[]
  /**
   * The metadata for the protocol of the generation. Without such a protocol, the metadata for the member's first
   * choice.
   */
  readonly subscription: Buffer
  /** Empty if the member has no assignment yet. */
  readonly assignment: Buffer
}

export function convertibleMembers(group: ClassicGroup): ConvertibleMember[] {
  const { members, protocol } = group
  return Array.from(members.all(), (member) => {
    const { memberId, groupInstanceId, clientId, clientHost, terms, assignment } = member
    const subscription = metadataFor(member, protocol) ?? terms.protocols[0]?.metadata ?? NO_BYTES
    return { memberId, groupInstanceId, clientId, clientHost, ...terms, subscription, assignment }
  })
}

/**
 * The step to execute with the records that replace the group: it cancels the timers and tells waiting members to join
 * again. It does not change the group. So the group can continue if the log refuses the records; otherwise the caller
 * drops it.
 */
export function whenReplaced(group: ClassicGroup): Step {
  const answers = [...group.members.all()].flatMap(({ memberId, waitingJoin, waitingSync }) => {
    const join =
      waitingJoin && answer(waitingJoin.ticket, joinRefusal(waitingJoin.apiVersion, 'REBALANCE_IN_PROGRESS', memberId))
    const sync = waitingSync && answer(waitingSync, syncRefusal('REBALANCE_IN_PROGRESS'))
    return [join, sync].filter((each) => each !== null)
  })
  return step({ answers, cancelled: timerKeys(group) })
}

export interface ClassicGroupParts {
  readonly groupId: string
  readonly environment: GroupEnvironment
  readonly generation: number
  /** At least one member. All members must support a common protocol. The first member becomes the group leader. */
  readonly members: readonly Omit<ConvertibleMember, 'subscription'>[]
}

export interface MadeClassicGroup {
  readonly group: ClassicGroup
  /** The record of the whole group. When it is applied to `group`, the group may be used. */
  readonly record: CoordinatorRecord
  /**
   * Must be called after the record was applied. Starts the sessions and a rebalance, because a member of the new
   * protocol has left.
   */
  startRebalancing(nowMs: number): Step
}

/** A stable group of consumers. It knows all protocols of its members; the record has only one of them. */
export function classicGroupOf(parts: ClassicGroupParts, nowMs: number): MadeClassicGroup {
  assert(parts.members.length > 0, 'A group that is converted has members')
  const group = new ClassicGroup(parts.groupId, parts.environment)
  for (const member of parts.members) {
    const { rebalanceTimeoutMs, sessionTimeoutMs, protocols, assignment } = member
    const terms = { rebalanceTimeoutMs, sessionTimeoutMs, protocols }
    group.add(newMember(member, { terms, assignment }), CONSUMER_PROTOCOL_TYPE)
  }
  group.generation = parts.generation
  group.protocol = selectProtocol(parts.members.map(({ protocols }) => protocols))
  group.phase = 'Stable'
  group.isRebalanceDue = true
  group.phaseSinceMs = nowMs
  group.knownTopics = subscribedTopicsOf(group)
  group.beginWrite()
  // The record names no leader. So a coordinator that loads the group before its next generation starts the missing
  // rebalance.
  const record = groupMetadataRecord(group, {
    members: group.members.all(),
    leaderId: null,
    assignmentOf: ({ assignment }) => assignment,
  })
  // The group may have changed since its record was written: new members have a timer already, a rebalance may have
  // begun, or all members may have left.
  const startRebalancing = (startMs: number) =>
    buildStep(group, startMs, (context) => {
      for (const member of group.members.all()) if (!member.isNew) startSession(context, member)
      if (group.phase === 'Stable') beginJoinPhase(context)
    })
  return { group, record, startRebalancing }
}
