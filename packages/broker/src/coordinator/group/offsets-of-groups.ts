/**
 * The offsets of all groups in one state machine: committed and pending transactional offsets, and the records that
 * change them. This file does not decide who may commit, or which groups exist.
 *
 * The offsets of a transaction are held separately, by producer id, until the transaction marker arrives. If a
 * partition has both a transactional and a non-transactional commit, the later record in the log wins, regardless of
 * when the marker arrives. A log therefore yields the same state before and after compaction.
 */

import { assert } from '@ottla/base'
import { type DeletionTime, deletionMsOf } from '@ottla/base/time'
import { type MetadataImage, type Uuid, ZERO_UUID } from '@ottla/metadata'
import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import type { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import type { TxnOffsetCommit } from '@ottla/protocol/apis/28-txn-offset-commit.ts'
import type { EventPartition } from '../runtime/events.ts'
import type { CoordinatorRecord, RecordOrigin, TransactionEnd } from '../runtime/state-machine.ts'
import { Uncommitted } from '../runtime/uncommitted-changes.ts'
import type { CommitCheck, CommittedTopic, Group, OffsetAging } from './group.ts'
import { type GroupRecordOf, groupRecord, groupTombstone } from './group-records.ts'
import { type CommittedOffset, OffsetTable, type TopicOffsets } from './offset-table.ts'

/** The topics of a commit, in the form that OffsetCommit and TxnOffsetCommit share. */
export type CommitTopics = RequestOf<typeof TxnOffsetCommit>['topics']
export type CommitReply = ResponseInputOf<typeof OffsetCommit>
type CommitPartition = CommitTopics[number]['partitions'][number]

export type FetchTopics = NonNullable<RequestOf<typeof OffsetFetch>['groups'][number]['topics']>
export type FetchedTopics = NonNullable<ResponseInputOf<typeof OffsetFetch>['groups']>[number]['topics']
type FetchedPartition = FetchedTopics[number]['partitions'][number]

export interface Commit {
  readonly groupId: string
  readonly topics: CommitTopics
  /** The retention time of these offsets, or -1 to use the broker's retention time. */
  readonly retentionTimeMs: number
  /**
   * The maximum length of offset metadata. It is measured in UTF-16 code units, although the setting's name says bytes.
   */
  readonly metadataLengthMax: number
  /** Identifies the partitions that the member may not commit. */
  readonly check?: Pick<CommitCheck, 'partitionError'>
}

interface OpenTransaction {
  readonly offsets: OffsetTable
  /** The groups that have offsets in the transaction, including groups whose offsets have since been deleted. */
  readonly groupIds: Set<string>
}

/** The earlier values of offsets that uncommitted records have changed, by topic and partition. */
type OffsetsBefore = Map<string, Map<number, CommittedOffset | undefined>>

/** Specifies which version of a group's offsets a read returns. */
export interface OffsetsReading {
  /** The last committed values of offsets that uncommitted records have changed, or null to read the current values. */
  readonly before: OffsetsBefore | null
  readonly requiredHighWatermark: number
}

export interface FetchMode {
  readonly requireStable: boolean
  readonly reading: OffsetsReading
}

export interface RetentionTime extends DeletionTime {
  readonly retentionMs: number
}

const NO_PRODUCER = -1
/** Caps the expiry time for clients that request unlimited retention, so that the sum remains a safe integer. */
const LATEST_MS = Number.MAX_SAFE_INTEGER

export class GroupOffsets {
  readonly #committed = new OffsetTable()
  /** The open transactions and their pending offsets, keyed by producer id. */
  readonly #pending = new Map<number, OpenTransaction>()
  /** For each group id, the producer ids of the open transactions that contain offsets of the group. */
  readonly #openTransactions = new Map<string, Set<number>>()
  #sequence = 0
  /**
   * The deleted topics whose offsets have not all been removed yet, by name. Reads already omit those offsets. The
   * value is a commit sequence number: offsets with that number or a higher one belong to a newer topic of the same
   * name.
   */
  readonly #deletedTopics = new Map<string, number>()
  /** While the log is being loaded: the name of each topic id, and the sequence number that follows its last commit. */
  #loadedTopics: Map<Uuid, { readonly name: string; readonly sequence: number }> | null = new Map()
  /** The previous values of offsets whose records are not committed yet, keyed by group id. */
  readonly #uncommitted = new Uncommitted<OffsetsBefore>()
  readonly uncommitted: Pick<Uncommitted<OffsetsBefore>, 'committed' | 'takeOver'> = this.#uncommitted

  /** The number of committed offsets. */
  get count(): number {
    return this.#committed.count
  }

  /** The group's committed offsets, by topic and partition. */
  committedBy(groupId: string): ReadonlyMap<string, TopicOffsets> | undefined {
    return this.#committed.topicsOf(groupId)
  }

  /** The groups that have offsets, either committed or in an open transaction. */
  groupIds(): string[] {
    return [...new Set([...this.#committed.groupIds(), ...this.#openTransactions.keys()])]
  }

  /** Marks the topic's present offsets for removal. */
  topicDeleted(name: string): void {
    this.#deletedTopics.set(name, this.#sequence)
  }

  /**
   * Called when the log has been loaded. Marks the offsets of the topics that were deleted while no coordinator was
   * running, or whose removal was interrupted. An offset without a topic id proves no deletion.
   */
  loaded({ topicsById, topicsByName }: Pick<MetadataImage, 'topicsById' | 'topicsByName'>): void {
    for (const [id, { name, sequence }] of this.#loadedTopics ?? []) {
      if (id === ZERO_UUID || topicsById.has(id) || !this.hasTopic(name)) continue
      const end = topicsByName.has(name) ? sequence : this.#sequence
      this.#deletedTopics.set(name, Math.max(end, this.#deletedTopics.get(name) ?? 0))
    }
    this.#loadedTopics = null
  }

  /** Whether offsets of a deleted topic with this name are still being removed. */
  isRemoving(name: string): boolean {
    return this.#deletedTopics.has(name)
  }

  /** Yields each deleted topic whose offsets are still being removed, with the time of the group's last commit there. */
  *lastCommitsInDeletedTopics(groupId: string): Generator<[topic: string, timestampMs: number]> {
    for (const [topic, partitions] of this.#committed.topicsOf(groupId) ?? []) {
      if (!this.#deletedTopics.has(topic)) continue
      const commits = partitions.values().filter((one) => one.offset >= 0 && this.#isMarked(one, topic))
      const lastMs = commits.reduce((max, one) => Math.max(max, one.commitTimestampMs), Number.NEGATIVE_INFINITY)
      if (Number.isFinite(lastMs)) yield [topic, lastMs]
    }
  }

  /** Called when `tombstonesOfTopics` yields nothing for any group. */
  forgetDeletedTopics(): void {
    this.#deletedTopics.clear()
  }

  /** Whether any group has offsets for the topic, either committed or in an open transaction. */
  hasTopic(name: string): boolean {
    return this.#committed.hasTopic(name) || this.#pending.values().some(({ offsets }) => offsets.hasTopic(name))
  }

  /**
   * Determines how to read the group's offsets. A consumer sets `requireStable` when it takes over a partition; it then
   * receives the latest values, and the response waits until their records are committed. Otherwise the response
   * contains the values whose records are already committed.
   */
  reading(groupId: string, requireStable: boolean): OffsetsReading {
    if (requireStable) return { before: null, requiredHighWatermark: this.#uncommitted.endOf(groupId) }
    const reading = this.#uncommitted.read(groupId)
    return reading.before === null ? reading : { before: reading.before, requiredHighWatermark: 0 }
  }

  /** Makes the readers of the latest offsets wait for a record that changes none of the committed ones. */
  awaitRecord(groupId: string, endOffset: number): void {
    this.#uncommitted.changing(groupId, endOffset, () => new Map())
  }

  apply({ key, value }: GroupRecordOf<'offsetCommit'>, { producerId, endOffset }: RecordOrigin): void {
    const { group, topic, partition } = key
    if (value === null || producerId === NO_PRODUCER) this.#changing(group, [topic, partition], endOffset)
    else this.awaitRecord(group, endOffset)
    if (value === null) {
      this.#committed.remove(group, topic, partition)
      for (const pending of this.#pendingOf(group)) pending.remove(group, topic, partition)
      return
    }
    const table = producerId === NO_PRODUCER ? this.#committed : this.#pendingBy(producerId, group)
    table.set(group, topic, partition, {
      offset: value.offset,
      leaderEpoch: value.leaderEpoch,
      metadata: value.metadata,
      topicId: value.topicId,
      commitTimestampMs: value.commitTimestamp,
      expireTimestampMs: value.expireTimestamp,
      sequence: this.#sequence++,
    })
    this.#loadedTopics?.set(value.topicId, { name: topic, sequence: this.#sequence })
  }

  endTransaction({ producerId, outcome, endOffset }: TransactionEnd): void {
    const pending = this.#pending.get(producerId)
    if (pending === undefined) return
    this.#pending.delete(producerId)
    for (const groupId of pending.groupIds) {
      const producerIds = this.#openTransactions.get(groupId)
      assert(producerIds?.delete(producerId) === true, `Open transaction not found for group "${groupId}"`)
      if (producerIds.size === 0) this.#openTransactions.delete(groupId)
    }
    if (outcome === 'commit') this.#materialize(pending.offsets, endOffset)
  }

  /**
   * Returns the records and the response for an offset commit. The response lists all partitions, but no record is
   * written for a partition with an error.
   */
  commit(commit: Commit, nowMs: number): { records: CoordinatorRecord[]; reply: CommitReply } {
    const errorOf = (topic: CommittedTopic, { partitionIndex, committedMetadata }: CommitPartition): ErrorName => {
      const error = commit.check?.partitionError?.(topic, partitionIndex) ?? null
      if (error !== null) return error
      return (committedMetadata?.length ?? 0) > commit.metadataLengthMax ? 'OFFSET_METADATA_TOO_LARGE' : 'NONE'
    }
    const records = commit.topics.flatMap(({ name, topicId, partitions }) =>
      partitions
        .filter((partition) => errorOf({ name, topicId }, partition) === 'NONE')
        .map((partition) => commitRecord(commit, { name, topicId }, partition, nowMs)),
    )
    const topics = commit.topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map((partition) => ({
        partitionIndex: partition.partitionIndex,
        errorCode: errorCode(errorOf({ name, topicId }, partition)),
      })),
    }))
    return { records, reply: { topics } }
  }

  /**
   * Whether any of these offsets is lower than the partition's committed offset, or than the pending offset in the
   * producer's open transaction.
   */
  wouldRewind(groupId: string, topics: CommitTopics, producerId = NO_PRODUCER): boolean {
    const table = producerId === NO_PRODUCER ? this.#committed : this.#pending.get(producerId)?.offsets
    return topics.some(({ name, topicId, partitions }) =>
      partitions.some(({ partitionIndex, committedOffset }) => {
        const known = table?.get(groupId, name, partitionIndex)
        return known !== undefined && committedOffset < known.offset && !this.#isObsolete(known, { name, topicId })
      }),
    )
  }

  /** Returns the committed offset, unless it belongs to an earlier topic of the same name. */
  current(groupId: string, topic: CommittedTopic, partition: number): CommittedOffset | undefined {
    const known = this.#committed.get(groupId, topic.name, partition)
    return known === undefined || this.#isObsolete(known, topic) ? undefined : known
  }

  /** With `requireStable`, returns UNSTABLE_OFFSET_COMMIT for offsets that an open transaction may change. */
  fetch(groupId: string, topics: FetchTopics, { requireStable, reading }: FetchMode): FetchedTopics {
    return topics.map(({ name, topicId, partitionIndexes }) => ({
      name,
      topicId,
      partitions: partitionIndexes.map((partitionIndex) => {
        if (requireStable && this.isUnstable(groupId, name, partitionIndex)) return unstable(partitionIndex)
        const committed = this.#read(groupId, reading, [name, partitionIndex])
        return committed === undefined || this.#isObsolete(committed, { name, topicId })
          ? nothingFetched(partitionIndex)
          : fetched(partitionIndex, committed)
      }),
    }))
  }

  /**
   * Returns all offsets of the group, except those of a deleted topic whose name has been reused. `topicIdOf` returns
   * the id of the topic that currently has the name, or ZERO_UUID if there is none.
   */
  fetchAll(groupId: string, topicIdOf: (name: string) => Uuid, { requireStable, reading }: FetchMode): FetchedTopics {
    return [...this.#readAll(groupId, reading)].flatMap(([name, partitions]) => {
      const topicId = topicIdOf(name)
      const own = [...partitions].filter(([, committed]) => !this.#isObsolete(committed, { name, topicId }))
      const visible = own.map(([partitionIndex, committed]) =>
        requireStable && this.isUnstable(groupId, name, partitionIndex)
          ? unstable(partitionIndex)
          : fetched(partitionIndex, committed),
      )
      return visible.length === 0 ? [] : [{ name, partitions: visible }]
    })
  }

  has(groupId: string, topic: string, partition: number): boolean {
    return this.#committed.get(groupId, topic, partition) !== undefined
  }

  /** Whether an open transaction may change the offset. */
  isUnstable(groupId: string, topic: string, partition: number): boolean {
    for (const pending of this.#pendingOf(groupId)) if (pending.get(groupId, topic, partition)) return true
    return false
  }

  hasOpenTransaction(groupId: string): boolean {
    return this.#openTransactions.has(groupId)
  }

  /** Yields the tombstone of the offset, or nothing if there is no offset. */
  *tombstone(groupId: string, topic: string, partition: number): Generator<CoordinatorRecord> {
    if (this.has(groupId, topic, partition) || this.isUnstable(groupId, topic, partition)) {
      yield groupTombstone('offsetCommit', { group: groupId, topic, partition })
    }
  }

  /** Yields one tombstone for each offset of the group. */
  *tombstones(groupId: string): Generator<CoordinatorRecord> {
    for (const [topic, partition] of partitionsIn(this.#committed, groupId)) {
      yield groupTombstone('offsetCommit', { group: groupId, topic, partition })
    }
    const visible = new OffsetTable()
    for (const pending of this.#pendingOf(groupId)) {
      for (const [topic, partition] of partitionsIn(pending, groupId)) {
        if (this.has(groupId, topic, partition) || visible.get(groupId, topic, partition)) continue
        visible.set(groupId, topic, partition, pending.get(groupId, topic, partition)!)
        yield groupTombstone('offsetCommit', { group: groupId, topic, partition })
      }
    }
  }

  /** Yields tombstones for the group's offsets that `topicDeleted` has marked. */
  *tombstonesOfTopics(groupId: string): Generator<CoordinatorRecord> {
    for (const table of [this.#committed, ...this.#pendingOf(groupId)]) {
      for (const [topic, partitions] of table.topicsOf(groupId) ?? []) {
        if (!this.#deletedTopics.has(topic)) continue
        for (const [partition, offset] of partitions) {
          const isShadowed = table !== this.#committed && this.has(groupId, topic, partition)
          if (!isShadowed && this.#isMarked(offset, topic))
            yield groupTombstone('offsetCommit', { group: groupId, topic, partition })
        }
      }
    }
  }

  /**
   * Yields the expired offsets with their tombstones. An offset does not expire while a live member subscribes to its topic, or
   * while an open transaction may change it. `keeps` decides on each offset that has outlasted the broker's retention.
   */
  *expired(
    group: Group,
    { keeps, ...age }: RetentionTime & { readonly keeps?: (committed: CommittedOffset, sinceMs: number) => boolean },
  ): Generator<CoordinatorRecord & { readonly expired: EventPartition }> {
    const aging = group.offsetAging()
    if (aging === 'kept') return
    for (const [topic, partitions] of this.#committed.topicsOf(group.groupId) ?? []) {
      if (isSubscribed(group, topic)) continue
      for (const [partition, committed] of partitions) {
        const sinceMs = unusedSinceMs(committed, aging)
        if (!isOverdue(committed, sinceMs, age) || this.isUnstable(group.groupId, topic, partition)) continue
        if (committed.expireTimestampMs === -1 && keeps?.(committed, sinceMs)) continue
        const tombstone = groupTombstone('offsetCommit', { group: group.groupId, topic, partition })
        yield { ...tombstone, expired: { topic, partition, fromOffset: committed.offset } }
      }
    }
  }

  /** Whether the group has no members, and all its offsets have outlasted the retention. Kafka would remove it. */
  isDormant(group: Group, age: RetentionTime): boolean {
    const aging = group.offsetAging()
    const topics = this.#committed.topicsOf(group.groupId)
    if (aging === 'kept' || topics === undefined || !group.isEmpty()) return false
    const isOld = (committed: CommittedOffset): boolean => isOverdue(committed, unusedSinceMs(committed, aging), age)
    return topics.values().every((partitions) => partitions.values().every(isOld))
  }

  /** The number of committed offsets of the group. */
  countOf(groupId: string): number {
    let count = 0
    for (const partitions of this.#committed.topicsOf(groupId)?.values() ?? []) count += partitions.size
    return count
  }

  #changing(groupId: string, [topic, partition]: [topic: string, partition: number], endOffset: number): void {
    const before = this.#uncommitted.changing(groupId, endOffset, () => new Map())
    if (before === null) return
    const partitions = before.get(topic) ?? new Map<number, CommittedOffset | undefined>()
    before.set(topic, partitions)
    if (!partitions.has(partition)) partitions.set(partition, this.#committed.get(groupId, topic, partition))
  }

  #read(groupId: string, { before }: OffsetsReading, [topic, partition]: [topic: string, partition: number]) {
    const partitions = before?.get(topic)
    return partitions?.has(partition) ? partitions.get(partition) : this.#committed.get(groupId, topic, partition)
  }

  /** Yields all topics for which the group has, or previously had, offsets. */
  *#readAll(
    groupId: string,
    reading: OffsetsReading,
  ): Generator<[topic: string, offsets: Map<number, CommittedOffset>]> {
    const now = this.#committed.topicsOf(groupId) ?? new Map<string, TopicOffsets>()
    for (const topic of new Set([...now.keys(), ...(reading.before?.keys() ?? [])])) {
      const offsets = new Map(now.get(topic))
      for (const [partition, committed] of reading.before?.get(topic) ?? []) {
        if (committed === undefined) offsets.delete(partition)
        else offsets.set(partition, committed)
      }
      yield [topic, offsets]
    }
  }

  *#pendingOf(groupId: string): Generator<OffsetTable> {
    for (const producerId of this.#openTransactions.get(groupId) ?? []) yield this.#pending.get(producerId)!.offsets
  }

  #pendingBy(producerId: number, groupId: string): OffsetTable {
    const open = this.#openTransactions.get(groupId) ?? new Set()
    this.#openTransactions.set(groupId, open.add(producerId))
    const pending = this.#pending.get(producerId) ?? { offsets: new OffsetTable(), groupIds: new Set() }
    pending.groupIds.add(groupId)
    this.#pending.set(producerId, pending)
    return pending.offsets
  }

  #materialize(pending: OffsetTable, endOffset: number): void {
    for (const groupId of pending.groupIds()) {
      for (const [topic, partition] of partitionsIn(pending, groupId)) {
        const offered = pending.get(groupId, topic, partition)!
        const known = this.#committed.get(groupId, topic, partition)
        if (known && known.sequence > offered.sequence) continue
        this.#changing(groupId, [topic, partition], endOffset)
        this.#committed.set(groupId, topic, partition, offered)
      }
    }
  }

  #isMarked({ sequence }: CommittedOffset, topic: string): boolean {
    return sequence < (this.#deletedTopics.get(topic) ?? 0)
  }

  #isObsolete(offset: CommittedOffset, { name, topicId }: CommittedTopic): boolean {
    return this.#isMarked(offset, name) || isOfDeletedTopic(offset, topicId)
  }
}

/**
 * Whether a live member subscribes to the topic. Returns true if the members are consumers whose subscriptions are
 * unknown.
 */
export function isSubscribed(group: Group, topic: string): boolean {
  return group.subscribedTopics()?.has(topic) ?? group.protocolType === 'consumer'
}

/** Returns since when an offset with this timestamp has been unused, or null unless it has outlasted the retention. */
export function overdueSinceMs(group: Group, commitTimestampMs: number, time: RetentionTime): number | null {
  const aging = group.offsetAging()
  if (aging === 'kept') return null
  const times = { commitTimestampMs, expireTimestampMs: -1 }
  const sinceMs = unusedSinceMs(times, aging)
  return isOverdue(times, sinceMs, time) ? sinceMs : null
}

type CommitTimes = Pick<CommittedOffset, 'commitTimestampMs' | 'expireTimestampMs'>

function unusedSinceMs({ commitTimestampMs }: CommitTimes, aging: Exclude<OffsetAging, 'kept'>): number {
  return aging === 'from commit' ? commitTimestampMs : Math.max(commitTimestampMs, aging.fromMs)
}

function isOverdue(committed: CommitTimes, sinceMs: number, time: RetentionTime): boolean {
  const { commitTimestampMs, expireTimestampMs } = committed
  if (expireTimestampMs !== -1) return deletionMsOf(commitTimestampMs, time) >= expireTimestampMs
  return deletionMsOf(sinceMs, time) - sinceMs >= time.retentionMs
}

function* partitionsIn(table: OffsetTable, groupId: string): Generator<[topic: string, partition: number]> {
  for (const [topic, partitions] of table.topicsOf(groupId) ?? []) {
    for (const partition of partitions.keys()) yield [topic, partition]
  }
}

function commitRecord(
  { groupId, retentionTimeMs }: Commit,
  { name, topicId }: { name: string; topicId: Uuid },
  { partitionIndex, committedOffset, committedLeaderEpoch, committedMetadata }: CommitPartition,
  nowMs: number,
): CoordinatorRecord {
  const expireTimestamp = retentionTimeMs === -1 ? -1 : Math.min(nowMs + retentionTimeMs, LATEST_MS)
  return groupRecord(
    'offsetCommit',
    { group: groupId, topic: name, partition: partitionIndex },
    {
      offset: committedOffset,
      leaderEpoch: committedLeaderEpoch,
      metadata: committedMetadata ?? '',
      commitTimestamp: nowMs,
      expireTimestamp,
      topicId,
    },
  )
}

/** Whether the offset belongs to a deleted topic whose name has been reused. */
function isOfDeletedTopic({ topicId }: CommittedOffset, requestedId: Uuid): boolean {
  return topicId !== requestedId && topicId !== ZERO_UUID && requestedId !== ZERO_UUID
}

function fetched(partitionIndex: number, { offset, leaderEpoch, metadata }: CommittedOffset): FetchedPartition {
  return { partitionIndex, committedOffset: offset, committedLeaderEpoch: leaderEpoch, metadata, errorCode: 0 }
}

function nothingFetched(partitionIndex: number): FetchedPartition {
  return { partitionIndex, committedOffset: -1, committedLeaderEpoch: -1, metadata: '', errorCode: 0 }
}

function unstable(partitionIndex: number): FetchedPartition {
  return { ...nothingFetched(partitionIndex), errorCode: errorCode('UNSTABLE_OFFSET_COMMIT') }
}
