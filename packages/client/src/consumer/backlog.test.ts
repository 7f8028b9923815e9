/** Tests that a backlog neither starves the other partitions, nor grows the buffer without bound. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runApplication } from '../testing/queue-fixture.ts'
import type { ConsumerRecord, FetchedBatch } from './fetched-batch.ts'
import type { GroupConsumer } from './group-consumer.ts'

const BATCH_BYTES = 100_000
const LIMITS = { bufferBytesMax: 1_000_000, fetchBytesMax: 3_000_000 }
const GROUP = { group: 'g', topics: ['t'], from: 'beginning' } as const

for (const [what, limits] of [
  ['fits into', {}],
  ['overfills', LIMITS],
] as const) {
  test(`a record waits for at most two visits to a backlog that ${what} the buffer`, () =>
    runApplication(async ({ open, time }) => {
      const kafka = open()
      await (await kafka.admin()).createTopics([{ name: 't', partitions: 2 }])
      for (let count = 0; count < 60; count++) await kafka.send('t', { partition: 0, value: Buffer.alloc(BATCH_BYTES) })
      const consumer = await kafka.consumer({ ...GROUP, ...limits })
      const waits: number[] = []
      let handled = 0
      await consumer.forEach(async ({ partition, value }) => {
        if (partition === 1) waits.push(handled - Number(value))
        else if (++handled % 10 === 1) await kafka.send('t', { partition: 1, value: `${handled}` })
        await (waits.length === 6 ? consumer.leave() : time.sleep(200))
      })
      assert.ok(Math.max(...waits) <= 6, `${waits}`)
    }))
}

test('the probes of many partitions with a backlog do not add up', () =>
  runApplication(async ({ open, time }) => {
    const kafka = open()
    await (await kafka.admin()).createTopics([{ name: 't', partitions: 20 }])
    for (let count = 0; count < 60; count++) await kafka.send('t', { partition: 0, value: Buffer.alloc(1000) })
    const consumer = await kafka.consumer({ ...GROUP, bufferBytesMax: 10_000 })
    const client = await kafka.client()
    let handled = 0
    let aheadMax = 0
    await consumer.forEach(async ({ partition, offset }) => {
      for (let other = 1; partition === 0 && offset === 0 && other < 20; other++)
        await kafka.send('t', { partition: other, value: Buffer.alloc(BATCH_BYTES) })
      if (partition > 0) handled++
      aheadMax = Math.max(aheadMax, client.metrics().recordsFetched - 60 - handled)
      await (offset === 30 ? consumer.leave() : time.sleep(200))
    })
    assert.ok(handled > 1 && aheadMax <= 1, `${handled} handled, ${aheadMax} ahead`)
  }))

type Handle = (item: ConsumerRecord | FetchedBatch) => Promise<void>
const WAYS: Record<string, (consumer: GroupConsumer, handle: Handle) => Promise<void>> = {
  forEach: (consumer, handle) => consumer.forEach(handle),
  'forEach with too few workers': (consumer, handle) => consumer.forEach(handle, { concurrency: 2 }),
  'forEach with keys': (consumer, handle) => consumer.forEach(handle, { concurrency: { keys: 4 } }),
  forEachBatch: (consumer, handle) => consumer.forEachBatch(handle),
  async records(consumer, handle) {
    for await (const record of consumer.records()) await handle(record)
  },
  async batches(consumer, handle) {
    for await (const batch of consumer.batches()) await handle(batch)
  },
}

for (const [way, read] of Object.entries(WAYS)) {
  for (const [what, size, limits] of [
    ['one batch', 300, {}],
    ['batches that overfill the buffer', 150, { bufferBytesMax: 1000 }],
    ['batches of one', 1, {}],
  ] as const) {
    test(`${way}: two hot partitions with ${what} delay a quiet one briefly, and stay in order`, () =>
      runApplication(async ({ open, time }) => {
        const kafka = open()
        const admin = await kafka.admin()
        await admin.createTopics([{ name: 't', partitions: 3 }])
        const producer = await kafka.producer()
        for (let sent = 0; sent < 300; sent += size)
          await producer.sendBatch(
            't',
            [0, 1].flatMap((partition) => Array(size).fill({ partition, key: 'hot', value: 'v' })),
          )
        const consumer = await kafka.consumer({ ...GROUP, ...limits, batchRecordsMax: 2 })
        const seen: number[][] = [[], [], []]
        let waitedMs = Number.POSITIVE_INFINITY
        const reading = read(consumer, async (item) => {
          for (const { partition, offset, value } of 'records' in item ? item.records() : [item]) {
            if (partition === 2) waitedMs = time.monotonicMs() - Number(value)
            else if (partition === 0 && offset === 20)
              await kafka.send('t', { partition: 2, value: `${time.monotonicMs()}` })
            await time.sleep(50)
            seen[partition]!.push(offset)
          }
        })
        await time.sleep(45_000)
        await Promise.all([consumer.leave(), reading])
        assert.ok(waitedMs <= (way.endsWith('keys') ? 4_000 : 1_000), `${waitedMs}`)
        const all = [...Array(300).keys()]
        assert.deepEqual(seen, [all, all, [0]])
        assert.deepEqual((await admin.listGroupOffsets('g')).map(({ offset }) => offset).sort(), [1, 300, 300])
      }))
  }
}
