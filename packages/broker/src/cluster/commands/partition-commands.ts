/**
 * The commands that change existing partitions: ISR changes (AlterPartition), reassignments (AlterPartitionReassignments), and failed logs.
 * Types only; the plans in `controller/` execute them.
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
  /** A broker epoch of −1 is not compared. */
  readonly isr: readonly { readonly id: number; readonly brokerEpoch: number }[]
  /** Whether this is a retry of a request that had no response and may still arrive. Earlier versions omit it. */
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
  /** Whether files or durable records are lost. If omitted, the reopened log will contain everything that was fsynced. */
  readonly isLost?: boolean
  /**
   * The partition's leader epoch when the broker sent the report. A stale report must not take the leadership from a replica that has since
   * recovered and been elected. Earlier versions omit it, or send it only with `isLost`.
   */
  readonly knownEpoch?: number
  /**
   * The log has not failed: its files were copied from another cluster, where `failedEpoch` was a leader epoch. The partition needs a
   * higher epoch. Earlier controller versions treat this as a failure, and bump the epoch by one.
   */
  readonly isCopied?: boolean
}

export interface AlterReassignments {
  /** Whether the replication factor may change. */
  readonly allowsFactorChange: boolean
  readonly partitions: readonly WantedReplicas[]
}

export interface WantedReplicas {
  readonly topic: string
  readonly index: number
  /** In order of preference; null cancels the running reassignment. */
  readonly replicas: readonly number[] | null
}

export interface AlteredReassignment {
  readonly topic: string
  readonly index: number
  /** Null if the reassignment is in progress, has already completed, or was cancelled. */
  readonly error: { readonly name: ErrorName; readonly message: string } | null
}

export interface RunningReassignment {
  readonly topic: string
  readonly index: number
  /** The target replicas in order of preference, then the removed replicas. */
  readonly replicas: readonly number[]
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}
