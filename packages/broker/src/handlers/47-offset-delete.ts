/**
 * OffsetDelete (47): deletes the committed offsets of topics that no member of the group subscribes to. The coordinator
 * is called even if no partition passes validation, because the response must report whether the group exists and
 * allows the deletion.
 */

import { errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import type { DeleteReply, DeleteRequest } from '../coordinator/group/offset-requests.ts'
import { type CheckedTopic, checkTopics, codesOf, merged, permitted } from './partitions/offset-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { rejectWith, senderOf } from './request/group-requests.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

type Request = RequestOf<typeof OffsetDelete>
type Response = ResponseInputOf<typeof OffsetDelete>

const NONE = errorCode('NONE')

export function offsetDelete(parts: Pick<BrokerParts, 'groups' | 'image'>): ServedApi<typeof OffsetDelete> {
  const handle: Handler<typeof OffsetDelete> = (context, request) => {
    if (!context.authorize('delete', 'group', request.groupId)) return rejectWith('GROUP_AUTHORIZATION_FAILED')
    const checked = checkTopics({ image: parts.image(), context, byId: false }, request.topics)
    return remove(parts, { ...request, topics: permitted(checked), sender: senderOf(context) }, checked)
  }
  return serve(OffsetDelete, handle, (_, { code }) => ({ errorCode: code, topics: [] }))
}

/** Deletes the offsets. If there is a group-level error, the response contains no partitions. */
async function remove(
  { groups }: Pick<BrokerParts, 'groups'>,
  request: DeleteRequest,
  checked: readonly CheckedTopic<Request['topics'][number]>[],
): Promise<Response> {
  if (request.groupId === '') throw new ProtocolError('INVALID_GROUP_ID')
  const reply = await groups.submit<DeleteReply>(request.groupId, (machine, ticket, nowMs) =>
    machine.deleteOffsets(request, ticket, nowMs),
  )
  if (reply.errorCode !== NONE) return { errorCode: reply.errorCode, topics: [] }
  return { errorCode: NONE, topics: merged(checked, codesOf(reply)) }
}
