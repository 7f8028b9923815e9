import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aborted } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  brokerKey,
  type CommitOutcome,
  type CommitRequest,
  encodeBroker,
  encodeSession,
  type Lease,
  MetadataWatcher,
  type PartitionImage,
  type Snapshot,
  STORE_RETRY_BACKOFF_MS,
  StoreBroken,
  StoreUnavailable,
  sessionKey,
} from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'
import { controllerFixture, plaintext } from '../../testing/controller-fixture.ts'
import { documentsAfter } from '../../testing/metadata-copies.ts'
import { type Documents, ScriptedStore } from '../../testing/scripted-store.ts'
import type { RegisterBroker } from '../commands/controller-client.ts'
import { LeasedSession } from './broker-session.ts'
import { Registration, settled } from './registration.ts'

const OUTAGE_MS = 20_000
/** The lease ids, in the order in which `controllerFixture` acquires the leases. */
const [CONTROLLER_LEASE, BROKER_LEASE, NEXT_LEASE] = [1, 2, 3]

/** A store that can become unreachable: commits then have an unknown outcome, and reads and leases fail. */
class UnreachableStore extends MemoryStore {
  isUnreachable = false
  requestCount = 0

  override read(prefix: string, options?: { signal?: AbortSignal }): Promise<Snapshot> {
    return this.#whenHere(() => super.read(prefix, options))
  }

  override lease(ttlMs: number): Promise<Lease> {
    return this.#whenHere(() => super.lease(ttlMs))
  }

  override commit(request: CommitRequest): Promise<CommitOutcome> {
    return this.isUnreachable ? Promise.resolve({ type: 'unknown' }) : super.commit(request)
  }

  async #whenHere<Answer>(operation: () => Promise<Answer>): Promise<Answer> {
    this.requestCount += 1
    if (this.isUnreachable) throw new StoreUnavailable('etcd at http://nowhere:2379 does not answer')
    return operation()
  }
}

const SESSION_MS = 9_000
const ME = plaintext(2)

/**
 * A process of a broker. Its first listener is not the inter-broker listener, and has the same address on all brokers.
 */
function processOf({
  id = 2,
  host = 'host-2',
  port = 9092,
  name = 'PLAINTEXT',
  directories = ['a', 'b'],
} = {}): RegisterBroker {
  const listener = ME.listeners[0]!
  const listeners = [
    { ...listener, name: 'CLIENTS', host: 'balancer' },
    { ...listener, name, host, port },
  ]
  return { ...plaintext(id), listeners, directories }
}

function sessionOf(incarnation: string, stopping = false): string {
  return encodeSession({ incarnation, stopping })
}

/** The documents of another process that is registered and has a session. */
function live(broker: RegisterBroker): Documents {
  const registered = encodeBroker({ ...broker, incarnation: 'other', fenced: false, epoch: null, lostData: false })
  return { [brokerKey(broker.id)]: registered, [sessionKey(broker.id)]: sessionOf('other') }
}

/** Broker 2 on a store without a controller. The test makes the controller's changes. */
async function scripted(documents: Documents = {}, broker = processOf()) {
  const [store, timers, logger] = [new ScriptedStore(), new FakeTime({ isAlone: true }), new MemoryLogger()]
  await store.write(documents)
  const watcher = await MetadataWatcher.open({ store, onImage: () => {}, onFailure: assert.ifError })
  const session = new LeasedSession({ clock: timers, timers, onExpired: () => {} })
  const events: unknown[] = []
  const options = {
    store,
    watcher,
    clock: timers,
    timers,
    logger,
    broker,
    session,
    sessionMs: SESSION_MS,
    interBrokerListener: 'PLAINTEXT',
    newClusterId: () => 'ours',
    diskWatchdog: { slowPath: null as string | null },
    onSession: () => void events.push('session'),
    onFailure: (error: unknown) => void events.push((error as Error).name),
  }
  const bounded = <Result>(promise: Promise<Result>) => timers.until(promise, { withinMs: 3 * SESSION_MS })
  const write = async (changes: Documents) => {
    await store.write(changes)
    await timers.settle()
  }
  const setFenced = (fenced: boolean) =>
    write({ 'brokers/2': encodeBroker({ ...watcher.image.brokers.get(2)!, fenced }) })
  const register = () => bounded(Registration.register(options))
  return { ...options, events, bounded, write, setFenced, register }
}

