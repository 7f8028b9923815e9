/** The errors for a partition that is not on this broker, whose disk has failed, or whose records are corrupt. */
import { DiskError } from '@ottla/base/disk'
import type { TopicImage } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import { DecompressionError, RecordFormatError } from '@ottla/protocol/records'
import { CorruptLogError, LogOfflineError, RemoteLogError } from '@ottla/storage'
import type { Partition } from '../../partition/partition.ts'
import type { Partitions } from '../../partition/partitions.ts'

/**
 * Returns the partition if its log has been opened, even if the log has since failed. If another broker hosts the partition, or its log is
 * still being opened, the client receives NOT_LEADER_OR_FOLLOWER and refreshes its metadata.
 */
export function findPartition(
  partitions: Pick<Partitions, 'find' | 'isOffline'>,
  topic: Pick<TopicImage, 'id' | 'partitions'>,
  index: number,
): Partition | ErrorName {
  const partition = partitions.find(topic.id, index)
  if (partition !== undefined) return partition
  if (partitions.isOffline(topic.id, index)) return 'KAFKA_STORAGE_ERROR'
  return topic.partitions[index] === undefined ? 'UNKNOWN_TOPIC_OR_PARTITION' : 'NOT_LEADER_OR_FOLLOWER'
}

/** Logs a failed read, and returns Kafka's error for it. Rethrows errors that were not caused by the disk or by corrupt records. */
export function readError(partition: Partition, error: unknown): ErrorName {
  if (error instanceof LogOfflineError) return 'KAFKA_STORAGE_ERROR'
  // Return a retriable error if the read from remote storage failed.
  if (error instanceof RemoteLogError) return 'REPLICA_NOT_AVAILABLE'
  if (error instanceof DiskError) {
    partition.reads.failed(error)
    return 'KAFKA_STORAGE_ERROR'
  }
  const isDamage = [CorruptLogError, RecordFormatError, DecompressionError].some((kind) => error instanceof kind)
  if (!isDamage) throw error
  partition.reads.failed(error as Error)
  return 'CORRUPT_MESSAGE'
}
