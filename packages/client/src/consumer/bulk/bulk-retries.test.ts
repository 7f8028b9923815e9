/** Tests when a failed call ends `forEach`, and what is then reported. bulk-consumer.test.ts tests the retries. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { classicFixture, partitionsOf } from '../../testing/group-fixture.ts'
import { BulkConsumer } from './bulk-consumer.ts'
import type { BulkForEachOptions } from './bulk-consumer-options.ts'

/** A call gets the six records of each of two partitions. A warning is noted a tick later, when Node would print it. */
async function start(t: TestContext) {
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (text: string, _type: string, code: string) =>
    process.nextTick(() => warnings.push(`${code} ${text}`)),
  )
  const { time, script, client } = await classicFixture()
  script.assigned = partitionsOf(0, 1)
  const consumer = await time.until(BulkConsumer.join(client, { group: 'g', topics: ['t'], from: 'beginning' }))
  return { time, warnings, consumer }
}

const PLACES = /at offsets 0 to 5 of "t-(.)", offsets 0 to 5 of "t-(?!\1)."/.source
const fail = () => Promise.reject(new Error('no JSON'))
const deadLetters = { producer: { send: async () => {} }, topic: 'dead' }

for (const [blame, options, callCount] of [
  ['record', {}, 1],
  ['transient', {}, 1],
  ['record', { attempts: 2 }, 2],
  ['fatal', { attempts: 2 }, 1],
  ['environment', { attempts: 2, deadLetters }, 2],
] as const) {
  test(`an error with the blame "${blame}" and the options [${Object.keys(options)}] ends forEach in call ${callCount}`, async (t) => {
    const { time, warnings, consumer } = await start(t)
    const error = Object.assign(new Error('no JSON'), { blame })
    const handler = t.mock.fn(() => Promise.reject(error))
    const ended = consumer.forEach(handler, options).catch((thrown) => [thrown, `${warnings}`])
    const [thrown, printed] = (await time.until(ended, { withinMs: 20_000 }))!
    assert.deepEqual([thrown, handler.mock.callCount()], [error, callCount])
    assert.match(printed, new RegExp(`^OTTLA_HANDLER_FAILED Group "g": .* ${PLACES}, so forEach rejects: .*no JSON$`))
  })
}

test('a fatal error ends forEach even if the session may have expired', async (t) => {
  const { time, consumer } = await start(t)
  const error = Object.assign(new Error('no table'), { blame: 'fatal' })
  const handler = t.mock.fn(() => {
    time.stall(60_000)
    throw error
  })
  await time.until(assert.rejects(consumer.forEach(handler, { attempts: 2 }), error), { withinMs: 100_000 })
  assert.equal(handler.mock.callCount(), 1)
})

test('the warning about retries names the records', async (t) => {
  const { time, warnings, consumer } = await start(t)
  const ended = consumer.forEach(fail, { attempts: 4 })
  await time.until(assert.rejects(ended), { withinMs: 30_000 })
  assert.match(warnings[0]!, new RegExp(`^OTTLA_RETRYING .* failed 3 times with 12 records, ${PLACES}, .*no JSON$`))
})

test('with dead letters, one attempt is enough to find the record that fails', async (t) => {
  const { time, consumer } = await start(t)
  const send = t.mock.method(deadLetters.producer, 'send')
  const insert = (records: readonly { partition: number; offset: number }[]): void =>
    assert.ok(records.every(({ partition, offset }) => partition + offset > 0))
  void consumer.forEach(insert, { deadLetters })
  await time.run(10_000)
  assert.equal(send.mock.callCount(), 1)
})

test('an invalid option is rejected with the name of the method', async (t) => {
  const { time, consumer } = await start(t)
  const ended = consumer.forEach(() => {}, { backoff: 5 } as unknown as BulkForEachOptions)
  await time.until(assert.rejects(ended, /Invalid backoff 5 in BulkConsumer.forEach/))
})

test('after forEach has rejected, the consumer is not ready until the next call', async (t) => {
  const { time, consumer } = await start(t)
  await time.until(consumer.ready())
  assert.equal(consumer.health().isReady, true)
  await time.until(assert.rejects(consumer.forEach(fail)))
  assert.deepEqual(consumer.health(), { isLive: true, isReady: false, error: null })
  const running = consumer.forEach(() => {})
  assert.equal(consumer.health().isReady, true)
  await time.until(
    assert.rejects(
      consumer.forEach(() => {}),
      /another call of it is running/,
    ),
  )
  assert.equal(consumer.health().isReady, true)
  await time.until(Promise.all([consumer.close(), running]))
  assert.equal(consumer.health().isReady, false)
})
