/** Tests records whose timestamps are older than their topic's retention when they arrive. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { alterPartitionReassignments, incrementalAlterConfigs, listTaskFailures } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

const RECORDS = 6
const UNTIERED = { 'remote.storage.enable': 'false' }

async function backfilled(configs: Record<string, string>, settings: Record<string, string> = {}) {
  const w = await tieredFixture({
    replicas: [1, 2],
    configs,
    settings: { 'log.cleaner.backoff.ms': '500', ...settings },
  })
  const { time } = w.cluster
  const producer = new Producer(w.client)
  for (let i = 0; i < RECORDS; i++) {
    const record = { key: `${i}`, value: `${i}`.padEnd(600), timestampMs: time.wallMs() - 30 * DAY_MS }
    await time.until(producer.send(TOPIC, record))
  }
  await time.until(producer.close())
  const warnings = () =>
    w.cluster.logger(1).lines.filter(({ fields }) => fields['event'] === 'retention.expired-on-arrival')
  return Object.assign(w, { warnings, startOffset: () => w.held(w.state().leader).logStartOffset })
}

test('by default a backfill is deleted, with one warning that lasts until the remedy is applied', async () => {
  await using w = await backfilled(UNTIERED)
  const { time } = w.cluster
  await time.run(5_000)
  assert.deepEqual([w.startOffset(), w.warnings().length], [RECORDS, 1])
  const failures = async () =>
    (await time.until(listTaskFailures(w.client))).map(({ task, subject }) => [task, subject])
  assert.deepEqual(await failures(), [['expired-records', TOPIC]])
  const changes = [{ name: 'retention.time.basis', operation: 'set', value: 'append' } as const]
  await time.until(incrementalAlterConfigs(w.client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
  await time.run(100)
  assert.deepEqual(await failures(), [])
})

for (const [name, configs, settings] of [
  ['a topic', { ...UNTIERED, 'retention.time.basis': 'append' }, {}],
  ['a compacted topic', { ...UNTIERED, 'retention.time.basis': 'append', 'cleanup.policy': 'compact,delete' }, {}],
  ['a tiered topic', {}, { 'log.retention.time.basis': 'append' }],
] as const) {
  test(`${name} that ages by append keeps a backfill for retention.ms, across restarts and leaders`, async () => {
    await using w = await backfilled(configs, settings)
    const { cluster } = w
    const { time } = cluster
    await time.run(5_000)
    time.jumpWall(6 * DAY_MS)
    cluster.crashBroker(1, { power: true })
    await cluster.startBroker(1)
    await time.untilTrue(() => w.state().isr.length === 2)
    await cluster.stopBroker(2)
    await cluster.startBroker(2)
    await time.until(alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: [1, 2, 3] }]))
    await time.run(5_000)
    assert.deepEqual([w.startOffset(), w.warnings().length], [0, 0])
    time.jumpWall(1.1 * DAY_MS)
    await time.run(5_000)
    assert.deepEqual(
      cluster.ids.map((id) => w.held(id).logStartOffset),
      [RECORDS, RECORDS, RECORDS],
    )
  })
}
