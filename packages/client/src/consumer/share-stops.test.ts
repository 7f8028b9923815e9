/** Tests what stops and exhausted deliveries do to the records of share consumers and queue workers. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { aborted, deferred } from '@ottla/base'
import { UnrecoverableError } from '../errors.ts'
import { formats } from '../formats.ts'
import type { Kafka } from '../kafka.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { ShareRecord } from './share/share-record.ts'
import type { ShareConsumer } from './share-consumer.ts'

const JOINING = { group: 'g', topics: ['t'] }
const LIMIT = { 'share.delivery.count.limit': '2' }
const WITH_DEAD_LETTERS = { ...LIMIT, 'errors.deadletterqueue.topic.name': 'dlq.t' }
const TEXT = { value: formats.text }

/** Stores the records `a` and `b` for a group. */
async function setUp({ open }: Application, groupSettings: Record<string, string> = {}): Promise<void> {
  const kafka = open()
  const admin = await kafka.admin()
  await admin.createTopics([
    { name: 't' },
    { name: 'dlq.t', configs: { 'errors.deadletterqueue.group.enable': 'true' } },
  ])
  const settings = { 'share.auto.offset.reset': 'earliest', ...groupSettings }
  const changes = Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  await admin.incrementalAlterConfigs([{ resource: { type: 'group', name: 'g' }, changes }])
  for (const value of ['a', 'b']) await kafka.send('t', { value })
}

/** Returns what a new member receives, as values with their delivery counts. */
async function rest({ open, time }: Application): Promise<string[]> {
  await using kafka = open()
  const received: string[] = []
  const consumer = await kafka.shareConsumer(JOINING)
  void consumer.forEach(({ value, deliveryCount }) => void received.push(`${value}${deliveryCount}`))
  await time.sleep(40_000)
  return received.toSorted()
}

function warningsOf(t: TestContext): string[] {
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (message: string, _: string, code: string) =>
    warnings.push(`${code} ${message}`),
  )
  return warnings
}

/** Each way calls `fail` for a record, and does not accept it. */
const FAILURES: Record<string, (consumer: ShareConsumer, fail: (record: ShareRecord) => void) => Promise<void>> = {
  'a handler that throws': (consumer, fail) => consumer.forEach(async (record) => assert.fail(`${fail(record)}`)),
  'a handler that releases': (consumer, fail) => consumer.forEach((record) => void [fail(record), record.release()]),
  async 'a loop that releases'(consumer, fail) {
    for await (const record of consumer.records()) void [fail(record), record.release()]
  },
  async 'a loop that lets the locks expire'(consumer, fail) {
    for await (const record of consumer.records()) fail(record)
  },
}

for (const [way, read] of Object.entries(FAILURES)) {
  test(`without a dead-letter topic, ${way} drops no record, and does not spin`, (t) =>
    runApplication(async (application) => {
      const warnings = warningsOf(t)
      await setUp(application)
      const kafka = application.open()
      const counts: number[] = []
      void read(await kafka.shareConsumer(JOINING), ({ deliveryCount }) => counts.push(deliveryCount))
      await application.time.sleep(200_000)
      await kafka.close()
      const [least, most] = way.endsWith('expire') ? [12, 16] : [40, 60]
      assert.ok(least <= counts.length && counts.length <= most, `${counts.length} calls`)
      assert.equal(Math.max(...counts), 5)
      assert.match(`${await rest(application)}`, /^a\d,b\d$/)
      if (!way.endsWith('expire'))
        assert.match(warnings[0]!, /^OTTLA_RETRYING Group "g": offset \d of "t-0".*reject\(\)/)
    }))

  test(`with a limit that is set, ${way} drops the records at that limit`, () =>
    runApplication(async (application) => {
      await setUp(application, LIMIT)
      let calls = 0
      void read(await application.open().shareConsumer(JOINING), () => calls++)
      await application.time.sleep(100_000)
      assert.equal(calls, 4)
    }))

  test(`with a dead-letter topic, ${way} makes dead letters at the delivery limit`, (t) =>
    runApplication(async (application) => {
      const warnings = warningsOf(t)
      await setUp(application, WITH_DEAD_LETTERS)
      let calls = 0
      void read(await application.open().shareConsumer(JOINING), () => calls++)
      await application.time.sleep(way.endsWith('expire') ? 70_000 : 1_200)
      assert.deepEqual([calls, (await application.records('dlq.t')).length, warnings], [4, 2, []])
    }))
}

