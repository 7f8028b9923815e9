/** Requests to the leader of a partition, and their results. Types only. */

import type { WhenFull } from '@ottla/storage'
import type { BatchRefusal, Inspection } from './batch-validation.ts'
import type { StandingClaim } from './leader-epoch-state.ts'
import type { TransactionGuard } from './transaction-guards.ts'

/**
 * `internal`: records of a coordinator. Like records with −1 they count for the high watermark once they are synced. Unlike those
 * they are appended however few replicas are in sync, and the result has no promise: the coordinator watches the high watermark.
 */
export type Acks = -1 | 0 | 1 | 'internal'

export interface AppendRequest {
  readonly buffer: Buffer
  readonly at: number
  readonly end: number
  readonly acks: Acks
  readonly timeoutMs: number
  /** The result of `inspectBatch` with the leader's `rules`. Missing: the leader inspects the batch. */
  readonly inspection?: Inspection | undefined
  /**
   * For a batch that may begin a transaction on this partition: the answer of the transaction coordinator. Missing if the
   * batch is in no transaction, or in an open one.
   */
  readonly guard?: TransactionGuard | 'none needed' | undefined
}

/** The end of a producer's transaction, as its coordinator has decided it. */
export interface TransactionMarker {
  readonly producerId: number
  readonly epoch: number
  readonly coordinatorEpoch: number
  readonly outcome: 'commit' | 'abort'
  /** With version 2 each transaction has its own epoch, and its marker has the next epoch. */
  readonly version: number
  /** It aborts a transaction whose own marker is missing: see `forgottenTransaction`. */
  readonly replacesLost?: true
}

export type AppendResult = Appended | BatchRefusal

/** What a leader answers at once. */
export type AppendAnswer =
  | AppendResult
  /** The records of a diskless partition are on their way to the object store. */
  | {
      readonly kind: 'storing'
      readonly result: Promise<AppendResult>
      /** The producer should send no more before it resolves. */
      readonly whenRoom: Promise<void> | null
    }

export interface Appended {
  readonly kind: 'appended'
  readonly baseOffset: number
  /** −1 if the topic keeps the producer's timestamps. */
  readonly logAppendTimeMs: number
  /** Settles when the batch is as safe as its `acks` ask for; null if it already is. */
  readonly whenSafe: Promise<void> | null
}

export interface ReadRequest {
  readonly offset: number
  /** No batch that starts here or beyond. Default: all that the reader may get. */
  readonly maxOffset?: number
  readonly maxBytes: number
  readonly minOneBatch: boolean
  readonly whenFull?: WhenFull
}

/**
 * Listens for changes of a partition: a fetch or fetch session that reads from it, a coordinator, or a request that waits for the
 * high watermark. Later fetches skip a partition until it reports a change. So code that changes what a fetch would return must
 * call one of these methods.
 */
export interface PartitionListener {
  /** A follower also reads uncommitted records, so appends wake it. */
  readonly isFollower?: boolean
  /** There may be more to read, or the partition has changed. */
  wake(): void
  /**
   * Something else in the fetch response has changed, such as the log start. No waiting fetch is answered earlier for it.
   */
  changed?(): void
}

/** What a follower's fetch tells its leader. */
export interface FollowerProgress {
  readonly replicaId: number
  readonly brokerEpoch: number
  readonly fetchOffset: number
  readonly logStartOffset: number
  /** See `StandingClaim`. */
  readonly sentAfterMs?: number
  readonly claim?: StandingClaim
}
