import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACCEPT, REJECT, RELEASE, ShareFixture } from '../testing/share-fixture.ts'
import { InFlightRecords } from './in-flight-records.ts'
import { REPEATING_RECORDS_MAX } from './repeats.ts'

const EARLIEST = { 'share.auto.offset.reset': 'earliest' }

/** Consumes for this long, accepts what `succeeds`, and releases the rest. Returns each delivery. */
async function consume(fixture: ShareFixture, { forMs = 60_000, handlerMs = 0, succeeds = (_: number) => false }) {
  const { time } = fixture
  const consumer = fixture.consumer(`member at ${time.monotonicMs()}`)
  const deliveries: { offset: number; count: number; atMs: number }[] = []
  for (const endMs = time.monotonicMs() + forMs; time.monotonicMs() < endMs;) {
    for (const range of (await consumer.fetch({ maxWaitMs: 20_000 })).acquired) {
      const [first, last, count] = range.match(/\d+/g)!.map(Number) as [number, number, number]
      const offsets = Array.from({ length: last - first + 1 }, (_, i) => first + i)
      deliveries.push(...offsets.map((offset) => ({ offset, count, atMs: time.monotonicMs() })))
      await time.run(handlerMs)
      assert.equal(
        await consumer.acknowledge([first, last, ...offsets.map((at) => (succeeds(at) ? ACCEPT : RELEASE))]),
        'NONE',
      )
    }
  }
  return deliveries
}

const eventsOf = ({ events }: ShareFixture): string[] =>
  events.map(({ name, cause, partitions }) => `${name} ${cause} ${partitions![0]!.fromOffset}`)

test('by default, a record that always fails is delivered at growing intervals until it is accepted', async () => {
  const fixture = await ShareFixture.open({ group: EARLIEST })
  await fixture.produce({ count: 1 })
  const deliveries = await consume(fixture, { forMs: 30_000 })
  const seconds = deliveries.map(({ atMs }) => Math.round((atMs - deliveries[0]!.atMs) / 500) / 2)
  assert.deepEqual(seconds, [0, 0, 0, 0, 0, 0.5, 1.5, 3.5, 7.5, 15.5, 25.5, 35.5])
  assert.deepEqual(
    deliveries.map(({ count }) => count),
    [1, 2, 3, 4, 5, 5, 5, 5, 5, 5, 5, 5],
  )
  assert.deepEqual(eventsOf(fixture), Array(8).fill('g record-repeated 0'))
  assert.equal((await consume(fixture, { succeeds: () => true })).length, 1)
})

test('more failing records than the lock limit block neither later records nor each other', async () => {
  const fixture = await ShareFixture.open({ group: { ...EARLIEST, 'share.partition.max.record.locks': '100' } })
  await fixture.produce({ count: 75 }, { count: 75 })
  const failed = await consume(fixture, { forMs: 5_000 })
  assert.equal(new Set(failed.map(({ offset }) => offset)).size, 150)
  await fixture.produce({ count: 2 })
  // With slow handlers, some failing record is always due.
  const deliveries = await consume(fixture, { forMs: 200_000, handlerMs: 1_000, succeeds: (offset) => offset >= 149 })
  assert.ok(deliveries.slice(0, 3).some(({ offset }) => offset === 151))
  assert.equal(new Set(deliveries.map(({ offset }) => offset)).size, 152)
  assert.equal(deliveries.filter(({ offset }) => offset >= 149).length, 3)
})

test('repeating records count towards the lock limit beyond their own limit, and survive a clock that is set back', () => {
  const rules = { deliveriesMax: 1, recordsInFlightMax: 100, repeatsLast: true }
  const records = new InFlightRecords({ startOffset: 0, batches: [] })
  const wanted = { memberId: 'a', lockEndMs: 1, recordsMax: 1_000, rangeRecordsMax: 1_000, isExact: true }
  const batches = [{ first: 0, last: 99_999, hasRecords: true, delayed: [] }]
  const nowMs = 1_000_000
  for (let i = 0; i < 100 && records.mayAcquire(rules, nowMs); i++) {
    records.acquire(
      { from: records.chooseReadOffset(nowMs, { rules, logEnd: 100_000 }), batches, nowMs },
      wanted,
      rules,
    )
    records.release('a', rules)
  }
  assert.equal(records.endOffset, REPEATING_RECORDS_MAX + 100)
  assert.deepEqual(
    [nowMs + 499, nowMs + 500, 0].map((atMs) => records.mayAcquire(rules, atMs)),
    [false, true, true],
  )
})

for (const [where, options] of [
  ['group', { group: { ...EARLIEST, 'share.delivery.count.limit': '5' } }],
  ['broker', { group: EARLIEST, settings: { 'group.share.delivery.count.limit': '5' } }],
] as const)
  test(`with a limit that is set on the ${where}, each dropped record is an event`, async () => {
    const fixture = await ShareFixture.open(options)
    await fixture.produce({ count: 3 })
    assert.equal((await consume(fixture, { succeeds: (offset) => offset === 1 })).length, 11)
    assert.deepEqual(eventsOf(fixture), ['g record-dropped 0', 'g record-dropped 2'])
  })

test('expired locks and late acknowledgements are events, and a rejection or a failed write drops nothing', async () => {
  const fixture = await ShareFixture.open({ group: { ...EARLIEST, 'share.delivery.count.limit': '2' } })
  await fixture.produce({ count: 2 })
  const consumer = fixture.consumer('a')
  await consumer.fetch()
  assert.deepEqual((await consumer.fetch({}, [[0, 1, RELEASE]])).acquired.concat((await consumer.fetch()).acquired), [
    '0-1 x2',
  ])
  await consumer.acknowledge([0, 0, REJECT])
  fixture.states.error = 'COORDINATOR_NOT_AVAILABLE'
  assert.notEqual(await consumer.acknowledge([1, 1, RELEASE]), 'NONE')
  fixture.states.error = null
  assert.deepEqual(eventsOf(fixture), [])
  await fixture.time.run(31_000)
  assert.equal(await consumer.acknowledge([1, 1, ACCEPT]), 'INVALID_RECORD_STATE')
  assert.deepEqual(eventsOf(fixture), [
    'g locks-expired undefined',
    'g record-dropped 1',
    'g acknowledgement-rejected 1',
  ])
})
