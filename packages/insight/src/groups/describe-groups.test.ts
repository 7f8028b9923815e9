/** What cannot be determined about a group or a topic is reported as unknown, never as fine or as 0. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withProperty } from '@ottla/base/testing/with-property.ts'
import { Broker } from '@ottla/broker'
import { type Client, openClient } from '@ottla/client'
import { alterGroupOffsets, createAcls, createTopics, describeGroups } from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { allTopics } from '../cluster/cluster-state.ts'
import { topicStats } from '../cluster/topic-stats.ts'
import { ClusterMemory } from '../cluster-memory.ts'
import type { Group } from '../views.ts'
import { describe, groupStats, isHealthKnown } from './describe-groups.ts'
import { groupsOfTopic } from './groups-of-topic.ts'
import { uncommittedPartitions } from './uncommitted-partitions.ts'

const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}

/**
 * Partitions 0 and 1 of `orders` have one record each, an hour old, and partition 2 has none. The group `billing` has
 * these commits.
 */
async function open(commits: Readonly<Record<number, number>>) {
  const stack = new AsyncDisposableStack()
  const { bootstrap } = stack.use(await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS }))
  const client = stack.use(await openClient({ bootstrap }))
  await createTopics(client, [{ name: 'orders', partitions: 3 }])
  const producer = stack.use(new Producer(client))
  const timestampMs = client.ports.clock.wallMs() - 3_600_000
  for (const partition of [0, 1]) await producer.send('orders', { partition, value: 'v', timestampMs })
  const offsets = Object.entries(commits).map(([partition, offset]) => ({
    topic: 'orders',
    partition: Number(partition),
    offset,
  }))
  if (offsets.length > 0) await alterGroupOffsets(client, 'billing', { offsets })
  /** Adds a member that never commits. */
  const join = async (): Promise<void> => {
    const options = {
      group: 'billing',
      topics: ['orders'],
      from: 'beginning',
      autoCommit: false,
      protocol: 'classic',
    } as const
    await stack
      .use(await GroupConsumer.join(client, options))
      .records()
      .next()
  }
  const deny = async (resourceName: string, resourceType: 'topic' | 'group' = 'topic'): Promise<void> => {
    const acl = {
      resourceType,
      patternType: 'literal',
      principal: 'User:*',
      host: '*',
      operation: 'all',
      permission: 'deny',
    } as const
    await createAcls(client, [{ ...acl, resourceName }])
  }
  return { client, join, deny, [Symbol.asyncDispose]: () => stack.disposeAsync() }
}

const accessOf = (client: Client) => ({ client, memory: new ClusterMemory() })
const totalsOf = ({ verdict, lag, unknownPartitions }: Group) => [verdict, lag, unknownPartitions]
const rowsOf = ({ offsets }: Group) =>
  offsets.map((row) => [row.committed, row.end, row.lag, row.verdict ?? row.unknown])

test('an assigned partition with records but no commit is listed, and its group is not fine', async () => {
  await using opened = await open({ 0: 1 })
  const { client } = opened
  await opened.join()
  const group = await describe(accessOf(client), 'billing')
  assert.deepEqual([...totalsOf(group), group.lagSeconds], [null, null, 1, null])
  assert.deepEqual(rowsOf(group), [
    [1, 1, 0, 'fine'],
    [null, 1, null, 'no-commit'],
    [null, 0, 0, 'fine'],
  ])
  const [summary] = await groupStats(accessOf(client), ['billing'])
  assert.deepEqual([summary!.verdict, isHealthKnown(summary!)], [null, false])
  assert.deepEqual(await groupsOfTopic({ client, memory: new ClusterMemory() }, 'orders'), [
    { name: 'billing', lag: null },
  ])
  const [described] = await describeGroups(client, ['billing'])
  const members = described!.members.map((member) => ({ ...member, assignment: [] }))
  const rebalancing = await uncommittedPartitions(
    { client, memory: new ClusterMemory() },
    {
      group: { groupId: 'billing', members },
      committed: [group.offsets[0]!],
    },
  )
  assert.deepEqual(
    rebalancing.map(({ partition, lag }) => [partition, lag]),
    [
      [1, null],
      [2, 0],
    ],
  )
})

