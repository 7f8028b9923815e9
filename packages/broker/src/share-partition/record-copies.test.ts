import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchOf, produceError, type Settings } from '../testing/broker-fixture.ts'
import { openTieredBroker, untilSegmentIsRemoved } from '../testing/tiered-broker.ts'
import { RecordCopier } from './record-copies.ts'

const VALUE_BYTES = 900

async function open(configs: Settings, settings: Settings = {}) {
  const opened = await openTieredBroker({
    configs: { 'internal.segment.bytes': '1000', ...configs },
    settings: { 'diskless.merge.interval.ms': '2000', ...settings },
    allowsDelay: true,
  })
  const { time, broker } = opened.fixture
  for (let count = 0; count < 3; count++) {
    const batch = batchOf({ records: [{ value: 'v'.repeat(VALUE_BYTES) }] })
    assert.equal(await time.until(produceError(opened.client, batch)), 'NONE')
  }
  const partition = [...broker.partitions()].find(({ topicName }) => topicName === 't')!
  const valueBytesAt = async (offset: number) =>
    (await time.until(new RecordCopier(partition, time).at(offset)))?.value?.length
  return { ...opened, valueBytesAt }
}

for (const [kind, configs] of [
  ['tiered', { 'local.retention.bytes': '1' }],
  ['diskless', { 'diskless.enable': 'true' }],
] as const) {
  test(`a record of a ${kind} topic is copied while its local segment is being deleted`, async () => {
    const opened = await open(configs)
    // A restart empties the in-memory tail, which would otherwise serve the read.
    await using fixture = await opened.fixture.restart()
    await untilSegmentIsRemoved(fixture)
    const partition = [...fixture.broker.partitions()].find(({ topicName }) => topicName === 't')!
    const copy = await fixture.time.until(new RecordCopier(partition, fixture.time).at(0))
    assert.equal(copy?.value?.length, VALUE_BYTES)
  })
}

test('a record is not treated as deleted while reads from the object store are throttled', async () => {
  const settings = { 'remote.log.manager.fetch.max.bytes.per.second': '50' }
  await using opened = await open({ 'local.retention.bytes': '1' }, settings)
  const { fixture, valueBytesAt } = opened
  await fixture.time.run(20_000)
  assert.equal(await valueBytesAt(0), VALUE_BYTES)
  await assert.rejects(valueBytesAt(1), /object store/)
  await fixture.time.run(60_000)
  assert.equal(await valueBytesAt(1), VALUE_BYTES)
})
