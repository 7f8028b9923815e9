import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import {
  brokersFor,
  checkClusterOptions,
  optionsOfBroker,
  optionsWithExternalStore,
  withFastLeaderRebalance,
  withListenersOfFiles,
} from './cluster-options.ts'
import { configFor, type StartOptions } from './start-options.ts'

const file = (text: string): StartOptions => ({ files: [{ name: 'server.properties', text }] })
const addressOf = (options: StartOptions) => {
  const { advertisedHost, advertisedPort } = configFor(optionsOfBroker(options, 3)).config.listeners[0]!
  return `${advertisedHost}:${advertisedPort}`
}

test('brokers advertise consecutive ports, starting at the port that a single broker would use', () => {
  assert.equal(addressOf({}), '127.0.0.1:9094')
  assert.equal(addressOf({ host: '::1', port: 1000 }), '::1:1002')
  assert.equal(addressOf({ advertise: 'proxy:7000', port: 1000 }), 'proxy:7002')
  assert.equal(addressOf({ ...file('advertised.listeners=PLAINTEXT://name:8000'), host: '0.0.0.0' }), 'name:8002')
})

test('with etcd, an explicit node id applies to the first broker, and brokers claim free ids if none is configured', () => {
  const idOf = (options: StartOptions) => {
    const { config } = configFor(optionsWithExternalStore(options, 3))
    return config.isNodeIdGiven ? config.nodeId : null
  }
  assert.equal(idOf({ settings: { 'node.id': '10' } }), 12)
  assert.equal(idOf(file('broker.id=7')), 9)
  assert.equal(idOf({}), null)
})

test('with etcd, the brokers of one machine use consecutive ports', () => {
  const secured = optionsWithExternalStore(file('listeners=SSL://127.0.0.1:5\ninter.broker.listener.name=SSL'), 2)
  assert.equal(secured.settings?.['listeners'], 'SSL://127.0.0.1:6')
  assert.equal(optionsWithExternalStore({}, 2).port, 9093)
})

test('starts one broker per core, but no fewer than the number of brokers that already have data', () => {
  const disk = new MemoryDisk()
  assert.equal(brokersFor(2, { dataDirectory: '/data' }, disk), 2)
  for (const id of [1, 2, 3, 4]) disk.makeDirectory(`/data/broker-${id}`)
  assert.equal(brokersFor(2, { dataDirectory: '/data' }, disk), 4)
  assert.equal(brokersFor(8, { dataDirectory: '/data' }, disk), 8)
  assert.equal(brokersFor(1000, { dataDirectory: '/data' }, disk), 128)
})

test('assigns consecutive ports to the configured TLS and SASL listeners, which no address replaces', () => {
  const text = 'listeners=SASL_SSL://:9094,PLAINTEXT://[::1]:9095\nadvertised.listeners=SASL_SSL://name:9094'
  const listenersOf = (options: StartOptions, id: number) =>
    configFor(optionsOfBroker(options, id)).config.listeners.map(
      ({ name, bindHost, bindPort, advertisedHost, advertisedPort }) =>
        `${name}://${bindHost}:${bindPort} ${advertisedHost}:${advertisedPort}`,
    )
  assert.deepEqual(listenersOf(file(text), 1), ['SASL_SSL://:9094 name:9094', 'PLAINTEXT://::1:9095 ::1:9095'])
  assert.deepEqual(listenersOf(file(text), 3), ['SASL_SSL://:9098 name:9098', 'PLAINTEXT://::1:9099 ::1:9099'])
  assert.throws(() => listenersOf({ ...file(text), host: '::1', port: 5 }, 2), /Cannot use --listen/)
  assert.deepEqual(listenersOf({ host: '::1', port: 5 }, 2), ['PLAINTEXT://::1:6 ::1:6'])
  assert.deepEqual(listenersOf(file('listeners=PLAINTEXT://:5'), 1), ['PLAINTEXT://127.0.0.1:9092 127.0.0.1:9092'])
  assert.deepEqual(listenersOf(withListenersOfFiles(file('listeners=PLAINTEXT://:5')), 3), [
    'PLAINTEXT://:7 localhost:7',
  ])
  assert.deepEqual(withListenersOfFiles({ port: 5, ...file('listeners=PLAINTEXT://:6') }).settings, undefined)
  assert.deepEqual(listenersOf(withListenersOfFiles({}), 2), ['PLAINTEXT://127.0.0.1:9093 127.0.0.1:9093'])
  const settings = { listeners: 'PLAINTEXT://:5', 'advertised.listeners': 'PLAINTEXT://name:7' }
  assert.deepEqual(listenersOf({ settings }, 2), ['PLAINTEXT://:6 name:8'])
})

test('brokers on one machine use a shorter leader rebalance interval, unless the interval is configured', () => {
  const secondsOf = (options: StartOptions) =>
    configFor(withFastLeaderRebalance(options)).config.int('leader.imbalance.check.interval.seconds')
  assert.equal(secondsOf({}), 10)
  assert.equal(secondsOf(file('leader.imbalance.check.interval.seconds=300')), 300)
})

test('broker ports do not collide even if the configured listener ports are adjacent', () => {
  const portsOf = (first: number, second: number) => {
    const settings = {
      listeners: `A://:${first},B://:${second}`,
      'listener.security.protocol.map': 'A:PLAINTEXT,B:PLAINTEXT',
    }
    const all = { settings: { ...settings, 'inter.broker.listener.name': 'A' } }
    return [1, 2, 3].map((id) => configFor(optionsOfBroker(all, id)).config.listeners.map(({ bindPort }) => bindPort))
  }
  assert.deepEqual(portsOf(9092, 9093), [
    [9092, 9093],
    [9094, 9095],
    [9096, 9097],
  ])
  // Kafka configurations often skip 9093, which is used by the controller listener.
  assert.deepEqual(portsOf(9092, 9094), [
    [9092, 9094],
    [9095, 9097],
    [9098, 9100],
  ])
  assert.deepEqual(portsOf(9092, 19_092)[2], [9094, 19_094])
})

test('each broker uses its own subdirectory of a shared data directory', () => {
  const message = /Cannot start several brokers in "one,two": a comma separates log directories/
  assert.throws(() => checkClusterOptions({ brokers: 2, dataDirectory: 'one,two' }), message)
})

test('startup is rejected if the brokers would be unable to authenticate to each other', () => {
  const text = `
listeners=SASL_PLAINTEXT://:9094
inter.broker.listener.name=SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN`
  assert.throws(() => checkClusterOptions({ ...file(text), brokers: 2 }), /needs the inter-broker credentials/)
  checkClusterOptions({ ...file(text), brokers: 1 })
})
