/**
 * The commands that change existing partitions: ISR changes (AlterPartition), reassignments
 * (AlterPartitionReassignments), and reports of failed logs. This file contains only types. The planners in
 * `controller/` execute the commands.
 */

import type { PartitionImage, Uuid } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'

export interface AlterPartitions {
  readonly brokerId: number
  readonly brokerEpoch: number
  readonly partitions: readonly AlterIsr[]
}

export interface AlterIsr {
  readonly topicId: Uuid
  readonly index: number
  readonly leaderEpoch: number
  readonly partitionEpoch: number
  /** The proposed ISR. The controller does not check a broker epoch of −1. */
  readonly isr: readonly { readonly id: number; readonly brokerEpoch: number }[]
  /**
   * Whether this is a retry of an unanswered request, which may still reach the controller. Earlier versions omit it.
   */
  readonly isRepeated?: boolean
}

/** The new state of the partition, or the error that prevented the change. */
export type AlteredPartition = PartitionImage | ErrorName

export interface FailedLogs {
  readonly brokerId: number
  readonly brokerEpoch: number
  readonly logs: readonly FailedLog[]
}

export interface FailedLog {
  readonly topicId: Uuid
  readonly index: number
  /** The leader epoch in which the log failed; −1 if it has not been open since the broker started. */
  readonly failedEpoch: number
  /**
   * Whether the log has lost files or durable records. If omitted, the reopened log will contain everything that was
   * fsynced.
   */
  readonly isLost?: boolean
  /** With `isLost`: whether the log still has some of its records. */
  readonly isDamaged?: boolean
  /**
   * The partition's leader epoch when the broker sent the report. The controller uses it to detect a stale report,
   * which must not demote a replica that has since recovered and been elected. Earlier versions omit this field, or
   * send it only with `isLost`.
   */
  readonly knownEpoch?: number
  /**
   * True if the log has not failed, but was copied from another cluster. `failedEpoch` is then a leader epoch of that
   * cluster, and the partition needs a higher epoch.
   */
  readonly isCopied?: boolean
}

/** What the controller sends to a leader before a planned change of leader. */
export interface TransferRequest {
  readonly timeoutMs: number
  readonly partitions: readonly LeaderTransfer[]
}

export interface LeaderTransfer {
  readonly topicId: Uuid
  readonly index: number
  /** The leader epoch that is about to end. */
  readonly leaderEpoch: number
}

export interface AlterReassignments {
  /** Whether the replication factor may change. */
  readonly allowsFactorChange: boolean
  readonly partitions: readonly WantedReplicas[]
}

export interface WantedReplicas {
  readonly topic: string
  readonly index: number
  /** The target replicas in order of preference, or null to cancel the ongoing reassignment. */
  readonly replicas: readonly number[] | null
}

export interface AlteredReassignment {
  readonly topic: string
  readonly index: number
  /** The error, or null if the reassignment is in progress, has already completed, or was cancelled. */
  readonly error: { readonly name: ErrorName; readonly message: string } | null
}

export interface RunningReassignment {
  readonly topic: string
  readonly index: number
  /** The target replicas in order of preference, followed by the replicas that are being removed. */
  readonly replicas: readonly number[]
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}
