/** Owns what a read of a log is asked for, and what it returns: bytes that do not change until they are released. */
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchLeaderEpoch,
  batchSize,
  isControl,
  isTransactional,
  withoutMirrorEnds,
} from '@ottla/protocol/records'

/**
 * What a read of a file does while the budget of replies is used up: wait for its memory, read nothing, or take the memory
 * nevertheless. A reader that holds memory already must not wait for more: all readers could wait for each other then.
 */
export type WhenFull = 'wait' | 'skip' | 'exceed'

export interface ReadRequest {
  readonly offset: number
  /** No batch that starts here or beyond. */
  readonly maxOffset: number
  readonly maxBytes: number
  /** The first batch is read even when it is larger than `maxBytes`. */
  readonly minOneBatch: boolean
  /** Default: exceed, for the broker's own reads and those of followers. */
  readonly whenFull?: WhenFull
}

/** Whole batches, in order. The parts belong to the reader until it calls `release`, once. */
export interface ReadLease {
  readonly parts: readonly Buffer[]
  readonly bytes: number
  /** Whether its memory counts in the budget of replies already. If not, the memory was there before the read. */
  readonly isCounted: boolean
  /** No batch has a later leader epoch. */
  readonly epochMax?: number | undefined
  /** It holds only the empty batch that stands for the end of a mirror's copy. */
  readonly isMirrorEnd?: boolean
  release(): void
}

/** The same batches without Ottla's own control records, which only replicas may get. The result takes over the lease. */
export function forClients(lease: ReadLease): ReadLease {
  if (!mayHaveMirrorEnd(lease) || lease.parts.every((part) => withoutMirrorEnds(part) === part)) return lease
  const parts = lease.parts.map(withoutMirrorEnds)
  const bytes = parts.reduce((sum, { length }) => sum + length, 0)
  const { isCounted } = lease
  return { parts, bytes, isCounted, isMirrorEnd: bytes === BATCH_OVERHEAD, release: () => lease.release() }
}

/**
 * A mirror ends in a later leader epoch than all copied batches, and before it takes records from producers. So within one epoch the
 * end of a copy never follows records, and most reads need no walk over their batches.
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

/** Nothing was read in time. A later read may find it in memory. */
export const LATE_LEASE: ReadLease = emptyLease()

/** Nothing to read: shared by all, holds nothing. */
export const EMPTY_LEASE: ReadLease = emptyLease()
/** There may be something to read, but no memory for it. */
export const SKIPPED_LEASE: ReadLease = emptyLease()

function emptyLease(): ReadLease {
  return Object.freeze({ parts: Object.freeze([]), bytes: 0, isCounted: true, release: () => {} })
}
