/** The routes that count, pause and retry the jobs of a queue. */

import { withTimeout } from '@ottla/base/time'
import { ProducerFencedError } from '@ottla/client/errors'
import { controlTopicOf, countJobs, groupSettings, moveDeadJobs, readPaused, setPaused } from '@ottla/client/queue'
import { onTopic } from '@ottla/insight/access'
import { checkJobRetry } from '@ottla/insight/changes'
import type { Access } from '@ottla/insight/cluster'
import { GROUP_MS_MAX } from '@ottla/insight/groups'
import { HttpError } from '@ottla/service'
import type { GroupSummary } from '../../api.ts'
import { failureOf } from '../change-results.ts'
import { refusedRepair } from '../record-resends.ts'
import { flagOf, objectOf, type Route, wholeOf } from './route.ts'

export const JOB_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/groups/{name}/jobs',
    summary: 'Count the waiting, active, delayed and dead jobs of a queue, or records of a share group',
    gives: 'JobCounts',
    handle: async ({ part }, { client }) => {
      const options = { timeoutMs: GROUP_MS_MAX }
      const { deadTopic } = await groupSettings(client, part('name'), options)
      return { ...(await countJobs(client, part('name'), options)), deadTopic }
    },
  },
  {
    method: 'PATCH',
    path: '/groups/{name}/jobs',
    summary: 'Pause or resume the workers of a queue',
    takes: 'QueueChange',
    handle: async ({ part, body }, { client }) => {
      const isPaused = flagOf(objectOf(body), 'paused')
      const { deadTopic } = await groupSettings(client, part('name'))
      if (deadTopic === null) throw new HttpError(404, `"${part('name')}" is not a queue`)
      await setPaused(client, part('name'), { isPaused })
    },
  },
  {
    method: 'POST',
    path: '/groups/{name}/jobs/retry',
    summary:
      'Retry the dead jobs of a queue. Each job is retried only once. Returns 409 if another retry takes over, or another group would get the jobs',
    query: { partition: 'With offset: the position of the only dead letter to retry', offset: 'Its offset' },
    gives: 'RetriedJobs',
    handle: async ({ part, query }, { client, memory, signal }) => {
      const whole = (name: string): number => wholeOf(query.get(name) ?? '', `The ${name}`)
      const only = query.size === 0 ? undefined : { partition: whole('partition'), offset: whole('offset') }
      await checkJobRetry({ client, memory }, part('name'), signal).catch(refusedRepair)
      const { error, ...moved } = await moveDeadJobs(client, part('name'), { only, signal }).catch((error: Error) => {
        throw explained(error)
      })
      if (error === null) return moved
      throw failureOf([explained(error)], `Jobs that were retried before the failure: ${moved.retried}`)
    },
  },
]

function explained(cause: Error): Error {
  if (!(cause instanceof ProducerFencedError)) return cause
  return new HttpError(409, 'Another retry of this queue has taken over', { code: 'RETRY_TAKEN_OVER', cause })
}

/** Marks a paused queue. A pause that cannot be read is left out, because the lag is still worth showing. */
export async function withPause<Group extends GroupSummary>({ client, memory }: Access, group: Group): Promise<Group> {
  const { name, protocol } = group
  if (protocol !== 'share' || !(await memory.permissions.allows(client, onTopic('read', controlTopicOf(name)))))
    return group
  const read = () => memory.shared(`pause of ${name}`, () => readPaused(client, name))
  const isPaused = await withTimeout(read, { timers: client.ports.timers, timeoutMs: GROUP_MS_MAX }).catch(() => false)
  return isPaused ? { ...group, paused: true } : group
}
