/** Tests what lost connections do to the records of share consumers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aborted, deferred } from '@ottla/base'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import { incrementalAlterConfigs } from '../admin/configs.ts'
import { ConnectionClosedError } from '../errors.ts'
import { onTwoBrokers, type TwoBrokers } from '../testing/two-brokers.ts'
import type { ShareRecord } from './share/share-record.ts'
import { ShareConsumer } from './share-consumer.ts'

/** Two partitions on two brokers have four records each. */
async function setUp({ client, fill, time, network, faults }: TwoBrokers) {
  const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
  await incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'g' }, changes }])
  await fill('t')
  const received: ShareRecord[] = []
  const finishing = deferred<void>()
  const join = (concurrency: number, { ignoresSignal = false } = {}) => {
    const consumer = ShareConsumer.join(client, { group: 'g', topics: ['t'], drainTimeoutMs: 0 })
    const handle = (record: ShareRecord) => {
      received.push(record)
      return ignoresSignal ? time.sleep(20_000) : Promise.race([finishing.promise, aborted(record.signal)])
    }
    void consumer.forEach(handle, { concurrency })
    return consumer
  }
  const reset = () => {
    for (const host of ['own', 'other']) network.reset(host, 'client')
  }
  return {
    received,
    join,
    reset,
    /** Closes only the brokers' ends of the connections. Their FINs do not arrive. */
    halfClose() {
      for (const host of ['own', 'other']) {
        network.delay(host, 'client', () => 86_400_000)
        network.giveUp(host, 'client')
        network.delay(host, 'client', () => 0)
      }
    },
    finish: finishing.resolve,
    counts: () => received.map(({ deliveryCount }) => deliveryCount).join(''),
    lost: () =>
      received
        .filter(({ signal }) => signal.aborted)
        .map(({ partition }) => partition)
        .join(''),
    /** Closes the connections, and fails the requests of share sessions for this long. */
    async disconnect(forMs: number) {
      for (const api of [ShareFetch, ShareAcknowledge]) faults.reject(api)
      reset()
      await time.sleep(forMs)
      faults.clear()
    },
  }
}

for (const [who, concurrency] of [
  ['a busy member', 8],
  ['a member that fetches', 20],
] as const) {
  test(
    `${who} keeps its locks through resets, and through five seconds without a connection`,
    onTwoBrokers(async (cluster) => {
      const { join, reset, disconnect, finish, counts, lost } = await setUp(cluster)
      const consumer = join(concurrency)
      await cluster.time.sleep(2_000)
      await using _idle = join(1)
      for (const pauseMs of [300, 12_000, 4_100, 15_000]) {
        reset()
        await cluster.time.sleep(pauseMs)
      }
      await disconnect(4_900)
      await cluster.time.sleep(9_000)
      const outage = disconnect(2_000)
      finish()
      await outage
      await consumer.commit()
      await consumer.close()
      await cluster.time.sleep(1_000)
      assert.deepEqual([counts(), lost()], ['11111111', ''])
    }),
  )
}

test(
  'handlers are aborted before the grace period ends, after which their records come again',
  onTwoBrokers(async (cluster) => {
    const { join, disconnect, counts, lost } = await setUp(cluster)
    await using _consumer = join(8)
    await cluster.time.sleep(20_000)
    const outage = disconnect(9_000)
    await cluster.time.sleep(6_900)
    assert.equal(lost().length, 8)
    await outage
    await cluster.time.sleep(2_000)
    assert.equal(counts(), '1111111122222222')
  }),
)

test(
  'the records of a lost response use no delivery, and do not wait for their locks to expire',
  onTwoBrokers(async (cluster) => {
    const { join, counts, finish } = await setUp(cluster)
    let losses = 0
    cluster.faults.on(ShareFetch, async (_, send) => {
      const response = await send()
      const hasRecords = response.responses.some(({ partitions }) => partitions[0]!.acquiredRecords.length > 0)
      if (hasRecords && losses++ < 6) throw new ConnectionClosedError('The response was lost')
      return response
    })
    finish()
    await using _consumer = join(3)
    await cluster.time.sleep(5_000)
    assert.equal(counts(), '11111111')
  }),
)

