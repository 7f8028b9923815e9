import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokersOfHost } from './host-options.ts'
import { configFor, type StartOptions } from './start-options.ts'

const HOST = ['node.id=2', 'metadata.store=etcd://e:2379/o', 'log.dirs=/d', 'listeners=PLAINTEXT://h:9093']

/** Describes each broker that starts with these additional lines in the file, and with data in these directories. */
function started(lines: string[], { data = [], ...more }: StartOptions & { data?: string[] } = {}): string[] | null {
  const files = [HOST, lines].map((some, i) => ({ name: `${i}`, text: some.join('\n') }))
  const disk = { exists: (path: string) => data.some((directory) => path === `${directory}/meta.properties`) }
  const brokers = brokersOfHost({ files, ...more }, disk)
  if (brokers === null) return null
  return brokers.map(({ id, options, isNew, isRetiring }) => {
    const { nodeId, listeners, logDirs, cordonedDirectories } = configFor(options).config
    assert.equal(nodeId, id)
    const addresses = listeners.map((one) => `${one.bindPort}>${one.advertisedHost}:${one.advertisedPort}`)
    const marks = [isNew && 'new', isRetiring && 'retiring', ...cordonedDirectories.map((path) => `cordoned:${path}`)]
    return [id, ...addresses, options.http?.port, logDirs, ...marks].filter(Boolean).join(' ')
  })
}

test('a host that grows keeps its first broker, and numbers the others as the chart does', () => {
  assert.deepEqual(started(['brokers.per.host=3'], { data: ['/d'], http: { host: 'h', port: 9644 } }), [
    '2 9093>h:9093 9644 /d',
    '1002 9103>h:9103 9645 /d/broker.1002 new',
    '2002 9113>h:9113 9646 /d/broker.2002 new',
  ])
})

test('each listener, log directory and cordon of the settings applies to each broker', () => {
  const listeners = [
    'listeners=PLAINTEXT://:9092,OUT://:9094',
    'advertised.listeners=PLAINTEXT://h:9092,OUT://lb:30000',
  ]
  const more = ['listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OUT:PLAINTEXT', 'cordoned.log.dirs=/e']
  assert.deepEqual(started(['brokers.per.host=2', 'log.dirs=/d,/e', ...listeners, ...more], { data: ['/e'] }), [
    '2 9092>h:9092 9094>lb:30000 /d,/e cordoned:/e',
    '1002 9102>h:9102 9104>lb:30010 /d/broker.1002,/e/broker.1002 new cordoned:/e/broker.1002',
  ])
})

test('--listen, --advertise and --data describe the first broker', () => {
  const options = { host: '::', port: 7000, advertise: '[::1]:8000', dataDirectory: '/x' }
  assert.deepEqual(started(['brokers.per.host=2'], options), [
    '2 7000>::1:8000 /x new',
    '1002 7010>::1:8010 /x/broker.1002 new',
  ])
})

test('a broker with data still starts, cordoned, when the setting is lowered or removed', () => {
  const expected = ['2 9093>h:9093 /d', '2002 9113>h:9113 /d/broker.2002 retiring cordoned:*']
  for (const lines of [[], ['brokers.per.host=1']])
    assert.deepEqual(started(lines, { data: ['/d', '/d/broker.2002'] }), expected)
})

test('one broker on a host starts as it is configured', () => {
  for (const lines of [[], ['brokers.per.host=1'], ['node.id=5000'], ['metadata.store=embedded']])
    assert.equal(started(lines, { data: ['/d'] }), null)
})

for (const [lines, reason] of [
  [['node.id=1000'], /set node\.id to a number below 1000/],
  [['metadata.store=embedded'], /set metadata\.store .* use --brokers/],
  [['listeners=PLAINTEXT://h:65530'], /port 65540 is out of range/],
  [['listeners=PLAINTEXT://h:9635'], /port 9645 would be used twice/],
] as const) {
  test(`several brokers on a host are refused with ${lines}`, () => {
    const http = { host: 'h', port: 9644 }
    assert.throws(() => started(['brokers.per.host=2', ...lines], { http }), { name: 'ConfigError', message: reason })
  })
}

test('several brokers on a host are refused without node.id', () => {
  const settings = { 'metadata.store': 'etcd://e:2379/o', 'brokers.per.host': '2' }
  assert.throws(() => brokersOfHost({ settings }, { exists: () => false }), /set node\.id/)
})
