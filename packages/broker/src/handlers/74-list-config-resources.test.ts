import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture, plaintext } from '../testing/controller-fixture.ts'
import { listConfigResources } from './74-list-config-resources.ts'

async function broker(): Promise<ControllerFixture> {
  const one = await controllerFixture({ others: [plaintext(3)] })
  await one.client.createTopics(
    [{ name: 'orders', partitionCount: 1, replicationFactor: 1, assignments: [], configs: [] }],
    { validateOnly: false },
  )
  const set = (type: 'group' | 'client-metrics', name: string, key: string, value: string) =>
    ({ type, name, complete: false, changes: [{ operation: 'set', key, value }] }) as const
  const commands = [
    set('group', 'search', 'consumer.session.timeout.ms', '50000'),
    set('client-metrics', 'm', 'interval.ms', '1000'),
  ]
  assert.deepEqual(await one.client.alterConfigs(commands, { validateOnly: false }), [null, null])
  return one
}

async function send(one: ControllerFixture, version: number, resourceTypes: number[] = [], denied: Denied = []) {
  const request = version === 0 ? {} : { resourceTypes }
  const reply = await call(listConfigResources(one), { version, request, denied })
  return reply.configResources.map(({ resourceType, resourceName }) => [resourceType, resourceName])
}

test('version 0 lists only client metrics subscriptions', async () => {
  await using one = await broker()
  assert.deepEqual(await send(one, 0), [[16, 'm']])
})

test('version 1 lists the resources of the requested types without duplicates', async () => {
  await using one = await broker()
  const groups = [[32, 'search']]
  assert.deepEqual(await send(one, 1, [32, 32]), groups)
  const brokers = [4, 8].flatMap((type) => ['1', '3'].map((id) => [type, id]))
  assert.deepEqual(await send(one, 1), [[2, 'orders'], ...brokers, [16, 'm'], ...groups])
})

test('ListConfigResources rejects unknown resource types and unauthorized clients', async () => {
  await using one = await broker()
  await assert.rejects(send(one, 1, [2, 3]), new ProtocolError('UNSUPPORTED_VERSION', 'Unsupported resource type: 3'))
  const denied: Denied = [['describeConfigs', 'cluster', 'kafka-cluster']]
  await assert.rejects(send(one, 1, [2], denied), { name: 'ProtocolError', error: 'CLUSTER_AUTHORIZATION_FAILED' })
})
