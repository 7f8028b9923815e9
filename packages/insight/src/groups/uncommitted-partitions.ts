/**
 * Finds the partitions that a group consumes but has no committed offset for. Its position in them is unknown: a member
 * may have started at the end, or may be stuck on the first record.
 */
import { listOffsets } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { onTopic } from '../access/known-permissions.ts'
import { isDenied } from '../records/readable-topics.ts'
import { GROUP_MS_MAX, type GroupAccess, type PartitionLag } from './group-lag.ts'

interface Place {
  readonly topic: string
  readonly partition: number
}

interface AssignedGroup {
  readonly groupId: string
  readonly members: readonly { readonly assignment: readonly Place[] }[]
}

/**
 * Returns a row for each assigned partition that is not in `committed`. A group without assignments is taken to consume
 * every partition of the topics in `committed`. Only a partition without records has a lag, which is 0.
 */
export async function uncommittedPartitions(
  { client, memory }: GroupAccess,
  { group, committed }: { group: AssignedGroup; committed: readonly Place[] },
): Promise<PartitionLag[]> {
  const known = new Set(committed.map(keyOf))
  const assigned = group.members.flatMap(({ assignment }) => assignment)
  // A stopped group has no assignments. Neither has a classic group while it rebalances, which a stuck member can
  // prolong for minutes.
  const isUnassigned = assigned.length === 0
  const hints = isUnassigned ? committed : assigned.filter((place) => !known.has(keyOf(place)))
  const options = { timeoutMs: GROUP_MS_MAX }
  const names = new Set(hints.map(({ topic }) => topic))
  const allowed = await memory.permissions.filter(client, [...names], (name) => onTopic('describe', name))
  const topics = await describeTopics(client, allowed, options)
  const existing = topics.flatMap(({ name: topic, partitions }) => partitions.map((one) => ({ ...one, topic })))
  const wanted = new Map((isUnassigned ? existing : hints).map((place) => [keyOf(place), place]))
  for (const key of known) wanted.delete(key)
  const led = existing.filter((one) => one.leader >= 0 && wanted.has(keyOf(one)))
  const offsetsAt = async (at: 'beginning' | 'end'): Promise<ReadonlyMap<string, number>> => {
    const queries = led.map(({ topic, partition }) => ({ topic, partition, at }))
    const found = await listOffsets(client, queries, options).catch(() => [])
    return new Map(found.map((one) => [keyOf(one), one.offset]))
  }
  const [starts, ends] = await Promise.all([offsetsAt('beginning'), offsetsAt('end')])
  const hidden = names.difference(new Set(topics.filter(({ error }) => !isDenied(error)).map(({ name }) => name)))
  const rows = Array.from(wanted, ([key, { topic, partition }]): PartitionLag => {
    const end = ends.get(key) ?? null
    const row = { group: group.groupId, topic, partition, committed: null, end }
    if (end !== null && end === starts.get(key)) return { ...row, lag: 0, waitingMs: 0, verdict: 'fine', shrinking: 0 }
    const unavailable = hidden.has(topic) ? 'not-authorized' : 'no-leader'
    return {
      ...row,
      lag: null,
      waitingMs: null,
      verdict: null,
      shrinking: null,
      unknown: end === null ? unavailable : 'no-commit',
    }
  })
  // An empty partition adds nothing to the lag of a stopped group, which may never have consumed it.
  return group.members.length > 0 ? rows : rows.filter(({ lag }) => lag === null)
}

function keyOf({ topic, partition }: Place): string {
  return `${partition} ${topic}`
}
