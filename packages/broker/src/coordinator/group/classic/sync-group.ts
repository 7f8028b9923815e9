/**
 * Handles SyncGroup for a classic group. The group leader sends the assignments of all members, and the coordinator
 * writes them with the generation. The group is stable once the record is appended. Once the record is committed, all
 * waiting members receive their assignments. Members that send SyncGroup later do not wait for the group leader.
 */
import { assert } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import type { Step } from '../../runtime/state-machine.ts'
import { groupMetadataRecord } from './classic-group-record.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, NO_BYTES, ownCopy } from './classic-members.ts'
import { rejectWaitingSync, type SyncCall, syncRejection, syncReply } from './classic-replies.ts'
import { buildStep, type ClassicContext, stopGroupTimer } from './classic-step.ts'
import { rebalance, rejectAllSyncs, startSession } from './rebalance.ts'

type Request = SyncCall['request']

export function syncGroup(group: ClassicGroupState, call: SyncCall, nowMs: number): Step {
  return buildStep(group, nowMs, (context) => sync(context, call))
}

function sync(context: ClassicContext, { request, ticket }: SyncCall): void {
  const { group, step } = context
  const error = memberError(group, request)
  if (error !== null) return step.respond(ticket, syncRejection(error))
  const member = group.members.get(request.memberId)!
  markSynced(context, member)
  if (group.phase === 'Stable') {
    startSession(context, member)
    return step.respond(ticket, syncReply(group, member.assignment))
  }
  assert(
    group.phase === 'CompletingRebalance',
    'A SyncGroup request may wait for its assignment only in CompletingRebalance',
  )
  // A retried SyncGroup supersedes the member's pending request, so fail the pending one.
  rejectWaitingSync(context, member, 'REBALANCE_IN_PROGRESS')
  member.waitingSync = ticket
  if (group.leaderId === member.memberId) assign(context, request.assignments)
}

function memberError(group: ClassicGroupState, request: Request): ErrorName | null {
  const unknown = group.members.check(request.memberId, request.groupInstanceId)
  if (unknown !== null) return unknown
  if (request.generationId !== group.generation) return 'ILLEGAL_GENERATION'
  const otherType = differs(request.protocolType, group.protocolType)
  if (otherType || differs(request.protocolName, group.protocol)) return 'INCONSISTENT_GROUP_PROTOCOL'
  return group.phase === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : null
}

function differs(given: string | null, expected: string | null): boolean {
  return given !== null && given !== expected
}

function markSynced(context: ClassicContext, member: ClassicMember): void {
  const { awaitedSyncs } = context.group.members
  awaitedSyncs.delete(member.memberId)
  if (awaitedSyncs.size === 0) stopGroupTimer(context, 'sync')
}

/** Members that the leader omitted receive an empty assignment. Assignments for unknown members are ignored. */
function assign(context: ClassicContext, assignments: Request['assignments']): void {
  const { group, step } = context
  const byMember = new Map<string, Buffer>()
  for (const { memberId, assignment } of assignments) byMember.set(memberId, ownCopy(assignment))
  const assignmentOf = ({ memberId }: ClassicMember) => byMember.get(memberId) ?? NO_BYTES
  const members = [...group.members.all()]
  for (const member of members) {
    if (member.waitingSync === null) continue
    step.respond(member.waitingSync, syncReply(group, assignmentOf(member)))
    startSession(context, member)
  }
  const record = groupMetadataRecord(group, { members, leaderId: group.leaderId, assignmentOf })
  step.write({ record, appended: stabilize, rejected: abandonGeneration })

  /** Moves the group to Stable once the record is appended. If the append fails, `abandonGeneration` runs instead. */
  function stabilize(): void {
    for (const member of members) {
      member.assignment = assignmentOf(member)
      member.waitingSync = null
    }
    group.moveTo('Stable', context.nowMs)
  }
}

/** Called if the log rejects the record. All waiting members receive the error and must rejoin. */
function abandonGeneration(context: ClassicContext, error: ErrorName): void {
  rejectAllSyncs(context, error)
  rebalance(context)
}
