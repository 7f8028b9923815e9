import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import { type ConsumerRecord, ShareConsumer } from '@ottla/client/consumer'
import { Kafka } from '@ottla/client/kafka'
import { everyApi } from '@ottla/protocol/testing/every-api.ts'
import kafkajs from 'kafkajs'
import { API_KEYS } from './api-keys.ts'
import { TestCluster } from './index.ts'

const HOUR_MS = 3_600_000
const GROUP = { group: 'billing', topics: ['orders'], from: 'beginning', autoCommit: { everyMs: 10 } } as const
const topics = [{ name: 'orders' }]

function clientOf({ bootstrap }: TestCluster, clientId = 'shop'): Kafka {
  return new Kafka({ brokers: bootstrap, clientId, backoff: { firstMs: 5, maxMs: 50 } })
}

async function values(cluster: TestCluster, topic = 'orders'): Promise<string[]> {
  return (await cluster.records(topic)).map(({ value }) => String(value))
}

/** Returns the values that a consumer has handled so far. The consumer runs until its client closes. */
function handled(consumer: {
  forEach(handler: (record: Pick<ConsumerRecord, 'value'>) => void): Promise<void>
}): string[] {
  const seen: string[] = []
  consumer.forEach(({ value }) => void seen.push(String(value))).catch(() => {})
  return seen
}

test('each API name maps to its API key in the Kafka protocol', () => {
  for (const [name, key] of Object.entries(API_KEYS)) assert.equal(everyApi.get(key)?.name, name)
})

test('an injected failure affects only the selected requests, and those requests are not executed', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using shop = clientOf(cluster)
  await using other = clientOf(cluster, 'other')
  const producer = await shop.producer()
  const fault = cluster.failRequests('Produce', { error: 'TOPIC_AUTHORIZATION_FAILED', clientId: 'shop' })
  await (await other.producer()).send('orders', { value: 'of the other' })
  assert.equal(fault.hits, 0)
  await assert.rejects(producer.send('orders', { value: 'denied' }), { error: 'TOPIC_AUTHORIZATION_FAILED' })
  await fault.done
  const retried = cluster.failRequests('Produce', { error: 'NOT_ENOUGH_REPLICAS', count: 3 })
  await producer.send('orders', { value: 'retried' })
  assert.equal(retried.hits, 3)
  // The broker loads the code of this API lazily, on the first request.
  cluster.failRequests('DeleteTopics', { error: 'POLICY_VIOLATION' })
  await assert.rejects((await shop.admin()).deleteTopics(['orders']), { error: 'POLICY_VIOLATION' })
  assert.deepEqual(await values(cluster), ['of the other', 'retried'])
})

test('a dropped Produce response causes a duplicate record only if the producer is not idempotent', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const fault = cluster.dropResponses('Produce')
  await (await kafka.producer()).send('orders', { value: 'once' })
  assert.equal(fault.hits, 1)
  const retry = { initialRetryTime: 5 }
  const foreign = new kafkajs.Kafka({ brokers: [cluster.bootstrap], logLevel: kafkajs.logLevel.NOTHING, retry })
  const producer = foreign.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner, retry })
  await producer.connect()
  cluster.dropResponses('Produce')
  await producer.send({ topic: 'orders', acks: 0, messages: [{ value: 'without a response' }] })
  await producer.send({ topic: 'orders', messages: [{ value: 'twice' }] })
  await producer.disconnect()
  assert.deepEqual(await values(cluster), ['once', 'without a response', 'twice', 'twice'])
})

test('delayResponses delays only the response, and closing the connection cancels the delay', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const producer = await kafka.producer()
  cluster.delayResponses('Produce', { delayMs: 50 })
  const startMs = systemClock.monotonicMs()
  await producer.send('orders', { value: 'slow' })
  assert.ok(systemClock.monotonicMs() - startMs >= 49)
  const fault = cluster.delayResponses('Produce', { delayMs: HOUR_MS })
  let isAcknowledged = false
  const sent = producer.send('orders', { value: 'stuck' }).then(() => (isAcknowledged = true))
  await fault.done
  cluster.cutConnections({ clientId: 'another' })
  assert.deepEqual([await values(cluster), isAcknowledged], [['slow', 'stuck'], false])
  cluster.cutConnections()
  await sent
  assert.deepEqual(await values(cluster), ['slow', 'stuck'])
})

test('the proxy forwards large records, and closes a connection that uses another protocol', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const sent = Array.from({ length: 12 }, (_, index) => String(index % 10).repeat(900_000))
  const producer = await kafka.producer()
  await Promise.all(sent.map((value) => producer.send('orders', { value })))
  const seen = handled(await kafka.consumer(GROUP))
  await cluster.caughtUp('billing')
  assert.deepEqual(seen, sent)
  const socket = connect(Number(cluster.bootstrap.split(':')[1]), '127.0.0.1').on('error', () => {})
  socket.write('GET / HTTP/1.1\r\n\r\n')
  await once(socket.resume(), 'close')
})

