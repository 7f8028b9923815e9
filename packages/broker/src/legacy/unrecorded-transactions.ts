/** Recovers the transactions that Ottla 0.1.0 began without a coordinator record. */
import { type DecisionContext, timedOut } from '../coordinator/transaction/decisions.ts'
import {
  EPOCH_MAX,
  NO_PRODUCER_ID,
  type Transaction,
  type TransactionPartitions,
} from '../coordinator/transaction/transaction.ts'

/**
 * Handles a transaction that an earlier release began without a coordinator record. Earlier releases skipped that
 * record if the transaction wrote to the partitions of the previous transaction. Returns the state to store for that
 * transaction once the markers of `ended` are committed, or null if there is no such transaction. `openAt` contains the
 * partitions whose marker response reported the open transaction.
 */
export function unrecordedNext(
  ended: Transaction,
  openAt: TransactionPartitions,
  context: Pick<DecisionContext, 'nowMs' | 'finalized'>,
): Transaction | null {
  if (ended.epoch > EPOCH_MAX) return null
  const { nowMs } = context
  const next: Transaction = {
    ...ended,
    state: 'Ongoing',
    nextProducerId: NO_PRODUCER_ID,
    startMs: nowMs,
    updatedMs: nowMs,
  }
  // If a next producer id was assigned although the epochs are not exhausted, the earlier release decided to abort the
  // transaction. Any partition may still lack the abort marker.
  if (ended.nextProducerId !== NO_PRODUCER_ID) return timedOut(next, context)
  return openAt.size === 0 ? null : { ...next, partitions: openAt }
}
