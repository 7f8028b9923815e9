import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { emptyImage, type MetadataImage, type PartitionImage, type TopicImage } from '@ottla/metadata'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { MarkerDelivery, type MarkersRequest } from './marker-delivery.ts'
import type { Transaction } from './transaction.ts'

function imageOf(topics: Record<string, number[]>): MetadataImage {
  const images = Object.entries(topics).map(([name, leaders]): [string, TopicImage] => {
    const partitions = leaders.map((leader, index) => ({ index, leader }) as PartitionImage)
    return [name, { name, partitions } as unknown as TopicImage]
  })
  return { ...emptyImage, topicsByName: new Map(images) }
}

function ended(transactionalId: string, partitions: Record<string, number[]>, epoch = 1): Transaction {
  return {
    transactionalId,
    producerId: 9,
    previousProducerId: -1,
    nextProducerId: -1,
    epoch,
    lastEpoch: 0,
    timeoutMs: 1,
    state: 'PrepareCommit',
    partitions: new Map(Object.entries(partitions).map(([topic, indexes]) => [topic, new Set(indexes)])),
    startMs: 0,
    updatedMs: 0,
    version: 2,
  }
}

function fixture(topics: Record<string, number[]>) {
  const time = new FakeTime()
  const state = {
    image: imageOf(topics),
    sent: [] as string[],
    isCoordinator: true,
    delivered: [] as string[],
    begun: [] as string[],
    /** The partitions where the producer's next transaction is open. */
    next: new Set<string>(),
    /** The result for each partition. A broker that is down does not respond. */
    errors: new Map<string, ErrorName>(),
    down: new Set<number>(),
  }
  const write = async (broker: number, { markers }: MarkersRequest) => {
    await time.sleep(1)
    if (state.down.has(broker)) throw new Error('No answer')
    const rows = markers.map(({ producerId, topics }) => ({
      producerId,
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => {
          const key = `${name}-${partitionIndex}`
          state.sent.push(`${key} at ${broker}`)
          const hasNextBegun = state.next.has(key)
          return { partitionIndex, errorCode: errorCode(state.errors.get(key) ?? 'NONE'), hasNextBegun }
        }),
      })),
    }))
    return { markers: rows }
  }
  const delivery = new MarkerDelivery({
    image: () => state.image,
    write,
    isCoordinator: () => state.isCoordinator,
    onDelivered: ({ transactionalId }, nextOpenAt) => {
      state.delivered.push(transactionalId)
      for (const [topic, indexes] of nextOpenAt) state.begun.push(`${topic}-${[...indexes]}`)
    },
    clock: time,
    timers: time,
    logger: new MemoryLogger(),
  })
  const deliver = (transaction: Transaction, coordinatorEpoch = 0) =>
    delivery.deliver({ transaction, coordinatorEpoch })
  return { time, state, deliver, delivery }
}

test('each leader receives the markers for its partitions, and the transaction completes when all have responded', async () => {
  const { time, state, deliver } = fixture({ t: [1, 2], u: [1] })
  const transaction = ended('a', { t: [0, 1], u: [0] })
  deliver(transaction)
  deliver(transaction)
  await time.run(5)
  assert.deepEqual(state.sent.toSorted(), ['t-0 at 1', 't-1 at 2', 'u-0 at 1'])
  assert.deepEqual(state.delivered, ['a'])
})

test('markers of different transactions are sent concurrently, with at most ten requests in flight', async () => {
  const { time, state, deliver } = fixture({ t: [1] })
  const ids = Array.from({ length: 12 }, (_, i) => `id ${i}`)
  for (const id of ids) {
    deliver(ended(id, { t: [0] }))
    await time.run(0)
  }
  assert.equal(state.delivered.length, 0)
  await time.run(1)
  assert.deepEqual(state.delivered, ids.slice(0, 10))
  await time.run(1)
  assert.deepEqual(state.delivered, ids)
})

