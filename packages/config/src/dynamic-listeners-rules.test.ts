/** Each row changes one setting, so that no other one can cause its outcome. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerConfig } from './broker-config.ts'
import { brokenRules } from './constraints.ts'
import {
  changedAccessSetting,
  listenerChangeProblem,
  prefixedKey,
  storedListenerProblems,
} from './dynamic-listeners.ts'
import { loadConfig } from './load.ts'

type Settings = Record<string, string>

const LISTENERS = 'IN://127.0.0.1:9092,OUT://127.0.0.1:9093'
const FILE = {
  listeners: LISTENERS,
  'listener.security.protocol.map': 'IN:PLAINTEXT,OUT:SSL,LATER:SSL',
  'inter.broker.listener.name': 'IN',
  'ssl.keystore.location': '/key.p12',
}
const OUT = 'listener.name.out.'

function configWith(stored: Settings, file: Settings = {}) {
  return loadConfig({ overrides: { ...FILE, ...file } }).config.withDynamic({ broker: new Map(Object.entries(stored)) })
}

/** Like `configWith`, for a file that `loadConfig` would reject. */
function uncheckedConfig(stored: Settings, file: Settings) {
  const { nodeId, listeners } = configWith({})
  const written = new Map(Object.entries({ ...FILE, ...file }))
  const broker = new Map(Object.entries(stored))
  return new BrokerConfig({ nodeId, listeners, hostName: null, written }).withDynamic({ broker })
}

for (const [name, value, affectsAccess] of [
  [`${OUT}ssl.truststore.location`, '/ca.p12', true],
  [`${OUT}ssl.truststore.certificates`, 'PEM', true],
  ['listener.name.http.ssl.truststore.certificates', 'PEM', true],
  [`${OUT}ssl.client.auth`, 'none', true],
  [`${OUT}ssl.allow.dn.changes`, 'true', true],
  [`${OUT}plain.sasl.jaas.config`, 'a.PlainLoginModule required user_a="a";', true],
  ['listeners', `${LISTENERS},LATER://127.0.0.1:9094`, true],
  ['sasl.kerberos.principal.to.local.rules', 'RULE:[1:admin]', true],
  [`${OUT}ssl.keystore.location`, '/other.p12', false],
  [`${OUT}ssl.keystore.key`, 'PEM', false],
  [`${OUT}ssl.key.password`, 'other', false],
  [`${OUT}ssl.truststore.password`, 'other', false],
  [`${OUT}max.connections`, '5', false],
  [`${OUT}max.connection.creation.rate`, '5', false],
] as const) {
  test(`setting or deleting ${name} ${affectsAccess ? 'affects' : 'does not affect'} who can connect`, () => {
    const [without, stored] = [configWith({}), configWith({ [name]: value })]
    const expected = affectsAccess ? name : undefined
    assert.equal(changedAccessSetting(without, stored), expected)
    assert.equal(changedAccessSetting(stored, without), expected)
    assert.equal(changedAccessSetting(stored, configWith({ [name]: value })), undefined)
  })
}

for (const setting of ['ssl.truststore.location', 'ssl.truststore.certificates']) {
  test(`repeating the file’s ${setting} for a listener does not affect who can connect, and replacing it does`, () => {
    const file = { [setting]: 'trusted' }
    const changeTo = (value: string) =>
      changedAccessSetting(configWith({}, file), configWith({ [OUT + setting]: value }, file))
    assert.deepEqual([changeTo('trusted'), changeTo('other')], [undefined, OUT + setting])
  })
}

test('only limits and security settings can have a listener’s prefix, and only limits apply to all brokers', () => {
  const modes = {
    [`${OUT}max.connections`]: 'cluster-wide',
    [`${OUT}num.network.threads`]: 'cluster-wide',
    [`${OUT}ssl.client.auth`]: 'per-broker',
    [`${OUT}plain.connections.max.reauth.ms`]: 'per-broker',
    'listener.name.a.ssl.client.auth': 'per-broker',
    [`${OUT}max.connections.per.ip`]: undefined,
    [`${OUT}log.retention.ms`]: undefined,
    'listener.name..ssl.client.auth': undefined,
    'listener.nome.out.ssl.client.auth': undefined,
  }
  assert.deepEqual(Object.fromEntries(Object.keys(modes).map((name) => [name, prefixedKey(name)?.updateMode])), modes)
})

