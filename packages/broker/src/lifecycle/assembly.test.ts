/** The parts that only a whole broker connects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryStore } from '@ottla/metadata/memory'
import { UnregisterBroker } from '@ottla/protocol/apis/64-unregister-broker.ts'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import { DescribeElections } from '@ottla/protocol/apis/10014-describe-elections.ts'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import { BrokerFixture, batchOf, produceOne } from '../testing/broker-fixture.ts'
import { httpGet } from '../testing/http-get.ts'
import { providerWithoutKeys } from '../testing/identity-provider.ts'

test('a client can pass for a broker in the list of clients only if there is no authorizer', async () => {
  const authorizer = {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  }
  for (const [settings, listed] of [
    [{}, 0],
    [authorizer, 1],
  ] as const) {
    await using fixture = await BrokerFixture.start({ settings })
    using client = await fixture.connect({ clientId: 'broker-2-coordinators' })
    await fixture.createTopic(client, 't')
    await produceOne(client, batchOf())
    assert.equal((await client.request(DescribeClients, 0, {})).entries.length, listed)
  }
})

test('the list of clients names the broker that was last unregistered', async () => {
  const store = new MemoryStore()
  const settingsOf = (id: number) => ({ 'node.id': `${id}`, listeners: `PLAINTEXT://broker${id}:9092` })
  await using first = await BrokerFixture.start({ store, host: 'broker1', settings: settingsOf(1) })
  const { time, network } = first
  const second = await BrokerFixture.start({ store, time, network, host: 'broker2', seed: 3, settings: settingsOf(2) })
  await second[Symbol.asyncDispose]()
  using client = await first.connect({ allowsDelay: true })
  assert.equal((await time.until(client.request(UnregisterBroker, 0, { brokerId: 2 }))).errorCode, 0)
  assert.equal((await time.until(client.request(DescribeClients, 0, {}))).removedBrokerId, 2)
})

test('a broker without OAuth keys holds up a rolling restart, but the only one passes its probe', async () => {
  await using provider = await providerWithoutKeys()
  const settings = {
    ...provider.settings,
    listeners: 'OPEN://broker:9092,TOKENS://broker:9093',
    'listener.security.protocol.map': 'OPEN:PLAINTEXT,TOKENS:SASL_PLAINTEXT',
    'inter.broker.listener.name': 'OPEN',
  }
  await using fixture = await BrokerFixture.start({ settings, hasHttp: true })
  using client = await fixture.connect()
  assert.match((await client.request(DescribeTaskFailures, 0, {})).restartProblem, /have never been loaded/)
  assert.equal((await httpGet(fixture.broker.httpPort!, '/in-sync')).status, 200)
})

test('a healthy broker reports no election', async () => {
  await using fixture = await BrokerFixture.start()
  using client = await fixture.connect()
  assert.deepEqual(await client.request(DescribeElections, 0, {}), { throttleTimeMs: 0, errorCode: 0, partitions: [] })
})
