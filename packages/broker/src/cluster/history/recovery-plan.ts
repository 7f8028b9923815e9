/**
 * Pure functions that choose the metadata from which a cluster continues, and turn it into the first state of a new
 * timeline.
 *
 * The newest copy includes every change that any broker has acted on, because a broker stores a change first
 * (`metadata-copy.ts`).
 */
import { assert } from '@ottla/base'
import {
  advanceHistory,
  brokerKey,
  CLUSTER_KEY,
  containsPosition,
  createdRevisionOf,
  encodeBroker,
  encodePartitions,
  encodeTopic,
  HISTORY_PREFIX,
  type History,
  imageOf,
  isAheadOf,
  isLeasedKey,
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  partitionsKey,
  positionOf,
  timelineOf,
  topicKey,
  type Uuid,
} from '@ottla/metadata'
import { possibleLeaders } from '../controller/partition-change.ts'
import type { Reports } from './hold.ts'
import { byAge, type Copy } from './metadata-copy.ts'

/** Each timeline has this many leader epochs for a partition. */
export const TIMELINE_EPOCHS = 2 ** 20
/** A leader epoch is a 32-bit integer. */
const LEADER_EPOCH_MAX = 2 ** 31 - 1
/** The gap between the revisions of two timelines, which covers the revisions that only an absent broker has seen. */
const REVISION_GAP = 1_000_000

/** Thrown if the cluster cannot be recovered as requested. Nothing was lost, and the message says what to do. */
export class RecoveryError extends Error {
  override readonly name = 'RecoveryError'
}

export interface RecoveryInput {
  /** The content of the store, with the revisions that brokers see. */
  readonly store: Copy
  readonly reports: Reports
  /** The brokers that the operator has given up. */
  readonly without: readonly number[]
}

export interface RecoveryPlan {
  /** The broker with the newest copy, or null if the store itself is newest. */
  readonly sourceId: number | null
  readonly source: Copy
  readonly image: MetadataImage
  readonly timeline: number
  readonly revisionOffset: number
  /**
   * The registered brokers that have neither reported nor been given up. The plan is provisional until there are none.
   */
  readonly awaited: readonly number[]
  /** The brokers that were given up, or that have run on restored metadata. Their logs may lack records. */
  readonly stale: readonly number[]
  /** The brokers whose disks are older than the metadata, so that they cannot lead before they have caught up. */
  readonly restored: readonly number[]
  /**
   * Whether the disks were backed up one after the other: the source's is the last, and the metadata shows that every
   * other broker has been restarted since its own backup. None of these disks has the records that were written after
   * the source had stopped. Only the operator knows whether a newer disk survives elsewhere, so the plan names the
   * partitions before it is executed.
   */
  readonly isRollingBackup: boolean
}

