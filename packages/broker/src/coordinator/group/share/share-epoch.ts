/**
 * Computes a share group's next epoch. Decides whether to bump the epoch, computes the target assignment, and finds the
 * partitions whose state the share coordinator must initialize first.
 */
import { createdRevisionOf, type MetadataImage, type Uuid } from '@ottla/metadata'
import { type CoordinatorRecord, type PendingResponse, respond } from '../../runtime/state-machine.ts'
import { assignShares } from '../assignors/simple.ts'
import { addTo, areSame, type TopicPartitions, toList, union, without } from '../assignors/topic-partitions.ts'
import { metadataHashOf } from '../consumer/metadata-hash.ts'
import { groupRecord } from '../group-records.ts'
import type { ShareContext } from './share-group-context.ts'
import type { ShareGroupState } from './share-group-state.ts'
import type { ShareMember } from './share-member.ts'
import { storedPartitionsRecord } from './stored-partitions.ts'

export function epochRecord(context: ShareContext, epoch: number, metadataHash: bigint): CoordinatorRecord {
  const value = { epoch, metadataHash, createdRevision: groupRevision(context) }
  return groupRecord('shareGroupMetadata', { groupId: context.groupId }, value)
}

/**
 * Returns the metadata revision at which the group was created. A group written by an earlier release has no such
 * revision, and is treated as if it were created at its next epoch.
 */
function groupRevision({ state, environment }: ShareContext): number {
  return state.createdRevision < 0 ? environment.image().revision : state.createdRevision
}

export function targetEpochRecord(groupId: string, assignmentEpoch: number): CoordinatorRecord {
  return groupRecord('shareGroupTargetAssignmentMetadata', { groupId }, { assignmentEpoch })
}

/**
 * The outcome of a heartbeat: the group epoch, the target assignment, and the states that the share coordinator must
 * initialize.
 */
export class NextEpoch {
  readonly records: CoordinatorRecord[] = []
  /** The callbacks that start share-partition state initialization once the records are committed. */
  readonly responses: PendingResponse[] = []
  /** Whether some partitions are not assigned yet because their state is not initialized. */
  readonly isWaiting: boolean
  /** Whether the topics differ from those of the last epoch. */
  readonly hasOtherTopics: boolean = false
  readonly #targets = new Map<string, TopicPartitions>()
  readonly #context: ShareContext
  #assignmentEpoch: number

  constructor(context: ShareContext, member: ShareMember, haveTopicsChanged: boolean) {
    const { state, soft, environment } = context
    this.#context = context
    this.#assignmentEpoch = state.assignmentEpoch
    const needsTarget = state.groupEpoch > state.assignmentEpoch
    if (!haveTopicsChanged && !soft.isStale && !needsTarget) {
      this.isWaiting = soft.change !== null
      return
    }
    const image = environment.image()
    const members = new Map(state.members).set(member.memberId, member)
    const names = new Set(members.values().flatMap(({ topicNames }) => topicNames))
    const missing = soft.change === null ? missingStates(state, names, image) : new Map<Uuid, Set<number>>()
    const hash = metadataHashOf(names, image)
    this.hasOtherTopics = hash !== state.metadataHash
    const hasChanged = haveTopicsChanged || missing.size > 0 || this.hasOtherTopics
    const isRaised = hasChanged || (!needsTarget && !coversStates(state, names, image))
    const epoch = state.groupEpoch + (isRaised ? 1 : 0)
    if (isRaised) this.records.push(epochRecord(context, epoch, hash))
    if (missing.size > 0) this.#initialize(missing, epoch)
    if (epoch > state.assignmentEpoch) this.#assign(members, epoch)
    // Clear the stale flag here only if the epoch is not bumped. Otherwise it is cleared when the new epoch's record is
    // applied.
    if (!isRaised && soft.change === null) soft.isStale = false
    this.isWaiting = missing.size > 0 || soft.change !== null
  }

  /** Returns the member with its target assignment, or the same member if it already has that assignment. */
  moved(member: ShareMember): ShareMember {
    const epoch = this.#assignmentEpoch
    if (member.epoch === epoch) return member
    const assigned = this.#targets.get(member.memberId) ?? this.#context.state.targetOf(member.memberId)
    return { ...member, epoch, previousEpoch: member.epoch, assigned }
  }