test('sends a marker to the new leader after a leader change, a leader failure or a delayed election', async () => {
  const { time, state, deliver } = fixture({ t: [1, -1, 2] })
  state.errors.set('t-0', 'NOT_LEADER_OR_FOLLOWER')
  state.down.add(2)
  deliver(ended('a', { t: [0, 1, 2] }))
  await time.run(50)
  assert.deepEqual([state.sent, state.delivered], [['t-0 at 1'], []])
  state.image = imageOf({ t: [3, 3, 3] })
  state.errors.clear()
  await time.run(200)
  assert.deepEqual(state.sent.slice(1).toSorted(), ['t-0 at 3', 't-1 at 3', 't-2 at 3'])
  assert.deepEqual(state.delivered, ['a'])
})

test('marker delivery is not blocked by a deleted partition, or by a partition where the producer has a newer transaction', async () => {
  const { time, state, deliver } = fixture({ t: [1] })
  state.errors.set('t-0', 'INVALID_PRODUCER_EPOCH')
  deliver(ended('a', { t: [0, 7], gone: [0] }))
  deliver(ended('b', { gone: [0] }))
  await time.run(5)
  assert.deepEqual(state.delivered.toSorted(), ['a', 'b'])
})

test('a coordinator that has been replaced stops sending markers and leaves the transaction to the new coordinator', async () => {
  const { time, state, deliver } = fixture({ t: [1, 1] })
  state.errors.set('t-1', 'TRANSACTION_COORDINATOR_FENCED')
  deliver(ended('a', { t: [0, 1] }))
  await time.run(1_000)
  assert.deepEqual([state.sent.length, state.delivered], [2, []])
})

test('a coordinator that has been replaced stops retrying markers for unavailable partitions', async () => {
  const { time, state, deliver, delivery } = fixture({ t: [-1] })
  deliver(ended('a', { t: [0] }))
  await time.run(1_000)
  assert.notEqual(delivery.pendingPartitionsOf('a'), null)
  state.isCoordinator = false
  await time.run(100)
  assert.equal(delivery.pendingPartitionsOf('a'), null)
})

test('once all markers are written, reports the partitions in which the producer has already begun its next transaction', async () => {
  const { time, state, deliver } = fixture({ t: [1, -1] })
  state.next.add('t-0')
  state.errors.set('t-0', 'INVALID_PRODUCER_EPOCH')
  deliver(ended('a', { t: [0, 1] }))
  await time.run(5)
  assert.deepEqual([state.begun, state.delivered], [[], []])
  state.image = imageOf({ t: [1, 1] })
  await time.run(200)
  assert.deepEqual([state.begun, state.delivered], [['t-0'], ['a']])
})

test('a request times out if the markers that it waits for are not delivered', async () => {
  const { time, state, deliver, delivery } = fixture({ t: [1, -1] })
  const over: string[] = []
  const waitFor = (id: string) => void delivery.delivered(id, 20).then((isOver) => over.push(`${id} ${isOver}`))
  deliver(ended('a', { t: [0] }))
  deliver(ended('b', { t: [1] }))
  for (const id of ['a', 'b', 'none']) waitFor(id)
  await time.run(5)
  assert.deepEqual([over, state.delivered], [['none true', 'a true'], ['a']])
  await time.run(20)
  waitFor('b')
  await time.run(0)
  assert.deepEqual([over, state.delivered], [['none true', 'a true', 'b false', 'b false'], ['a']])
})

test('reports which partitions of an ended transaction are still waiting for their marker', async () => {
  const { time, deliver, delivery } = fixture({ t: [1, -1], u: [1] })
  deliver(ended('a', { t: [0, 1], u: [0] }))
  await time.run(5)
  assert.deepEqual(delivery.pendingPartitionsOf('a'), new Map([['t', new Set([1])]]))
  assert.equal(delivery.pendingPartitionsOf('none'), null)
})
