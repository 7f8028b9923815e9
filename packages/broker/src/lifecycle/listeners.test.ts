/** The listeners alone, in fake time. ../integration/dynamic-listeners.test.ts tests them in whole brokers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { type ListenOptions, MemoryNetwork } from '@ottla/base/network'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { ConfigError, loadConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import type { RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import { ConnectionLimits } from '../network/connection-limits.ts'
import { SendScheduler } from '../network/send-scheduler.ts'
import { allowAll } from '../security/authorizer.ts'
import type { BrokerPorts } from '../start-options.ts'
import { BrokerListeners } from './listeners.ts'

type Settings = Readonly<Record<string, string>>

const [FIRST, SECOND] = [selfSigned('first'), selfSigned('second')]
const A = 'A://broker:1'
const STATIC = {
  'node.id': '1',
  listeners: `${A},B://broker:2`,
  'listener.security.protocol.map': 'A:PLAINTEXT,B:PLAINTEXT,C:PLAINTEXT,S:SSL',
  'inter.broker.listener.name': 'A',
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.location': '/first.pem',
}
const IMAGE = { quotas: new Map(), brokers: new Map(), sessions: new Map() } as unknown as MetadataImage

/** The listeners of a broker without request handlers. `lists` has each list of listeners that the services received. */
function listenersWith(dynamic: Settings = {}, more: Settings = {}) {
  const time = new FakeTime({ wallMs: Date.now() })
  const logger = new MemoryLogger()
  const network = new MemoryNetwork({ timers: time })
  const client = network.join('client')
  const files = new MemoryDisk({ clock: time })
  files.replaceFile('/first.pem', Buffer.from(FIRST.key + FIRST.chain))
  files.replaceFile('/second.pem', Buffer.from(SECOND.key + SECOND.chain))
  const written = loadConfig({ overrides: { ...STATIC, ...more } }).config
  const configOf = (settings: Settings) => written.withDynamic({ broker: new Map(Object.entries(settings)) })
  let config = configOf(dynamic)
  const lists: string[] = []
  const own = network.join('broker')
  const stopping = new Map<number, Promise<void>>()
  // The network in memory has no TLS, and no test here needs a handshake.
  const listen = async ({ tls: _, ...options }: ListenOptions) => {
    const listening = await own.listen(options)
    return { port: listening.port, stop: () => listening.stop().then(() => stopping.get(listening.port)) }
  }
  const ports = { network: { listen }, clock: time, timers: time, logger, certificateFiles: files }
  const listeners = new BrokerListeners({
    ports: ports as unknown as BrokerPorts,
    limits: new ConnectionLimits(),
    sends: new SendScheduler({ clock: time, timers: time, files: null, slicesBytesMax: 5 }),
    authorizer: allowAll,
    isAlone: true,
    config: () => config,
    image: () => IMAGE,
  })
  return {
    time,
    listeners,
    lists,
    /** By port: what a socket awaits before it has stopped. */
    stopping,
    events: () => logger.lines.splice(0).map(({ fields }) => fields['event']),
    open: () =>
      listeners.open({} as RequestDispatcher, {
        frames: new ByteBudget('frames', 1_000_000),
        replyBytes: new ByteBudget('replies', 1_000),
        boundBefore: [],
        isHurried: () => false,
        onListeners: (opened) =>
          lists.push(opened.map((one) => `${one.name}:${one.bindPort}:${one.advertisedPort}`).join()),
      }),
    change(settings: Settings): Promise<string[]> {
      config = configOf(settings)
      return time.until(listeners.apply())
    },
    async publish(settings: Settings): Promise<void> {
      config = configOf(settings)
      listeners.publish(IMAGE, config)
      await time.settle()
    },
    occupy: (port: number) => ports.network.listen({ host: 'broker', port, accept: () => {} }),
    async bound(): Promise<number[]> {
      const attempts = [1, 2, 3].map(async (port) => {
        const socket = await client.connect({ host: 'broker', port, timeoutMs: 100 })
        socket.handlers = { onData: () => {}, onClose: () => {} }
        socket.destroy()
        return port
      })
      return (await time.until(Promise.allSettled(attempts))).flatMap((one) =>
        one.status === 'fulfilled' ? [one.value] : [],
      )
    },
    [Symbol.asyncDispose]: () => time.until(listeners[Symbol.asyncDispose]()),
  }
}

test('the sockets follow the settings, and the services are notified only of changes that concern them', async () => {
  await using it = listenersWith()
  await it.publish({})
  assert.deepEqual([it.listeners.opened, it.listeners.limits(), await it.bound()], [[], [], []])
  await it.open()
  const listeners = `C://broker:3,${A}`
  await it.publish({ listeners })
  assert.deepEqual(
    [await it.bound(), it.events()],
    [
      [1, 3],
      ['listener.closed', 'listener.opened'],
    ],
  )
  assert.deepEqual(await it.change({ listeners, 'listener.name.c.max.connections': '5' }), [])
  await it.change({ listeners, 'advertised.listeners': `${A},C://broker:30` })
  await it.change({ listeners: `${A},C://broker:2` })
  assert.deepEqual(it.lists, ['A:1:1,B:2:2', 'A:1:1,C:3:3', 'A:1:1,C:3:30', 'A:1:1,C:2:2'])
  assert.deepEqual(it.listeners.limits().slice(0, 2), [
    { name: 'unsent_response_bytes', used: 0, max: 500 },
    { name: 'send_buffer_bytes', used: 0, max: 5 },
  ])
  assert.equal(it.listeners.limits().filter(({ name }) => name === 'unauthenticated_request_bytes').length, 2)
})

