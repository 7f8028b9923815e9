/**
 * The "uniform" assignor. It distributes the partitions as evenly as the subscriptions allow, and moves as few
 * partitions as possible.
 *
 * Topics with the same subscribers form a class. First, members retain the partitions that they are allowed to keep.
 * Then each unassigned partition goes to its least loaded subscriber. Then, class by class, the most loaded member that
 * owns a partition of the class transfers a partition to the least loaded member, until their loads differ by at most
 * one.
 *
 * If all members subscribe to the same topics, there is one class, and the result is optimal in both respects. With
 * several classes, balancing one class may unbalance another, so the last step is repeated, at most ROUNDS_MAX times.
 * The running time grows with the number of partitions plus the number of members of each class.
 */

import { assert } from '@ottla/base'
import type { Uuid } from '@ottla/metadata'
import type { AssignorInput } from './assignors.ts'
import { addTo, type TopicPartitions } from './topic-partitions.ts'

/**
 * The maximum number of balancing rounds. Each roughly halves the imbalance. Only overlapping subscriptions need more
 * than one.
 */
const ROUNDS_MAX = 16
const UNASSIGNED = -1

/** Members and partitions are represented as indexes here. The partitions of a topic have consecutive indexes. */
interface Topic {
  readonly id: Uuid
  readonly first: number
  readonly count: number
}

interface TopicClass {
  readonly subscribers: readonly number[]
  readonly topics: Topic[]
}

export function assignUniformly(input: AssignorInput): Map<string, TopicPartitions> {
  const distribution = new Distribution(input)
  distribution.keep()
  distribution.assignOrphans()
  distribution.balance()
  return distribution.result()
}

class Distribution {
  readonly #input: AssignorInput
  readonly #memberIds: readonly string[]
  readonly #topics: ReadonlyMap<Uuid, Topic>
  readonly #classes: readonly TopicClass[]
  readonly #owners: Int32Array
  readonly #loads: Int32Array
  /** For each member, 1 if its partitions differ from the previous assignment. */
  readonly #changed: Uint8Array

