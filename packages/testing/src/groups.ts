/** What a test does with groups, through Kafka's protocol: wait until they have caught up, and remove their members. */
import { groupBounds } from '@ottla/client/admin/call.ts'
import { listGroupOffsets } from '@ottla/client/admin/group-offsets.ts'
import { describeGroups, type GroupDescription, removeMembers } from '@ottla/client/admin/groups.ts'
import { describeTopics } from '@ottla/client/admin/topics.ts'
import type { Client } from '@ottla/client/client.ts'
import { AssignedConsumer } from '@ottla/client/consumer/assigned-consumer.ts'
import { Coordinator } from '@ottla/client/coordinator.ts'
import { listOffsets } from '@ottla/client/offsets.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { poll } from './poll.ts'

/** The member epoch of a heartbeat that leaves a share group. */
const LEAVE_EPOCH = -1

interface Progress {
  /** Why the group has not caught up. */
  readonly obstacles: readonly string[]
  readonly endOffsets: readonly number[]
}

/**
 * One group may produce what another consumes, after the other was checked. So the groups have caught up only when two checks in a row
 * find no lag and the same end offsets.
 */
export async function caughtUp(
  client: Client,
  groupIds: readonly string[],
  timeout: { timeoutMs?: number },
): Promise<void> {
  const check = async (): Promise<readonly string[]> => {
    const first = await progressOfAll(client, groupIds)
    if (first.obstacles.length > 0) return first.obstacles
    const second = await progressOfAll(client, groupIds)
    return first.endOffsets.join() === second.endOffsets.join() ? second.obstacles : ['records are still arriving']
  }
  await poll(check, { goal: 'groups to catch up', ...timeout })
}

async function progressOfAll(client: Client, groupIds: readonly string[]): Promise<Progress> {
  const all = await Promise.all((await describeGroups(client, groupIds)).map((group) => progressOf(client, group)))
  return {
    obstacles: all.flatMap(({ obstacles }) => obstacles),
    endOffsets: all.flatMap(({ endOffsets }) => endOffsets),
  }
}

async function progressOf(client: Client, { groupId, error, state, members }: GroupDescription): Promise<Progress> {
  const blocked = (reason: string): Progress => ({ obstacles: [reason], endOffsets: [] })
  if (error !== null) return blocked(error.message)
  if (state !== 'Stable' && state !== 'Empty') return blocked(`group "${groupId}" is in state ${state}`)
  const committed = await listGroupOffsets(client, groupId)
  const consumed = members.length > 0 ? members.flatMap(({ assignment }) => assignment) : committed
  if (consumed.length === 0) return blocked(`group "${groupId}" has no partitions`)
  const topics = await describeTopics(client, [...new Set(consumed.map(({ topic }) => topic))].toSorted())
  const queries = topics.flatMap(({ name: topic, partitions }) => {
    return partitions.map(({ partition }) => ({ topic, partition, at: 'end' }) as const)
  })
  const ends = await listOffsets(client, queries, { isolation: 'read_committed' })
  const obstacles: string[] = []
  for (const { topic, partition, offset: end } of ends) {
    const offset = committed.find((row) => row.topic === topic && row.partition === partition)?.offset ?? null
    if (!(await hasRecords(client, { topic, partition, start: offset ?? 0, end }))) continue
    const position = offset === null ? 'no offset' : `offset ${offset}`
    obstacles.push(`group "${groupId}" has committed ${position} in "${topic}-${partition}", which ends at ${end}`)
  }
  return { obstacles, endOffsets: ends.map(({ offset }) => offset) }
}

/** Transaction markers, aborted and deleted records have offsets too, but a consumer need not commit past them. */
async function hasRecords(
  client: Client,
  { topic, partition, start, end }: { topic: string; partition: number; start: number; end: number },
): Promise<boolean> {
  if (start >= end) return false
  const [first] = await listOffsets(client, [{ topic, partition, at: 'beginning' }])
  if (first!.offset >= end) return false
  const assignments = [{ topic, partition, from: Math.max(start, first!.offset), until: end }]
  await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
  for await (const _ of reader.records()) return true
  return false
}

/** Rejects if the group has no members: a test that expects a rebalance would pass without one. */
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
  await coordinator.ask({
    api: ShareGroupHeartbeat,
    request: { groupId: coordinator.key, memberId, memberEpoch: LEAVE_EPOCH },
    codes: ({ errorCode }) => [errorCode],
    ...groupBounds({}),
  })
}
