/**
 * ListTransactions (66): lists the transactional ids that this broker coordinates, filtered by state, producer,
 * duration and pattern (KIP-664). There may be thousands of ids, and matching a client-supplied pattern may take
 * milliseconds, so the ids are scanned in time slices that yield to the event loop.
 */

import { clientPattern } from '@ottla/config'
import type { RequestOf, ResponseInputOf } from '@ottla/protocol'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import { TRANSACTION_STATES, type Transaction } from '../coordinator/transaction/transaction.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { protocolErrorOf } from './request/reply-errors.ts'

type Request = RequestOf<typeof ListTransactions>
type Response = ResponseInputOf<typeof ListTransactions>
type Parts = Pick<BrokerParts, 'transactions' | 'clock' | 'timers'>

/** The valid states in a filter. Kafka defines two extra states, which never match a listed transactional id. */
const STATES: readonly string[] = [...TRANSACTION_STATES, 'Dead', 'PrepareEpochFence']

export function listTransactions(parts: Parts): ServedApi<typeof ListTransactions> {
  const handle: Handler<typeof ListTransactions> = async (context, request) => {
    const unknownStateFilters = request.stateFilters.filter((state) => !STATES.includes(state))
    try {
      const fits = filterOf(request, parts.clock.wallMs())
      const transactions = await parts.transactions.list()
      const shown = await parts.timers.scheduler.finish('background', matchingTransactions(transactions, context, fits))
      return { errorCode: 0, unknownStateFilters, transactionStates: shown.map(row) }
    } catch (error) {
      return failedReply(request, protocolErrorOf(error))
    }
  }
  return serve(ListTransactions, handle, failedReply)
}

function* matchingTransactions(
  transactions: readonly Transaction[],
  context: RequestContext,
  fits: (transaction: Transaction) => boolean,
): Generator<void, Transaction[]> {
  const { closed } = context
  const found: Transaction[] = []
  for (const transaction of transactions) {
    if (closed.aborted) return []
    // Check authorization first, so that an unauthorized client cannot trigger expensive pattern matching.
    const isVisible = context.authorize('describe', 'transactionalId', transaction.transactionalId)
    if (isVisible && fits(transaction)) found.push(transaction)
    yield
  }
  return found
}

function filterOf(request: Request, nowMs: number): (transaction: Transaction) => boolean {
  const { durationFilter, transactionalIdPattern } = request
  const [states, producerIds] = [new Set(request.stateFilters), new Set(request.producerIdFilters)]
  const pattern = transactionalIdPattern ? clientPattern(transactionalIdPattern, 'Transaction ID pattern') : null
  return ({ transactionalId, state, producerId, startMs }) => {
    if (producerIds.size > 0 && !producerIds.has(producerId)) return false
    if (states.size > 0 && !states.has(state)) return false
    if (durationFilter >= 0 && nowMs - startMs <= durationFilter) return false
    return pattern === null || pattern.matches(transactionalId)
  }
}

function row({ transactionalId, producerId, state }: Transaction) {
  return { transactionalId, producerId, transactionState: state }
}

function failedReply(_request: Request, { code }: Pick<Failure, 'code'>): Response {
  return { errorCode: code, unknownStateFilters: [], transactionStates: [] }
}
