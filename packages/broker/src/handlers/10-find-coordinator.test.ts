import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { Broker } from '../broker.ts'
import { call, type Denied, errorsOf } from '../testing/admin-fixture.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import { RawClient } from '../testing/raw-client.ts'
import { findCoordinator } from './10-find-coordinator.ts'

const SHARE_KEY = 'group:AAAAAAAAAAAAAAAAAAAABQ:0'

/** Simulates a broker that cannot create the coordinator's internal topic. */
const NO_TOPIC = { topic: { coordinatingPartitionOf: async () => undefined } }
const NO_GROUPS = { groups: NO_TOPIC, transactions: NO_TOPIC, shares: NO_TOPIC, image: () => emptyImage }

async function find(version: number, keyType: number, keys: readonly string[], denied: Denied = []) {
  const type = version >= 1 ? { keyType } : {}
  const request = version >= 4 ? { ...type, coordinatorKeys: keys } : { ...type, key: keys[0]! }
  const handler = findCoordinator(NO_GROUPS as unknown as Parameters<typeof findCoordinator>[0])
  return call(handler, { version, request, denied })
}

test('the coordinator of a group is the leader of the group’s offsets topic partition, in every version', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  using client = await RawClient.connect(broker.port)
  for (let version = 0; version <= 6; version++) {
    const key = `group ${version}`
    const reply = await client.request(FindCoordinator, version, version >= 4 ? { coordinatorKeys: [key] } : { key })
    const { nodeId, host, port, errorCode } = version >= 4 ? reply.coordinators[0]! : reply
    assert.deepEqual([nodeId, host, port, errorCode], [1, '127.0.0.1', broker.port, 0])
  }
  const { topics } = await client.request(Metadata, 12, { topics: [{ name: '__consumer_offsets' }] })
  assert.deepEqual([topics[0]!.partitions.length, topics[0]!.isInternal], [50, true])
})

test('returns COORDINATOR_NOT_AVAILABLE for every key if the internal topic cannot be created', async () => {
  for (let version = 0; version <= 6; version++) {
    for (const keyType of [0]) {
      const reply = await find(version, keyType, ['a', 'b'])
      if (version < 4) {
        assert.deepEqual(
          [errorName(reply.errorCode), reply.nodeId, reply.host, reply.port],
          ['COORDINATOR_NOT_AVAILABLE', -1, '', -1],
        )
        assert.equal(reply.errorMessage !== null && reply.errorMessage !== '', version >= 1)
      } else {
        assert.deepEqual(
          reply.coordinators.map(({ key, nodeId, host, port }) => [key, nodeId, host, port]),
          [
            ['a', -1, '', -1],
            ['b', -1, '', -1],
          ],
        )
        assert.deepEqual(errorsOf(reply.coordinators), Array(2).fill('COORDINATOR_NOT_AVAILABLE'))
      }
    }
  }
})

test('the transaction state topic is created on first use', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  for (let version = 1; version <= 6; version++) {
    const keys = version < 4 ? { key: 'x' } : { coordinatorKeys: ['x'] }
    const reply = await client.request(FindCoordinator, version, { keyType: 1, ...keys })
    const [result] = version < 4 ? [reply] : reply.coordinators
    assert.deepEqual([errorName(result!.errorCode), result!.nodeId], ['NONE', 1])
  }
})

test('logs nothing if the coordinator is not available yet', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await client.request(FindCoordinator, 6, { keyType: 2, coordinatorKeys: [SHARE_KEY] })
  assert.deepEqual(
    fixture.logger.lines.filter(({ message }) => message.includes('FindCoordinator')),
    [],
  )
})

test('FindCoordinator with an empty key list returns no coordinators', async () => {
  assert.deepEqual((await find(4, 0, [])).coordinators, [])
})

test('rejects an unknown key type with INVALID_REQUEST', async () => {
  for (const keyType of [3, -1, 127]) {
    assert.equal(errorName((await find(3, keyType, ['a'])).errorCode), 'INVALID_REQUEST')
    assert.deepEqual(errorsOf((await find(6, keyType, ['a'])).coordinators), ['INVALID_REQUEST'])
  }
})

test('from version 6, returns the share coordinator for a key that consists of group id, topic id and partition', async () => {
  assert.deepEqual(errorsOf((await find(5, 2, [SHARE_KEY])).coordinators), ['INVALID_REQUEST'])
  const keys = [
    SHARE_KEY,
    'a:b:AAAAAAAAAAAAAAAAAAAABQ:7',
    'group',
    'group:short:0',
    `${SHARE_KEY}x`,
    ':AAAAAAAAAAAAAAAAAAAABQ:0',
  ]
  const errors = errorsOf((await find(6, 2, keys)).coordinators)
  assert.deepEqual(errors, [
    'COORDINATOR_NOT_AVAILABLE',
    'COORDINATOR_NOT_AVAILABLE',
    ...Array(4).fill('INVALID_REQUEST'),
  ])
})

test('FindCoordinator checks the permission that corresponds to the key type', async () => {
  const rows: [keyType: number, denied: Denied, error: string][] = [
    [0, [['describe', 'group', 'x']], 'GROUP_AUTHORIZATION_FAILED'],
    [1, [['describe', 'transactionalId', 'x']], 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'],
    [2, [['clusterAction', 'cluster', 'kafka-cluster']], 'CLUSTER_AUTHORIZATION_FAILED'],
  ]
  for (const [keyType, denied, error] of rows) {
    const reply = await find(6, keyType, [keyType === 2 ? SHARE_KEY : 'x'], denied)
    assert.deepEqual(errorsOf(reply.coordinators), [error])
  }
})
