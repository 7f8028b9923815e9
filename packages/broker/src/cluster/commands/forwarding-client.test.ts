import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import {
  CONTROLLER_KEY,
  encodeController,
  encodeProducerIds,
  PRODUCER_IDS_KEY,
  type Snapshot,
  StoreUnavailable,
} from '@ottla/metadata'
import { errorCode, ProtocolError } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { controllerFixture, plaintext } from '../../testing/controller-fixture.ts'
import type { ControllerClient, Outcome } from './controller-client.ts'
import { decodeCall, encodeResult } from './forwarded-call.ts'
import { ForwardingClient, WAITING_MAX } from './forwarding-client.ts'

const PORT = 9092
const CALL_TIMEOUT_MS = 30_000

type Responder = (method: string, args: readonly unknown[]) => Outcome<unknown> | Outcome<unknown>[] | null | 'hang-up'

/**
 * Broker 3 is the caller. According to the store, broker 2 (at `host-2`) is the controller; it returns the given
 * responses in order, and then repeats the last one. The fixture's real controller no longer owns the `controller`
 * document.
 */
async function fixture(...responders: Responder[]) {
  const second = plaintext(2)
  const inside = { ...second.listeners[0]!, name: 'INSIDE', host: 'inside-2' }
  const one = await controllerFixture({
    others: [{ ...second, listeners: [...second.listeners, inside] }, plaintext(3)],
  })
  const network = new MemoryNetwork({ timers: one.timers })
  const controller = await FakeBroker.start(network.join('host-2'), PORT)
  const receivedCalls: string[] = []
  controller.on(Envelope, ({ requestData }) => {
    const { method, args } = decodeCall(requestData)
    receivedCalls.push(method)
    const scripted = (responders.length > 1 ? responders.shift()! : responders[0]!)(method, args)
    if (scripted === null || scripted === 'hang-up') return scripted
    return { errorCode: 0, responseData: encodeResult(method as keyof ControllerClient, scripted) }
  })
  const local: string[] = []
  const state = { isController: false, readFails: false }
  const client = new ForwardingClient({
    brokerId: 3,
    watcher: one.watcher,
    listener: 'PLAINTEXT',
    network: network.join('host-3'),
    clock: one.timers,
    timers: one.timers,
    isController: () => state.isController,
    store: {
      read: async (prefix: string): Promise<Snapshot> => {
        if (state.readFails) throw new StoreUnavailable('away')
        return one.store.read(prefix)
      },
    },
    local: new Proxy({} as ControllerClient, {
      get: (_, method: string) => async (ids: unknown[]) => {
        local.push(method)
        return ids.map(() => null)
      },
    }),
  })
  const setController = async (id: number, listener?: string) => {
    const { entries } = await one.store.read(CONTROLLER_KEY)
    const put = { key: CONTROLLER_KEY, value: encodeController(id, listener) }
    const ifRevision = [{ key: CONTROLLER_KEY, revision: entries[0]?.revision ?? 0 }]
    await one.store.commit({ ifRevision, puts: [put], deletes: [] })
    await one.timers.settle()
  }
  await setController(2)
  /** Advances the clock, and returns the outcome of a call. */
  const outcomeOf = async (ids: readonly string[], forMs = CALL_TIMEOUT_MS + 1000): Promise<unknown[]> => {
    const calling = client.client.deleteTopics(ids)
    await one.timers.run(forMs)
    return (await calling).map((outcome) => (outcome instanceof ProtocolError ? outcome.error : outcome))
  }
  return {
    one,
    client,
    network,
    receivedCalls,
    local,
    state,
    setController,
    outcomeOf,
    async [Symbol.asyncDispose]() {
      await client[Symbol.asyncDispose]()
      await one[Symbol.asyncDispose]()
    },
  }
}

const done: Responder = (_, [ids]) => (ids as unknown[]).map(() => null)

test('forwards a request to the controller once, and returns the results in request order', async () => {
  await using w = await fixture(() => [null, new ProtocolError('UNKNOWN_TOPIC_ID')])
  assert.deepEqual(await w.outcomeOf(['a', 'b'], 100), [null, 'UNKNOWN_TOPIC_ID'])
  assert.deepEqual([w.receivedCalls, w.local], [['deleteTopics'], []])
})

