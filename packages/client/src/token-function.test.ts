/** Tests applications whose identity provider fails, against a real broker in simulated time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { OauthCluster } from '@ottla/broker/testing/oauth-cluster.ts'
import { AuthenticationError, BrokersUnreachableError } from './errors.ts'
import { formats } from './formats.ts'
import { Kafka, type KafkaOptions } from './kafka.ts'
import { retriableToken } from './token-function.ts'

const TOKEN_SECONDS = 20
const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
}

async function start(t: TestContext, cluster: OauthCluster, options: Partial<KafkaOptions>) {
  const { time, brokers } = cluster
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (text: string, _type: string, code: string) => warnings.push(`${code} ${text}`))
  const provider = { fail: null as (() => unknown) | null }
  const issue = () => cluster.token({ sub: 'root', exp: Math.floor(time.wallMs() / 1000) + TOKEN_SECONDS })
  const open = (host: string, token: () => unknown) =>
    new Kafka({
      brokers: 'broker1:9092',
      sasl: { mechanism: 'oauthbearer', token: token as () => string },
      ports: { clock: time, timers: time, random: seededRandom(host.length), network: brokers[0]!.network.join(host) },
      ...options,
    })
  const [own, kafka] = [open('own', issue), open('application', async () => (provider.fail ?? issue)())]
  await (await own.admin()).createTopics([{ name: 'in' }, { name: 'out' }])
  return { time, warnings, provider, own, kafka }
}

function scenario(
  name: string,
  body: (fixture: Awaited<ReturnType<typeof start>>) => Promise<void>,
  options: Partial<KafkaOptions> = {},
): void {
  test(name, async (t) => {
    await using cluster = await OauthCluster.start(SETTINGS)
    const run = async (): Promise<void> => {
      const fixture = await start(t, cluster, options)
      await body(fixture).finally(() => Promise.all([fixture.kafka.close(), fixture.own.close()]))
    }
    await cluster.time.until(run(), { withinMs: 1_000_000 })
  })
}

const FETCH_FAILED = new TypeError('fetch failed')

for (const [failure, fail] of [
  ['fetch failed', () => Promise.reject(FETCH_FAILED)],
  ['returned no token', () => undefined],
  ['not returned within 15000 ms', () => deferred().promise],
] as const) {
  scenario(`consumers, a transaction and a worker outlast an outage of the provider: ${failure}`, async (fixture) => {
    const { time, warnings, provider, own, kafka } = fixture
    const seen = new Set<string>()
    const ended: unknown[] = []
    const watch = (running: Promise<void>) => void running.catch((error) => ended.push(error))
    const member = { topics: ['in'], from: 'beginning' } as const
    const [consumer, bulk] = [
      await kafka.consumer({ ...member, group: 'a' }),
      await kafka.bulkConsumer({ ...member, group: 'b' }),
    ]
    const copies = await kafka.consumer({ ...member, group: 'c', topics: ['out'], isolation: 'read_committed' })
    const producer = await kafka.producer({ transactionalId: 'x', transactionTimeoutMs: 300_000 })
    const jobs = (of: Kafka) => of.queue('jobs', { value: formats.text })
    watch(consumer.forEach(({ value }) => void seen.add(`consumer ${value}`)))
    watch(bulk.forEach((records) => void records.map(({ value }) => seen.add(`bulk ${value}`))))
    watch(copies.forEach(({ value }) => void seen.add(`transaction ${value}`)))
    watch(jobs(kafka).work(({ value }) => seen.add(`worker ${value}`)))
    const feed = (value: string) => Promise.all([own.send('in', { value }), jobs(own).add(value)])
    await producer.transaction(async (transaction) => {
      await Promise.all([feed('1'), transaction.send('out', { value: '1' })])
      await time.sleep(5000)
      provider.fail = fail
      await time.sleep(2 * TOKEN_SECONDS * 1000)
      const sending = Promise.all([feed('2'), transaction.send('out', { value: '2' })])
      await time.sleep(40_000)
      assert.deepEqual([seen.size, consumer.health().isReady, jobs(kafka).health().isReady], [3, false, false])
      provider.fail = null
      await sending
    })
    await time.sleep(40_000)
    const all = ['bulk', 'consumer', 'transaction', 'worker'].flatMap((name) => [`${name} 1`, `${name} 2`])
    assert.deepEqual([ended, [...seen].sort()], [[], all])
    const reports = warnings.filter((text) => text.startsWith('OTTLA_TOKEN_FAILED'))
    assert.equal(reports.length, 2)
    assert.match(reports[0]!, new RegExp(`${failure}. The client (retries|waits)`))
  })
}

scenario('a function that has never worked fails at once, with its own error', async (fixture) => {
  const { time, provider, kafka, warnings } = fixture
  provider.fail = () => Promise.reject(FETCH_FAILED)
  const beganMs = time.monotonicMs()
  await assert.rejects(
    kafka.producer(),
    (error) => error instanceof BrokersUnreachableError && error.cause === FETCH_FAILED,
  )
  assert.deepEqual([time.monotonicMs() - beganMs < 1000, warnings], [true, []])
})

for (const [name, error, options] of [
  ['an AuthenticationError', new AuthenticationError('revoked'), {}],
  ['any error, if the caller has a rule of its own,', FETCH_FAILED, { retriesToken: false }],
] as const) {
  scenario(
    `${name} ends a consumer`,
    async ({ provider, kafka }) => {
      const consumer = await kafka.consumer({ group: 'g', topics: ['in'] })
      await consumer.ready()
      provider.fail = () => Promise.reject(error)
      await assert.rejects(
        consumer.forEach(() => {}),
        (thrown) => thrown === error,
      )
    },
    options,
  )
}

/** Wraps a function whose calls have these results, in order. Further calls never settle. */
function wrapped(time: FakeTime, results: (() => string | Promise<string>)[], timeoutMs = Number.POSITIVE_INFINITY) {
  const state = { calls: 0, isClosed: false, warnings: [] as string[] }
  const token = () => results[state.calls++]?.() ?? deferred<string>().promise
  const warn = (text: string): void => void state.warnings.push(text)
  return { state, token: retriableToken(token, { timers: time, timeoutMs, warn, isClosed: () => state.isClosed }) }
}

