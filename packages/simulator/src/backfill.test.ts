/** Tests that retention counts from the append, also for old timestamps and on a replica that is copied later. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { alterPartitionReassignments } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

const RECORDS = 6
const UNTIERED = { 'remote.storage.enable': 'false' }

async function backfilled(configs: Record<string, string>) {
  const w = await tieredFixture({
    replicas: [1, 2],
    configs,
    settings: { 'log.cleaner.backoff.ms': '500' },
  })
  const { time } = w.cluster
  const producer = new Producer(w.client)
  for (let i = 0; i < RECORDS; i++) {
    const record = { key: `${i}`, value: `${i}`.padEnd(600), timestampMs: time.wallMs() - 30 * DAY_MS }
    await time.until(producer.send(TOPIC, record))
  }
  await time.until(producer.close())
  return Object.assign(w, { startOffset: () => w.held(w.state().leader).logStartOffset })
}

test('a topic that ages by timestamp deletes a backfill at once', async () => {
  await using w = await backfilled({ ...UNTIERED, 'retention.time.basis': 'timestamp' })
  await w.cluster.time.run(5_000)
  assert.equal(w.startOffset(), RECORDS)
})

for (const [name, configs] of [
  ['a topic', UNTIERED],
  ['a compacted topic', { ...UNTIERED, 'cleanup.policy': 'compact,delete' }],
  ['a tiered topic', {}],
] as const) {
  test(`${name} keeps a backfill for retention.ms, across restarts and leaders`, async () => {
    await using w = await backfilled(configs)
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
    assert.equal(w.startOffset(), 0)
    time.jumpWall(1.1 * DAY_MS)
    await time.run(5_000)
    assert.deepEqual(
      cluster.ids.map((id) => w.held(id).logStartOffset),
      [RECORDS, RECORDS, RECORDS],
    )
  })
}

for (const [what, ageMs] of [
  ['current records', 0],
  ['a backfill', 30 * DAY_MS],
] as const) {
  for (const restarts of [false, true]) {
    test(`a moved replica expires ${what} segment by segment${restarts ? ', also after crashes' : ''}`, async () => {
      const configs = { ...UNTIERED, 'internal.segment.bytes': '1000000', 'segment.ms': `${DAY_MS}` }
      await using w = await tieredFixture({ replicas: [1], configs })
      const { cluster } = w
      const { time } = cluster
      const producer = new Producer(w.client)
      const crash = async (id: number) => {
        if (!restarts) return
        cluster.crashBroker(id, { power: false })
        await cluster.startBroker(id)
      }
      // Offsets 0 and 1 are written on day 0, offsets 2 and 3 on day 2, and offsets 4 and 5 on day 4.
      for (let offset = 0; offset < 6; offset++) {
        await time.until(producer.send(TOPIC, { value: 'v', timestampMs: time.wallMs() - ageMs }))
        if (offset % 2 === 1) time.jumpWall(2 * DAY_MS)
      }
      await time.until(producer.close())
      await crash(1)
      await time.until(alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
      await time.untilTrue(() => w.state().replicas.length === 1 && w.state().leader === 2)
      await crash(2)
      const starts: number[] = []
      for (const days of [0.9, 0.2, 1.8, 0.2, 1.8, 0.2]) {
        time.jumpWall(days * DAY_MS)
        await time.run(5_000)
        starts.push(w.held(2).logStartOffset)
      }
      assert.deepEqual(starts, [0, 2, 2, 4, 4, 6])
    })
  }
}
