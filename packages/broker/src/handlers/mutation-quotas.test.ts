import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const REJECTED = 'THROTTLING_QUOTA_EXCEEDED'

/** The quota allows one partition per second, with a burst of 11. */
async function limited(fixture: BrokerFixture): Promise<RawClient> {
  const client = await fixture.connect({ clientId: 'c' })
  const ops = [{ key: 'controller_mutation_rate', value: 1, remove: false }]
  const entries = [{ entity: [{ entityType: 'client-id', entityName: 'c' }], ops }]
  const response = await client.request(AlterClientQuotas, 1, { entries, validateOnly: false })
  assert.equal(response.entries[0]!.errorCode, 0, `${response.entries[0]!.errorMessage}`)
  return client
}

interface MutationResult {
  readonly errors: string[]
  readonly throttleTimeMs: number
}

async function create(
  client: RawClient,
  topics: readonly (readonly [name: string, partitions: number])[],
  { version = 7, validateOnly = false } = {},
): Promise<MutationResult> {
  const rows = topics.map(([name, numPartitions]) => {
    return { name, numPartitions, replicationFactor: 1, assignments: [], configs: [] }
  })
  const response = await client.request(CreateTopics, version, { topics: rows, timeoutMs: 1000, validateOnly })
  return {
    errors: response.topics.map(({ errorCode }) => errorName(errorCode)),
    throttleTimeMs: response.throttleTimeMs,
  }
}

function about(ms: number, expectedMs: number): void {
  assert.ok(Math.abs(ms - expectedMs) <= 50, `${ms} ms, expected about ${expectedMs}`)
}

test('topics that exceed the controller mutation quota are rejected individually, and the client is throttled', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await limited(fixture)
  const { errors, throttleTimeMs } = await create(client, [
    ['a', 16],
    ['a/b', 1],
    ['b', 1],
  ])
  assert.deepEqual(errors, ['NONE', 'INVALID_TOPIC_EXCEPTION', REJECTED])
  about(throttleTimeMs, 5000)

  client.send(ApiVersions, 3, { clientSoftwareName: 'c', clientSoftwareVersion: '1' })
  await fixture.time.run(throttleTimeMs - 100)
  assert.equal(client.takeFrame(), null, 'the broker reads nothing from the throttled client')
  const other = await fixture.connect({ clientId: 'other' })
  assert.deepEqual(
    await create(other, [['c', 50]]),
    { errors: ['NONE'], throttleTimeMs: 0 },
    'other clients are not throttled',
  )
  await fixture.time.run(200)
  assert.notEqual(client.takeFrame(), null)
  assert.deepEqual((await create(client, [['b', 1]])).errors, ['NONE'])
})

test('older CreateTopics versions create topics beyond the mutation quota, and throttle the client afterwards', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await limited(fixture)
  assert.deepEqual(await create(client, [['a', 11]], { version: 5 }), { errors: ['NONE'], throttleTimeMs: 0 })
  const { errors, throttleTimeMs } = await create(client, [['b', 3]], { version: 5 })
  assert.deepEqual(errors, ['NONE'])
  about(throttleTimeMs, 3000)
})

test('a validate-only request is also charged to the quota', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await limited(fixture)
  assert.deepEqual((await create(client, [['a', 20]], { validateOnly: true })).errors, ['NONE'])
  assert.deepEqual((await create(client, [['a', 1]])).errors, [REJECTED])
})

test('partition deletions and additions count toward the mutation quota, but invalid requests do not', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await limited(fixture)
  const admin = await fixture.connect({ clientId: 'admin' })
  await create(admin, [
    ['a', 5],
    ['b', 5],
  ])
  const grow = async (count: number, assignments: { brokerIds: number[] }[] | null = null) => {
    const topics = [{ name: 'a', count, assignments }]
    const { results } = await client.request(CreatePartitions, 3, { topics, timeoutMs: 1000, validateOnly: false })
    return errorName(results[0]!.errorCode)
  }
  const remove = async (name: string) => {
    const topics = [{ name, topicId: 'AAAAAAAAAAAAAAAAAAAAAA' }]
    const { responses } = await client.request(DeleteTopics, 6, { topics, timeoutMs: 1000 })
    return errorName(responses[0]!.errorCode)
  }
  assert.deepEqual(
    [await grow(5), await grow(100, [{ brokerIds: [1] }])],
    ['INVALID_PARTITIONS', 'INVALID_REPLICA_ASSIGNMENT'],
  )
  assert.equal(await grow(13), 'NONE')
  assert.equal(await remove('b'), 'NONE')
  assert.equal(await remove('a'), REJECTED)
  await fixture.time.run(3000)
  assert.equal(await grow(14), 'NONE')
})

test('a topic is not auto-created if the mutation quota is exhausted', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await limited(fixture)
  await create(client, [['a', 12]])
  const requestMetadata = async () => {
    const response = await client.request(Metadata, 12, { topics: [{ name: 'b' }], allowAutoTopicCreation: true })
    return [errorName(response.topics[0]!.errorCode), response.throttleTimeMs]
  }
  assert.deepEqual(await requestMetadata(), ['UNKNOWN_TOPIC_OR_PARTITION', 0])
  await fixture.time.run(1100)
  assert.deepEqual(await requestMetadata(), ['NONE', 0])
})
