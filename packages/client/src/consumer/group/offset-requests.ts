/** Sends OffsetCommit and OffsetFetch requests. The callers retry, and decide what an error means for the member. */

import { type ErrorName, errorName, type ResponseOf, ZERO_UUID } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import type { Coordinator } from '../../coordinator.ts'
import { byTopic, type GroupPartition, groupError, type MemberIdentity } from './membership.ts'

export interface CommittedOffset extends GroupPartition {
  /** The offset of the first record that the group has not processed. */
  readonly offset: number
  /** The leader epoch, or −1 if unknown. */
  readonly leaderEpoch: number
  readonly metadata: string
  /** The id of the topic that the offset belongs to. Absent if the offset was requested by topic name. @internal */
  readonly topicId?: string
}

/**
 * A partition whose offset is requested. With a topic id, the response excludes offsets of an earlier topic of the same
 * name.
 */
export interface RequestedPartition extends GroupPartition {
  readonly topicId?: string
}

export interface NewOffset extends GroupPartition {
  readonly offset: number
  readonly leaderEpoch?: number
  readonly metadata?: string
  /** The id of the topic that was read. The commit is rejected if the topic has been recreated. @internal */
  readonly topicId?: string
}

export interface OffsetOutcome extends GroupPartition {
  readonly error: ErrorName
}

/** The group offsets that a transaction commits, and the member that processed the corresponding records. */
export interface GroupOffsets {
  readonly group: string
  /**
   * The member's id and its generation or epoch, which let the coordinator reject the offsets if the member was
   * removed.
   */
  readonly memberId?: string
  readonly generation?: number
  readonly groupInstanceId?: string | null
  readonly offsets: readonly NewOffset[]
}

/** The last version that identifies topics by name. Newer versions use topic ids. */
const BY_NAME_VERSION_MAX = 9
/** The first version of OffsetFetch that supports several groups per request. */
const GROUPS_VERSION_MIN = 8
/**
 * The first version of OffsetFetch that can require stable offsets. Such a request fails while an open transaction may
 * change them.
 */
const STABLE_VERSION_MIN = 7

type Attempt = { readonly timeoutMs?: number; readonly signal?: AbortSignal }
interface FetchCall extends Attempt {
  readonly partitions: readonly RequestedPartition[] | null
  readonly identity: MemberIdentity | null
  /** Omits the offset 0 that Ottla reports for a partition that is new to the group. */
  readonly storedOnly?: boolean
}

interface CommitCall extends Attempt {
  readonly offsets: readonly NewOffset[]
  readonly identity: MemberIdentity | null
  readonly unlessSubscribed?: boolean
  /** The topics and patterns that Ottla stores as the group's subscriptions, together with the offsets. */
  readonly declared?: string[]
}

export interface GroupState {
  /** Includes the partitions without a committed offset, with an offset of −1. */
  readonly offsets: CommittedOffset[]
  /** Null unless `storedOnly` was set, and the coordinator stores subscriptions. */
  readonly subscriptions: ResponseOf<typeof OffsetFetch>['groups'][number]['subscriptions']
}

/**
 * Sends OffsetCommit without retrying, and returns one outcome per partition. Without an identity, this is an admin
 * commit, which requires an empty group. With `unlessSubscribed`, Ottla also accepts an admin commit while no member
 * subscribes to the topics.
 */
export async function commitOnce(coordinator: Coordinator, call: CommitCall): Promise<OffsetOutcome[]> {
  const { offsets, identity, unlessSubscribed = false, declared = [], ...attempt } = call
  const requests = splitByIdPresence(offsets)
  if (requests.length > 1) {
    const outcomes: OffsetOutcome[][] = []
    for (const some of requests) outcomes.push(await commitOnce(coordinator, { ...call, offsets: some }))
    return outcomes.flat()
  }
  const names = new Map(offsets.map(({ topic, topicId = ZERO_UUID }) => [topicId, topic]))
  const response = await coordinator.once({
    api: OffsetCommit,
    request: (version) => ({
      groupId: coordinator.key,
      generationIdOrMemberEpoch: identity?.epoch ?? -1,
      memberId: identity?.memberId ?? '',
      groupInstanceId: identity?.groupInstanceId ?? null,
      topics: topicsOf(offsets, { byId: version > BY_NAME_VERSION_MAX }),
      unlessSubscribed,
      declared,
    }),
    codes: ({ topics: rows }) => rows.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode)),
    ...(haveIds(offsets) ? {} : { versionMax: BY_NAME_VERSION_MAX }),
    ...attempt,
  })
  return response.topics.flatMap(({ name, topicId, partitions }) =>
    partitions.map(({ partitionIndex: partition, errorCode }) => {
      const error = errorName(errorCode)
      // Normalize the error, because callers handle an unknown topic id like an unknown topic name.
      const known = error === 'UNKNOWN_TOPIC_ID' ? 'UNKNOWN_TOPIC_OR_PARTITION' : error
      return { topic: name || names.get(topicId)!, partition, error: known }
    }),
  )
}

/**
 * Throws RangeError for an offset that cannot be committed. If it were sent, the coordinator would delete the group's
 * offset.
 */
