/** How a broker validates certificates and new listeners (listener-changes.ts), with scripted peers and sockets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { type Connection, type ListenOptions, NetworkError } from '@ottla/base/network'
import { identityFor, issued, selfSigned } from '@ottla/base/testing/certificates.ts'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import { imageOf, type MetadataImage } from '@ottla/metadata'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { Broker } from '../broker.ts'
import { ConnectionLimits } from '../network/connection-limits.ts'
import { ListenerChanges, type ListenerChangesOptions } from './listener-changes.ts'
import { BrokerListeners } from './listeners.ts'

type Settings = Readonly<Record<string, string>>

const [CA, OTHER_CA] = [selfSigned('ca'), selfSigned('other')]
const STORES = {
  own: issued('broker', { issuer: CA }),
  renewed: issued('broker', { issuer: CA }),
  foreign: issued('broker', { issuer: OTHER_CA }),
  renamed: issued('renamed', { issuer: CA }),
  nameless: identityFor('serverAuth,clientAuth', CA),
  expired: issued('broker', { issuer: CA, days: -1 }),
}
const LISTENERS = 'IN://127.0.0.1:1,OUT://127.0.0.1:2'
const FILE = {
  'node.id': '1',
  listeners: LISTENERS,
  'listener.security.protocol.map': 'IN:SSL,OUT:SSL,NEW:SSL',
  'inter.broker.listener.name': 'IN',
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.location': '/own',
  'ssl.truststore.type': 'PEM',
  'ssl.truststore.location': '/ca',
}
const PEER = {
  errorCode: 0,
  isInterBroker: false,
  chain: Buffer.from(STORES.own.chain),
  trusted: Buffer.from(CA.chain),
}
const [IN, OUT, NEW] = ['in', 'out', 'new'].map((name) => `listener.name.${name}.ssl.`) as [string, string, string]

/** The metadata of two brokers. Their inter-broker listeners have the ports 1 and 7. */
async function metadata(): Promise<MetadataImage> {
  const store = new MemoryStore()
  const settings = {
    'node.id': '1',
    listeners: 'IN://127.0.0.1:0',
    'listener.security.protocol.map': 'IN:PLAINTEXT',
    'inter.broker.listener.name': 'IN',
  }
  await (
    await Broker.start({ storage: 'memory', settings, ports: { openStore: async () => new StoreView(store) } })
  ).close()
  const image = imageOf(await store.read(''))
  const first = image.brokers.get(1)!
  const brokerOf = (id: number) => ({
    ...first,
    id,
    listeners: first.listeners.map((one) => ({ ...one, port: id === 1 ? 1 : 7 })),
  })
  return { ...image, brokers: new Map([1, 2].map((id) => [id, brokerOf(id)])), sessions: new Map([[2, {} as never]]) }
}

const image = await metadata()

/** The metadata, in which broker 1 has also registered these addresses, by listener name. */
function withEndpoints(addresses: Settings): MetadataImage {
  const own = image.brokers.get(1)!
  const added = Object.entries(addresses).map(([name, address]) => {
    const [host, port] = address.split(':')
    return { ...own.listeners[0]!, name, host: host!, port: Number(port) }
  })
  return { ...image, brokers: new Map([...image.brokers, [1, { ...own, listeners: [...own.listeners, ...added] }]]) }
}

/** Resolves with the error of a change, or with '', and with what was bound, stopped and reloaded for it. */
async function change(
  settings: Settings,
  {
    file = {},
    peer = PEER as object | null,
    mayAlterAccess = true,
    registered = {} as Readonly<Record<string, string>>,
    hasHttps = false,
    /** The stored settings, all of which the request replaces. */
    replaced = null as Settings | null,
    beforeBinding = (_options: ListenOptions): void => {},
    afterStoring = (_files: MemoryDisk): void => {},
  } = {},
) {
  const time = new FakeTime({ wallMs: Date.now() + 1_000 })
  const logger = new MemoryLogger()
  const files = new MemoryDisk({ clock: time })
  const texts = {
    ca: CA.chain,
    both: CA.chain + OTHER_CA.chain,
    other: OTHER_CA.chain,
    largest: CA.chain.padEnd(2 ** 22),
    huge: CA.chain.padEnd(2 ** 22 + 1),
  }
  for (const [name, text] of Object.entries(texts)) files.replaceFile(`/${name}`, Buffer.from(text))
  for (const [name, { key, chain }] of Object.entries(STORES)) files.replaceFile(`/${name}`, Buffer.from(key + chain))
  const steps: string[] = []
  const listen = async (options: ListenOptions) => {
    const { port } = options
    beforeBinding(options)
    steps.push(`bind ${port}`)
    const stop = async () => {
      if (!steps.includes('store')) await time.settle()
      steps.push(`stop ${port}`)
    }
    return { port, stop }
  }
  let { config } = loadConfig({ overrides: { ...FILE, ...file } })
  const stored = new Map(Object.entries(replaced ?? {}))
  config = config.withDynamic({ broker: stored })
  const ports = {
    network: { listen },
    clock: time,
    timers: time,
    logger,
    certificateFiles: files,
    memoryBytesMax: () => 2 ** 30,
  }
  const shared = { ports, config: () => config, image: () => withEndpoints(registered) }
  const listeners = new BrokerListeners({ ...shared, limits: new ConnectionLimits(), isAlone: true } as never)
  const budget = new ByteBudget('frames', 1_000_000)
  await listeners.open({} as never, { frames: budget, replyBytes: budget, boundBefore: [] })
  if (hasHttps) await listeners.httpCertificates()
  steps.length = 0
  const { pendingTimers } = time
  const lines = { send: async () => peer ?? (await Promise.reject(new Error('Closed'))) }
  const changes = new ListenerChanges({
    ...shared,
    listeners,
    lines,
    caughtUp: async () => true,
  } as unknown as ListenerChangesOptions)
  const store = async () => {
    assert.equal(time.pendingTimers, pendingTimers)
    config = config.withDynamic({ broker: new Map(Object.entries(settings)) })
    steps.push('store')
    afterStoring(files)
    return [null]
  }
  const sets = Object.entries(settings).map(([key, value]) => ({ key, operation: 'set' as const, value }))
  const outcome = await changes.alter(
    { type: 'broker', name: '1', complete: replaced !== null, changes: sets },
    { validateOnly: false, mayAlterAccess, store },
  )
  const reloads = logger.lines
    .filter(({ fields }) => fields['event'] === 'tls.certificates-reloaded')
    .map(() => 'reload')
  return {
    error: outcome === null ? '' : `${outcome.error} ${outcome.message}`,
    steps: [...steps, ...reloads].join(', '),
  }
}

