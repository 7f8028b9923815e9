import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'

const RESERVE_BYTES = 1024 * 1024

test('a follower that has used half of its reserve leaves the ISR at once, follows deletions, and rejoins when there is space', async () => {
  await using cluster = await SimulatedCluster.start({
    seed: 'reserve',
    settings: { 'log.disk.reserve.bytes': `${RESERVE_BYTES}` },
  })
  const { time } = cluster
  const client = await cluster.client()
  await time.until(
    createTopics(client, [{ name: 't', assignments: [[1, 2, 3]], configs: { 'min.insync.replicas': '2' } }]),
  )
  const producer = new Producer(client)
  const send = (value: string) => time.until(producer.send('t', { partition: 0, value }))
  const state = () => cluster.image.topicsByName.get('t')!.partitions[0]!
  const follower = () =>
    cluster
      .broker(3)
      .partitions()
      .find(({ topicName }) => topicName === 't')!
  await send('a')
  const free = cluster.fillDisk(3, RESERVE_BYTES / 3)!
  await time.run(1000)
  const startMs = time.monotonicMs()
  await send('b')
  assert.ok(time.monotonicMs() - startMs < 1000)
  const { isr, partitionEpoch } = state()
  assert.deepEqual(isr.toSorted(), [1, 2])
  const [deleted] = await time.until(deleteRecords(client, [{ topic: 't', partition: 0, beforeOffset: 1 }]))
  assert.equal(deleted!.error, null)
  await time.run(10_000)
  assert.deepEqual([follower().logStartOffset, follower().logEndOffset, follower().isOffline], [1, 1, false])
  assert.equal(state().partitionEpoch, partitionEpoch, 'The replica does not flap in and out of the ISR')
  free()
  await time.untilTrue(() => state().isr.length === 3)
  assert.equal(follower().logEndOffset, 2)
  const alarming = cluster.logger(3).lines.filter(({ level }) => level === 'warn' || level === 'error')
  assert.deepEqual(
    alarming.map(({ fields }) => fields.event),
    ['log-directory.below-reserve', 'log-directory.replication-paused'],
  )
  await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
  await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
})
