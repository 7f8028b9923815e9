/**
 * Pure functions that name a stray, and decide whether it may be removed. A stray is a partition directory that no
 * replica uses.
 *
 * Invariant: a broker removes a stray by itself only if it was that broker's own replica, and the metadata proves one
 * of two things. Absence from the metadata proves nothing, because the metadata may have been restored.
 *
 * 1. The topic was deleted: it has a tombstone.
 * 2. The partition has moved: all its replicas are alive and in sync, and they descend from this copy. They do if the
 *    lineage has not changed since the copy was last a replica.
 *
 * The lineage is a number that changes whenever the cluster may lose committed records that an absent broker still has:
 * at a recovery of the metadata, at an unclean election, and after the term of a controller that does not mark such
 * elections. It is unknown during that term.
 */
import { isAlive, type MetadataImage, type PartitionImage } from '@ottla/metadata'

/** The maximum length of a file name, including its suffix. */
export const NAME_LENGTH_MAX = 255

/** Finds the partition index in the name of any stray. */
const INDEX = /-(\d+)\.\w+-stray$/
const FORMER_REPLICA = /-(\d+)\.[0-9a-f]{32}_(\d+|unknown)-stray$/

/** The partition of which a stray was a replica, and the lineage at that time. */
export interface FormerReplica {
  readonly index: number
  readonly lineage: number | null
}

export type StrayReason =
  /** The metadata proves that the stray is obsolete. */
  | 'deleted'
  | 'moved'
  /** Not all replicas of the partition are in sync, so it may need the stray, whatever its origin. */
  | 'awaiting-replicas'
  /** The metadata has neither the partition nor a tombstone. */
  | 'unknown-partition'
  /** The stray may have records that the partition's replicas lack. */
  | 'other-lineage'
  /** The stray is not known to have been this broker's replica. An operator may have restored it from a backup. */
  | 'unknown-origin'

/**
 * Whether the cluster may have made the changes between two images without this broker, as if it had been down: the
 * broker was fenced, or has missed the steps. The replicas that such a change removes become strays, as they would at a
 * restart.
 */
export function wasAbsent(
  brokerId: number,
  { before, image }: { readonly before: MetadataImage; readonly image: MetadataImage },
): boolean {
  const own = image.brokers.get(brokerId)
  const isUnregistered = own === undefined && image.brokers.size > 0
  return (
    image.isReloaded || isUnregistered || own?.fenced === true || own?.epoch !== before.brokers.get(brokerId)?.epoch
  )
}

export function lineageOf({ history, uncleanElectionRevision }: MetadataImage): number | null {
  const { markedSince, revisionOffset } = history
  return markedSince === null ? null : Math.max(markedSince, revisionOffset, uncleanElectionRevision)
}

/** Returns the name of a former replica's stray. `unique` has 32 hexadecimal digits. A long topic name is shortened. */
export function strayName(topicName: string, { index, lineage }: FormerReplica, unique: string): string {
  const suffix = `-${index}.${unique}_${lineage ?? 'unknown'}-stray`
  return topicName.slice(0, NAME_LENGTH_MAX - suffix.length) + suffix
}

/** Returns null for a name that `strayName` has not made. */
export function formerReplicaOf(name: string): FormerReplica | null {
  const [, index, lineage] = FORMER_REPLICA.exec(name) ?? []
  return index === undefined ? null : { index: Number(index), lineage: lineage === 'unknown' ? null : Number(lineage) }
}

/** `topicId` is null if the stray's `partition.metadata` is missing or unreadable. */
export function reasonOf(
  { name, topicId }: { readonly name: string; readonly topicId: string | null },
  image: MetadataImage,
): StrayReason {
  if (topicId === null) return 'unknown-origin'
  const topic = image.topicsById.get(topicId)
  const partition = topic?.partitions[Number(INDEX.exec(name)?.[1])]
  if (partition !== undefined && !isFullyInSync(image, partition)) return 'awaiting-replicas'
  const former = formerReplicaOf(name)
  if (former === null) return 'unknown-origin'
  if (topic === undefined && image.tombstones.has(topicId)) return 'deleted'
  if (partition === undefined) return 'unknown-partition'
  return former.lineage !== null && former.lineage === lineageOf(image) ? 'moved' : 'other-lineage'
}

export function isObsolete(reason: StrayReason): boolean {
  return reason === 'deleted' || reason === 'moved'
}

function isFullyInSync(image: MetadataImage, { replicas, isr, leader }: PartitionImage): boolean {
  return isr.includes(leader) && replicas.every((id) => isr.includes(id) && isAlive(image, id))
}