  constructor(input: AssignorInput) {
    this.#input = input
    this.#memberIds = [...input.members.keys()]
    this.#topics = topicsOf(input)
    this.#classes = classesOf(input, this.#topics)
    this.#owners = new Int32Array([...this.#topics.values()].reduce((sum, { count }) => sum + count, 0)).fill(
      UNASSIGNED,
    )
    this.#loads = new Int32Array(this.#memberIds.length)
    this.#changed = new Uint8Array(this.#memberIds.length)
  }

  keep(): void {
    const topicSets = new Map<readonly Uuid[], ReadonlySet<Uuid>>()
    let member = 0
    for (const { topicIds, assigned } of this.#input.members.values()) {
      const subscribed = topicSets.get(topicIds) ?? new Set(topicIds)
      topicSets.set(topicIds, subscribed)
      for (const [topicId, partitions] of assigned) {
        const topic = subscribed.has(topicId) ? this.#topics.get(topicId) : undefined
        for (const partition of partitions) if (!this.#keepOne(member, topic, partition)) this.#changed[member] = 1
      }
      member++
    }
  }

  assignOrphans(): void {
    for (const { subscribers, topics } of this.#classes) {
      let levels: LoadLevels | null = null
      for (const { first, count } of topics) {
        for (let partition = first; partition < first + count; partition++) {
          if (this.#owners[partition] !== UNASSIGNED) continue
          levels ??= new LoadLevels(subscribers, this.#loads)
          this.#give(partition, levels.fillLeast())
        }
      }
    }
  }

  balance(): void {
    const shared = this.#classes.filter(({ subscribers }) => subscribers.length > 1)
    for (let round = 0; round < ROUNDS_MAX; round++) {
      let moves = 0
      for (const each of shared) moves += this.#balanceClass(each)
      // If all topics have the same subscribers, there is only one class, and one round balances it.
      if (moves === 0 || this.#classes.length === 1) return
    }
  }

  result(): Map<string, TopicPartitions> {
    const drawn = Array.from(this.#changed, (changed) => (changed === 1 ? new Map<Uuid, Set<number>>() : null))
    for (const { id, first, count } of this.#topics.values()) {
      for (let partition = 0; partition < count; partition++) {
        const own = drawn[this.#owners[first + partition]!]
        if (own) addTo(own, id, partition)
      }
    }
    const result = new Map<string, TopicPartitions>()
    let member = 0
    for (const [id, { assigned }] of this.#input.members) result.set(id, drawn[member++] ?? assigned)
    return result
  }

  /**
   * Returns false if the member cannot retain the partition: the partition no longer exists, the member does not
   * subscribe to its topic, or another member owns it.
   */
  #keepOne(member: number, topic: Topic | undefined, partition: number): boolean {
    if (topic === undefined || partition >= topic.count) return false
    if (this.#owners[topic.first + partition] !== UNASSIGNED) return false
    this.#owners[topic.first + partition] = member
    this.#loads[member]!++
    return true
  }

  #give(partition: number, member: number): void {
    this.#owners[partition] = member
    this.#loads[member]!++
    this.#changed[member] = 1
  }

  #balanceClass({ subscribers, topics }: TopicClass): number {
    const levels = new LoadLevels(subscribers, this.#loads)
    if (levels.spread() <= 1) return 0
    const held = new HeldPartitions(topics, this.#owners, this.#memberIds.length)
    let moves = 0
    for (;;) {
      const giver = levels.mostWith((member) => held.countOf(member) > 0)
      if (giver === null || levels.spread() <= 1) return moves
      const partition = held.takeLast(giver)
      levels.takeFromMost()
      this.#loads[giver]!--
      this.#changed[giver] = 1
      this.#give(partition, levels.fillLeast())
      moves++
    }
  }
}

/**
 * The partitions of a class by owner, in ascending order. Each member has a contiguous range of one array, and
 * partitions are taken from the end of that range.
 */
class HeldPartitions {
  readonly #partitions: Int32Array
  readonly #firsts: Int32Array
  readonly #ends: Int32Array

  constructor(topics: readonly Topic[], owners: Int32Array, memberCount: number) {
    const counts = new Int32Array(memberCount)
    for (const { first, count } of topics) {
      for (let partition = first; partition < first + count; partition++) counts[owners[partition]!]!++
    }
    this.#firsts = new Int32Array(memberCount)
    for (let member = 1; member < memberCount; member++) {
      this.#firsts[member] = this.#firsts[member - 1]! + counts[member - 1]!
    }
    this.#ends = this.#firsts.slice()
    this.#partitions = new Int32Array(topics.reduce((sum, { count }) => sum + count, 0))
    for (const { first, count } of topics) {
      for (let partition = first; partition < first + count; partition++) {
        this.#partitions[this.#ends[owners[partition]!]!++] = partition
      }
    }
  }

  countOf(member: number): number {
    return this.#ends[member]! - this.#firsts[member]!
  }

  takeLast(member: number): number {
    return this.#partitions[--this.#ends[member]!]!
  }
}

function topicsOf({ members, partitionCount }: AssignorInput): Map<Uuid, Topic> {
  const topics = new Map<Uuid, Topic>()
  let first = 0
  for (const topicIds of new Set(Array.from(members.values(), (member) => member.topicIds))) {
    for (const id of topicIds) {
      if (topics.has(id)) continue
      const count = partitionCount(id)
      topics.set(id, { id, first, count })
      first += count
    }
  }
  return topics
}

/**
 * Classes with the most partitions per subscriber come first. On a tie, the class with fewer subscribers comes first.
 */
function classesOf({ members }: AssignorInput, topics: ReadonlyMap<Uuid, Topic>): TopicClass[] {
  const alike = membersBySubscription(members)
  const subscriptionsOf = new Map<Uuid, number[]>(Array.from(topics.keys(), (id) => [id, []]))
  for (const [index, topicIds] of [...alike.keys()].entries()) {
    for (const id of topicIds) subscriptionsOf.get(id)!.push(index)
  }
  const subscribers = [...alike.values()]
  const classes = new Map<string, TopicClass>()
  for (const [id, subscriptions] of subscriptionsOf) {
    const key = subscriptions.join()
    const known = classes.get(key)
    const added = known ?? { subscribers: subscriptions.flatMap((index) => subscribers[index]!), topics: [] }
    if (known === undefined) classes.set(key, added)
    added.topics.push(topics.get(id)!)
  }
  return [...classes.values()].sort((left, right) => shareOf(right) - shareOf(left) || sizeOf(left) - sizeOf(right))
}

function membersBySubscription(members: AssignorInput['members']): Map<readonly Uuid[], number[]> {
  const alike = new Map<readonly Uuid[], number[]>()
  let member = 0
  for (const { topicIds } of members.values()) {
    const others = alike.get(topicIds)
    if (others === undefined) alike.set(topicIds, [member])
    else others.push(member)
    member++
  }
  return alike
}

function shareOf({ topics, subscribers }: TopicClass): number {
  return topics.reduce((sum, { count }) => sum + count, 0) / subscribers.length
}

function sizeOf({ subscribers }: TopicClass): number {
  return subscribers.length
}

/**
 * A bucket of members with the same load. Members are removed from both ends, so that they are selected round robin.
 */
interface Level {
  readonly members: number[]
  head: number
}

/**
 * Orders members by load, in buckets. Finding the least or the most loaded member, and changing its load by one, takes
 * constant time. The loads themselves belong to the caller.
 */
class LoadLevels {
  readonly #levels = new Map<number, Level>()
  #least: number
  #most: number
  #count: number

  constructor(members: readonly number[], loads: Int32Array) {
    assert(members.length > 0, 'The member list must not be empty')
    this.#least = Number.MAX_SAFE_INTEGER
    this.#most = 0
    this.#count = members.length
    for (const member of members) {
      const load = loads[member]!
      this.#put(load, member)
      this.#least = Math.min(this.#least, load)
      this.#most = Math.max(this.#most, load)
    }
  }

  /** The difference between the largest and the smallest load. */
  spread(): number {
    if (this.#count === 0) return 0
    this.#skipEmptyLevels()
    return this.#most - this.#least
  }

  /** Returns one of the least loaded members and raises its load by one. */
  fillLeast(): number {
    this.#skipEmptyLevels()
    const level = this.#levels.get(this.#least)!
    const member = level.members[level.head++]!
    this.#put(this.#least + 1, member)
    this.#most = Math.max(this.#most, this.#least + 1)
    return member
  }

  /**
   * Returns one of the most loaded members for which `canGive` is true. Members with a higher load are dropped from
   * further consideration.
   */
  mostWith(canGive: (member: number) => boolean): number | null {
    while (this.#count > 0) {
      this.#skipEmptyLevels()
      const { members } = this.#levels.get(this.#most)!
      if (canGive(members.at(-1)!)) return members.at(-1)!
      members.pop()
      this.#count--
    }
    return null
  }

  /** Decrements the load of the member that `mostWith` returned. */
  takeFromMost(): void {
    const member = this.#levels.get(this.#most)!.members.pop()!
    this.#put(this.#most - 1, member)
    this.#least = Math.min(this.#least, this.#most - 1)
  }

  #put(load: number, member: number): void {
    const level = this.#levels.get(load)
    if (level === undefined) this.#levels.set(load, { members: [member], head: 0 })
    else level.members.push(member)
  }

  /** Moves the minimum and maximum load past levels that have no members. */
  #skipEmptyLevels(): void {
    while (this.#isEmpty(this.#least)) this.#least++
    while (this.#isEmpty(this.#most)) this.#most--
  }

  #isEmpty(load: number): boolean {
    const level = this.#levels.get(load)
    return level === undefined || level.head === level.members.length
  }
}
