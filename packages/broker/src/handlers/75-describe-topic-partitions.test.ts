import assert from 'node:assert/strict'
import { test } from 'node:test'
import { call, type Denied, errorsOf } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture } from '../testing/controller-fixture.ts'
import { describeTopicPartitions } from './75-describe-topic-partitions.ts'

async function withTopics(): Promise<ControllerFixture> {
  const broker = await controllerFixture()
  const commands = ['c', 'a', 'b'].map((name) => ({
    name,
    partitionCount: 3,
    replicationFactor: 1,
    assignments: [],
    configs: [],
  }))
  await broker.client.createTopics(commands, { validateOnly: false })
  return broker
}

const send = (broker: ControllerFixture, request: object, denied: Denied = []) =>
  call(describeTopicPartitions({ ...broker, partitions: { find: () => undefined, isOffline: () => false } }), {
    version: 0,
    request: { topics: [], ...request },
    denied,
  })
const names = (...all: string[]) => all.map((name) => ({ name }))

test('an empty topic list returns all topics, sorted by name', async () => {
  await using broker = await withTopics()
  const { topics, nextCursor } = await send(broker, {})
  assert.deepEqual(
    [topics.map(({ name, partitions }) => [name, partitions.length]), nextCursor],
    [
      [
        ['a', 3],
        ['b', 3],
        ['c', 3],
      ],
      null,
    ],
  )
})

test('pagination returns every partition exactly once', async () => {
  await using broker = await withTopics()
  for (const responsePartitionLimit of [1, 2, 3, 4, 9]) {
    const seen: string[] = []
    let cursor: { topicName: string; partitionIndex: number } | null = null
    do {
      const reply: Awaited<ReturnType<typeof send>> = await send(broker, { responsePartitionLimit, cursor })
      const reported = reply.topics.flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex }) => `${name}-${partitionIndex}`),
      )
      assert.ok(reported.length <= responsePartitionLimit)
      seen.push(...reported)
      cursor = reply.nextCursor
    } while (cursor !== null)
    assert.deepEqual(seen, ['a-0', 'a-1', 'a-2', 'b-0', 'b-1', 'b-2', 'c-0', 'c-1', 'c-2'])
  }
})

test('a partition limit below 1 is treated as 1', async () => {
  await using broker = await withTopics()
  const { topics } = await send(broker, { responsePartitionLimit: -5 })
  assert.deepEqual(
    topics.map(({ partitions }) => partitions.length),
    [1],
  )
})

test('eligible leader replicas are returned (KIP-966)', async () => {
  await using broker = await withTopics()
  const image = broker.image()
  const topic = image.topicsByName.get('a')!
  const partitions = topic.partitions.map((partition) => ({ ...partition, leader: -1, isr: [], elr: [1] }))
  const topicsByName = new Map([['a', { ...topic, partitions }]])
  const { topics } = await send({ ...broker, image: () => ({ ...image, topicsByName }) }, {})
  assert.deepEqual(topics[0]!.partitions[0]!.eligibleLeaderReplicas, [1])
})

test('returns a topic-level error for unknown, invalid and unauthorized topics', async () => {
  await using broker = await withTopics()
  const { topics } = await send(broker, { topics: names('a', 'z', 'a a', 'b', 'b') }, [['describe', 'topic', 'b']])
  const errors = errorsOf(topics)
  assert.deepEqual(
    topics.map(({ name }, i) => [name, errors[i]]),
    [
      ['a', 'NONE'],
      ['a a', 'INVALID_TOPIC_EXCEPTION'],
      ['z', 'UNKNOWN_TOPIC_OR_PARTITION'],
      ['b', 'TOPIC_AUTHORIZATION_FAILED'],
    ],
  )
})

test('rejects a cursor whose topic is not in the request, or whose partition is negative, with INVALID_REQUEST', async () => {
  await using broker = await withTopics()
  const invalid = [
    { topicName: 'b', partitionIndex: 0 },
    { topicName: 'a', partitionIndex: -1 },
  ]
  for (const cursor of invalid) {
    assert.deepEqual(errorsOf((await send(broker, { topics: names('a', 'c'), cursor })).topics), [
      'INVALID_REQUEST',
      'INVALID_REQUEST',
    ])
  }
})

test('pagination of all topics continues if a topic is deleted between two pages', async () => {
  await using broker = await withTopics()
  const { topics } = await send(broker, { cursor: { topicName: 'aa', partitionIndex: 2 } })
  assert.deepEqual(
    topics.map(({ name, partitions }) => [name, partitions.length]),
    [
      ['b', 3],
      ['c', 3],
    ],
  )
})

test('an internal topic that does not exist yet is still flagged as internal', async () => {
  await using broker = await withTopics()
  const { topics } = await send(broker, { topics: names('__consumer_offset', '__consumer_offsets') })
  assert.deepEqual(
    topics.map(({ isInternal }) => isInternal),
    [false, true],
  )
})