const MUTUAL = { 'ssl.client.auth': 'required' }
const RENAMING = { [`${IN}keystore.location`]: '/renamed', [`${IN}allow.dn.changes`]: ' TRUE ' }
const NAMELESS = { ...RENAMING, [`${IN}keystore.location`]: '/nameless', [`${IN}allow.san.changes`]: 'true' }
const AS_PEER = { 'advertised.listeners': 'IN://127.0.0.1:1,OUT://127.0.0.1:7' }
const ADDED = { listeners: `${LISTENERS},NEW://127.0.0.1:3` }

for (const [name, settings, options, expected] of [
  ['a renewed certificate', { [`${IN}keystore.location`]: '/renewed' }, { mayAlterAccess: false }, null],
  [
    'a truststore without the permission',
    { [`${IN}truststore.location`]: '/both' },
    { mayAlterAccess: false },
    /^CLUSTER_AUTHORIZATION_FAILED/,
  ],
  ['a missing file', { [`${OUT}keystore.location`]: '/missing' }, {}, /^INVALID_REQUEST .*missing/],
  ['a truststore of the largest size', { [`${OUT}truststore.location`]: '/largest' }, {}, null],
  [
    'a larger truststore, although nothing reads it yet',
    { [`${OUT}truststore.location`]: '/huge' },
    {},
    /exceeds 4194304 bytes/,
  ],
  ['a new subject with its setting', RENAMING, {}, null],
  [
    'a new subject that peers cannot map',
    RENAMING,
    { file: { ...MUTUAL, 'ssl.principal.mapping.rules': 'RULE:^CN=(broker)$/$1/' } },
    /broker 2 would reject .*mapping/,
  ],
  ['a certificate for another host', NAMELESS, {}, /is not valid for 127\.0\.0\.1/],
  ['another host that peers do not verify', NAMELESS, { file: { 'ssl.endpoint.identification.algorithm': '' } }, null],
  ['a CA that a peer lacks', { [`${IN}keystore.location`]: '/foreign' }, {}, /first add its CA/],
  [
    'a CA that a peer trusts',
    { [`${IN}keystore.location`]: '/foreign' },
    { peer: { ...PEER, trusted: Buffer.from(CA.chain + OTHER_CA.chain) } },
    null,
  ],
  ['a CA of a listener that no peer uses', { [`${OUT}keystore.location`]: '/foreign' }, {}, null],
  [
    'a CA of a listener that a peer uses',
    { [`${OUT}keystore.location`]: '/foreign' },
    { peer: { ...PEER, isInterBroker: true } },
    /first add its CA/,
  ],
  [
    'a CA of a listener that an absent peer may not use',
    { [`${OUT}keystore.location`]: '/foreign' },
    { peer: null },
    null,
  ],
  [
    'a CA that an absent peer may lack',
    { [`${IN}keystore.location`]: '/foreign' },
    { peer: null, file: MUTUAL },
    /lacks the CA|does not respond/,
  ],
  [
    'a truststore that rejects the broker’s services',
    { [`${IN}truststore.location`]: '/other' },
    { file: MUTUAL },
    /lacks the CA that signed/,
  ],
  ['such a truststore for clients', { [`${OUT}truststore.location`]: '/other' }, { file: MUTUAL }, null],
  [
    'a new listener with an expired certificate',
    { ...ADDED, [`${NEW}keystore.location`]: '/expired' },
    {},
    /"NEW" with TLS: the certificate expired/,
  ],
  ['the inter-broker address of a peer', AS_PEER, {}, /inter-broker address of broker 2/],
  ['that address if it is registered already', AS_PEER, { registered: { OUT: '127.0.0.1:7' } }, null],
  ['that address in place of another port', AS_PEER, { registered: { OUT: '127.0.0.1:2' } }, /address of broker 2/],
  ['that address in place of another host', AS_PEER, { registered: { OUT: 'other:7' } }, /address of broker 2/],
  [
    'a change while the inter-broker listener has moved to a registered address',
    { 'listener.name.out.max.connections': '5' },
    { file: { 'advertised.listeners': 'IN://127.0.0.1:7,OUT://127.0.0.1:2' } },
    null,
  ],
  [
    'a certificate of the HTTP endpoint',
    { 'listener.name.http.ssl.keystore.location': '/foreign' },
    { hasHttps: true },
    null,
  ],
  [
    'a missing truststore together with a valid keystore',
    { [`${OUT}keystore.location`]: '/renewed', [`${OUT}truststore.location`]: '/missing' },
    {},
    /missing/,
  ],
  ['a new subject without its setting', { [`${OUT}keystore.location`]: '/renamed' }, {}, /ssl\.allow\.dn\.changes/],
  [
    'a keystore beside a missing truststore that nothing reads',
    { [`${OUT}keystore.location`]: '/renewed' },
    { file: { [`${OUT}truststore.location`]: '/missing' } },
    null,
  ],
  [
    'a new listener while a peer lacks the inter-broker listener',
    ADDED,
    { file: { 'inter.broker.listener.name': 'OUT' } },
    null,
  ],
  [
    'a replacement of all settings that omits one of an open listener',
    {},
    { replaced: { [`${OUT}client.auth`]: 'required' } },
    /Cannot update .*client\.auth dynamically/,
  ],
  [
    'the deletion of settings that are disabled, whatever the file advertises,',
    {},
    { replaced: ADDED, file: { ...AS_PEER, 'dynamic.listeners.enable': 'false' } },
    null,
  ],
  ['its port on another host', { 'advertised.listeners': 'IN://127.0.0.1:1,OUT://other:7' }, {}, null],
] as const) {
  test(`${name} is ${expected === null ? 'accepted' : 'refused'}`, async () => {
    const { error, steps } = await change(settings, options)
    assert.match(error, expected ?? /^$/)
    assert.equal(steps.includes('store'), expected === null)
  })
}

