/**
 * Group operations for tests, implemented with the Kafka protocol: waiting until groups have caught up, and removing
 * their members.
 */

import type { Clock } from '@ottla/base/time'
import { type Client, Coordinator, listOffsets } from '@ottla/client'
import {
  describeConfigs,
  describeGroups,
  describeTopics,
  type GroupDescription,
  groupBounds,
  listGroupOffsets,
  removeMembers,
} from '@ottla/client/admin'
import { AssignedConsumer, type ConsumerRecord, decodeSubscription, isReplayTopic } from '@ottla/client/consumer'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'
import { dueMsOf } from '@ottla/storage'
import { poll } from './poll.ts'

/** The member epoch of a heartbeat that leaves a share group. */
const LEAVE_GROUP_MEMBER_EPOCH = -1

interface Range {
  readonly topic: string
  readonly partition: number
  readonly start: number
  readonly end: number
}

interface Progress {
  /** The reasons why the group has not caught up. */
  readonly obstacles: readonly string[]
  readonly endOffsets: readonly number[]
}

/**
 * Waits until the groups have caught up. One group may produce records for another group that has already been checked,
 * so two consecutive checks must find no lag and the same end offsets.
 */
export async function caughtUp(
  client: Client,
  groupIds: readonly string[],
  { clock, ...timeout }: { clock: Clock; timeoutMs?: number },
): Promise<void> {
  const check = async (): Promise<readonly string[]> => {
    const first = await progressOfAll(client, groupIds, clock)
    if (first.obstacles.length > 0) return first.obstacles
    const second = await progressOfAll(client, groupIds, clock)
    return first.endOffsets.join() === second.endOffsets.join() ? second.obstacles : ['records are still arriving']
  }
  await poll(check, { goal: 'groups to catch up', ...timeout })
}

async function progressOfAll(client: Client, groupIds: readonly string[], clock: Clock): Promise<Progress> {
  const all = await Promise.all(
    (await describeGroups(client, groupIds)).map((group) => progressOf(client, group, clock)),
  )
  return {
    obstacles: all.flatMap(({ obstacles }) => obstacles),
    endOffsets: all.flatMap(({ endOffsets }) => endOffsets),
  }
}

async function progressOf(client: Client, group: GroupDescription, clock: Clock): Promise<Progress> {
  const { groupId, error, state, type, members } = group
  const blocked = (reason: string): Progress => ({ obstacles: [reason], endOffsets: [] })
  if (error !== null) return blocked(error.message)
  if (state !== 'Stable' && state !== 'Empty') return blocked(`group "${groupId}" is in state ${state}`)
  const committed = await listGroupOffsets(client, groupId)
  const assigned = members.flatMap(({ assignment }) => assignment)
  // Replay topics are read without being assigned.
  const replays = assigned.length === 0 ? [] : committed.filter(({ topic }) => isReplayTopic(topic))
  const consumed = members.length > 0 ? [...assigned, ...replays] : committed
  if (consumed.length === 0) return blocked(`group "${groupId}" has no partitions`)
  // The subscribed topics are included, because a topic that was just created is not assigned yet.
  const names = new Set([...consumed.map(({ topic }) => topic), ...(await subscribedTopics(client, group))])
  const queries = (await describeTopics(client, [...names].toSorted())).flatMap(({ name: topic, partitions }) => {
    return partitions.map(({ partition, leader }) => ({ topic, partition, leader, at: 'end' }) as const)
  })
  const offline = queries.find(({ leader }) => leader < 0)
  if (offline !== undefined) return blocked(`"${offline.topic}-${offline.partition}" has no leader`)
  // The end offsets are fetched first, so that a last stable offset below the end offset implies an open transaction.
  const ends = await listOffsets(client, queries, { isolation: 'read_uncommitted' })
  const stable = await listOffsets(client, queries, { isolation: 'read_committed' })
  const obstacles: string[] = []
  for (const [index, { topic, partition, offset: end }] of ends.entries()) {
    const name = `"${topic}-${partition}"`
    const row = committed.find((one) => one.topic === topic && one.partition === partition)
    const offset = row?.offset ?? null
    const start = offset ?? 0
    const range = { topic, partition, start, end }
    if (type === 'share' && members.length > 0 && offset === null) {
      obstacles.push(`group "${groupId}" has no start offset in ${name}`)
    } else if (start > end) {
      obstacles.push(
        `group "${groupId}" has committed offset ${start} in ${name}, beyond the log end offset; the commit may predate a reset`,
      )
    } else if (start < end && stable[index]!.offset < end) {
      obstacles.push(`${name} has an open transaction at offset ${stable[index]!.offset}`)
    } else if (!(await hasRecords(client, range))) {
    } else if (type === 'share' && row !== undefined) {
      // A record that is not due cannot be finished, so it is part of the lag.
      const dueCount = row.lag - (await countNotDue(client, range, clock))
      if (dueCount > 0) obstacles.push(`group "${groupId}" has not finished ${dueCount} due records of ${name}`)
    } else {
      const position = offset === null ? 'no offset' : `offset ${offset}`
      obstacles.push(`group "${groupId}" has committed ${position} in ${name}, which ends at ${end}`)
    }
  }
  return { obstacles, endOffsets: ends.map(({ offset }) => offset) }
}

