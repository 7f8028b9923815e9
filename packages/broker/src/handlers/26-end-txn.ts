/**
 * EndTxn (26): commits or aborts a transaction. The response is sent as soon as the decision is stored; the markers are
 * written in the background. From version 5, the response contains the producer id and epoch of the next transaction
 * (KIP-890).
 */

import { errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { forClient } from './24-add-partitions-to-txn.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { senderOf } from './request/group-requests.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

type Request = RequestOf<typeof EndTxn>
type Response = ResponseInputOf<typeof EndTxn>
type Parts = Pick<BrokerParts, 'transactions'>

/** The first version in which ending a transaction bumps the producer epoch. */
const EPOCHS_FROM = 5

export function endTxn(parts: Parts): ServedApi<typeof EndTxn> {
  const handle: Handler<typeof EndTxn> = (context, request) => {
    if (!context.authorize('write', 'transactionalId', request.transactionalId)) {
      return { errorCode: errorCode('TRANSACTIONAL_ID_AUTHORIZATION_FAILED') }
    }
    return end(parts, context, request)
  }
  return serve(EndTxn, handle, (_, { code }) => ({ errorCode: code }))
}

async function end({ transactions }: Parts, context: RequestContext, request: Request): Promise<Response> {
  const { apiVersion } = context
  const { transactionalId, producerId, producerEpoch: epoch, committed } = request
  if (transactionalId === '') return { errorCode: errorCode('INVALID_REQUEST') }
  const hasEpochs = apiVersion >= EPOCHS_FROM
  try {
    const outcome = committed ? 'commit' : 'abort'
    const next = await transactions.end({
      transactionalId,
      producerId,
      epoch,
      outcome,
      version: hasEpochs ? 2 : 0,
      sender: senderOf(context),
    })
    return hasEpochs ? { errorCode: 0, producerId: next.producerId, producerEpoch: next.epoch } : { errorCode: 0 }
  } catch (error) {
    return { errorCode: errorCode(forClient(protocolErrorOf(error).error, apiVersion)) }
  }
}
