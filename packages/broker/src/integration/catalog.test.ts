/**
 * Tests the data that a broker writes to make the object store self-contained: topic names, settings, and merged
 * diskless records.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import { type BucketAccess, listClusters, listTopics, readPartition, type StoredTopic } from '@ottla/bucket'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { BrokerFixture, batchOf, produceOne } from '../testing/broker-fixture.ts'
import { alterBrokers, alterTopic, openTieredBroker, TIERED_BROKER } from '../testing/tiered-broker.ts'

const TIERED = { 'remote.storage.enable': 'true' }
const MINUTE_MS = 60_000

function accessOf({ objects: store, time }: BrokerFixture): BucketAccess {
  return { store, clock: time, timers: time, random: seededRandom(3), signal: new AbortController().signal }
}

async function storedAfter(fixture: BrokerFixture, delayMs: number): Promise<StoredTopic[]> {
  await fixture.time.run(delayMs)
  const access = accessOf(fixture)
  return await listTopics(access, (await listClusters(access))[0]!)
}

test('the stored descriptor of an empty topic is updated when its partitions, its settings or the cluster defaults change', async () => {
  await using opened = await openTieredBroker()
  const { fixture, client } = opened
  await fixture.createTopic(client, 'plain')
  const shape = async () => {
    return (await storedAfter(fixture, 3000)).map(({ state, descriptor }) => {
      const { name, partitions, configs, defaults } = descriptor!
      return [name, state, partitions, configs['max.message.bytes'], defaults['retention.ms']]
    })
  }
  assert.deepEqual(await shape(), [['t', 'active', 1, undefined, '604800000']])
  await client.request(CreatePartitions, 3, {
    topics: [{ name: 't', count: 3, assignments: null }],
    timeoutMs: 1000,
    validateOnly: false,
  })
  await alterTopic(client, { 'max.message.bytes': '5000' })
  assert.deepEqual(await shape(), [['t', 'active', 3, '5000', '604800000']])
  await alterBrokers(client, { 'log.retention.ms': '-1' })
  assert.deepEqual(await shape(), [['t', 'active', 3, '5000', '-1']])
  await alterTopic(client, { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
  assert.deepEqual(await shape(), [['t', 'removed', 3, '5000', '-1']])
})

test('the topic descriptor in the object store records whether the default cleanup policy allows deletion by retention', async () => {
  await using opened = await openTieredBroker()
  for (const [policy, stored] of Object.entries({ compact: '', 'compact,delete': 'delete', '': '' })) {
    assert.equal(await alterBrokers(opened.client, { 'log.cleanup.policy': policy }), '')
    assert.equal((await storedAfter(opened.fixture, 3000))[0]!.descriptor!.defaults['cleanup.policy'], stored)
  }
})

test('the records of an idle tiered partition are uploaded after segment.ms', async () => {
  await using opened = await openTieredBroker({ configs: { 'segment.ms': `${MINUTE_MS}` } })
  const { fixture, client } = opened
  const endsAfter = async (delayMs: number) => {
    const [topic] = await storedAfter(fixture, delayMs)
    const { manifest } = await readPartition(accessOf(fixture), { ...topic!, partition: 0 })
    return manifest?.segments.map(({ endOffset }) => endOffset) ?? []
  }
  await produceOne(client, batchOf())
  assert.deepEqual(await endsAfter(50_000), [])
  assert.deepEqual(await endsAfter(15_000), [1])
  assert.deepEqual(await endsAfter(5 * MINUTE_MS), [1])
})

test('a deleted topic is marked as removed in the object store even if its objects cannot be deleted', async (t) => {
  await using opened = await openTieredBroker()
  const { fixture, client } = opened
  const [old] = await storedAfter(fixture, 3000)
  t.mock.method(fixture.objects, 'delete', () => Promise.reject(new ObjectStoreError('No', 'denied')))
  await client.request(DeleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 })
  const topicId = await fixture.createTopic(client, 't', { configs: TIERED })
  const states = (await storedAfter(fixture, 3000)).map((topic) => [topic.topicId, topic.state])
  assert.deepEqual(Object.fromEntries(states), { [old!.topicId]: 'removed', [topicId]: 'active' })
})

test('a topic descriptor is re-uploaded if it is missing or the object store had an outage, but not if it is unchanged', async (t) => {
  await using opened = await openTieredBroker({ settings: { 'remote.log.manager.task.interval.ms': '30000' } })
  const { fixture, client } = opened
  await fixture.time.run(3000)
  const failing = t.mock.method(fixture.objects, 'put', () =>
    Promise.reject(new ObjectStoreError('Down', 'unavailable')),
  )
  await alterTopic(client, { 'retention.ms': '5' })
  await fixture.time.run(3000)
  failing.mock.restore()
  const [topic] = await storedAfter(fixture, MINUTE_MS)
  assert.equal(topic!.descriptor!.configs['retention.ms'], '5')
  assert.deepEqual(await storedAfter(fixture, 61 * MINUTE_MS), [topic])
  await fixture.objects.delete([`${topic!.clusterId}/${topic!.topicId}/topic.json`])
  assert.equal((await storedAfter(fixture, 61 * MINUTE_MS))[0]!.descriptor!.name, 't')
})

for (const restarts of [false, true]) {
  test(`a single diskless record is added to a manifest within 12 minutes${restarts ? ', also after a restart' : ''}`, async () => {
    const { 'object.store': store, 'remote.log.storage.system.enable': enable } = TIERED_BROKER
    const first = await BrokerFixture.start({
      settings: { 'object.store': store!, 'remote.log.storage.system.enable': enable! },
    })
    await first.createTopic(await first.connect(), 't', { configs: { ...TIERED, 'diskless.enable': 'true' } })
    await first.time.run(45_000)
    assert.equal(
      (await first.time.until(produceOne(await first.connect({ allowsDelay: true }), batchOf()))).errorCode,
      0,
    )
    await first.time.run(9 * MINUTE_MS)
    await using fixture = restarts ? await first.restart() : first
    const [topic] = await storedAfter(fixture, 3 * MINUTE_MS)
    const { manifest } = await readPartition(accessOf(fixture), { ...topic!, partition: 0 })
    assert.equal(manifest?.segments.at(-1)?.endOffset, 1)
  })
}
