/** Requests to the leader of a partition, and their results. This file contains only types. */

import type { WhenFull } from '@ottla/storage'
import type { BatchRejection, Inspection } from './batch-validation.ts'
import type { ImpliedProgress } from './leader-epoch-state.ts'
import type { SentBatch } from './rejected-batches.ts'
import type { TransactionGuard } from './transaction-guards.ts'

/**
 * `internal` is for a coordinator's records. As with acks=all, these records are committed only once they are fsynced.
 * However, they are appended regardless of the ISR size, and have no waiter, because the coordinator watches the high
 * watermark itself.
 */
export type Acks = -1 | 0 | 1 | 'internal'

/** The acknowledgement level requested for a batch. */
export interface AckRequest {
  readonly acks: Acks
  readonly timeoutMs: number
  /** Notified when the batch satisfies `acks` of 1 or −1. It is not used if the batch is rejected. */
  readonly waiter?: BatchWaiter | undefined
}

/**
 * Waits until one batch satisfies its `acks`. The leader calls these methods while it is updating its state, so they
 * must not access any partition's log.
 */
export interface BatchWaiter {
  /** Set for the batch of an idempotent producer. */
  readonly sent?: SentBatch | null
  /**
   * Called when the batch is appended, unless it already satisfies its `acks`. Exactly one call of `settle` follows.
   */
  expect(): void
  /** `error` is null if the batch satisfies its `acks`. */
  settle(error: Error | null): void
  /**
   * Called if a batch without idempotence joins others that a follower keeps waiting. `ended` resolves when the high
   * watermark advances, or the leadership ends.
   */
  stalled?(ended: Promise<void>): void
}

export interface AppendRequest extends AckRequest {
  readonly buffer: Buffer
  readonly at: number
  readonly end: number
  /** The result of `inspectBatch` with the leader's `rules`. If omitted, the leader inspects the batch itself. */
  readonly inspection?: Inspection | undefined
  /**
   * The result of the coordinator's verification, for a batch that may begin a transaction on this partition. Omitted
   * if the batch is not transactional, or belongs to an open transaction.
   */
  readonly guard?: TransactionGuard | 'none needed' | undefined
}

/** The outcome of a producer's transaction, as decided by its coordinator. */
export interface TransactionMarker {
  readonly producerId: number
  readonly epoch: number
  readonly coordinatorEpoch: number
  readonly outcome: 'commit' | 'abort'
  /**
   * The transaction version. With version 2, each transaction has its own producer epoch, and its marker has the next
   * epoch.
   */
  readonly version: number
  /** Whether this marker aborts a transaction whose original marker was lost. See `forgottenTransaction`. */
  readonly replacesLost?: true
}

export type AppendResult = Appended | BatchRejection

/** The synchronous result of an append. */
export type AppendOutcome =
  | AppendResult
  /** The records are being stored outside the log: see `IndirectAppends`. */
  | {
      readonly kind: 'storing'
      readonly result: Promise<AppendResult>
      /** Backpressure: the producer should pause until this promise resolves. */
      readonly whenWritable: Promise<void> | null
      /** Positive while the storage needs producers to slow down. */
      readonly throttleMs: number
    }

export interface Appended {
  readonly kind: 'appended'
  readonly baseOffset: number
  /** The append time; −1 if the topic keeps the producer's timestamps. */
  readonly logAppendTimeMs: number
}

export interface ReadRequest {
  readonly offset: number
  /** No batch that starts at or after this offset is returned. Default: everything that is visible to the reader. */
  readonly maxOffset?: number
  readonly maxBytes: number
  readonly minOneBatch: boolean
  readonly whenFull?: WhenFull
  readonly exceedsQuota?: boolean
}

/**
 * Listens for changes of a partition: a fetch or fetch session that reads from it, a coordinator, or a request that
 * waits for the high watermark. Later fetches skip a partition until it reports a change. Any code that changes the
 * result of a fetch must therefore call one of these methods.
 */
export interface PartitionListener {
  /** Whether the listener is a follower. A follower also reads uncommitted records, so every append wakes it. */
  readonly isFollower?: boolean
  /** Whether a new high watermark calls `changed` instead of `wake`, because it can wait for the next response. */
  readonly ignoresCommits?: boolean
  /** Called when there may be more to read, or the partition has changed. */
  wake(): void
  /**
   * Called when another field of the fetch response has changed, such as the log start offset. This does not complete a
   * waiting fetch.
   */
  changed?(): void
}

/** The follower state that a fetch reports to the leader. */
export interface FollowerProgress {
  readonly replicaId: number
  readonly brokerEpoch: number
  /** See `FollowerFetch` for this field and the next. */
  readonly readOffset: number
  readonly syncedOffset: number
  readonly logStartOffset: number
  /** See `ImpliedProgress`. */
  readonly sentAfterMs?: number
  readonly claim?: ImpliedProgress
}