/** Broker 2 once it serves, with no commits on record. Brokers 1 and 3 are live. */
async function serving(partitions: Partial<PartitionImage>[] = [{}]) {
  const one = await scripted(documentsAfter('', { brokers: [1, 3], partitions }))
  const registration = await one.register()
  const served = registration.serve()
  await one.timers.settle()
  await one.setFenced(false)
  await one.bounded(served)
  one.store.commits.length = 0
  return { ...one, registration, dispose: () => one.bounded(registration[Symbol.asyncDispose]()) }
}

type Process = Parameters<typeof processOf>[0]
const ID_IN_USE = /as broker 2: another process/

const RIVALS: [rule: string, rival: Process, own: Process, outcome: 'revoked' | 'kept' | RegExp][] = [
  ['its id, address and directories', {}, {}, 'revoked'],
  ['its id, address and some of its directories', { directories: ['b'] }, {}, 'revoked'],
  ['its id, address and a further directory', { directories: ['a', 'c'] }, {}, ID_IN_USE],
  ['its id, address and no known directories', { directories: [] }, {}, ID_IN_USE],
  ['its id on another host', { host: 'host-9' }, {}, ID_IN_USE],
  ['its id on another port', { port: 9093 }, {}, ID_IN_USE],
  ['its id and no inter-broker listener', { name: 'OLD' }, {}, ID_IN_USE],
  ['its id and an inter-broker listener that it lacks', {}, { name: 'NEW' }, ID_IN_USE],
  ...['localhost', 'LOCALHOST', '127.0.0.2', '::1'].map((host) => sameHost(host, ID_IN_USE)),
  ...['localhost.example', 'not-localhost', '10.127.0.1', '::12'].map((host) => sameHost(host, 'revoked')),
  ['its address', { id: 3 }, {}, /advertise host-2:9092: broker 3 already/],
  ['its host and another port', { id: 3, port: 9093 }, {}, 'kept'],
  ['its port on another host', { id: 3, host: 'host-3' }, {}, 'kept'],
  ['its address on another listener', { id: 3, name: 'OLD' }, {}, 'kept'],
  ['its address on a listener that it lacks', { id: 3 }, { name: 'NEW' }, 'kept'],
]

function sameHost(host: string, outcome: 'revoked' | RegExp): (typeof RIVALS)[number] {
  return [`its id, its directories and the host ${host}`, { host }, { host }, outcome]
}

for (const [rule, rival, own, outcome] of RIVALS) {
  const verb = outcome instanceof RegExp ? 'is rejected by' : outcome === 'kept' ? 'registers beside' : 'replaces'
  test(`a broker ${verb} a live process with ${rule}`, async () => {
    const { store, timers, watcher, register } = await scripted(live(processOf(rival)), processOf(own))
    if (outcome instanceof RegExp) {
      await assert.rejects(register(), { name: 'DuplicateBrokerError', message: outcome })
      return assert.deepEqual([timers.monotonicMs(), store.commits], [2 * SESSION_MS, []])
    }
    const { session } = await register()
    const { sessions, brokers, revision } = watcher.image
    assert.deepEqual(
      [timers.monotonicMs(), timers.pendingTimers, sessions.size, brokers.get(2)!.incarnation, session.epoch],
      [0, 0, outcome === 'kept' ? 1 : 0, ME.incarnation, revision],
    )
  })
}

for (const [what, documents] of [
  ['its id', live(processOf({ host: 'host-9' }))],
  ['its id, but no registration', { 'alive/2': sessionOf('other') }],
  ['its address', live(processOf({ id: 3 }))],
] as const) {
  test(`a broker registers as soon as the session of a process with ${what} ends`, async () => {
    const { timers, store, register } = await scripted(documents)
    timers.after(2 * SESSION_MS - 1, () => void store.write({ 'alive/2': null, 'alive/3': null }))
    await register()
    assert.deepEqual([timers.monotonicMs(), timers.pendingTimers, store.commits.length], [2 * SESSION_MS - 1, 0, 1])
  })
}

