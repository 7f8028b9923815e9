/**
 * Pure functions that decide what a mirror appends and deletes, whether it still matches its source, and whether it has
 * ended.
 */
import type { OffsetRange } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import {
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  buildEmptyBatch,
  buildEndTransactionBatch,
  endedMirrorOf,
  hasDeleteHorizon,
  isControl,
  readBatchHeader,
} from '@ottla/protocol/records'
import type { Partition } from '../partition/partition.ts'

export interface MirrorLog extends Pick<Partition, 'appendError' | 'leaderEpoch' | 'logEndOffset'> {
  readonly rules: { readonly isMirror: boolean }
}

/** Returns why a batch of the source must not be appended, or null if it may. */
export function copyError(partition: MirrorLog, batch: Buffer): ErrorName | null {
  const { appendError, rules } = partition
  if (appendError !== null || !rules.isMirror) return appendError ?? 'NOT_LEADER_OR_FOLLOWER'
  if (batchLeaderEpoch(batch, 0) >= partition.leaderEpoch) return 'UNKNOWN_LEADER_EPOCH'
  const baseOffset = batchBaseOffset(batch, 0)
  const isAfterLogEnd = baseOffset >= partition.logEndOffset && batchLastOffset(batch, 0) >= baseOffset
  return isAfterLogEnd ? null : 'CORRUPT_MESSAGE'
}

/**
 * Returns the offset below which the mirror deletes its records, as the source has, or null if there is nothing to
 * delete.
 */
export function startToFollow(
  { logStartOffset, highWatermark }: Pick<Partition, 'logStartOffset' | 'highWatermark'>,
  sourceStartOffset: number,
): number | null {
  const start = Math.min(sourceStartOffset, highWatermark)
  return start > logStartOffset ? start : null
}

export interface GapOptions {
  readonly producers: readonly {
    readonly producerId: number
    readonly producerEpoch: number
    readonly coordinatorEpoch: number
    readonly currentTxnFirstOffset: number
  }[]
  readonly lastRecordEpoch: number
  readonly timestampMs: number
}

/**
 * Returns the batches that stand in for offsets that the source has deleted: abort markers for open transactions, whose
 * original markers may have been deleted too, or otherwise an empty batch. The next record thus receives the same
 * offset as in the source.
 */
export function gapBatches(
  { first, last }: OffsetRange,
  { producers, lastRecordEpoch, timestampMs }: GapOptions,
): Buffer[] {
  const leaderEpoch = Math.max(0, lastRecordEpoch)
  const open = producers.filter(({ currentTxnFirstOffset }) => currentTxnFirstOffset >= 0)
  const aborted = open.slice(0, last + 1 - first)
  if (aborted.length === 0) return [buildEmptyBatch({ offset: last, leaderEpoch })]
  return aborted.map(({ producerId, producerEpoch, coordinatorEpoch }, index) => {
    const assigned = { baseOffset: last + 1 - aborted.length + index, leaderEpoch, timestampMs }
    return buildEndTransactionBatch({ commit: false, producerId, producerEpoch, coordinatorEpoch, ...assigned })
  })
}

/**
 * Whether the last batch of a mirror ends its mirroring. An end record alone is not conclusive: if the source was once
 * a mirror itself, the record may have been copied from the source.
 */
export function endsMirroring(last: Buffer, topicId: string): boolean {
  if (!isControl(batchAttributes(last, 0))) return false
  const ended = endedMirrorOf(last)
  // Earlier versions do not write the topic ID into the end record.
  return ended === null || ended === topicId
}

/**
 * Whether two logs have diverged, given the batch that each returns for the same offset. Each cluster compacts
 * independently, so batches that do not overlap are no evidence of divergence, and a compacted batch is matched by its
 * header.
 */
export function batchesConflict(one: Buffer, other: Buffer): boolean {
  const [a, b] = [readBatchHeader(one, 0), readBatchHeader(other, 0)]
  if (a.lastOffset < b.baseOffset || b.lastOffset < a.baseOffset) return false
  if (a.baseOffset !== b.baseOffset || a.lastOffset !== b.lastOffset) return true
  if (a.crc === b.crc) return false
  const isCompacted = [a, b].some(
    (side) => side.recordCount <= side.lastOffsetDelta || hasDeleteHorizon(side.attributes),
  )
  return !isCompacted || a.producerId !== b.producerId || a.leaderEpoch !== b.leaderEpoch
}
