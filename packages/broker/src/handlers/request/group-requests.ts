/** Code shared by the group API handlers. Checks the calling member, and collects the results for several groups. */

import { truncatedText } from '@ottla/base'
import { type ErrorName, errorWithoutStack, ProtocolError } from '@ottla/protocol'
import { NAME_LENGTH_MAX } from '../../clients/connection-activity.ts'
import type { Caller } from '../../coordinator/group/group.ts'
import type { EventSender } from '../../coordinator/runtime/events.ts'
import type { AclOperation } from '../../security/authorizer.ts'
import type { RequestContext } from './handler.ts'
import { protocolErrorOf } from './reply-errors.ts'

/** The result for one group in a request that may list several groups. */
export type GroupOutcome<Reply> = { readonly groupId: string; readonly outcome: Reply | ProtocolError }

/**
 * A single error instance is reused, because a request may list thousands of groups, and capturing a stack trace would
 * dominate the cost per group.
 */
const DENIED = errorWithoutStack('GROUP_AUTHORIZATION_FAILED')

export function callerOf(context: RequestContext): Caller {
  const { principal, clientId, clientAddress, apiVersion, connectionId } = context
  return {
    principal,
    clientId,
    clientHost: `/${clientAddress}`,
    apiVersion,
    connectionId,
    mayDescribeTopic: (name) => context.authorize('describe', 'topic', name),
  }
}

/** Unlike a caller, a sender refers to nothing of its request, so a coordinator may keep it. */
export function senderOf({ principal, clientId, clientAddress }: RequestContext): EventSender {
  return { principal, clientId: truncatedText(clientId, NAME_LENGTH_MAX), clientHost: `/${clientAddress}` }
}

/**
 * Validates a request from an existing or joining member before it is passed to the group. Returns the error, or null
 * if the request may proceed.
 */
export function memberRejection(context: RequestContext, groupId: string): ErrorName | null {
  if (!context.authorize('read', 'group', groupId)) return 'GROUP_AUTHORIZATION_FAILED'
  return groupId === '' ? 'INVALID_GROUP_ID' : null
}

/** Fails the request as a whole. The dispatcher then responds with the API's `failedReply`. */
export function rejectWith(error: ErrorName | ProtocolError): Promise<never> {
  return Promise.reject(error instanceof ProtocolError ? error : new ProtocolError(error))
}

/**
 * Calls `action` once for each group that the client may access. Returns the results of all groups in request order. An
 * error in one group does not affect the others.
 */
export async function forPermittedGroups<Reply>(
  { context, operation }: { context: RequestContext; operation: AclOperation },
  groupIds: readonly string[],
  action: (groupId: string) => Promise<Reply>,
): Promise<GroupOutcome<Reply>[]> {
  const pending = new Map<string, Promise<Reply | ProtocolError>>()
  for (const groupId of groupIds) {
    if (pending.has(groupId) || !context.authorize(operation, 'group', groupId)) continue
    pending.set(groupId, action(groupId).catch(protocolErrorOf))
  }
  return Promise.all(
    groupIds.map(async (groupId) => {
      const outcome = (await pending.get(groupId)) ?? DENIED
      return { groupId, outcome }
    }),
  )
}
