/** Tests when a failure ends `forEach`, and what is then reported. consumer/retries.test.ts tests the retries. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { classicFixture, partitionsOf } from '../../testing/group-fixture.ts'
import type { RetryOptions } from './retries.ts'

/** The member has one partition. A warning is noted a tick later, when Node would print it. */
async function start(t: TestContext) {
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (text: string, _type: string, code: string) =>
    process.nextTick(() => warnings.push(`${code} ${text}`)),
  )
  const { time, script, join } = await classicFixture()
  script.assigned = partitionsOf(0)
  return { time, warnings, consumer: await join({}) }
}

const fail = () => Promise.reject(new Error('no JSON'))
const producer = { send: async () => {} }

for (const [blame, options, callCount] of [
  ['record', {}, 1],
  ['transient', {}, 1],
  ['record', { attempts: 2 }, 2],
  ['fatal', { attempts: 2 }, 1],
  ['environment', { attempts: 2, deadLetters: { producer, topic: 'dead' } }, 2],
] as const) {
  test(`an error with the blame "${blame}" and the options [${Object.keys(options)}] ends forEach in call ${callCount}`, async (t) => {
    const { time, warnings, consumer } = await start(t)
    const error = Object.assign(new Error('no JSON'), { blame })
    const handler = t.mock.fn(() => Promise.reject(error))
    const ended = consumer.forEach(handler, options).catch((thrown) => [thrown, ...warnings])
    assert.deepEqual(await time.until(ended, { withinMs: 10_000 }), [
      error,
      'OTTLA_HANDLER_FAILED Group "g": the handler has failed at offset 0 of "t-0", so forEach rejects: no JSON',
    ])
    assert.equal(handler.mock.callCount(), callCount)
  })
}

test('a failure is reported once a minute for each place, and a batch by its first and last offsets', async (t) => {
  const { time, warnings, consumer } = await start(t)
  for (const [method, waitMs, jumpMs] of [
    ['forEach', 0, 60_000],
    ['forEach', 0, 0],
    ['forEachBatch', 60_000, 0],
    ['forEach', 0, 0],
  ] as const) {
    await time.until(assert.rejects(consumer[method](fail)))
    time.jumpWall(jumpMs)
    await time.run(waitMs)
  }
  assert.deepEqual(
    warnings.map((text) => /at (.*) of "t-0"/.exec(text)![1]),
    ['offset 0', 'offsets 0 to 2', 'offset 0'],
  )
})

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

test('the warning about retries names the record', async (t) => {
  const { time, warnings, consumer } = await start(t)
  const ended = consumer.forEach(fail, { attempts: 4 })
  await time.until(assert.rejects(ended), { withinMs: 20_000 })
  assert.match(warnings[0]!, /^OTTLA_RETRYING .* failed 3 times at offset 0 of "t-0", .*no JSON$/)
})

test('a record becomes a dead letter after one attempt, in a topic that a string or a function names', async (t) => {
  for (const topic of ['dead', () => 'dead']) {
    const { time, client, join } = await classicFixture()
    const consumer = await join({})
    const send = t.mock.fn(async (_topic: string) => {})
    t.mock.method(client.events, 'warn', () => {})
    const deadLetters = { producer: { send }, topic }
    void consumer.forEach(async ({ partition, offset }) => assert.ok(partition + offset > 0), { deadLetters })
    await time.run(100)
    assert.deepEqual(
      send.mock.calls.map((call) => call.arguments[0]),
      ['dead'],
    )
  }
})

test('invalid options are rejected with their names', async (t) => {
  const { time, consumer } = await start(t)
  const unusable = [{ topic: 'dead' }, { producer }, { producer, topic: '' }, { producer: {}, topic: 'dead' }]
  for (const [options, message] of [
    ...unusable.map((deadLetters) => [{ deadLetters }, /^Invalid deadLetters of forEach/] as const),
    [{ backoff: 5 }, /^Invalid backoff 5 in forEach/],
    [{ attempts: 0 }, /^Invalid attempts 0/],
  ] as const)
    await time.until(assert.rejects(consumer.forEach(fail, options as RetryOptions), { message }))
})