for (const isApplied of [false, true]) {
  test(`a registration that is ${isApplied ? 'applied' : 'lost'} without a response takes effect once`, async () => {
    const { store, register } = await scripted()
    store.beforeCommit = async (index, request) => {
      if (index > 0) return
      if (isApplied) await store.apply(request)
      return { type: 'unknown' }
    }
    assert.deepEqual([(await register()).session.epoch, store.commits.length], [2, isApplied ? 1 : 2])
  })
}

test('a broker is rejected if its registration is replaced immediately', async () => {
  const { store, register } = await scripted()
  store.beforeCommit = async (_, request) => {
    await store.apply(request)
    await store.write({ ...live(processOf()), 'alive/2': null })
    return { type: 'committed', revision: 3 }
  }
  await assert.rejects(register(), ID_IN_USE)
  assert.equal(store.commits.length, 1)
})

test('a wait for the image of a commit ends with its signal', async () => {
  const one = await scripted()
  one.store.beforeCommit = async () => ({ type: 'committed', revision: 99 })
  const stop = new AbortController()
  one.timers.after(100, () => stop.abort())
  const waiting = settled({ ...one, signal: stop.signal }, { ifRevision: [], puts: [], deletes: [] })
  await assert.rejects(one.bounded(waiting), { name: 'WatcherClosed' })
})

test('a broker has a session before it is unfenced, and serves only afterwards', async () => {
  const { timers, store, session, events, setFenced, register } = await scripted()
  void (await register()).serve().then(() => events.push('serves'))
  await timers.run(1_000)
  assert.deepEqual(
    [events, session.isLive, (await store.documents())['alive/2']],
    [['session'], true, sessionOf(ME.incarnation)],
  )
  await setFenced(false)
  assert.deepEqual(events, ['session', 'serves'])
})

for (const [end, leaseEpoch] of [
  ['revoked', 1],
  ['expired', 2],
] as const) {
  test(`a session that is ${end} is not live until its key is written again, with lease ${leaseEpoch}`, async () => {
    const { store, timers, session, events, write } = await serving()
    store.beforeCommit = async () => void (await timers.sleep(100))
    if (end === 'expired') store.loseLease(1)
    await write({ 'alive/2': null })
    assert.deepEqual([session.isLive, events], [false, ['session']])
    await timers.run(100)
    assert.deepEqual([session.isLive, events, session.lease!.epoch], [true, ['session', 'session'], leaseEpoch])
    const puts = [{ key: 'alive/2', value: sessionOf(ME.incarnation) }]
    assert.deepEqual(store.commits, [
      { ifRevision: [{ key: 'alive/2', revision: 0 }], puts, deletes: [], lease: session.lease },
    ])
  })
}

test('a broker does not overwrite the session of another process', async () => {
  const { store, timers, events, write } = await serving()
  store.beforeCommit = () => store.write({ 'alive/2': sessionOf('other') })
  await write({ 'alive/2': null })
  await timers.run(2 * SESSION_MS)
  assert.deepEqual(
    [events, (await store.documents())['alive/2']],
    [['session', 'DuplicateBrokerError'], sessionOf('other')],
  )
})

for (const [isStopping, expected] of [
  [false, ['session', 'StoreBroken']],
  [true, ['session']],
] as const) {
  test(`a failed renewal is ${isStopping ? 'not reported during a shutdown' : 'reported'}`, async () => {
    const { store, timers, events, write, dispose } = await serving()
    store.beforeCommit = () => timers.sleep(100).then(() => Promise.reject(new StoreBroken()))
    await write({ 'alive/2': null })
    await (isStopping ? dispose() : timers.run(100))
    assert.deepEqual(events, expected)
  })
}

test('a shutdown waits for a renewal in flight, which then does not count as a session', async () => {
  const { store, timers, events, write, dispose } = await serving()
  store.beforeCommit = async () => void (await timers.sleep(100))
  await write({ 'alive/2': null })
  await dispose()
  assert.deepEqual([timers.monotonicMs(), events, await store.documents('alive/')], [100, ['session'], {}])
})