  #initialize(partitions: TopicPartitions, stateEpoch: number): void {
    const { state, soft, groupId, environment, initialize } = this.#context
    const { initializing, initialized, deleting } = state.stored
    const younger = createdAfterGroup(this.#context, partitions)
    const stored = {
      initializing: union(initializing, partitions),
      younger: union(state.stored.younger, younger),
      initialized,
      deleting: deleting.difference(new Set(partitions.keys())),
    }
    this.records.push(storedPartitionsRecord(groupId, stored, environment.image()))
    const change = {}
    soft.change = change
    const resolve = (): void => initialize({ groupId, change, stateEpoch, partitions, younger })
    const reject = (): void => {
      if (soft.change === change) soft.change = null
      soft.isStale = true
    }
    this.responses.push(respond({ resolve, reject }, null))
  }

  #assign(members: ReadonlyMap<string, ShareMember>, epoch: number): void {
    const { state, groupId, environment } = this.#context
    const { topicsByName } = environment.image()
    const idsByNames = new Map<string, Uuid[]>()
    const idsOf = (names: readonly string[]): readonly Uuid[] => {
      const key = JSON.stringify(names)
      const ids = idsByNames.get(key) ?? names.flatMap((name) => topicsByName.get(name)?.id ?? []).sort()
      idsByNames.set(key, ids)
      return ids
    }
    const sharing = Array.from(members, ([id, { topicNames }]) => {
      return [id, { topicIds: idsOf(topicNames), assigned: state.targetOf(id) }] as const
    })
    const partitionsOf = (topicId: Uuid) => state.stored.initialized.get(topicId) ?? []
    for (const [memberId, target] of assignShares({ members: new Map(sharing), partitionsOf })) {
      this.#targets.set(memberId, target)
      if (state.targets.has(memberId) && areSame(target, state.targetOf(memberId))) continue
      const value = { topicPartitions: toList(target) }
      this.records.push(groupRecord('shareGroupTargetAssignmentMember', { groupId, memberId }, value))
    }
    this.#assignmentEpoch = epoch
    this.records.push(targetEpochRecord(groupId, epoch))
  }
}

/** The partitions of the topics whose state is not initialized yet. */
function missingStates(state: ShareGroupState, names: Iterable<string>, image: MetadataImage): TopicPartitions {
  const all = [...names].flatMap((name) => {
    const topic = image.topicsByName.get(name)
    return topic === undefined ? [] : [[topic.id, new Set(topic.partitions.keys())] as const]
  })
  return without(new Map(all), state.stored.initialized)
}

/**
 * Returns the partitions that were created after the group: partitions of newer topics, and partitions added to a topic
 * that the group already consumes. They need special handling because, with the default
 * `share.auto.offset.reset=latest`, the group would miss records produced before the partition leader initializes the
 * group's start offset.
 */
function createdAfterGroup(context: ShareContext, partitions: TopicPartitions): TopicPartitions {
  const { stored } = context.state
  const known = union(stored.initializing, stored.initialized)
  const younger = new Map<Uuid, Set<number>>()
  for (const [topicId, indexes] of partitions) {
    const isNewTopic = createdRevisionOf(context.environment.image().topicsById.get(topicId)!) > groupRevision(context)
    for (const index of indexes) {
      const isAdded = known.get(topicId)?.has(index) === false || stored.younger.get(topicId)?.has(index) === true
      if (isNewTopic || isAdded) addTo(younger, topicId, index)
    }
  }
  return younger
}

/** Whether every initialized partition is in some member's target assignment. */
function coversStates(state: ShareGroupState, names: Iterable<string>, image: MetadataImage): boolean {
  const assigned = new Map<Uuid, Set<number>>()
  for (const target of state.targets.values()) {
    for (const [topicId, partitions] of target) for (const index of partitions) addTo(assigned, topicId, index)
  }
  const topicIds = new Set([...names].flatMap((name) => image.topicsByName.get(name)?.id ?? []))
  return without(state.stored.initialized, assigned)
    .keys()
    .every((topicId) => !topicIds.has(topicId))
}
