/**
 * The parameters of a log read, and its result: a lease on bytes that do not change until it is released, or why there
 * are none.
 */
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchesIn,
  batchLeaderEpoch,
  batchSize,
  endOffsetOf,
  isControl,
  isTransactional,
  withoutMirrorEnds,
} from '@ottla/protocol/records'
import type { LentRange } from './segment/lent-ranges.ts'
import type { WhenFull } from './segment/open-segments.ts'
import type { AbortedTransaction } from './segment/transaction-index.ts'

export interface ReadRequest {
  readonly offset: number
  /** Batches that start at or after this offset are excluded. */
  readonly maxOffset: number
  readonly maxBytes: number
  /** The first batch is read even when it is larger than `maxBytes`. */
  readonly minOneBatch: boolean
  /** Defaults to `exceed`, which internal reads and follower fetches use. */
  readonly whenFull?: WhenFull
  /**
   * Whether a read from the object store proceeds even if the quota is exhausted. Its bytes still count against the
   * quota.
   */
  readonly exceedsQuota?: boolean
  /** Whether a read from the object store must also download the aborted transactions. */
  readonly needsAborted?: boolean
  /** Whether a read from memory also ends with the segment in which it begins. */
  readonly isWithinSegment?: boolean
}

/**
 * - `records`: the lease has at least one batch.
 * - `end`: no batch is within the request's limits.
 * - `moved`: the segment is being deleted, or ends before the offset. Another tier or segment may have the records.
 * - `skipped`: no memory is free. There may be records to read.
 * - `pending`: the records are being downloaded. The partition wakes its listeners when the read should be repeated.
 */
export type ReadKind = 'records' | 'end' | 'moved' | 'skipped' | 'pending'

/** Complete batches, in order. The reader owns the buffers until it calls `release`, which it must do exactly once. */
export interface ReadLease {
  readonly kind: ReadKind
  readonly parts: readonly Buffer[]
  readonly bytes: number
  /**
   * Whether the lease's memory is already charged to the response budget. If not, the memory was allocated before the
   * read.
   */
  readonly isCounted: boolean
  /** An upper bound on the leader epochs of the batches. */
  readonly epochMax?: number | undefined
  /** Whether the lease holds only empty batches, at least one of which marks the end of mirroring. */
  readonly isMirrorEnd?: boolean
  /** Set with `moved` if a remote segment has no further records: the offset at which to continue. */
  readonly nextOffset?: number
  /** Set if the records come from a remote segment, and the request has `needsAborted`. */
  readonly aborted?: readonly AbortedTransaction[] | undefined
  /**
   * Set for downloaded records. Reports that the reader is done with those below this offset, so that they need not
   * stay in memory.
   */
  readonly served?: ((endOffset: number) => void) | undefined
  release(): void
}

/**
 * Like `ReadLease`, but the batches are still in their file. Only `Log.lend` returns one, so every other reader gets
 * bytes.
 */
export class RangeLease implements Omit<ReadLease, 'parts'> {
  readonly kind: ReadKind = 'records'
  readonly parts: readonly [LentRange]
  readonly bytes: number
  /** A range holds no memory. */
  readonly isCounted = true
  declare readonly isMirrorEnd?: never
  declare readonly aborted?: never
  declare readonly served?: never

  constructor(range: LentRange) {
    this.parts = [range]
    this.bytes = range.length
  }

  release(): void {
    this.parts[0].release()
  }
}

/** The records of one partition in a fetch response. */
export type FetchLease = ReadLease | RangeLease

/** The offset after the last batch. The lease must have records. */
export function endOffsetOfLease(lease: FetchLease): number {
  return lease instanceof RangeLease ? lease.parts[0].endOffset : endOffsetOf(lease.parts.at(-1)!)
}

/**
 * Returns the same batches without Ottla's own control records, which only replicas may receive. The result takes
 * ownership of the lease.
 */
export function forClients(lease: ReadLease): ReadLease {
  if (!mayHaveMirrorEnd(lease) || lease.parts.every((part) => withoutMirrorEnds(part) === part)) return lease
  const parts = lease.parts.map(withoutMirrorEnds)
  const bytes = parts.reduce((sum, { length }) => sum + length, 0)
  const { kind, isCounted, aborted, served } = lease
  const isMirrorEnd = parts.every((part) => batchesIn(part).every(({ length }) => length === BATCH_OVERHEAD))
  return { kind, parts, bytes, isCounted, aborted, served, isMirrorEnd, release: () => lease.release() }
}

/**
 * The mirror end marker is written in a later leader epoch than all mirrored batches, and before the topic accepts
 * records from producers. So within one epoch the end marker never follows records, and most reads need not scan their
 * batches.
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

const WITHOUT_RECORDS = Object.freeze({
  end: emptyLease('end'),
  moved: emptyLease('moved'),
  skipped: emptyLease('skipped'),
  pending: emptyLease('pending'),
})

/** Returns a result without records. It is a shared instance that holds no memory. */
export function noRecords(kind: Exclude<ReadKind, 'records'>): ReadLease {
  return WITHOUT_RECORDS[kind]
}

function emptyLease(kind: ReadKind): ReadLease {
  return Object.freeze({ kind, parts: Object.freeze([]), bytes: 0, isCounted: true, release: () => {} })
}
