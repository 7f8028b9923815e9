/**
 * Decides from a batch's header and transaction whether compaction discards its records, and whether the empty batch
 * must remain.
 */
import {
  batchAttributes,
  batchLastOffset,
  batchProducerEpoch,
  batchProducerId,
  isControl,
} from '@ottla/protocol/records'
import type { LastOfProducer } from '../producers/producer-state.ts'
import type { CleanedTransactions } from './cleaned-transactions.ts'
import type { TombstoneRemoval } from './removed-tombstones.ts'

/** The decision that compaction makes for a batch before reading its records. */
export interface BatchDecision {
  /** Whether all records of the batch are removed. */
  readonly discards: boolean
  /** Whether the batch is retained even if empty, because it is the last batch from its producer or in its segment. */
  readonly keepsEmpty: boolean
  /** Whether this is a control batch whose transaction has no batches left. It is removed after its delete horizon. */
  readonly isSpentMarker: boolean
}

interface BatchContext {
  readonly transactions: CleanedTransactions
  readonly deletions: TombstoneRemoval
  readonly lastOfProducers: ReadonlyMap<number, LastOfProducer>
  /** The last offset of the segments that become one cleaned segment. */
  readonly groupLastOffset: number
}

/** Must be called once for each batch, in offset order, because it updates `transactions` and `deletions`. */
export function decideBatch(batch: Buffer, context: BatchContext): BatchDecision {
  const { transactions, deletions, lastOfProducers, groupLastOffset } = context
  const isLast = batchLastOffset(batch, 0) === groupLastOffset
  const keepsEmpty = isLast || holdsProducerState(batch, lastOfProducers.get(batchProducerId(batch, 0)))
  if (!isControl(batchAttributes(batch, 0))) {
    return { discards: transactions.onBatchRead(batch), keepsEmpty, isSpentMarker: false }
  }
  const isSpentMarker = transactions.onControlBatchRead(batch)
  return { discards: isSpentMarker && deletions.removes(batch), keepsEmpty, isSpentMarker }
}

function holdsProducerState(batch: Buffer, last: LastOfProducer | undefined): boolean {
  if (last === undefined) return false
  if (last.lastDataOffset >= 0) return batchLastOffset(batch, 0) === last.lastDataOffset
  return isControl(batchAttributes(batch, 0)) && batchProducerEpoch(batch, 0) === last.epoch
}