for (const protocol of ['classic', 'consumer'] as const) {
  test(`an uncommitted record is redelivered after a rebalance (${protocol} protocol)`, async () => {
    await using cluster = await TestCluster.start({ topics })
    await using kafka = clientOf(cluster)
    await (await kafka.producer()).send('orders', { value: 'a' })
    const consumer = await kafka.consumer({ ...GROUP, protocol })
    let calls = 0
    consumer.forEach(async () => void (++calls === 1 && (await cluster.rebalance('billing')))).catch(() => {})
    await cluster.caughtUp('billing')
    assert.equal(calls, 2)
  })
}

test('caughtUp() waits for a pipeline of consumer groups, and ignores trailing transaction markers', async () => {
  await using cluster = await TestCluster.start({ topics: [{ name: 'orders', partitions: 3 }, { name: 'invoices' }] })
  await using kafka = clientOf(cluster)
  const producer = await kafka.producer({ transactionalId: 'billing' })
  const invoices = handled(
    await kafka.consumer({ ...GROUP, group: 'mail', topics: ['invoices'], isolation: 'read_committed' }),
  )
  const billing = await kafka.consumer(GROUP)
  const gate = deferred<void>()
  const bill = async ({ value }: ConsumerRecord): Promise<void> => {
    await gate.promise
    await producer.transaction(async (transaction) => void (await transaction.send('invoices', { value })))
  }
  billing.forEach(bill).catch(() => {})
  await (await kafka.producer()).sendBatch(
    'orders',
    [0, 2].map((partition) => ({ partition, value: 'x' })),
  )
  await assert.rejects(cluster.caughtUp(['billing', 'typo'], { timeoutMs: 200 }), /Timed out.*"typo" does not exist/)
  gate.resolve()
  await cluster.caughtUp(['mail', 'billing'])
  assert.deepEqual(invoices, ['x', 'x'])
})

test('a cluster stays available while a broker is stopped, and the broker restarts with its records', async () => {
  await using cluster = await TestCluster.start({ brokers: 3, topics: [{ name: 'orders', partitions: 3 }] })
  await using kafka = clientOf(cluster)
  const [producer, admin] = [await kafka.producer(), await kafka.admin()]
  for (const id of [1, 2, 3]) {
    await cluster.stopBroker(id)
    await producer.send('orders', { partition: id - 1, value: `without ${id}` })
    await cluster.startBroker(id)
  }
  // Faults are not injected into follower fetches.
  const fault = cluster.failRequests('Fetch', { error: 'UNKNOWN_SERVER_ERROR', count: Number.POSITIVE_INFINITY })
  await cluster.advanceClock(24 * HOUR_MS)
  await producer.send('orders', { partition: 2, value: 'a day later' })
  assert.equal(fault.hits, 0)
  for (const id of [1, 2, 3]) await cluster.stopBroker(id)
  await assert.rejects(cluster.records('orders'), /No broker of the test cluster is running/)
  for (const id of [1, 2, 3]) await cluster.startBroker(id)
  assert.deepEqual(await values(cluster), ['without 1', 'without 2', 'without 3', 'a day later'])
  await cluster.stopBroker(2)
  await cluster.reset()
  assert.equal((await admin.describeTopics(['orders']))[0]!.partitions[0]!.isr.length, 3)
})

test('retention is applied only when the clock is advanced', async () => {
  await using cluster = await TestCluster.start({ topics: [{ name: 'orders', configs: { 'retention.ms': '60000' } }] })
  await using kafka = clientOf(cluster)
  await (await kafka.producer()).send('orders', { value: 'a' })
  await cluster.advanceClock(20_000)
  assert.deepEqual(await values(cluster), ['a'])
  await cluster.advanceClock(41_000)
  assert.deepEqual(await values(cluster), [])
})

test('advancing the clock applies retention to a transaction that has just committed', async () => {
  const expiring = [{ name: 'orders', configs: { 'retention.ms': '60000' } }]
  await using cluster = await TestCluster.start({ brokers: 2, topics: expiring })
  await using kafka = clientOf(cluster)
  const producer = await kafka.producer({ transactionalId: 'shop' })
  await producer.transaction(async (transaction) => void (await transaction.send('orders', { value: 'a' })))
  await cluster.advanceClock(HOUR_MS)
  assert.deepEqual(await values(cluster), [])
})

