/** Lists the groups that have committed offsets or assignments for a topic, with their lag, for the console's pages. */

import { inParallel } from '@ottla/base'
import { withLags } from '@ottla/client/admin'
import type { TopicGroup } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess } from './group-lag.ts'
import { readersOf, type TopicReader } from './topic-readers.ts'
import { uncommittedPartitions } from './uncommitted-partitions.ts'

/**
 * Returns the groups that consume the topic. A group whose coordinator does not respond is listed as unconfirmed, and
 * one that the user may not describe is omitted.
 */
export async function groupsOfTopic(access: GroupAccess, topic: string): Promise<TopicGroup[]> {
  const { readers, unchecked } = await readersOf(access, topic)
  const found = await inParallel(readers, async (reader): Promise<TopicGroup[]> => {
    const name = reader.listing.groupId
    const { lags, unknownPartitions = 0 } = await lagsOf(access, reader, topic).catch((): Lags => ({ lags: [null] }))
    if (lags.length === 0) return []
    return [{ name, lag: sumOf(lags), ...(unknownPartitions > 0 && { unknownPartitions }) }]
  })
  const unconfirmed = unchecked
    .filter(({ reason }) => reason === 'unavailable')
    .map(({ group }): TopicGroup => ({ name: group!, lag: null, unconfirmed: true }))
  return [...found.flat(), ...unconfirmed].sort((a, b) => (a.name < b.name ? -1 : 1))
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

async function lagsOf(
  access: GroupAccess,
  { listing, description, offsets }: TopicReader,
  name: string,
): Promise<Lags> {
  const { groupId } = listing
  const isOfTopic = ({ topic }: { readonly topic: string }): boolean => topic === name
  const positions = offsets.filter(({ offset }) => offset >= 0)
  const committed = (await withLags(access.client, [positions], { timeoutMs: GROUP_MS_MAX }))[0]!
  const lags = committed.map(({ lag }) => (lag < 0 ? null : lag))
  if (description?.error) return { lags: lags.map(() => null) }
  const all = description?.members ?? []
  // Members that have only partitions of other topics must not look like members without an assignment yet.
  const members = all
    .filter(({ assignment }) => assignment.length === 0 || assignment.some(isOfTopic))
    .map((member) => ({ ...member, assignment: member.assignment.filter(isOfTopic) }))
  // A running group has left the topic, so only a stopped one may resume in further partitions.
  if (members.length === 0 && all.length > 0) return { lags }
  const uncommitted = await uncommittedPartitions(access, { group: { groupId, members }, committed })
  if (members.length === 0) return { lags, unknownPartitions: uncommitted.length }
  return { lags: [...lags, ...uncommitted.map(({ lag }) => lag)] }
}
