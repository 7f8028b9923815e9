/** The input and output types of the share-partition state machine (in-flight-records.ts), and the stored states. */
import type { OffsetRange, OffsetSet } from '@ottla/base'
import type { DelayedRange } from './due-index.ts'

/**
 * Kafka's delivery state codes, used in requests and records. `archiving` means that the record's dead letter is not
 * stored yet (KIP-1191).
 */
export const STORED_STATES = { available: 0, acknowledged: 2, archiving: 3, archived: 4 } as const

export interface StateBatch {
  readonly firstOffset: number
  /** The last offset of the range, inclusive. */
  readonly lastOffset: number
  readonly deliveryState: number
  readonly deliveryCount: number
}

export interface StoredRecords {
  readonly startOffset: number
  /** Sorted by offset in ascending order. */
  readonly batches: readonly StateBatch[]
  /** Additional acknowledged or archived offsets, if there are too many to store as batches. */
  readonly finished?: OffsetSet | undefined
}

/** The share-partition state that is sent to the share coordinator in one write. */
export interface RecordChanges extends Omit<StoredRecords, 'finished'> {
  /** The number of acknowledged or archived records at or after `startOffset`. */
  readonly deliveryCompleteCount: number
}

/** The current settings of the group. */
export interface DeliveryRules {
  /** The value of `share.delivery.count.limit`. */
  readonly deliveriesMax: number
  /**
   * `share.partition.max.record.locks`: the maximum number of records that are delivered but not yet acknowledged or
   * archived. A single log batch may exceed this limit.
   */
  readonly recordsInFlightMax: number
  /** Whether a dead letter must be written before a record is archived. Defaults to false. */
  readonly hasDeadLetters?: boolean
  /** Whether a record's last delivery is repeated until a consumer accepts or rejects it. Defaults to false. */
  readonly repeatsLast?: boolean
}

/** Consecutive records that will not be delivered again, although no consumer has accepted them. */
export interface DeadRange extends OffsetRange {
  readonly deliveryCount: number
  /**
   * Why the records are archived: a consumer `rejected` them, they `exhausted` the delivery limit, or they were
   * `deleted` by retention or DeleteRecords.
   */
  readonly cause: 'rejected' | 'exhausted' | 'deleted'
}

/** The number of unacknowledged records in each state, among the records that the leader has read. */
export interface RecordCounts {
  /** Records that a consumer has acquired. */
  readonly locked: number
  /** Released records that wait for redelivery or for their dead letter. */
  readonly waiting: number
  /** Records that were not due when they were last read. */
  readonly delayed: number
}

/**
 * A batch of the log. `hasRecords` is false for control batches, aborted batches, and batches that compaction has
 * emptied.
 */
export interface LogBatch extends OffsetRange {
  readonly hasRecords: boolean
  /** Sorted by offset in ascending order. */
  readonly delayed: readonly DelayedRange[]
}

/** The log batches that were read starting at `from`, which is an offset that `nextOffset` returned earlier. */
export interface BatchesRead {
  readonly from: number
  readonly batches: readonly LogBatch[]
  /** The wall-clock time at which the due times were evaluated. */
  readonly nowMs: number
}