for (const [change, value, error] of [
  ['removed', null, 'UnregisteredBrokerError'],
  ['replaced', live(processOf())['brokers/2']!, 'DuplicateBrokerError'],
] as const) {
  test(`a broker whose registration is ${change} fails, and does not fence it`, async () => {
    const { store, events, registration, write, bounded, dispose } = await serving()
    await write({ 'brokers/2': value })
    await bounded(registration.leave(5_000))
    await dispose()
    assert.deepEqual([events, store.commits], [['session', error], []])
  })
}

const HANDOVERS: [rule: string, partition: Partial<PartitionImage>, documents: Documents, waitsMs: number][] = [
  ['waits for a partition that another broker can lead', { leader: 2 }, {}, 5_000],
  ['does not wait for a partition that it follows', { leader: 1 }, {}, 0],
  ['does not wait as the only member of an ISR', { leader: 2, isr: [2] }, {}, 0],
  [
    'does not wait for a follower that is stopping',
    { leader: 2, isr: [2, 3] },
    { 'alive/3': sessionOf('of-3', true) },
    0,
  ],
]

for (const [rule, partition, documents, waitsMs] of HANDOVERS) {
  test(`a controlled shutdown ${rule}`, async () => {
    const { store, timers, registration, write, bounded, dispose } = await serving([{}, partition])
    await write(documents)
    await bounded(registration.leave(5_000))
    const announced = store.commits.map(({ puts }) => puts[0]!.value)
    await dispose()
    assert.deepEqual([timers.monotonicMs(), announced], [waitsMs, waitsMs > 0 ? [sessionOf(ME.incarnation, true)] : []])
  })
}

test('a controlled shutdown continues when the last leadership has moved', async () => {
  const { store, timers, session, registration, bounded } = await serving([{ leader: 2 }])
  timers.after(700, () => void store.write(documentsAfter('', { brokers: [], partitions: [{ leader: 3 }] })))
  await bounded(registration.leave(5_000))
  session[Symbol.dispose]()
  assert.deepEqual([timers.monotonicMs(), timers.pendingTimers], [700, 0])
})

test('a broker that never had a session shuts down without a commit', async () => {
  const { store, bounded, register } = await scripted(documentsAfter('', { partitions: [{ leader: 2 }] }))
  const registration = await register()
  await bounded(registration.leave(5_000))
  await bounded(registration[Symbol.asyncDispose]())
  assert.equal(store.commits.length, 1)
})

test('a read after an unknown outcome ends with its signal', async (t) => {
  const [one, stop] = [await scripted(), new AbortController()]
  one.store.beforeCommit = async () => ({ type: 'unknown' })
  t.mock.method(one.store, 'read', (_: string, options: { signal: AbortSignal }) => one.timers.sleep(60_000, options))
  one.timers.after(100, () => stop.abort())
  const waiting = settled({ ...one, signal: stop.signal }, { ifRevision: [], puts: [], deletes: [] })
  await assert.rejects(one.bounded(waiting), { name: 'AbortError' })
})

test('a registration fails if the revocation of its predecessor’s session fails', async () => {
  const { store, register } = await scripted(live(processOf()))
  store.beforeCommit = () => Promise.reject(new StoreBroken())
  await assert.rejects(register(), StoreBroken)
})

test('a broker whose predecessor has no session revokes nothing', async () => {
  const { store, register } = await scripted({ ...live(processOf()), 'alive/2': null })
  await register()
  assert.deepEqual(
    store.commits.map(({ deletes }) => deletes),
    [[]],
  )
})

test('a broker that is unregistered before it is unfenced fails', async () => {
  const { timers, events, write, register } = await scripted()
  void (await register()).serve()
  await timers.settle()
  await write({ 'brokers/2': null })
  assert.deepEqual(events, ['session', 'UnregisteredBrokerError'])
})

test('the end of a registration is no failure once the shutdown has begun', async () => {
  const { watcher, events, write, register } = await scripted()
  const removed = watcher.reached(3)
  const registration = await register()
  void removed.then(() => registration[Symbol.asyncDispose]())
  await write({ 'brokers/2': null })
  assert.deepEqual(events, [])
})

