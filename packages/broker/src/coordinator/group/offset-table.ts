/**
 * Committed offsets by group, topic and partition. To save memory, a topic name is stored once for all groups, and a
 * topic id once for all partitions of a group. The callers decide when an offset is added or removed.
 */
import { assert } from '@ottla/base'
import type { Uuid } from '@ottla/metadata'

export interface CommittedOffset {
  readonly offset: number
  /** The leader epoch of the committed offset, or -1 if the client did not send it. */
  readonly leaderEpoch: number
  readonly metadata: string
  readonly commitTimestampMs: number
  /** The expiry time of a commit that has its own retention time; otherwise -1. */
  readonly expireTimestampMs: number
  /** The topic id, or ZERO_UUID if the client identified the topic by name. */
  readonly topicId: Uuid
  /** A sequence number that increases with each commit in the log. It determines which of two commits is later. */
  readonly sequence: number
}

export type TopicOffsets = ReadonlyMap<number, CommittedOffset>

interface NamedTopic {
  readonly name: string
  groupCount: number
}

export class OffsetTable {
  readonly #groups = new Map<string, Map<string, Map<number, CommittedOffset>>>()
  readonly #topics = new Map<string, NamedTopic>()
  #count = 0

  get count(): number {
    return this.#count
  }

  /** Whether any group has offsets for the topic. */
  hasTopic(name: string): boolean {
    return this.#topics.has(name)
  }

  groupIds(): Iterable<string> {
    return this.#groups.keys()
  }

  topicsOf(groupId: string): ReadonlyMap<string, TopicOffsets> | undefined {
    return this.#groups.get(groupId)
  }

  get(groupId: string, topic: string, partition: number): CommittedOffset | undefined {
    return this.#groups.get(groupId)?.get(topic)?.get(partition)
  }

  set(groupId: string, topic: string, partition: number, committed: CommittedOffset): void {
    const partitions = this.#partitionsOf(groupId, topic)
    const [any] = partitions.values()
    const topicId = any?.topicId === committed.topicId ? any.topicId : committed.topicId
    const before = partitions.size
    partitions.set(partition, { ...committed, topicId })
    this.#count += partitions.size - before
  }

  remove(groupId: string, topic: string, partition: number): void {
    const topics = this.#groups.get(groupId)
    const partitions = topics?.get(topic)
    if (!topics || !partitions?.delete(partition)) return
    this.#count--
    if (partitions.size > 0) return
    topics.delete(topic)
    this.#release(topic)
    if (topics.size === 0) this.#groups.delete(groupId)
  }

  #partitionsOf(groupId: string, topic: string): Map<number, CommittedOffset> {
    const topics = this.#groups.get(groupId) ?? new Map<string, Map<number, CommittedOffset>>()
    this.#groups.set(groupId, topics)
    const known = topics.get(topic)
    if (known) return known
    const partitions = new Map<number, CommittedOffset>()
    topics.set(this.#share(topic), partitions)
    return partitions
  }

  #share(name: string): string {
    const known = this.#topics.get(name) ?? { name, groupCount: 0 }
    known.groupCount++
    this.#topics.set(known.name, known)
    return known.name
  }

  #release(name: string): void {
    const known = this.#topics.get(name)
    assert(known !== undefined, `Missing reference count for topic "${name}"`)
    if (--known.groupCount === 0) this.#topics.delete(name)
  }
}
