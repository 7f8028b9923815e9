/**
 * Pure functions that turn changes to individual partitions into conditional writes of the metadata documents that
 * contain them.
 */
import { assert } from '@ottla/base'
import { type BrokerConfig, TopicConfig } from '@ottla/config'
import {
  type ChangeSet,
  encodeMarker,
  encodePartitions,
  hasLeader,
  isAlive,
  isEligible,
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  partitionOf,
  partitionsKey,
  type TopicImage,
  UNCLEAN_ELECTION_KEY,
  type Uuid,
} from '@ottla/metadata'
import { brokersOnStoppingHosts } from './broker-hosts.ts'
import { Demotions } from './demotions.ts'
import { LinkCuts } from './link-cuts.ts'
import type { ElectionRules } from './partition-change.ts'

/** At level 1 or higher, partitions have eligible leader replicas (KIP-966). */
const ELR_FEATURE = 'eligible.leader.replicas.version'

/** Returns the next state of the partition, or the same object if nothing changes. */
export type PartitionEdit = (partition: PartitionImage, topic: TopicImage) => PartitionImage

/**
 * Returns one change set for each partitions document that the edit changes. Skips orphaned partitions, which have no
 * topic.
 */
export function editPartitions(image: MetadataImage, edit: PartitionEdit, only?: readonly Uuid[]): ChangeSet[] {
  return withoutPauses(editPartitionsInSlices(image, edit, only))
}

/** Like `editPartitions`, but yields before each document, so that the caller can let the event loop run. */
export function* editPartitionsInSlices(
  image: MetadataImage,
  edit: PartitionEdit,
  only?: readonly Uuid[],
): Generator<void, ChangeSet[]> {
  const sets: ChangeSet[] = []
  for (const topicId of only ?? image.partitionsDocuments.keys()) {
    const topic = image.topicsById.get(topicId)
    if (topic === undefined) continue
    for (const { first, revision, partitions } of image.partitionsDocuments.get(topicId) ?? []) {
      if (first >= topic.partitions.length) continue
      yield
      const next = partitions.map((partition) => edit(partition, topic))
      if (next.every((partition, i) => partition === partitions[i])) continue
      for (const [i, partition] of next.entries()) assertNext(image, partitions[i]!, partition)
      const key = partitionsKey(topicId, first)
      const puts = [{ key, value: encodePartitions(next) }]
      if (next.some((partition, i) => mayBypassReplica(image, partitions[i]!, partition)))
        puts.push({ key: UNCLEAN_ELECTION_KEY, value: encodeMarker() })
      sets.push({ ifRevision: [{ key, revision }], puts, deletes: [] })
    }
  }
  return sets
}

/**
 * Whether the change elects a leader that may lack committed records which another replica still has: the leader was no
 * candidate, or its log could not be compared with all others. Such a replica must be preserved, even if the partition
 * then moves away (`partition/storage/stray-rules.ts`). Its broker may be alive, and only lack the disk.
 */
function mayBypassReplica(image: MetadataImage, before: PartitionImage, { leader }: PartitionImage): boolean {
  if (leader === NO_LEADER || hasLeader(image, before)) return false
  if (before.isr.includes(leader) || before.elr?.includes(leader)) return false
  return !before.lastKnownElr?.includes(leader) || before.replicas.some((id) => !isAlive(image, id))
}

export function withoutPauses<Result>(slices: Iterator<void, Result>): Result {
  for (let slice = slices.next(); ; slice = slices.next()) if (slice.done) return slice.value
}

/**
 * Asserts that a change bumps the epochs. Otherwise brokers would ignore the change, and would accept stale requests
 * from a former leader.
 */
function assertNext({ brokers }: MetadataImage, before: PartitionImage, next: PartitionImage): void {
  if (next === before) return
  assert(next.index === before.index, 'A partition change must not alter the partition index')
  assert(next.partitionEpoch > before.partitionEpoch, 'Every partition change must bump the partition epoch')
  const isLeaderChanged = next.leader !== before.leader
  assert(
    next.leaderEpoch >= before.leaderEpoch + (isLeaderChanged ? 1 : 0),
    'A new leader must have a higher leader epoch',
  )
  const isOneGone = before.replicas.some((id) => !next.replicas.includes(id))
  assert(
    !isOneGone || next.leader === NO_LEADER || next.leaderEpoch > before.leaderEpoch,
    'Removing a replica must bump the leader epoch',
  )
  const areKnown = next.replicas.every((id) => brokers.has(id) || before.replicas.includes(id))
  assert(areKnown, 'New replicas must be on registered brokers')
}

/**
 * Collects the changes of one plan. Changes to the same partition are cumulative, because a request may list a
 * partition twice.
 */
export class PartitionChanges {
  readonly #image: MetadataImage
  readonly #changed = new Map<Uuid, Map<number, PartitionImage>>()

  constructor(image: MetadataImage) {
    this.#image = image
  }

  /** Returns the partition with the changes collected so far, or undefined if it does not exist. */
  get(topicId: Uuid, index: number): PartitionImage | undefined {
    return this.#changed.get(topicId)?.get(index) ?? partitionOf(this.#image, topicId, index)
  }

  set(topicId: Uuid, partition: PartitionImage): void {
    const ofTopic = this.#changed.get(topicId) ?? new Map<number, PartitionImage>()
    this.#changed.set(topicId, ofTopic.set(partition.index, partition))
  }

  sets(): ChangeSet[] {
    const edit: PartitionEdit = (partition, topic) => this.get(topic.id, partition.index) ?? partition
    return editPartitions(this.#image, edit, [...this.#changed.keys()])
  }
}

export interface TopicRules extends ElectionRules {
  /**
   * The value of `unclean.leader.election.enable`, which allows a replica that lacks acknowledged records to lead if no
   * other replica can.
   */
  readonly allowsUnclean: boolean
  /** The value of `write.caching`, with which a replica acknowledges records before it has fsynced them. */
  readonly cachesWrites: boolean
}

/** Returns a function that computes and caches the election rules of each topic in this image. */
export function electionRules(
  image: MetadataImage,
  config: BrokerConfig,
  eligible: (brokerId: number) => boolean = (id) => isEligible(image, id),
): (topic: Pick<TopicImage, 'id' | 'configs' | 'defaults'>) => TopicRules {
  const usesElr = (image.features.levels.get(ELR_FEATURE) ?? 0) >= 1
  const onStoppingHosts = brokersOnStoppingHosts(image)
  const impairments = [Demotions.of(image), LinkCuts.of(image)].filter((one) => one !== null)
  const known = new Map<Uuid, TopicRules>()
  return (topic) => {
    let rules = known.get(topic.id)
    if (rules === undefined) {
      const settings = new TopicConfig(config, topic.configs, topic.defaults)
      const minInSyncReplicas = settings.number('min.insync.replicas')
      rules = {
        isEligible: eligible,
        hasSession: (id) => image.sessions.has(id),
        cannotWrite: (id) => image.sessions.get(id)?.cannotWrite === true,
        isOnStoppingHost: (id) => onStoppingHosts.has(id),
        ...(impairments.length > 0 && {
          isPassedOver: (id, state) =>
            impairments.some((one) => one.isPassedOver(id, { topicId: topic.id, state, minInSyncReplicas })),
        }),
        minInSyncReplicas,
        allowsUnclean: settings.boolean('unclean.leader.election.enable'),
        cachesWrites: settings.boolean('write.caching'),
        usesElr,
      }
      known.set(topic.id, rules)
    }
    return rules
  }
}