test('a session whose lease ends during its commit is not announced', async () => {
  const { store, events, write } = await serving()
  store.beforeCommit = async (index, request) => {
    const outcome = await store.apply(request)
    if (index === 0) store.loseLease(1)
    return outcome
  }
  await write({ 'alive/2': null })
  assert.deepEqual([events, store.commits.length], [['session', 'session'], 2])
})

test('a shutdown waits for the write that announces it, even after its timeout', async () => {
  const { store, timers, registration, bounded, dispose } = await serving([{ leader: 2 }])
  store.beforeCommit = async (index) => void (index === 0 && (await timers.sleep(7_000)))
  await bounded(registration.leave(5_000))
  await dispose()
  assert.deepEqual([timers.monotonicMs(), await store.documents('alive/')], [7_000, {}])
})

type Serving = Awaited<ReturnType<typeof serving>>

/** Ends the session, and lets no renewal complete before the shutdown. */
async function endSession({ store, timers, write }: Serving, changes: Documents): Promise<void> {
  store.beforeCommit = async (index) =>
    index === 0 ? await timers.sleep(100).then(() => ({ type: 'conflict' }) as const) : undefined
  await write(changes)
}

test('the end of a session blames a disk that has blocked the broker, and otherwise says who has ended it', async () => {
  for (const [slowPath, advice] of [
    ['/data/t-0', /automatically\. The disk of "\/data\/t-0" had blocked it$/],
    [null, /Another broker has revoked it/],
  ] as const) {
    const one = await serving()
    one.diskWatchdog.slowPath = slowPath
    await endSession(one, { 'alive/2': null })
    assert.match(one.logger.lines.find(({ fields }) => fields.event === 'session.ended')!.message, advice)
    await one.dispose()
  }
})

const NOT_FENCING: [rule: string, before: (one: Serving) => Promise<unknown>][] = [
  ['is already fenced', (one) => one.setFenced(true)],
  ['has lost its session key', (one) => endSession(one, { 'alive/2': null })],
  ['finds the session of another process', (one) => one.write({ 'alive/2': sessionOf('other') })],
  ['cannot be sure of its lease', async ({ session }) => Object.assign(session.lease!, { isLive: () => false })],
]

for (const [rule, before] of NOT_FENCING) {
  test(`a stopping broker does not fence itself if it ${rule}`, async () => {
    const one = await serving()
    await one.bounded(one.registration.leave(5_000))
    await before(one)
    await one.dispose()
    assert.deepEqual(
      one.store.commits.filter(({ deletes }) => deletes.length > 0),
      [],
    )
  })
}

for (const isControlled of [true, false]) {
  test(`a shutdown releases the lease, and ${isControlled ? 'fences the broker' : 'leaves the fencing to the controller'}`, async () => {
    const { store, watcher, logger, session, events, registration, bounded, dispose } = await serving()
    const [broker, key] = [watcher.image.brokers.get(2)!, watcher.image.sessions.get(2)!]
    if (isControlled) await bounded(registration.leave(5_000))
    await dispose()
    const fencing = {
      ifRevision: [
        { key: 'brokers/2', revision: broker.revision },
        { key: 'alive/2', revision: key.revision },
      ],
      puts: [{ key: 'brokers/2', value: encodeBroker({ ...broker, fenced: true }) }],
      deletes: ['alive/2'],
    }
    assert.deepEqual([store.commits, session.lease!.isLive()], [isControlled ? [fencing] : [], false])
    assert.deepEqual([events, logger.lines], [['session'], []])
  })
}

test('a shutdown releases the lease only after the broker is fenced, and ends only after the release', async () => {
  const { store, timers, watcher, session, registration, bounded, dispose } = await serving()
  const lease = session.lease!
  const release = lease.release.bind(lease)
  lease.release = () => timers.sleep(30).then(release)
  store.beforeCommit = async () => void (await timers.sleep(100))
  await bounded(registration.leave(5_000))
  await dispose()
  assert.deepEqual([timers.monotonicMs(), watcher.image.brokers.get(2)!.fenced, lease.isLive()], [130, true, false])
})

