/** The built-in partitioners, and the metadata that partitioners and assigners receive. */
import { systemRandom } from '@ottla/base'
import type { TopicMetadata } from '@ottla/client'
import { legacyPartitionForKey } from '@ottla/client/producer'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { partitionForKey } from '@ottla/protocol/records'
import type { ICustomPartitioner, PartitionMetadata } from '../../types/index.js'

/**
 * The number of values that a topic's counter starts from, so that producers do not all start with the same partition.
 */
const COUNTER_STARTS = 2 ** 20

const DefaultPartitioner = partitionerWith(partitionForKey)

export const Partitioners = {
  DefaultPartitioner,
  JavaCompatiblePartitioner: DefaultPartitioner,
  LegacyPartitioner: partitionerWith(legacyPartitionForKey),
}

/** Messages without a key go to the partitions round-robin, and skip those that have no leader. */
function partitionerWith(byKey: (key: Buffer, partitionCount: number) => number): ICustomPartitioner {
  return () => {
    const counters = new Map<string, number>()
    return ({ topic, partitionMetadata: all, message: { partition, key } }) => {
      if (partition != null) return partition
      if (key != null) return byKey(Buffer.isBuffer(key) ? key : Buffer.from(String(key)), all.length)
      let counter = (counters.get(topic) ?? systemRandom.below(COUNTER_STARTS)) + 1
      for (let left = all.length; left > 0 && all[counter % all.length]!.leader < 0; left--) counter++
      counters.set(topic, counter)
      return all[counter % all.length]!.partitionId
    }
  }
}

export function partitionMetadataOf(topic: TopicMetadata | undefined): PartitionMetadata[] {
  return (topic?.partitions ?? []).map((row) =>
    partitionMetadata(row, row.leaderId < 0 ? 'LEADER_NOT_AVAILABLE' : 'NONE'),
  )
}

export function partitionMetadata(row: TopicMetadata['partitions'][number], error: ErrorName): PartitionMetadata {
  const lists = { replicas: [...row.replicas], isr: [...row.isr], offlineReplicas: [...row.offlineReplicas] }
  return { partitionErrorCode: errorCode(error), partitionId: row.partition, leader: row.leaderId, ...lists }
}