export function checkOffsets(offsets: readonly NewOffset[], group: string): void {
  const wrong = offsets.find(({ offset }) => !Number.isSafeInteger(offset) || offset < 0)
  if (wrong === undefined) return
  const where = `"${wrong.topic}-${wrong.partition}" in group "${group}"`
  throw new RangeError(`Cannot commit offset ${wrong.offset} of ${where}: the offset must be a non-negative integer`)
}

/** Converts offsets to the form of OffsetCommit and TxnOffsetCommit, whose newer versions identify topics by id. */
export function topicsOf(offsets: readonly NewOffset[], { byId }: { byId: boolean }) {
  return byId ? topicsById(offsets) : topicsByName(offsets)
}

/** Whether the topic id is known for every offset. */
export function haveIds(offsets: readonly RequestedPartition[]): boolean {
  return offsets.every(({ topicId = ZERO_UUID }) => topicId !== ZERO_UUID)
}

/**
 * Splits offsets into at most two requests, and omits empty ones. A request uses either topic ids or names, so offsets
 * without a topic id are sent separately. The coordinator can then still validate the topic ids of the other offsets.
 */
export function splitByIdPresence(offsets: readonly NewOffset[]): NewOffset[][] {
  return [...Map.groupBy(offsets, (one) => haveIds([one])).values()]
}

function topicsByName(offsets: readonly NewOffset[]) {
  return Array.from(
    Map.groupBy(offsets, ({ topic }) => topic),
    ([name, some]) => ({
      name,
      partitions: some.map(
        ({ partition: partitionIndex, offset: committedOffset, leaderEpoch = -1, metadata = '' }) => ({
          partitionIndex,
          committedOffset,
          committedLeaderEpoch: leaderEpoch,
          committedMetadata: metadata,
        }),
      ),
    }),
  )
}

function topicsById(offsets: readonly NewOffset[]) {
  const byId = Map.groupBy(offsets, ({ topicId = ZERO_UUID }) => topicId)
  return [...byId].flatMap(([topicId, some]) => topicsByName(some).map(({ partitions }) => ({ topicId, partitions })))
}

/**
 * Sends one OffsetFetch without retrying. Omits partitions without a committed offset. If `partitions` is null, returns
 * all offsets of the group. Rejects with ProtocolError.
 *
 * A member must not reread records whose offsets an open transaction is about to commit, so for a member the
 * coordinator returns UNSTABLE_OFFSET_COMMIT until the transaction has ended. Without an identity, the coordinator
 * returns the committed offsets immediately, because a busy group almost always has an open transaction, and an
 * operator still needs the group's lag.
 */
export async function fetchOnce(coordinator: Coordinator, call: FetchCall): Promise<CommittedOffset[]> {
  return (await fetchAllOnce(coordinator, call)).filter(({ offset }) => offset >= 0)
}

/** Like `fetchOnce`, but includes the partitions without a committed offset, with an offset of −1. */
export async function fetchAllOnce(coordinator: Coordinator, call: FetchCall): Promise<CommittedOffset[]> {
  return (await fetchStateOnce(coordinator, call)).offsets
}

export async function fetchStateOnce(coordinator: Coordinator, call: FetchCall): Promise<GroupState> {
  const { partitions, identity, storedOnly = false, ...attempt } = call
  const groupId = coordinator.key
  const ids = new Map(partitions?.map(({ topic, topicId = ZERO_UUID }) => [topic, topicId]))
  const names = new Map(Array.from(ids, ([name, topicId]) => [topicId, name]))
  const topics =
    partitions === null
      ? null
      : byTopic(partitions).map((row) => ({
          name: row.topic,
          topicId: ids.get(row.topic)!,
          partitionIndexes: row.partitions,
        }))
  const member = { memberId: identity?.memberId ?? null, memberEpoch: identity?.epoch ?? -1 }
  const response = await coordinator.once({
    api: OffsetFetch,
    request: (version) => ({
      ...(version < GROUPS_VERSION_MIN
        ? { groupId, topics }
        : { groups: [{ groupId, ...member, topics }], topics: [] }),
      requireStable: identity !== null && version >= STABLE_VERSION_MIN,
      storedOnly,
    }),
    codes: codesOf,
    ...(partitions !== null && haveIds(partitions) ? {} : { versionMax: BY_NAME_VERSION_MAX }),
    ...attempt,
  })
  const failed = codesOf(response)
    .map(errorName)
    .find((error) => error !== 'NONE')
  if (failed !== undefined) throw groupError(`read offsets of group "${groupId}"`, failed)
  const byName = response.topics.map((topic) => ({ ...topic, topicId: ZERO_UUID }))
  const offsets = (response.groups[0]?.topics ?? byName).flatMap(({ name, topicId, partitions: rows }) => {
    const topicFields = topicId === ZERO_UUID ? { topic: name } : { topic: names.get(topicId)!, topicId }
    return rows.map(
      ({ partitionIndex: partition, committedOffset: offset, committedLeaderEpoch: leaderEpoch, metadata }) => {
        return { ...topicFields, partition, offset, leaderEpoch, metadata: metadata ?? '' }
      },
    )
  })
  return { offsets, subscriptions: response.groups[0]?.subscriptions ?? null }
}

function codesOf(response: ResponseOf<typeof OffsetFetch>): number[] {
  const topics = response.groups[0]?.topics ?? response.topics
  const codes = topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
  return [response.errorCode, response.groups[0]?.errorCode ?? 0, ...codes]
}
