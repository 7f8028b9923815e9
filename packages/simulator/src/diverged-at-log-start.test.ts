/** Tests a follower whose log diverges below its leader's start offset, where the leader has no epochs to compare. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { numbers, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

for (const isTiered of [false, true]) {
  test(`a diverged ${isTiered ? 'tiered' : 'untiered'} follower rejoins a leader that starts inside a batch`, async () => {
    const configs = {
      'remote.storage.enable': `${isTiered}`,
      'internal.segment.bytes': '100000',
      'unclean.leader.election.enable': 'true',
    }
    await using w = await tieredFixture({ replicas: [1, 2], configs })
    const { cluster, client } = w
    const { time } = cluster
    await w.put(1)
    await cluster.stopBroker(2)
    await w.put(3)
    await cluster.stopBroker(1)
    await cluster.startBroker(2)
    await time.run(8000)
    const producer = new Producer(client)
    await time.until(Promise.all(numbers(4).map((value) => producer.send(TOPIC, { partition: 0, value }))))
    await time.until(producer.close())
    await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 3 }]))
    await cluster.startBroker(1)
    await time.run(4000)
    assert.equal(w.state().isr.length, 2)
    await cluster.stopBroker(2)
    assert.deepEqual(await w.read(), ['2', '3'])
  })
}
