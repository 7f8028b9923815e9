import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { DescribeLoad } from '@ottla/protocol/apis/10012-describe-load.ts'
import { TrafficMeter } from './traffic.ts'

const { signal } = new AbortController()
const PARTITION = { topic: 't', partition: 0, replicas: [1], leader: 1, bytes: 5_000, isMoving: false }
const EARLIEST = -2

type Reading =
  /** The produced bytes of an Ottla broker, which has served twice as many, in requests of 100 bytes. */
  | { readonly counter: number }
  /** The offsets of a partition of 5,000 bytes on Apache Kafka. */
  | { readonly start: number; readonly end: number; readonly leader?: number }
  | 'unused'
  | 'refused'

/** The readings are ten seconds apart. The result is bytes in, bytes out and requests per second. */
const CASES: readonly (readonly [rule: string, readonly Reading[], rates: readonly number[] | null])[] = [
  ['one reading gives no rate', [{ counter: 1000 }], null],
  ['the growth of the counters gives the rates', [{ counter: 1000 }, { counter: 6000 }], [500, 1000, 5]],
  ["a partition's first traffic counts from zero", ['unused', { counter: 1000 }], [100, 200, 1]],
  ['a restart gives no negative rate', [{ counter: 6000 }, { counter: 1000 }], [0, 0, 0]],
  ['a broker that does not respond contributes nothing', [{ counter: 1000 }, 'refused'], null],
  ['counters do not count from zero after a missed reading', [{ counter: 1000 }, 'refused', { counter: 6000 }], null],
  [
    'offsets count with the mean size of a record',
    [
      { start: 50, end: 80 },
      { start: 50, end: 100 },
    ],
    [200, 0, 0],
  ],
  [
    "a new leader's offsets do not count from zero",
    [
      { start: 0, end: 90, leader: 2 },
      { start: 0, end: 100 },
    ],
    [0, 0, 0],
  ],
  [
    'an empty partition has no traffic',
    [
      { start: 7, end: 7 },
      { start: 7, end: 7 },
    ],
    [0, 0, 0],
  ],
]

for (const [rule, readings, expected] of CASES) {
  test(rule, async () => {
    const { time, broker, open } = await fakeCluster()
    let now = readings[0]!
    const isKafka = typeof now === 'object' && 'end' in now
    if (!isKafka)
      broker.on(DescribeLoad, ({ includePartitions }) => {
        assert.equal(includePartitions, true)
        if (now === 'refused') return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }
        const counters = typeof now === 'object' && 'counter' in now ? [now.counter] : []
        const rowOf = (bytesIn: number) => ({ ...PARTITION, bytesIn, bytesOut: 2 * bytesIn, requests: bytesIn / 100 })
        return { errorCode: 0, partitions: counters.map(rowOf) }
      })
    broker.on(ListOffsets, ({ topics }) => {
      assert.ok(typeof now === 'object' && 'end' in now)
      const offset = topics[0]!.partitions[0]!.timestamp === EARLIEST ? now.start : now.end
      return { topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, timestamp: -1, offset }] }] }
    })
    await using client = await open()
    const meter = new TrafficMeter(client)
    let rates: number[] | null = null
    for (now of readings) {
      await time.run(10_000)
      time.jumpWall(60_000)
      const leader = (typeof now === 'object' && 'end' in now && now.leader) || 1
      const state = { brokers: [{ id: 1, rack: null }], partitions: [{ ...PARTITION, leader }] }
      const traffic = (await time.until(meter.read(state, signal))).get('t-0')
      rates = traffic === undefined ? null : [traffic.bytesIn, traffic.bytesOut, traffic.requests].map(Math.round)
    }
    assert.deepEqual(rates, expected)
  })
}

test('an aborted reading rejects, and is not taken for one without traffic', async () => {
  const meter = new TrafficMeter(await (await fakeCluster()).open())
  await assert.rejects(meter.read({ brokers: [], partitions: [] }, AbortSignal.abort(new Error('Stopped'))), /Stopped/)
})
