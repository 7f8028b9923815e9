/**
 * Defines the entry of a partition in the partition registry (partitions.ts), its key, and the functions that
 * checkpoint its offsets.
 */
import type { Disk } from '@ottla/base/disk'
import { beginPartitionMetadata, RECORDS_LOST_NAME, readPartitionMetadata } from '@ottla/storage'
import type { Partition } from './partition.ts'
import { lowerRemoteStart, refreshRemoteStart } from './remote/start-checkpoints.ts'
import type { LogDirectory } from './storage/log-directories.ts'

export interface Held {
  readonly partition: Partition
  readonly directory: LogDirectory
  /** See logSettings. */
  readonly segmentJitter: number
}

export function keyOf(topicId: string, index: number): string {
  return `${topicId} ${index}`
}

export function topicAndIndexOf(key: string): [topicId: string, index: number] {
  const [topicId, index] = key.split(' ')
  return [topicId!, Number(index)]
}

/**
 * Records the partition's offsets in the checkpoints. Does nothing while the log is being truncated, or after it has
 * failed: the checkpoints have been lowered, and the old offsets would make recovery treat unsynced batches as fsynced.
 */
export function noteOffsets({ partition, directory }: Held): void {
  const { topicName, index, log } = partition
  if (log.changes.isTruncating || partition.isOffline) return
  const { checkpoints } = directory
  checkpoints.recoveryPoints.set(topicName, index, log.flushedOffset)
  checkpoints.noteStart({ topic: topicName, partition: index }, log.logStartOffset)
  refreshRemoteStart({ partition, directory })
  checkpoints.highWatermarks.set(topicName, index, partition.highWatermark)
  if (partition.removedTombstones.endOffset > 0) {
    checkpoints.removedTombstones.set(topicName, index, partition.removedTombstones.endOffset)
    checkpoints.cleanOffsets.set(topicName, index, partition.removedTombstones.cleanOffset)
  }
}

/**
 * Prepares a log for appends after it was loaded from disk. Writes the topic id if it is missing. Lowers the
 * checkpoints if recovery truncated the log below them. Rejects with DiskError.
 */
export async function prepareOpened(disk: Disk, held: Held): Promise<void> {
  const { topicId, topicName, index, log } = held.partition
  const isUnknown = readPartitionMetadata(disk, log.directory) === null
  if (isUnknown) beginPartitionMetadata(disk, log.directory, topicId)
  if (isUnknown || !held.directory.checkpoints.recoveryPoints.get(topicName, index)) await log.syncOwner()
  if (durableEndOf(held) > log.logEndOffset) await lowerCheckpoints(held, log.logEndOffset)
  if (hasJournalGap(disk, held)) disk.remove(`${log.directory}/${RECORDS_LOST_NAME}`)
}

/** Whether a journal replay has found that the log lacks durable records. Throws DiskError. */
export function hasJournalGap(disk: Disk, { partition }: Held): boolean {
  return disk.exists(`${partition.log.directory}/${RECORDS_LOST_NAME}`)
}

/**
 * The offset up to which the log was durable, according to the checkpoints. The log ends below it only after
 * corruption, or if files were removed or replaced. The high watermark is ignored, because with `write.caching` any
 * power failure loses records below it.
 */
export function durableEndOf({ partition: { topicName, index }, directory }: Held): number {
  const { recoveryPoints, cleanerOffsets } = directory.checkpoints
  return Math.max(recoveryPoints.get(topicName, index) ?? 0, cleanerOffsets.get(topicName, index) ?? 0)
}

/** See `LogDirectoryCheckpoints.lower`. */
export function lowerCheckpoints({ partition, directory }: Held, offset: number): Promise<void> {
  partition.removedTombstones.logEndsAt(offset)
  lowerRemoteStart({ partition, directory }, offset)
  return directory.checkpoints.lower({ topic: partition.topicName, partition: partition.index }, offset)
}
