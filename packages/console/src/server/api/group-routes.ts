/** The routes for consumer groups: list, members and lag, deletion, and offset resets. */

import type { Client } from '@ottla/client'
import { deleteGroups, describeGroups } from '@ottla/client/admin'
import { listEvents } from '@ottla/insight/clients'
import { describe, groupStats, lagHistory, STATS_GROUPS_MAX, summaries } from '@ottla/insight/groups'
import { HttpError, orThrow } from '@ottla/service'
import type { GroupSummary } from '../../api.ts'
import { carryOutMove, previewMove } from '../offset-moves.ts'
import { withPause } from './job-routes.ts'
import { type ApiContext, type Route, wholeOf } from './route.ts'

const MINUTES_MAX = 60
/** Fits the offsets of about 30,000 partitions. */
const OFFSETS_BYTES_MAX = 4 * 1024 * 1024

export const GROUP_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/groups',
    summary: `List the groups that the caller may describe, by name. With more than ${STATS_GROUPS_MAX} groups their statistics are null`,
    gives: 'GroupSummary[]',
    handle: async (_, context) => await withPauses(context, await summaries(context)),
  },
  {
    method: 'GET',
    path: '/groups-behind',
    summary:
      'Count the lagging groups, and list those with the highest lag. With many groups, each call checks the next batch of groups',
    gives: 'GroupsBehind',
    handle: async (_, { client, memory }) =>
      await memory.shared('groups-behind', () => memory.groups.laggingGroups({ client, memory })),
  },
  {
    method: 'GET',
    path: '/group-figures',
    summary: `Get the members, lag and health of at most ${STATS_GROUPS_MAX} groups`,
    query: { name: 'A group id; may be repeated' },
    gives: 'GroupSummary[]',
    handle: async ({ query }, context) => {
      const names = query.getAll('name')
      if (names.length > STATS_GROUPS_MAX) throw new HttpError(400, `Request at most ${STATS_GROUPS_MAX} groups`)
      return await withPauses(context, await groupStats(context, names))
    },
  },
  {
    method: 'GET',
    path: '/groups/{name}',
    summary: 'Describe a group with its members and its offsets by partition',
    gives: 'Group',
    handle: async ({ part }, context) => await withPause(context, await describe(context, part('name'))),
  },
  {
    method: 'DELETE',
    path: '/groups/{name}',
    summary: 'Delete an empty group and its offsets',
    handle: async ({ part }, { client }) => orThrow((await deleteGroups(client, [part('name')]))[0]),
  },
  {
    method: 'GET',
    path: '/groups/{name}/lag',
    summary: 'Get the lag history of each partition, by minute, or in larger steps for thousands of partitions',
    query: { minutes: `The length of the history. Default and maximum: ${MINUTES_MAX}` },
    gives: 'LagHistory',
    handle: async ({ part, query }, context) => {
      const minutes = wholeOf(query.get('minutes') ?? String(MINUTES_MAX), 'The number of minutes')
      return await lagHistory(context, part('name'), Math.min(MINUTES_MAX, Math.max(1, minutes)))
    },
  },
  {
    method: 'GET',
    path: '/groups/{name}/events',
    summary: 'List why a group has recently rebalanced, repeated or skipped records. The group need not exist any more',
    gives: 'EventList',
    handle: async ({ part }, { client }) => await listEvents(client, part('name')),
  },
  {
    method: 'POST',
    path: '/groups/{name}/offsets/plan',
    summary: 'Preview an offset reset. Changes nothing',
    takes: 'OffsetMove',
    bodyBytesMax: OFFSETS_BYTES_MAX,
    authorize: authorizeGroup,
    gives: 'OffsetPlan',
    changes: false,
    handle: async ({ part, body }, { client }) => await previewMove(client, part('name'), body),
  },
  {
    method: 'POST',
    path: '/groups/{name}/offsets',
    summary: 'Reset the offsets of an empty group. Returns the new offsets',
    takes: 'OffsetChange',
    bodyBytesMax: OFFSETS_BYTES_MAX,
    authorize: authorizeGroup,
    gives: 'OffsetPlan',
    handle: async ({ part, body }, { client }) => await carryOutMove(client, part('name'), body),
  },
]

/** Skips the groups without statistics, of which there may be thousands. */
async function withPauses(context: ApiContext, groups: readonly GroupSummary[]): Promise<GroupSummary[]> {
  return await Promise.all(groups.map((group) => (group.members === null ? group : withPause(context, group))))
}

/** Rejects unless the caller may describe the group. */
async function authorizeGroup(group: string, client: Client): Promise<void> {
  const [described] = await describeGroups(client, [group])
  if (described?.error?.error === 'GROUP_AUTHORIZATION_FAILED') throw described.error
}
