/**
 * Defines what replication and reads need to know about where a partition's records are, and implements it for the
 * ordinary case: all records are in the log. A partition may also start below its log, or have a log of references.
 * remote/tiers.ts implements those cases.
 */
import {
  type AbortedTransaction,
  endOffsetOfLease,
  type FetchLease,
  type Log,
  type LogHistory,
  type ReadLease,
  type ReadRequest,
  type TimestampOffset,
} from '@ottla/storage'
import type { ValidBatch } from './leader/batch-validation.ts'
import type { AppendOutcome, AppendResult } from './leader/partition-requests.ts'

/**
 * A change of the topic's settings may replace this object, so callers read `Partition.storage` again after each
 * `await`.
 */
export interface PartitionStorage {
  /** Whether the partition may have records below the start of its log. */
  readonly extendsBelowLog: boolean
  /** The partition's start offset. It never exceeds that of the log. */
  readonly startOffset: number
  /**
   * Whether `startOffset` may be too high. It must not be reported then, because other replicas would delete the
   * records below it.
   */
  readonly isStartUnknown: boolean
  /** Deletes the records below this offset that are not in the log. */
  advanceStart(offset: number): void
  /** Sets the start offset, if it is unknown. */
  learnStart(offset: number): void
  /** Called after the log was truncated or reset. */
  logTruncated(): void
  /**
   * Loads what a log that restarts at this offset must know about the earlier records. Returns null if there are no
   * such records, and resolves to null if they are not found. Rejects with RemoteLogError.
   */
  historyBelow(offset: number): Promise<History | null> | null

  /** Like `Log.read`, for all records of the partition. */
  read(request: ReadRequest): ReadLease | Promise<ReadLease>
  /** Whether the log's files have the record at this offset as a consumer receives it. */
  isInLog(offset: number): boolean
  /** Like `Log.abortedTransactions`, for the records that a read at offset `from` has returned. */
  abortedTransactions(lease: FetchLease, from: number): AbortedTransaction[] | Promise<AbortedTransaction[] | null>
  readonly timestamps: TimestampLookup

  /** Null if the leader appends each batch as it is. */
  readonly indirectAppends: IndirectAppends | null
  /** Why this broker cannot store the partition's records, or null. */
  readonly appendProblem: string | null
  readonly recovery: LeaderRecovery
}

/** The leader epochs and producer state of the records below a log. */
export interface History extends LogHistory {
  /** The start offset of a log that is initialized from this history. */
  readonly startOffset: number
}

/** See `Log`. */
export interface TimestampLookup {
  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null>
  maxTimestampOffset(): Promise<TimestampOffset | null>
}

/**
 * Stores the records of a valid batch outside the log. `finish` is then called with the batch that the log gets
 * instead, or with the error. The calls keep the order of the batches, and are omitted if the batch is rejected at
 * once.
 */
export type IndirectAppends = (batch: ValidBatch, finish: (reference: Buffer | Error) => AppendResult) => AppendOutcome

/**
 * A new leader is recovering while committed records may exist that its log lacks. It commits nothing and serves nobody
 * meanwhile.
 */
export interface LeaderRecovery {
  readonly isActive: boolean
  /** Whether the recovery began only a few seconds ago, so that it is likely to end soon. */
  readonly isBrief: boolean
  /** Like `isActive`, for a request that must then be rejected. The recovery makes another attempt to finish. */
  blocksRequest(): boolean
}

/** The election alone determines which records are committed. */
const NO_RECOVERY: LeaderRecovery = Object.freeze({
  isActive: false,
  isBrief: false,
  blocksRequest: () => false,
})

/** The storage of a partition that consists of its log. */
export class LogOnlyStorage implements PartitionStorage {
  readonly extendsBelowLog = false
  readonly isStartUnknown = false
  readonly indirectAppends = null
  readonly appendProblem = null
  readonly recovery = NO_RECOVERY
  readonly #log: Log

  constructor(log: Log) {
    this.#log = log
  }

  get startOffset(): number {
    return this.#log.logStartOffset
  }

  advanceStart(): void {}

  learnStart(): void {}

  logTruncated(): void {}

  historyBelow(): null {
    return null
  }

  read(request: ReadRequest): ReadLease | Promise<ReadLease> {
    return this.#log.read(request)
  }

  isInLog(): boolean {
    return true
  }

  abortedTransactions(lease: FetchLease, from: number): AbortedTransaction[] | Promise<AbortedTransaction[] | null> {
    return this.#log.abortedTransactions(from, endOffsetOfLease(lease))
  }

  get timestamps(): TimestampLookup {
    return this.#log
  }
}