test('connects to the controller’s published listener, regardless of the local inter-broker listener', async () => {
  await using w = await fixture(() => [new ProtocolError('CLUSTER_AUTHORIZATION_FAILED')])
  const inside = await FakeBroker.start(w.network.join('inside-2'), PORT)
  inside.on(Envelope, () => ({ errorCode: 0, responseData: encodeResult('deleteTopics', [null]) }))
  await w.setController(2, 'INSIDE')
  assert.deepEqual([await w.outcomeOf(['a'], 100), w.receivedCalls], [[null], []])
})

test('retries a call after a metadata update if the controller did not recognize the calling broker', async () => {
  await using w = await fixture(done)
  const inside = await FakeBroker.start(w.network.join('inside-2'), PORT)
  const puts = [{ key: PRODUCER_IDS_KEY, value: encodeProducerIds(7) }]
  inside.on(Envelope, async () => {
    if (inside.count(Envelope) > 2) return { errorCode: 0, responseData: encodeResult('deleteTopics', [null]) }
    await w.one.store.commit({ ifRevision: [], puts, deletes: [] })
    await w.one.timers.sleep(1)
    return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), responseData: null }
  })
  await w.setController(2, 'INSIDE')
  const calls = ['a', 'b'].map((id) => w.client.client.deleteTopics([id]))
  await w.one.timers.run(1000)
  assert.deepEqual(await Promise.all(calls), [[null], [null]])
  assert.equal(inside.count(ApiVersions), 2, 'each connection begins with an ApiVersions request')
})

test('sends no request if this broker is the controller', async () => {
  await using w = await fixture(done)
  w.state.isController = true
  assert.deepEqual(await w.outcomeOf(['a'], 100), [null])
  assert.deepEqual([w.receivedCalls, w.local], [[], ['deleteTopics']])
})

test('retries a call rejected by a former controller until the active controller accepts it', async () => {
  const rejected: Responder = () => [new ProtocolError('NOT_CONTROLLER')]
  await using w = await fixture(rejected, rejected, done)
  assert.deepEqual(await w.outcomeOf(['a'], 1000), [null])
  assert.equal(w.receivedCalls.length, 3)
})

test('after a controller failover, only the commands that were not yet executed run on the new controller', async () => {
  const notController = new ProtocolError('NOT_CONTROLLER')
  const sent: unknown[] = []
  const remembering = (responder: Responder): Responder => {
    return (method, args) => {
      sent.push(args[0])
      return responder(method, args)
    }
  }
  await using w = await fixture(
    remembering(() => [null, notController, new ProtocolError('UNKNOWN_TOPIC_ID'), notController]),
    remembering(() => [notController, null]),
    remembering(() => [new ProtocolError('REQUEST_TIMED_OUT')]),
  )
  const expected = [null, 'REQUEST_TIMED_OUT', 'UNKNOWN_TOPIC_ID', null]
  assert.deepEqual(await w.outcomeOf(['a', 'b', 'c', 'd'], 1000), expected)
  assert.deepEqual(sent, [['a', 'b', 'c', 'd'], ['b', 'd'], ['b']])
})

test('a forwarded request whose response is lost times out and is never sent twice', async () => {
  for (const fault of ['hang-up', null] as const) {
    await using w = await fixture(() => fault, done)
    assert.deepEqual(await w.outcomeOf(['a', 'b']), ['REQUEST_TIMED_OUT', 'REQUEST_TIMED_OUT'], String(fault))
    assert.equal(w.receivedCalls.length, 1)
    assert.deepEqual(await w.outcomeOf(['a'], 100), [null], 'the next call uses a new connection')
  }
})

test('retries a read-only call after a lost response, and fails over if the controller is unresponsive', async () => {
  await using w = await fixture(
    () => 'hang-up',
    () => null,
  )
  const successor = await FakeBroker.start(w.network.join('host-1'), PORT)
  successor.on(Envelope, () => ({ errorCode: 0, responseData: encodeResult('listReassignments', []) }))
  const listing = w.client.client.listReassignments(null)
  await w.one.timers.run(1000)
  assert.equal(w.receivedCalls.length, 2)
  await w.setController(1)
  await w.one.timers.run(1000)
  assert.deepEqual(await listing, [])
})

