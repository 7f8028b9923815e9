import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { BrokerFixture, NOW_MS } from '../../testing/broker-fixture.ts'
import type { RawClient } from '../../testing/raw-client.ts'

const ROUNDS_MAX = 1000

/** A broker on which the offsets topic exists and is fully loaded. */
async function loaded(fixture: BrokerFixture, client: RawClient): Promise<void> {
  await client.request(FindCoordinator, 4, { coordinatorKeys: ['g'] })
  for (let rounds = 0; rounds < ROUNDS_MAX; rounds++) {
    if ((await listed(client)) !== 'COORDINATOR_LOAD_IN_PROGRESS') return
    await fixture.time.run(1)
  }
  assert.fail('The groups were not loaded in time')
}

async function listed(client: RawClient): Promise<string> {
  const { errorCode, groups } = await client.request(ListGroups, 4, { statesFilter: [] })
  return errorCode === 0 ? groups.map((group) => `${group.groupId} ${group.groupState}`).join() : errorName(errorCode)
}

function sendCommit(client: RawClient, committedOffset: number): void {
  const partitions = [{ partitionIndex: 0, committedOffset, committedMetadata: 'm' }]
  client.send(OffsetCommit, 8, { groupId: 'g', memberId: '', topics: [{ name: 't', partitions }] })
}

async function committed(client: RawClient): Promise<string> {
  const reply = await client.receive(OffsetCommit, 8)
  return errorName(reply!.topics[0]!.partitions[0]!.errorCode)
}

function commit(client: RawClient, committedOffset: number): Promise<string> {
  sendCommit(client, committedOffset)
  return committed(client)
}

async function fetched(client: RawClient): Promise<number | string> {
  const topics = [{ name: 't', partitionIndexes: [0] }]
  const { groups } = await client.request(OffsetFetch, 8, { groups: [{ groupId: 'g', topics }] })
  const [group] = groups
  return group!.errorCode === 0 ? group!.topics[0]!.partitions[0]!.committedOffset : errorName(group!.errorCode)
}

test('__consumer_offsets is created by the first coordinator lookup, and no coordinator exists before then', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  assert.deepEqual([await commit(client, 1), await fetched(client)], ['NOT_COORDINATOR', 'NOT_COORDINATOR'])
  assert.equal(await listed(client), '')
  await loaded(fixture, client)
  assert.deepEqual([await commit(client, 1), await fetched(client)], ['NONE', 1])
})

test('offsets and members survive a restart of the broker', async () => {
  const fixture = await BrokerFixture.start({ settings: { 'group.initial.rebalance.delay.ms': '0' } })
  const first = await fixture.connect()
  await fixture.createTopic(first, 't')
  await loaded(fixture, first)
  assert.equal(await commit(first, 7), 'NONE')
  const protocols = [{ name: 'range', metadata: Buffer.from('m') }]
  const join = { groupId: 'h', sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000, protocolType: 'x', protocols }
  first.send(JoinGroup, 3, { ...join, memberId: '' })
  await fixture.time.run(1)
  const { memberId, generationId } = (await first.receive(JoinGroup, 3))!
  const member = { groupId: 'h', memberId, generationId }
  await first.request(SyncGroup, 2, { ...member, assignments: [{ memberId, assignment: Buffer.from('a') }] })
  await using second = await fixture.restart()
  const client = await second.connect()
  await loaded(second, client)
  assert.equal(await fetched(client), 7)
  assert.equal((await client.request(Heartbeat, 3, member)).errorCode, 0)
  const synced = await client.request(SyncGroup, 2, { ...member, assignments: [] })
  assert.equal(String(synced.assignment), 'a')
})

