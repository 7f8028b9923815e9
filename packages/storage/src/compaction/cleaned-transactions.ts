/**
 * Tracks transaction state while compaction reads a log's batches in order: which batches belong to aborted
 * transactions, and which markers belong to transactions that have no batches left.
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
import type { OffsetRange } from '../files/segment-markers.ts'
import type { AbortedTransaction } from '../segment/transaction-index.ts'

export class CleanedTransactions {
  /** Sorted by first offset. The transactions from index `#next` on begin after the batches read so far. */
  readonly #aborted: readonly AbortedTransaction[]
  #next = 0
  /**
   * The aborted transactions whose marker has not been read yet, by producer id, and whether each transaction still has
   * a batch in the log.
   */
  readonly #openAborted = new Map<number, { readonly transaction: AbortedTransaction; hasBatches: boolean }>()
  /** Producer ids with transactional batches since their last marker. */
  readonly #openCommitted = new Set<number>()
  readonly #onRetainedAbort: (transaction: AbortedTransaction) => void
  readonly #missing: readonly OffsetRange[]

  /**
   * `onRetainedAbort` is called for each aborted transaction that still has batches, when its marker is read. One that
   * overlaps the `missing` offsets may have batches there, which must stay aborted when their segment returns.
   */
  constructor(
    aborted: readonly AbortedTransaction[],
    onRetainedAbort: (transaction: AbortedTransaction) => void = () => {},
    missing: readonly OffsetRange[] = [],
  ) {
    this.#missing = missing
    this.#aborted = aborted.toSorted((left, right) => left.firstOffset - right.firstOffset)
    this.#onRetainedAbort = onRetainedAbort
  }

  /** Whether the batch's records belong to an aborted transaction. */
  onBatchRead(batch: Buffer): boolean {
    this.#openUpTo(batchLastOffset(batch, 0))
    if (!isTransactional(batchAttributes(batch, 0))) return false
    const producerId = batchProducerId(batch, 0)
    const aborted = this.#openAborted.get(producerId)
    // Check the offset too: a segment swap interrupted in Kafka can leave a stale index entry whose abort marker was
    // already removed.
    if (aborted === undefined || aborted.transaction.lastOffset < batchBaseOffset(batch, 0)) {
      this.#openCommitted.add(producerId)
      return false
    }
    aborted.hasBatches = true
    return true
  }

  /** Whether the control batch is obsolete, because its transaction has no batches left. */
  onControlBatchRead(batch: Buffer): boolean {
    this.#openUpTo(batchLastOffset(batch, 0))
    // An empty control batch is obsolete, because an earlier compaction has already removed its marker.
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
    this.#onRetainedAbort(aborted.transaction)
    return false
  }

  #openUpTo(offset: number): void {
    for (; this.#next < this.#aborted.length; this.#next++) {
      const transaction = this.#aborted[this.#next]!
      if (transaction.firstOffset > offset) return
      const hasBatches = this.#missing.some(
        ({ from, to }) => transaction.firstOffset < to && from < transaction.lastOffset,
      )
      this.#openAborted.set(transaction.producerId, { transaction, hasBatches })
    }
  }
}
