/**
 * Tests ids, schedules, results, priorities, pauses, rate limits, retries and stopping. The `queues` scenario tests
 * them under faults.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { aborted, deferred } from '@ottla/base'
import { type ClientEvent, formats } from '@ottla/client'
import { JobFailedError, UnrecoverableError } from '@ottla/client/errors'
import { Kafka } from '@ottla/client/kafka'
import type { ActiveJob, QueueOptions } from '@ottla/client/queue'
import { TestCluster } from '@ottla/testing'
import { waitUntil } from '../support/wait-until.ts'

const HOUR_MS = 3_600_000
const NO_BACKOFF = { firstMs: 1, maxMs: 1 }
const WITH_RESULTS = { result: formats.json() }

async function startFixture(definition: Partial<QueueOptions<string, string>> = {}, brokers = 1) {
  const stack = new AsyncDisposableStack()
  const cluster = stack.use(await TestCluster.start({ brokers }))
  const events: ClientEvent[] = []
  /** Stands for another process. */
  const open = () => {
    const kafka = stack.use(new Kafka({ brokers: cluster.bootstrap, onEvent: (event) => events.push(event) }))
    return { kafka, queue: kafka.queue('mails', { value: formats.text, ...definition }) }
  }
  const values = async (topic = 'mails') => (await cluster.records(topic)).map(({ value }) => String(value))
  return { cluster, events, open, values, ...open(), [Symbol.asyncDispose]: () => stack.disposeAsync() }
}

const until = (condition: () => boolean | Promise<boolean>) => waitUntil(String(condition), condition)

