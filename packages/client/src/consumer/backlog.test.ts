/** Tests that a backlog neither starves the other partitions, nor grows the buffer without bound. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runApplication } from '../testing/queue-fixture.ts'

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
    await consumer.forEach(async ({ offset }) => {
      for (let partition = 1; offset === 0 && partition < 20; partition++)
        await kafka.send('t', { partition, value: Buffer.alloc(BATCH_BYTES) })
      await (offset === 30 ? consumer.leave() : time.sleep(200))
    })
    assert.equal((await kafka.client()).metrics().recordsFetched, 61)
  }))
