import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { call, type Denied, errorsOf } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture } from '../testing/controller-fixture.ts'
import { createTopics } from './19-create-topics.ts'

const topic = (name: string, options: object = {}) => ({
  name,
  numPartitions: 2,
  replicationFactor: 1,
  assignments: [],
  configs: [],
  ...options,
})

function send(
  broker: ControllerFixture,
  version: number,
  topics: ReturnType<typeof topic>[],
  options: { validateOnly?: boolean; denied?: Denied } = {},
) {
  const { denied = [], validateOnly = false } = options
  const handler = createTopics({ controllerAs: () => broker.client, config: broker.config, logger: new MemoryLogger() })
  return call(handler, { version, request: { topics, timeoutMs: 1000, validateOnly }, denied })
}

for (const version of [2, 3, 4, 5, 6, 7]) {
  test(`version ${version} creates a topic and describes it in the response`, async () => {
    await using broker = await controllerFixture()
    const { topics } = await send(broker, version, [topic('a', { configs: [{ name: 'retention.ms', value: '7' }] })])
    assert.deepEqual([errorsOf(topics), topics[0]!.errorMessage], [['NONE'], null])
    const image = broker.image().topicsByName.get('a')!
    if (version >= 7) assert.equal(topics[0]!.topicId, image.id)
    if (version < 5) return
    assert.deepEqual([topics[0]!.numPartitions, topics[0]!.replicationFactor], [2, 1])
    const configs = topics[0]!.configs!
    assert.deepEqual(
      configs.map(({ name }) => name),
      configs.map(({ name }) => name).toSorted(),
    )
    assert.deepEqual(
      configs.find(({ name }) => name === 'retention.ms'),
      { name: 'retention.ms', value: '7', readOnly: false, configSource: 1, isSensitive: false },
    )
    assert.equal(configs.find(({ name }) => name === 'flush.ms')!.configSource, 5)
  })
}

test('returns a separate error for each topic, and a single error for a topic that is listed twice', async () => {
  await using broker = await controllerFixture()
  await send(broker, 7, [topic('there')])
  const { topics } = await send(broker, 7, [
    topic('a'),
    topic('a'),
    topic('there'),
    topic('b'),
    topic('__cluster_metadata'),
    topic('c c'),
  ])
  const errors = errorsOf(topics)
  assert.deepEqual(
    topics.map(({ name }, i) => [name, errors[i]]),
    [
      ['a', 'INVALID_REQUEST'],
      ['there', 'TOPIC_ALREADY_EXISTS'],
      ['b', 'NONE'],
      ['__cluster_metadata', 'INVALID_REQUEST'],
      ['c c', 'INVALID_TOPIC_EXCEPTION'],
    ],
  )
  assert.notEqual(topics[1]!.errorMessage, null)
})

test('omits the topic’s settings from the response if the client may not describe them', async () => {
  await using broker = await controllerFixture()
  const { topics } = await send(broker, 7, [topic('a')], { denied: [['describeConfigs', 'topic', 'a']] })
  assert.deepEqual([topics[0]!.topicConfigErrorCode, topics[0]!.numPartitions, topics[0]!.configs], [29, -1, []])
})

test('topic creation requires a permission on the cluster or on the topic', async () => {
  await using broker = await controllerFixture()
  const denied: Denied = [
    ['create', 'cluster', 'kafka-cluster'],
    ['create', 'topic', 'a'],
  ]
  assert.deepEqual(errorsOf((await send(broker, 7, [topic('a'), topic('b')], { denied })).topics), [
    'TOPIC_AUTHORIZATION_FAILED',
    'NONE',
  ])
})

test('creating a mirror topic requires AlterConfigs on the cluster', async () => {
  await using broker = await controllerFixture()
  const denied: Denied = [['alterConfigs', 'cluster', 'kafka-cluster']]
  const configs = [
    { name: 'mirror.link', value: 'old' },
    { name: 'mirror.source.id', value: 'AAAAAAAAAAAAAAAAAAAAAA' },
  ]
  const requested = [topic('salaries', { configs }), topic('own')]
  const { topics } = await send(broker, 7, requested, { denied })
  assert.deepEqual(errorsOf(topics), ['TOPIC_AUTHORIZATION_FAILED', 'NONE'])
  // An authorized client passes the ACL check, and then fails because the cluster link does not exist.
  assert.deepEqual(errorsOf((await send(broker, 7, requested.slice(0, 1))).topics), ['INVALID_CONFIG'])
})

test('creating a topic with attach.objects requires AlterConfigs on the cluster', async () => {
  await using broker = await controllerFixture()
  const requested = [topic('salaries', { configs: [{ name: 'attach.objects', value: 'BBBBBBBBBBBBBBBBBBBBBA:1' }] })]
  const { topics } = await send(broker, 7, requested, { denied: [['alterConfigs', 'cluster', 'kafka-cluster']] })
  assert.deepEqual(errorsOf(topics), ['TOPIC_AUTHORIZATION_FAILED'])
})

test('validateOnly returns the same result as a real request, but does not create the topic', async () => {
  await using broker = await controllerFixture()
  const { topics } = await send(broker, 7, [topic('a')], { validateOnly: true })
  assert.deepEqual([errorsOf(topics), topics[0]!.numPartitions, broker.image().topicsByName.size], [['NONE'], 2, 0])
})