test('a broker survives a metadata store outage, and gets a new session afterwards', async () => {
  const store = new UnreachableStore()
  await using broker = await controllerFixture({ store })
  const [registration] = broker.registrations
  assert.equal(registration!.session.isLive, true)
  store.isUnreachable = true
  store.requestCount = 0
  store.loseLease(CONTROLLER_LEASE)
  store.loseLease(BROKER_LEASE)
  await broker.timers.run(OUTAGE_MS)
  assert.deepEqual([registration!.session.isLive, broker.controller.isActive], [false, false])
  const parts = 3
  assert.ok(
    store.requestCount <= (parts * OUTAGE_MS) / STORE_RETRY_BACKOFF_MS + parts,
    `${store.requestCount} questions`,
  )
  store.isUnreachable = false
  await broker.timers.run(STORE_RETRY_BACKOFF_MS)
  assert.deepEqual([registration!.session.isLive, broker.controller.isActive], [true, true])
  assert.equal(broker.image().brokers.get(1)?.fenced, false)
})

test('a broker without a session signals expiry once leadership may have moved, and repeats the signal until it has a new session', async () => {
  const store = new UnreachableStore()
  await using broker = await controllerFixture({ store })
  const [registration] = broker.registrations
  const state = () => [registration!.session.isLive, registration!.session.isExpired, broker.expiries.count]
  const { sessions } = broker
  store.isUnreachable = true
  store.loseLease(BROKER_LEASE)
  await broker.timers.run(1_400)
  assert.deepEqual(state(), [false, false, 0])
  await broker.timers.run(600)
  assert.deepEqual(state(), [false, true, 1])
  await broker.timers.run(1000)
  assert.deepEqual(state(), [false, true, 3], 'the expiry is signalled again, because followers detect it later')
  store.isUnreachable = false
  await broker.timers.run(STORE_RETRY_BACKOFF_MS)
  const expiryCount = broker.expiries.count
  assert.deepEqual(state(), [true, false, expiryCount])
  assert.equal(sessions.count, 2, 'work that waited for a session continues')
  store.loseLease(NEXT_LEASE)
  await broker.timers.run(OUTAGE_MS)
  assert.deepEqual(state(), [true, false, expiryCount], 'a session that is renewed immediately never expires')
  assert.equal(sessions.count, 3)
})

test('a controller keeps its term during a metadata store outage, and fences dead brokers afterwards', async () => {
  const store = new UnreachableStore()
  await using broker = await controllerFixture({ store })
  const epoch = broker.image().controllerEpoch
  store.isUnreachable = true
  store.loseLease(BROKER_LEASE)
  await broker.timers.run(1000)
  assert.equal(broker.image().brokers.get(1)?.fenced, false)
  await broker.registrations[0]![Symbol.asyncDispose]()
  store.isUnreachable = false
  await broker.timers.run(STORE_RETRY_BACKOFF_MS)
  assert.equal(broker.image().brokers.get(1)?.fenced, true)
  assert.equal(broker.image().controllerEpoch, epoch)
})

test('retries writing the session key if the commit has an unknown outcome', async () => {
  await using broker = await controllerFixture()
  broker.faults.nextCommit = 'unknown, lost'
  broker.store.loseLease(BROKER_LEASE)
  await broker.timers.run(1000)
  assert.equal(broker.registrations[0]!.session.isLive, true)
  assert.ok(broker.image().sessions.has(1))
  assert.equal(broker.image().brokers.get(1)?.fenced, false)
})

test('rejects a broker that advertises an address already in use, unless the session of the address’s owner ends in the meantime', async () => {
  await using broker = await controllerFixture()
  const { store, watcher, timers, brokerId } = broker
  const taken = plaintext(brokerId).listeners
  const options = {
    store,
    watcher,
    clock: timers,
    timers,
    logger: new MemoryLogger(),
    sessionMs: 9000,
    newClusterId: () => 'x',
    interBrokerListener: 'PLAINTEXT',
    session: new LeasedSession({ clock: timers, timers, onExpired: () => {} }),
    onSession: () => {},
    onFailure: () => {},
    broker: { ...plaintext(2), listeners: taken },
  }
  const rejected = assert.rejects(Registration.register(options), /advertise host-1:9092: broker 1 already/)
  await timers.run(18_000)
  await rejected
  assert.equal(broker.image().brokers.has(2), false)
  const waiting = Registration.register(options)
  await timers.run(1000)
  await broker.registrations[0]![Symbol.asyncDispose]()
  await timers.run(1000)
  assert.ok((await waiting).session.epoch > 0)
})

