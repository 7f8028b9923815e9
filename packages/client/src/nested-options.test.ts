/** Tests incomplete nested options, and what a failed call reports, against a real broker in simulated time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { formats } from './formats.ts'
import { completeBackoff } from './nested-options.ts'
import { PRODUCER_LIMITS } from './producer/producer-options.ts'
import { SchemaRegistry } from './registry/schema-registry.ts'
import { Intercepts } from './testing/intercepts.ts'
import { type Application, runApplication } from './testing/queue-fixture.ts'

const DEFAULTS = { firstMs: 100, maxMs: 1000 }

for (const [given, firstMs, maxMs, ignored] of [
  [undefined, 100, 1000, []],
  [null, 100, 1000, []],
  [{ firstMs: 0, maxMs: 0 }, 0, 0, []],
  [{ firstMs: '5', maxMs: '50' }, 5, 50, []],
  [{ firstMs: 5, maxMs: Number.POSITIVE_INFINITY }, 5, 2 ** 30 - 1, []],
  [{ firstMs: 5 }, 5, 1000, ['maxMs']],
  [{ firstMs: 2000 }, 2000, 2000, ['maxMs']],
  [{ maxMs: 500 }, 100, 500, ['firstMs']],
  [{ firstMs: Number.NaN, maxMs: null }, 100, 1000, ['firstMs', 'maxMs']],
  [{ firstMs: -1, maxMs: '' }, 100, 1000, ['firstMs', 'maxMs']],
  [{ firstMs: '2s', maxMs: true }, 100, 1000, ['firstMs', 'maxMs']],
  [2000, 100, 1000, ['backoff']],
] as const) {
  test(`the backoff ${JSON.stringify(given)} goes from ${firstMs} to ${maxMs} ms`, () => {
    const names: string[] = []
    const client = { events: { ignoredOption: (key: string) => void names.push(key.split(' ').at(-1)!) } }
    assert.deepEqual(completeBackoff(client, { of: 'forEach', given, defaults: DEFAULTS }), { firstMs, maxMs })
    assert.deepEqual(names, ignored)
  })
}

/** The topics `a` and `b` each have the values 0 to 2 in their second partition. */
async function filled(t: TestContext, { open }: Application) {
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (text: string, _type: string, code: string) => warnings.push(`${code} ${text}`))
  const kafka = open()
  await (await kafka.admin()).createTopics(['a', 'b'].map((name) => ({ name, partitions: 2 })))
  const producer = await kafka.producer()
  const records = [...'012'].map((value) => ({ partition: 1, value }))
  for (const topic of ['a', 'b']) await producer.sendBatch(topic, records)
  return { kafka, warnings, member: { group: 'g', topics: ['a', 'b'], from: 'beginning' } as const }
}

for (const kind of ['consumer', 'bulkConsumer'] as const) {
  test(`${kind}: with half a backoff, a short outage makes no dead letter`, (t) =>
    runApplication(async (application) => {
      const { time } = application
      const { kafka, warnings, member } = await filled(t, application)
      const consumer = await kafka[kind](member)
      const counts = { stored: 0, dead: 0 }
      let upAtMs: number | undefined
      const insert = (records: unknown): void => {
        upAtMs ??= time.monotonicMs() + 1000
        assert.ok(time.monotonicMs() >= upAtMs)
        counts.stored += [records].flat().length
      }
      const deadLetters = { producer: { send: async () => counts.dead++ }, topic: 'dead' }
      void consumer.forEach(insert, { attempts: 2, backoff: { firstMs: 2000 } as never, deadLetters })
      await time.sleep(10_000)
      assert.deepEqual(counts, { stored: 6, dead: 0 })
      assert.match(`${warnings}`, /^OTTLA_IGNORED_OPTION "backoff" .* "maxMs": .* is undefined, .* default of 60000/)
    }))

  test(`${kind}: unusable deadLetters are reported at the start, and do not hide the handler's error`, (t) =>
    runApplication(async (application) => {
      const { kafka, warnings, member } = await filled(t, application)
      const forms = ['dead', { topic: 'dead' }, { producer: kafka }, { producer: kafka, topic: '' }]
      for (const deadLetters of [...forms, { producer: kafka.producer(), topic: 'dead' }]) {
        await using own = application.open()
        const consumer = await own[kind](member)
        const error = new Error('no JSON')
        warnings.length = 0
        const ended = consumer.forEach(async () => await Promise.reject(error), { deadLetters: deadLetters as never })
        assert.match(`${warnings}`, /ignores the option "deadLetters": write/)
        await assert.rejects(ended, (thrown) => thrown === error)
      }
    }))
}

