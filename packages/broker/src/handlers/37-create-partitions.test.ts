import assert from 'node:assert/strict'
import { test } from 'node:test'
import { call, type Denied, errorsOf } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture } from '../testing/controller-fixture.ts'
import { createPartitions } from './37-create-partitions.ts'

interface Growth {
  readonly name: string
  readonly count: number
  readonly assignments: { brokerIds: number[] }[] | null
}

async function withTopic(): Promise<ControllerFixture> {
  const broker = await controllerFixture()
  const command = { name: 'a', partitionCount: 1, replicationFactor: 1, assignments: [], configs: [] }
  await broker.client.createTopics([command], { validateOnly: false })
  return broker
}

function send(
  broker: ControllerFixture,
  version: number,
  topics: Growth[],
  options: { validateOnly?: boolean; denied?: Denied } = {},
) {
  const { denied = [], validateOnly = false } = options
  const handler = createPartitions({ controllerAs: () => broker.client })
  return call(handler, { version, request: { topics, timeoutMs: 1000, validateOnly }, denied })
}

const grown = (broker: ControllerFixture) => broker.image().topicsByName.get('a')!.partitions.length

for (const version of [0, 1, 2, 3]) {
  test(`version ${version} adds the partitions before it responds`, async () => {
    await using broker = await withTopic()
    const { results } = await send(broker, version, [
      { name: 'a', count: 3, assignments: [{ brokerIds: [1] }, { brokerIds: [1] }] },
    ])
    assert.deepEqual([errorsOf(results), results[0]!.errorMessage, grown(broker)], [['NONE'], null, 3])
  })
}

test('returns a separate error for each topic, and a single error for a topic that is listed twice', async () => {
  await using broker = await withTopic()
  const same = { name: 'b', count: 2, assignments: null }
  const { results } = await send(broker, 3, [same, same, { ...same, name: 'c' }, { ...same, name: 'a', count: 1 }])
  assert.deepEqual(errorsOf(results), ['INVALID_REQUEST', 'UNKNOWN_TOPIC_OR_PARTITION', 'INVALID_PARTITIONS'])
})

test('CreatePartitions requires authorization, and adds no partitions with validateOnly', async () => {
  await using broker = await withTopic()
  const growth = { name: 'a', count: 2, assignments: null }
  assert.deepEqual(errorsOf((await send(broker, 3, [growth], { validateOnly: true })).results), ['NONE'])
  assert.deepEqual(errorsOf((await send(broker, 3, [growth], { denied: [['alter', 'topic', 'a']] })).results), [
    'TOPIC_AUTHORIZATION_FAILED',
  ])
  assert.equal(grown(broker), 1)
})
