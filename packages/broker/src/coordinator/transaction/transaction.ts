/**
 * The state of one transactional id, and its record in `__transaction_state`.
 *
 * A producer id and epoch belong to one producer at a time. The coordinator bumps the epoch to fence the previous
 * producer. `EPOCH_MAX` is the last epoch that is issued to a client; the epoch above it is reserved for the abort that
 * fences a producer at EPOCH_MAX. The next producer then receives a new producer id with epoch 0.
 *
 * The record is Kafka's TransactionLogValue. It has two tagged fields that Kafka 4.2 does not write, and that its
 * readers accept or skip: the previous and next producer ids (KAFKA-20310), and the previous epoch (KAFKA-20357).
 * Without them, a producer that retries a request after a lost response and a failover would be fenced.
 */
import { assert } from '@ottla/base'
import { decodeKey, decodeVersioned, encodeKey, encodeVersioned, keyTypeOf } from '@ottla/protocol'
import { TransactionLogKey, TransactionLogValue } from '@ottla/protocol/persisted/transaction-state.ts'
import type { CoordinatorRecord } from '../runtime/state-machine.ts'

export const NO_PRODUCER_ID = -1
export const NO_EPOCH = -1
export const EPOCH_MAX = 32_766

/**
 * The transaction states, indexed by their code in the log record. Kafka's codes 6 and 7 (Dead, PrepareEpochFence) are
 * never stored.
 */
export const TRANSACTION_STATES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
] as const

export type TransactionState = (typeof TRANSACTION_STATES)[number]

/** Partition numbers by topic name. */
export type TransactionPartitions = ReadonlyMap<string, ReadonlySet<number>>

export const NO_PARTITIONS: TransactionPartitions = new Map()

/**
 * The transaction version. Versions 0 and 1 keep the epoch from one transaction to the next. Version 2 (KIP-890) bumps
 * it at the end of each transaction, so that a delayed request of one transaction cannot affect the next.
 */
export type TransactionVersion = 0 | 1 | 2

export interface Transaction {
  readonly transactionalId: string
  readonly producerId: number
  /** The producer id before the last epoch change, or NO_PRODUCER_ID if there was none. */
  readonly previousProducerId: number
  /** The producer id of the next transaction, if the epochs of the current id are exhausted. */
  readonly nextProducerId: number
  readonly epoch: number
  /**
   * The epoch before the last bump, which the producer may still use to retry the request that caused the bump.
   * NO_EPOCH if no retry is allowed.
   */
  readonly lastEpoch: number
  readonly timeoutMs: number
  readonly state: TransactionState
  readonly partitions: TransactionPartitions
  /** The wall-clock time at which the first partition was added; −1 if no transaction has begun. */
  readonly startMs: number
  readonly updatedMs: number
  /** The transaction version of the last change. */
  readonly version: TransactionVersion
}

export function isPrepared({ state }: Transaction): boolean {
  return state === 'PrepareCommit' || state === 'PrepareAbort'
}

export function isComplete({ state }: Transaction): boolean {
  return state === 'CompleteCommit' || state === 'CompleteAbort'
}

/** The valid previous states of each state. */
const VALID_PREVIOUS_STATES: Readonly<Record<TransactionState, readonly TransactionState[]>> = {
  Empty: ['Empty', 'CompleteCommit', 'CompleteAbort'],
  Ongoing: ['Empty', 'Ongoing', 'CompleteCommit', 'CompleteAbort'],
  PrepareCommit: ['Ongoing'],
  // A producer may abort a transaction that has no partitions.
  PrepareAbort: ['Empty', 'Ongoing', 'CompleteCommit', 'CompleteAbort'],
  // This self-transition assigns a new producer id after epoch exhaustion.
  CompleteCommit: ['PrepareCommit', 'CompleteCommit'],
  CompleteAbort: ['PrepareAbort', 'CompleteAbort'],
}

/**
 * Asserts the invariants of every transition that this coordinator decides. `present` may come from a log written by
 * another version.
 */
export function assertChange(present: Transaction | undefined, next: Transaction): void {
  const { transactionalId, state, producerId, epoch, partitions } = next
  assert(epoch >= 0 && epoch <= EPOCH_MAX + 1, `The epoch of transaction "${transactionalId}" is out of range`)
  assert(
    state !== 'Empty' || partitions.size === 0,
    `Transaction "${transactionalId}" must have no partitions in state Empty`,
  )
  if (present === undefined)
    return assert(state === 'Empty', `Transaction "${transactionalId}" must start in state Empty`)
  const isAllowed = VALID_PREVIOUS_STATES[state].includes(present.state)
  assert(isAllowed, `Invalid state transition of transaction "${transactionalId}" from ${present.state} to ${state}`)
  assert(
    present.state !== 'Ongoing' || partitions.size >= present.partitions.size,
    `Transaction "${transactionalId}" must retain its partitions until their markers are written`,
  )
  const isSameProducer = producerId === present.producerId
  assert(!isSameProducer || epoch >= present.epoch, `The epoch of "${transactionalId}" must not decrease`)
}

