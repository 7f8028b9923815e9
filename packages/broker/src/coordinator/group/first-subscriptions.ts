/**
 * Records what each topic was when a group first subscribed to it, and derives the partitions that are new to the group.
 *
 * Invariant: a partition that did not exist when a group first subscribed to its topic has the offset 0 for that group
 * until the group stores one, provided that the group commits. A group that never commits gets no such offset, because
 * it would read the partition again after each rebalance.
 *
 * A record and the metadata image imply that offset. Growth therefore writes nothing, and no failover can miss it.
 * README.md says when a record is written and removed.
 */
import { getOrInsert } from '@ottla/base'
import { createdRevisionOf, type MetadataImage, type TopicImage, topicNameProblem, ZERO_UUID } from '@ottla/metadata'
import type { CoordinatorRecord } from '../runtime/state-machine.ts'
import type { Group } from './group.ts'
import { type GroupRecordOf, type GroupRecordValue, groupRecord, groupTombstone } from './group-records.ts'
import { type GroupOffsets, isSubscribed } from './offsets-of-groups.ts'

type FirstSubscription = GroupRecordValue<'firstSubscription'>

/** A client can name any number of patterns and missing topics. A group with this many records gets none for more. */
export const SUBSCRIPTIONS_MAX = 10_000
export const PATTERN_LENGTH_MAX = 4096
/** Distinguishes a pattern from a topic name. */
const PATTERN_PREFIX = '/'
/** The `partitionCount` of a topic whose offsets are gone. Without a record, the group's patterns would find it new. */
const FORGOTTEN = -1
const NONE: ReadonlyMap<string, FirstSubscription> = new Map()
const NO_TOPIC = { topicId: ZERO_UUID, partitionCount: 0, revision: -1, hadOffsets: false, isDeclared: false }

export interface Subscription {
  readonly topics: Iterable<string>
  /** The regular expressions that the coordinator evaluates, each with the topics that it is known to match. */
  readonly regexes?: Iterable<readonly [regex: string, topics: ReadonlySet<string>]>
  /** The topics and patterns that Ottla's client declares. It stores a start as soon as they have a partition. */
  readonly declared?: readonly string[]
}

export interface DescribedSubscription {
  readonly name: string
  readonly oldPartitionCount: number
  readonly isDeclared: boolean
}

/** What is left of a group's offsets after a step. */
export interface Expiry {
  /** The topics in which the step removes offsets. */
  readonly topics: ReadonlySet<string>
  /** Whether the group has no offsets afterwards. */
  readonly isBare: boolean
  /** Whether an unused offset with this timestamp would expire. */
  readonly expires: (timestampMs: number) => boolean
}

export class FirstSubscriptions {
  readonly #groups = new Map<string, Map<string, FirstSubscription>>()
  readonly #offsets: GroupOffsets
  readonly #image: () => MetadataImage

  constructor(offsets: GroupOffsets, image: () => MetadataImage) {
    this.#offsets = offsets
    this.#image = image
  }

