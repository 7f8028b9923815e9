import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QUARANTINE_MS } from '@ottla/broker/testing/internals.ts'
import { electLeaders } from '@ottla/client/admin'
import { endOffsetOf } from '@ottla/protocol/records'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { manifestIn, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

test('a diskless partition survives two consecutive unclean elections, but loses the records whose objects were deleted between them', async () => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '1000000', 'retention.ms': '-1' }
  const settings = { 'diskless.merge.interval.ms': '5000' }
  await using fixture = await tieredFixture({
    replicas: [3, 1, 2],
    configs: { ...configs, 'min.insync.replicas': '1' },
    settings,
  })
  const { cluster } = fixture
  const leadAlone = async (id: number): Promise<void> => {
    await cluster.startBroker(id)
    await cluster.time.run(15_000)
    await cluster.time.until(electLeaders(fixture.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
    await cluster.time.untilTrue(() => fixture.state().leader === id)
  }
  const endQuarantine = async (): Promise<void> => {
    await cluster.time.run(40_000)
    cluster.time.jumpWall(QUARANTINE_MS)
    await cluster.time.run(20_000)
  }
  await fixture.put(4)
  await cluster.stopBroker(2)
  await fixture.put(6, 'lost')
  for (const id of [1, 3]) await cluster.stopBroker(id)
  await leadAlone(2)
  // The broker deletes the objects for all records that it stored during its first term as leader.
  await cluster.startBroker(3)
  await endQuarantine()
  for (const id of [3, 2]) await cluster.stopBroker(id)
  await leadAlone(1)
  assert.deepEqual([fixture.held(1).log.logStartOffset, fixture.held(1).logEndOffset], [0, 10])
  await fixture.put(2, 'third')
  await cluster.time.run(30_000)
  assert.deepEqual(await fixture.read(), ['0', '1', '2', '3', 'third10', 'third11'])
  const logged = cluster.logger(1).lines.filter(({ message }) => message.startsWith('A partition has lost records'))
  assert.deepEqual(
    logged.map(({ fields }) => fields),
    [{ event: 'diskless.records-lost', topic: 't', partition: 0, firstOffset: 4, lastOffset: 9 }],
  )
  for (const id of [2, 3]) await cluster.startBroker(id)
  await cluster.time.untilTrue(() => fixture.state().isr.length === 3)
  await endQuarantine()
  assert.deepEqual(await cluster.time.until(cluster.objects.list('diskless/')), [])
})

test('a stale leader continues after a merged segment that ends beyond its log, once the lost manifest is rebuilt', async () => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '1000000', 'retention.ms': '-1' }
  const settings = { 'diskless.merge.interval.ms': '30000' }
  await using fixture = await tieredFixture({ replicas: [3, 2], configs, settings })
  const { cluster } = fixture
  await fixture.put(2)
  await cluster.stopBroker(2)
  await fixture.put(2, 'merged')
  await cluster.time.run(120_000)
  assert.deepEqual(await cluster.time.until(cluster.objects.list('diskless/')), [])
  await cluster.stopBroker(3)
  const { keyOf, stored } = (await manifestIn(cluster))!
  assert.deepEqual(
    stored.manifest.segments.map(({ startOffset, endOffset }) => [startOffset, endOffset]),
    [[0, 4]],
  )
  await cluster.time.until(cluster.objects.delete([keyOf(MANIFEST_NAME)]))
  await cluster.startBroker(2)
  await cluster.time.run(15_000)
  await cluster.time.until(electLeaders(fixture.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  await cluster.time.run(10_000)
  assert.ok(fixture.held(2).recovery.isActive)
  await fixture.rebuild()
  await fixture.put(3, 'new')
  await cluster.time.run(120_000)
  assert.deepEqual(await fixture.read(), ['0', '1', 'merged2', 'merged3', 'new4', 'new5', 'new6'])
})

test('a replica’s backup of truncated records contains the record data, not object references', async () => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '1000000' }
  await using fixture = await tieredFixture({ replicas: [3, 2], configs })
  const { cluster } = fixture
  await fixture.put(1)
  await cluster.stopBroker(2)
  await fixture.put(2, 'lost')
  await cluster.stopBroker(3)
  await cluster.startBroker(2)
  await cluster.time.run(15_000)
  await cluster.time.until(electLeaders(fixture.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  const [, , missing] = await cluster.time.until(cluster.objects.list('diskless/'))
  await cluster.time.until(cluster.objects.delete([missing!.key]))
  await cluster.startBroker(3)
  await cluster.time.untilTrue(() => fixture.state().isr.length === 2)
  const { fields } = cluster.logger(3).lines.find(({ fields }) => fields.event === 'replica.truncated-records-saved')!
  const copy = cluster.disk(3).readFile(String(fields.path))
  assert.deepEqual(String(copy).match(/lost\d/g), ['lost1'])
  assert.equal(endOffsetOf(copy), 3)
})

test('a new leader merges the previous leader’s records without waiting for the merge interval', async () => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '1000000' }
  await using fixture = await tieredFixture({ replicas: [1, 2], configs })
  await fixture.put(2)
  await fixture.cluster.time.run(10_000)
  assert.deepEqual(await fixture.objects(), [])
  await fixture.cluster.stopBroker(1)
  await fixture.cluster.time.run(10_000)
  assert.deepEqual(await fixture.objects(), [0])
})
