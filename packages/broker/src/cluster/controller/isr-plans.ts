/**
 * Pure functions that plan the ISR changes that leaders propose with AlterPartition (KIP-497, KIP-903). The checks run
 * in the same order as in Kafka.
 */

import type { BrokerConfig } from '@ottla/config'
import { isEligible, type MetadataImage, type PartitionImage } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { AlteredPartition, AlterIsr, AlterPartitions } from '../commands/partition-commands.ts'
import { changePartition, withoutEarlierRequests } from './partition-change.ts'
import { electionRules, PartitionChanges } from './partition-writes.ts'
import type { Plan } from './plan.ts'

/**
 * Combines the requests of several leaders into one plan, because two requests may change the same partitions document.
 * The outcome of a request is the next state of its partitions, or STALE_BROKER_EPOCH if the leader is not the
 * registered incarnation.
 */
export function planAlterPartitions(
  image: MetadataImage,
  requests: readonly AlterPartitions[],
  config: BrokerConfig,
): Plan<(AlteredPartition[] | ProtocolError)[]> {
  const changes = new PartitionChanges(image)
  const rulesOf = electionRules(image, config)
  const alter = (wanted: AlterIsr, leader: number): AlteredPartition => {
    const topic = image.topicsById.get(wanted.topicId)
    if (topic === undefined) return 'UNKNOWN_TOPIC_ID'
    const partition = changes.get(topic.id, wanted.index)
    if (partition === undefined) return 'UNKNOWN_TOPIC_OR_PARTITION'
    const rejection = check(image, partition, wanted, leader)
    const isRetryRejected = rejection === 'INELIGIBLE_REPLICA' && wanted.isRepeated === true
    if (rejection !== null && !isRetryRejected) return rejection
    // When a retry is rejected, fence its earlier attempts too. A delayed attempt could arrive when the replica is
    // eligible again, after the leader has committed records without that replica.
    const next = isRetryRejected
      ? withoutEarlierRequests(partition)
      : changePartition(partition, { isr: wanted.isr.map(({ id }) => id) }, rulesOf(topic))
    changes.set(topic.id, next)
    return next
  }
  const outcomes = requests.map(({ brokerId, brokerEpoch, partitions }) => {
    if (image.brokers.get(brokerId)?.epoch !== brokerEpoch) return new ProtocolError('STALE_BROKER_EPOCH')
    return partitions.map((wanted) => alter(wanted, brokerId))
  })
  return { sets: changes.sets(), success: outcomes }
}

function check(image: MetadataImage, partition: PartitionImage, wanted: AlterIsr, leader: number): ErrorName | null {
  // If the leader has a newer epoch than this image, it must have received that epoch from a newer controller.
  if (wanted.leaderEpoch > partition.leaderEpoch || wanted.partitionEpoch > partition.partitionEpoch) {
    return 'NOT_CONTROLLER'
  }
  if (wanted.leaderEpoch < partition.leaderEpoch) return 'FENCED_LEADER_EPOCH'
  if (partition.leader !== leader) return 'INVALID_REQUEST'
  if (wanted.partitionEpoch < partition.partitionEpoch) return 'INVALID_UPDATE_VERSION'
  const ids = wanted.isr.map(({ id }) => id)
  const isValid = ids.every((id) => partition.replicas.includes(id)) && new Set(ids).size === ids.length
  if (!isValid || !ids.includes(leader)) return 'INVALID_REQUEST'
  const isIneligible = wanted.isr.some(({ id, brokerEpoch }) => {
    return !isEligible(image, id) || (brokerEpoch !== -1 && image.brokers.get(id)!.epoch !== brokerEpoch)
  })
  return isIneligible ? 'INELIGIBLE_REPLICA' : null
}