test('stops waiting for an unresponsive controller when a new one is elected, without affecting other requests', async () => {
  await using w = await fixture(() => null)
  const successor = await FakeBroker.start(w.network.join('host-1'), PORT)
  successor.on(Envelope, () => ({ errorCode: 0, responseData: encodeResult('deleteTopics', [null]) }))
  const unanswered = w.client.client.deleteTopics(['a'])
  await w.one.timers.run(1000)
  assert.equal(w.receivedCalls.length, 1)
  await w.setController(1)
  assert.deepEqual(await w.outcomeOf(['b'], 1000), [null])
  const [outcome] = await unanswered
  assert.ok(outcome instanceof ProtocolError && outcome.error === 'REQUEST_TIMED_OUT')
})

test('aborts the connection attempt to a controller when a new controller is elected', async () => {
  await using w = await fixture(done)
  w.network.cut('host-3', 'host-2')
  const calling = w.outcomeOf(['a'], 1000)
  await w.one.timers.settle()
  w.state.isController = true
  await w.setController(3)
  assert.deepEqual(await calling, [null])
  assert.deepEqual([w.receivedCalls, w.local], [[], ['deleteTopics']])
})

test('keeps retrying while the controller is unreachable and the request has not been sent', async () => {
  await using w = await fixture(done)
  w.network.cut('host-3', 'host-2')
  const calling = w.outcomeOf(['a'], CALL_TIMEOUT_MS)
  await w.one.timers.settle()
  w.state.isController = true
  assert.deepEqual(await calling, [null])
  assert.deepEqual([w.receivedCalls, w.local], [[], ['deleteTopics']])
})

test('an error in the Envelope response fails every forwarded command', async () => {
  await using w = await fixture(done)
  const controller = await FakeBroker.start(w.network.join('host-1'), PORT)
  controller.on(Envelope, () => ({ errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), responseData: null }))
  await w.setController(1)
  const expected = ['CLUSTER_AUTHORIZATION_FAILED', 'CLUSTER_AUTHORIZATION_FAILED']
  assert.deepEqual(await w.outcomeOf(['a', 'b'], 1000), expected)
})

test('returns the outcome that the controller reported even if the metadata store is unavailable', async () => {
  await using w = await fixture(done)
  w.state.readFails = true
  assert.deepEqual(await w.outcomeOf(['a'], 100), [null])
})

test('caughtUp waits for all earlier commits, but does not block if the metadata store is unavailable', async () => {
  await using w = await fixture(done)
  const { revision } = w.one.image()
  await w.one.store.commit({ ifRevision: [], puts: [{ key: 'names/a', value: 'id' }], deletes: [] })
  await w.client.caughtUp()
  assert.equal(w.one.image().revision, revision + 1)
  w.state.readFails = true
  await w.client.caughtUp()
})

test('requests that wait for a controller election do not exhaust the metadata watcher’s waiter limit', async () => {
  await using w = await fixture(done)
  await w.one.controller[Symbol.asyncDispose]()
  await w.one.store.commit({ ifRevision: [], puts: [], deletes: [CONTROLLER_KEY] })
  await w.one.timers.settle()
  const calls = Array.from({ length: WAITING_MAX + 1 }, () => w.client.client.deleteTopics(['a']))
  const elected = w.one.watcher.until(({ controllerId }) => controllerId === 2)
  const [rejected] = await calls.pop()!
  assert.ok(rejected instanceof ProtocolError && rejected.error === 'REQUEST_TIMED_OUT')
  w.state.isController = true
  await w.setController(2)
  await elected
  assert.deepEqual(new Set((await Promise.all(calls)).flat()), new Set([null]))
  assert.deepEqual(await w.client.client.deleteTopics(['a']), [null], 'calls are accepted again')
})

test('a caller’s timeout ends its own call, and not the calls that share the connection', async () => {
  await using w = await fixture(() => null)
  const { timers } = w.one
  const ended: string[] = []
  for (const timeoutMs of [2000, 5000]) {
    const client = w.client.clientFor(
      { principal: 'User:a', groups: null, address: '::1' },
      timers.monotonicMs() + timeoutMs,
    )
    void client.deleteTopics(['a']).then(([outcome]) => ended.push(`${timeoutMs} ${(outcome as ProtocolError).error}`))
  }
  await timers.run(4000)
  assert.deepEqual(ended, ['2000 REQUEST_TIMED_OUT'])
  await timers.run(1000)
  assert.equal(ended.length, 2)
})