for (const noticeMs of [0, 1_500]) {
  test(
    `a member that leaves ${noticeMs} ms after a reset hands its records back at once`,
    onTwoBrokers(async (cluster) => {
      const { join, disconnect, counts } = await setUp(cluster)
      const leaving = join(8)
      await cluster.time.sleep(2_000)
      await using _next = join(8)
      await cluster.time.sleep(2_000)
      await disconnect(noticeMs)
      await leaving.close()
      await cluster.time.sleep(1_500)
      assert.equal(counts(), '1'.repeat(16))
    }),
  )
}

test(
  'a member that cannot reconnect leaves without waiting for the grace period',
  onTwoBrokers(async (cluster) => {
    const { join, disconnect } = await setUp(cluster)
    const consumer = join(8)
    await cluster.time.sleep(2_000)
    const [outage, startMs] = [disconnect(10_000), cluster.time.monotonicMs()]
    await consumer.close()
    assert.ok(cluster.time.monotonicMs() - startMs < 1_000)
    await outage
  }),
)

test(
  'a busy member sends a request each second, and none if the broker keeps no locks',
  onTwoBrokers(async (cluster) => {
    const { join } = await setUp(cluster)
    for (const [sessionNumber, expected] of [
      [1, 10],
      [0, 0],
    ] as const) {
      cluster.faults.on(ShareFetch, (request, send) => send({ ...request, sessionNumber }))
      await using _consumer = join(8)
      await cluster.time.sleep(2_500)
      let count = 0
      cluster.faults.on(ShareAcknowledge, (_, send) => send().finally(() => count++))
      await cluster.time.sleep(5_000)
      assert.equal(count, expected)
    }
  }),
)

test(
  'a member that was blocked for longer than the grace period still gets the time to reconnect',
  onTwoBrokers(async (cluster) => {
    const { join, lost } = await setUp(cluster)
    await using _consumer = join(8)
    await cluster.time.sleep(2_000)
    cluster.faults.once(ShareAcknowledge, async () => {
      cluster.time.stall(8_000)
      cluster.faults.once(ShareFetch, (_, send) => cluster.time.sleep(500).then(() => send()))
      throw new ConnectionClosedError('The connection was reset')
    })
    await cluster.time.sleep(12_000)
    assert.equal(lost(), '')
  }),
)

for (const [who, concurrency] of [
  ['a busy member', 8],
  ['a member that fetches', 20],
] as const) {
  test(
    `${who} replaces a connection that is closed without notice, and keeps its locks`,
    onTwoBrokers(async (cluster) => {
      const { join, halfClose, counts, lost } = await setUp(cluster)
      await using _consumer = join(concurrency)
      await cluster.time.sleep(2_000)
      await using _idle = join(1)
      for (const pauseMs of [7_300, 7_300, 7_300, 40_000]) {
        halfClose()
        await cluster.time.sleep(pauseMs)
      }
      assert.deepEqual([counts(), lost()], ['11111111', ''])
    }),
  )

  for (const [how, isNoticed] of [
    ['without notice', false],
    ['with a reset', true],
  ] as const) {
    test(
      `${who} aborts its handlers within the grace period if the connection closes ${how}, and new ones hang`,
      onTwoBrokers(async (cluster) => {
        const { join, halfClose, reset, counts, lost } = await setUp(cluster)
        await using _consumer = join(concurrency)
        await cluster.time.sleep(2_300)
        if (isNoticed) reset()
        else halfClose()
        await cluster.time.sleep(1)
        cluster.network.cut('client')
        await cluster.time.sleep(6_900)
        assert.equal(lost().length, 8)
        await cluster.time.sleep(1_000)
        cluster.network.heal('client')
        await cluster.time.sleep(5_000)
        assert.equal(counts(), '1111111122222222')
      }),
    )
  }
}

