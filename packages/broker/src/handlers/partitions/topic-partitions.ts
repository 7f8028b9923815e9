/**
 * Computes the leader and the offline replicas of partitions for Metadata and DescribeTopicPartitions responses, as
 * seen from the client's listener.
 */
import {
  aliveBrokers,
  endpointOf,
  hasLeader,
  type MetadataImage,
  NO_CONTROLLER,
  NO_LEADER,
  type PartitionImage,
} from '@ottla/metadata'
import { likelySuccessor } from '../../cluster/controller/partition-change.ts'
import type { Partitions } from '../../partition/partitions.ts'

/**
 * A partition as this broker reports it. The image may still list a leader whose log is offline, or this broker
 * although its session has expired and another replica may lead. In these cases the broker reports another leader, or
 * no leader.
 */
export interface SeenPartition extends PartitionImage {
  /** The replicas whose logs have failed. Absent means none. */
  readonly failedReplicas?: readonly number[]
}

interface Parts {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly partitions: Pick<Partitions, 'find' | 'isOffline'>
}

export function localPartitionView(parts: Parts, topicId: string, partition: PartitionImage): SeenPartition {
  const { brokerId, partitions } = parts
  const led = partition.leader === brokerId ? partitions.find(topicId, partition.index) : undefined
  const leader = led?.leaderRole?.isAbandoned === true ? likelySuccessor(partition) : partition.leader
  const { offlineReplicas: published, brokers } = parts.image()
  const isOffline = partitions.isOffline(topicId, partition.index)
  if (published.size === 0 && !isOffline) return leader === partition.leader ? partition : { ...partition, leader }
  const isListed = (id: number, list: 'replicas' | 'damaged' | 'failing'): boolean => {
    const its = published.get(id)
    return its?.epoch === brokers.get(id)?.epoch && its?.[list]?.get(topicId)?.has(partition.index) === true
  }
  const offline = partition.replicas.filter((id) => (id === brokerId ? isOffline : isListed(id, 'replicas')))
  // Tools must not count on a damaged or failing replica. But if it still leads, clients need it for the records that
  // it can read.
  const failedReplicas = partition.replicas.filter(
    (id) => offline.includes(id) || isListed(id, 'damaged') || isListed(id, 'failing'),
  )
  const hasFailed = offline.includes(partition.leader) || offline.includes(leader)
  return { ...partition, leader: hasFailed ? NO_LEADER : leader, failedReplicas }
}

export type LeaderState = 'reachable' | 'unavailable' | 'not on this listener'

export function leaderState(image: MetadataImage, partition: PartitionImage, listener: string): LeaderState {
  if (!hasLeader(image, partition)) return 'unavailable'
  const broker = image.brokers.get(partition.leader)!
  return endpointOf(broker, listener) === undefined ? 'not on this listener' : 'reachable'
}

/** Returns the replicas whose broker is fenced, unknown or lacks the client's listener, or whose log has failed. */
export function offlineReplicas(image: MetadataImage, partition: SeenPartition, listener: string): number[] {
  return partition.replicas.filter((id) => partition.failedReplicas?.includes(id) || !isOnline(image, id, listener))
}

export function isOnline(image: MetadataImage, brokerId: number, listener: string): boolean {
  const broker = image.brokers.get(brokerId)
  return broker !== undefined && !broker.fenced && endpointOf(broker, listener) !== undefined
}

/**
 * Returns the broker that is reported to clients as the controller. Every broker accepts controller requests, so this
 * broker reports itself unless it is fenced. A fenced broker is not in the broker list, and some clients fail if they
 * cannot find the controller id in that list.
 */
export function controllerFor(image: MetadataImage, brokerId: number, listener: string): number {
  if (isOnline(image, brokerId, listener)) return brokerId
  return aliveBrokers(image).find(({ id }) => isOnline(image, id, listener))?.id ?? NO_CONTROLLER
}
