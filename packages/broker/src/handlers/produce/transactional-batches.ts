/**
 * The batches of one Produce request that may begin a transaction at their partition. They are appended once the transaction's
 * coordinator has agreed; all other batches are appended at once.
 */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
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
import type { TransactionGuard } from '../../partition/leader/transaction-guards.ts'
import type { Partition } from '../../partition/partition.ts'

/** From these versions on a producer knows TRANSACTION_ABORTABLE, and leaves it to leaders to add partitions. */
const ABORTABLE_FROM = 11
const BY_LEADER_FROM = 12

export interface ProducedBatch {
  readonly buffer: Buffer
  readonly at: number
  readonly end: number
}

/** A batch that waits for the coordinator. */
export interface AskingBatch {
  /** A copy, which belongs to the caller. */
  readonly kept: ProducedBatch
  /** The guard with which the batch can be appended, or why it cannot be. */
  readonly agreement: Promise<TransactionGuard | 'none needed' | { readonly error: ErrorName }>
}

/** Whether the coordinator has to be asked before the batch is appended. */
export function mayBeginTransaction(partition: Partition, { buffer, at }: ProducedBatch): boolean {
  const producerId = batchProducerId(buffer, at)
  if (producerId < 0 || !isTransactional(batchAttributes(buffer, at))) return false
  return !partition.transactions.isOpen(producerId, batchProducerEpoch(buffer, at))
}

export interface FirstBatch {
  readonly batch: ProducedBatch
  readonly transactionalId: string
  readonly apiVersion: number
}

/** The guard with which the batch can be appended now; null where the coordinator has to be asked. */
export function guardAtOnce(
  transactions: LeaderTransactions,
  partition: Partition,
  first: FirstBatch,
): TransactionGuard | 'none needed' | null {
  try {
    return transactions.enlistAtOnce(partition, writeOf(first))
  } catch (error) {
    // `askForTransaction` meets the same error, and tells it.
    if (error instanceof ProtocolError) return null
    throw error
  }
}

/** Takes the guard and asks at once: an end of the transaction that comes from now on is noticed. */
export function askForTransaction(
  transactions: LeaderTransactions,
  partition: Partition,
  first: FirstBatch,
): AskingBatch {
  const { batch, apiVersion } = first
  const { buffer, at, end } = batch
  const write = writeOf(first)
  const agreement = transactions.enlist(partition, write).catch((error: unknown) => {
    if (error instanceof ProtocolError) return { error: forProducer(error.error, apiVersion) }
    throw error
  })
  // The request's memory is the connection's again as soon as the handler has returned.
  const copy = Buffer.from(buffer.subarray(at, end))
  return { kept: { buffer: copy, at: 0, end: copy.length }, agreement }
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
  if (apiVersion >= BY_LEADER_FROM) return 'by leader'
  return apiVersion >= ABORTABLE_FROM ? 'added, abortable' : 'added'
}

/** Producers retry NOT_ENOUGH_REPLICAS, and know nothing of coordinators where they write. */
function forProducer(error: ErrorName, apiVersion: number): ErrorName {
  switch (error) {
    case 'CONCURRENT_TRANSACTIONS':
      return apiVersion >= BY_LEADER_FROM ? error : 'NOT_ENOUGH_REPLICAS'
    case 'NETWORK_EXCEPTION':
    case 'COORDINATOR_LOAD_IN_PROGRESS':
    case 'COORDINATOR_NOT_AVAILABLE':
    case 'NOT_COORDINATOR':
      return 'NOT_ENOUGH_REPLICAS'
    default:
      return error
  }
}

/** Whether the transactional batches of a request come from several producers, which Kafka refuses. */
export class RequestProducer {
  #producerId = -1
  #epoch = -1

  /** False: an earlier batch came from another producer. */
  isSame(buffer: Buffer, at: number): boolean {
    const [producerId, epoch] = [batchProducerId(buffer, at), batchProducerEpoch(buffer, at)]
    if (this.#producerId < 0) {
      this.#producerId = producerId
      this.#epoch = epoch
      return true
    }
    return producerId === this.#producerId && epoch === this.#epoch
  }
}