test('a failure becomes retriable only after the first token, and never if it is a refusal', async () => {
  const refusal = new AuthenticationError('revoked')
  const fail = (error: Error) => () => Promise.reject(error)
  const results = [fail(FETCH_FAILED), () => 'a', () => 'b', fail(FETCH_FAILED), () => '', fail(refusal)]
  const { state, token } = wrapped(new FakeTime(), results)
  await assert.rejects(token(), FETCH_FAILED)
  assert.deepEqual([await token(), await token()], ['a', 'b'])
  await assert.rejects(token(), { name: 'ConnectionClosedError', cause: FETCH_FAILED })
  await assert.rejects(token(), /returned no token/)
  await assert.rejects(token(), refusal)
  assert.equal(state.warnings.length, 2)
})

test('a slow function keeps working, and its first call is not repeated', async () => {
  const time = new FakeTime()
  const slow = (value: string) => () => time.sleep(40_000).then(() => value)
  const { state, token } = wrapped(time, [slow('a'), slow('b'), () => Promise.reject(new Error('busy'))])
  assert.deepEqual([await time.until(token(), { withinMs: 41_000 }), state.calls], ['a', 1])
  assert.match(`${state.warnings}`, /has not returned within 15000 ms/)
  assert.equal(await time.until(token(), { withinMs: 41_000 }), 'b')
  await time.run(100_000)
  assert.equal(state.calls, 4)
})

test('the repeats of a call that hangs end with a refusal, or with the client', async () => {
  const time = new FakeTime()
  const refusal = new AuthenticationError('revoked')
  const { state, token } = wrapped(time, [() => 'a', () => deferred<string>().promise, () => Promise.reject(refusal)])
  await token()
  await time.until(assert.rejects(token(), refusal), { withinMs: 16_000 })
  void token()
  state.isClosed = true
  await time.run(100_000)
  assert.equal(state.calls, 4)
})

test('a call that exceeds tokenTimeoutMs is reported, and only the connection repeats it', async () => {
  const time = new FakeTime()
  const { state, token } = wrapped(time, [() => 'a'], 20_000)
  await token()
  await time.until(assert.rejects(token(), { name: 'ConnectionClosedError' }), { withinMs: 21_000 })
  await time.run(100_000)
  assert.equal(state.calls, 2)
  assert.match(`${state.warnings}`, /timed out after 20000 ms/)
})
