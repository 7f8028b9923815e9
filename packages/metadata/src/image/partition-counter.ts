import type { MetadataImage } from './metadata-image.ts'

/** Returns how many partitions the cluster has. They are counted once for each change of the topics. */
export function partitionCounter(image: () => MetadataImage): () => number {
  let topics: MetadataImage['topicsById'] | null = null
  let count = 0
  return () => {
    const { topicsById } = image()
    if (topicsById !== topics) {
      topics = topicsById
      count = topicsById.values().reduce((sum, { partitions }) => sum + partitions.length, 0)
    }
    return count
  }
}