const EXISTING = /dynamically for the existing listener/
const INTER_BROKER = /Cannot change the inter-broker listener IN/
const MOVED = /Cannot change the protocol or address of listener OUT \(SSL on 127\.0\.0\.1:9093\)/
const ROWS: [name: string, value: string, problem: RegExp | null, hasHttps?: true][] = [
  ['listeners', 'IN://127.0.0.1:9092', null],
  ['listeners', 'IN://127.0.0.1:9092,OUT://127.0.0.1:0', null],
  ['listeners', 'OUT://127.0.0.1:9093', /inter-broker listener|inter\.broker\.listener\.name/],
  ['listeners', 'IN://127.0.0.1:9099,OUT://127.0.0.1:9093', INTER_BROKER],
  ['listeners', 'IN://127.0.0.2:9092,OUT://127.0.0.1:9093', INTER_BROKER],
  ['listeners', 'IN://127.0.0.1:9092,OUT://127.0.0.1:9099', MOVED],
  ['listeners', 'IN://127.0.0.1:9092,OUT://127.0.0.2:9093', MOVED],
  ['listener.security.protocol.map', 'IN:PLAINTEXT,OUT:PLAINTEXT', MOVED],
  ['advertised.listeners', 'IN://127.0.0.1:9099,OUT://127.0.0.1:9093', INTER_BROKER],
  ['advertised.listeners', 'IN://127.0.0.2:9092,OUT://127.0.0.1:9093', INTER_BROKER],
  ['advertised.listeners', 'IN://127.0.0.1:9092,OUT://outside:1', null],
  [`${OUT}ssl.client.auth`, 'requested', EXISTING],
  [`${OUT}ssl.keystore.location`, '/other.p12', null],
  [`${OUT}ssl.allow.dn.changes`, 'true', null],
  [`${OUT}max.connections`, '5', null],
  ['listener.name.in.max.connections', '5', null],
  ['listener.name.in.ssl.keystore.location', '/other.p12', /has the protocol PLAINTEXT, without TLS/],
  ['listener.name.later.ssl.client.auth', 'requested', null],
  ['listener.name.typo.ssl.keystore.location', '/other.p12', /has no listener TYPO, only IN, OUT$/],
  ['listener.name.typo.ssl.keystore.location', '/other.p12', /has no listener TYPO/, true],
  ['listener.name.http.ssl.keystore.location', '/other.p12', /has no listener HTTP/],
  ['listener.name.http.ssl.keystore.location', '/other.p12', null, true],
  ['listener.name.http.ssl.client.auth', 'requested', EXISTING, true],
]

for (const [name, value, problem, hasHttps = false] of ROWS) {
  test(`a running broker${hasHttps ? ' with HTTPS' : ''} ${problem ? 'rejects' : 'accepts'} ${name}=${value}`, () => {
    const before = configWith({})
    const change = { before, after: configWith({ [name]: value }), open: before.listeners, hasHttps, names: [name] }
    assert.match(listenerChangeProblem(change) ?? '', problem ?? /^$/)
  })
}

test('a setting of an open listener can be repeated but not deleted, and one of a removed listener can be deleted', () => {
  const problemOf = (name: string, after: Settings) => {
    const before = configWith({ [name]: 'requested' })
    return listenerChangeProblem({
      before,
      after: configWith(after),
      open: before.listeners,
      hasHttps: false,
      names: [name],
    })
  }
  const name = `${OUT}ssl.client.auth`
  assert.equal(problemOf(name, { [name]: 'requested' }), null)
  assert.match(problemOf(name, {})!, EXISTING)
  assert.equal(problemOf('listener.name.gone.ssl.client.auth', {}), null)
})