test('advancing the clock expires the session of a member without heartbeats', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  await using operator = clientOf(cluster, 'operator')
  const admin = await operator.admin()
  handled(await kafka.consumer(GROUP))
  await cluster.caughtUp('billing')
  const fault = cluster.failRequests('ConsumerGroupHeartbeat', { error: 'COORDINATOR_LOAD_IN_PROGRESS', count: 1e9 })
  const members = async (): Promise<number> => (await admin.describeGroups(['billing']))[0]!.members.length
  await cluster.advanceClock(20_000)
  assert.equal(await members(), 1)
  await cluster.advanceClock(26_000)
  assert.equal(await members(), 0)
  fault.clear()
})

test('a new share group receives records sent after its consumer was created, even if the consumer has not polled yet', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const producer = await kafka.producer()
  await producer.send('orders', { value: 'before' })
  const consumer = await kafka.shareConsumer({ group: 'mails', topics: ['missing', 'orders'] })
  await producer.send('orders', { value: 'after' })
  const seen = handled(consumer)
  await cluster.caughtUp('mails')
  assert.deepEqual(seen, ['after'])
})

test('a new share group also receives records of a partition that is missing from the cached metadata', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  await using other = clientOf(cluster, 'other')
  await (await kafka.producer()).send('orders', { value: 'before' })
  await (await other.admin()).createPartitions([{ name: 'orders', total: 2 }])
  const producer = await other.producer()
  await producer.send('orders', { partition: 1, value: 'before' })
  // If the existing member has never fetched, a new member is assigned partitions on its first heartbeat.
  const idle = ShareConsumer.join(await other.client(), { group: 'mails', topics: ['orders'] })
  while (idle.assignment.length < 2) await cluster.records('orders')
  cluster.delayResponses('Metadata', { delayMs: 300, clientId: 'shop', count: 1 })
  const consumer = await kafka.shareConsumer({ group: 'mails', topics: ['orders'] })
  await producer.send('orders', { partition: 1, value: 'after' })
  const seen = handled(consumer)
  await cluster.caughtUp('mails')
  assert.deepEqual(seen, ['after'])
})

test('advancing the clock delivers a delayed record to a share group', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const seen = handled(await kafka.shareConsumer({ group: 'mails', topics: ['orders'] }))
  const producer = await kafka.producer()
  await cluster.caughtUp('mails')
  await producer.send('orders', { value: 'now' })
  await cluster.caughtUp('mails')
  assert.deepEqual(seen, ['now'])
  await cluster.rebalance('mails')
  const headers = [{ key: 'ottla-deliver-at', value: String(systemClock.wallMs() + HOUR_MS) }]
  await producer.send('orders', { value: 'later', headers })
  await cluster.caughtUp('mails')
  assert.ok(!seen.includes('later'))
  await cluster.advanceClock(HOUR_MS)
  await cluster.caughtUp('mails')
  assert.equal(seen.at(-1), 'later')
})

test('reset() clears the cluster state, and connected clients keep working', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const [producer, admin] = [await kafka.producer(), await kafka.admin()]
  const seen = handled(await kafka.consumer(GROUP))
  await producer.sendBatch('orders', [{ value: 'a' }, { value: 'b' }])
  await admin.resetGroupOffsets('idle', { topics: ['orders'], to: 'end' })
  const [sent, gate] = [deferred<void>(), deferred<void>()]
  const open = (await kafka.producer({ transactionalId: 'open' })).transaction(async (transaction) => {
    await transaction.send('others', { value: 'open' })
    sent.resolve()
    await gate.promise
  })
  await sent.promise
  await cluster.caughtUp('billing')
  cluster.failRequests('Produce', { error: 'INVALID_RECORD' })
  await cluster.advanceClock(1_000)
  await cluster.reset()
  gate.resolve()
  await assert.rejects(open, { name: 'ProducerFencedError' })
  await assert.rejects(cluster.records('others'), { error: 'UNKNOWN_TOPIC_OR_PARTITION' })
  assert.deepEqual(
    (await admin.listGroups()).map(({ groupId }) => groupId),
    ['billing'],
  )
  await producer.send('orders', { value: 'c' })
  await cluster.caughtUp('billing')
  assert.deepEqual([await values(cluster), seen], [['c'], ['a', 'b', 'c']])
})

test('reset() succeeds even if a client concurrently auto-creates topics', async () => {
  await using cluster = await TestCluster.start({ topics: [{ name: 'orders', partitions: 2 }] })
  const admin = new kafkajs.Kafka({ brokers: [cluster.bootstrap], logLevel: kafkajs.logLevel.NOTHING }).admin()
  await admin.connect()
  let isReset = false
  const reset = cluster.reset().finally(() => (isReset = true))
  const sendRequest = async (): Promise<void> => {
    while (!isReset) await admin.fetchTopicMetadata({ topics: ['orders'] })
  }
  await Promise.all([reset, sendRequest()]).finally(() => admin.disconnect())
})

