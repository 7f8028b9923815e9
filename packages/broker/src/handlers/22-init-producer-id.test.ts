import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage } from '@ottla/metadata'
import { errorName, ProtocolError } from '@ottla/protocol'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { ProducerIds } from '../cluster/commands/producer-ids.ts'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { BrokerFixture, brokerConfig, type Settings } from '../testing/broker-fixture.ts'
import { initProducerId } from './22-init-producer-id.ts'

const PLAIN = { transactionalId: null, transactionTimeoutMs: 1000 }

test('InitProducerId returns unique producer ids with epoch 0 across id blocks and restarts, in every version', async () => {
  const fixture = await BrokerFixture.start()
  const seen = new Set<number>()
  const send = async (from: BrokerFixture, count: number) => {
    const client = await from.connect()
    for (let i = 0; i < count; i++) {
      const { errorCode, producerId, producerEpoch } = await client.request(InitProducerId, i % 6, PLAIN)
      assert.deepEqual([errorCode, producerEpoch, seen.has(producerId)], [0, 0, false])
      seen.add(producerId)
    }
  }
  await send(fixture, 1002)
  await using second = await fixture.restart()
  await send(second, 10)
  assert.equal(seen.size, 1012)
})

interface ErrorOptions {
  readonly version?: number
  readonly denied?: Denied
  readonly fails?: boolean
  readonly settings?: Settings
}

async function errorOf(request: object, options: ErrorOptions = {}) {
  const { version = 5, denied = [], fails = false, settings = {} } = options
  const allocateProducerIds = async () => (fails ? new ProtocolError('REQUEST_TIMED_OUT') : { first: 4, count: 1 })
  const parts = {
    image: () => emptyImage,
    producerIds: new ProducerIds({ allocateProducerIds }),
    config: () => brokerConfig(settings),
    transactions: { initProducerId: () => Promise.reject(new ProtocolError('PRODUCER_FENCED')) } as never,
  }
  const reply = await call(initProducerId(parts), {
    version,
    request: { ...PLAIN, ...request },
    denied,
  })
  if (reply.errorCode !== 0) assert.deepEqual([reply.producerId, reply.producerEpoch], [-1, -1])
  return errorName(reply.errorCode)
}

test('rejects a producer id without an epoch, an epoch without a producer id, and an empty transactional id', async () => {
  assert.equal(await errorOf({ transactionalId: '' }), 'INVALID_REQUEST')
  assert.equal(await errorOf({ producerId: 5, producerEpoch: -1 }), 'INVALID_REQUEST')
  assert.equal(await errorOf({ producerId: -1, producerEpoch: 5 }), 'INVALID_REQUEST')
  assert.equal(await errorOf({ producerId: 5, producerEpoch: 5 }), 'NONE')
  assert.equal(await errorOf({ transactionalId: 'x', producerId: 5 }), 'INVALID_REQUEST')
})

test('rejects a transaction timeout above the maximum, and returns the version-appropriate error to a fenced producer', async () => {
  for (const transactionTimeoutMs of [0, -1, 900_001]) {
    assert.equal(await errorOf({ transactionalId: 'x', transactionTimeoutMs }), 'INVALID_TRANSACTION_TIMEOUT')
  }
  assert.equal(await errorOf({ transactionalId: 'x' }, { version: 3 }), 'INVALID_PRODUCER_EPOCH')
  assert.equal(await errorOf({ transactionalId: 'x' }, { version: 4 }), 'PRODUCER_FENCED')
})

test('authorization is checked before the request is validated', async () => {
  const cluster: Denied = [
    ['idempotentWrite', 'cluster', 'kafka-cluster'],
    ['write', 'topic', '*'],
  ]
  assert.equal(await errorOf({ producerId: 5 }, { denied: cluster }), 'CLUSTER_AUTHORIZATION_FAILED')
  const denied: Denied = [['write', 'transactionalId', 'x']]
  assert.equal(
    await errorOf({ transactionalId: 'x', producerId: 5 }, { denied }),
    'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
  )
})

test('a two-phase commit transaction, which never times out, requires an additional permission', async () => {
  const request = { transactionalId: 'x', enable2Pc: true }
  const settings = { 'transaction.two.phase.commit.enable': 'true' }
  const denied: Denied = [['twoPhaseCommit', 'transactionalId', 'x']]
  assert.equal(
    await errorOf(request, { version: 6, settings }),
    'PRODUCER_FENCED',
    'the request reaches the coordinator',
  )
  assert.equal(await errorOf(request, { version: 6, settings, denied }), 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  assert.equal(await errorOf({ transactionalId: 'x' }, { version: 6, denied }), 'PRODUCER_FENCED')
})

test('a controller failure returns a retriable error, even to old clients (KAFKA-14417)', async () => {
  assert.equal(await errorOf({}, { fails: true }), 'COORDINATOR_LOAD_IN_PROGRESS')
})
