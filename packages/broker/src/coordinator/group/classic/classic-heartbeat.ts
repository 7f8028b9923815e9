/** Handles Heartbeat for a classic group, and validates OffsetCommit, which also renews the session. */
import { type ErrorName, errorCode } from '@ottla/protocol'
import type { Step } from '../../runtime/state-machine.ts'
import type { CommitCheck, CommitRequest } from '../group.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import type { HeartbeatCall } from './classic-replies.ts'
import { buildStep, type ClassicContext } from './classic-step.ts'
import { expiryTimer, startSession } from './rebalance.ts'

export function heartbeat(group: ClassicGroupState, { request, ticket }: HeartbeatCall, nowMs: number): Step {
  return buildStep(group, nowMs, (context) => {
    context.step.respond(ticket, { errorCode: errorCode(renewSession(context, request)) })
  })
}

/** Returns the error for the response. REBALANCE_IN_PROGRESS makes the member rejoin. */
function renewSession(context: ClassicContext, request: HeartbeatCall['request']): ErrorName {
  const { group } = context
  const { memberId, groupInstanceId, generationId } = request
  const error = group.members.check(memberId, groupInstanceId)
  if (error !== null) return error
  if (generationId !== group.generation) return 'ILLEGAL_GENERATION'
  startSession(context, group.members.get(memberId)!)
  return group.phase === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE'
}

export function checkCommit(group: ClassicGroupState, request: CommitRequest): CommitCheck {
  const error = commitError(group, request)
  const member = group.members.get(request.memberId)
  if (error !== null || request.isTransactional || member === undefined) return { error, timers: [] }
  const { memberId, terms } = member
  return { error, timers: [expiryTimer(group, memberId, terms.sessionTimeoutMs)] }
}

/** Producers older than KIP-447 do not send the member id, so transactional commits are validated less strictly. */
function commitError(group: ClassicGroupState, request: CommitRequest): ErrorName | null {
  const { memberId, groupInstanceId, generationOrEpoch, isTransactional } = request
  if (generationOrEpoch < 0 && group.phase === 'Empty') return null
  if (generationOrEpoch >= 0 || memberId !== '' || groupInstanceId !== null) {
    const error = group.members.check(memberId, groupInstanceId)
    if (error !== null) return error
    if (generationOrEpoch !== group.generation) return 'ILLEGAL_GENERATION'
  } else if (!isTransactional) return 'UNKNOWN_MEMBER_ID'
  return !isTransactional && group.phase === 'CompletingRebalance' ? 'REBALANCE_IN_PROGRESS' : null
}
