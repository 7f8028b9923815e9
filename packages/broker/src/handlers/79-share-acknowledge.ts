/**
 * ShareAcknowledge (79): a share consumer accepts, releases or rejects records, or renews their locks (KIP-932). A
 * request with the final session epoch also closes the session, which releases the consumer's remaining records to
 * other consumers.
 */

import { type ErrorName, errorCode, errorName, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import { FINAL_EPOCH } from '../share-partition/share-sessions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, neverLogged, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { acknowledgeAll } from './share/acknowledgements.ts'
import { NO_LEADER, rejectionOf, replyOf } from './share/share-requests.ts'

type Parts = Pick<BrokerParts, 'image' | 'partitions' | 'shareDelivery'>
type Response = ResponseInputOf<typeof ShareAcknowledge>

export function shareAcknowledge(parts: Parts): ServedApi<typeof ShareAcknowledge> {
  const handle: Handler<typeof ShareAcknowledge> = (context, request) => {
    const rejection = rejectionOf(parts, context, request)
    return rejection === null ? acknowledge(parts, context, request) : failed(rejection)
  }
  return serve(ShareAcknowledge, handle, (_, { code }) => failed(errorName(code)), neverLogged)
}

async function acknowledge(
  parts: Parts,
  context: RequestContext,
  request: RequestOf<typeof ShareAcknowledge>,
): Promise<Response> {
  const { shareDelivery } = parts
  const [groupId, memberId, epoch] = [request.groupId!, request.memberId!, request.shareSessionEpoch]
  const session = shareDelivery.sessions.acknowledge({ groupId, memberId, epoch, closed: context.closed })
  if (typeof session === 'string') return failed(session)
  const { isRenewAck = false } = request
  const results = await acknowledgeAll(parts, { context, groupId, memberId, isRenewAck }, request.topics)
  if (epoch === FINAL_EPOCH) shareDelivery.sessions.end(session)
  const rows = results.map(({ topicId, ...row }) => ({ topicId, row: { ...row, currentLeader: NO_LEADER } }))
  return {
    errorCode: 0,
    acquisitionLockTimeoutMs: shareDelivery.settings(groupId).lockMs,
    ...replyOf(parts, context, rows),
  }
}

function failed(error: ErrorName): Response {
  return { errorCode: errorCode(error), responses: [], nodeEndpoints: [] }
}