for (const [kind, method, place] of [
  ['consumer', 'forEach', 'offset 0 of "[ab]-1"'],
  ['consumer', 'forEachBatch', 'offsets 0 to 2 of "[ab]-1"'],
  ['bulkConsumer', 'forEach', 'offsets 0 to 2 of "[ab]-1", offsets 0 to 2 of "[ab]-1"'],
] as const) {
  for (const attempts of [1, 4]) {
    test(`${kind}.${method} with ${attempts} attempts names the failed offsets, and leaves the error as it is`, (t) =>
      runApplication(async (application) => {
        const { kafka, warnings, member } = await filled(t, application)
        const consumer = (await kafka[kind](member)) as Awaited<ReturnType<typeof kafka.consumer>>
        const error = Object.freeze(new Error('no JSON'))
        await assert.rejects(
          consumer[method](() => Promise.reject(error), { attempts }),
          (thrown) => thrown === error,
        )
        const codes = attempts === 1 ? ['HANDLER_FAILED'] : ['RETRYING', 'HANDLER_FAILED']
        assert.equal(warnings.length, codes.length)
        for (const [index, code] of codes.entries())
          assert.match(warnings[index]!, new RegExp(`^OTTLA_${code} Group "g": .* at ${place}, .*: no JSON$`))
      }))
  }
}

test('the client completes its own backoff, and an invalid commit interval is the default', (t) =>
  runApplication(async (application) => {
    const { warnings, member } = await filled(t, application)
    const kafka = application.open({ backoff: { maxMs: 500 } as never })
    assert.deepEqual((await kafka.client()).backoff, { firstMs: 100, maxMs: 500 })
    let commits = 0
    new Intercepts(t).on(OffsetCommit, (_request, send) => {
      commits++
      return send()
    })
    const consumer = await kafka.consumer({ ...member, autoCommit: { everyMs: Number.NaN } })
    void consumer.forEach(async () => await application.time.sleep(500))
    await application.time.sleep(4000)
    assert.equal(commits, 0)
    await application.time.sleep(2000)
    assert.equal(commits, 1)
    assert.match(warnings.join('\n'), /"firstMs".*\n.*"everyMs": .* is NaN, so the default of 5000/)
  }))

test("a producer's limit that is not a number is the default, and a number in a string still works", (t) =>
  runApplication(async (application) => {
    const { open, time } = application
    const { warnings } = await filled(t, application)
    for (const name of PRODUCER_LIMITS) {
      for (const given of [Number.NaN, '1 MB', '']) {
        warnings.length = 0
        await open({ producer: { [name]: given } }).send('a', { value: 'v' }, { timeoutMs: 1000 })
        assert.match(`${warnings}`, new RegExp(`^OTTLA_IGNORED_OPTION Producer ignores the option "${name}"`))
      }
    }
    warnings.length = 0
    const beganMs = time.monotonicMs()
    await open({ producer: { lingerMs: '500' as never } }).send('a', { value: 'v' })
    assert.deepEqual([warnings, Math.floor((time.monotonicMs() - beganMs) / 500)], [[], 1])
  }))

test('a queue adds a job with an id although deliveryTimeoutMs is not a number', (t) =>
  runApplication(async ({ open, stallBroker }) => {
    t.mock.method(process, 'emitWarning', () => {})
    const queue = open({ producer: { deliveryTimeoutMs: Number.NaN } }).queue('jobs', { value: formats.text })
    await queue.add('v', { id: 'one' })
    await Promise.all([stallBroker(1000), assert.doesNotReject(queue.add('v', { id: 'two' }))])
  }))

for (const [given, timeoutMs] of [
  [Number.NaN, 30_000],
  ['10000', 10_000],
] as const) {
  test(`a registry with the timeoutMs ${given} retries for ${timeoutMs} ms`, async (t) => {
    t.mock.method(process, 'emitWarning', () => {})
    const time = new FakeTime()
    await time.run(1)
    const ports = {
      clock: time,
      timers: time,
      random: seededRandom(1),
      request: () => Promise.reject(new Error('down')),
    }
    const registry = new SchemaRegistry({ url: 'http://registry:8081', timeoutMs: given as number, ports })
    const beganMs = time.monotonicMs()
    const decode = async () =>
      await registry.avro().decode(Buffer.from([0, 0, 0, 0, 1, 0]), { topic: 'a', part: 'value', headers: [] })
    await time.until(assert.rejects(decode, /down/), { withinMs: timeoutMs })
    assert.ok(time.monotonicMs() - beganMs > timeoutMs - 6000)
  })
}
