/**
 * Pure functions that start and cancel reassignments (KIP-455). Starting a reassignment only records the adding and
 * removing replicas. `partition-change.ts` completes it with the change that adds the last target replica to the ISR.
 *
 * A second reassignment of a partition starts from the replicas that the partition had before the first reassignment.
 * An adding replica of the first reassignment is removed immediately unless it is also a target of the second. (Kafka
 * instead treats it as an original replica.) As an exception, an adding replica that is electable (in the ELR or the
 * last known ELR) stays until the target is in sync, because the ISR is then so small that this replica may have the
 * last copy of some records.
 */

import type { BrokerConfig } from '@ottla/config'
import {
  isReassigned,
  type MetadataImage,
  NO_LEADER,
  PARTITION_BYTES_MAX,
  type PartitionImage,
  partitionBytesMax,
  type TopicImage,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type {
  AlteredReassignment,
  AlterReassignments,
  RunningReassignment,
  WantedReplicas,
} from '../commands/partition-commands.ts'
import { badAssignment, checkManualAssignment } from './manual-assignment.ts'
import {
  type Assignment,
  assignmentOf,
  changePartition,
  possibleLeaders,
  replicationFactorOf,
} from './partition-change.ts'
import { electionRules, PartitionChanges } from './partition-writes.ts'
import { attempt, type Plan } from './plan.ts'

/**
 * Returns the ongoing reassignments of the `requested` partitions, or of all partitions if it is null. Unknown
 * partitions are omitted.
 */
export function runningReassignments(
  image: MetadataImage,
  requested: readonly { readonly topic: string; readonly index: number }[] | null,
): RunningReassignment[] {
  const named = ({ topic, index }: { topic: string; index: number }) => {
    const partition = image.topicsByName.get(topic)?.partitions[index]
    return partition === undefined ? [] : [{ topic, partition }]
  }
  const all = requested?.flatMap(named) ?? Array.from(image.topicsByName.values(), ofTopic).flat()
  return all.flatMap(({ topic, partition }) =>
    isReassigned(partition) ? [{ topic, index: partition.index, ...assignmentOf(partition) }] : [],
  )
}

function ofTopic({ name: topic, partitions }: TopicImage) {
  return partitions.map((partition) => ({ topic, partition }))
}

/** One outcome for each partition of the request, in order. */
export function planAlterReassignments(
  image: MetadataImage,
  { partitions, allowsFactorChange }: AlterReassignments,
  config: BrokerConfig,
): Plan<AlteredReassignment[]> {
  const changes = new PartitionChanges(image)
  const rulesOf = electionRules(image, config)
  const alter = ({ topic: name, index, replicas }: WantedReplicas): void => {
    const topic = image.topicsByName.get(name)
    if (topic === undefined) throw unknown(`Unable to find a topic named ${name}.`)
    const partition = changes.get(topic.id, index)
    if (partition === undefined) throw unknown(`Unable to find partition ${name}:${index}.`)
    if (replicas !== null) {
      const added = replicas.filter((id) => !partition.replicas.includes(id))
      checkManualAssignment(image, replicas, { added })
      if (!allowsFactorChange) checkFactor(partition, replicas)
    }
    const assignment = replicas === null ? reverted(partition) : reassigned(partition, replicas)
    checkLeaving(partition, assignment)
    const next = changePartition(partition, { assignment }, rulesOf(topic))
    if (next !== partition) changes.set(topic.id, checkedSize(next))
  }
  const success = partitions.map(({ topic, index, replicas }) => {
    const outcome = attempt(() => alter({ topic, index, replicas }))
    const error = outcome instanceof ProtocolError ? { name: outcome.error, message: outcome.message } : null
    return { topic, index, error }
  })
  return { sets: changes.sets(), success }
}

/** The replicas before the reassignment. */
function reverted(partition: PartitionImage): Assignment {
  if (!isReassigned(partition)) throw new ProtocolError('NO_REASSIGNMENT_IN_PROGRESS')
  const before = original(partition)
  const removing = addedEligible(partition)
  return { replicas: [...before, ...removing], adding: [], removing }
}

function reassigned(partition: PartitionImage, target: readonly number[]): Assignment {
  const before = original(partition)
  const removing = [...before, ...addedEligible(partition)].filter((id) => !target.includes(id)).toSorted(byId)
  const adding = target.filter((id) => !before.includes(id)).toSorted(byId)
  return { replicas: [...target, ...removing], adding, removing }
}

/** All replicas except the adding ones. */
function original(partition: PartitionImage): readonly number[] {
  const { replicas, adding } = assignmentOf(partition)
  return replicas.filter((id) => !adding.includes(id))
}

function addedEligible(partition: PartitionImage): readonly number[] {
  const outside = possibleLeaders(partition).filter((id) => !partition.isr.includes(id))
  return assignmentOf(partition).adding.filter((id) => outside.includes(id))
}

function checkFactor(partition: PartitionImage, target: readonly number[]): void {
  const factor = replicationFactorOf(partition)
  if (target.length === factor) return
  throw new ProtocolError(
    'INVALID_REPLICATION_FACTOR',
    `The replication factor is changed from ${factor} to ${target.length}`,
  )
}

/**
 * Throws INVALID_REPLICA_ASSIGNMENT if the change would immediately remove a replica that may have the only copy of
 * some records. That is the case if the partition has no leader, or if no in-sync replica would remain. Unlike in
 * Kafka, `unclean.leader.election.enable` has no effect here.
 */
function checkLeaving({ leader, replicas, isr }: PartitionImage, next: Assignment): void {
  const leaving = replicas.filter((id) => !next.replicas.includes(id))
  if (leaving.length === 0) return
  if (leader === NO_LEADER) {
    throw badAssignment(
      `Replica ${leaving.join(', ')} cannot be removed while the partition has no leader: it may hold the only copy of some records. Start the offline brokers, or elect a leader: ottla cluster elect-leaders --unclean`,
    )
  }
  if (isr.some((id) => next.replicas.includes(id))) return
  throw badAssignment(`Cannot change the assignment: it would remove all in-sync replicas (${isr.join(', ')})`)
}

function checkedSize(partition: PartitionImage): PartitionImage {
  if (partitionBytesMax(partition.replicas) <= PARTITION_BYTES_MAX) return partition
  throw badAssignment(
    `The partition would have too many replicas (${partition.replicas.length}) to fit in the metadata store`,
  )
}

function byId(a: number, b: number): number {
  return a - b
}

function unknown(message: string): ProtocolError {
  return new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION', message)
}