test('rejects a duplicate of a live broker without revoking the live broker’s session', async () => {
  const at = (host: string) => ({ ...plaintext(2), listeners: [{ ...plaintext(2).listeners[0]!, host }] })
  const rows = [
    [at('host-2'), { ...at('host-2'), directories: ['another disk'] }],
    [at('host-2'), at('host-3')],
    [at('localhost'), at('localhost')],
  ] as const
  for (const [first, second] of rows) {
    await using broker = await controllerFixture({ others: [first] })
    const { store, watcher, timers } = broker
    const registering = Registration.register({
      store,
      watcher,
      clock: timers,
      timers,
      logger: new MemoryLogger(),
      sessionMs: 9000,
      newClusterId: () => 'x',
      interBrokerListener: 'PLAINTEXT',
      session: new LeasedSession({ clock: timers, timers, onExpired: () => {} }),
      onSession: () => {},
      onFailure: () => {},
      broker: { ...second, incarnation: 'copy' },
    })
    const rejected = assert.rejects(registering, /another process is/)
    await timers.run(18_000)
    await rejected
    assert.equal(broker.image().sessions.get(2)?.incarnation, first.incarnation)
  }
})

test('a broker whose registration was removed or replaced reports an error and stops renewing its session', async () => {
  for (const [successor, message] of [
    [null, /broker 2 was unregistered/],
    ['another', /another process is/],
  ] as const) {
    await using broker = await controllerFixture()
    const { store, watcher, timers } = broker
    const failures: unknown[] = []
    await using registration = await Registration.register({
      store,
      watcher,
      clock: timers,
      timers,
      logger: new MemoryLogger(),
      sessionMs: 9000,
      newClusterId: () => 'x',
      interBrokerListener: 'PLAINTEXT',
      session: new LeasedSession({ clock: timers, timers, onExpired: () => {} }),
      onSession: () => {},
      onFailure: (error) => void failures.push(error),
      broker: plaintext(2),
    })
    await registration.serve()
    const key = brokerKey(2)
    const value = successor && encodeBroker({ ...broker.image().brokers.get(2)!, incarnation: successor })
    const change = value === null ? { puts: [], deletes: [key] } : { puts: [{ key, value }], deletes: [] }
    await store.commit({ ifRevision: [], ...change })
    await timers.run(1000)
    assert.match(String(failures), message)
    assert.equal(failures.length, 1)
    await store.commit({ ifRevision: [], puts: [], deletes: [sessionKey(2)] })
    await timers.run(1000)
    assert.equal(broker.image().sessions.has(2), false)
    await registration.leave(5000)
  }
})

test('a shutdown stops waiting for the handover of its partitions when the session is lost', async () => {
  const store = new UnreachableStore()
  await using broker = await controllerFixture({ store, others: [plaintext(2)] })
  const topic = { name: 't', partitionCount: 2, replicationFactor: 2, assignments: [], configs: [] }
  await broker.controller.createTopics([topic], { validateOnly: false })
  store.isUnreachable = true
  let hasLeft = false
  const left = broker.registrations[0]!.leave(30_000).then(() => (hasLeft = true))
  await broker.timers.run(1000)
  assert.equal(hasLeft, false)
  store.loseLease(BROKER_LEASE)
  await broker.timers.run(1000)
  assert.equal(hasLeft, true)
  await left
})

test('a shutdown does not wait for a lease from a store that does not respond', async () => {
  class SilentStore extends MemoryStore {
    isSilent = false
    waiting = 0

    override async lease(ttlMs: number, options?: { signal?: AbortSignal }): Promise<Lease> {
      if (!this.isSilent) return await super.lease(ttlMs)
      this.waiting += 1
      await aborted(options!.signal!)
      this.waiting -= 1
      throw new StoreUnavailable('The request was aborted')
    }
  }
  const store = new SilentStore()
  const broker = await controllerFixture({ store })
  store.isSilent = true
  for (const lease of [CONTROLLER_LEASE, BROKER_LEASE]) store.loseLease(lease)
  await broker.timers.run(1000)
  assert.equal(store.waiting, 2)
  await broker[Symbol.asyncDispose]()
  assert.equal(store.waiting, 0)
})

