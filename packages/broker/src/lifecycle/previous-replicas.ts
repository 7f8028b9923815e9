/** Finds the replicas that this broker had when it last ran, from the copy of the metadata that it stored then. */
import { DocumentError, emptyImage, imageOf, type MetadataImage, type Snapshot } from '@ottla/metadata'

/**
 * Without a usable copy, no partition is known to have been a replica. The copy is decoded only if there is a stray.
 */
export function previousReplicas(copy: Snapshot | undefined, brokerId: number) {
  let image: MetadataImage | undefined
  return (topicId: string, index: number): boolean => {
    image ??= decoded(copy)
    return image.topicsById.get(topicId)?.partitions[index]?.replicas.includes(brokerId) === true
  }
}

function decoded(copy: Snapshot | undefined): MetadataImage {
  try {
    return copy === undefined ? emptyImage : imageOf(copy)
  } catch (error) {
    if (error instanceof DocumentError) return emptyImage
    throw error
  }
}
