/** The parameters of a log read, and its result: a lease on bytes that do not change until the lease is released. */
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchesIn,
  batchLeaderEpoch,
  batchSize,
  isControl,
  isTransactional,
  withoutMirrorEnds,
} from '@ottla/protocol/records'

/**
 * What a file read does while the response memory budget is exhausted: wait for memory, skip the read, or exceed the budget. A reader that
 * already holds memory must not wait for more, because readers could then deadlock.
 */
export type WhenFull = 'wait' | 'skip' | 'exceed'

export interface ReadRequest {
  readonly offset: number
  /** Batches that start at or after this offset are excluded. */
  readonly maxOffset: number
  readonly maxBytes: number
  /** The first batch is read even when it is larger than `maxBytes`. */
  readonly minOneBatch: boolean
  /** Defaults to `exceed`, which internal reads and follower fetches use. */
  readonly whenFull?: WhenFull
  /** Whether a read from the object store proceeds even if the quota is exhausted. Its bytes still count against the quota. */
  readonly exceedsQuota?: boolean
}

/** Complete batches, in order. The reader owns the buffers until it calls `release`, which it must do exactly once. */
export interface ReadLease {
  readonly parts: readonly Buffer[]
  readonly bytes: number
  /** Whether the lease's memory is already charged to the response budget. If not, the memory was allocated before the read. */
  readonly isCounted: boolean
  /** An upper bound on the leader epochs of the batches. */
  readonly epochMax?: number | undefined
  /** Whether the lease holds only empty batches, at least one of which marks the end of mirroring. */
  readonly isMirrorEnd?: boolean
  /**
   * Whether reading the records again may need a slow download. A fetch then responds without waiting for its minimum size, because it
   * releases its records while it waits.
   */
  isCostly?: boolean
  release(): void
}

/**
 * Returns the same batches without Ottla's own control records, which only replicas may receive. The result takes ownership of the lease.
 */
export function forClients(lease: ReadLease): ReadLease {
  if (!mayHaveMirrorEnd(lease) || lease.parts.every((part) => withoutMirrorEnds(part) === part)) return lease
  const parts = lease.parts.map(withoutMirrorEnds)
  const bytes = parts.reduce((sum, { length }) => sum + length, 0)
  const { isCounted, isCostly = false } = lease
  const isMirrorEnd = parts.every((part) => batchesIn(part).every(({ length }) => length === BATCH_OVERHEAD))
  return { parts, bytes, isCounted, isCostly, isMirrorEnd, release: () => lease.release() }
}

/**
 * The mirror end marker is written in a later leader epoch than all mirrored batches, and before the topic accepts records from producers.
 * So within one epoch the end marker never follows records, and most reads need not scan their batches.
 */
function mayHaveMirrorEnd({ parts, epochMax }: ReadLease): boolean {
  for (const part of parts) {
    for (let at = 0; at < part.length; at += batchSize(part, at)) {
      const attributes = batchAttributes(part, at)
      if (!isControl(attributes)) return batchLeaderEpoch(part, at) !== epochMax
      if (!isTransactional(attributes)) return true
    }
  }
  return false
}

/** The result of a read that timed out. A retry may find the data in memory. */
export const LATE_LEASE: ReadLease = emptyLease()

/** The result of a read that a quota has prevented. The records may exist, but an immediate retry would be throttled too. */
export const THROTTLED_LEASE: ReadLease = emptyLease()

/** The result of a read that found nothing. It is a shared instance that holds no memory. */
export const EMPTY_LEASE: ReadLease = emptyLease()
/** The result of a read that was skipped because no memory is available. There may be data to read. */
export const SKIPPED_LEASE: ReadLease = emptyLease()

function emptyLease(): ReadLease {
  return Object.freeze({ parts: Object.freeze([]), bytes: 0, isCounted: true, release: () => {} })
}
