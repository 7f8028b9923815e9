/**
 * The commands that change existing partitions: new in-sync sets (AlterPartition), new replicas (AlterPartitionReassignments),
 * and failed logs. Types only; the plans in `controller/` carry them out.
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
  /** The request was sent before without an answer, and that copy may still arrive. Earlier versions leave this out. */
  readonly isRepeated?: boolean
}

/** The new state of the partition, or the error because of which it did not change. */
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
  /** Files or durable records are gone, and the log will lack them. Left out: the log will have everything that was synced. */
  readonly isLost?: boolean
  /**
   * The partition's leader epoch when the broker sent the report. A late report must not take the partition from a replica that has
   * recovered and leads since. Earlier versions leave it out, or send it only with `isLost`.
   */
  readonly knownEpoch?: number
  /**
   * The log has not failed: its files were copied from another cluster, where `failedEpoch` was a leader epoch. The partition needs
   * a later one. Earlier versions of the controller take this for a failure, after which the epoch rises by one.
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
  /** Null: the reassignment runs, has ended already, or was cancelled. */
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
