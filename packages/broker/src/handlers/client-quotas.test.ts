import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage } from '@ottla/metadata'
import { errorName, ProtocolError } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeClientQuotas } from '@ottla/protocol/apis/48-describe-client-quotas.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import type { AlterQuotas } from '../cluster/commands/controller-client.ts'
import { clientOf, decodeCall, encodeCall } from '../cluster/commands/forwarded-call.ts'
import { planAlterQuotas } from '../cluster/controller/quota-plans.ts'
import { call } from '../testing/admin-fixture.ts'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  fetchRequest,
  produceOne,
  produceRequest,
} from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { alterClientQuotas } from './49-alter-client-quotas.ts'

type Entity = { readonly [type: string]: string | null }
type Limits = { readonly [name: string]: number | null }

function entityFields(entity: Entity) {
  return Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName }))
}

async function alter(client: RawClient, ...changes: readonly (readonly [Entity, Limits])[]): Promise<string[]> {
  const entries = changes.map(([entity, limits]) => ({
    entity: entityFields(entity),
    ops: Object.entries(limits).map(([key, value]) => ({ key, value: value ?? 0, remove: value === null })),
  }))
  const response = await client.request(AlterClientQuotas, 1, { entries, validateOnly: false })
  return response.entries.map(({ errorCode, errorMessage }) =>
    errorCode === 0 ? 'ok' : `${errorName(errorCode)} ${errorMessage}`,
  )
}

async function described(
  client: RawClient,
  filter: readonly (readonly [string, number, string | null])[],
  strict = false,
) {
  const components = filter.map(([entityType, matchType, match]) => ({ entityType, matchType, match }))
  const { errorCode, entries } = await client.request(DescribeClientQuotas, 1, { components, strict })
  if (errorCode !== 0) return errorName(errorCode)
  return entries!.map(({ entity, values }) => [
    Object.fromEntries(entity.map(({ entityType, entityName }) => [entityType, entityName])),
    Object.fromEntries(values.map(({ key, value }) => [key, value])),
  ])
}

test('DescribeClientQuotas returns entities and quotas in the same order as Kafka', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const limits = { producer_byte_rate: 1, consumer_byte_rate: 2, request_percentage: 3 }
  assert.deepEqual(await alter(client, [{ user: 'u', 'client-id': 'c' }, limits]), ['ok'])
  const { entries } = await client.request(DescribeClientQuotas, 1, { components: [], strict: false })
  assert.deepEqual(
    entries!.flatMap(({ entity, values }) => [...entity.map((one) => one.entityType), ...values.map(({ key }) => key)]),
    ['client-id', 'user', 'request_percentage', 'producer_byte_rate', 'consumer_byte_rate'],
  )
})

test('the time spent reading requests and writing responses is charged to request_percentage', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect({ clientId: 'busy' })
  // The quota allows one millisecond of request time per ten seconds.
  await alter(client, [{ 'client-id': 'busy' }, { request_percentage: 0.01 }])
  let requestCount = 1
  while ((await client.request(Metadata, 12, { topics: [] })).throttleTimeMs === 0 && requestCount < 100) requestCount++
  assert.ok(requestCount > 10 && requestCount < 30, `${requestCount} requests`)
})

test('a producer over its quota gets an immediate response, and its connection is muted for the throttle time', async () => {
  await using fixture = await BrokerFixture.start()
  const [slow, other] = [await fixture.connect({ clientId: 'slow' }), await fixture.connect({ clientId: 'other' })]
  await fixture.createTopic(other, 't')
  assert.deepEqual(await alter(other, [{ 'client-id': 'slow' }, { producer_byte_rate: 1000 }]), ['ok'])
  const records = batchOf({ records: [{ value: 'x'.repeat(20_000) }] })
  const reply = await slow.request(Produce, 12, produceRequest(records))
  assert.equal(reply.responses[0]!.partitionResponses[0]!.errorCode, 0)
  assert.ok(reply.throttleTimeMs > 10_000 && reply.throttleTimeMs < 10_300, `${reply.throttleTimeMs}`)

  slow.send(Produce, 12, produceRequest(batchOf()))
  await fixture.time.run(reply.throttleTimeMs - 100)
  assert.equal(slow.takeFrame(), null)
  assert.equal((await produceOne(other, batchOf())).errorCode, 0, 'other clients are not throttled')
  await fixture.time.run(200)
  assert.notEqual(slow.takeFrame(), null)
})