describe('a job queue', { concurrency: 4 }, () => {
  test('adds one job for each id, from any number of processes', async () => {
    await using fixture = await startFixture()
    const ids = ['a', 'b', 'a', 'c']
    const queues = [fixture.queue, fixture.open().queue, fixture.open().queue]
    const added = await Promise.all(queues.flatMap((queue) => ids.map((id) => queue.add(id, { id }))))
    assert.equal(added.filter(({ isDuplicate }) => !isDuplicate).length, 3)
    assert.equal((await fixture.open().queue.add('late', { id: 'b' })).isDuplicate, true)
    assert.deepEqual((await fixture.values()).toSorted(), ['a', 'b', 'c'])
  })

  test('forgets an id after its window, and rejects only the job that the broker refuses', async () => {
    await using fixture = await startFixture({ idWindowMs: 200 })
    await fixture.queue.add('first', { id: 'a' })
    await until(async () => !(await fixture.queue.add('second', { id: 'a' })).isDuplicate)
    const [large, small] = await Promise.allSettled([
      fixture.queue.add('x'.repeat(2_000_000), { id: 'large' }),
      fixture.queue.add('third', { id: 'small' }),
    ])
    assert.deepEqual([large.status, small.status], ['rejected', 'fulfilled'])
    assert.deepEqual(await fixture.values(), ['first', 'second', 'third'])
  })

  test('adds one job for each slot of a schedule, and makes up for slots while no process ran', async () => {
    await using fixture = await startFixture()
    const start = () => fixture.open().queue.schedule('tick', { name: 'ticks', everyMs: 100 })
    const schedules = await Promise.all([start(), start(), start()])
    const slots: number[] = []
    void fixture.queue.work(({ slotMs }) => void slots.push(slotMs!))
    await until(() => slots.length >= 3)
    await Promise.all(schedules.map((schedule) => schedule.stop()))
    const restartMs = Date.now() + 400
    await until(() => Date.now() > restartMs)
    await start()
    await until(() => slots.at(-1)! > restartMs)
    const sorted = slots.toSorted()
    assert.deepEqual(
      sorted,
      sorted.map((_, index) => sorted[0]! + 100 * index),
    )
  })

  test('follows the clock of the test cluster with its schedules, also in a later client and after a reset', async () => {
    await using fixture = await startFixture()
    await using other = await startFixture()
    const hourly = { name: 'hourly', cron: `${(new Date().getUTCMinutes() + 30) % 60} * * * *`, catchUpMs: 0 }
    const schedule = await fixture.queue.schedule('first', hourly)
    await other.queue.schedule('elsewhere', hourly)
    const firstMs = schedule.nextMs
    await fixture.cluster.advanceClock(24 * HOUR_MS)
    assert.deepEqual([await fixture.values(), await other.values()], [Array(24).fill('first'), []])
    assert.equal(schedule.nextMs, firstMs + 24 * HOUR_MS)
    await fixture.kafka.close()
    const { queue } = fixture.open()
    await queue.schedule('second', hourly)
    await fixture.cluster.advanceClock(HOUR_MS)
    const slots: number[] = []
    void queue.work(({ value, slotMs }) => void (value === 'second' && slots.push(slotMs!)))
    await until(() => slots.length > 0)
    assert.deepEqual(slots, [firstMs + 24 * HOUR_MS])
    await fixture.cluster.reset()
    await fixture.cluster.advanceClock(2 * HOUR_MS)
    assert.deepEqual(await fixture.values(), ['second', 'second'])
  })

  test('returns results, progress and failures to any process', async () => {
    await using fixture = await startFixture(WITH_RESULTS)
    const seen = deferred<unknown>()
    void fixture.open().queue.work(async ({ value, progress }) => {
      if (value === 'bad') throw new UnrecoverableError('No such mailbox')
      if (value === 'nothing') return undefined
      await progress({ percent: 50 })
      await seen.promise
      return value.repeat(100)
    })
    const added = await fixture.queue.add('good', { id: 'a' })
    assert.equal(await fixture.queue.result(added, { onProgress: seen.resolve }), 'good'.repeat(100))
    assert.deepEqual(await seen.promise, { percent: 50 })
    const { queue: other } = fixture.open()
    assert.equal(await other.result((await other.add('again', { id: 'a' })).resultKey!), 'good'.repeat(100))
    assert.equal(await other.result(await other.add('nothing')), undefined)
    const failure = await other.result(await other.add('bad')).catch((error) => error)
    assert.ok(failure instanceof JobFailedError && /No such mailbox/.test(failure.message))
    assert.equal(fixture.events.filter(({ type }) => type === 'record-released').length, 0)
    await assert.rejects(other.result('unknown', { timeoutMs: 10 }), { name: 'TimeoutError' })
  })

  for (const brokers of [1, 3]) {
    test(
      brokers === 1 ? 'runs jobs of a higher priority first' : 'runs the jobs of all priorities from three brokers',
      async () => {
        await using fixture = await startFixture({ priorities: true, partitions: 2 }, brokers)
        const order = ['high', 'normal', 'low'] as const
        const addAll = async (count: number): Promise<void> => {
          for (const priority of order.toReversed())
            await Promise.all(Array.from({ length: count }, () => fixture.queue.add(priority, { priority })))
        }
        await addAll(1)
        assert.equal((await fixture.queue.counts()).waiting, 3)
        const [ranks, blocked, unblocked] = [[] as number[], deferred<void>(), deferred<void>()]
        void fixture.queue.work(async ({ value }) => {
          if (value !== 'block') return void ranks.push(order.indexOf(value as 'high'))
          blocked.resolve()
          await unblocked.promise
        })
        await until(() => ranks.length === 3)
        await fixture.queue.add('block')
        await blocked.promise
        ranks.length = 0
        await addAll(8)
        await until(async () => (await fixture.queue.counts()).waiting === 24)
        unblocked.resolve()
        await until(() => ranks.length === 24)
        // With several brokers, the order depends on which responds first, so only the simulator checks it.
        assert.equal((brokers === 1 ? ranks : ranks.toSorted()).join(''), '000000001111111122222222')
      },
    )
  }

  test('starts no job while it is paused, in running and in new workers', async () => {
    await using fixture = await startFixture()
    const done: string[] = []
    void fixture.open().queue.work(({ value, attempt }) => void done.push(`${value} ${attempt}`))
    await fixture.queue.add('before')
    await until(() => done.length === 1)
    await fixture.queue.pause()
    await fixture.queue.add('during')
    void fixture.open().queue.work(({ value, attempt }) => void done.push(`${value} ${attempt}`))
    const admin = await fixture.kafka.admin()
    await until(async () => (await admin.describeGroups(['mails']))[0]!.members.length === 2)
    await until(async () => (await fixture.queue.counts()).waiting === 1)
    assert.deepEqual([await fixture.queue.isPaused(), done], [true, ['before 1']])
    await fixture.queue.resume()
    await until(() => done.length === 2)
    assert.deepEqual(done, ['before 1', 'during 1'])
  })

  test('limits the rate of all workers together', async () => {
    await using fixture = await startFixture()
    await Promise.all(Array.from({ length: 12 }, () => fixture.queue.add('mail')))
    const [beginMs, startsMs] = [Date.now(), [] as number[]]
    const options = { concurrency: 5, rateLimit: { max: 3, perMs: 300 } }
    for (const { queue } of [fixture.open(), fixture.open()])
      void queue.work(() => void startsMs.push(Date.now()), options)
    await until(() => startsMs.length === 12)
    for (const [index, startMs] of startsMs.entries())
      assert.ok(Math.floor(startMs / 300) - Math.floor(beginMs / 300) >= Math.floor(index / 3))
  })

  test('makes more attempts than the broker allows deliveries, and keeps the identity of the job', async () => {
    await using fixture = await startFixture()
    const { offset } = await fixture.queue.add('bad')
    const seen: string[] = []
    const handler = (job: ActiveJob<string>): never => {
      seen.push(`${job.offset} ${job.attempt}`)
      throw new Error('No')
    }
    void fixture.queue.work(handler, { attempts: 27, backoff: NO_BACKOFF })
    await until(async () => (await fixture.queue.counts()).dead === 1)
    assert.deepEqual(
      seen,
      Array.from({ length: 27 }, (_, index) => `${offset} ${index + 1}`),
    )
    await fixture.queue.retryDead()
    await until(() => seen.length > 27)
    assert.equal(seen[27], `${offset} 1`)
  })

  for (const backoffMs of [30_000, 3 * HOUR_MS]) {
    test(`keeps a backoff of ${backoffMs} ms across a rollout`, async () => {
      await using fixture = await startFixture()
      await fixture.queue.add('bad')
      const old = fixture.open()
      void old.queue.work(() => Promise.reject(new Error('No')), { backoff: { firstMs: backoffMs, maxMs: backoffMs } })
      await until(() => fixture.events.some(({ type }) => type === 'record-released'))
      await old.kafka.close()
      const attempts: number[] = []
      void fixture.queue.work(({ attempt }) => void attempts.push(attempt))
      await until(async () => (await fixture.queue.counts()).delayed === 1)
      assert.deepEqual(attempts, [])
      await fixture.cluster.advanceClock(1.2 * backoffMs)
      await until(() => attempts.length > 0)
      assert.deepEqual(attempts, [2])
    })
  }

  test('hands a job back without using an attempt, whether or not its handler obeys the signal', async () => {
    await using fixture = await startFixture()
    await fixture.queue.add('long')
    for (const obeys of [true, false, true]) {
      const { kafka, queue } = fixture.open()
      const started = deferred<number>()
      const handler = async (job: ActiveJob<string>) => {
        started.resolve(job.attempt)
        await (obeys ? aborted(job.signal) : deferred().promise)
        throw new Error('Interrupted')
      }
      const working = queue.work(handler, { attempts: 1 })
      assert.equal(await started.promise, 1)
      await Promise.all([kafka.close({ timeoutMs: 20 }), working])
    }
    assert.deepEqual(await fixture.queue.counts(), { waiting: 1, active: 0, delayed: null, dead: 0 })
  })

  test('hands a job back if its handler returns early because close has aborted the signal', async () => {
    await using fixture = await startFixture()
    await fixture.queue.add('long')
    const { kafka, queue } = fixture.open()
    await queue.work(async ({ signal }) => {
      void kafka.close({ timeoutMs: 20 })
      await aborted(signal)
    })
    await kafka.close()
    assert.deepEqual(await fixture.queue.counts(), { waiting: 1, active: 0, delayed: null, dead: 0 })
  })

  test('stores no result of a handler that returns early because its lock is lost', async () => {
    await using fixture = await startFixture(WITH_RESULTS)
    const added = await fixture.queue.add('long')
    const started = deferred<void>()
    let runs = 0
    void fixture.queue.work(async (job) => {
      if (++runs > 1) return 'whole'
      const lost = aborted(job.signal)
      started.resolve()
      return await lost.then(() => 'partial')
    })
    await started.promise
    await fixture.cluster.stopBroker(1)
    await fixture.cluster.startBroker(1)
    assert.equal(await fixture.queue.result(added), 'whole')
  })

  test('runs a job at most once more if its worker crashes right after it has stored the retry', async () => {
    await using fixture = await startFixture()
    await fixture.queue.add('bad')
    const crashed = deferred<void>()
    // The event follows the stored retry, and precedes the request that finishes the old record.
    const onEvent = ({ type }: ClientEvent) => type === 'record-released' && crashed.resolve(crash())
    await using kafka = new Kafka({ brokers: fixture.cluster.bootstrap, onEvent })
    const { connections } = await kafka.client()
    const crash = async (): Promise<void> => await connections[Symbol.asyncDispose]()
    const backoff = { firstMs: HOUR_MS, maxMs: HOUR_MS }
    const queue = kafka.queue('mails', { value: formats.text })
    queue.work(() => Promise.reject(new Error('No')), { backoff }).catch(() => {})
    await crashed.promise
    // The clock advances before the next worker starts, because it would also end that worker's locks.
    await fixture.cluster.advanceClock(1.2 * HOUR_MS)
    const attempts: number[] = []
    void fixture.queue.work(({ attempt }) => void attempts.push(attempt))
    await fixture.cluster.caughtUp('mails')
    assert.ok(['2', '2,2'].includes(attempts.join()), `The job ran as the attempts [${attempts}]`)
  })

  test('stores the jobs whose add is pending when close is called', async () => {
    await using fixture = await startFixture()
    const added = Promise.all([fixture.queue.add('plain'), fixture.queue.add('identified', { id: 'a' })])
    await Promise.all([fixture.kafka.close({ timeoutMs: HOUR_MS }), added])
    assert.deepEqual((await fixture.values()).toSorted(), ['identified', 'plain'])
  })

  test('lets a handler use the client while close waits for it', async () => {
    await using fixture = await startFixture()
    await fixture.queue.add('job')
    const { kafka, queue } = fixture.open()
    await queue.work(async () => {
      void kafka.close()
      await (await kafka.admin()).createTopics([{ name: 'out' }])
      await kafka.send('out', { value: 'shared', headers: { tenant: 'a' } })
      void (await kafka.producer({ lingerMs: 5_000 })).send('out', { value: 'own' })
    })
    await kafka.close()
    assert.deepEqual(await fixture.values('out'), ['shared', 'own'])
    await assert.rejects(kafka.producer(), { name: 'DisposedError' })
  })

  test('works after a reset of the cluster, with nothing remembered from before', async () => {
    await using fixture = await startFixture(WITH_RESULTS)
    void fixture.open().queue.work(({ value }) => value)
    for (const round of ['first', 'second', 'third']) {
      const added = await fixture.queue.add(round, round === 'third' ? {} : { id: 'same' })
      assert.equal(await fixture.queue.result(added), round)
      await fixture.kafka.send('orders', { value: round })
      assert.deepEqual(await fixture.values('orders'), [round])
      await fixture.cluster.reset()
    }
  })

  test('stops waiting for an unreachable broker at a timeout or a signal', async () => {
    await using fixture = await startFixture()
    await fixture.queue.add('first')
    await fixture.cluster.stopBroker(1)
    await assert.rejects(fixture.queue.add('x', { timeoutMs: 10 }), { name: 'TimeoutError' })
    await assert.rejects(fixture.queue.add('x', { id: 'a', signal: AbortSignal.timeout(10) }), { name: 'TimeoutError' })
    await assert.rejects(fixture.kafka.send('mails', { value: 'x' }, { timeoutMs: 10 }), { name: 'TimeoutError' })
    await fixture.kafka.close({ timeoutMs: 0 })
  })

  test('rejects invalid options with their remedy', async () => {
    await using fixture = await startFixture()
    const rows: [Promise<unknown>, RegExp][] = [
      [fixture.queue.add('x', { priority: 'high' }), /priorities: true/],
      [fixture.queue.add('x', { id: '' }), /1 to 256 bytes/],
      [fixture.queue.add('x', { jobId: 'a' } as object), /use the "id" option/],
      [fixture.queue.add('x', { timeoutMs: -1 }), /Invalid timeoutMs/],
      [fixture.queue.result('key'), /result: formats.json/],
      [fixture.queue.schedule('x', { name: 'a' }), /either cron/],
      [fixture.queue.schedule('x', { name: 'a', cron: '61 * * * *' }), /Invalid cron/],
      [fixture.queue.schedule('x', { name: 'a', cron: '0 0 30 2 *' }), /matches no time/],
      [fixture.queue.schedule('x', { name: 'a', cron: '0 3 * * *', timeZone: 'Mars/Olympus' }), /Mars/],
      [fixture.queue.work(() => {}, { rateLimit: { max: 0, perMs: 1 } }), /Invalid rateLimit/],
    ]
    await Promise.all(rows.map(([call, message]) => assert.rejects(call, message)))
  })
})