test('a listener that cannot be opened or advertised is reported, and invalid settings change nothing', async () => {
  await using it = listenersWith()
  await it.open()
  assert.match(
    (await it.change({ listeners: 'B://broker:2,A://broker:3' })).join(),
    /Cannot change the inter-broker listener A/,
  )
  assert.deepEqual(await it.bound(), [1, 2])
  await it.occupy(3)
  it.listeners.advertise = () => Promise.reject(new Error('No store'))
  const problems = await it.change({ listeners: `${A},C://broker:3` })
  assert.deepEqual([problems.length, problems[1], it.lists.at(-1)], [2, 'No store', 'A:1:1'])
})

test('a changed store is loaded once, also that of the HTTP endpoint, and the services are notified', async () => {
  await using it = listenersWith({}, { listeners: `${A},S://broker:2` })
  await it.open()
  assert.equal(it.listeners.hasHttps, false)
  const http = await it.listeners.httpCertificates()
  const chains = () => [it.listeners.tlsOf('S')!.settings, http()].map(({ identity }) => identity!.chain)
  const settings = { 'listener.name.s.ssl.keystore.location': '/second.pem' }
  for (const events of [['tls.certificates-reloaded'], []]) {
    await it.change(settings)
    assert.deepEqual([chains(), it.events(), it.lists.length], [[SECOND.chain, FIRST.chain], events, 2])
  }
  await it.change({ 'listener.name.http.ssl.keystore.location': '/second.pem' })
  assert.deepEqual(
    [chains(), it.listeners.hasHttps, it.listeners.certificates.length],
    [[FIRST.chain, SECOND.chain], true, 2],
  )
  assert.deepEqual(
    ['A', 'missing'].map((name) => it.listeners.tlsOf(name)),
    [null, null],
  )
})

test('disposal waits for a change, closes everything, and ends later changes', async () => {
  const it = listenersWith({}, { listeners: `${A},S://broker:2` })
  await it.open()
  await it.listeners.httpCertificates()
  const changing = it.change({ listeners: `${A},C://broker:3` })
  await Promise.resolve()
  it.listeners.advertise = () => Promise.reject(new Error('The broker has left'))
  await it[Symbol.asyncDispose]()
  assert.deepEqual([await changing, await it.change({ listeners: `${A},B://broker:2` })], [[], []])
  assert.deepEqual([await it.bound(), it.time.pendingTimers], [[], 0])
})

test('the startup logs stored settings, and whether they apply', async () => {
  for (const [dynamic, isEnabled, events, list] of [
    [{}, true, [], 'A:1:1,B:2:2'],
    [{ listeners: A }, true, ['listener.overridden'], 'A:1:1'],
    [{ listeners: A }, false, ['listener.settings-ignored'], 'A:1:1,B:2:2'],
  ] as const) {
    await using it = listenersWith(dynamic, { 'dynamic.listeners.enable': `${isEnabled}` })
    await it.open()
    assert.deepEqual([it.events(), it.lists], [events, [list]])
  }
})

test('a failed startup names the stored settings that may have caused it, and no others', async () => {
  const [ofA, ofB] = ['listener.name.a.max.connections', 'listener.name.b.max.connections']
  const moved = { listeners: 'A://broker:3', [ofA]: '9' }
  for (const [dynamic, isEnabled, expected] of [
    [{ [ofA]: '9' }, true, null],
    [{ [ofB]: '9' }, false, null],
    [{ [ofA]: '9', [ofB]: '9', listeners: STATIC.listeners }, true, `${ofB}, listeners`],
    [moved, true, `listeners, ${ofA}`],
  ] as const) {
    await using it = listenersWith(dynamic, { 'dynamic.listeners.enable': `${isEnabled}` })
    await it.occupy(2)
    const error = await it.open().catch((thrown) => thrown)
    if (expected === null) assert.equal(error.name, 'NetworkError')
    else assert.deepEqual([error.problems.length, error.problems[1].split(': ')[1]], [3, expected])
  }
  await using it = listenersWith({ 'listener.name.http.ssl.keystore.location': '/missing.pem', [ofB]: '9' })
  await assert.rejects(
    it.listeners.httpCertificates(),
    (error) =>
      error instanceof ConfigError && error.problems[1]!.endsWith(': listener.name.http.ssl.keystore.location'),
  )
})

test('a change does not wait for a removed listener to stop, but disposal does', async () => {
  for (const port of [1, 2]) {
    const { time, listeners, stopping, open, change } = listenersWith()
    await open()
    stopping.set(port, time.sleep(1_000))
    await change({ listeners: A })
    assert.equal(time.monotonicMs(), 0)
    await time.until(listeners[Symbol.asyncDispose]())
    assert.equal(time.monotonicMs(), 1_000)
  }
})