test('a new listener is bound for a moment before it is stored, at another port if a removed listener still has its own', async () => {
  assert.deepEqual(await change(ADDED), { error: '', steps: 'bind 3, stop 3, store, bind 3' })
  assert.deepEqual(await change({ listeners: 'IN://127.0.0.1:1,NEW://127.0.0.1:2' }), {
    error: '',
    steps: 'bind 0, stop 0, store, stop 2, bind 2',
  })
})

test('only the stores that a request names are loaded, once, and a file that breaks meanwhile is reported', async () => {
  const renewal = { [`${OUT}keystore.location`]: '/renewed' }
  assert.deepEqual(await change(renewal), { error: '', steps: 'store, reload' })
  const ofAnother = { ...ADDED, [`${NEW}keystore.location`]: '/renewed' }
  assert.deepEqual(await change(ofAnother), { error: '', steps: 'bind 3, stop 3, store, bind 3' })
  assert.deepEqual(await change({ 'listener.name.out.max.connections': '5' }), { error: '', steps: 'store' })
  assert.match(
    (await change(renewal, { afterStoring: (files) => files.remove('/renewed') })).error,
    /stored, but not in effect/,
  )
})

test('the stores of a listener that the same request removes are not loaded, and its port is no other listener’s', async () => {
  const settings = { listeners: 'IN://127.0.0.1:1,NEW://127.0.0.1:3', [`${OUT}keystore.location`]: '/missing' }
  assert.deepEqual(await change(settings), { error: '', steps: 'bind 3, stop 3, store, stop 2, bind 3' })
  assert.match(
    (await change({ ...settings, [`${IN}keystore.location`]: '/missing' })).error,
    /certificates of listener IN/,
  )
})

test('a port that cannot be bound is the request’s fault, but a bug is not', async () => {
  const failingWith = (error: Error) => ({
    beforeBinding({ port }: ListenOptions) {
      if (port === 3) throw error
    },
  })
  const inUse = new NetworkError('The address is in use', 'EADDRINUSE')
  assert.deepEqual(await change(ADDED, failingWith(inUse)), { error: `INVALID_REQUEST ${inUse.message}`, steps: '' })
  await assert.rejects(change(ADDED, failingWith(new TypeError('a bug'))), TypeError)
})

test('a client that connects while a port is bound for a moment is disconnected', async () => {
  const accepts: ListenOptions['accept'][] = []
  await change(ADDED, { beforeBinding: ({ port, accept }) => void (port === 3 && accepts.push(accept)) })
  let isClosed = false
  const connection = {
    destroy(this: Connection) {
      this.handlers.onData(Buffer.from('early'))
      this.handlers.onClose(null)
      isClosed = true
    },
  }
  accepts[0]!(connection as Connection)
  assert.equal(isClosed, true)
})