test('a new TLS listener is refused if the file names a Java class that it would ignore', () => {
  const plain = { listeners: 'IN://127.0.0.1:9092', 'ssl.client.auth': 'required' }
  for (const name of ['ssl.engine.factory.class', 'ssl.trustmanager.algorithm']) {
    const [problem] = storedListenerProblems(configWith({ listeners: LISTENERS }, { ...plain, [name]: 'Custom' }))
    assert.ok(problem!.includes(`${name}=Custom`))
  }
  assert.deepEqual(storedListenerProblems(configWith({ listeners: LISTENERS }, plain)), [])
})

test('stored settings are blamed only for the rules that they break, and only while they apply', () => {
  const stored = { [`${OUT}max.connections`]: '5' }
  const broken = uncheckedConfig({}, { 'audit.topic.name': 'a b' })
  assert.equal(brokenRules(broken).length, 1)
  assert.deepEqual(storedListenerProblems(broken.withDynamic({ broker: new Map(Object.entries(stored)) })), [])
  assert.equal(storedListenerProblems(configWith({ listeners: 'nonsense' })).length, 1)
  assert.deepEqual(
    storedListenerProblems(configWith({ listeners: 'nonsense' }, { 'dynamic.listeners.enable': 'false' })),
    [],
  )
})

test('a broker without dynamic listeners accepts only the deletion of their settings', () => {
  const file = { 'dynamic.listeners.enable': 'false' }
  const problemOf = (stored: Settings) =>
    listenerChangeProblem({
      before: configWith({}, file),
      after: configWith(stored, file),
      open: [],
      hasHttps: false,
      names: ['listeners'],
    })
  assert.match(problemOf({ listeners: LISTENERS })!, /Cannot set listeners: .*enable=false/)
  assert.equal(problemOf({}), null)
})

test('a new listener without a host must be advertised if another listener is remote', () => {
  const remote = 'IN://127.0.0.1:9092,OUT://outside:9093'
  for (const [advertised, added, more, isRefused] of [
    [remote, 'LATER://:9094', '', true],
    [remote, 'LATER://:9094', ',later://localhost:9094', false],
    [remote, 'LATER://127.0.0.1:9094', '', false],
    [LISTENERS, 'LATER://:9094', '', false],
  ] as const) {
    const file = { 'advertised.listeners': advertised }
    const before = configWith({}, file)
    const after = configWith({ listeners: `${LISTENERS},${added}`, 'advertised.listeners': advertised + more }, file)
    const problemWith = (open = before.listeners) =>
      listenerChangeProblem({ before, after, open, hasHttps: false, names: ['listeners'] })
    assert.match(
      problemWith() ?? '',
      isRefused ? /Cannot add listener LATER: it would advertise localhost, unlike listener OUT/ : /^$/,
    )
    assert.equal(problemWith(after.listeners), null)
  }
})

test('a broker without stored settings in effect is not checked again', () => {
  const file = { 'ssl.client.auth': 'required' }
  const problemsOf = (stored: Settings, more: Settings = {}) =>
    storedListenerProblems(uncheckedConfig(stored, { ...file, ...more, 'ssl.trustmanager.algorithm': 'Custom' })).length
  const stored = { [`${OUT}max.connections`]: '5' }
  assert.deepEqual(
    [problemsOf(stored), problemsOf({}), problemsOf(stored, { 'dynamic.listeners.enable': 'false' })],
    [1, 0, 0],
  )
})

test('a listener’s own Java class in the file is refused once a stored setting adds that listener', () => {
  const name = 'listener.name.later.ssl.engine.factory.class'
  const config = configWith({ listeners: `${LISTENERS},LATER://127.0.0.1:9094` }, { [name]: 'Custom' })
  assert.ok(storedListenerProblems(config)[0]!.includes(`${name}=Custom`))
})

function problemOfStoring(stored: Settings, file: Settings = {}): string {
  const before = configWith({}, file)
  const change = { before, after: configWith(stored, file), open: before.listeners, hasHttps: false }
  return listenerChangeProblem({ ...change, names: Object.keys(stored) }) ?? ''
}

const ADDED = { listeners: `${LISTENERS},LATER://127.0.0.1:9094` }
const MAP = 'listener.security.protocol.map'
const DOTTED = { listeners: 'IN://127.0.0.1:9092,OUT.EU://127.0.0.1:9093', [MAP]: 'IN:PLAINTEXT,OUT.EU:SSL' }

