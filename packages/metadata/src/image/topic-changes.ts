/**
 * The topics that differ between two images. Pure. They are computed once for all readers: otherwise each of the fifty
 * partitions of a coordinator would compare all topics at every change.
 */
import { LayeredMap } from '@ottla/base'
import type { MetadataImage, TopicImage } from './metadata-image.ts'

export interface TopicChange {
  readonly name: string
  /** Undefined: the topic is new. */
  readonly before: TopicImage | undefined
  /** Undefined: the topic was deleted. Another id: it was deleted and created again. */
  readonly after: TopicImage | undefined
}

export interface ImageChange {
  readonly before: MetadataImage
  readonly image: MetadataImage
  readonly topics: readonly TopicChange[]
}

/** Images of neighbouring revisions share what did not change. */
export function imageChange(before: MetadataImage, image: MetadataImage): ImageChange {
  const [known, now] = [before.topicsByName, image.topicsByName]
  const topics = LayeredMap.changedKeys(known, now).map((name) => ({
    name,
    before: known.get(name),
    after: now.get(name),
  }))
  return { before, image, topics }
}
