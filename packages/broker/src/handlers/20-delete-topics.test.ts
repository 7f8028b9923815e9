import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage, type MetadataImage, ZERO_UUID } from '@ottla/metadata'
import { call, type Denied, errorsOf } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture } from '../testing/controller-fixture.ts'
import { deleteTopics } from './20-delete-topics.ts'

async function withTopics(names: string[], settings: { [key: string]: string } = {}): Promise<ControllerFixture> {
  const broker = await controllerFixture({ settings })
  const commands = names.map((name) => ({
    name,
    partitionCount: 1,
    replicationFactor: 1,
    assignments: [],
    configs: [],
  }))
  await broker.client.createTopics(commands, { validateOnly: false })
  return broker
}

type TestBroker = Pick<ControllerFixture, 'client' | 'config' | 'image'> & {
  readonly newestImage?: () => Promise<MetadataImage>
}

function send(broker: TestBroker, version: number, request: object, denied: Denied = []) {
  const { client, config, image, newestImage = async () => image() } = broker
  const handler = deleteTopics({ controllerAs: () => client, config, image, newestImage })
  return call(handler, {
    version,
    request: { topics: [], topicNames: [], timeoutMs: 1000, ...request },
    denied,
  })
}

const named = (name: string) => ({ name, topicId: ZERO_UUID })

for (const version of [1, 2, 3, 4, 5]) {
  test(`version ${version} deletes a topic by name`, async () => {
    await using broker = await withTopics(['a', 'b'])
    const { responses } = await send(broker, version, { topicNames: ['a', 'missing'] })
    assert.deepEqual(
      responses.map(({ name }) => name),
      ['a', 'missing'],
    )
    assert.deepEqual(errorsOf(responses), ['NONE', 'UNKNOWN_TOPIC_OR_PARTITION'])
    assert.deepEqual([...broker.image().topicsByName.keys()], ['b'])
  })
}

test('DeleteTopics by id does not reveal the topic name to an unauthorized client', async () => {
  await using broker = await withTopics(['a'])
  const id = broker.image().topicsByName.get('a')!.id
  const denied = (['describe', 'delete'] as const).flatMap(
    (operation): Denied => [
      [operation, 'topic', 'a'],
      [operation, 'topic', 'b'],
      ['delete', 'cluster', 'kafka-cluster'],
    ],
  )
  for (const name of ['a', 'b']) {
    const { responses } = await send(broker, 6, { topics: [named(name), { name: null, topicId: id }] }, denied)
    assert.deepEqual(errorsOf(responses), ['TOPIC_AUTHORIZATION_FAILED', 'TOPIC_AUTHORIZATION_FAILED'])
    assert.deepEqual(
      responses.map((one) => [one.name, one.topicId]),
      [
        [name, ZERO_UUID],
        [null, id],
      ],
    )
  }
})

test('version 6 deletes a topic by name or id, and returns both the name and the id', async () => {
  await using broker = await withTopics(['a', 'b'])
  const [a, b] = ['a', 'b'].map((name) => broker.image().topicsByName.get(name)!.id)
  const unknown = 'AAAAAAAAAAAAAAAAAAAAAQ'
  const { responses } = await send(broker, 6, { topics: [named('a'), { topicId: b! }, { topicId: unknown }] })
  assert.deepEqual(
    responses.map(({ name, topicId }) => [name, topicId]),
    [
      ['a', a],
      ['b', b],
      [null, unknown],
    ],
  )
  assert.deepEqual(errorsOf(responses), ['NONE', 'NONE', 'UNKNOWN_TOPIC_ID'])
  assert.equal(broker.image().topicsById.size, 0)
})

test('deletes a topic that was just created through another broker', async () => {
  await using broker = await withTopics(['a', 'b'])
  const { client, config, image } = broker
  const topicId = image().topicsByName.get('b')!.id
  const lagging = { client, config, image: () => emptyImage, newestImage: async () => image() }
  const { responses } = await send(lagging, 6, { topics: [named('a'), { topicId }, named('missing')] })
  assert.deepEqual(errorsOf(responses), ['NONE', 'NONE', 'UNKNOWN_TOPIC_OR_PARTITION'])
  assert.equal(image().topicsById.size, 0)
})

test('a topic that is listed twice gets a single error, even if it is listed once by name and once by id', async () => {
  await using broker = await withTopics(['a'])
  const topicId = broker.image().topicsByName.get('a')!.id
  const { responses } = await send(broker, 6, { topics: [named('a'), { topicId }, named('x'), named('x')] })
  assert.deepEqual(errorsOf(responses), ['INVALID_REQUEST', 'INVALID_REQUEST'])
  assert.equal(broker.image().topicsById.size, 1)
})

test('rejects a topic with both a name and an id, or with neither, with INVALID_REQUEST', async () => {
  await using broker = await withTopics(['a'])
  const topicId = broker.image().topicsByName.get('a')!.id
  const { responses } = await send(broker, 6, { topics: [{ name: 'a', topicId }, { topicId: ZERO_UUID }] })
  assert.deepEqual(errorsOf(responses), ['INVALID_REQUEST', 'INVALID_REQUEST'])
})

test('returns the version-appropriate error if topic deletion is disabled', async () => {
  await using broker = await withTopics(['a'], { 'delete.topic.enable': 'false' })
  assert.deepEqual(errorsOf((await send(broker, 3, { topicNames: ['a'] })).responses), ['TOPIC_DELETION_DISABLED'])
  assert.deepEqual(errorsOf((await send(broker, 2, { topicNames: ['a'] })).responses), ['INVALID_REQUEST'])
})

test('topic deletion requires authorization, and a denied request by id does not reveal the topic name', async () => {
  await using broker = await withTopics(['a'])
  const topicId = broker.image().topicsByName.get('a')!.id
  const denied: Denied = [
    ['delete', 'cluster', 'kafka-cluster'],
    ['delete', 'topic', 'a'],
  ]
  const byId = async (rules: Denied) => (await send(broker, 6, { topics: [{ topicId }] }, rules)).responses[0]!.name
  assert.deepEqual(errorsOf((await send(broker, 5, { topicNames: ['a'] }, denied)).responses), [
    'TOPIC_AUTHORIZATION_FAILED',
  ])
  assert.equal(await byId(denied), 'a')
  assert.equal(await byId([...denied, ['describe', 'topic', 'a']]), null)
  assert.equal(broker.image().topicsById.size, 1)
})
