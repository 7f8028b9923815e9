/**
 * Verifies that a partition is part of a transaction before the leader appends the producer's first batch or the
 * group's first offsets. It acquires a verification guard on the partition, queries the transaction coordinator, and
 * maps the result to an error that the producer supports.
 */
import { exponentialBackoffMs, type Timers } from '@ottla/base/time'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { TransactionGuard } from '../../partition/leader/transaction-guards.ts'
import type { Partition } from '../../partition/partition.ts'
import type { AddPartitionsManager, PartitionCheck } from './add-partitions-manager.ts'

/**
 * The client's transaction protocol, as derived from its request:
 * - `added`: the producer has added the partition at the coordinator itself, and does not support
 *   TRANSACTION_ABORTABLE.
 * - `added, abortable`: the producer has added the partition itself, and supports TRANSACTION_ABORTABLE.
 * - `by leader`: the partition leader adds the partition (KIP-890).
 */
export type ClientProtocol = 'added' | 'added, abortable' | 'by leader'

export interface TransactionalWrite {
  readonly transactionalId: string
  readonly producerId: number
  readonly epoch: number
  /** The base sequence of the batch, or −1 for an offset commit. */
  readonly baseSequence: number
  readonly protocol: ClientProtocol
}

export interface LeaderTransactionsOptions {
  readonly addPartitionsManager: Pick<AddPartitionsManager, 'send'>
  /**
   * Whether this broker coordinates the transaction itself, and can confirm synchronously that it includes the
   * partition.
   */
  readonly isKnownIn: (check: PartitionCheck) => boolean
  /** The epoch of the transaction's coordinator, according to this broker's metadata. */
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

/** The initial retry backoff. It doubles with each attempt, up to `add.partitions.to.txn.retry.backoff.ms`. */
const FIRST_RETRY_MS = 1

export class LeaderTransactions {
  readonly #options: LeaderTransactionsOptions

  constructor(options: LeaderTransactionsOptions) {
    this.#options = options
  }

  /**
   * The synchronous form of `addOrVerify`. Returns null if a request to the coordinator is needed. On this path, one
   * connection's batches for several partitions are appended in one event loop turn, and fsynced together.
   */
  addOrVerifyAtOnce(partition: Partition, write: TransactionalWrite): TransactionGuard | 'none needed' | null {
    if (this.#skipsVerification(write)) return 'none needed'
    if (this.#hasNewerCoordinator(partition, write)) return null
    return this.#options.isKnownIn(partitionCheckOf(partition, write))
      ? partition.transactions.guard(guardOf(write))
      : null
  }

  /**
   * Resolves with the verification guard that allows the append. Call this before awaiting anything else, so that the
   * guard detects a transaction that ends in the meantime. Rejects with the ProtocolError to return to the producer.
   */
  async addOrVerify(partition: Partition, write: TransactionalWrite): Promise<TransactionGuard | 'none needed'> {
    if (this.#skipsVerification(write)) return 'none needed'
    const { retryMs, retryMsMax } = this.#options.settings()
    const isByLeader = write.protocol === 'by leader'
    const guard = partition.transactions.guard(guardOf(write))
    if (this.#hasNewerCoordinator(partition, write)) throw new ProtocolError('COORDINATOR_NOT_AVAILABLE')
    const check = partitionCheckOf(partition, write)
    let error = await this.#options.addPartitionsManager.send(check)
    // The markers of the previous transaction are still being written. This usually takes a few milliseconds.
    let waitedMs = 0
    for (let failures = 1; error === 'CONCURRENT_TRANSACTIONS' && isByLeader && waitedMs < retryMsMax; failures++) {
      const waitMs = exponentialBackoffMs(failures, { firstMs: FIRST_RETRY_MS, maxMs: retryMs })
      await this.#options.timers.sleep(waitMs)
      waitedMs += waitMs
      error = await this.#options.addPartitionsManager.send(check)
    }
    if (error !== 'NONE') throw new ProtocolError(forProducer(error, write.protocol))
    return guard
  }

  /**
   * Whether the partition has received a marker from a coordinator newer than the coordinator in this broker's
   * metadata. The old coordinator may still report that the transaction is open, and a delayed batch would then reopen
   * the completed transaction. Kafka queries the old coordinator anyway.
   */
  #hasNewerCoordinator(partition: Partition, { producerId, transactionalId }: TransactionalWrite): boolean {
    return partition.transactions.markerEpochOf(producerId) > this.#options.coordinatorEpochOf(transactionalId)
  }

  #skipsVerification({ protocol }: TransactionalWrite): boolean {
    return protocol !== 'by leader' && !this.#options.settings().verifies
  }
}

function guardOf({ producerId, epoch, baseSequence, protocol }: TransactionalWrite): TransactionGuard {
  return { producerId, epoch, raisesEpoch: protocol === 'by leader', lowestSequence: baseSequence }
}

function partitionCheckOf(
  { topicName: topic, index }: Partition,
  { transactionalId, producerId, epoch, protocol }: TransactionalWrite,
): PartitionCheck {
  return { transactionalId, producerId, epoch, topic, index, verifyOnly: protocol !== 'by leader' }
}

/**
 * Maps coordinator errors, which producers do not expect in a Produce response, to an error meaning that the partition
 * cannot accept the batch yet.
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