test('deleting __consumer_offsets needs deletion.protection=false, removes all groups, and permits new ones', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  for (const name of ['t', 'other']) await fixture.createTopic(client, name)
  await loaded(fixture, client)
  await commit(client, 7)
  const remove = async (topicNames: string[]) => {
    const { responses } = await client.request(DeleteTopics, 5, { topicNames, timeoutMs: 1000 })
    return Object.fromEntries(responses.map(({ name, errorCode }) => [name, errorName(errorCode)]))
  }
  assert.deepEqual(await remove(['__consumer_offsets', 'other']), {
    __consumer_offsets: 'POLICY_VIOLATION',
    other: 'NONE',
  })
  assert.equal(await listed(client), 'g Empty')
  const resource = { resourceType: 2, resourceName: '__consumer_offsets' }
  const { results } = await client.request(DescribeConfigs, 4, {
    resources: [{ ...resource, configurationKeys: ['deletion.protection'] }],
  })
  assert.equal(results[0]!.configs[0]!.value, 'true')
  const configs = [{ name: 'deletion.protection', configOperation: 0, value: 'false' }]
  await client.request(IncrementalAlterConfigs, 1, { resources: [{ ...resource, configs }], validateOnly: false })
  assert.deepEqual(await remove(['__consumer_offsets']), { __consumer_offsets: 'NONE' })
  assert.equal(await fetched(client), 'NOT_COORDINATOR')
  await loaded(fixture, client)
  assert.deepEqual([await listed(client), await fetched(client)], ['', -1])
})

test('deleting a topic removes its offsets', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const topicId = await fixture.createTopic(client, 't')
  await loaded(fixture, client)
  await commit(client, 7)
  await client.request(DeleteTopics, 6, { topics: [{ topicId }], timeoutMs: 1000 })
  assert.equal(await fetched(client), -1)
})

test('an offset commit times out if its disk write stalls, and takes effect once the write completes', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await loaded(fixture, client)
  fixture.disk.holdSyncs()
  sendCommit(client, 7)
  await fixture.time.run(5000)
  assert.equal(await committed(client), 'COORDINATOR_NOT_AVAILABLE')
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  assert.equal(await fetched(client), 7)
})

const FREQUENT_CHECKS = {
  'offsets.topic.num.partitions': '1',
  'offsets.retention.check.interval.ms': '1000',
  'connections.max.idle.ms': '-1',
}

test('a stopped group keeps its offsets for months, and is dormant from the eighth day to its next commit', async () => {
  await using fixture = await BrokerFixture.start({ settings: FREQUENT_CHECKS })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await loaded(fixture, client)
  await commit(client, 7)
  const stateAfter = async (days: number) => {
    fixture.time.jumpWall(days * DAY_MS)
    await fixture.time.run(3_000)
    const count = async (statesFilter: string[]) =>
      (await client.request(ListGroups, 4, { statesFilter })).groups.length
    return { offset: await fetched(client), empty: await count(['Empty']), dormant: await count(['Dormant']) }
  }
  assert.deepEqual(await stateAfter(6), { offset: 7, empty: 1, dormant: 0 })
  assert.deepEqual(await stateAfter(2), { offset: 7, empty: 1, dormant: 1 })
  assert.deepEqual(await stateAfter(400), { offset: 7, empty: 1, dormant: 1 })
  await commit(client, 8)
  assert.deepEqual(await stateAfter(0), { offset: 8, empty: 1, dormant: 0 })
})

test('offsets outlast a jump of the clock until the deletion time follows it', async () => {
  await using fixture = await BrokerFixture.start({
    settings: { ...FREQUENT_CHECKS, 'offsets.retention.minutes': '10080' },
  })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await loaded(fixture, client)
  await commit(client, 7)
  Object.assign(fixture.time, { evidence: () => ({ witnessed: [{ fromMs: 0, toMs: NOW_MS }] }) })
  fixture.time.jumpWall(30 * DAY_MS)
  await fixture.time.run(2_000)
  assert.equal(await fetched(client), 7)
  Object.assign(fixture.time, { evidence: undefined })
  await fixture.time.run(2_000)
  assert.equal(await fetched(client), -1)
})
