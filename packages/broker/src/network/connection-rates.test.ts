import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { BrokerFixture, brokerConfig } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { ConnectionLimits } from './connection-limits.ts'
import type { ConnectionRates } from './connection-rates.ts'

const HELLO = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
const RATE = 'max.connection.creation.rate'

const TWO_LISTENERS = {
  listeners: 'PLAINTEXT://127.0.0.1:9092,BROKERS://127.0.0.1:9093',
  'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT',
  'inter.broker.listener.name': 'BROKERS',
}

/** Simulates `count` simultaneous connections, and returns their throttle times. */
function burst(rates: ConnectionRates, count: number, settings: { [name: string]: string }, listener = 'PLAINTEXT') {
  const config = brokerConfig({ ...TWO_LISTENERS, ...settings })
  return Array.from({ length: count }, () => rates.waitMs({ listener, config, nowMs: 0 }))
}

test('allows a burst of ten times the connection rate limit, and then throttles for at most one quota window', () => {
  const waits = burst(new ConnectionLimits().rates, 40, { [RATE]: '2' })
  assert.deepEqual(waits.slice(18, 24), [0, 0, 500, 1000, 1000, 1000])
})

test('a listener has its own rate limit, and the broker-wide limit applies to all listeners', () => {
  const { rates } = new ConnectionLimits()
  const settings = { [RATE]: '4', [`listener.name.plaintext.${RATE}`]: '1' }
  assert.deepEqual(burst(rates, 11, settings).slice(9), [0, 1000])
  const limits = new ConnectionLimits()
  const loose = { [RATE]: '1', [`listener.name.plaintext.${RATE}`]: '100' }
  assert.deepEqual(burst(limits.rates, 11, loose).slice(9), [0, 1000])
})

test('client connection rates do not throttle a dedicated inter-broker listener', () => {
  const { rates } = new ConnectionLimits()
  burst(rates, 100, { [RATE]: '1' })
  assert.deepEqual(burst(rates, 11, { [RATE]: '1' }, 'BROKERS').slice(9), [0, 1000])
})

async function limitAddress(client: RawClient, ip: string | null, value: number): Promise<void> {
  const ops = [{ key: 'connection_creation_rate', value, remove: false }]
  const entries = [{ entity: [{ entityType: 'ip', entityName: ip }], ops }]
  const response = await client.request(AlterClientQuotas, 1, { entries, validateOnly: false })
  assert.equal(response.entries[0]!.errorCode, 0, `${response.entries[0]!.errorMessage}`)
}

/** Returns how many of the new connections are served without being throttled. */
async function served(fixture: BrokerFixture, host: string, count: number): Promise<number> {
  let sum = 0
  for (let i = 0; i < count; i++) {
    const client = await fixture.connect({ host })
    client.send(ApiVersions, 3, HELLO)
    await fixture.time.settle()
    if (client.takeFrame() !== null) sum++
  }
  return sum
}

test('connections above the rate limit are queued in arrival order, and refused when the queue is full', async () => {
  await using fixture = await BrokerFixture.start({ settings: { [RATE]: '2', 'socket.listen.backlog.size': '2' } })
  assert.equal(await served(fixture, 'a', 20), 20)
  const delayed: RawClient[] = []
  for (let i = 0; i < 4; i++) {
    delayed.push(await fixture.connect({ host: `late-${i}` }))
    delayed[i]!.send(ApiVersions, 3, HELLO)
  }
  await fixture.time.settle()
  const states = () =>
    delayed.map((client) => (client.ended ? 'refused' : client.takeFrame() === null ? 'waits' : 'served'))
  assert.deepEqual(states(), ['waits', 'waits', 'waits', 'refused'])
  await fixture.time.run(500)
  assert.deepEqual(states(), ['served', 'waits', 'waits', 'refused'])
  await fixture.time.run(1000)
  assert.equal(states()[1], 'served')
})

test('connections from an address above its quota are closed after a delay, and other addresses are unaffected', async () => {
  await using fixture = await BrokerFixture.start()
  const admin = await fixture.connect({ host: '10.0.0.9' })
  await limitAddress(admin, '10.0.0.1', 1)
  assert.equal(await served(fixture, '10.0.0.1', 12), 10)
  const refused = await fixture.connect({ host: '10.0.0.1' })
  refused.send(ApiVersions, 3, HELLO)
  await fixture.time.run(900)
  assert.deepEqual([refused.takeFrame(), refused.ended], [null, false])
  await fixture.time.run(200)
  assert.equal(refused.ended, true)
  assert.equal(await served(fixture, '10.0.0.2', 30), 30)
  await fixture.time.run(10_000)
  assert.equal(await served(fixture, '10.0.0.1', 1), 1, 'refused connections do not count')
})

test('the default connection quota applies per IP address, regardless of the address notation', async () => {
  await using fixture = await BrokerFixture.start()
  const admin = await fixture.connect({ host: '10.0.0.9' })
  await limitAddress(admin, null, 1)
  await limitAddress(admin, '0:0:0:0:0:0:0:1', 2)
  assert.deepEqual([await served(fixture, '10.0.0.1', 12), await served(fixture, '10.0.0.2', 12)], [10, 10])
  assert.equal(await served(fixture, '::1', 22), 20)
})

test('a connection quota can be set for a host name', async () => {
  const limits = new ConnectionLimits()
  const values = new Map([['connection_creation_rate', 1]])
  limits.rates.publish(new Map([['', { entity: { ip: 'app.example' }, values }]]))
  await limits.learnHosts(brokerConfig(), async () => '10.0.0.1')
  const arrival = { listener: 'PLAINTEXT', config: brokerConfig(), nowMs: 0 }
  const waits = (address: string) =>
    Array.from({ length: 11 }, () => limits.rates.recordAndGetThrottleMs(address, arrival))
  assert.deepEqual([waits('10.0.0.1').at(-1), waits('10.0.0.2').at(-1)], [1000, 0])
})

test('connections that their address’s quota refuses do not use up the broker-wide rate', () => {
  const { rates } = new ConnectionLimits()
  rates.publish(new Map([['', { entity: { ip: '10.0.0.1' }, values: new Map([['connection_creation_rate', 1]]) }]]))
  const arrival = { listener: 'PLAINTEXT', config: brokerConfig({ ...TWO_LISTENERS, [RATE]: '2' }), nowMs: 0 }
  for (let count = 0; count < 100; count++) {
    assert.equal(rates.waitMs(arrival), 0)
    assert.equal(rates.recordAndGetThrottleMs('10.0.0.1', arrival) > 0, count >= 10)
  }
})
