/** The invariants between two images of one cluster, for tests and the simulator. */
import { assert } from '@ottla/base'
import type { MetadataImage } from '../image/metadata-image.ts'

/** Asserts that the revision, partition counts and epochs have not decreased since an earlier image. */
export function verifySuccession(before: MetadataImage, image: MetadataImage): void {
  assert(image.revision >= before.revision, 'The revision of the image must not decrease')
  for (const [id, { name, partitions }] of before.topicsById) {
    const now = image.topicsById.get(id)?.partitions
    if (now === undefined || now === partitions) continue
    assert(now.length >= partitions.length, `The partition count of topic "${name}" must not decrease`)
    for (const [index, partition] of partitions.entries()) {
      const next = now[index]!
      if (next === partition) continue
      assert(
        next.partitionEpoch >= partition.partitionEpoch,
        `The partition epoch of ${name}-${index} must not decrease`,
      )
      assert(next.leaderEpoch >= partition.leaderEpoch, `The leader epoch of ${name}-${index} must not decrease`)
    }
  }
}