test('pipelined Produce requests are throttled even while the first request is waiting for disk I/O', async () => {
  await using fixture = await BrokerFixture.start()
  const [slow, other] = [await fixture.connect({ clientId: 'slow' }), await fixture.connect({ clientId: 'other' })]
  await fixture.createTopic(other, 't')
  await alter(other, [{ 'client-id': 'slow' }, { producer_byte_rate: 1000 }])
  const stored = async () => (await fetchOne(other, { offset: 0 })).highWatermark
  const request = produceRequest(batchOf({ records: [{ value: 'x'.repeat(20_000) }] }))
  for (let i = 0; i < 3; i++) slow.send(Produce, 12, request)
  await fixture.time.run(100)
  assert.equal(await stored(), 1)
  await fixture.time.run(10_500)
  assert.equal(await stored(), 2)
})

test('the throttle time does not overflow throttle_time_ms if a producer greatly exceeds its quota', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 4 })
  await alter(client, [{ user: null }, { producer_byte_rate: 1 }])
  const records = batchOf({ records: [{ value: 'x'.repeat(900_000) }] })
  const partitionData = [0, 1, 2, 3].map((index) => ({ index, records }))
  const request = { acks: -1, timeoutMs: 1000, topicData: [{ name: 't', partitionData }] }
  assert.equal((await client.request(Produce, 12, request)).throttleTimeMs, 2 ** 31 - 1)
})

test('the wait time of a pending fetch is not charged to a quota that is set during the wait', async () => {
  await using fixture = await BrokerFixture.start()
  const [admin, reader] = [await fixture.connect(), await fixture.connect()]
  await fixture.createTopic(admin, 't')
  reader.send(Fetch, 12, fetchRequest({ maxWaitMs: 60_000 }))
  await fixture.time.settle()
  await alter(admin, [{ user: null }, { request_percentage: 1 }])
  await fixture.time.run(60_000)
  assert.equal((await reader.receive(Fetch, 12))!.throttleTimeMs, 0)
})

test('with acks=0 there is no response, but the producer is still throttled', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await alter(client, [{ user: null }, { producer_byte_rate: 1000 }])
  client.send(Produce, 12, produceRequest(batchOf({ records: [{ value: 'x'.repeat(20_000) }] }), { acks: 0 }))
  client.send(Fetch, 12, fetchRequest())
  await fixture.time.run(9000)
  assert.equal(client.takeFrame(), null)
  await fixture.time.run(2000)
  assert.notEqual(client.takeFrame(), null)
})

test('a fetch response is limited to the consumer’s quota, and the consumer is then throttled', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  for (let i = 0; i < 5; i++) await produceOne(client, batchOf({ records: [{ value: 'x'.repeat(8000) }] }))
  await alter(client, [{ user: 'ANONYMOUS' }, { consumer_byte_rate: 1000 }])
  const reply = await client.request(Fetch, 12, fetchRequest())
  const bytes = reply.responses[0]!.partitions[0]!.records!.length
  assert.ok(bytes > 8000 && bytes < 17_000, `${bytes} bytes`)
  assert.ok(reply.throttleTimeMs < 7000, `${reply.throttleTimeMs}`)
})

test('DescribeClientQuotas supports exact, default, any-name and strict filters', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const [a, all, both] = [{ user: 'a/"ü' }, { user: null }, { user: 'a/"ü', 'client-id': 'c' }]
  const limit = { producer_byte_rate: 5, request_percentage: 0.5 }
  assert.deepEqual(await alter(client, [a, limit], [all, limit], [both, limit]), ['ok', 'ok', 'ok'])
  const found = async (...filter: Parameters<typeof described>[1]) =>
    ((await described(client, filter)) as [Entity, Limits][]).map(([entity]) => entity)
  assert.deepEqual(await described(client, [['user', 0, 'a/"ü']], true), [[a, limit]])
  assert.deepEqual(await found(['user', 0, 'a/"ü']), [a, both])
  assert.deepEqual(await found(['user', 1, null]), [all])
  assert.deepEqual(await found(['user', 2, null]), [a, all, both])
  assert.deepEqual(await found(['client-id', 2, null]), [both])
  assert.equal((await found()).length, 3)
  assert.equal(await described(client, [['user', 0, null]]), 'INVALID_REQUEST')
  assert.equal(await described(client, [['planet', 2, null]]), 'UNSUPPORTED_VERSION')
  assert.deepEqual(await alter(client, [a, { producer_byte_rate: null, request_percentage: null }]), ['ok'])
  assert.deepEqual(await described(client, [['user', 0, 'a/"ü']], true), [])
})

