/**
 * Asserts the invariants of an image built from documents written by this version, for tests and the simulator. A
 * running broker does not use these checks, because its store may hold documents written by other versions, and because
 * the checks visit every partition.
 */
import { assert } from '@ottla/base'
import { type MetadataImage, NO_LEADER, type PartitionImage, type TopicImage } from './metadata-image.ts'

export function verifyImage(image: MetadataImage): void {
  const { topicsById, topicsByName } = image
  assert(topicsById.size === topicsByName.size, 'Topic names must be unique')
  for (const topic of topicsById.values()) {
    assert(topicsByName.get(topic.name) === topic, `Topic "${topic.name}" must be indexed by its name`)
    for (const [index, partition] of topic.partitions.entries()) {
      assert(partition.index === index, `Partition ${topic.name}-${index} must be stored at its own index`)
      verifyPartition(topic, partition)
    }
  }
}

function verifyPartition({ name }: TopicImage, partition: PartitionImage): void {
  const { index, replicas, isr, leader, elr = [], lastKnownElr = [] } = partition
  const where = `${name}-${index}`
  assert(
    replicas.length > 0 && new Set(replicas).size === replicas.length,
    `The replicas of ${where} must be non-empty and distinct`,
  )
  const sets = [isr, elr, lastKnownElr, partition.addingReplicas ?? [], partition.removingReplicas ?? []]
  for (const set of sets)
    for (const id of set) assert(replicas.includes(id), `Broker ${id} must be an assigned replica of ${where}`)
  assert(leader === NO_LEADER || isr.includes(leader), `The leader of ${where} must be in the ISR`)
  assert(!elr.some((id) => isr.includes(id)), `The ISR and the ELR of ${where} must be disjoint`)
  const isTrusted = (id: number): boolean => isr.includes(id) || elr.includes(id)
  assert(!lastKnownElr.some(isTrusted), `The last known ELR of ${where} must be disjoint from the ISR and the ELR`)
  const candidates = isr.length + elr.length + lastKnownElr.length
  assert(
    partition.damagedReplica === undefined || candidates === 0,
    `${where} must have no candidates beside its damaged replica`,
  )
}
