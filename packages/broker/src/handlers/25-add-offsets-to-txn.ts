/** AddOffsetsToTxn (25): adds the partition that stores a group's offsets to the transaction. */

import { errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { AddOffsetsToTxn } from '@ottla/protocol/apis/25-add-offsets-to-txn.ts'
import { OFFSETS_TOPIC } from '../coordinator/group/group-coordinator.ts'
import { forClient } from './24-add-partitions-to-txn.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { senderOf } from './request/group-requests.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

type Request = RequestOf<typeof AddOffsetsToTxn>
type Response = ResponseInputOf<typeof AddOffsetsToTxn>
type Parts = Pick<BrokerParts, 'transactions' | 'groups'>

export function addOffsetsToTxn(parts: Parts): ServedApi<typeof AddOffsetsToTxn> {
  const handle: Handler<typeof AddOffsetsToTxn> = (context, request) => {
    if (!context.authorize('write', 'transactionalId', request.transactionalId)) {
      return { errorCode: errorCode('TRANSACTIONAL_ID_AUTHORIZATION_FAILED') }
    }
    if (!context.authorize('read', 'group', request.groupId)) {
      return { errorCode: errorCode('GROUP_AUTHORIZATION_FAILED') }
    }
    return add(parts, context, request)
  }
  return serve(AddOffsetsToTxn, handle, (_, { code }) => ({ errorCode: code }))
}

async function add({ transactions, groups }: Parts, context: RequestContext, request: Request): Promise<Response> {
  const { transactionalId, producerId, producerEpoch: epoch, groupId } = request
  if (transactionalId === '') return { errorCode: errorCode('INVALID_REQUEST') }
  try {
    const partition = await groups.topic.createdPartitionOf(groupId)
    if (partition === undefined) throw new ProtocolError('COORDINATOR_NOT_AVAILABLE')
    const partitions = new Map([[OFFSETS_TOPIC, new Set([partition.index])]])
    await transactions.addPartitions({
      transactionalId,
      producerId,
      epoch,
      partitions,
      version: 0,
      sender: senderOf(context),
    })
    return { errorCode: 0 }
  } catch (error) {
    return { errorCode: errorCode(forClient(protocolErrorOf(error).error, context.apiVersion)) }
  }
}
