/**
 * Asserts the invariants of an image whose documents this version has written, for tests and the simulator. A running broker does not use
 * these checks, because its store may hold documents of other versions, and because the checks visit every partition.
 */
import { assert } from '@ottla/base'
import { type MetadataImage, NO_LEADER, type PartitionImage, type TopicImage } from './metadata-image.ts'

export function verifyImage(image: MetadataImage): void {
  const { topicsById, topicsByName } = image
  assert(topicsById.size === topicsByName.size, 'Topic names are unique')
  for (const topic of topicsById.values()) {
    assert(topicsByName.get(topic.name) === topic, `Topic "${topic.name}" is found by its name`)
    for (const [index, partition] of topic.partitions.entries()) {
      assert(partition.index === index, `Partition ${topic.name}-${index} is at its index`)
      verifyPartition(topic, partition)
    }
  }
}

function verifyPartition({ name }: TopicImage, partition: PartitionImage): void {
  const { index, replicas, isr, leader, elr = [], lastKnownElr = [] } = partition
  const where = `${name}-${index}`
  assert(replicas.length > 0 && new Set(replicas).size === replicas.length, `The replicas of ${where} are distinct`)
  const sets = [isr, elr, lastKnownElr, partition.addingReplicas ?? [], partition.removingReplicas ?? []]
  for (const set of sets) for (const id of set) assert(replicas.includes(id), `Broker ${id} is a replica of ${where}`)
  assert(leader === NO_LEADER || isr.includes(leader), `The leader of ${where} is in sync`)
  assert(!elr.some((id) => isr.includes(id)), `No replica of ${where} is in both the ISR and the ELR`)
  const isTrusted = (id: number): boolean => isr.includes(id) || elr.includes(id)
  assert(!lastKnownElr.some(isTrusted), `No last known ELR member of ${where} is in the ISR or the ELR`)
}

/** Asserts that nothing has regressed since an earlier image. */
export function verifySuccession(before: MetadataImage, image: MetadataImage): void {
  assert(image.revision >= before.revision, 'The revision of the image does not decrease')
  for (const [id, { name, partitions }] of before.topicsById) {
    const now = image.topicsById.get(id)?.partitions
    if (now === undefined || now === partitions) continue
    assert(now.length >= partitions.length, `Topic "${name}" keeps its partitions`)
    for (const [index, partition] of partitions.entries()) {
      const next = now[index]!
      if (next === partition) continue
      assert(
        next.partitionEpoch >= partition.partitionEpoch,
        `The partition epoch of ${name}-${index} does not decrease`,
      )
      assert(next.leaderEpoch >= partition.leaderEpoch, `The leader epoch of ${name}-${index} does not decrease`)
    }
  }
}