/** Returns null if neither the store nor any report has metadata. Throws RecoveryError. */
export function planRecovery({ store, reports, without }: RecoveryInput): RecoveryPlan | null {
  const reported = [...reports].flatMap(([id, copy]) => (copy === null ? [] : [{ id, copy }]))
  const copies = reported.filter(({ id }) => !without.includes(id)).toSorted((a, b) => a.id - b.id)
  checkOneCluster([store, ...copies.map(({ copy }) => copy)])
  const ahead = copies.filter(({ copy }) => isAheadOf(positionOf(copy.history), store.history))
  const isStoreWhole = store.history.terms.length > 0 && store.history.hold?.isOverwritten !== true
  const newest = (ahead.length > 0 || isStoreWhole ? ahead : copies).toSorted((a, b) => byAge(b.copy, a.copy))[0]
  if (newest === undefined && !isStoreWhole) return null
  const source = newest?.copy ?? store
  const forked = copies.filter(({ copy }) => isAheadOf(positionOf(copy.history), source.history))
  const rivals = forked.filter(({ id, copy }) => ahead.some((one) => one.id === id) || mayHaveDiverged(id, copy))
  if (rivals.length > 0) {
    const idsOf = (some: typeof copies) => some.map(({ id }) => id)
    throw twoHistories(idsOf(ahead.filter((one) => !forked.includes(one))), idsOf(forked))
  }
  const image = imageOf(source.snapshot)
  const unknown = without.find((id) => !image.brokers.has(id) && !reports.has(id))
  if (unknown !== undefined) throw new RecoveryError(`Cannot recover without broker ${unknown}: it is not registered`)
  const all = [store, ...reported.map(({ copy }) => copy)]
  // A registration without listeners has only reserved a broker id.
  const registered = [...image.brokers.values()].filter(({ listeners }) => listeners.length > 0).map(({ id }) => id)
  const restored = copies.filter(({ id, copy }) => (image.brokerData.get(id)?.generation ?? 0) > copy.snapshot.revision)
  // A broker stores its registration before it acts, so not even a crash leaves the current disk without it.
  const isBackup = (id: number): boolean =>
    restored.some((one) => one.id === id && image.brokers.get(id)!.epoch > one.copy.snapshot.revision)
  return {
    restored: restored.map(({ id }) => id),
    isRollingBackup:
      newest !== undefined && restored.length > 0 && registered.every((id) => id === newest.id || isBackup(id)),
    sourceId: newest?.id ?? null,
    source,
    image,
    timeline: Math.max(...all.map(({ history }) => timelineOf(history))) + 1,
    revisionOffset: Math.max(...all.map(({ snapshot }) => snapshot.revision)) + REVISION_GAP,
    awaited: registered.filter((id) => !reports.has(id) && !without.includes(id)).toSorted((a, b) => a - b),
    stale: [...new Set([...without, ...forked.map(({ id }) => id)])].toSorted((a, b) => a - b),
  }
}

function checkOneCluster(copies: readonly Copy[]): void {
  const ids = new Set(copies.map(({ clusterId }) => clusterId).filter((id) => id !== ''))
  if (ids.size <= 1) return
  throw new RecoveryError(
    `Cannot recover: brokers of different clusters use this metadata store (${[...ids].join(', ')}). Stop the brokers that do not belong here`,
  )
}

function twoHistories(ahead: readonly number[], forked: readonly number[]): RecoveryError {
  return new RecoveryError(
    `Cannot recover: broker ${ahead.join(', ')} and broker ${forked.join(', ')} have served with different histories of the metadata. ` +
      `Choose the side to give up, with --without ${ahead.join(',')} or --without ${forked.join(',')}`,
  )
}

/**
 * Whether a broker that has followed another history may have replicated records in that history. The same leader epoch
 * and offset can name different records in the two histories, and replication would not notice.
 */
export function mayHaveDiverged(brokerId: number, { snapshot }: Copy): boolean {
  return imageOf(snapshot)
    .topicsById.values()
    .some(({ partitions }) =>
      partitions.some((one) => one.replicas.length > 1 && possibleLeaders(one).includes(brokerId)),
    )
}

/** Whether the recovery that ended the copy's timeline continued another history than the copy's. */
export function isOfAbandonedHistory(copy: History, store: History): boolean {
  if (containsPosition(store, positionOf(copy))) return false
  const index = store.terms.findIndex(({ timeline }) => timeline > timelineOf(copy))
  if (index <= 0) return true
  const { id: term, timeline } = store.terms[index - 1]!
  return !containsPosition(copy, { term, timeline, counter: store.terms[index]!.first - 1 })
}

export interface RecoveredDocuments {
  readonly documents: ReadonlyMap<string, string>
  /** The cluster id and the history. They are written last, in the commit that ends the hold. */
  readonly identity: readonly { readonly key: string; readonly value: string }[]
}

