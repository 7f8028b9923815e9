/** Sets up a queue with dead jobs, without running a worker. */
import assert from 'node:assert/strict'
import { incrementalAlterConfigs } from '../admin/configs.ts'
import { createTopics } from '../admin/topics.ts'
import type { Client } from '../client.ts'
import { Producer } from '../producer/producer.ts'

/** The queue `q` has the dead jobs `a` and `b` in partition 0 of `q.dead`, and `c` and `d` in partition 1. */
export async function addDeadJobs(client: Client): Promise<void> {
  await createTopics(
    client,
    ['q', 'q.dead'].map((name) => ({ name, partitions: 2, replicationFactor: 1 })),
  )
  const changes = Object.entries({ 'topic.name': 'q.dead', 'copy.record.enable': 'true' }).map(([name, value]) => {
    return { name: `errors.deadletterqueue.${name}`, operation: 'set' as const, value }
  })
  const [outcome] = await incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'q' }, changes }])
  assert.ifError(outcome!.error)
  for (const value of 'abcd') await addDeadLetter(client, { partition: value < 'c' ? 0 : 1, value })
}

export async function addDeadLetter(
  client: Client,
  { partition = 1, value = 'e' as string | null, topic = 'q', group = 'q' },
): Promise<void> {
  await using producer = new Producer(client)
  const headers = Object.entries({ topic, group }).map(([name, text]) => ({ key: `__dlq.errors.${name}`, value: text }))
  await producer.send('q.dead', { partition, value, headers })
}
