import type { MetadataImage } from './metadata-image.ts'

/** Returns a function that reports the cluster's partition count. The count is cached until the topics change. */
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
