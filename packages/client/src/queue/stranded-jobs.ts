/** Reports high and low jobs that no worker takes, as after a deployment has removed the option `priorities`. */
import { pause } from '@ottla/base/time'
import { describeGroups } from '../admin/groups.ts'
import { describeTopics } from '../admin/topics.ts'
import type { Client } from '../client.ts'
import { UsageError } from '../errors.ts'
import { countUnfinished } from './job-counts.ts'
import { topicOf } from './queue-setup.ts'

const CHECK_INTERVAL_MS = 30_000

/** Runs in a worker without priorities, until the signal aborts. Reports once each time that jobs become stranded. */
export async function reportStrandedJobs(
  client: Client,
  { queue, signal }: { queue: string; signal: AbortSignal },
): Promise<void> {
  for (let wasStranded = false; !signal.aborted;) {
    // The check is advisory, so a failure leaves its outcome as it was.
    const found: boolean | 'denied' = await hasStrandedJobs(client, { queue, signal }).catch(() => wasStranded)
    // Brokers log each denial.
    if (found === 'denied') return
    if (found && !wasStranded && !signal.aborted) {
      const error = new UsageError('No worker has the option priorities: true; keep it until those jobs have run')
      client.events.emit({ type: 'queue-failed', queue, task: 'run its high and low jobs', error })
    }
    wasStranded = found
    await pause(CHECK_INTERVAL_MS, { timers: client.ports.timers, signal })
  }
}

async function hasStrandedJobs(
  client: Client,
  { queue, signal }: { queue: string; signal: AbortSignal },
): Promise<boolean | 'denied'> {
  const described = await describeTopics(client, [topicOf(queue, 'high'), topicOf(queue, 'low')], { signal })
  if (described.every(({ error }) => error?.error === 'TOPIC_AUTHORIZATION_FAILED')) return 'denied'
  const topics = described.filter(({ error }) => error === null).map(({ name }) => name)
  if (topics.length === 0) return false
  const { members } = (await describeGroups(client, [queue], { signal }))[0]!
  if (members.some(({ assignment }) => assignment.some(({ topic }) => topics.includes(topic)))) return false
  return (await countUnfinished(client, { queue, topics }, { signal })) > 0
}
