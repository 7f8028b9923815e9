/**
 * AddPartitionsToTxn (24): adds partitions to a transaction. Up to version 3, a producer sends the partitions that it
 * is about to write to, and all of them fail if one cannot be added. From version 4, partition leaders send the
 * request, for several transactions at once.
 */

import { isInternalTopic } from '@ottla/metadata'
import { type ErrorName, errorName, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { addPartitionsToTransactions, eachPartition, partitionsOf } from '../coordinator/transaction/add-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { senderOf } from './request/group-requests.ts'
import { type Failure, type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

type Request = RequestOf<typeof AddPartitionsToTxn>
type Response = ResponseInputOf<typeof AddPartitionsToTxn>
type Parts = Pick<BrokerParts, 'transactions' | 'image'>

/** The first version that is sent by brokers. */
const BROKERS_FROM = 4
/** The first version that supports PRODUCER_FENCED. */
const FENCED_FROM = 2

export function addPartitionsToTxn(parts: Parts): ServedApi<typeof AddPartitionsToTxn> {
  const handle: Handler<typeof AddPartitionsToTxn> = (context, request) => {
    if (context.apiVersion < BROKERS_FROM) return addForClient(parts, context, request)
    requireOnCluster(context, 'clusterAction')
    return addPartitionsToTransactions(parts, request)
  }
  const bytesQuota = ({ transactions }: Request) => (transactions.length > 0 ? null : undefined)
  return { ...serve(AddPartitionsToTxn, handle, failedReply), bytesQuota }
}

async function addForClient({ transactions, image }: Parts, context: RequestContext, request: Request) {
  const { v3AndBelowTransactionalId: transactionalId, v3AndBelowTopics: topics } = request
  const responseWith = (errorOf: (topic: string, index: number) => ErrorName): Response => ({
    resultsByTopicV3AndBelow: eachPartition(topics, errorOf),
  })
  if (!context.authorize('write', 'transactionalId', transactionalId)) {
    return responseWith(() => 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  }
  const rejection = (topic: string, index: number): ErrorName | null => {
    const known = image().topicsByName.get(topic)
    const isInternal = known?.internal ?? isInternalTopic(topic)
    if (isInternal || !context.authorize('write', 'topic', topic)) return 'TOPIC_AUTHORIZATION_FAILED'
    return known?.partitions[index] === undefined ? 'UNKNOWN_TOPIC_OR_PARTITION' : null
  }
  if (topics.some(({ name, partitions }) => partitions.some((index) => rejection(name, index) !== null))) {
    return responseWith((topic, index) => rejection(topic, index) ?? 'OPERATION_NOT_ATTEMPTED')
  }
  if (transactionalId === '') return responseWith(() => 'INVALID_REQUEST')
  try {
    await transactions.addPartitions({
      sender: senderOf(context),
      transactionalId,
      producerId: request.v3AndBelowProducerId,
      epoch: request.v3AndBelowProducerEpoch,
      partitions: partitionsOf(topics),
      version: 0,
    })
    return responseWith(() => 'NONE')
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return responseWith(() => forClient(error.error, context.apiVersion))
  }
}

/** Maps the error to one that clients of this version support. */
export function forClient(error: ErrorName, apiVersion: number, fencedFrom = FENCED_FROM): ErrorName {
  return error === 'PRODUCER_FENCED' && apiVersion < fencedFrom ? 'INVALID_PRODUCER_EPOCH' : error
}

function failedReply({ v3AndBelowTopics }: Request, { code }: Failure): Response {
  return { errorCode: code, resultsByTopicV3AndBelow: eachPartition(v3AndBelowTopics, () => errorName(code)) }
}
