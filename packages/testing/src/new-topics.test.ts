/**
 * Tests consumers that subscribe before their topic exists. The heartbeats are too rare for any of them to deliver the
 * assignment.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from './index.ts'

/** Just below the default session timeouts, so that the test's deadline outlasts stalls. */
const HEARTBEAT_MS = 40_000
const settings = {
  'group.consumer.max.heartbeat.interval.ms': `${HEARTBEAT_MS}`,
  'group.share.max.heartbeat.interval.ms': `${HEARTBEAT_MS}`,
  'group.consumer.heartbeat.interval.ms': `${HEARTBEAT_MS}`,
  'group.share.heartbeat.interval.ms': `${HEARTBEAT_MS}`,
}

test('each kind of consumer is assigned a topic that another client creates, before its next heartbeat', async () => {
  await using cluster = await TestCluster.start({ settings })
  await using kafka = new Kafka({ brokers: cluster.bootstrap })
  await using other = new Kafka({ brokers: cluster.bootstrap })
  const admin = await other.admin()
  const topics = ['late']
  const consumers = [
    await kafka.consumer({ group: 'a', topics }),
    await kafka.consumer({ group: 'b', topics, protocol: 'classic', heartbeatIntervalMs: HEARTBEAT_MS }),
    await kafka.shareConsumer({ group: 'c', topics }),
  ]
  const { timers } = (await kafka.client()).ports
  const deadline = new AbortController()
  const { signal } = deadline
  const timer = timers.after(HEARTBEAT_MS * 0.8, () => deadline.abort())
  while ((await admin.listGroups({ states: ['Stable'], signal })).length < 3) await timers.sleep(10, { signal })
  await admin.createTopics([{ name: 'late' }])
  while (consumers.some(({ assignment }) => assignment.length === 0)) await timers.sleep(10, { signal })
  timer.cancel()
  for (const { assignment } of consumers) assert.equal(assignment[0]!.topic, 'late')
})

test('a consumer creates its topics only with autoCreateTopics', async () => {
  await using cluster = await TestCluster.start()
  await using kafka = new Kafka({ brokers: cluster.bootstrap })
  await kafka.consumer({ group: 'a', topics: ['not'] })
  await kafka.shareConsumer({ group: 'b', topics: ['not'] })
  const consumer = await kafka.consumer({ group: 'c', topics: ['joined'], autoCreateTopics: true })
  await consumer.subscribe(['joined', 'subscribed'])
  await kafka.shareConsumer({ group: 'd', topics: ['shared'], autoCreateTopics: true })
  const topics = (await (await kafka.admin()).listTopics()).filter(({ isInternal }) => !isInternal)
  assert.deepEqual(topics.map(({ name }) => name).sort(), ['joined', 'shared', 'subscribed'])
})