test('without a dead-letter topic, members that die drop no record, and reject() does', () =>
  runApplication(async (application) => {
    await setUp(application)
    for (let crashes = 0; crashes < 8; crashes++) {
      const kafka = application.open()
      const records = (await kafka.shareConsumer(JOINING)).records()
      await records.next()
      await (await kafka.client())[Symbol.asyncDispose]()
      await application.time.sleep(8_000)
    }
    await using kafka = application.open()
    for await (const record of (await kafka.shareConsumer(JOINING)).records()) {
      assert.equal(`${record.value}${record.deliveryCount}`, 'a5')
      record.reject()
      break
    }
    await kafka.close()
    assert.deepEqual(await rest(application), ['b1'])
  }))

test('the record at which a loop throws comes again, also after a commit', () =>
  runApplication(async (application) => {
    await setUp(application)
    const consumer = await application.open().shareConsumer(JOINING)
    await assert.rejects(async () => {
      for await (const _ of consumer.records()) throw new Error('No')
    }, /No/)
    await consumer.commit()
    await consumer.close()
    assert.deepEqual(await rest(application), ['a2', 'b1'])
  }))

test('the record at which a loop throws comes again before its lock expires', (t) =>
  runApplication(async (application) => {
    await setUp(application)
    const consumer = await application.open().shareConsumer(JOINING)
    await assert.rejects(async () => {
      for await (const _ of consumer.records()) throw new Error('No')
    }, /No/)
    const thrownMs = application.time.monotonicMs()
    for await (const record of consumer.records()) {
      record.accept()
      if (`${record.value}` === 'a') break
    }
    const waitedMs = application.time.monotonicMs() - thrownMs
    t.todo('A record stays locked if the loop of a share consumer throws')
    assert.ok(waitedMs < 10_000, `${waitedMs} ms`)
  }))

test('the record that a loop has when the consumer closes uses no delivery', () =>
  runApplication(async (application) => {
    await setUp(application)
    const consumer = await application.open().shareConsumer(JOINING)
    for await (const _ of consumer.records()) await consumer.close()
    assert.deepEqual(await rest(application), ['a1', 'b1'])
  }))

test('a handler that awaits close finishes its record, and forEach ends after the consumer has left', () =>
  runApplication(async (application) => {
    await setUp(application)
    const kafka = application.open()
    const consumer = await kafka.shareConsumer(JOINING)
    const startMs = application.time.monotonicMs()
    await consumer.forEach(async () => await consumer.close())
    assert.ok(application.time.monotonicMs() - startMs < 2_000)
    assert.equal((await kafka.client()).parts.size, 0)
    await assert.rejects(
      consumer.forEach(() => {}),
      { name: 'DisposedError' },
    )
    assert.deepEqual(await rest(application), ['b1'])
  }))

interface Reader {
  setUp(application: Application): Promise<unknown>
  read(
    kafka: Kafka,
    handler: (value: string, signal: AbortSignal) => unknown,
    options?: { drainTimeoutMs?: number; signal?: AbortSignal },
  ): Promise<void>
  rest(application: Application): Promise<string[]>
}