test('a group is not considered caught up if its committed offset is beyond the log end offset', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  await (await kafka.producer()).send('orders', { value: 'a' })
  await (await kafka.admin()).alterGroupOffsets('stale', { offsets: [{ topic: 'orders', partition: 0, offset: 7 }] })
  await assert.rejects(cluster.caughtUp('stale', { timeoutMs: 0 }), /offset 7 in "orders-0", beyond the log end offset/)
})

test('resetting the cluster sends any delayed responses immediately', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const fault = cluster.delayResponses('Produce', { delayMs: HOUR_MS })
  const sent = (await kafka.producer()).send('orders', { value: 'a' })
  await fault.done
  await cluster.reset()
  await sent
  assert.deepEqual(await values(cluster), [])
})

test('a group is not considered caught up while an unread record follows an open transaction', async () => {
  await using cluster = await TestCluster.start({ topics })
  await using kafka = clientOf(cluster)
  const seen = handled(await kafka.consumer({ ...GROUP, isolation: 'read_committed' }))
  await cluster.caughtUp('billing')
  await (await kafka.producer({ transactionalId: 'open' })).transaction(async (transaction) => {
    await transaction.send('orders', { value: 'a' })
    await (await kafka.producer()).send('orders', { value: 'b' })
    await assert.rejects(cluster.caughtUp('billing', { timeoutMs: 0 }), /"orders-0" has an open transaction/)
  })
  await cluster.caughtUp('billing')
  assert.deepEqual(seen, ['a', 'b'])
})

for (const protocol of ['classic', 'consumer'] as const) {
  test(`a group is not considered caught up while a subscribed topic is unassigned (${protocol} protocol)`, async () => {
    await using cluster = await TestCluster.start({ topics })
    await using kafka = clientOf(cluster)
    const seen = handled(await kafka.consumer({ ...GROUP, protocol, topics: ['orders', 'refunds'] }))
    await cluster.caughtUp('billing')
    await (await kafka.producer()).send('refunds', { value: 'a' })
    await cluster.caughtUp('billing')
    assert.deepEqual(seen, ['a'])
  })
}

test('with one of two brokers down, transactions work and errors identify the leaderless partition', async () => {
  await using cluster = await TestCluster.start({
    brokers: 2,
    topics: [...topics, { name: 'solo', assignments: [[2]] }],
  })
  await using kafka = clientOf(cluster)
  await (await kafka.admin()).resetGroupOffsets('idle', { topics: ['solo'], to: 'end' })
  await cluster.stopBroker(2)
  const producer = await kafka.producer({ transactionalId: 'shop' })
  await producer.transaction(async (transaction) => void (await transaction.send('orders', { value: 'a' })))
  assert.deepEqual(await values(cluster), ['a'])
  await assert.rejects(cluster.caughtUp('idle', { timeoutMs: 0 }), /Timed out.*"solo-0" has no leader/)
})

test('invalid use of the test cluster is rejected with an actionable message', async () => {
  await assert.rejects(TestCluster.start({ broker: 3 } as never), /did you mean "brokers"/)
  for (const [topics, message] of [
    [['t'], /Invalid topics of TestCluster.start: expected an array such as \[\{ name/],
    [{ name: 't' }, /Invalid topics of/],
    [[{ name: 't', partitions: '3' }], /Invalid topics\[0\].partitions of/],
    [[{ name: 't', configs: { 'retention.ms': 5 } }], /Invalid topics\[0\].configs\['retention.ms'\] .* a string/],
  ] as const)
    await assert.rejects(TestCluster.start({ topics } as never), message)
  await assert.rejects(TestCluster.start({ settings: { listeners: 'SSL://:0' } }), /Cannot set "listeners"/)
  await assert.rejects(TestCluster.start({ topics: [{ name: 'a b' }] }), { error: 'INVALID_TOPIC_EXCEPTION' })
  await using cluster = await TestCluster.start()
  assert.throws(() => cluster.dropResponses('Produse' as never), /did you mean "Produce"/)
  assert.throws(() => cluster.dropResponses('Produce', { count: 0 }), RangeError)
  assert.throws(() => cluster.dropResponses('Produce', { times: 2 } as never), /has no option "times"/)
  assert.throws(() => cluster.failRequests('Produce', { error: 'OOPS' as never }), /not "OOPS"/)
  assert.throws(() => cluster.delayResponses('Produce', {} as never), /delayMs must be/)
  assert.throws(() => cluster.dropResponses('Produce', 3 as never), /takes an object/)
  await assert.rejects(cluster.records('orders', { isolation: 'committed' as never }), /isolation must be/)
  await assert.rejects(cluster.stopBroker(2), /Broker 2 does not exist/)
  await assert.rejects(cluster.advanceClock(-1), RangeError)
  await assert.rejects(cluster.rebalance('typo'), /does not exist/)
})
