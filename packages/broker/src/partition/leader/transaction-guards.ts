/**
 * Admits the first batch of a transaction to a partition only after the coordinator has verified the transaction (KIP-890). Before the
 * leader sends the verification request, it acquires a guard for the producer, and the batch is appended only while that guard is valid. A
 * transaction marker, which may arrive while the request is in flight, invalidates the guard. A delayed response therefore cannot reopen a
 * completed transaction, which would block read_committed consumers indefinitely.
 */
import { BoundedMap } from '@ottla/base'
import {
  batchAttributes,
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
  isTransactional,
} from '@ottla/protocol/records'
import type { ProducerStates } from '@ottla/storage'

export interface TransactionGuard {
  readonly producerId: number
  readonly epoch: number
  /** Whether each transaction of the producer has its own epoch, and so begins with sequence 0. */
  readonly raisesEpoch: boolean
  /** The lowest sequence that the producer has sent with this guard. It prevents a later batch from overtaking an earlier one. */
  lowestSequence: number
}

export type TransactionError = 'INVALID_PRODUCER_EPOCH' | 'INVALID_TXN_STATE' | 'OUT_OF_ORDER_SEQUENCE_NUMBER'

/** The maximum number of producer ids with guards. A producer whose guard was evicted aborts its transaction and begins another. */
const PRODUCERS_MAX = 10_000
/** The maximum number of guards per producer id: one for the current epoch, and one for the previous, fenced epoch. */
const GUARDS_OF_PRODUCER_MAX = 2

export class TransactionGuards {
  /**
   * The guards by producer id, oldest entry first. Each producer epoch has its own guard, highest epoch first, so that a delayed batch of a
   * fenced producer does not affect its successor's guard.
   */
  readonly #guards = new BoundedMap<number, readonly TransactionGuard[]>(PRODUCERS_MAX)

  /** Called before the verification request. Concurrent batches of one epoch share a guard. */
  take(requested: TransactionGuard): TransactionGuard {
    const guards = this.#guards.get(requested.producerId) ?? []
    const known = guards.find(({ epoch }) => epoch === requested.epoch)
    if (known?.raisesEpoch === requested.raisesEpoch) {
      // Update the existing guard in place with the lower sequence number, so that the batches that hold this guard stay valid.
      return Object.assign(known, { lowestSequence: Math.min(known.lowestSequence, requested.lowestSequence) })
    }
    const guard = { ...requested }
    const all = [...guards.filter((one) => one !== known), guard].sort((left, right) => right.epoch - left.epoch)
    this.#guards.set(requested.producerId, all.slice(0, GUARDS_OF_PRODUCER_MAX))
    return guard
  }

  isValid(guard: TransactionGuard): boolean {
    return this.#guards.get(guard.producerId)?.includes(guard) === true
  }

  /** Called when the first batch of the transaction is in the log. */
  begun(producerId: number, epoch: number): void {
    this.#keep(producerId, (guard) => guard.epoch > epoch)
  }

  /**
   * Called when a marker has been appended. If each transaction has its own epoch, the marker invalidates only the guards of lower epochs.
   */
  ended(producerId: number, markerEpoch: number): void {
    this.#keep(producerId, (guard) => guard.raisesEpoch && guard.epoch >= markerEpoch)
  }

  #keep(producerId: number, isRetained: (guard: TransactionGuard) => boolean): void {
    const guards = this.#guards.get(producerId)
    if (guards === undefined) return
    const retained = guards.filter(isRetained)
    if (retained.length > 0) this.#guards.set(producerId, retained)
    else this.#guards.delete(producerId)
  }

  /** Validates a batch with a producer id against the producer's transaction state. Returns the error, or null if the batch is allowed. */
  check(
    batch: Buffer,
    at: number,
    {
      producers,
      guard,
    }: { readonly producers: ProducerStates; readonly guard: TransactionGuard | 'none needed' | null },
  ): TransactionError | null {
    const producerId = batchProducerId(batch, at)
    const epoch = batchProducerEpoch(batch, at)
    if (!isTransactional(batchAttributes(batch, at))) {
      return producers.isInTransaction(producerId) ? 'INVALID_TXN_STATE' : null
    }
    if (producers.hasOpenTransaction(producerId, epoch)) return null
    if (epoch < producers.epochsOf(producerId).epoch) return 'INVALID_PRODUCER_EPOCH'
    if (guard === 'none needed') return null
    if (guard === null || guard.epoch !== epoch || !this.isValid(guard)) return 'INVALID_TXN_STATE'
    const sequence = batchBaseSequence(batch, at)
    // A group's offset commits have no sequence numbers.
    if (sequence < 0) return null
    // Without this check, the second batch of a transaction could be appended while the first batch is still in flight.
    const isFirst = guard.raisesEpoch && !producers.remembersBatchesOf(producerId)
    const isOutOfOrder = sequence > (isFirst ? 0 : guard.lowestSequence)
    return isOutOfOrder ? 'OUT_OF_ORDER_SEQUENCE_NUMBER' : null
  }
}
