/** Tests that one broker with a wrong setting names it, and harms no other broker's partitions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import type { Overrides, SimulatedCluster } from './cluster.ts'
import { numbers, tieredFixture } from './testing/tiered-fixture.ts'

async function restart(cluster: SimulatedCluster, overrides: Overrides): Promise<void> {
  await cluster.stopBroker(1)
  cluster.override(1, overrides)
  await cluster.startBroker(1)
}

const STORELESS: [what: string, overrides: (cluster: SimulatedCluster) => Overrides][] = [
  ['no object store', () => ({ settings: { 'remote.log.storage.system.enable': 'false' } })],
  [
    'the wrong object store',
    ({ time }) => ({ settings: { 'object.store': 'file:///typo' }, objects: new MemoryObjectStore({ clock: time }) }),
  ],
]

for (const [what, overrides] of STORELESS) {
  test(`a preferred leader with ${what} leaves a tiered partition to the others, until it is corrected`, async () => {
    await using w = await tieredFixture({
      replicas: [1, 2, 3],
      settings: { 'leader.imbalance.check.interval.seconds': '1' },
    })
    const { cluster } = w
    await w.put(4)
    await cluster.time.run(3_000)
    await restart(cluster, overrides(cluster))
    await cluster.time.run(5_000)
    assert.deepEqual([w.state().leader, w.state().isr.length, await w.read()], [2, 3, numbers(4)])
    await restart(cluster, {})
    await cluster.time.run(5_000)
    assert.deepEqual([w.state().leader, await w.read()], [1, numbers(4)])
  })
}

test('a broker that the others cannot reach names its advertised address, and only that broker does', async () => {
  await using w = await tieredFixture({ checksClocks: true, replicas: [2, 3, 1] })
  const { cluster } = w
  await restart(cluster, { settings: { 'advertised.listeners': 'PLAINTEXT://typo:9092' } })
  await cluster.time.run(60_000)
  const [own, ...others] = cluster.ids.map((id) =>
    cluster.logger(id).lines.filter(({ fields }) => fields['event'] === 'listener.unreached'),
  )
  assert.deepEqual([own!.length, others], [1, [[], []]])
  assert.match(own![0]!.message, /typo:9092. Check advertised.listeners/)
})

test('a process that takes the id of a stopped broker at another address names both addresses and node.id', async () => {
  await using w = await tieredFixture({ replicas: [2, 3, 1] })
  const { cluster } = w
  const warnings = () => cluster.logger(1).lines.filter(({ fields }) => fields['event'] === 'registration.moved')
  await restart(cluster, {})
  assert.deepEqual(warnings(), [])
  await restart(cluster, { settings: { 'advertised.listeners': 'PLAINTEXT://clone:9092' } })
  assert.match(warnings()[0]!.message, /^Broker 1 last ran at broker-1:9092, and now runs at clone:9092\..*node\.id/)
})
