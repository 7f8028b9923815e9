/**
 * Tracks the names of deleted topics that no client has requested since their deletion. An application that deletes a
 * topic often verifies the deletion with a Metadata request that allows auto-creation. That request must report the
 * topic as unknown, rather than recreate it.
 */

import { BoundedMap } from '@ottla/base'
import { emptyImage, type MetadataImage } from './metadata-image.ts'
import { imageChange } from './topic-changes.ts'

/** The maximum number of tracked names. The oldest names are evicted first. */
const NAMES_MAX = 10_000

export class DeletedTopics {
  #image = emptyImage
  readonly #names = new BoundedMap<string, true>(NAMES_MAX)

  publish(image: MetadataImage): void {
    const before = this.#image
    this.#image = image
    // Skip the first image: it contains no deletions, and may contain many topics.
    if (before.topicsByName.size === 0 || image.topicsByName === before.topicsByName) return
    for (const { name, after } of imageChange(before, image).topics) {
      this.#names.delete(name)
      if (after === undefined) this.#names.set(name, true)
    }
  }

  /**
   * Returns whether the topic was recently deleted, and stops tracking it, so that only the first call returns true.
   */
  take(name: string): boolean {
    return this.#names.delete(name)
  }
}
