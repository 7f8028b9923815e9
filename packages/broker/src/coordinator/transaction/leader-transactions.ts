/**
 * Admits a transaction to a partition, before the leader appends the producer's first batch or the group's first offsets: it
 * takes a guard at the partition, asks the transaction's coordinator, and turns the answer into an error that the producer
 * knows.
 */
import type { Timers } from '@ottla/base/time'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { TransactionGuard } from '../../partition/leader/transaction-guards.ts'
import type { Partition } from '../../partition/partition.ts'
import type { Enlistments, Question } from './enlistments.ts'

/**
 * The protocol of the client, as its request shows it: `added`: the producer has named the partition to the coordinator and
 * knows no TRANSACTION_ABORTABLE; `added, abortable`: it knows that error; `by leader`: the leader adds the partition
 * (KIP-890).
 */
export type ClientProtocol = 'added' | 'added, abortable' | 'by leader'

export interface TransactionalWrite {
  readonly transactionalId: string
  readonly producerId: number
  readonly epoch: number
  /** −1 for committed offsets. */
  readonly baseSequence: number
  readonly protocol: ClientProtocol
}

export interface LeaderTransactionsOptions {
  readonly enlistments: Pick<Enlistments, 'ask'>
  /** Whether this broker coordinates the transaction itself, and knows without a wait that the partition is in it. */
  readonly isKnownIn: (question: Question) => boolean
  /** The epoch of the transaction's coordinator, as far as this broker knows. */
  readonly coordinatorEpochOf: (transactionalId: string) => number
  readonly timers: Timers
  readonly settings: () => {
    /** `transaction.partition.verification.enable` */
    readonly verifies: boolean
    /** `add.partitions.to.txn.retry.backoff.ms` and `….max.ms` */
    readonly retryMs: number
    readonly retryMsMax: number
  }
}

/** The wait doubles with each try, up to `add.partitions.to.txn.retry.backoff.ms`. */
const FIRST_RETRY_MS = 1

export class LeaderTransactions {
  readonly #options: LeaderTransactionsOptions

  constructor(options: LeaderTransactionsOptions) {
    this.#options = options
  }

  /**
   * As `enlist`, without a wait; null if the coordinator must be asked. Without a wait, the batches of one connection for
   * several partitions are appended in one turn, and synced together.
   */
  enlistAtOnce(partition: Partition, write: TransactionalWrite): TransactionGuard | 'none needed' | null {
    if (this.#needsNone(write)) return 'none needed'
    if (this.#hasNewerCoordinator(partition, write)) return null
    return this.#options.isKnownIn(questionOf(partition, write)) ? partition.transactions.guard(guardOf(write)) : null
  }

  /**
   * Resolves with the guard that lets the write into the partition. Call this before you wait for anything else, so that an end
   * of the transaction is noticed meanwhile. Rejects with the ProtocolError for the producer.
   */
  async enlist(partition: Partition, write: TransactionalWrite): Promise<TransactionGuard | 'none needed'> {
    if (this.#needsNone(write)) return 'none needed'
    const { retryMs, retryMsMax } = this.#options.settings()
    const isByLeader = write.protocol === 'by leader'
    const guard = partition.transactions.guard(guardOf(write))
    if (this.#hasNewerCoordinator(partition, write)) throw new ProtocolError('COORDINATOR_NOT_AVAILABLE')
    const question = questionOf(partition, write)
    let error = await this.#options.enlistments.ask(question)
    // The markers of the last transaction are still being written. This usually takes a few milliseconds.
    let waitMs = Math.min(FIRST_RETRY_MS, retryMs)
    for (let waitedMs = 0; error === 'CONCURRENT_TRANSACTIONS' && isByLeader && waitedMs < retryMsMax; ) {
      await this.#options.timers.sleep(waitMs)
      waitedMs += waitMs
      waitMs = Math.min(waitMs * 2, retryMs)
      error = await this.#options.enlistments.ask(question)
    }
    if (error !== 'NONE') throw new ProtocolError(forProducer(error, write.protocol))
    return guard
  }

  /**
   * Whether a marker has come from a newer coordinator than this broker knows. The one before may still answer that the transaction is
   * open, and a late batch would begin it again after its end. Kafka asks it all the same.
   */
  #hasNewerCoordinator(partition: Partition, { producerId, transactionalId }: TransactionalWrite): boolean {
    return partition.transactions.markerEpochOf(producerId) > this.#options.coordinatorEpochOf(transactionalId)
  }

  #needsNone({ protocol }: TransactionalWrite): boolean {
    return protocol !== 'by leader' && !this.#options.settings().verifies
  }
}

function guardOf({ producerId, epoch, baseSequence, protocol }: TransactionalWrite): TransactionGuard {
  return { producerId, epoch, raisesEpoch: protocol === 'by leader', lowestSequence: baseSequence }
}

function questionOf(
  { topicName: topic, index }: Partition,
  { transactionalId, producerId, epoch, protocol }: TransactionalWrite,
): Question {
  return { transactionalId, producerId, epoch, topic, index, verifyOnly: protocol !== 'by leader' }
}

/**
 * Producers do not expect errors of a coordinator from Produce. They get an error of a partition that cannot take the batch
 * yet.
 */
function forProducer(error: ErrorName, protocol: ClientProtocol): ErrorName {
  switch (error) {
    case 'PRODUCER_FENCED':
      return 'INVALID_PRODUCER_EPOCH'
    case 'TRANSACTION_ABORTABLE':
      return protocol === 'added' ? 'INVALID_TXN_STATE' : error
    case 'CLUSTER_AUTHORIZATION_FAILED':
      return 'INVALID_TXN_STATE'
    default:
      return error
  }
}
