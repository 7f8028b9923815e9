/**
 * Supports the conversion between classic groups and consumer groups (KIP-848): exports the members of a classic group,
 * and builds a classic group from the members of a consumer group. `consumer/upgrade-group.ts` and
 * `consumer/downgrade-group.ts` decide when a group is converted.
 */
import { assert } from '@ottla/base'
import { type CoordinatorRecord, respond, type Step, step } from '../../runtime/state-machine.ts'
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
import { joinRejection, syncRejection } from './classic-replies.ts'
import { buildStep, timerKeys } from './classic-step.ts'
import { CONSUMER_PROTOCOL_TYPE, subscribedTopicsOf } from './classic-subscriptions.ts'
import { beginJoinPhase, startSession } from './rebalance.ts'

export interface ConvertibleMember extends MemberIdentity {
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  /**
   * The supported protocols, in the member's order of preference. After a failover, only the selected protocol is
   * known.
   */
  readonly protocols: readonly MemberProtocol[]
  /** The metadata for the generation's protocol or, if there is none, for the member's preferred protocol. */
  readonly subscription: Buffer
  /** The member's assignment, or an empty buffer if it has none yet. */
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
 * Returns the step to execute with the records that replace the group. The step cancels the timers and makes waiting
 * members rejoin. It does not change the group, so the group can continue if the log rejects the records; otherwise the
 * caller discards the group.
 */
export function whenReplaced(group: ClassicGroup): Step {
  const responses = [...group.members.all()].flatMap(({ memberId, waitingJoin, waitingSync }) => {
    const join =
      waitingJoin &&
      respond(waitingJoin.ticket, joinRejection(waitingJoin.apiVersion, 'REBALANCE_IN_PROGRESS', memberId))
    const sync = waitingSync && respond(waitingSync, syncRejection('REBALANCE_IN_PROGRESS'))
    return [join, sync].filter((each) => each !== null)
  })
  return step({ responses, cancelled: timerKeys(group) })
}

export interface ClassicGroupParts {
  readonly groupId: string
  readonly environment: GroupEnvironment
  readonly generation: number
  /**
   * The members. There must be at least one, and all must support a common protocol. The first member becomes the group
   * leader.
   */
  readonly members: readonly Omit<ConvertibleMember, 'subscription'>[]
}

export interface MadeClassicGroup {
  readonly group: ClassicGroup
  /** The GroupMetadata record for the whole group. `group` may be used once this record is applied to it. */
  readonly record: CoordinatorRecord
  /**
   * Starts the session timers, and starts a rebalance to account for the consumer protocol member that has left. Must
   * be called after the record is applied.
   */
  startRebalancing(nowMs: number): Step
}

/**
 * Builds a stable classic group of consumers. The in-memory group holds all protocols of its members, but the record
 * contains only the selected protocol.
 */
export function classicGroupOf(parts: ClassicGroupParts, nowMs: number): MadeClassicGroup {
  assert(parts.members.length > 0, 'A group must have members to be converted')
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
  // The record has no leader, so if another coordinator loads the group before the next generation is written, that
  // coordinator starts the pending rebalance.
  const record = groupMetadataRecord(group, {
    members: group.members.all(),
    leaderId: null,
    assignmentOf: ({ assignment }) => assignment,
  })
  // The group may have changed since its record was written: new members already have a timer, a rebalance may have
  // begun, or all members may have left.
  const startRebalancing = (startMs: number) =>
    buildStep(group, startMs, (context) => {
      for (const member of group.members.all()) if (!member.isNew) startSession(context, member)
      if (group.phase === 'Stable') beginJoinPhase(context)
    })
  return { group, record, startRebalancing }
}
