import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { MARKER_TIMEOUT_MS } from '../../partition/partition-transactions.ts'
import { BrokerConnections } from './broker-connections.ts'

const ENDPOINT = { host: 'other', port: 9092, incarnation: 'a' }

function linesOf(time: FakeTime, network: MemoryNetwork, addressOf = () => ENDPOINT): BrokerConnections {
  return new BrokerConnections({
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
