/** Finds the topic that uses a folder of the object store: see `folderOf`. */
import { folderOf, type MetadataImage, type TopicImage, type Uuid } from '@ottla/metadata'

type Topics = Pick<MetadataImage, 'topicsById'>

export class TopicFolders {
  /** The topics with a `tierId`, cached for one image. */
  #indexed: { readonly topics: Topics['topicsById']; readonly byTierId: ReadonlyMap<Uuid, TopicImage> } | null = null

  topicIn({ topicsById: topics }: Topics, folder: Uuid): TopicImage | undefined {
    const named = topics.get(folder)
    if (named !== undefined) return folderOf(named) === folder ? named : undefined
    if (this.#indexed?.topics !== topics) {
      const enabled = topics.values().filter(({ tierId }) => tierId !== undefined)
      this.#indexed = { topics, byTierId: new Map(enabled.map((topic) => [folderOf(topic), topic])) }
    }
    return this.#indexed.byTierId.get(folder)
  }
}
