/** Describes groups for the console's pages: their state, members, lag and health status. */

import type { Client } from '@ottla/client'
import { describeGroups, describeShareRecords, type GroupDescription, listGroups } from '@ottla/client/admin'
import { RESPONSE_MS_MAX } from '../cluster/log-directories.ts'
import { inParallel } from '../in-parallel.ts'
import type { Group, GroupSummary, RecordsInFlight } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess, groupLags, type LagQuery, type PartitionLag } from './group-lag.ts'
import { describeApplication } from './streams-application.ts'
import { groupVerdict } from './verdict.ts'

/** With more groups than this, the list contains only names and states. */
export const STATS_GROUPS_MAX = 100

const PROTOCOLS = ['classic', 'consumer', 'share', 'streams'] as const

export async function summaries({ client, memory }: GroupAccess): Promise<GroupSummary[]> {
  return await memory.shared('groups', () => listed({ client, memory }))
}

async function listed({ client, memory }: GroupAccess): Promise<GroupSummary[]> {
  const groups = await withoutStats(client)
  if (groups.length > STATS_GROUPS_MAX) return groups
  const names = groups.map(({ name }) => name)
  const found = new Map((await groupStats({ client, memory }, names)).map((group) => [group.name, group]))
  // A group whose coordinator does not respond is still listed, without statistics.
  return groups.map((group) => found.get(group.name) ?? group)
}

/** Lists all groups that the caller is authorized to describe, with name and state only. */
export async function withoutStats(client: Client, options: { signal?: AbortSignal } = {}): Promise<GroupSummary[]> {
  const groups = await listGroups(client, { timeoutMs: RESPONSE_MS_MAX, ...options })
  return groups.map(({ groupId: name, state, type }) => {
    const protocol = PROTOCOLS.find((known) => known === type) ?? 'other'
    return { name, state, protocol, members: null, lag: null, lagSeconds: null, verdict: null }
  })
}

/**
 * Returns the statistics of the groups. Omits groups that do not exist, and groups whose coordinator does not respond, so that these groups
 * do not delay the rest.
 */
export async function groupStats(access: GroupAccess, names: readonly string[]): Promise<GroupSummary[]> {
  const described = await inParallel(names, async (name) => {
    const response = describeGroups(access.client, [name], { timeoutMs: GROUP_MS_MAX })
    return await response.then(([group]) => group!).catch(() => null)
  })
  const groups = described.filter((group) => group !== null).filter(({ error }) => error === null)
  const lags = await groupLags(access, groups.map(lagQueryOf))
  return groups.flatMap((group) => {
    const own = lags.get(group.groupId)!
    return own instanceof Error ? [] : [summaryOf(group, own)]
  })
}

/**
 * Whether the group's health could be evaluated. False if the group was not queried yet, its coordinator did not respond, or this user is
 * not authorized to read its commits.
 */
export function isHealthKnown({ members, lag, verdict }: GroupSummary): boolean {
  return members !== null && (verdict !== null || !lag)
}

function lagQueryOf({ groupId: name, members, type }: GroupDescription): LagQuery {
  return { name, hasMembers: members.length > 0, commits: type !== 'share' }
}

export async function describe(access: GroupAccess, name: string): Promise<Group> {
  const [group] = await describeGroups(access.client, [name], { timeoutMs: GROUP_MS_MAX })
  if (group?.error) throw group.error
  const [allLags, inFlight, subtopologies] = await Promise.all([
    groupLags(access, [lagQueryOf(group!)]),
    group!.type === 'share' ? recordsInFlight(access, name) : null,
    describeApplication(access.client, group!),
  ])
  const lags = allLags.get(name)!
  if (lags instanceof Error) throw lags
  const shrinking = shrinkingOf(lags)
  const owners = new Map(
    group!.members.flatMap(({ memberId, assignment }) =>
      assignment.map(({ topic, partition }) => [`${partition} ${topic}`, memberId]),
    ),
  )
  return {
    ...summaryOf(group!, lags),
    ...(subtopologies === null ? {} : { subtopologies }),
    memberList: group!.members.map(({ memberId: id, clientId, host, assignment }) => {
      return { id, clientId, host, partitions: assignment.length }
    }),
    offsets: lags.map(({ topic, partition, committed, end, lag, verdict }) => {
      const memberId = owners.get(`${partition} ${topic}`) ?? null
      const judged = verdict === null ? null : groupVerdict([verdict], shrinking)
      const records = inFlight === null ? {} : { inFlight: inFlight.get(`${partition} ${topic}`) ?? null }
      return { topic, partition, committed, end, lag, memberId, verdict: judged, ...records }
    }),
  }
}

/** Returns the in-flight records of a share group, keyed by partition and topic. */
async function recordsInFlight({ client }: GroupAccess, name: string): Promise<ReadonlyMap<string, RecordsInFlight>> {
  const records = await describeShareRecords(client, name, { timeoutMs: GROUP_MS_MAX })
  return new Map(records.map(({ topic, partition, ...counts }) => [`${partition} ${topic}`, counts]))
}

function summaryOf(
  { groupId: name, state, type, members }: GroupDescription,
  lags: readonly PartitionLag[],
): GroupSummary {
  const known = lags.flatMap(({ lag }) => (lag === null ? [] : [lag]))
  const waiting = lags.flatMap(({ waitingMs }) => (waitingMs === null ? [] : [waitingMs]))
  const verdicts = lags.flatMap(({ verdict }) => (verdict === null ? [] : [verdict]))
  const lag = known.length === 0 ? null : known.reduce((sum, one) => sum + one, 0)
  const shrinking = shrinkingOf(lags)
  const verdict = groupVerdict(verdicts, shrinking)
  const isEstimable = verdict === 'catching-up' && lag !== null && shrinking !== null && shrinking > 0
  return {
    name,
    state,
    protocol: type,
    members: members.length,
    lag,
    lagSeconds: waiting.length === 0 ? null : Math.round(Math.max(...waiting) / 1000),
    verdict,
    ...(isEstimable ? { caughtUpSeconds: Math.round(lag / shrinking / 1000) } : {}),
  }
}

/**
 * Returns the rate at which the total lag of all partitions with a leader decreases, or null if the rate is unknown for any such partition.
 */
function shrinkingOf(lags: readonly PartitionLag[]): number | null {
  return lags
    .filter(({ lag }) => lag !== null)
    .reduce<number | null>((sum, { shrinking }) => {
      return sum === null || shrinking === null ? null : sum + shrinking
    }, 0)
}
