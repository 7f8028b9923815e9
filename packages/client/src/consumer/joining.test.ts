/** Tests the guarantees that hold once `join`, `ready` and `seek` have resolved. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { END, nextFixture, partitionsOf, take } from '../testing/group-fixture.ts'

/** Creates a member that has joined, and has no partitions until `assign` is called. */
async function unassigned({ endOffset, topics = ['t'] }: { endOffset: number; topics?: string[] }) {
  const it = await nextFixture()
  const log = { endOffset, delayMs: 0 }
  it.broker.on(ListOffsets, async ({ topics }) => {
    if (log.delayMs > 0) await it.time.sleep(log.delayMs)
    const rowOf = ({ partitionIndex, timestamp }: { partitionIndex: number; timestamp: number }) => {
      return { partitionIndex, errorCode: 0, offset: timestamp === -1 ? log.endOffset : 0 }
    }
    return { topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(rowOf) })) }
  })
  it.script.assigned = partitionsOf()
  const consumer = await it.join({ topics, from: 'end', autoCommit: false })
  const assign = (...partitions: number[]): void => {
    it.script.next = () => ({ assignment: { topicPartitions: [{ topicId: TOPIC_ID, partitions }] } })
  }
  return { ...it, consumer, log, assign }
}

test('delivers a record that is produced after join but before the assignment', async () => {
  const it = await unassigned({ endOffset: 4 })
  it.log.endOffset = END
  it.assign(0)
  await settled(it.time, it.consumer.ready(), 2000)
  assert.deepEqual(it.consumer.assignment, [{ topic: 't', partition: 0, offset: 4 }])
  assert.equal(await take(it, it.consumer.records()), '0:4')
  await settled(it.time, it.consumer.leave(), 1000)
})

test('redelivers uncommitted records when a partition without a committed offset is reassigned', async () => {
  const it = await unassigned({ endOffset: 2 })
  const seen: number[] = []
  const reading = it.consumer.forEach(({ offset }) => void seen.push(offset))
  for (const partitions of [[0], [], [0]]) {
    it.assign(...partitions)
    await it.time.run(3000)
  }
  assert.deepEqual(seen, [2, 3, 4, 5, 2, 3, 4, 5])
  await settled(it.time, Promise.all([it.consumer.leave(), reading]), 1000)
})

test('a seek before the first assignment is deferred until partitions are assigned', async () => {
  const it = await unassigned({ endOffset: END })
  const seeking = it.consumer.seek('beginning')
  await it.time.run(5000)
  it.assign(0)
  await settled(it.time, seeking, 2000)
  assert.equal(await take(it, it.consumer.records()), '0:0')
  await settled(it.time, it.consumer.leave(), 1000)
})

test('the later of two seeks takes effect, even if the earlier seek needs an offset lookup', async () => {
  const it = await unassigned({ endOffset: END })
  it.assign(0)
  await settled(it.time, it.consumer.ready(), 2000)
  it.log.delayMs = 100
  await settled(it.time, Promise.all([it.consumer.seek('beginning'), it.consumer.seek(3)]), 1000)
  assert.equal(await take(it, it.consumer.records()), '0:3')
  await settled(it.time, it.consumer.leave(), 1000)
})

test('ready() resolves for a member with an empty assignment, but not for a member that has left', async () => {
  const it = await unassigned({ endOffset: END })
  await settled(it.time, it.consumer.ready(), 17_000)
  const rejected = assert.rejects(it.consumer.ready(), { name: 'DisposedError' })
  await settled(it.time, Promise.all([it.consumer.leave(), rejected]), 1000)
})

test('forEach() resolves when the consumer leaves the group, and rejects if called afterwards', async () => {
  const it = await nextFixture()
  const consumer = await it.join()
  const reading = consumer.forEach(() => {})
  await it.time.run(100)
  void consumer.leave()
  await settled(
    it.time,
    reading.then(() => assert.equal(it.happened().at(-1), 'beat -1')),
    1000,
  )
  await assert.rejects(
    consumer.forEach(() => {}),
    { name: 'DisposedError' },
  )
})

test('a subscribe that is retried after a failure starts at the end of the new topic', async () => {
  const it = await nextFixture()
  let isReachable = true
  it.broker.on(Metadata, () => {
    if (isReachable) return metadataResponse({ names: ['t'], partitions: 3 })
    it.broker.hangUp()
    return null
  })
  it.script.assigned = partitionsOf()
  const consumer = await it.join({ topics: [], from: 'end' })
  isReachable = false
  await assert.rejects(settled(it.time, consumer.subscribe(['t']), 40_000), { name: /Unreachable|Closed/ })
  isReachable = true
  await it.time.run(5000)
  await settled(it.time, consumer.subscribe(['t']), 1000)
  it.assignedOnce([0], 2)
  await settled(it.time, consumer.ready(), 5000)
  assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0, offset: END }])
  await settled(it.time, consumer.leave(), 1000)
})

test('delivers a record that is produced after the first of two overlapping subscribe calls', async () => {
  const it = await unassigned({ endOffset: 2, topics: [] })
  it.log.delayMs = 100
  const first = it.consumer.subscribe(['t']).then(() => {
    it.log.endOffset = END
  })
  await it.time.run(50)
  await settled(it.time, Promise.all([first, it.consumer.subscribe(['t'])]), 1000)
  it.assign(0)
  await settled(it.time, it.consumer.ready(), 5000)
  assert.deepEqual(it.consumer.assignment, [{ topic: 't', partition: 0, offset: 2 }])
  await settled(it.time, it.consumer.leave(), 1000)
})
