import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aborted } from '@ottla/base'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  brokerKey,
  type CommitOutcome,
  type CommitRequest,
  encodeBroker,
  type Lease,
  type Snapshot,
  STORE_RETRY_BACKOFF_MS,
  StoreUnavailable,
  sessionKey,
} from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'
import { controllerFixture, plaintext } from '../../testing/controller-fixture.ts'
import { LeasedSession } from './broker-session.ts'
import { Registration } from './registration.ts'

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
