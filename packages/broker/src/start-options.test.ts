import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configFor, type StartOptions } from './start-options.ts'

test('the data directory comes from log.dirs or log.dir in a file, and defaults to ./data', () => {
  const directoriesOf = (text: string, dataDirectory?: string) =>
    configFor({ files: [{ name: 'server.properties', text }], ...(dataDirectory && { dataDirectory }) }).config.logDirs
  assert.deepEqual(directoriesOf(''), ['./data'])
  assert.deepEqual(directoriesOf('log.dir=/a'), ['/a'])
  assert.deepEqual(directoriesOf('log.dir=/a\nlog.dirs=/b,/c'), ['/b', '/c'])
  assert.deepEqual(directoriesOf('log.dir=/a', '/given'), ['/given'])
})

test('the address option overrides the configured advertised listener, unless it is a wildcard address', () => {
  const text = 'listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://of.the.file:9092'
  const advertisedWith = (options: StartOptions) => {
    const [listener] = configFor({ files: [{ name: 'server.properties', text }], ...options }).config.listeners
    return [listener!.advertisedHost, listener!.advertisedPort]
  }
  assert.deepEqual(advertisedWith({}), ['of.the.file', 9092])
  assert.deepEqual(advertisedWith({ host: '10.0.0.1', port: 9192 }), ['10.0.0.1', 9192])
  assert.deepEqual(advertisedWith({ port: 0 }), ['127.0.0.1', 0])
  assert.deepEqual(advertisedWith({ host: '::1', port: 9192 }), ['::1', 9192])
  assert.deepEqual(advertisedWith({ host: '0.0.0.0', port: 9092 }), ['of.the.file', 9092])
  assert.deepEqual(advertisedWith({ host: '10.0.0.1', port: 9192, advertise: 'given:1' }), ['given', 1])
  const settings = { 'advertised.listeners': 'PLAINTEXT://set:2' }
  assert.deepEqual(advertisedWith({ host: '10.0.0.1', port: 9192, settings }), ['set', 2])
})

test('the address option cannot replace a listener with TLS or SASL', () => {
  const load = (text: string, options: StartOptions = { port: 0 }) =>
    configFor({ files: [{ name: 'server.properties', text }], ...options })
  const both = 'listeners=PLAINTEXT://:9092,SASL_SSL://:9093'
  for (const text of [
    both,
    'listeners=SASL_SSL://:9093\ninter.broker.listener.name=SASL_SSL',
    'listeners=out://:9093\nlistener.security.protocol.map=OUT : ssl,PLAINTEXT:PLAINTEXT',
    'advertised.listeners=SASL_PLAINTEXT://a:9093',
    // Without the option, these settings are invalid.
    `${both}\nmetadata.store=etcd://127.0.0.1:1/a`,
  ])
    assert.throws(() => load(text), /Cannot use --listen .*Remove the option/, text)
  assert.throws(() => load('', { host: '::1', settings: { listeners: 'SSL://:1' } }), /the listener SSL/)
  load(both, {})
  load(both, { port: 0, settings: { listeners: 'PLAINTEXT://:9092' } })
  load('listeners=PLAINTEXT://:9092\nlistener.name.old.ssl.client.auth=required')
  load('listeners=PLAINTEXT://:9092\nlistener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT')
  load(
    'listeners=PLAINTEXT://:9092,C://:9093\ncontroller.listener.names=C\nlistener.security.protocol.map=C:SSL,PLAINTEXT:PLAINTEXT',
  )
  assert.throws(() => load('a=\\u12'), /Cannot read server.properties/)
})

test('the address option replaces listeners with custom names, including the inter-broker listener', () => {
  const map = 'listener.security.protocol.map=OUT:PLAINTEXT,IN:PLAINTEXT\ninter.broker.listener.name=IN'
  const files = [{ name: 'server.properties', text: `listeners=OUT://:9092,IN://:9093\n${map}` }]
  const namesWith = (options: StartOptions) => configFor({ files, ...options }).config.listeners.map(({ name }) => name)
  assert.deepEqual(namesWith({}), ['OUT', 'IN'])
  assert.deepEqual(namesWith({ port: 0 }), ['PLAINTEXT'])
})

test('warns when the data directory option overrides the log directories of a configuration file', () => {
  const ignoredKeysOf = (text: string, dataDirectory = '/data') =>
    configFor({ files: [{ name: 'server.properties', text }], dataDirectory }).ignored.map(
      ({ key, reason, isWarning }) => {
        assert.ok(isWarning)
        assert.match(reason, new RegExp(`stores its data in ${dataDirectory},`))
        return key
      },
    )
  assert.deepEqual(ignoredKeysOf('log.dirs=/disk1,/disk2'), ['log.dirs=/disk1,/disk2'])
  assert.deepEqual(ignoredKeysOf('log.dir=/disk1'), ['log.dir=/disk1'])
  assert.deepEqual(ignoredKeysOf('num.partitions=3'), [])
  assert.deepEqual(ignoredKeysOf('log.dirs=/data'), [])
  assert.deepEqual(ignoredKeysOf('log.dirs=/data', '/data/broker-1'), [], 'one of several brokers')
})

test('accepts numbers as setting values, and rejects an unknown storage type', () => {
  const settings = { 'num.partitions': 6, 'auto.create.topics.enable': false } as unknown as Record<string, string>
  const { config } = configFor({ settings })
  assert.deepEqual([config.int('num.partitions'), config.boolean('auto.create.topics.enable')], [6, false])
  const options = { storage: 'mem' } as unknown as StartOptions
  assert.throws(() => configFor(options), /Cannot use storage "mem": expected "disk" or "memory"/)
})
