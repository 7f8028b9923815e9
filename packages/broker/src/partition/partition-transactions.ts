/**
 * The transaction operations of one partition: it handles queries from coordinators, and appends markers. The
 * transaction state is the log's producer state. The leader holds the verification guards, which reject delayed batches
 * (leader/transaction-guards.ts).
 */

import type { Logger } from '@ottla/base/logging'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Log } from '@ottla/storage'
import { PromiseWaiter } from './leader/acknowledgements.ts'
import { rejectBatch } from './leader/batch-validation.ts'
import { forgottenTransaction } from './leader/leader-appends.ts'
import type { LeaderRole } from './leader/leader-role.ts'
import type { AppendResult, BatchWaiter, TransactionMarker } from './leader/partition-requests.ts'
import type { TransactionGuard } from './leader/transaction-guards.ts'
import { nullOnStorageFailure } from './storage/storage-failures.ts'

/** How long a transaction coordinator waits for a marker to be replicated. Equal to Kafka's `request.timeout.ms`. */
export const MARKER_TIMEOUT_MS = 30_000

export const LOST_MARKER =
  'Aborted a transaction whose marker is missing from this partition, possibly due to an unclean election. If the transaction was committed, its records in this partition are lost: check the data of this producer'

interface TransactionalPartition {
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly leaderRole: LeaderRole | null
  /** The error that currently prevents appends, or null. */
  readonly appendError: ErrorName | null
}

export class PartitionTransactions {
  readonly #partition: TransactionalPartition
  readonly #logger: Logger

  constructor(partition: TransactionalPartition, logger: Logger) {
    this.#partition = partition
    this.#logger = logger
  }

  /**
   * Whether the producer has an open transaction in this partition with this epoch, so that its batches need no
   * verification.
   */
  isOpen(producerId: number, epoch: number): boolean {
    return nullOnStorageFailure(() => this.#partition.log.producers.hasOpenTransaction(producerId, epoch)) === true
  }

  /** The coordinator epoch of the producer's last marker in this partition, or −1 if it is unknown. */
  markerEpochOf(producerId: number): number {
    return this.#epochsOf(producerId)?.coordinatorEpoch ?? -1
  }

  /** Whether the transaction that follows this marker is already open in this partition: see `unrecordedNext`. */
  isNextOpen({ producerId, epoch, version }: TransactionMarker): boolean {
    return version >= 2 && this.isOpen(producerId, epoch)
  }

  /**
   * Acquires a verification guard before the transaction is verified with the coordinator: see transaction-guards.ts.
   * Throws the partition's `appendError`, or INVALID_PRODUCER_EPOCH if the producer is fenced in this partition.
   */
  guard(requested: TransactionGuard): TransactionGuard {
    const { appendError, leaderRole } = this.#partition
    if (appendError !== null) throw new ProtocolError(appendError)
    const known = this.#epochsOf(requested.producerId)
    if (known && requested.epoch < known.epoch) throw new ProtocolError('INVALID_PRODUCER_EPOCH')
    return leaderRole!.appends.guards.take(requested)
  }

  /** See `forgottenTransaction`. Used by coordinators whose own logs contain transactional records. */
  forgotten(first: Pick<TransactionMarker, 'producerId' | 'epoch'>): TransactionMarker | null {
    return nullOnStorageFailure(() => forgottenTransaction(this.#partition.log.producers, first))
  }

  /**
   * Returns the marker to write. With transaction version 2, the marker's epoch is the transaction's epoch plus one. If
   * an earlier transaction is still open, its marker must have been lost, so that transaction is aborted. See
   * `forgottenTransaction`.
   */
  marking(marker: TransactionMarker): TransactionMarker {
    const forgotten = marker.version >= 2 ? this.forgotten({ ...marker, epoch: marker.epoch - 1 }) : null
    return forgotten === null ? marker : { ...marker, outcome: 'abort', replacesLost: true }
  }

  /**
   * Ends a producer's transaction in this partition. `acks` is `internal` if a coordinator waits for the high watermark
   * itself.
   */
  end(
    marker: TransactionMarker,
    acks: -1 | 'internal',
    { waiter }: { readonly waiter?: BatchWaiter } = {},
  ): AppendResult {
    const { appendError, leaderRole } = this.#partition
    if (appendError !== null) return rejectBatch(appendError)
    return leaderRole!.appends.appendMarker(marker, { acks, timeoutMs: MARKER_TIMEOUT_MS, waiter })
  }

  /**
   * Resolves when everything that is currently in the log satisfies `acks=all`. Rejects with the same errors that a
   * waiter passed to `end` receives. The caller must have checked `appendError`.
   */
  async whenAcknowledged(): Promise<void> {
    const { leaderRole, log } = this.#partition
    const waiter = new PromiseWaiter()
    leaderRole!.awaitAppended({ acks: -1, timeoutMs: MARKER_TIMEOUT_MS, waiter }, log.logEndOffset - 1)
    await waiter.whenAcknowledged
  }

  /**
   * Logs that a transaction marker was lost, once the abort marker that replaces it is committed. Otherwise a deposed
   * leader would log false reports: it lacks markers that its successor has, and its own appends are later truncated.
   */
  reportLostMarker(producerId: number): void {
    const fields = { topic: this.#partition.topicName, partition: this.#partition.index, producerId }
    this.whenAcknowledged().then(
      () => this.#logger.error(LOST_MARKER, { event: 'transaction.marker-lost', ...fields }),
      () => {},
    )
  }

  #epochsOf(producerId: number) {
    return nullOnStorageFailure(() => this.#partition.log.producers.epochsOf(producerId))
  }
}
