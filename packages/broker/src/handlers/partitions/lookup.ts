/**
 * Finds the topics and partitions that a request names, and chooses the error for one that is missing, is not on this
 * broker, or cannot be read. All layers below the handlers use topic ids.
 */

import { DiskError } from '@ottla/base/disk'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import { DecompressionError, RecordFormatError } from '@ottla/protocol/records'
import { CorruptLogError, LogOfflineError, RemoteLogError } from '@ottla/storage'
import type { Partition } from '../../partition/partition.ts'
import type { Partitions } from '../../partition/partitions.ts'
import type { BrokerParts } from '../request/broker-parts.ts'
import type { RequestContext } from '../request/handler.ts'

/** The first version of both Produce and Fetch that identifies topics by id (KIP-516). */
const TOPIC_IDS_FROM = 13

/** Whether a Produce or Fetch request identifies its topics by id instead of by name. */
export function usesTopicIds({ apiVersion }: RequestContext): boolean {
  return apiVersion >= TOPIC_IDS_FROM
}

/** Returns the topic, or an error if it does not exist. With `byId`, the request identifies topics by id. */
export function resolveTopic(
  image: MetadataImage,
  topic: { readonly name: string; readonly topicId: string },
  byId: boolean,
): TopicImage | ErrorName {
  if (byId) return image.topicsById.get(topic.topicId) ?? 'UNKNOWN_TOPIC_ID'
  return image.topicsByName.get(topic.name) ?? 'UNKNOWN_TOPIC_OR_PARTITION'
}

/**
 * The error for a topic that does not exist. A client that is not authorized for the name receives
 * TOPIC_AUTHORIZATION_FAILED, so that it cannot discover which topics exist.
 */
export function missingTopic(
  context: RequestContext,
  lookup: { readonly error: ErrorName; readonly name: string; readonly operation: 'read' | 'write' },
): ErrorName {
  const { error, name, operation } = lookup
  const isNamed = error === 'UNKNOWN_TOPIC_OR_PARTITION'
  return isNamed && !context.authorize(operation, 'topic', name) ? 'TOPIC_AUTHORIZATION_FAILED' : error
}

/**
 * Returns the partition if its log has been opened, even if the log has since failed. If another broker hosts the
 * partition, or its log is still being opened, the client receives NOT_LEADER_OR_FOLLOWER and refreshes its metadata.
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

/** Like `findPartition`, for a request that identifies topics by name. */
export function findNamedPartition(
  { image, partitions }: Pick<BrokerParts, 'image' | 'partitions'>,
  name: string,
  index: number,
): Partition | ErrorName {
  const topic = image().topicsByName.get(name)
  return topic === undefined ? 'UNKNOWN_TOPIC_OR_PARTITION' : findPartition(partitions, topic, index)
}

/**
 * Logs a failed read, and returns Kafka's error for it. Rethrows errors that were not caused by the disk or by corrupt
 * records.
 */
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
  // Clients retry a storage error with new metadata, whereas they pass corruption on to the application.
  return partition.reads.awaitsFailover ? 'KAFKA_STORAGE_ERROR' : 'CORRUPT_MESSAGE'
}