test('quotas survive a broker restart, including a quota with the maximum value', async () => {
  await using fixture = await BrokerFixture.start()
  const limits = { consumer_byte_rate: 7, producer_byte_rate: 2 ** 63 }
  assert.deepEqual(await alter(await fixture.connect(), [{ user: 'a' }, limits]), ['ok'])
  await using again = await fixture.restart()
  assert.deepEqual(await described(await again.connect(), []), [[{ user: 'a' }, limits]])
})

const REJECTED: readonly (readonly [Entity, Limits, RegExp])[] = [
  [{}, { producer_byte_rate: 1 }, /empty client quota entity/],
  [{ planet: 'a' }, { producer_byte_rate: 1 }, /entity type: planet/],
  [{ user: '' }, { producer_byte_rate: 1 }, /Empty user/],
  [{ ip: '1.1.1.1', user: 'a' }, { producer_byte_rate: 1 }, /IP entity/],
  [{ user: 'a' }, { speed: 1 }, /Invalid configuration key speed/],
  [{ user: 'a' }, { producer_byte_rate: 0 }, /greater than 0/],
  [{ user: 'a' }, { producer_byte_rate: 1.5 }, /fractional/],
  [{ user: 'a' }, { producer_byte_rate: 2 ** 64 }, /too large/],
  [{ user: 'a' }, { controller_mutation_rate: -1 }, /greater than 0/],
  [{ ip: '1.1.1.1' }, { producer_byte_rate: 1 }, /Invalid configuration key/],
  [{ user: 'a' }, { connection_creation_rate: 1 }, /Invalid configuration key/],
  [{ ip: '1.1.1.1' }, { connection_creation_rate: 2 ** 31 }, /too large/],
  [{ ip: '1.1.1.1' }, { connection_creation_rate: 0.5 }, /fractional/],
]

const addressOf = async (host: string): Promise<string> => {
  if (host === 'app.example') return '10.0.0.1'
  throw new Error('ENOTFOUND')
}

test('rejects a quota for an unresolvable host, and applies the other quotas in the request', async () => {
  const altered: string[] = []
  const controller = clientOf(async ({ args }) => {
    const alterations = args[0] as readonly AlterQuotas[]
    altered.push(...alterations.map(({ entity }) => `${entity[0]!.name}`))
    return alterations.map(() => null)
  })
  const names = ['gone.example', 'app.example', '::1', null]
  const ops = [{ key: 'connection_creation_rate', value: 1, remove: false }]
  const entries = names.map((ip) => ({ entity: entityFields({ ip }), ops }))
  const served = alterClientQuotas({ controllerAs: () => controller, addressOf })
  const response = await call(served, { version: 1, request: { entries, validateOnly: false } })
  assert.deepEqual(
    response.entries.map(({ errorCode }) => errorName(errorCode)),
    ['INVALID_REQUEST', 'NONE', 'NONE', 'NONE'],
  )
  assert.deepEqual(altered, ['app.example', '::1', 'null'])
})

test('the controller rejects a non-finite quota value, and does not treat it as a removal', async () => {
  const arrived: unknown[] = []
  const controller = clientOf(async (sent) => {
    const { args } = decodeCall(encodeCall(sent))
    const alterations = args[0] as readonly AlterQuotas[]
    arrived.push(...planAlterQuotas(emptyImage, alterations))
    return alterations.map(() => null)
  })
  const entries = [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY].map((value, i) => ({
    entity: entityFields({ user: `${i}` }),
    ops: [{ key: 'request_percentage', value, remove: false }],
  }))
  await call(alterClientQuotas({ controllerAs: () => controller, addressOf }), {
    version: 1,
    request: { entries, validateOnly: false },
  })
  assert.equal(arrived.length, 3)
  for (const outcome of arrived) assert.ok(outcome instanceof ProtocolError, JSON.stringify(outcome))
})

test('an invalid quota is rejected with an error message, and the other quotas in the request are applied', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  for (const [entity, limits, message] of REJECTED) {
    const [rejected, good] = await alter(client, [entity, limits], [{ user: 'good' }, { producer_byte_rate: 1 }])
    assert.match(rejected!, message)
    assert.equal(good, 'ok')
  }
  const twice = [{ user: 'b' }, { producer_byte_rate: 1 }] as const
  for (const message of await alter(client, twice, twice)) assert.match(message, /Duplicate quota entity/)
  assert.equal((await described(client, []))!.length, 1)
})