export function transactionRecord(transaction: Transaction, finalized: TransactionVersion): CoordinatorRecord {
  const { transactionalId, state, partitions } = transaction
  const plain = {
    producerId: transaction.producerId,
    producerEpoch: transaction.epoch,
    transactionTimeoutMs: transaction.timeoutMs,
    transactionStatus: TRANSACTION_STATES.indexOf(state),
    transactionPartitions: state === 'Empty' ? null : Array.from(partitions, topicRow),
    transactionLastUpdateTimestampMs: transaction.updatedMs,
    transactionStartTimestampMs: transaction.startMs,
  }
  const tagged = {
    previousProducerId: transaction.previousProducerId,
    nextProducerId: transaction.nextProducerId,
    lastProducerEpoch: transaction.lastEpoch,
    clientTransactionVersion: transaction.version,
  }
  // A Kafka broker at feature level 0 reads only version 0, which has no tagged fields.
  const value =
    finalized === 0
      ? encodeVersioned(TransactionLogValue, 0, plain)
      : encodeVersioned(TransactionLogValue, 1, { ...plain, ...tagged })
  return { key: encodeKey(TransactionLogKey, { transactionalId }), value }
}

function topicRow([topic, indexes]: [string, ReadonlySet<number>]) {
  return { topic, partitionIds: [...indexes].sort((left, right) => left - right) }
}

export function transactionTombstone(transactionalId: string): CoordinatorRecord {
  return { key: encodeKey(TransactionLogKey, { transactionalId }), value: null }
}

export type TransactionRecord =
  | { readonly transactionalId: string; readonly transaction: Transaction }
  | { readonly transactionalId: string; readonly transaction: null }

/**
 * Decodes a transaction log record. Returns null for an unknown record type, and throws DecodeError for malformed
 * bytes.
 */
export function decodeTransactionRecord({ key, value }: CoordinatorRecord): TransactionRecord | null {
  if (keyTypeOf(key) !== TransactionLogKey.type) return null
  const { transactionalId } = decodeKey(TransactionLogKey, key)
  if (value === null) return { transactionalId, transaction: null }
  const stored = decodeVersioned(TransactionLogValue, value)
  const state = TRANSACTION_STATES[stored.transactionStatus]
  // Drop a transactional id with an unknown state code, as Kafka does when it loads the partition.
  if (state === undefined) return { transactionalId, transaction: null }
  const transaction: Transaction = {
    transactionalId,
    producerId: stored.producerId,
    previousProducerId: stored.previousProducerId,
    nextProducerId: stored.nextProducerId,
    epoch: stored.producerEpoch,
    lastEpoch: stored.lastProducerEpoch,
    timeoutMs: stored.transactionTimeoutMs,
    state,
    partitions: partitionsOf(stored.transactionPartitions ?? []),
    startMs: stored.transactionStartTimestampMs,
    updatedMs: stored.transactionLastUpdateTimestampMs,
    version: versionOf(stored.clientTransactionVersion),
  }
  return { transactionalId, transaction: withLastEpoch(transaction) }
}

/**
 * Fills in the last epoch for a record of Apache Kafka 4.2, which stores neither the previous producer id nor the last
 * epoch. If a version 2 transaction has ended, the last epoch is the current epoch minus one. A producer whose response
 * was lost before the data was migrated can then still retry its request.
 */
function withLastEpoch(stored: Transaction): Transaction {
  const { previousProducerId, lastEpoch, epoch, version } = stored
  const isByKafka = previousProducerId === NO_PRODUCER_ID && lastEpoch === NO_EPOCH
  const hasRaisedEpoch = version === 2 && (isPrepared(stored) || isComplete(stored))
  return isByKafka && hasRaisedEpoch ? { ...stored, lastEpoch: epoch - 1 } : stored
}

function partitionsOf(stored: readonly { readonly topic: string; readonly partitionIds: readonly number[] }[]) {
  return stored.length === 0
    ? NO_PARTITIONS
    : new Map(stored.map(({ topic, partitionIds }) => [topic, new Set(partitionIds)]))
}

function versionOf(stored: number): TransactionVersion {
  return stored >= 2 ? 2 : stored === 1 ? 1 : 0
}
