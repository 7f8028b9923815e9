/**
 * Computes the topics that differ between two images. The result is shared by all callers, because otherwise each of a
 * coordinator's fifty partitions would compare all topics on every change.
 */
import { LayeredMap } from '@ottla/base'
import type { MetadataImage, TopicImage } from './metadata-image.ts'

export interface TopicChange {
  readonly name: string
  /** The topic in the earlier image, or undefined if the topic is new. */
  readonly before: TopicImage | undefined
  /** The topic in the later image, or undefined if it was deleted. The id differs if the topic was recreated. */
  readonly after: TopicImage | undefined
}

export interface ImageChange {
  readonly before: MetadataImage
  readonly image: MetadataImage
  readonly topics: readonly TopicChange[]
}

/**
 * Computes the changes between two images. Images of consecutive revisions share their unchanged parts, so those parts
 * need no comparison.
 */
export function imageChange(before: MetadataImage, image: MetadataImage): ImageChange {
  const [known, now] = [before.topicsByName, image.topicsByName]
  const topics = LayeredMap.changedKeys(known, now).map((name) => ({
    name,
    before: known.get(name),
    after: now.get(name),
  }))
  return { before, image, topics }
}
