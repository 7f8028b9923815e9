import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runApplication } from '../../testing/queue-fixture.ts'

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
