/** Tests what a queue does when its definition changes, and when a step after the handler fails, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { JobFailedError } from '../errors.ts'
import { formats } from '../formats.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import { type OpenTelemetryApi, Tracing } from '../tracing.ts'

const TEXT = { value: formats.text }
const PRIORITIES = { ...TEXT, priorities: true }
const MINUTE = { name: 'user-17', everyMs: 60_000 }

function scenario(name: string, run: (application: Application) => Promise<void>): void {
  test(name, () => runApplication(run))
}

async function values({ records }: Application, topic = 'mails'): Promise<string[]> {
  return (await records(topic)).map(({ value }) => String(value))
}

/** A text format whose `encode` first awaits the given function. */
function textAfter(step: (text: string) => Promise<unknown>) {
  return { ...formats.text, encode: (text: string) => step(text).then(() => Buffer.from(text)) }
}

scenario('a second call replaces a schedule, and the first handle no longer stops it', async (fixture) => {
  const queue = fixture.open().queue('mails', TEXT)
  const first = await queue.schedule('old', { ...MINUTE, everyMs: 7_000 })
  const second = await queue.schedule('new', MINUTE)
  assert.equal(first.nextMs, Infinity)
  await first.stop()
  await fixture.time.sleep(130_000)
  await second.stop()
  await fixture.time.sleep(130_000)
  assert.deepEqual(await values(fixture), ['new', 'new'])
})

scenario('of concurrent calls the last one counts, even if an earlier job takes longer to encode', async (fixture) => {
  const value = textAfter((text) => fixture.time.sleep(text === 'slow' ? 500 : 0))
  const queue = fixture.open().queue('mails', { value })
  await Promise.all(['slow', 'early', 'last'].map((job) => queue.schedule(job, MINUTE)))
  await fixture.time.sleep(70_000)
  assert.deepEqual(await values(fixture), ['last'])
})

scenario('a schedule continues if the call that would replace it fails', async (fixture) => {
  const queue = fixture.open().queue('mails', TEXT)
  await queue.schedule('old', MINUTE)
  fixture.time.jumpWall(61_000)
  await assert.rejects(queue.schedule('x'.repeat(2_000_000), MINUTE), { name: 'RecordTooLargeError' })
  await fixture.time.sleep(1_000)
  assert.deepEqual(await values(fixture), ['old'])
})

scenario('2,000 schedules of two processes start and fire in a few transactions', async (fixture) => {
  const names = Array.from({ length: 2_000 }, (_, index) => `user-${index}`)
  const queues = [fixture.open(), fixture.open()].map((kafka) => kafka.queue('mails', TEXT))
  await Promise.all(queues.flatMap((queue) => names.map((name) => queue.schedule(name, { ...MINUTE, name }))))
  await fixture.time.sleep(65_000)
  assert.deepEqual((await values(fixture)).toSorted(), names.toSorted())
  const offsets = (await fixture.records('mails.schedules')).map(({ offset }) => offset)
  // A marker lies between the claims of two transactions.
  const transactions = offsets.filter((offset, index) => offsets[index - 1] !== offset - 1).length
  assert.ok(offsets.length === 4_000 && transactions <= 8, `${offsets.length} claims in ${transactions} transactions`)
})

scenario('a job that the broker rejects does not hold back the other schedules', async (fixture) => {
  const queue = fixture.open().queue('mails', TEXT)
  const jobs = { before: 'a', large: 'x'.repeat(2_000_000), after: 'b' }
  await Promise.all(Object.entries(jobs).map(([name, job]) => queue.schedule(job, { ...MINUTE, name })))
  await fixture.time.sleep(125_000)
  assert.deepEqual((await values(fixture)).toSorted(), ['a', 'a', 'b', 'b'])
  assert.ok(fixture.failures.length > 0 && fixture.failures.every((message) => message.includes('schedule "large":')))
})

