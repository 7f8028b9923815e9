/** Tests the guarantees that hold once `join`, `ready` and `seek` have resolved. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { END, nextFixture, partitionsOf, take } from '../testing/group-fixture.ts'

/** Creates a member that has joined, and has no partitions until `assign` is called. */
async function unassigned({ endOffset, topics = ['t'] }: { endOffset: number; topics?: string[] }) {
  const fixture = await nextFixture()
  const log = { endOffset, delayMs: 0 }
  fixture.broker.on(ListOffsets, async ({ topics }) => {
    if (log.delayMs > 0) await fixture.time.sleep(log.delayMs)
    const rowOf = ({ partitionIndex, timestamp }: { partitionIndex: number; timestamp: number }) => {
      return { partitionIndex, errorCode: 0, offset: timestamp === -1 ? log.endOffset : 0 }
    }
    return { topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(rowOf) })) }
  })
  fixture.script.assigned = partitionsOf()
  const consumer = await fixture.join({ topics, from: 'end', autoCommit: false })
  const assign = (...partitions: number[]): void => {
    fixture.script.next = () => ({ assignment: { topicPartitions: [{ topicId: TOPIC_ID, partitions }] } })
  }
  return { ...fixture, consumer, log, assign }
}

test('delivers a record that is produced after join but before the assignment', async () => {
  const fixture = await unassigned({ endOffset: 4 })
  fixture.log.endOffset = END
  fixture.assign(0)
  await settled(fixture.time, fixture.consumer.ready(), 2000)
  assert.deepEqual(fixture.consumer.assignment, [{ topic: 't', partition: 0, offset: 4 }])
  assert.equal(await take(fixture, fixture.consumer.records()), '0:4')
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('redelivers uncommitted records when a partition without a committed offset is reassigned', async () => {
  const fixture = await unassigned({ endOffset: 2 })
  const seen: number[] = []
  const reading = fixture.consumer.forEach(({ offset }) => void seen.push(offset))
  for (const partitions of [[0], [], [0]]) {
    fixture.assign(...partitions)
    await fixture.time.run(3000)
  }
  assert.deepEqual(seen, [2, 3, 4, 5, 2, 3, 4, 5])
  await settled(fixture.time, Promise.all([fixture.consumer.leave(), reading]), 1000)
})

test('a seek before the first assignment is deferred until partitions are assigned', async () => {
  const fixture = await unassigned({ endOffset: END })
  const seeking = fixture.consumer.seek('beginning')
  await fixture.time.run(5000)
  fixture.assign(0)
  await settled(fixture.time, seeking, 2000)
  assert.equal(await take(fixture, fixture.consumer.records()), '0:0')
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('the later of two seeks takes effect, even if the earlier seek needs an offset lookup', async () => {
  const fixture = await unassigned({ endOffset: END })
  fixture.assign(0)
  await settled(fixture.time, fixture.consumer.ready(), 2000)
  fixture.log.delayMs = 100
  await settled(fixture.time, Promise.all([fixture.consumer.seek('beginning'), fixture.consumer.seek(3)]), 1000)
  assert.equal(await take(fixture, fixture.consumer.records()), '0:3')
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('ready() resolves for a member with an empty assignment, but not for a member that has left', async () => {
  const fixture = await unassigned({ endOffset: END })
  await settled(fixture.time, fixture.consumer.ready(), 17_000)
  const rejected = assert.rejects(fixture.consumer.ready(), { name: 'DisposedError' })
  await settled(fixture.time, Promise.all([fixture.consumer.leave(), rejected]), 1000)
})

test('forEach() resolves when the consumer leaves the group, and rejects if called afterwards', async () => {
  const fixture = await nextFixture()
  const consumer = await fixture.join()
  const reading = consumer.forEach(() => {})
  await fixture.time.run(100)
  void consumer.leave()
  await settled(
    fixture.time,
    reading.then(() => assert.equal(fixture.happened().at(-1), 'beat -1')),
    1000,
  )
  await assert.rejects(
    consumer.forEach(() => {}),
    { name: 'DisposedError' },
  )
})

test('a subscribe that is retried after a failure starts at the end of the new topic', async () => {
  const fixture = await nextFixture()
  let isReachable = true
  fixture.broker.on(Metadata, () => {
    if (isReachable) return metadataResponse({ names: ['t'], partitions: 3 })
    fixture.broker.hangUp()
    return null
  })
  fixture.script.assigned = partitionsOf()
  const consumer = await fixture.join({ topics: [], from: 'end' })
  isReachable = false
  await assert.rejects(settled(fixture.time, consumer.subscribe(['t']), 40_000), { name: /Unreachable|Closed/ })
  isReachable = true
  await fixture.time.run(5000)
  await settled(fixture.time, consumer.subscribe(['t']), 1000)
  fixture.assignedOnce([0], 2)
  await settled(fixture.time, consumer.ready(), 5000)
  assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0, offset: END }])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('delivers a record that is produced after the first of two overlapping subscribe calls', async () => {
  const fixture = await unassigned({ endOffset: 2, topics: [] })
  fixture.log.delayMs = 100
  const first = fixture.consumer.subscribe(['t']).then(() => {
    fixture.log.endOffset = END
  })
  await fixture.time.run(50)
  await settled(fixture.time, Promise.all([first, fixture.consumer.subscribe(['t'])]), 1000)
  fixture.assign(0)
  await settled(fixture.time, fixture.consumer.ready(), 5000)
  assert.deepEqual(fixture.consumer.assignment, [{ topic: 't', partition: 0, offset: 2 }])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})
