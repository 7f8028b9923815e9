/**
 * Handles the batches of a Produce request that may begin a transaction in their partition. They are appended once the transaction
 * coordinator has verified that the partition is part of the transaction. All other batches are appended immediately.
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

/**
 * The first version that supports TRANSACTION_ABORTABLE, and the first version in which the leader adds partitions to the
 * transaction on the producer's behalf.
 */
const ABORTABLE_FROM = 11
const BY_LEADER_FROM = 12

export interface ProducedBatch {
  readonly buffer: Buffer
  readonly at: number
  readonly end: number
}

/** A batch that is awaiting verification by the transaction coordinator. */
export interface VerifyingBatch {
  /** A copy of the batch, which the caller owns. */
  readonly ownedBatch: ProducedBatch
  /** Resolves with the verification guard that allows the append, or with the error that rejects the batch. */
  readonly agreement: Promise<TransactionGuard | 'none needed' | { readonly error: ErrorName }>
}

/** Whether the coordinator must confirm the partition before the batch is appended. */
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

/** Returns the verification guard if the batch can be appended now, or null if a request to the coordinator is needed. */
export function guardAtOnce(
  transactions: LeaderTransactions,
  partition: Partition,
  first: FirstBatch,
): TransactionGuard | 'none needed' | null {
  try {
    return transactions.addOrVerifyAtOnce(partition, writeOf(first))
  } catch (error) {
    // The error is ignored here, because `verifyTransaction` encounters the same error and reports it.
    if (error instanceof ProtocolError) return null
    throw error
  }
}

/**
 * Acquires the verification guard and queries the coordinator immediately, so that the guard detects a transaction that ends in the
 * meantime.
 */
export function verifyTransaction(
  transactions: LeaderTransactions,
  partition: Partition,
  first: FirstBatch,
): VerifyingBatch {
  const { batch, apiVersion } = first
  const { buffer, at, end } = batch
  const write = writeOf(first)
  const agreement = transactions.addOrVerify(partition, write).catch((error: unknown) => {
    if (error instanceof ProtocolError) return { error: forProducer(error.error, apiVersion) }
    throw error
  })
  // Copy the batch, because the connection reuses the request buffer as soon as the handler has returned.
  const copy = Buffer.from(buffer.subarray(at, end))
  return { ownedBatch: { buffer: copy, at: 0, end: copy.length }, agreement }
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

/** Maps coordinator errors, which producers do not expect from Produce, to NOT_ENOUGH_REPLICAS, which they retry. */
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

/** Detects whether the transactional batches of a request come from several producers, which Kafka rejects. */
export class RequestProducer {
  #producerId = -1
  #epoch = -1

  /** Returns false if an earlier batch came from another producer. */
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