const READERS: Record<string, Reader> = {
  'a share consumer': {
    setUp: (application) => setUp(application, WITH_DEAD_LETTERS),
    async read(kafka, handler, { signal, ...options } = {}) {
      const consumer = await kafka.shareConsumer({ ...JOINING, ...options })
      await consumer.forEach(async ({ value, signal }) => await handler(`${value}`, signal), {
        concurrency: 2,
        ...(signal && { signal }),
      })
    },
    rest,
  },
  'a worker': {
    setUp: ({ open }) => Promise.all(['a', 'b'].map((value) => open().queue('t', TEXT).add(value))),
    read: (kafka, handler, options) =>
      kafka
        .queue('t', TEXT)
        .work(({ value, signal }) => handler(value, signal), { concurrency: 2, attempts: 1, ...options }),
    async rest({ open, time }) {
      const received: string[] = []
      void open()
        .queue('t', TEXT)
        .work(({ value, attempt }) => void received.push(`${value}${attempt}`))
      await time.sleep(40_000)
      return received.toSorted()
    },
  },
}

for (const [name, reader] of Object.entries(READERS)) {
  const DEADLINES = [
    [{}, {}, 20_000],
    [{ drainTimeoutMs: 3_000 }, {}, 3_000],
    [{ drainTimeoutMs: 3_000 }, { timeoutMs: 50_000 }, 50_000],
  ] as const
  for (const [options, limits, deadlineMs] of DEADLINES) {
    test(`${name} finishes what it can within a deadline of ${deadlineMs} ms, and aborts the rest`, (t) =>
      runApplication(async (application) => {
        const { time } = application
        const warnings = warningsOf(t)
        await reader.setUp(application)
        const kafka = application.open()
        const signals: Record<string, AbortSignal> = {}
        const handler = (value: string, signal: AbortSignal) => {
          signals[value] = signal
          return value === 'a' ? time.sleep(2_000 + deadlineMs - 500, { signal }) : deferred().promise
        }
        const reading = reader.read(kafka, handler, options)
        while (Object.keys(signals).length < 2) await time.sleep(10)
        await time.sleep(2_000)
        const closeMs = time.monotonicMs()
        const closing = kafka.close(limits)
        await aborted(signals['b']!)
        assert.equal(time.monotonicMs() - closeMs, deadlineMs)
        await Promise.all([closing, reading])
        assert.deepEqual([signals['a']!.aborted, await reader.rest(application)], [false, ['b1']])
        assert.match(`${warnings}`, /^OTTLA_UNFINISHED_CALL/)
      }))
  }

  test(`${name} with an infinite drainTimeoutMs waits for its handlers, which can use the client`, (t) =>
    runApplication(async (application) => {
      const warnings = warningsOf(t)
      await reader.setUp(application)
      const kafka = application.open()
      const handler = async (value: string): Promise<void> => {
        await application.time.sleep(2_000)
        void kafka.close()
        await application.time.sleep(100_000)
        await kafka.send('dlq.t', { value })
      }
      await reader.read(kafka, handler, { drainTimeoutMs: Number.POSITIVE_INFINITY })
      assert.deepEqual(
        [await reader.rest(application), (await application.records('dlq.t')).length, warnings],
        [[], 2, []],
      )
    }))

  for (const by of ['close', 'signal']) {
    test(`${name} counts no failure during a stop by ${by}`, () =>
      runApplication(async (application) => {
        await reader.setUp(application)
        for (let stops = 0; stops < 3; stops++) {
          const [kafka, stop] = [application.open(), new AbortController()]
          const handler = async (value: string): Promise<void> => {
            await application.time.sleep(2_000)
            if (by === 'close') void kafka.close()
            else stop.abort()
            throw value === 'a' ? new Error('The pool is closed') : new UnrecoverableError('The pool is closed')
          }
          await reader
            .read(kafka, handler, { signal: stop.signal })
            .catch((error) => assert.equal(error, stop.signal.reason))
          await kafka.close()
        }
        assert.deepEqual([await reader.rest(application), await application.records('dlq.t')], [['a1', 'b1'], []])
      }))
  }
}
