/**
 * Finds the groups that have committed offsets or assignments for a topic. This is expensive because it queries every
 * group, so only one console page calls it.
 */

import { inParallel } from '@ottla/base'
import { describeGroups, type GroupListing, hasError, listGroupOffsets, listGroups } from '@ottla/client/admin'
import { onGroup } from '../access/known-permissions.ts'
import type { TopicGroup } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess } from './group-lag.ts'
import { uncommittedPartitions } from './uncommitted-partitions.ts'

/**
 * Returns the groups that consume the topic. A group whose coordinator does not respond is listed as unconfirmed, and
 * one that the user may not describe is omitted.
 */
export async function groupsOfTopic(access: GroupAccess, name: string): Promise<TopicGroup[]> {
  const { client, memory } = access
  const listed = await listGroups(client)
  const groups = await memory.permissions.filter(client, listed, ({ groupId }) => onGroup('describe', groupId))
  const found = await inParallel(groups, async (group): Promise<TopicGroup[]> => {
    try {
      const { lags, unknownPartitions = 0 } = await lagsOf(access, group, name)
      if (lags.length === 0) return []
      return [{ name: group.groupId, lag: sumOf(lags), ...(unknownPartitions > 0 && { unknownPartitions }) }]
    } catch (error) {
      return hasError(error, 'GROUP_AUTHORIZATION_FAILED')
        ? []
        : [{ name: group.groupId, lag: null, unconfirmed: true }]
    }
  })
  return found.flat()
}

function sumOf(lags: readonly (number | null)[]): number | null {
  return lags.includes(null) ? null : lags.reduce<number>((sum, lag) => sum + lag!, 0)
}

interface Lags {
  /** The lag in each of the group's partitions of the topic, or null where it is unknown. */
  readonly lags: readonly (number | null)[]
  /** The further partitions in which a stopped group may resume. */
  readonly unknownPartitions?: number
}

async function lagsOf(access: GroupAccess, { groupId, state }: GroupListing, name: string): Promise<Lags> {
  const { client } = access
  const options = { timeoutMs: GROUP_MS_MAX }
  const isOfTopic = ({ topic }: { readonly topic: string }): boolean => topic === name
  const committed = (await listGroupOffsets(client, groupId, options)).filter(isOfTopic)
  const lags = committed.map(({ lag }) => (lag < 0 ? null : lag))
  const [described] =
    state === 'Empty' ? [{ error: null, members: [] }] : await describeGroups(client, [groupId], options)
  // The description is denied if the user may not describe one of the group's other topics.
  if (described!.error !== null) return { lags: lags.map(() => null) }
  // Members that have only partitions of other topics must not look like members without an assignment yet.
  const members = described!.members
    .filter(({ assignment }) => assignment.length === 0 || assignment.some(isOfTopic))
    .map((member) => ({ ...member, assignment: member.assignment.filter(isOfTopic) }))
  // A running group has left the topic, so only a stopped one may resume in further partitions.
  if (members.length === 0 && described!.members.length > 0) return { lags }
  const uncommitted = await uncommittedPartitions(access, { group: { groupId, members }, committed })
  if (members.length === 0) return { lags, unknownPartitions: uncommitted.length }
  return { lags: [...lags, ...uncommitted.map(({ lag }) => lag)] }
}