test(
  'a slow acknowledgement is stored, and costs no lock',
  onTwoBrokers(async (cluster) => {
    const { join, received, counts, lost } = await setUp(cluster)
    await using consumer = join(8)
    await cluster.time.sleep(2_000)
    for (const host of ['own', 'other']) cluster.network.delay(host, 'client', () => 3_500)
    await cluster.time.sleep(5_000)
    received[0]!.accept()
    await consumer.commit()
    await cluster.time.sleep(10_000)
    assert.deepEqual([counts(), lost()], ['11111111', ''])
    for (const host of ['own', 'other']) cluster.network.heal(host, 'client')
  }),
)

test('an acknowledgement whose response takes five seconds is reported as stored', (t) =>
  onTwoBrokers(async (cluster) => {
    const { join, received, counts } = await setUp(cluster)
    await using consumer = join(8)
    await cluster.time.sleep(2_300)
    for (const host of ['own', 'other']) cluster.network.delay(host, 'client', () => 5_000)
    received[0]!.accept()
    const outcome = consumer.commit().then(() => 'stored', String)
    await cluster.time.sleep(100)
    for (const host of ['own', 'other']) cluster.network.delay(host, 'client', () => 0)
    await cluster.time.sleep(15_000)
    assert.equal(counts(), '11111111')
    t.todo('A slow acknowledgement can be reported as failed although it is stored')
    assert.equal(await outcome, 'stored')
  })(t))

for (const [when, isInFlight] of [
  ['after it has given up', false],
  ['while it gives up', true],
] as const) {
  test(
    `a member that reconnects ${when} releases its records, although its handlers still run`,
    onTwoBrokers(async (cluster) => {
      const { join, counts, lost } = await setUp(cluster)
      await using _consumer = join(8, { ignoresSignal: true })
      await cluster.time.sleep(2_000)
      await using _idle = join(8)
      await cluster.time.sleep(2_000)
      // The broker sees no closed connection, so it keeps the locks.
      const isOver = () => lost().length >= 8
      cluster.faults.reject(ShareAcknowledge, () => !isOver())
      cluster.faults.on(ShareFetch, async (request, send) => {
        if (!request.heldRecords?.length) return await send()
        if (!isInFlight) throw new Error('planted')
        while (!isOver()) await cluster.time.sleep(100)
        return await send()
      })
      await cluster.time.sleep(9_000)
      assert.equal(counts(), '1'.repeat(16))
    }),
  )
}

test(
  'the handlers of a stopped broker are aborted without waiting for the grace period',
  onTwoBrokers(async (cluster) => {
    const { join, lost } = await setUp(cluster)
    await using _consumer = join(8)
    await cluster.time.sleep(2_000)
    await cluster.stopSecond()
    await cluster.time.sleep(2_000)
    assert.equal(lost(), '1111')
  }),
)

test(
  'a handler is aborted if the broker has not kept its lock',
  onTwoBrokers(async (cluster) => {
    const { join, reset, lost, counts } = await setUp(cluster)
    await using _consumer = join(8)
    await cluster.time.sleep(2_000)
    cluster.faults.on(ShareFetch, (request, send) =>
      send({ ...request, heldRecords: request.heldRecords?.filter(({ partitionIndex }) => partitionIndex === 1) }),
    )
    reset()
    await cluster.time.sleep(2_000)
    assert.deepEqual([lost(), counts()], ['0000', '1'.repeat(12)])
  }),
)

test(
  'with a broker that keeps no locks, a lost connection aborts the handlers at once',
  onTwoBrokers(async (cluster) => {
    const { join, disconnect, lost } = await setUp(cluster)
    cluster.faults.on(ShareFetch, (request, send) => send({ ...request, sessionNumber: 0 }))
    await using _consumer = join(20)
    await cluster.time.sleep(2_000)
    await disconnect(100)
    assert.equal(lost().length, 8)
  }),
)
