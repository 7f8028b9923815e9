/**
 * Tests where a new replica of a tiered partition starts, with and without `follower.fetch.last.tiered.offset.enable`
 * (KIP-1023).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readCluster, TieredSizes } from '@ottla/balance'
import { alterPartitionReassignments } from '@ottla/client/admin'
import { numbers, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

const SETTING = 'follower.fetch.last.tiered.offset.enable'

/** Each record has its own segment. All but the last are uploaded, and the leader keeps them all. */
async function uploaded(isEnabled: boolean) {
  const settings = { [SETTING]: `${isEnabled}` }
  const w = await tieredFixture({
    replicas: [1],
    settings,
    configs: { 'local.retention.ms': '-2', 'local.retention.bytes': '-2' },
  })
  await w.put(10)
  await w.cluster.time.run(10_000)
  assert.equal(w.held(1).log.logStartOffset, 0)
  return w
}

async function moveToSecond({ cluster, client, state }: Awaited<ReturnType<typeof uploaded>>): Promise<void> {
  await cluster.time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
  await cluster.time.untilTrue(() => state().leader === 2)
}

for (const [isEnabled, start] of [
  [true, 9],
  [false, 0],
] as const) {
  test(`with the setting ${isEnabled}, a new replica copies from offset ${start}, and serves all records as the leader`, async () => {
    await using w = await uploaded(isEnabled)
    await moveToSecond(w)
    assert.deepEqual([w.held(2).log.logStartOffset, w.held(2).logStartOffset], [start, 0])
    await w.cluster.stopBroker(2)
    await w.cluster.startBroker(2)
    await w.cluster.time.run(5_000)
    assert.deepEqual(await w.read(), numbers(10))
  })
}

for (const [retentionBytes, share] of [
  ['-2', 1],
  ['3350', 0.5],
] as const) {
  test(`with local.retention.bytes=${retentionBytes}, a plan weighs a moved replica by what it will grow to`, async () => {
    const configs = { 'local.retention.ms': '-2', 'local.retention.bytes': retentionBytes }
    await using w = await tieredFixture({ replicas: [1], settings: { [SETTING]: 'true' }, configs })
    await w.put(10)
    await w.cluster.time.run(10_000)
    await moveToSecond(w)
    await w.cluster.time.run(5_000)
    const options = { signal: new AbortController().signal }
    const stored = await w.cluster.time.until(readCluster(w.client, options))
    const weighed = await w.cluster.time.until(new TieredSizes(w.client).weigh(stored, options))
    const [onDisk, weight] = [stored, weighed].map(
      ({ state }) => state.partitions.find(({ topic }) => topic === TOPIC)!.bytes,
    )
    assert.ok(Math.abs(weight! / (10 * onDisk!) - share) < 0.05, `${weight} of ${onDisk}`)
  })
}

test('a new replica skips what is uploaded although the leader has deleted only a part of it', async () => {
  const configs = { 'local.retention.ms': '-2', 'local.retention.bytes': '3000' }
  await using w = await tieredFixture({ replicas: [1], settings: { [SETTING]: 'true' }, configs })
  await w.put(10)
  await w.cluster.time.run(10_000)
  const { logStartOffset } = w.held(1).log
  assert.ok(logStartOffset > 0 && logStartOffset < 9, `${logStartOffset}`)
  await moveToSecond(w)
  assert.equal(w.held(2).log.logStartOffset, 9)
  assert.deepEqual(await w.read(), numbers(10))
})

test("a new replica copies the leader's log if the object store is down", async () => {
  await using w = await uploaded(true)
  w.cluster.objects.isDown = true
  await moveToSecond(w)
  assert.equal(w.held(2).log.logStartOffset, 0)
  w.cluster.objects.isDown = false
  assert.deepEqual(await w.read(), numbers(10))
})
