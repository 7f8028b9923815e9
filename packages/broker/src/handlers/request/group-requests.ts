/** Shared by the handlers of group APIs: the calling member, and the results for several groups. */
import { type ErrorName, errorWithoutStack, ProtocolError } from '@ottla/protocol'
import type { Caller } from '../../coordinator/group/group.ts'
import type { AclOperation } from '../../security/authorizer.ts'
import type { RequestContext } from './context.ts'

/** The result for one group of a request. Other groups of the same request may have other results. */
export type GroupOutcome<Reply> = { readonly groupId: string; readonly outcome: Reply | ProtocolError }

/** A client may name thousands of groups, and the stack of an error takes longer than everything else for a group. */
const DENIED = errorWithoutStack('GROUP_AUTHORIZATION_FAILED')

export function callerOf(context: RequestContext): Caller {
  const { clientId, clientAddress, apiVersion, connectionId } = context
  return {
    clientId,
    clientHost: `/${clientAddress}`,
    apiVersion,
    connectionId,
    mayDescribeTopic: (name) => context.authorize('describe', 'topic', name),
  }
}

/** The error of a request from a member, or from a client that wants to be one, if no group may be asked. */
export function memberRefusal(context: RequestContext, groupId: string): ErrorName | null {
  if (!context.authorize('read', 'group', groupId)) return 'GROUP_AUTHORIZATION_FAILED'
  return groupId === '' ? 'INVALID_GROUP_ID' : null
}

/** Rejects where the request is to be answered as a whole: the dispatcher then answers with `failedReply` of the API. */
export function refuse(error: ErrorName | ProtocolError): Promise<never> {
  return Promise.reject(error instanceof ProtocolError ? error : new ProtocolError(error))
}

/**
 * Calls `ask` once for each group that the client may access. Returns the results of all groups in the order of the
 * request. An error of one group does not affect the others.
 */
export async function askPermitted<Reply>(
  { context, operation }: { context: RequestContext; operation: AclOperation },
  groupIds: readonly string[],
  ask: (groupId: string) => Promise<Reply>,
): Promise<GroupOutcome<Reply>[]> {
  const asked = new Map<string, Promise<Reply | ProtocolError>>()
  for (const groupId of groupIds) {
    if (asked.has(groupId) || !context.authorize(operation, 'group', groupId)) continue
    asked.set(groupId, ask(groupId).catch(protocolError))
  }
  return Promise.all(
    groupIds.map(async (groupId) => {
      const outcome = (await asked.get(groupId)) ?? DENIED
      return { groupId, outcome }
    }),
  )
}

function protocolError(error: unknown): ProtocolError {
  if (error instanceof ProtocolError) return error
  throw error
}
