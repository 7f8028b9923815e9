/**
 * OffsetCommit (8): stores the offsets of a group. An error in one partition does not affect the others. A group-level error applies to all
 * partitions that were not already rejected.
 */

import { ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { type CheckedTopic, checkTopics, failedCommit, merged, permitted } from './partitions/offset-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { Handler, RequestContext } from './request/context.ts'
import { callerOf, rejectWith } from './request/group-requests.ts'
import { neverLogged, type ServedApi, serve } from './request/served-api.ts'

type Request = RequestOf<typeof OffsetCommit>
type Response = ResponseInputOf<typeof OffsetCommit>
type RequestedTopic = Request['topics'][number]

/** The first version that identifies topics by id. */
const IDS_FROM = 10

export function offsetCommit(parts: Pick<BrokerParts, 'groups' | 'image'>): ServedApi<typeof OffsetCommit> {
  const handle: Handler<Request, Response> = (context, request) => {
    if (!context.authorize('read', 'group', request.groupId)) return rejectWith('GROUP_AUTHORIZATION_FAILED')
    const byId = context.apiVersion >= IDS_FROM
    const checked = checkTopics({ image: parts.image(), context, byId }, request.topics)
    const topics = permitted(checked)
    if (topics.length === 0) return { topics: merged(checked, []) }
    return commit(parts, context, { request: { ...request, topics }, checked })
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
    const { topics } = await groups.submit<Response>(request.groupId, (machine, ticket, nowMs) =>
      machine.commitOffsets({ request, caller, ticket }, nowMs),
    )
    return { topics: merged(checked, codesOf(topics)) }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    const codes = request.topics.flatMap(({ partitions }) => partitions.map(() => error.code))
    return { topics: merged(checked, codes) }
  }
}

function codesOf(topics: Response['topics']): number[] {
  return topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
}