test('a broker can shut down while the metadata store is unavailable', async () => {
  const store = new UnreachableStore()
  await using broker = await controllerFixture({ store })
  store.isUnreachable = true
  store.loseLease(CONTROLLER_LEASE)
  store.loseLease(BROKER_LEASE)
  await broker.timers.run(1000)
  const left = broker.registrations[0]!.leave(5000)
  await broker.timers.run(5000)
  await left
})

test('the session key says that a broker cannot write, and is written only when that changes', async () => {
  const { registration, store, watcher, timers, session, events, dispose } = await serving()
  const seen: unknown[] = []
  for (const state of ['writable', 'impaired', 'impaired', 'writable', 'writable'] as const) {
    registration.setDiskState(state)
    registration.setDiskState(state)
    await timers.settle()
    seen.push([watcher.image.sessions.get(2)!.cannotWrite === true, store.commits.length])
  }
  // biome-ignore format: a table
  assert.deepEqual(seen, [[false, 0], [true, 1], [true, 1], [false, 2], [false, 2]])
  assert.deepEqual([session.isLive, events], [true, ['session']])
  await session.lease!.release()
  assert.deepEqual((await store.read(sessionKey(2))).entries, [], 'The key still ends with the lease')
  await dispose()
})

test('a broker has no session while its disks hang, and its next session says whether it can write', async () => {
  const { registration, watcher, timers, session, events, logger, dispose } = await serving()
  for (let count = 0; count < 2; count++) {
    registration.setDiskState('hung')
    assert.deepEqual([session.isLive, logger.lines.length], [false, 1])
    await timers.run(SESSION_MS)
    assert.equal(watcher.image.sessions.has(2), false)
  }
  registration.setDiskState('impaired')
  await timers.settle()
  assert.deepEqual(
    [session.isLive, watcher.image.sessions.get(2)!.cannotWrite, events],
    [true, true, ['session', 'session']],
  )
  await session.lease!.release()
  await timers.settle()
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields.event),
    ['session.suspended', 'session.ended'],
  )
  await dispose()
})

test('a broker can stop while its disks hang, and starts no session then', async () => {
  const { registration, timers, store, dispose } = await serving()
  registration.setDiskState('hung')
  await timers.settle()
  await dispose()
  assert.deepEqual(store.commits, [])
})

test('an update of the session key that fails is retried, and does not stop the broker', async (t) => {
  const { registration, store, watcher, timers, events, dispose } = await serving()
  t.mock.method(store, 'commit', () => Promise.reject(new Error('database or disk is full')), { times: 1 })
  for (const expected of [undefined, true]) {
    registration.setDiskState('impaired')
    await timers.settle()
    assert.deepEqual([watcher.image.sessions.get(2)!.cannotWrite, events], [expected, ['session']])
  }
  await dispose()
})

test('a broker whose disks hang at startup starts its first session only when they respond', async () => {
  const { register, timers, watcher, setFenced, bounded } = await scripted()
  const registration = await register()
  registration.setDiskState('hung')
  const served = registration.serve()
  await timers.run(SESSION_MS)
  assert.equal(watcher.image.sessions.has(2), false)
  registration.setDiskState('writable')
  await timers.settle()
  assert.equal(watcher.image.sessions.has(2), true)
  await setFenced(false)
  await bounded(served)
  await bounded(registration[Symbol.asyncDispose]())
})

test('a broker does not mark the session of another process', async () => {
  const { registration, write, store, timers, dispose } = await serving()
  await write({ 'alive/2': sessionOf('other') })
  store.commits.length = 0
  registration.setDiskState('impaired')
  await timers.settle()
  assert.deepEqual(store.commits, [])
  await dispose()
})

test('a broker that loses its session during its shutdown does not announce that it will rejoin', async () => {
  const { registration, timers, session, logger, dispose } = await serving()
  await registration.leave(1000)
  await session.lease!.release()
  await timers.settle()
  assert.deepEqual(
    logger.lines.map(({ level, fields }) => [level, fields.event]),
    [['info', 'session.ended-at-shutdown']],
  )
  await dispose()
})
