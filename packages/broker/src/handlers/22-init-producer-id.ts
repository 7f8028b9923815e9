/**
 * InitProducerId (22): allocates a producer id with epoch 0 to an idempotent producer. A transactional producer
 * receives its id and the next epoch from its transaction coordinator, which fences the previous producer with that
 * transactional id.
 */

import type { BrokerConfig } from '@ottla/config'
import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { forClient } from './24-add-partitions-to-txn.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { senderOf } from './request/group-requests.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

type Request = RequestOf<typeof InitProducerId>
type Response = ResponseInputOf<typeof InitProducerId>

type Parts = Pick<BrokerParts, 'producerIds' | 'transactions' | 'config'>

/** The first version that supports PRODUCER_FENCED. */
const FENCED_FROM = 4
/** The timeout for two-phase commit transactions, which never expire because an external coordinator ends them. */
const NO_TIMEOUT_MS = 2_147_483_647

export function initProducerId(parts: Parts): ServedApi<typeof InitProducerId> {
  const handle: Handler<typeof InitProducerId> = async (context, request) => {
    const rejection = check(parts, context, request)
    if (rejection) return rejected(rejection)
    try {
      if (request.transactionalId === null) {
        return { errorCode: 0, producerId: await parts.producerIds.next(), producerEpoch: 0 }
      }
      const { producerId, epoch } = await initTransactional(parts, context, request)
      return { errorCode: 0, producerId, producerEpoch: epoch }
    } catch (error) {
      return rejected(forClient(protocolErrorOf(error).error, context.apiVersion, FENCED_FROM))
    }
  }
  return serve(InitProducerId, handle, (_, { code }) => ({ errorCode: code, producerEpoch: -1 }))
}

function initTransactional({ transactions }: Parts, context: RequestContext, request: Request) {
  const { producerId, producerEpoch: epoch, enable2Pc, transactionTimeoutMs } = request
  return transactions.initProducerId({
    transactionalId: request.transactionalId!,
    sender: senderOf(context),
    timeoutMs: enable2Pc ? NO_TIMEOUT_MS : transactionTimeoutMs,
    expected: producerId === -1 ? null : { producerId, epoch },
  })
}

function check(parts: Parts, context: RequestContext, request: Request): ErrorName | null {
  const { transactionalId, producerId, producerEpoch, enable2Pc } = request
  if (transactionalId !== null && !context.authorize('write', 'transactionalId', transactionalId)) {
    return 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'
  }
  // A two-phase commit transaction never times out and can block consumers indefinitely, so it requires its own
  // permission.
  const isTwoPhase = enable2Pc && transactionalId !== null
  if (isTwoPhase && !context.authorize('twoPhaseCommit', 'transactionalId', transactionalId)) {
    return 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'
  }
  if (transactionalId === null && !mayWriteAnyTopic(context)) return 'CLUSTER_AUTHORIZATION_FAILED'
  if ((producerId === -1) !== (producerEpoch === -1)) return 'INVALID_REQUEST'
  if (transactionalId === null) return null
  return transactionalId === '' ? 'INVALID_REQUEST' : checkTransaction(parts.config(), request)
}

function checkTransaction(config: BrokerConfig, request: Request): ErrorName | null {
  const { enable2Pc, keepPreparedTxn, transactionTimeoutMs } = request
  if (enable2Pc && !config.boolean('transaction.two.phase.commit.enable')) {
    return 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'
  }
  if (keepPreparedTxn) return 'UNSUPPORTED_VERSION'
  const isTimeoutPossible = transactionTimeoutMs > 0 && transactionTimeoutMs <= config.int('transaction.max.timeout.ms')
  return enable2Pc || isTimeoutPossible ? null : 'INVALID_TRANSACTION_TIMEOUT'
}

/** Whether the client has IdempotentWrite on the cluster, or Write on any topic. */
function mayWriteAnyTopic(context: RequestContext): boolean {
  return mayOnCluster(context, 'idempotentWrite') || context.authorizeByResourceType('write', 'topic')
}

function rejected(error: ErrorName): Response {
  return { errorCode: errorCode(error), producerId: -1, producerEpoch: -1 }
}
