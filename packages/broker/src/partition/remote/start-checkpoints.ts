/**
 * Decides when a partition's start offset is saved in `LogDirectoryCheckpoints.remoteStarts`. The log of a tiered
 * partition does not show where the partition starts. A broker with an object store also saves the start of other
 * partitions: tiering may be enabled before the next checkpoint, and records that were deleted earlier would then be
 * treated as a gap after a crash.
 */
import { DiskError } from '@ottla/base/disk'
import { RemoteLogError } from '@ottla/storage'
import type { LogDirectory } from '../storage/log-directories.ts'
import type { TieredPartition } from './remote-records.ts'
import type { Tiering } from './tiering.ts'

interface Replica {
  readonly partition: TieredPartition & { readonly tiering: Tiering }
  readonly directory: Pick<LogDirectory, 'checkpoints'>
}

/** Records the partition's start offset, if it is known, and the tier that it belongs to. */
export function noteRemoteStart({ partition, directory: { checkpoints } }: Replica): void {
  const { tiering } = partition
  const name = { topic: partition.topicName, partition: partition.index }
  if (tiering.isEnabled ? tiering.knownStartOffset !== null : tiering.hasRemoteStart)
    checkpoints.noteRemoteStart(name, partition.logStartOffset)
  checkpoints.noteTier(name, tiering.isEnabled ? partition.rules : null)
}

/** Like `noteRemoteStart`, but first discards a saved offset that no longer applies. */
export function refreshRemoteStart(replica: Replica): void {
  const { topicName, index, tiering } = replica.partition
  if (!tiering.hasRemoteStart || tiering.takeLowered())
    replica.directory.checkpoints.remoteStarts.remove(topicName, index)
  noteRemoteStart(replica)
}

/**
 * Checkpoints the partition's start offset. Another replica may upload older records, and without the checkpoint the
 * offsets between those records and this log would be treated as a gap after a crash.
 */
export function saveRemoteStart(replica: Replica): void {
  noteRemoteStart(replica)
  // Ignore a failure: the periodic checkpoint retries the write, and logs the error.
  replica.directory.checkpoints.remoteStarts.flush().catch(() => undefined)
}

/** Called before the log is truncated to `offset`, or restarted. The caller makes the change durable. */
export function lowerRemoteStart({ partition, directory }: Replica, offset: number): void {
  const { remoteStarts } = directory.checkpoints
  const { topicName: topic, index, log, tiering } = partition
  // Without tiering, the partition's start offset equals the truncated log's start offset.
  if (!tiering.isEnabled) {
    const start = log.changes.restartOffset ?? -1
    if (tiering.hasRemoteStart && start >= log.logStartOffset) remoteStarts.set(topic, index, start)
    else if (offset <= (remoteStarts.get(topic, index) ?? -1)) remoteStarts.remove(topic, index)
  } else if ((log.changes.restartOffset ?? Infinity) < (remoteStarts.get(topic, index) ?? 0)) {
    // After a crash, the old start offset would delete the records that the log is about to receive below it.
    remoteStarts.remove(topic, index)
  }
}

/**
 * Returns the offset below which the local segments of a tiered partition may be deleted: they are uploaded, and the
 * partition's start offset is saved. remote-retention.ts applies the partition's total retention.
 */
export async function deletableEndOffset({ partition, directory: { checkpoints } }: Replica): Promise<number> {
  const { topicName: topic, index, log, tiering } = partition
  try {
    const endOffset = await tiering.remote!.copiedEndOffset()
    // Delete nothing while the partition's start offset is unknown, because that offset would advance together with the
    // local log start offset.
    if (tiering.knownStartOffset === null) return 0
    if (endOffset > log.logStartOffset && checkpoints.remoteStarts.get(topic, index) === undefined) {
      // Checkpoint the partition's start offset first. Otherwise, after a crash, the partition would appear to start
      // where the local log starts.
      checkpoints.noteRemoteStart({ topic, partition: index }, partition.logStartOffset)
      await checkpoints.remoteStarts.flush()
    }
    await checkpoints.saveTier({ topic, partition: index })
    return endOffset
  } catch (error) {
    // The object store is unavailable, which has already been logged.
    if (error instanceof RemoteLogError) return 0
    throw error
  }
}

/**
 * Persists the start offset that a log without tiering will have once its oldest segment is deleted. Resolves to false
 * if the segment must not be deleted.
 */
export async function saveNextStart(
  { partition, directory: { checkpoints } }: Replica,
  { endOffset, mayRemove }: { readonly endOffset: number; readonly mayRemove: () => boolean },
): Promise<boolean> {
  const { topicName: topic, index, log } = partition
  const { remoteStarts } = checkpoints
  const offset = log.retainedSegments[1]?.baseOffset
  if (offset === undefined || offset > endOffset) return false
  checkpoints.noteRemoteStart({ topic, partition: index }, offset)
  try {
    await remoteStarts.flush()
  } catch (error) {
    // Ignore disk errors, because retention must work on a full disk. The periodic checkpoint retries the write, and
    // logs the error.
    if (!(error instanceof DiskError)) throw error
  }
  if (mayRemove()) return true
  if (remoteStarts.get(topic, index) === offset) remoteStarts.set(topic, index, partition.logStartOffset)
  return false
}