/** Returns the content of the store at the start of the new timeline. Throws RecoveryError. */
export function recoveredDocuments(plan: RecoveryPlan, termId: Uuid): RecoveredDocuments {
  const { source, image, timeline, revisionOffset } = plan
  assert(timeline > timelineOf(source.history), 'A recovery must start a new timeline')
  assert(revisionOffset > source.snapshot.revision, 'A recovery must not reuse a revision')
  const kept = source.snapshot.entries.filter(({ key }) => !isLeasedKey(key) && !key.startsWith(HISTORY_PREFIX))
  const documents = new Map(kept.map(({ key, value }) => [key, value]))
  // A broker epoch and a topic's creation revision default to the revision of their document, which is about to change.
  for (const broker of image.brokers.values())
    documents.set(brokerKey(broker.id), encodeBroker({ ...broker, fenced: true }))
  for (const topic of image.topicsById.values()) {
    const document = { ...topic, partitionCount: topic.partitions.length, createdRevision: createdRevisionOf(topic) }
    documents.set(topicKey(topic.id), encodeTopic(document))
  }
  for (const [topicId, all] of image.partitionsDocuments) {
    for (const { first, partitions } of all)
      documents.set(partitionsKey(topicId, first), encodePartitions(partitions.map((one) => restarted(one, plan))))
  }
  const cluster = { key: CLUSTER_KEY, value: documents.get(CLUSTER_KEY)! }
  documents.delete(CLUSTER_KEY)
  const { puts } = advanceHistory({ ...source.history, revisionOffset }, { id: termId, timeline })
  return { documents, identity: [cluster, ...puts] }
}

/**
 * Returns the partition without a leader, in a leader epoch that no earlier timeline has used. A stale replica remains
 * a candidate only if there is no other.
 */
function restarted(partition: PartitionImage, plan: RecoveryPlan): PartitionImage {
  const { timeline, stale } = plan
  // The epochs of an imported log may already be above those of the timeline.
  const leaderEpoch = Math.max(timeline, Math.floor(partition.leaderEpoch / TIMELINE_EPOCHS) + 1) * TIMELINE_EPOCHS
  assert(leaderEpoch > partition.leaderEpoch, 'A recovery must not reuse a leader epoch')
  if (leaderEpoch > LEADER_EPOCH_MAX)
    throw new RecoveryError(`Cannot recover: the leader epoch ${partition.leaderEpoch} cannot be raised any further`)
  const hasOthers = possibleLeaders(partition).some((id) => !stale.includes(id))
  const trusted = (ids: readonly number[] = []) => ids.filter((id) => !hasOthers || !stale.includes(id))
  const { elr: _, lastKnownElr: __, ...rest } = partition
  const [elr, lastKnownElr] = [trusted(partition.elr), trusted(partition.lastKnownElr)]
  const leaderless = { ...rest, leader: NO_LEADER, leaderEpoch, partitionEpoch: partition.partitionEpoch + 1 }
  // Like a damaged log, the last backup has a prefix of the committed records. The controller elects it, or a longer
  // log.
  if (outlookOf(partition, plan) === 'last-backup') return { ...leaderless, isr: [], damagedReplica: plan.sourceId! }
  return {
    ...leaderless,
    isr: trusted(partition.isr),
    ...(elr.length > 0 && { elr }),
    ...(lastKnownElr.length > 0 && { lastKnownElr }),
  }
}

/**
 * - `resumes`: a candidate has its current disk, or no replica is left to choose from;
 * - `last-backup`: it continues from the last backup of a rolling backup, without the records that were written after
 *   that;
 * - `needs-decision`: it stays without a leader until an operator supplies a newer disk, or accepts the loss.
 */
export function outlookOf(partition: PartitionImage, plan: RecoveryPlan): 'resumes' | 'last-backup' | 'needs-decision' {
  const { restored, stale, sourceId, isRollingBackup } = plan
  const hasCandidate = possibleLeaders(partition).some((id) => !restored.includes(id) && !stale.includes(id))
  if (hasCandidate || partition.damagedReplica !== undefined || partition.replicas.every((id) => stale.includes(id)))
    return 'resumes'
  // A partition that had no candidate before the backup was already waiting for an operator.
  const isLossOfBackup = isRollingBackup && possibleLeaders(partition).length > 0
  return isLossOfBackup && partition.replicas.includes(sourceId!) ? 'last-backup' : 'needs-decision'
}
