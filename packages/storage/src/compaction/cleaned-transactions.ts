/**
 * Owns the state of the transactions while compaction reads the batches of a log in order: which batches belong to
 * aborted transactions, and which markers belong to transactions without any batches left.
 */
import { unreachable } from '@ottla/base'
import {
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  batchProducerId,
  batchRecordCount,
  isTransactional,
  readControlRecord,
} from '@ottla/protocol/records'
import type { AbortedTransaction } from '../segment/transaction-index.ts'

export class CleanedTransactions {
  /** Sorted by first offset. Those from `#next` on begin behind the batches that were read. */
  readonly #aborted: readonly AbortedTransaction[]
  #next = 0
  /** By producer id: the open aborted transactions, and whether they have a batch in the log. */
  readonly #openAborted = new Map<number, { readonly transaction: AbortedTransaction; hasBatches: boolean }>()
  /** Producer ids with transactional batches since their last marker. */
  readonly #openCommitted = new Set<number>()
  readonly #onKeptAbort: (transaction: AbortedTransaction) => void

  /** `onKeptAbort` is called for each aborted transaction that still has batches, when its marker is read. */
  constructor(
    aborted: readonly AbortedTransaction[],
    onKeptAbort: (transaction: AbortedTransaction) => void = () => {},
  ) {
    this.#aborted = aborted.toSorted((left, right) => left.firstOffset - right.firstOffset)
    this.#onKeptAbort = onKeptAbort
  }

  /** Whether the batch's records belong to an aborted transaction. */
  onBatchRead(batch: Buffer): boolean {
    this.#openUpTo(batchLastOffset(batch, 0))
    if (!isTransactional(batchAttributes(batch, 0))) return false
    const producerId = batchProducerId(batch, 0)
    const aborted = this.#openAborted.get(producerId)
    // Its marker may be gone: if Kafka stopped while it replaced a segment, the old index is left.
    if (aborted === undefined || aborted.transaction.lastOffset < batchBaseOffset(batch, 0)) {
      this.#openCommitted.add(producerId)
      return false
    }
    aborted.hasBatches = true
    return true
  }

  /** Whether the control batch is not needed, because its transaction has no batches any more. */
  onControlBatchRead(batch: Buffer): boolean {
    this.#openUpTo(batchLastOffset(batch, 0))
    // An earlier compaction has removed its record, because it was not needed.
    if (batchRecordCount(batch, 0) === 0) return true
    const control = readControlRecord(batch)
    switch (control.kind) {
      case 'other':
        return false
      case 'end-transaction':
        return control.commit ? !this.#openCommitted.delete(batchProducerId(batch, 0)) : this.#abort(batch)
      default:
        return unreachable(control)
    }
  }

  #abort(batch: Buffer): boolean {
    const producerId = batchProducerId(batch, 0)
    const aborted = this.#openAborted.get(producerId)
    this.#openAborted.delete(producerId)
    if (aborted === undefined || !aborted.hasBatches) return true
    this.#onKeptAbort(aborted.transaction)
    return false
  }

  #openUpTo(offset: number): void {
    for (; this.#next < this.#aborted.length; this.#next++) {
      const transaction = this.#aborted[this.#next]!
      if (transaction.firstOffset > offset) return
      this.#openAborted.set(transaction.producerId, { transaction, hasBatches: false })
    }
  }
}
