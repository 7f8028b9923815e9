/**
 * The stored form of a classic group: one GroupMetadata record contains the whole group. The log does not record a
 * rebalance in progress. After a failover, the group is either Stable in the last generation that was written, or
 * Empty.
 */
import { assert } from '@ottla/base'
import type { CoordinatorRecord } from '../../runtime/state-machine.ts'
import { type GroupRecordValue, groupRecord } from '../group-records.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, type MemberSettings, Members, metadataFor, newMember } from './classic-members.ts'
import { subscribedTopicsOf } from './classic-subscriptions.ts'

/** The members, leader and assignments to write to the record. The other fields come from the group. */
export interface Membership {
  readonly members: Iterable<ClassicMember>
  readonly leaderId: string | null
  assignmentOf(member: ClassicMember): Buffer
}

export function groupMetadataRecord(group: ClassicGroupState, membership: Membership): CoordinatorRecord {
  const rows = Array.from(membership.members, (member) => memberRow(member, group.protocol, membership))
  return groupRecord(
    'groupMetadata',
    { group: group.groupId },
    {
      protocolType: group.protocolType ?? '',
      generation: group.generation,
      protocol: group.protocol,
      leader: membership.leaderId,
      currentStateTimestamp: group.phaseSinceMs,
      members: rows,
    },
  )
}

/**
 * The record of a group that a request has just created. It has no members, because no generation is
 * complete yet.
 */
export function newGroupRecord({
  groupId,
  phaseSinceMs,
}: Pick<ClassicGroupState, 'groupId' | 'phaseSinceMs'>): CoordinatorRecord {
  const value = { protocolType: '', generation: 0, protocol: null, leader: null, members: [] }
  return groupRecord('groupMetadata', { group: groupId }, { ...value, currentStateTimestamp: phaseSinceMs })
}

/** The record of a group whose last member has left. */
export function emptyGroupRecord(group: ClassicGroupState): CoordinatorRecord {
  return groupMetadataRecord(group, { members: [], leaderId: null, assignmentOf: ({ assignment }) => assignment })
}

/** Replaces the whole state of the group. The group must have no pending requests. */
export function loadGroupMetadata(group: ClassicGroupState, value: GroupRecordValue<'groupMetadata'>): void {
  assert(
    group.members.waitingCount === 0,
    `Group "${group.groupId}" must have no pending JoinGroup request while it is being loaded`,
  )
  group.members = new Members()
  group.leaderId = null
  group.phase = value.members.length === 0 ? 'Empty' : 'Stable'
  group.previousPhase = 'Dead'
  group.phaseSinceMs = value.currentStateTimestamp
  group.generation = value.generation
  group.protocol = value.members.length === 0 ? value.protocol : (value.protocol ?? '')
  for (const row of value.members) group.add(memberOf(row, group.protocol ?? ''), value.protocolType)
  group.isRebalanceDue = value.members.length > 0 && value.leader === null
  // Older versions of Ottla may have written a leader that is not a member. In that case the first member is the
  // leader.
  if (value.leader !== null && group.members.get(value.leader) !== undefined) group.leaderId = value.leader
  group.protocolType = value.protocolType === '' ? null : value.protocolType
  group.knownTopics = subscribedTopicsOf(group)
}

/**
 * Called when the group's tombstone is in the log. From now on the group's timers must have no effect, because another
 * group may reuse the group id.
 */
export function endGroup(group: ClassicGroupState): void {
  group.members = new Members()
  group.leaderId = null
  group.moveTo('Dead', group.phaseSinceMs)
}

type MemberRow = GroupRecordValue<'groupMetadata'>['members'][number]

function memberRow(member: ClassicMember, protocol: string | null, { assignmentOf }: Membership): MemberRow {
  const { memberId, groupInstanceId, clientId, clientHost, terms } = member
  const subscription = metadataFor(member, protocol)
  assert(subscription !== null, `Member "${memberId}" must support the protocol of its generation`)
  return {
    memberId,
    groupInstanceId,
    clientId,
    clientHost,
    subscription,
    assignment: assignmentOf(member),
    rebalanceTimeout: terms.rebalanceTimeoutMs,
    sessionTimeout: terms.sessionTimeoutMs,
  }
}

/** The record contains only the selected protocol, not the member's other protocols. */
function memberOf(row: MemberRow, protocol: string): ClassicMember {
  const terms: MemberSettings = {
    rebalanceTimeoutMs: row.rebalanceTimeout === -1 ? row.sessionTimeout : row.rebalanceTimeout,
    sessionTimeoutMs: row.sessionTimeout,
    protocols: [{ name: protocol, metadata: row.subscription }],
  }
  return newMember(row, { terms, assignment: row.assignment })
}
