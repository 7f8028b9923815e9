import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { MARKER_TIMEOUT_MS } from '../../partition/partition-transactions.ts'
import { BrokerConnections } from './broker-connections.ts'

const ENDPOINT = { host: 'other', port: 9092, incarnation: 'a' }

function linesOf(
  time: FakeTime,
  network: MemoryNetwork,
  addressOf: (id: number) => typeof ENDPOINT | undefined = () => ENDPOINT,
  signs: string[] = [],
): BrokerConnections {
  return new BrokerConnections({
    peers: { doubt: (id) => signs.push(`doubt ${id}`), responded: (id) => signs.push(`responded ${id}`) },
    network: network.join('this'),
    clock: time,
    timers: time,
    clientId: 'test',
    addressOf,
  })
}

test('a transaction marker waiting for a slow replica does not block requests for other transactions', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const broker = await FakeBroker.start(network.join('other'), 9092)
  const marked = deferred<{ markers: [] }>()
  broker.on(WriteTxnMarkers, () => marked.promise)
  broker.on(AddPartitionsToTxn, () => ({ resultsByTransaction: [] }))
  await using lines = linesOf(time, network)
  const order: string[] = []
  const marking = lines.send(2, WriteTxnMarkers, { markers: [] }).then(() => order.push('markers'))
  await time.settle()
  const adding = lines.send(2, AddPartitionsToTxn, { transactions: [] }).then(() => order.push('partitions'))
  await time.settle()
  marked.resolve({ markers: [] })
  await time.settle()
  await Promise.all([marking, adding])
  assert.deepEqual(order, ['partitions', 'markers'])
})

test('a transaction marker that times out waiting for replication does not fail the requests of other transactions', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time, distanceMs: () => 1 })
  const broker = await FakeBroker.start(network.join('other'), 9092)
  let isFirst = true
  broker.on(WriteTxnMarkers, async () => {
    if (isFirst) await time.sleep(MARKER_TIMEOUT_MS)
    isFirst = false
    return { markers: [] }
  })
  await using lines = linesOf(time, network)
  const outcomes: string[] = []
  for (const name of ['stuck', 'next']) {
    const pending = lines.send(2, WriteTxnMarkers, { markers: [] })
    void pending.then(
      () => outcomes.push(`${name}: answered`),
      () => outcomes.push(`${name}: lost`),
    )
    await time.run(10)
  }
  await time.run(MARKER_TIMEOUT_MS + 100)
  assert.deepEqual(outcomes, ['stuck: answered', 'next: answered'])
})

test('an abandoned transaction marker is not delivered during the producer’s next transaction', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time, distanceMs: () => 1 })
  const broker = await FakeBroker.start(network.join('other'), 9092)
  broker.on(WriteTxnMarkers, () => ({ markers: [] }))
  await using lines = linesOf(time, network)
  const first = lines.send(2, WriteTxnMarkers, { markers: [] })
  await time.run(10)
  await first
  network.slow('this', 'other', 50_000)
  const lost = assert.rejects(lines.send(2, WriteTxnMarkers, { markers: [] }))
  await time.run(60_000)
  await lost
  assert.equal(broker.count(WriteTxnMarkers), 1)
})

test('a restarted broker is contacted on a new connection, even if the old connection still appears open', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const broker = await FakeBroker.start(network.join('other'), 9092)
  broker.on(WriteTxnMarkers, () => ({ markers: [] }))
  const endpoint = { host: 'other', port: 9092, incarnation: 'a' }
  await using lines = linesOf(time, network, () => endpoint)
  for (const incarnation of ['a', 'a', 'b', 'b']) {
    endpoint.incarnation = incarnation
    const pending = lines.send(2, WriteTxnMarkers, { markers: [] })
    await time.settle()
    await pending
  }
  assert.equal(broker.count(ApiVersions), 2, 'ApiVersions is sent once per connection')
})

test('reconnects without failing the transaction if the coordinator does not recognize the caller as a broker', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const broker = await FakeBroker.start(network.join('other'), 9092)
  broker.on(AddPartitionsToTxn, () => {
    const isKnown = broker.count(AddPartitionsToTxn) > 1
    return { errorCode: isKnown ? 0 : errorCode('CLUSTER_AUTHORIZATION_FAILED'), resultsByTransaction: [] }
  })
  await using lines = linesOf(time, network)
  const first = assert.rejects(
    lines.send(2, AddPartitionsToTxn, { transactions: [] }),
    /did not authenticate this connection/,
  )
  await time.settle()
  await first
  const second = lines.send(2, AddPartitionsToTxn, { transactions: [] })
  await time.settle()
  await second
  assert.equal(broker.count(ApiVersions), 2, 'ApiVersions is sent once per connection')
})

