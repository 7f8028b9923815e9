/** DescribeTransactions (65): returns the state of transactional ids that this broker coordinates (KIP-664). */

import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DescribeTransactions } from '@ottla/protocol/apis/65-describe-transactions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

type Request = RequestOf<typeof DescribeTransactions>
type Response = ResponseInputOf<typeof DescribeTransactions>
type Described = Response['transactionStates'][number]
type Parts = Pick<BrokerParts, 'transactions'>

export function describeTransactions(parts: Parts): ServedApi<typeof DescribeTransactions> {
  const handle: Handler<typeof DescribeTransactions> = (context, { transactionalIds }) => {
    const described = transactionalIds.map((transactionalId) => describe(parts, context, transactionalId))
    return Promise.all(described).then((transactionStates) => ({ transactionStates }))
  }
  return serve(DescribeTransactions, handle, failedReply)
}

async function describe({ transactions }: Parts, context: RequestContext, transactionalId: string): Promise<Described> {
  if (!context.authorize('describe', 'transactionalId', transactionalId)) {
    return failed(transactionalId, 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  }
  if (transactionalId === '') return failed(transactionalId, 'INVALID_REQUEST')
  try {
    const transaction = await transactions.describe(transactionalId)
    if (transaction === undefined) return failed(transactionalId, 'TRANSACTIONAL_ID_NOT_FOUND')
    const { state, timeoutMs, startMs, producerId, epoch, partitions } = transaction
    return {
      errorCode: 0,
      transactionalId,
      transactionState: state,
      transactionTimeoutMs: timeoutMs,
      transactionStartTimeMs: startMs,
      producerId,
      producerEpoch: epoch,
      topics: Array.from(partitions, ([topic, indexes]) => ({ topic, partitions: [...indexes] })).filter(({ topic }) =>
        context.authorize('describe', 'topic', topic),
      ),
    }
  } catch (error) {
    return failed(transactionalId, protocolErrorOf(error).error)
  }
}

function failed(transactionalId: string, error: ErrorName): Described {
  return undescribed(transactionalId, errorCode(error))
}

function failedReply({ transactionalIds }: Request, { code }: Failure): Response {
  return { transactionStates: transactionalIds.map((transactionalId) => undescribed(transactionalId, code)) }
}

function undescribed(transactionalId: string, code: number): Described {
  return {
    errorCode: code,
    transactionalId,
    transactionState: '',
    transactionTimeoutMs: 0,
    transactionStartTimeMs: 0,
    producerId: 0,
    producerEpoch: 0,
    topics: [],
  }
}
