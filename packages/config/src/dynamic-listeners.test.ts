import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listenerChangeProblem } from './dynamic-listeners.ts'
import { loadConfig } from './load.ts'

const REMOTE = { listeners: 'PLAINTEXT://:9092', 'advertised.listeners': 'PLAINTEXT://kafka1:9092' }
const LOCAL = { listeners: 'PLAINTEXT://:9092', 'advertised.listeners': 'PLAINTEXT://localhost:9092' }
const ADDED = { listeners: 'PLAINTEXT://:9092,NEW://:9094' }
const advertising = (host: string) => ({ 'advertised.listeners': `PLAINTEXT://kafka1:9092, new://${host}:9094` })

type Settings = Record<string, string>

const rows: [title: string, file: Settings, before: Settings, after: Settings, isRefused?: true][] = [
  ['without an advertised address', REMOTE, {}, ADDED, true],
  ['with an advertised address', REMOTE, {}, { ...ADDED, ...advertising('kafka1') }],
  ['that is advertised as localhost on purpose', REMOTE, {}, { ...ADDED, ...advertising('localhost') }],
  ['on a broker for local clients', LOCAL, {}, ADDED],
  ['that loses its address before it is removed', REMOTE, { ...ADDED, ...advertising('kafka1') }, ADDED],
  ['that returns with the file’s list', { ...REMOTE, ...ADDED }, { listeners: REMOTE.listeners }, {}],
]

for (const [title, file, stored, wanted, isRefused = false] of rows) {
  test(`${isRefused ? 'refuses' : 'accepts'} a listener without a host ${title}`, () => {
    const { config } = loadConfig({ overrides: { ...file, 'listener.security.protocol.map': 'NEW:PLAINTEXT' } })
    const withStored = (values: Settings) => config.withDynamic({ broker: new Map(Object.entries(values)) })
    const [before, after] = [withStored(stored), withStored(wanted)]
    const change = { before, after, open: before.listeners, hasHttps: false, names: ['listeners'] }
    assert.match(listenerChangeProblem(change) ?? '', isRefused ? /Cannot add listener NEW/ : /^$/)
  })
}

test('accepts a listener without a host that advertises the name of its machine', () => {
  const overrides = { listeners: REMOTE.listeners, 'listener.security.protocol.map': 'NEW:PLAINTEXT' }
  const { config: before } = loadConfig({ overrides, hostName: 'kafka1' })
  const after = before.withDynamic({ broker: new Map(Object.entries(ADDED)) })
  assert.equal(after.listeners[1]!.advertisedHost, 'kafka1')
  assert.equal(
    listenerChangeProblem({ before, after, open: before.listeners, hasHttps: false, names: ['listeners'] }),
    null,
  )
})