scenario('a job whose result is rejected runs once, and its caller learns why', async (fixture) => {
  const results: Record<string, unknown> = { nan: { mean: Number.NaN }, set: new Set(), large: 'x'.repeat(1_100_000) }
  const queue = fixture.open().queue('mails', { ...TEXT, result: formats.json() })
  const runs: string[] = []
  void queue.work(({ value }) => results[runs[runs.push(value) - 1]!])
  for (const job of Object.keys(results)) {
    const error = await queue.result(await queue.add(job)).catch((reason: unknown) => reason)
    assert.ok(error instanceof JobFailedError)
    assert.match(error.message, /The handler has finished, but its result was not stored: ./)
  }
  await fixture.time.sleep(60_000)
  assert.deepEqual([runs, await values(fixture, 'dlq.mails')], [Object.keys(results), Object.keys(results)])
})

for (const [rule, outageMs, closeMs, outcome] of [
  ['a result is stored after an outage', 100_000, null, 'sent'],
  ['a job is dead if its result cannot be stored for five minutes', 400_000, null, 'JobFailedError'],
  ['a closing worker waits for a result', 10_000, 1_000, 'sent'],
  ['a job is dead if its worker closes before the result is stored', 100_000, 1_000, 'JobFailedError'],
] as const) {
  scenario(`${rule}, and the handler runs once`, async (fixture) => {
    const down = Object.assign(new Error('The registry is down'), { blame: 'transient' })
    const result = textAfter(async () => (fixture.time.monotonicMs() < outageMs ? Promise.reject(down) : null))
    const [worker, caller] = [fixture.open(), fixture.open().queue('mails', { ...TEXT, result })]
    const ran = deferred<void>()
    let runs = 0
    const handler = (): string => {
      runs++
      ran.resolve()
      return 'sent'
    }
    void worker.queue('mails', { ...TEXT, result }).work(handler)
    const added = await caller.add('mail')
    await ran.promise
    void caller.work(handler)
    if (closeMs !== null) await fixture.time.sleep(closeMs).then(() => worker.close())
    assert.equal(await caller.result(added).catch(({ name }: Error) => name), outcome)
    await fixture.time.sleep(60_000)
    assert.deepEqual([runs, fixture.failures.length], [1, outcome === 'sent' ? 1 : 2])
  })
}

for (const workers of [1, 3]) {
  scenario(`high jobs are the next to start under a rate limit, with ${workers} workers`, async (fixture) => {
    const queue = fixture.open().queue('mails', PRIORITIES)
    await Promise.all(Array.from({ length: 100 }, () => queue.add('low', { priority: 'low' })))
    const started: { value: string; attempt: number; window: number }[] = []
    const options = { concurrency: 20, attempts: 1, rateLimit: { max: 2, perMs: 1_000 } }
    for (let count = 0; count < workers; count++) {
      const work = fixture.open().queue('mails', PRIORITIES)
      void work.work(({ value, attempt }) => {
        started.push({ value, attempt, window: Math.floor(fixture.time.wallMs() / 1_000) })
      }, options)
    }
    await fixture.time.sleep(10_500 - (fixture.time.wallMs() % 1_000))
    started.length = 0
    await Promise.all(Array.from({ length: 6 }, () => queue.add('high', { priority: 'high' })))
    await fixture.time.sleep(5_000)
    const order = started.map(({ value, attempt }) => `${value} ${attempt}`)
    assert.deepEqual(order, [...Array(6).fill('high 1'), ...Array(4).fill('low 1')])
    assert.equal(new Set(started.map(({ window }) => window)).size, 5)
  })
}

scenario('a worker does not save the tickets of an earlier window', async (fixture) => {
  const queue = fixture.open().queue('mails', PRIORITIES)
  const add = (count: number) => Promise.all(Array.from({ length: count }, () => queue.add('mail')))
  const windows: number[] = []
  const options = { concurrency: 10, rateLimit: { max: 4, perMs: 10_000 } }
  void queue.work(() => void windows.push(Math.floor(fixture.time.monotonicMs() / 10_000)), options)
  await add(5)
  await fixture.time.sleep(33_000)
  await add(6)
  await fixture.time.sleep(20_000)
  assert.deepEqual(windows, [0, 0, 0, 0, 1, 3, 3, 3, 3, 4, 4])
})