/**
 * Returns whether the range contains committed records. Transaction markers, aborted records and deleted records also
 * occupy offsets, but a consumer need not commit past them.
 */
async function hasRecords(client: Client, range: Range): Promise<boolean> {
  for await (const _ of recordsIn(client, range)) return true
  return false
}

async function countNotDue(client: Client, range: Range, clock: Clock): Promise<number> {
  const { entries } = (await describeConfigs(client, [{ type: 'topic', name: range.topic }]))[0]!
  const delayMs = Number(entries.find(({ name }) => name === 'share.delivery.delay.ms')?.value ?? 0)
  const records = await Array.fromAsync(recordsIn(client, range))
  const nowMs = clock.wallMs()
  return records.filter((record) => dueMsOf(record, delayMs) > nowMs).length
}

async function* recordsIn(client: Client, { topic, partition, start, end }: Range): AsyncGenerator<ConsumerRecord> {
  if (start >= end) return
  const [first] = await listOffsets(client, [{ topic, partition, at: 'beginning' }])
  if (first!.offset >= end) return
  const assignments = [{ topic, partition, from: Math.max(start, first!.offset), until: end }]
  await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
  yield* reader.records()
}

/**
 * Removes all members of the group. Rejects if the group has no members, because a test that expects a rebalance would
 * otherwise pass without any rebalance.
 */
export async function removeAllMembers(client: Client, groupId: string): Promise<void> {
  const { error, type, members } = (await describeGroups(client, [groupId]))[0]!
  if (error !== null) throw error
  if (members.length === 0) throw new Error(`Cannot rebalance group "${groupId}": it has no members`)
  if (type === 'streams') throw new Error(`Cannot rebalance group "${groupId}": streams groups are not supported`)
  if (type === 'share') {
    for (const { memberId } of members) await leaveShareGroup(new Coordinator(client, groupId), memberId)
    return
  }
  const ids = members.map(({ memberId, groupInstanceId }) =>
    groupInstanceId === null ? { memberId } : { groupInstanceId },
  )
  for (const outcome of await removeMembers(client, groupId, { members: ids })) {
    // The member may have left in the meantime.
    if (outcome.error !== null && outcome.error.error !== 'UNKNOWN_MEMBER_ID') throw outcome.error
  }
}

async function leaveShareGroup(coordinator: Coordinator, memberId: string): Promise<void> {
  await coordinator.request({
    api: ShareGroupHeartbeat,
    request: { groupId: coordinator.key, memberId, memberEpoch: LEAVE_GROUP_MEMBER_EPOCH },
    codes: ({ errorCode }) => [errorCode],
    ...groupBounds({}),
  })
}

/**
 * Fetches the members' subscriptions from the group coordinator, because the admin API returns only their assignments.
 * Excludes topics that are subscribed by pattern. Returns no topics for a streams group.
 */
async function subscribedTopics(client: Client, { groupId, type }: GroupDescription): Promise<string[]> {
  if (type === 'streams') return []
  const coordinator = new Coordinator(client, groupId)
  const common = {
    codes: ({ groups }: { groups: readonly { errorCode: number }[] }) => groups.map(({ errorCode }) => errorCode),
    ...groupBounds({}),
  }
  if (type === 'classic') {
    const { groups } = await coordinator.request({ api: DescribeGroups, request: { groups: [groupId] }, ...common })
    // Skip members whose metadata is empty, as it is during a rebalance.
    const members = groups[0]!.members.filter(({ memberMetadata }) => memberMetadata.length > 0)
    return members.flatMap(({ memberMetadata }) => decodeSubscription(memberMetadata, '').topics)
  }
  const request = { groupIds: [groupId], includeAuthorizedOperations: false }
  const { groups } =
    type === 'share'
      ? await coordinator.request({ api: ShareGroupDescribe, request, ...common })
      : await coordinator.request({ api: ConsumerGroupDescribe, request, ...common })
  return groups[0]!.members.flatMap(({ subscribedTopicNames }) => subscribedTopicNames)
}
