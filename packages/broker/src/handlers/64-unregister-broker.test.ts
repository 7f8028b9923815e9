import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerKey, encodeBroker } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture, plaintext } from '../testing/controller-fixture.ts'
import { unregisterBroker } from './64-unregister-broker.ts'

async function unregister(broker: ControllerFixture, brokerId: number, denied: Denied = []) {
  const handler = unregisterBroker({ controllerAs: () => broker.client })
  const reply = await call(handler, { version: 0, request: { brokerId }, denied })
  return errorName(reply.errorCode)
}

test('UnregisterBroker removes an offline broker, but rejects a live or unknown broker', async () => {
  await using broker = await controllerFixture()
  const gone = encodeBroker({ ...plaintext(2), fenced: true, epoch: null, lostData: false })
  const outcome = await broker.store.commit({ ifRevision: [], puts: [{ key: brokerKey(2), value: gone }], deletes: [] })
  assert.ok(outcome.type === 'committed')
  await broker.watcher.reached(outcome.revision)
  assert.equal(await unregister(broker, 2, [['alter', 'cluster', 'kafka-cluster']]), 'CLUSTER_AUTHORIZATION_FAILED')
  assert.equal(broker.image().brokers.has(2), true)
  assert.equal(await unregister(broker, 2), 'NONE')
  assert.equal(broker.image().brokers.has(2), false)
  assert.equal(await unregister(broker, 2), 'BROKER_ID_NOT_REGISTERED')
  assert.equal(await unregister(broker, 1), 'INVALID_REQUEST')
})
