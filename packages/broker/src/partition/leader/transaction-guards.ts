/**
 * Admits the first batch of a transaction to a partition only after the coordinator has verified the transaction
 * (KIP-890). Before the leader sends the verification request, it acquires a guard for the producer, and the batch is
 * appended only while that guard is valid. A transaction marker, which may arrive while the request is in flight,
 * invalidates the guard. A delayed response therefore cannot reopen a completed transaction, which would block
 * read_committed consumers indefinitely.
 */
import { BoundedMap, type LimitUse } from '@ottla/base'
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
  /**
   * The lowest sequence that the producer has sent with this guard. It prevents a later batch from overtaking an
   * earlier one.
   */
  lowestSequence: number
}

export type TransactionError = 'INVALID_PRODUCER_EPOCH' | 'INVALID_TXN_STATE' | 'OUT_OF_ORDER_SEQUENCE_NUMBER'

/**
 * The limit on the producer ids with guards in all partitions, unless the broker derives one from its memory. A
 * producer whose guard was evicted aborts its transaction and begins another.
 */
const GUARDED_PRODUCERS_DEFAULT = 100_000
/** The maximum number of guards per producer id: one for the current epoch, and one for the previous, fenced epoch. */
const GUARDS_OF_PRODUCER_MAX = 2

/**
 * Holds the guards of all leaders on a broker. The guard of a failed verification, or of a former leader, stays until
 * it is evicted.
 */
export class GuardTable {
  /**
   * The guards by leader and producer id, oldest entry first. Each producer epoch has its own guard, highest epoch
   * first, so that a delayed batch of a fenced producer does not affect its successor's guard.
   */
  readonly #guards: Map<string, readonly TransactionGuard[]>
  readonly #producersMax: number
  #leaderCount = 0

  constructor(producersMax = GUARDED_PRODUCERS_DEFAULT) {
    this.#guards = new BoundedMap(producersMax)
    this.#producersMax = producersMax
  }

  get limit(): LimitUse {
    return { name: 'transaction_guards', used: this.#guards.size, max: this.#producersMax }
  }

  forNewLeader(): TransactionGuards {
    return new TransactionGuards(this.#guards, this.#leaderCount++)
  }
}

export class TransactionGuards {
  readonly #guards: Map<string, readonly TransactionGuard[]>
  readonly #leader: number

  constructor(guards: Map<string, readonly TransactionGuard[]>, leader: number) {
    this.#guards = guards
    this.#leader = leader
  }

  #keyOf(producerId: number): string {
    return `${this.#leader} ${producerId}`
  }

  /** Called before the verification request. Concurrent batches of one epoch share a guard. */
  take(requested: TransactionGuard): TransactionGuard {
    const key = this.#keyOf(requested.producerId)
    const guards = this.#guards.get(key) ?? []
    const known = guards.find(({ epoch }) => epoch === requested.epoch)
    if (known?.raisesEpoch === requested.raisesEpoch) {
      // A guard that is used again is evicted last.
      this.#guards.set(key, guards)
      // Update the existing guard in place with the lower sequence number, so that the batches that hold this guard
      // stay valid.
      return Object.assign(known, { lowestSequence: Math.min(known.lowestSequence, requested.lowestSequence) })
    }
    const guard = { ...requested }
    const all = [...guards.filter((one) => one !== known), guard].sort((left, right) => right.epoch - left.epoch)
    this.#guards.set(key, all.slice(0, GUARDS_OF_PRODUCER_MAX))
    return guard
  }

  isValid(guard: TransactionGuard): boolean {
    return this.#guards.get(this.#keyOf(guard.producerId))?.includes(guard) === true
  }

  /** Called when the first batch of the transaction is in the log. */
  begun(producerId: number, epoch: number): void {
    this.#keep(producerId, (guard) => guard.epoch > epoch)
  }

  /**
   * Called when a marker has been appended. If each transaction has its own epoch, the marker invalidates only the
   * guards of lower epochs.
   */
  ended(producerId: number, markerEpoch: number): void {
    this.#keep(producerId, (guard) => guard.raisesEpoch && guard.epoch >= markerEpoch)
  }

  #keep(producerId: number, isRetained: (guard: TransactionGuard) => boolean): void {
    const key = this.#keyOf(producerId)
    const guards = this.#guards.get(key)
    if (guards === undefined) return
    const retained = guards.filter(isRetained)
    if (retained.length > 0) this.#guards.set(key, retained)
    else this.#guards.delete(key)
  }

  /**
   * Validates a batch with a producer id against the producer's transaction state. Returns the error, or null if the
   * batch is allowed.
   */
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
