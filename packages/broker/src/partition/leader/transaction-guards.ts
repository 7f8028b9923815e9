/**
 * Lets the first batch of a transaction into a partition only after the transaction's coordinator has agreed (KIP-890). Before
 * it asks the coordinator, the leader takes a guard for the producer; the batch is appended only while that guard is valid.
 * The end of the transaction, which may arrive while the question is under way, makes it invalid. So a late answer cannot open a
 * transaction that is over, and would then hold back readers for ever.
 */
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
  /** Whether each transaction of the producer has an epoch of its own, and so begins with sequence 0. */
  readonly raisesEpoch: boolean
  /** The lowest sequence that the producer has sent since: a later batch must not overtake an earlier one. */
  lowestSequence: number
}

export type TransactionError = 'INVALID_PRODUCER_EPOCH' | 'INVALID_TXN_STATE' | 'OUT_OF_ORDER_SEQUENCE_NUMBER'

/** Producer ids with guards. A producer whose guard was dropped aborts its transaction and begins another. */
const PRODUCERS_MAX = 10_000
/** Guards of one producer id: for the present producer, and for the fenced one before it. */
const GUARDS_OF_PRODUCER_MAX = 2

export class TransactionGuards {
  /**
   * By producer id, the oldest first. Each epoch has a guard of its own, the highest epoch first: a late batch of a fenced producer
   * leaves the guard of its successor alone.
   */
  readonly #guards = new Map<number, readonly TransactionGuard[]>()

  /** Before the coordinator is asked. Batches of one epoch that wait at the same time share a guard. */
  take(asked: TransactionGuard): TransactionGuard {
    const guards = this.#guards.get(asked.producerId) ?? []
    const known = guards.find(({ epoch }) => epoch === asked.epoch)
    if (known?.raisesEpoch === asked.raisesEpoch) {
      // A lower sequence is written into the same guard, so that batches which hold it stay valid.
      return Object.assign(known, { lowestSequence: Math.min(known.lowestSequence, asked.lowestSequence) })
    }
    const guard = { ...asked }
    const all = [...guards.filter((one) => one !== known), guard].sort((left, right) => right.epoch - left.epoch)
    this.#guards.set(asked.producerId, all.slice(0, GUARDS_OF_PRODUCER_MAX))
    if (this.#guards.size > PRODUCERS_MAX) this.#guards.delete(this.#guards.keys().next().value!)
    return guard
  }

  isValid(guard: TransactionGuard): boolean {
    return this.#guards.get(guard.producerId)?.includes(guard) === true
  }

  /** The first batch of the transaction is in the log. */
  begun(producerId: number, epoch: number): void {
    this.#keep(producerId, (guard) => guard.epoch > epoch)
  }

  /** A marker is in the log. If each transaction has an epoch of its own, the marker ends those of lower epochs. */
  ended(producerId: number, markerEpoch: number): void {
    this.#keep(producerId, (guard) => guard.raisesEpoch && guard.epoch >= markerEpoch)
  }

  #keep(producerId: number, isKept: (guard: TransactionGuard) => boolean): void {
    const guards = this.#guards.get(producerId)
    if (guards === undefined) return
    const kept = guards.filter(isKept)
    if (kept.length > 0) this.#guards.set(producerId, kept)
    else this.#guards.delete(producerId)
  }

  /** Why the transaction rules forbid to append a batch with a producer id now; null if they allow it. */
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
    // Offsets of a group have no sequences.
    if (sequence < 0) return null
    // Nothing else would refuse a second batch whose first one is still on its way.
    const isFirst = guard.raisesEpoch && !producers.remembersBatchesOf(producerId)
    const isLate = sequence > (isFirst ? 0 : guard.lowestSequence)
    return isLate ? 'OUT_OF_ORDER_SEQUENCE_NUMBER' : null
  }
}