scenario(
  'jobs that are left behind by the removal of priorities are reported once, with the remedy',
  async (fixture) => {
    const former = fixture.open()
    const queue = former.queue('mails', PRIORITIES)
    await queue.add('later', { priority: 'low', delayMs: 200_000 })
    void queue.work(() => {})
    await fixture.time.sleep(10_000)
    const plain = fixture.open().queue('mails', TEXT)
    void plain.work(() => {})
    await fixture.time.sleep(40_000)
    assert.equal(fixture.failures.length, 0)
    await former.close()
    await fixture.time.sleep(160_000)
    assert.match(fixture.failures.join('\n'), /^Queue "mails": cannot run its high and low jobs: .*priorities: true.*$/)
    const ran = deferred<string>()
    const restored = fixture.open().queue('mails', PRIORITIES)
    void restored.work(({ value }) => ran.resolve(value))
    assert.equal(await ran.promise, 'later')
  },
)

scenario('a worker without the option result reports once that a caller may be waiting', async (fixture) => {
  const queue = fixture.open().queue('mails', { ...TEXT, result: formats.text })
  await Promise.all([queue.add('a'), queue.add('b')])
  const [worker, runs] = [fixture.open().queue('mails', TEXT), [] as string[]]
  void worker.work(({ value }) => void runs.push(value))
  await fixture.time.sleep(10_000)
  assert.deepEqual(runs, ['a', 'b'])
  assert.match(fixture.failures.join('\n'), /^Queue "mails": cannot store the result of a job: .*"result".*$/)
})

scenario('each process remembers ids for its own window, also those of earlier deployments', async (fixture) => {
  const add = (idWindowMs: number) => {
    const queue = fixture.open().queue('mails', { ...TEXT, idWindowMs })
    return queue.add(String(idWindowMs), { id: 'a' })
  }
  await add(10_000)
  await fixture.time.sleep(20_000)
  assert.deepEqual([(await add(3_600_000)).isDuplicate, (await add(15_000)).isDuplicate], [true, false])
  await assert.rejects(add(48 * 3_600_000), /raise the retention.ms of the topic "mails.ids"/)
})

scenario('a job keeps its used attempts and its backoff when a deployment lowers both', async (fixture) => {
  const attempts: string[] = []
  const handler = ({ attempt }: { attempt: number }): never => {
    attempts.push(`${attempt} in minute ${Math.floor(fixture.time.monotonicMs() / 60_000)}`)
    throw new Error('No')
  }
  const former = fixture.open()
  await former.queue('mails', TEXT).add('mail')
  void former.queue('mails', TEXT).work(handler, { attempts: 8, backoff: { firstMs: 90_000, maxMs: 90_000 } })
  await fixture.time.sleep(10_000)
  await former.close()
  const queue = fixture.open().queue('mails', TEXT)
  void queue.work(handler, { attempts: 1, backoff: { firstMs: 1, maxMs: 1 } })
  await fixture.time.sleep(180_000)
  assert.deepEqual([attempts, await values(fixture, 'dlq.mails')], [['1 in minute 0', '2 in minute 1'], ['mail']])
})

scenario('each added job gets one send span, also outside of a span', async (fixture) => {
  const spans: string[] = []
  let active: string | null = null
  const span = { setAttributes() {}, recordException() {}, setStatus() {}, end() {} }
  const api: OpenTelemetryApi<string | null> = {
    trace: {
      getTracer: () => ({
        startActiveSpan: (name, _options, _parent, act) => {
          active = `span ${spans.push(name)}`
          try {
            return act(span)
          } finally {
            active = null
          }
        },
      }),
    },
    context: { active: () => active },
    propagation: {
      inject: (context, carrier) => void (context !== null && Object.assign(carrier, { traceparent: context })),
      extract: (_context, carrier) => carrier['traceparent'] ?? null,
      fields: () => ['traceparent'],
    },
    SpanKind: { PRODUCER: 3, CONSUMER: 4 },
    SpanStatusCode: { ERROR: 2 },
  }
  const queue = fixture.open({ tracing: new Tracing(api) as Tracing }).queue('mails', TEXT)
  await queue.add('plain')
  await queue.add('identified', { id: 'a' })
  const parents = (await fixture.records('mails')).map(({ headers }) =>
    headers.find(({ key }) => key === 'traceparent'),
  )
  assert.deepEqual(spans, ['send mails', 'send mails'])
  assert.deepEqual(
    parents.map((header) => String(header?.value)),
    ['span 1', 'span 2'],
  )
})
