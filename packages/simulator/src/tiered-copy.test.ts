/** Tests a clone of a cluster that runs alongside the original and uses the same object store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords, deleteTopics } from '@ottla/client/admin'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { numbers, PLACE, TOPIC, tieredFixture } from './testing/tiered-fixture.ts'
import { Bucket } from './tiered/bucket.ts'

for (const isDiskless of [false, true]) {
  test(`deletions in a cloned cluster do not modify the objects of a ${isDiskless ? 'diskless' : 'tiered'} topic`, async () => {
    const settings = { 'diskless.merge.interval.ms': '2000' }
    await using w = await tieredFixture({
      replicas: [1, 2, 3],
      configs: { 'diskless.enable': `${isDiskless}` },
      settings,
    })
    const { cluster } = w
    const { time } = cluster
    // The takeover of the clone's recovering leader changes only the manifest's first line, which has the leader epoch.
    const objects = async () =>
      [...(await new Bucket(cluster).copy())]
        .filter(([key]) => !key.startsWith('leases/'))
        .map(([key, content]) => [key, key.endsWith(MANIFEST_NAME) ? content.subarray(content.indexOf('\n')) : content])
    await w.put(4)
    const copy = cluster.copy('copy')
    await w.put(6)
    await time.run(20_000)
    const before = await objects()
    for (const id of copy.ids) await copy.startBroker(id)
    await time.run(5000)
    const client = await copy.client()
    await time.until(deleteRecords(client, [{ ...PLACE, beforeOffset: 3 }], { timeoutMs: 1000 }))
    const partitions = copy.ids.flatMap((id) => [...copy.broker(id).partitions()])
    assert.equal(partitions.find(({ isLeader }) => isLeader)!.logStartOffset, 3)
    await time.run(5000)
    await time.until(deleteTopics(client, [TOPIC]))
    await time.run(5000)
    await time.until(client[Symbol.asyncDispose]())
    await copy[Symbol.asyncDispose]()
    assert.deepEqual(await objects(), before)
    assert.ok(copy.logger(1).lines.some(({ message }) => message.startsWith('Another running cluster')))
    await w.put(2)
    assert.deepEqual(await w.read(), numbers(12))
  })
}

test('after a clean shutdown of all brokers, uploads do not wait for the lease to expire', async () => {
  await using w = await tieredFixture({ replicas: [1], settings: { 'remote.log.manager.task.interval.ms': '30000' } })
  const { cluster } = w
  await w.put(3)
  await cluster.time.run(31_000)
  await w.put(2)
  for (const id of cluster.ids) await cluster.stopBroker(id)
  for (const id of cluster.ids) await cluster.startBroker(id)
  await cluster.time.run(5000)
  assert.deepEqual(await w.objects(), [0, 1, 2, 3])
})
