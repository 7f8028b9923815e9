import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterPartitionReassignments, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

for (const [next, expected] of [
  ['is elected', ['tail']],
  ['truncates it', []],
] as const) {
  test(`the object of a record that only an in-sync follower has is kept until that follower ${next}`, async () => {
    const configs = { 'diskless.enable': 'true', 'min.insync.replicas': '2' }
    const settings = { 'diskless.merge.interval.ms': '1000', 'diskless.cache.bytes': '0' }
    await using fixture = await tieredFixture({ replicas: [1, 2, 3], configs, settings })
    const { cluster, client, state, held } = fixture
    const { time, network } = cluster
    const sharedObjects = async () => (await time.until(cluster.objects.list('diskless/'))).length
    await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [2, 3, 1] }]))
    for (const host of ['broker-1', 'broker-3']) network.cut('broker-2', host)
    const producer = new Producer(client, { acks: 1 })
    await time.until(producer.send(TOPIC, { partition: 0, value: 'tail' }))
    await time.until(producer[Symbol.asyncDispose]())
    await time.untilTrue(() => held(3).logEndOffset === 1)
    await time.until(electLeaders(client, 'preferred', { partitions: [TOPIC_PARTITION] }))
    network.heal('broker-2', 'broker-1')
    await time.run(10_000)
    const ends = cluster.ids.map((id) => held(id).logEndOffset)
    assert.deepEqual([state().leader, state().isr.length, ends, await sharedObjects()], [2, 3, [0, 0, 1], 1])
    if (next === 'is elected') cluster.crashBroker(2, { power: false })
    network.heal('broker-2', 'broker-3')
    await time.run(30_000)
    assert.deepEqual([await fixture.read(), await sharedObjects()], [expected, 0])
  })
}
