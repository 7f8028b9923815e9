/**
 * Decides which tombstones, and markers of empty transactions, a compaction removes. Also records the offset below
 * which they were removed, because a replica whose log ends below that offset may have missed them, and must not simply
 * resume replication.
 */
import { deletionMsOf } from '@ottla/base/time'
import { batchAttributes, batchBaseTimestamp, batchLastOffset, hasDeleteHorizon } from '@ottla/protocol/records'
import type { CompactionInput, CompactionStats } from './compaction-job.ts'

type RemovalInput = Pick<CompactionInput, 'nowMs' | 'evidence' | 'tombstonesDueMs' | 'deleteRetentionMs'>

export class TombstoneRemoval {
  readonly #input: RemovalInput
  readonly #stats: CompactionStats
  /** All removed tombstones and markers are below this offset. */
  endOffset = 0

  constructor(input: RemovalInput, stats: CompactionStats) {
    this.#input = input
    this.#stats = stats
  }

  /**
   * Whether the tombstones or the marker in this batch may be removed. The caller has checked that no record in this
   * log depends on them.
   */
  removes(batch: Buffer): boolean {
    const { nowMs, tombstonesDueMs, deleteRetentionMs } = this.#input
    const horizonMs = batchBaseTimestamp(batch, 0)
    if (!hasDeleteHorizon(batchAttributes(batch, 0))) return false
    const deletionMs = deletionMsOf(horizonMs - deleteRetentionMs, this.#input)
    if (horizonMs > deletionMs) return false
    if (horizonMs > tombstonesDueMs - (nowMs - deletionMs)) {
      this.#stats.tombstonesRetained++
      return false
    }
    this.endOffset = Math.max(this.endOffset, batchLastOffset(batch, 0) + 1)
    return true
  }
}
