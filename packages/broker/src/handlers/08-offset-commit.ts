/**
 * OffsetCommit (8): stores the offsets of a group. An error in one partition does not affect the others. A group-level
 * error applies to all partitions that were not already rejected.
 */

import type { RequestOf, ResponseInputOf } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import {
  type CheckedTopic,
  checkTopics,
  codesOf,
  failedCommit,
  merged,
  permitted,
  repeatedCode,
} from './partitions/offset-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, rejectWith } from './request/group-requests.ts'
import { type Handler, neverLogged, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

type Request = RequestOf<typeof OffsetCommit>
type Response = ResponseInputOf<typeof OffsetCommit>
type RequestedTopic = Request['topics'][number]

/** The first version that identifies topics by id. */
const IDS_FROM = 10

export function offsetCommit(parts: Pick<BrokerParts, 'groups' | 'image'>): ServedApi<typeof OffsetCommit> {
  const handle: Handler<typeof OffsetCommit> = (context, request) => {
    if (!context.authorize('read', 'group', request.groupId)) return rejectWith('GROUP_AUTHORIZATION_FAILED')
    const byId = context.apiVersion >= IDS_FROM
    const checked = checkTopics({ image: parts.image(), context, byId }, request.topics)
    const topics = permitted(checked)
    // A pattern without the starts of all its topics would make their history new to the group.
    const declared = checked.some(({ errors }) => errors.some((error) => error !== null)) ? [] : request.declared
    if (topics.length === 0 && declared.length === 0) return { topics: merged(checked, []) }
    return commit(parts, context, { request: { ...request, topics, declared }, checked })
  }
  return serve(OffsetCommit, handle, failedCommit, neverLogged)
}

async function commit(
  { groups }: Pick<BrokerParts, 'groups'>,
  context: RequestContext,
  { request, checked }: { request: Request; checked: readonly CheckedTopic<RequestedTopic>[] },
): Promise<Response> {
  try {
    const caller = callerOf(context)
    const reply = await groups.submit<Response>(request.groupId, (machine, ticket, nowMs) =>
      machine.commitOffsets({ request, caller, ticket }, nowMs),
    )
    return { topics: merged(checked, codesOf(reply)) }
  } catch (error) {
    return { topics: merged(checked, repeatedCode(request.topics, protocolErrorOf(error).code)) }
  }
}