/** Broker 2 is on the host `other`, and broker 3 on `third`. Each has responded to a marker and to an addition. */
async function connected() {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const endpoints = new Map([
    [2, ENDPOINT],
    [3, { ...ENDPOINT, host: 'third' }],
  ])
  const signs: string[] = []
  const lines = linesOf(time, network, (id) => endpoints.get(id), signs)
  const mark = (id: number) => lines.send(id, WriteTxnMarkers, { markers: [] })
  const add = (id: number) => lines.send(id, AddPartitionsToTxn, { transactions: [] })
  const brokers: FakeBroker[] = []
  for (const [id, { host }] of endpoints) {
    const broker = await FakeBroker.start(network.join(host), 9092)
    broker.on(WriteTxnMarkers, () => ({ markers: [] }))
    broker.on(AddPartitionsToTxn, () => ({ resultsByTransaction: [] }))
    brokers.push(broker)
    await time.until(Promise.all([mark(id), add(id)]))
  }
  await time.run(60_000)
  signs.length = 0
  const outcomeOf = async (sending: Promise<unknown>): Promise<string> => {
    const startMs = time.monotonicMs()
    const outcome = await time.until(sending.then(() => 'answered').catch(() => 'failed'))
    return `${outcome} after ${time.monotonicMs() - startMs} ms`
  }
  return { time, network, endpoints, signs, lines, brokers, mark, add, outcomeOf }
}

for (const [what, next] of [
  ['is gone', undefined],
  ['has restarted', { ...ENDPOINT, incarnation: 'b' }],
] as const) {
  test(`a request stops waiting for a broker that ${what}, and those to other brokers continue`, async () => {
    const { time, network, endpoints, signs, mark, outcomeOf } = await connected()
    network.cut('this')
    const other = mark(3)
    time.after(700, () => (next === undefined ? endpoints.delete(2) : endpoints.set(2, next)))
    assert.equal(await outcomeOf(mark(2)), 'failed after 1000 ms')
    network.heal('this')
    assert.equal(await outcomeOf(other), 'answered after 0 ms')
    assert.deepEqual(signs, ['doubt 2', 'doubt 3', 'responded 3'])
  })
}

test('a silent connection is replaced, together with the idle ones to the same broker', async () => {
  const { network, brokers, mark, add, outcomeOf } = await connected()
  network.silence('this', 'other')
  assert.equal(await outcomeOf(mark(2)), 'failed after 8500 ms')
  assert.equal(await outcomeOf(Promise.all([mark(2), add(2), mark(3), add(3)])), 'answered after 0 ms')
  assert.deepEqual(
    brokers.map((broker) => broker.count(ApiVersions)),
    [4, 2],
  )
})

test('a broker that is only slow gets the full timeout for the retry', async () => {
  const { time, brokers, mark, outcomeOf } = await connected()
  brokers[0]!.on(WriteTxnMarkers, () => time.sleep(20_000).then(() => ({ markers: [] })))
  assert.deepEqual(
    [await outcomeOf(mark(2)), await outcomeOf(mark(2))],
    ['failed after 8500 ms', 'answered after 20000 ms'],
  )
})

test('a connection is not silent while responses arrive, or while the broker may hold a request', async () => {
  const { time, network, lines, brokers, outcomeOf } = await connected()
  let heldMs: number
  brokers[0]!.on(Produce, () => time.sleep(heldMs).then(() => ({ responses: [] })))
  const produce = (timeoutMs: number) => lines.send(2, Produce, { acks: -1, timeoutMs, topicData: [] })
  for (heldMs of [1, 7_000, 7_000]) assert.equal(await outcomeOf(produce(0)), `answered after ${heldMs} ms`)
  heldMs = 12_000
  assert.match(await outcomeOf(Promise.all([produce(20_000), produce(0)])), /^answered/)
  network.silence('this', 'other')
  assert.match(await outcomeOf(produce(0)), /^failed after 8\d{3} ms/)
})
