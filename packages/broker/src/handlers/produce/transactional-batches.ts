/**
 * The checks of Produce for transactional batches. The request must be authorized for its transactional id, and come
 * from one producer. A batch that may begin a transaction in its partition is appended only after the transaction
 * coordinator has verified that the partition is part of the transaction (KIP-890).
 */
import { type ErrorName, ProtocolError, type RequestOf } from '@ottla/protocol'
import type { Produce } from '@ottla/protocol/apis/00-produce.ts'
import {
  batchAttributes,
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
  isTransactional,
} from '@ottla/protocol/records'
import type {
  ClientProtocol,
  LeaderTransactions,
  TransactionalWrite,
} from '../../coordinator/transaction/leader-transactions.ts'
import { type BatchRejection, rejectBatch, startsTransactional } from '../../partition/leader/batch-validation.ts'
import type { AppendRequest } from '../../partition/leader/partition-requests.ts'
import type { TransactionGuard } from '../../partition/leader/transaction-guards.ts'
import type { Partition } from '../../partition/partition.ts'
import type { RequestContext } from '../request/handler.ts'

/** The bytes of one batch. */
export type ProducedBatch = Pick<AppendRequest, 'buffer' | 'at' | 'end'>

/** A batch that may be the first of its transaction in a partition. */
export interface FirstBatch {
  readonly batch: ProducedBatch
  readonly transactionalId: string
  readonly apiVersion: number
}

/** The verification guard that allows the append, or the error that rejects the batch. */
type Verdict = TransactionGuard | 'none needed' | { readonly error: ErrorName }

/** The first version that supports TRANSACTION_ABORTABLE. */
const ABORTABLE_FROM = 11
/** The first version in which the leader adds partitions to the transaction on the producer's behalf. */
const ADDED_BY_LEADER_FROM = 12

const SEVERAL_PRODUCERS = 'All transactional batches of a request must have the same producer id'

/**
 * Returns the error that rejects all batches of the request, or null. One transactional batch makes the whole request
 * transactional.
 */
export function checkTransactional(
  context: RequestContext,
  { transactionalId, topicData }: RequestOf<typeof Produce>,
): BatchRejection | null {
  let hasTransactional = false
  let hasOneProducer = true
  let producerId = -1
  let epoch = -1
  for (const { partitionData } of topicData) {
    for (const { records } of partitionData) {
      // As in Kafka, null records fail the whole request.
      if (records === null) throw new Error('Produce request has null records')
      if (!startsTransactional(records)) continue
      hasTransactional = true
      if (producerId < 0) {
        producerId = batchProducerId(records, 0)
        epoch = batchProducerEpoch(records, 0)
      }
      hasOneProducer &&= batchProducerId(records, 0) === producerId && batchProducerEpoch(records, 0) === epoch
    }
  }
  if (!hasTransactional) return null
  const mayWrite = transactionalId !== null && context.authorize('write', 'transactionalId', transactionalId)
  if (!mayWrite) return rejectBatch('TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  return hasOneProducer ? null : rejectBatch('INVALID_PRODUCER_ID_MAPPING', SEVERAL_PRODUCERS)
}

/** Whether the coordinator must confirm the partition before the batch is appended. */
export function mayBeginTransaction(partition: Partition, { buffer, at }: ProducedBatch): boolean {
  const producerId = batchProducerId(buffer, at)
  if (producerId < 0 || !isTransactional(batchAttributes(buffer, at))) return false
  return !partition.transactions.isOpen(producerId, batchProducerEpoch(buffer, at))
}

/**
 * Returns the verification guard if the batch can be appended now, or null if a request to the coordinator is needed.
 */
export function verifyAtOnce(
  transactions: LeaderTransactions,
  partition: Partition,
  first: FirstBatch,
): TransactionGuard | 'none needed' | null {
  try {
    return transactions.addOrVerifyAtOnce(partition, writeOf(first))
  } catch (error) {
    // The error is ignored here, because `verifyWithCoordinator` encounters the same error and reports it.
    if (error instanceof ProtocolError) return null
    throw error
  }
}

/**
 * Acquires the verification guard and queries the coordinator immediately, so that the guard detects a transaction that
 * ends in the meantime.
 */
export function verifyWithCoordinator(
  transactions: LeaderTransactions,
  partition: Partition,
  first: FirstBatch,
): Promise<Verdict> {
  return transactions.addOrVerify(partition, writeOf(first)).catch((error: unknown) => {
    if (error instanceof ProtocolError) return { error: errorForProducer(error.error, first.apiVersion) }
    throw error
  })
}

function writeOf({ batch: { buffer, at }, transactionalId, apiVersion }: FirstBatch): TransactionalWrite {
  return {
    transactionalId,
    producerId: batchProducerId(buffer, at),
    epoch: batchProducerEpoch(buffer, at),
    baseSequence: batchBaseSequence(buffer, at),
    protocol: protocolOf(apiVersion),
  }
}

function protocolOf(apiVersion: number): ClientProtocol {
  if (apiVersion >= ADDED_BY_LEADER_FROM) return 'by leader'
  return apiVersion >= ABORTABLE_FROM ? 'added, abortable' : 'added'
}

/** Maps coordinator errors, which producers do not expect from Produce, to NOT_ENOUGH_REPLICAS, which they retry. */
function errorForProducer(error: ErrorName, apiVersion: number): ErrorName {
  switch (error) {
    case 'CONCURRENT_TRANSACTIONS':
      return apiVersion >= ADDED_BY_LEADER_FROM ? error : 'NOT_ENOUGH_REPLICAS'
    case 'NETWORK_EXCEPTION':
    case 'COORDINATOR_LOAD_IN_PROGRESS':
    case 'COORDINATOR_NOT_AVAILABLE':
    case 'NOT_COORDINATOR':
      return 'NOT_ENOUGH_REPLICAS'
    default:
      return error
  }
}
