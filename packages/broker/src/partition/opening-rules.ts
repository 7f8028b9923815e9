/**
 * Decides where the recovery of a log begins, and whether a log that has lost files or durable records may go online.
 * log-opener.ts and partitions.ts collect the facts and apply the decisions.
 */
import type { PartitionImage } from '@ottla/metadata'
import type { Log } from '@ottla/storage'
import { possibleLeaders } from '../cluster/controller/partition-change.ts'
import { mayStartEmpty } from './maintenance/lost-files.ts'
import { failedEpochOf, NEVER_FAILED } from './storage/leading-epochs.ts'

export interface LocalReplica {
  readonly image: PartitionImage
  readonly brokerId: number
  /** Whether the controller has recorded that this replica has lost records. */
  readonly isReported: boolean
}

/** The partition whose log has failed, and is replaced by the log that is being opened. */
export interface FailedReplica {
  readonly highWatermark: number
  readonly log: Pick<Log, 'flushedOffset' | 'syncedOffset' | 'logStartOffset'> & {
    readonly changes: Pick<Log['changes'], 'failedTruncation'>
  }
}

export interface RecoveryOffsets {
  readonly recoveryPoint: number
  readonly logStartOffset: number
}

export interface RecoveredLog extends Pick<Log, 'logStartOffset' | 'logEndOffset'> {
  /** See `durableEndOf`. */
  readonly checkpointedEnd: number
  /** See `requiredOffsetOf`. */
  readonly requiredOffset: number
  /** Reads the disk, so it is called only if the offsets show no loss. */
  readonly hasJournalGap: () => boolean
}

export interface MissingRecords {
  /** The offset up to which the log was durable, or null if only the journal shows the loss. */
  readonly durableEnd: number | null
  readonly areSomeLeft: boolean
}

/** The functions read the disk, so they are called only if necessary. */
interface SignsOfLoss<Opened> {
  /** Whether the last attempt to open the log found that durable records are missing. */
  readonly hasLostRecords: boolean
  readonly lacksSegment: (partition: Opened) => boolean
  readonly lacksDirectory: () => boolean
}

/**
 * Whether a log is offline because its files, or some of its durable records, are lost. `partition` is undefined if it
 * was never opened.
 */
export function isLogLost<Opened extends { readonly isOffline: boolean }>(
  partition: Opened | undefined,
  signs: SignsOfLoss<Opened>,
): boolean {
  if (signs.hasLostRecords) return true
  return partition === undefined ? signs.lacksDirectory() : partition.isOffline && signs.lacksSegment(partition)
}

/**
 * Whether a log whose files are lost may be replaced by an empty one now. A sole replica waits for an operator to
 * restore the files, because they would hide the records that it accepted meanwhile. The operator gives them up with
 * `unclean.leader.election.enable` (`mayLoseRecords`), which applies only to a log that has not been open since the
 * broker started.
 */
export function mayReplaceLost(
  replica: LocalReplica,
  { wasOpen, mayLoseRecords }: { readonly wasOpen: boolean; readonly mayLoseRecords: boolean },
): boolean {
  const isAwaited = replica.image.replicas.length === 1 && (wasOpen || !mayLoseRecords)
  return !isAwaited && mayStartEmpty(replica.image, replica)
}

/** Whether a log that had durable records has no segment left. */
export function lacksAllSegments(segments: readonly number[], log: RecoveryOffsets): boolean {
  return segments.length === 0 && log.recoveryPoint > log.logStartOffset
}

/**
 * A failed log has newer offsets than the checkpoints, unless its truncation has failed. Without either, the whole log
 * is checked.
 */
export function recoveryOffsetsOf(
  failed: FailedReplica | undefined,
  checkpointed: { readonly recoveryPoint: number | undefined; readonly logStartOffset: number | undefined },
): RecoveryOffsets {
  if (failed?.log.changes.failedTruncation === null) {
    return { recoveryPoint: failed.log.flushedOffset, logStartOffset: failed.log.logStartOffset }
  }
  return { recoveryPoint: checkpointed.recoveryPoint ?? 0, logStartOffset: checkpointed.logStartOffset ?? 0 }
}

/**
 * Returns the offset that a log must reach when it is reopened after a failure or a move. This offset is needed because
 * the checkpoints may be stale, and an election compares logs only after an unclean shutdown. A truncation removes
 * whole batches, so a truncated log may end below the target offset; in that case only committed records are required.
 */
export function requiredOffsetOf(
  failed: FailedReplica | undefined,
  beforeMove: { readonly logEndOffset: number } | undefined,
): number {
  if (failed === undefined) return beforeMove?.logEndOffset ?? 0
  const { log, highWatermark } = failed
  const target = log.changes.failedTruncation
  return target === null ? log.syncedOffset : Math.min(log.syncedOffset, highWatermark, target)
}

/**
 * Returns the loss that keeps a recovered log offline, or null. A log stays offline if it has lost durable records and
 * the replica could be elected without them. It goes online once the controller has recorded the loss, or immediately
 * if the partition has no other replica.
 */
export function missingRecordsOf(replica: LocalReplica, log: RecoveredLog): MissingRecords | null {
  const durableEnd = Math.max(log.checkpointedEnd, log.requiredOffset)
  const isShort = durableEnd > log.logEndOffset
  const isWhole = !isShort && !log.hasJournalGap()
  if (isWhole || mayStartEmpty(replica.image, replica)) return null
  return { durableEnd: isShort ? durableEnd : null, areSomeLeft: log.logEndOffset > log.logStartOffset }
}

export function hasOtherCandidates({ image, brokerId }: LocalReplica): boolean {
  return possibleLeaders(image).some((id) => id !== brokerId)
}

/**
 * Returns the leader epoch in which a log must not lead because it was closed in it. `stoppedIn` is the epoch in which
 * the log failed to open at startup, or was closed for a move. Does not apply to a log that replaces a failed log.
 */
export function stoppedEpochOf(
  image: PartitionImage,
  { isStarted, stoppedIn }: { readonly isStarted: boolean; readonly stoppedIn: number | undefined },
): number {
  return isStarted ? (stoppedIn ?? NEVER_FAILED) : failedEpochOf(image)
}
