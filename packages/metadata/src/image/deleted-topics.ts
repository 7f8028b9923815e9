/**
 * The names of deleted topics that no client has requested since. An application that deletes a topic often checks that it is gone with a
 * Metadata request that allows auto-creation. It must observe the deletion rather than a new topic of the same name.
 */
import { emptyImage, type MetadataImage } from './metadata-image.ts'
import { imageChange } from './topic-changes.ts'

/** The oldest names are evicted first. */
const NAMES_MAX = 10_000

export class DeletedTopics {
  #image = emptyImage
  readonly #names = new Set<string>()

  publish(image: MetadataImage): void {
    const before = this.#image
    this.#image = image
    // The first image contains no deletions, but may contain many topics.
    if (before.topicsByName.size === 0 || image.topicsByName === before.topicsByName) return
    for (const { name, after } of imageChange(before, image).topics) {
      this.#names.delete(name)
      if (after === undefined) this.#add(name)
    }
  }

  /** True for the first call after the topic was deleted. */
  take(name: string): boolean {
    return this.#names.delete(name)
  }

  #add(name: string): void {
    this.#names.add(name)
    if (this.#names.size <= NAMES_MAX) return
    const [oldest] = this.#names
    this.#names.delete(oldest!)
  }
}