for (const [what, stored, file, problem] of [
  ['a new listener with its security settings', { ...ADDED, 'listener.name.later.ssl.client.auth': 'none' }, {}, null],
  [
    'the removal of a listener whose name resembles another, and whose settings stay in the file',
    { listeners: LISTENERS },
    {
      listeners: `${LISTENERS},OUT2://127.0.0.1:9094`,
      [MAP]: 'IN:PLAINTEXT,OUT:SSL,OUT2:SSL',
      'listener.name.out2.ssl.client.auth': 'none',
    },
    null,
  ],
  ['a change beside a setting of a Java class', ADDED, { [`${OUT}vault.address`]: 'vault' }, null],
  [
    'a change where the inter-broker listener is not the first',
    { listeners: 'OUT://127.0.0.1:9093,IN://127.0.0.1:9092' },
    {},
    null,
  ],
  ['the bound port of a listener with port 0', { listeners: LISTENERS }, { listeners: 'IN://127.0.0.1:0' }, null],
  ['the removal of the inter-broker listener', { listeners: 'OUT://127.0.0.1:9093' }, {}, /^Cannot remove listener IN/],
  [
    'a listener that breaks a rule of the static settings',
    { ...ADDED, [MAP]: 'IN:PLAINTEXT,OUT:SSL,LATER:SASL_SSL', 'listener.name.later.sasl.server.max.receive.size': '0' },
    {},
    /no client could authenticate/,
  ],
  [
    'a store of a listener with SASL and TLS',
    { ...ADDED, [MAP]: 'IN:PLAINTEXT,OUT:SSL,LATER:SASL_SSL', 'listener.name.later.ssl.keystore.location': '/a.p12' },
    {},
    null,
  ],
  [
    'a store of a listener with a dot in its name',
    { 'listener.name.out.eu.ssl.keystore.location': '/a' },
    DOTTED,
    null,
  ],
  [
    'a setting of a listener that the map declares with spaces',
    { 'listener.name.later.ssl.client.auth': 'none' },
    { [MAP]: 'IN:PLAINTEXT,OUT:SSL,LATER : SSL' },
    null,
  ],
] as const) {
  test(`a running broker ${problem ? 'rejects' : 'accepts'} ${what}`, () => {
    assert.match(problemOfStoring(stored, file), problem ?? /^$/)
  })
}

test('a listener that the default protocol map defines can be configured when it is added', () => {
  const { config: before } = loadConfig({ overrides: { listeners: 'PLAINTEXT://127.0.0.1:9092' } })
  const stored = new Map([
    ['listeners', 'PLAINTEXT://127.0.0.1:9092,SSL://127.0.0.1:9093'],
    ['listener.name.ssl.ssl.keystore.location', '/key.p12'],
  ])
  const change = { before, after: before.withDynamic({ broker: stored }), open: before.listeners, hasHttps: false }
  assert.equal(listenerChangeProblem({ ...change, names: [...stored.keys()] }), null)
})

test('the certificate of a listener with a dot in its name does not affect who can connect', () => {
  const after = configWith({ 'listener.name.out.eu.ssl.keystore.location': '/other.p12' }, DOTTED)
  assert.equal(changedAccessSetting(configWith({}, DOTTED), after), undefined)
})

for (const [setting, value, problem] of [
  ['ssl.client.auht', 'required', /did you mean "listener\.name\.later\.ssl\.client\.auth"/],
  ['max.connections', '1k', /max\.connections=1k: expected/],
] as const) {
  test(`${setting}=${value} in the file prevents adding its listener, but does not stop a broker that has it`, () => {
    const file = { [`listener.name.later.${setting}`]: value }
    assert.match(problemOfStoring(ADDED, file), problem)
    assert.equal(problemOfStoring({ [`${OUT}max.connections`]: '5' }, file), '')
    const added = configWith(ADDED, file)
    const change = { before: added, after: added, open: added.listeners, hasHttps: false, names: ['listeners'] }
    assert.deepEqual([storedListenerProblems(added), listenerChangeProblem(change)], [[], null])
  })
}