test('a group that has committed nothing is listed among the readers of its topic', async () => {
  await using opened = await open({})
  await opened.join()
  assert.deepEqual(totalsOf(await describe(accessOf(opened.client), 'billing')), [null, null, 2])
  assert.deepEqual(await groupsOfTopic({ ...opened, memory: new ClusterMemory() }, 'orders'), [
    { name: 'billing', lag: null },
  ])
})

test('a group that the user may list but not describe is not shown as a possible reader of a topic', async () => {
  await using opened = await open({ 0: 1 })
  await opened.deny('billing', 'group')
  assert.deepEqual(await groupsOfTopic({ ...opened, memory: new ClusterMemory() }, 'orders'), [])
})

test('a group that has moved on to another topic keeps its lag in the old one', async () => {
  await using opened = await open({})
  const { client } = opened
  await createTopics(client, [{ name: 'old', partitions: 2 }])
  await using producer = new Producer(client)
  for (const partition of [0, 1]) await producer.send('old', { partition, value: 'v' })
  await alterGroupOffsets(client, 'billing', { offsets: [{ topic: 'old', partition: 0, offset: 0 }] })
  await opened.join()
  assert.deepEqual(await groupsOfTopic({ client, memory: new ClusterMemory() }, 'old'), [{ name: 'billing', lag: 1 }])
})

test('a partition whose trend the user may not see keeps its group from being fine', async () => {
  await using opened = await open({ 0: 1, 1: 0 })
  await opened.deny('__consumer_offsets')
  const group = await describe(accessOf(opened.client), 'billing')
  assert.deepEqual([totalsOf(group), isHealthKnown(group)], [[null, 1, undefined], false])
  assert.deepEqual(rowsOf(group), [
    [1, 1, 0, 'fine'],
    [0, 1, 1, 'no-history'],
  ])
})

test('the partitions of a topic that the user may not describe are listed as such', async () => {
  await using opened = await open({ 0: 1 })
  await opened.join()
  await opened.deny('orders')
  const group = await describe(accessOf(opened.client), 'billing')
  assert.deepEqual(
    [totalsOf(group), rowsOf(group)],
    [[null, null, 3], Array(3).fill([null, null, null, 'not-authorized'])],
  )
})

test('a partition without a leader keeps its group from being fine, and leaves the totals of its topic unknown', async () => {
  await using opened = await open({ 0: 1, 1: 0 })
  const { metadata } = opened.client
  const leader = (topic: string, partition: number) =>
    topic === 'orders' && partition === 1 ? undefined : metadata.leader(topic, partition)
  const client = withProperty(opened.client, 'metadata', withProperty(metadata, 'leader', leader))
  const group = await describe(accessOf(client), 'billing')
  assert.deepEqual(
    [totalsOf(group), rowsOf(group)],
    [
      [null, null, 1],
      [
        [1, 1, 0, 'fine'],
        [0, null, null, 'no-leader'],
      ],
    ],
  )
  const [stats] = await topicStats(accessOf(client), ['orders'])
  assert.deepEqual([stats!.records, stats!.bytes], [null, null])
})

test('the topic of the schema registry is listed with the ordinary topics, as scripts for 0.4.0 expect', async () => {
  await using opened = await open({})
  await createTopics(opened.client, [{ name: '_schemas' }, { name: '_other' }])
  const shown = (await allTopics(accessOf(opened.client))).filter(({ isInternal }) => !isInternal)
  assert.deepEqual(
    shown.map(({ name }) => name),
    ['_other', '_schemas', 'orders'],
  )
})
