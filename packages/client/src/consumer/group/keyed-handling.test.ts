import assert from 'node:assert/strict'
import { test } from 'node:test'
import { promiseHooks } from 'node:v8'
import { seededRandom } from '@ottla/base'
import { type Application, runApplication } from '../../testing/queue-fixture.ts'

test('a record waits for the retry of a failed record with its key, and one with another key does not', () =>
  runApplication(async ({ time, open }) => {
    const kafka = open()
    await (await kafka.admin()).createTopics([{ name: 't' }])
    await (await kafka.producer()).sendBatch(
      't',
      ['a', 'a', 'b'].map((key) => ({ key, value: 'v' })),
    )
    const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
    const begun: number[] = []
    const handle = async ({ offset }: { offset: number }): Promise<void> => {
      const isFirst = begun.push(offset) === 1
      await time.sleep(10)
      if (isFirst) throw new Error('The database is unavailable')
    }
    void consumer.forEach(handle, { concurrency: { keys: 10 }, attempts: 2 })
    while (!begun.includes(1)) await time.sleep(500)
    assert.deepEqual(begun, [0, 2, 0, 1])
  }))

test('a record that has waited for its key does not begin after a handler has blocked beyond the session', () =>
  runApplication(async ({ time, open, network }) => {
    const kafka = open()
    await (await kafka.admin()).createTopics([{ name: 't' }])
    await (await kafka.producer()).sendBatch('t', Array(2).fill({ key: 'a', value: 'v' }))
    const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
    const begun: number[] = []
    const handle = async ({ offset }: { offset: number }): Promise<void> => {
      begun.push(offset)
      await time.sleep(10)
      network.cut('process-0')
      time.stall(60_000)
    }
    void consumer.forEach(handle, { concurrency: { keys: 10 } })
    while (begun.length === 0) await time.sleep(500)
    await time.sleep(70_000)
    assert.deepEqual(begun, [0])
  }))

/** Handles 3,000 records of one batch, 20 at a time, with these keys in turn. */
async function handleMany({ open }: Application, keyCount: number, handle: (offset: number) => unknown): Promise<void> {
  const kafka = open()
  await (await kafka.admin()).createTopics([{ name: 't' }])
  const records = Array.from({ length: 3000 }, (_, index) => ({ key: `${index % keyCount}`, value: '' }))
  await (await kafka.producer()).sendBatch('t', records)
  const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
  let leftCount = records.length
  const handler = ({ offset }: { offset: number }): unknown => (--leftCount === 0 ? consumer.leave() : handle(offset))
  await consumer.forEach(handler, { concurrency: { keys: 20 } })
}

test('a record costs no promise beyond the wait for its handler', () =>
  runApplication(async (application) => {
    const done = Promise.resolve()
    let promiseCount = 0
    const counts = new Map<number, number>()
    const stop = promiseHooks.onInit(() => void promiseCount++)
    await handleMany(application, 1000, (offset) => {
      counts.set(offset, promiseCount)
      return done
    }).finally(() => stop())
    const perRecord = (counts.get(2500)! - counts.get(500)!) / 2000
    assert.ok(perRecord < 1.5, `${perRecord} promises for each record`)
  }))

for (const keyCount of [1, 7, 1000]) {
  test(`${keyCount} keys stay in order, and run as concurrently as the limit allows`, () =>
    runApplication(async (application) => {
      const random = seededRandom(`${keyCount}`)
      const handledCounts = Array<number>(keyCount).fill(0)
      let runningCount = 0
      let runningMax = 0
      await handleMany(application, keyCount, async (offset) => {
        assert.equal(handledCounts[offset % keyCount], Math.floor(offset / keyCount))
        runningMax = Math.max(runningMax, ++runningCount)
        await application.time.sleep(random.below(5))
        runningCount--
        handledCounts[offset % keyCount]!++
      })
      assert.equal(runningMax, Math.min(keyCount, 20))
    }))
}