  apply({ key: { group, name }, value }: GroupRecordOf<'firstSubscription'>): void {
    const all = getOrInsert(this.#groups, group, () => new Map<string, FirstSubscription>())
    if (value === null) all.delete(name)
    else all.set(name, value)
    if (all.size === 0) this.#groups.delete(group)
  }

  groupIds(): Iterable<string> {
    return this.#groups.keys()
  }

  /** The group's records, by topic name or pattern. */
  of(groupId: string): ReadonlyMap<string, FirstSubscription> {
    return this.#groups.get(groupId) ?? NONE
  }

  /** What Ottla's client needs to know. A topic that was forgotten and then recreated is omitted, like any other new one. */
  describe(groupId: string): DescribedSubscription[] {
    return [...this.of(groupId)].flatMap(([name, { isDeclared }]) => {
      const oldPartitionCount = this.#oldPartitionCount(groupId, name)
      return oldPartitionCount === null ? [] : { name, oldPartitionCount, isDeclared }
    })
  }

  /**
   * Returns the partitions that are new to the group, by topic, whether or not it has stored offsets there. Consumers
   * that assign partitions by hand do not subscribe, so none is new to their group.
   */
  newPartitions(group: Group, names: Iterable<string> = this.of(group.groupId).keys()): Map<string, number[]> {
    const found = new Map<string, number[]>()
    for (const name of hasSubscribed(group) ? names : []) {
      const oldCount = this.#oldPartitionCount(group.groupId, name) ?? FORGOTTEN
      const added = oldCount < 0 ? [] : (this.#image().topicsByName.get(name)?.partitions.slice(oldCount) ?? [])
      if (added.length > 0)
        found.set(
          name,
          added.map(({ index }) => index),
        )
    }
    return found.size === 0 || this.#commits(group.groupId) ? found : new Map()
  }

  /** Yields the records that the group lacks for this subscription. */
  *subscribe(groupId: string, subscription: Subscription, timestamp: number): Generator<CoordinatorRecord> {
    const { topicsByName, revision } = this.#image()
    const known = this.of(groupId)
    const declared = new Set(subscription.declared)
    const regexes = Array.from(subscription.regexes ?? [], ([regex, topics]) => ({
      name: PATTERN_PREFIX + regex,
      topics,
    }))
    const names = [...declared, ...regexes.flatMap(({ name, topics }) => [name, ...topics]), ...subscription.topics]
    // The group has subscribed to such a topic before it was created.
    const wasAwaited = (topic: TopicImage): boolean =>
      regexes.some(
        ({ name, topics }) =>
          topics.has(topic.name) && createdRevisionOf(topic) > (known.get(name)?.revision ?? Infinity),
      )
    let count = known.size
    for (const name of new Set(names)) {
      const first = known.get(name)
      const topic = topicsByName.get(name)
      const isDeclared = declared.has(name)
      if (first !== undefined && first.partitionCount !== FORGOTTEN) {
        if (isDeclared && !first.isDeclared) yield recordOf(groupId, name, { ...first, isDeclared })
      } else if (topic !== undefined || (isValid(name) && count++ < SUBSCRIPTIONS_MAX)) {
        const isOld = topic !== undefined && (first?.topicId === topic.id || !wasAwaited(topic))
        yield recordOf(groupId, name, { ...NO_TOPIC, ...(isOld && stateOf(topic)), revision, isDeclared, timestamp })
      }
    }
  }

  /** Yields the records that replace the group's offsets in deleted topics, as the proof that it commits. */
  *topicsDeleted(group: Group): Generator<CoordinatorRecord> {
    const { groupId } = group
    for (const [name, timestamp] of hasSubscribed(group) ? this.#offsets.lastCommitsInDeletedTopics(groupId) : []) {
      const first = this.of(groupId).get(name)
      // The removal of many offsets takes several steps.
      if (first?.hadOffsets && first.timestamp >= timestamp) continue
      yield recordOf(groupId, name, {
        ...NO_TOPIC,
        hadOffsets: true,
        isDeclared: first?.isDeclared ?? false,
        timestamp,
      })
    }
  }

  /** Returns the names whose records expire: with an offset of their topic, or else as an offset would. */
  expired(group: Group, { topics, isBare, expires }: Expiry): Set<string> {
    const committed = this.#offsets.committedBy(group.groupId)
    const names = new Set<string>()
    for (const [name, { timestamp }] of this.of(group.groupId)) {
      // The patterns of a classic group's members are not known, so they last as long as anything else of the group.
      const isInUse = isPattern(name) ? !isBare || !group.isEmpty() : committed?.has(name) || isSubscribed(group, name)
      if (topics.has(name) || (!isInUse && expires(timestamp))) names.add(name)
    }
    return names
  }

  /** Whether a group without members and offsets must stay, because it is waiting for a topic to be created. */
  awaitsTopics(groupId: string, expired: ReadonlySet<string>): boolean {
    const all = this.of(groupId).entries()
    return all.some(([name, { hadOffsets, isDeclared }]) => (hadOffsets || isDeclared) && !expired.has(name))
  }

  /** Yields the records after which the group is as if it had never subscribed to these topics or patterns. */
  *forget(groupId: string, names: Iterable<string>): Generator<CoordinatorRecord> {
    const known = this.of(groupId)
    let hasPatterns: boolean | undefined
    for (const name of names) {
      const first = known.get(name)
      if (first === undefined) continue
      const topic = this.#image().topicsByName.get(name)
      hasPatterns ??= known.keys().some(isPattern)
      if (topic === undefined || !hasPatterns) yield groupTombstone('firstSubscription', { group: groupId, name })
      else if (first.partitionCount !== FORGOTTEN)
        yield recordOf(groupId, name, {
          ...NO_TOPIC,
          topicId: topic.id,
          partitionCount: FORGOTTEN,
          timestamp: first.timestamp,
        })
    }
  }

  /** Yields the record after which none of the topic's present partitions is new to the group. */
  *renew(groupId: string, topic: TopicImage): Generator<CoordinatorRecord> {
    const first = this.of(groupId).get(topic.name)
    if (first !== undefined) yield recordOf(groupId, topic.name, { ...first, ...stateOf(topic) })
  }

  /** Yields one tombstone for each record of the group. */
  *tombstones(groupId: string): Generator<CoordinatorRecord> {
    for (const name of this.of(groupId).keys()) yield groupTombstone('firstSubscription', { group: groupId, name })
  }

  /** Returns how many of the topic's present partitions existed at the first subscription, or null without a record. */
  #oldPartitionCount(groupId: string, name: string): number | null {
    const first = this.of(groupId).get(name)
    if (first === undefined) return null
    if (first.topicId === this.#image().topicsByName.get(name)?.id) return first.partitionCount
    return first.partitionCount === FORGOTTEN ? null : 0
  }

  /** A negative offset is no progress: Ottla's client stores the start of a consumer that may never commit in one. */
  #commits(groupId: string): boolean {
    const topics = this.#offsets.committedBy(groupId)?.values()
    if (topics?.some((partitions) => partitions.values().some(({ offset }) => offset >= 0))) return true
    return this.of(groupId)
      .values()
      .some(({ hadOffsets }) => hadOffsets)
  }
}

/** Whether the group has, or last had, members that subscribe to topics and commit offsets. */
export function hasSubscribed({ protocolType, kind }: Group): boolean {
  return protocolType === 'consumer' || kind === 'streams'
}

export function isPattern(name: string): boolean {
  return name.startsWith(PATTERN_PREFIX)
}

function isValid(name: string): boolean {
  return isPattern(name) ? name.length <= PATTERN_LENGTH_MAX : topicNameProblem(name) === null
}

function stateOf({ id, partitions }: TopicImage): Partial<FirstSubscription> {
  return { topicId: id, partitionCount: partitions.length }
}

function recordOf(group: string, name: string, value: FirstSubscription): CoordinatorRecord {
  return groupRecord('firstSubscription', { group, name }, value)
}
