/** Consumer groups: list, members and lag, deletion, and moving their offsets. */
import { deleteGroups } from '@ottla/client/admin'
import { countJobs, groupSettings, retryDeadJobs } from '@ottla/client/queue'
import { describe, FIGURES_MAX, figures, GROUP_MS_MAX, lagHistory, summaries } from '@ottla/insight/groups'
import { HttpError, orThrow } from '@ottla/service'
import { carryOut, moveOf, planMove, plannedChange } from '../offset-moves.ts'
import { type Route, wholeOf } from './route.ts'

const MINUTES_MAX = 60

export const GROUP_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/groups',
    summary: `All groups that the caller may see, by name. With more than ${FIGURES_MAX} groups their figures are null`,
    gives: 'GroupSummary[]',
    answer: async (_, context) => await summaries(context),
  },
  {
    method: 'GET',
    path: '/groups-behind',
    summary: 'How many groups do not keep up, and which are furthest behind. Each call counts some more of many groups',
    gives: 'GroupsBehind',
    answer: async (_, { client, memory }) =>
      await memory.shared('groups-behind', () => memory.groups.look({ client, memory })),
  },
  {
    method: 'GET',
    path: '/group-figures',
    summary: `Members, lag and verdict of at most ${FIGURES_MAX} groups`,
    query: { name: 'A group; may be repeated' },
    gives: 'GroupSummary[]',
    answer: async ({ query }, context) => {
      const names = query.getAll('name')
      if (names.length > FIGURES_MAX) throw new HttpError(400, `Ask for at most ${FIGURES_MAX} groups`)
      return await figures(context, names)
    },
  },
  {
    method: 'GET',
    path: '/groups/{name}',
    summary: 'A group with its members, and its offsets by partition',
    gives: 'Group',
    answer: async ({ part }, context) => await describe(context, part('name')),
  },
  {
    method: 'DELETE',
    path: '/groups/{name}',
    summary: 'Delete a group without members, with its offsets',
    answer: async ({ part }, { client }) => orThrow((await deleteGroups(client, [part('name')]))[0]),
  },
  {
    method: 'GET',
    path: '/groups/{name}/lag',
    summary: 'The lag of each partition over time, minute by minute, or in larger steps if there are thousands',
    query: { minutes: `How far to go back: ${MINUTES_MAX} if it is missing, and at most` },
    gives: 'LagHistory',
    answer: async ({ part, query }, context) => {
      const minutes = wholeOf(query.get('minutes') ?? String(MINUTES_MAX), 'The number of minutes')
      return await lagHistory(context, part('name'), Math.min(MINUTES_MAX, Math.max(1, minutes)))
    },
  },
  {
    method: 'GET',
    path: '/groups/{name}/jobs',
    summary: 'How many jobs of a queue, or records of a share group, are waiting, active, delayed and dead',
    gives: 'JobCounts',
    answer: async ({ part }, { client }) => {
      const options = { timeoutMs: GROUP_MS_MAX }
      const { deadTopic } = await groupSettings(client, part('name'), options)
      return { ...(await countJobs(client, part('name'), options)), deadTopic }
    },
  },
  {
    method: 'POST',
    path: '/groups/{name}/jobs/retry',
    summary: 'Move the dead jobs of a queue back into it, each once',
    gives: 'RetriedJobs',
    answer: async ({ part }, { client, signal }) => await retryDeadJobs(client, part('name'), { signal }),
  },
  {
    method: 'POST',
    path: '/groups/{name}/offsets/plan',
    summary: 'Say where offsets would go. Changes nothing',
    takes: 'OffsetMove',
    gives: 'OffsetPlan',
    changes: false,
    answer: async ({ part, body }, { client }) => await planMove(client, part('name'), moveOf(body)),
  },
  {
    method: 'POST',
    path: '/groups/{name}/offsets',
    summary: 'Move offsets of a group without members. The answer says where they are now',
    takes: 'OffsetChange',
    gives: 'OffsetPlan',
    answer: async ({ part, body }, { client }) => {
      const plan = await plannedChange(client, part('name'), body)
      await carryOut(client, part('name'), plan)
      return plan
    },
  },
]
