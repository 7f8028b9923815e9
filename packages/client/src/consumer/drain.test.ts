/** Tests how long a stop lets running handlers continue, and that aborted work never counts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { Producer } from '../producer/producer.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { FetchedBatch } from './fetched-batch.ts'
import type { HandlerContext } from './group/handler-call.ts'
import type { NewOffset } from './group/offset-requests.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

const GROUP = { group: 'g', topics: ['t'], from: 'beginning', fetchWaitMs: 4000 } as const

/** Starts a member of two partitions, each with three records of one key. */
async function member({ open }: Application, options: Partial<GroupConsumerOptions> = {}) {
  const kafka = open()
  const admin = await open().admin()
  await admin.createTopics([{ name: 't', partitions: 2 }, { name: 'dead' }, { name: 'copies' }])
  const producer = await kafka.producer()
  for (const partition of [0, 1]) await producer.sendBatch('t', Array(3).fill({ partition, key: 'k', value: 'v' }))
  const consumer = await kafka.consumer({ ...GROUP, ...options })
  await consumer.ready()
  const committed = async (): Promise<number[]> => (await admin.listGroupOffsets('g')).map(({ offset }) => offset)
  return { kafka, consumer, committed, deadLetters: { producer, topic: 'dead' } }
}

for (const [options, abortSeconds, closeSeconds] of [
  [{}, 20, 21],
  [{ drainTimeoutMs: 5000 }, 5, 6],
  [{ drainTimeoutMs: Number.POSITIVE_INFINITY, processingTimeoutMs: 30_000 }, 30, 31],
] as const) {
  test(`close aborts a stuck handler after ${abortSeconds} s, and gives up on it after ${closeSeconds} s`, (t) =>
    runApplication(async (application) => {
      const { time } = application
      const { mock } = t.mock.method(process, 'emitWarning', () => {})
      const { kafka, consumer } = await member(application, options)
      const begun = deferred<AbortSignal>()
      void consumer.forEach(async (_, { signal }) => {
        begun.resolve(signal)
        await deferred().promise
      })
      const signal = await begun.promise
      const startMs = time.monotonicMs()
      const seconds: number[] = []
      const note = (): void => void seconds.push(Math.round((time.monotonicMs() - startMs) / 1000))
      signal.addEventListener('abort', note)
      await kafka.close().then(note)
      assert.deepEqual(seconds, [abortSeconds, closeSeconds])
      assert.match(
        mock.calls.map((call) => call.arguments.join(' ')).join(),
        /^[^,]*"t-\d" has outlasted.*OTTLA_UNFINISHED_CALL$/,
      )
    }))
}

for (const [way, offset] of [
  ['forEach', 1],
  ['forEachBatch', 0],
] as const) {
  test(`${way}: a handler that fails because its dependency closes with the consumer ends nothing, and loses nothing`, (t) =>
    runApplication(async (application) => {
      const { time, open } = application
      const { mock } = t.mock.method(process, 'emitWarning', () => {})
      const target = open()
      const { kafka, consumer, committed } = await member(application)
      const copy = (): Promise<unknown> => time.sleep(1000).then(() => target.send('copies', { value: 'v' }))
      const copyAll = async (batch: FetchedBatch): Promise<void> => {
        for (const _ of batch.records()) await copy()
      }
      const reading = way === 'forEach' ? consumer.forEach(copy) : consumer.forEachBatch(copyAll)
      await time.sleep(1500)
      await Promise.all([kafka.close(), target.close(), reading])
      assert.equal((await application.records('copies')).length, 1)
      assert.deepEqual((await committed()).sort(), [0, offset])
      assert.deepEqual(
        mock.calls.map((call) => call.arguments.at(-1)),
        ['OTTLA_FAILED_AT_STOP'],
      )
    }))
}

test('a handler that closes its consumer and then throws makes forEach reject', (t) =>
  runApplication(async (application) => {
    t.mock.method(process, 'emitWarning', () => {})
    const onRevoked = (): Promise<void> => consumer.commit()
    const { consumer, committed } = await member(application, { autoCommit: false, onRevoked })
    const reading = consumer.forEach(async () => await consumer.close().then(() => assert.fail('fatal')))
    await assert.rejects(reading, /fatal/)
    assert.deepEqual(await committed(), [0, 0])
  }))

test('close with a deadline leaves onRevoked the time to flush and commit', (t) =>
  runApplication(async (application) => {
    const { time } = application
    t.mock.method(process, 'emitWarning', () => {})
    const onRevoked = (): Promise<void> => time.sleep(1500).then(() => consumer.commit())
    const { kafka, consumer, committed } = await member(application, { autoCommit: false, onRevoked })
    void consumer.forEach(async ({ offset }, { signal }) => await time.sleep(offset < 2 ? 0 : 60_000, { signal }), {
      concurrency: 2,
    })
    await time.sleep(1000)
    await kafka.close({ timeoutMs: 5000 })
    assert.deepEqual(await committed(), [2, 2])
  }))

test('close lets the running handlers finish, and the records that wait for their key', () =>
  runApplication(async (application) => {
    const { time } = application
    const { kafka, consumer, committed } = await member(application)
    void consumer.forEach(async (_, { signal }) => await time.sleep(2000, { signal }), {
      concurrency: { partitions: 2, keys: 3 },
    })
    await time.sleep(1000)
    await kafka.close()
    assert.deepEqual(await committed(), [3, 3])
  }))

test('a handler that has paused its consumer delays a stop of forEach only until the processing timeout', () =>
  runApplication(async (application) => {
    const { time } = application
    const { consumer } = await member(application, { processingTimeoutMs: 10_000 })
    const stop = new AbortController()
    const handle = async (_: unknown, { signal }: HandlerContext): Promise<void> => {
      consumer.pause()
      await time.sleep(3_000_000, { signal })
    }
    const reading = assert.rejects(consumer.forEach(handle, { signal: stop.signal }))
    await time.sleep(60_000)
    assert.ok(consumer.health().isLive)
    stop.abort()
    const stoppedMs = time.monotonicMs()
    await reading
    assert.ok(time.monotonicMs() - stoppedMs < 15_000)
  }))

test('close commits finished work without waiting for a stuck handler', () =>
  runApplication(async (application) => {
    const { time } = application
    const { kafka, consumer, committed } = await member(application, { autoCommit: { everyMs: 1e6 } })
    const stuck = deferred<void>()
    void consumer.forEach(
      async ({ partition, offset }) => offset === 1 && (await (partition === 0 ? stuck.promise : time.sleep(3000))),
      { concurrency: 2 },
    )
    await time.sleep(1000)
    const closing = kafka.close()
    await time.sleep(1000)
    assert.deepEqual(await committed(), [1, 1])
    await time.sleep(2000)
    assert.deepEqual(await committed(), [1, 2])
    stuck.resolve()
    await closing
    assert.deepEqual(await committed(), [2, 2])
  }))

for (const stop of ['close', 'the signal of forEach']) {
  test(`a handler that the application's own shutdown cancels causes no dead letter: ${stop}`, (t) =>
    runApplication(async (application) => {
      const { time } = application
      t.mock.method(process, 'emitWarning', () => {})
      const { kafka, consumer, committed, deadLetters } = await member(application)
      const shutdown = new AbortController()
      const { signal } = shutdown
      const options = { deadLetters, concurrency: 2, ...(stop !== 'close' && { signal }) }
      const reading = consumer.forEach(async ({ offset }) => await time.sleep(offset * 60_000, { signal }), options)
      await time.sleep(1000)
      shutdown.abort()
      if (stop !== 'close') await assert.rejects(reading, { name: 'AbortError' })
      await Promise.all([kafka.close(), stop === 'close' && reading])
      assert.deepEqual([await committed(), await application.records('dead')], [[1, 1], []])
    }))
}

interface Call {
  readonly work: () => Promise<void>
  readonly context: HandlerContext
  readonly consumer: GroupConsumer
  readonly batch: FetchedBatch
  readonly producer: Producer
  readonly offsets: NewOffset[]
  /** The offsets that `onRevoked` commits. */
  readonly later: NewOffset[]
}

const COMMITS: Record<string, (call: Call) => Promise<unknown>> = {
  'context.commit()': ({ work, context }) => work().then(context.commit),
  'consumer.commit()': ({ work, consumer }) => work().then(() => consumer.commit()),
  'consumer.commit(batch)': ({ work, consumer, batch }) => work().then(() => consumer.commit(batch)),
  'a commit of explicit offsets': ({ work, consumer, offsets }) => work().then(() => consumer.commit(offsets)),
  'a commit in onRevoked': ({ work, later, offsets }) => work().then(() => later.push(...offsets)),
  'sendOffsets after the work': ({ work, producer, consumer, batch }) =>
    producer.transaction((transaction) => work().then(() => transaction.sendOffsets(consumer, batch))),
  'sendOffsets before the work': ({ work, producer, context }) =>
    producer.transaction((transaction) => transaction.sendOffsets(context).then(work)),
}

for (const [name, handle] of Object.entries(COMMITS)) {
  for (const rethrows of [false, true]) {
    test(`${name}: a handler that ${rethrows ? 'rethrows' : 'hides'} its abort commits nothing`, (t) =>
      runApplication(async (application) => {
        t.mock.method(process, 'emitWarning', () => {})
        const later: NewOffset[] = []
        const onRevoked = (): Promise<void> => consumer.commit(later)
        const { kafka, consumer, committed } = await member(application, { autoCommit: false, onRevoked })
        void consumer.forEachBatch(
          async (batch, context) => {
            const { topic, partition, nextOffset: offset } = batch
            const { signal } = context
            const producer = await kafka.producer({ transactionalId: `copy-${partition}` })
            const work = (): Promise<void> =>
              application.time.sleep(60_000, { signal }).catch(() => (rethrows ? signal.throwIfAborted() : undefined))
            await handle({ work, batch, context, consumer, producer, later, offsets: [{ topic, partition, offset }] })
          },
          { concurrency: 2 },
        )
        await application.time.sleep(3000)
        await kafka.close()
        await application.time.sleep(1000)
        assert.deepEqual(
          (await committed()).filter((offset) => offset > 0),
          [],
        )
      }))
  }
}

test('after the deadline of close, context.commit() rejects, and onRevoked can still commit the offsets of finished work', (t) =>
  runApplication(async (application) => {
    t.mock.method(process, 'emitWarning', () => {})
    const onRevoked = (): Promise<void> =>
      consumer.commit([0, 1].map((partition) => ({ topic: 't', partition, offset: 1 })))
    const { kafka, consumer, committed } = await member(application, { autoCommit: false, onRevoked })
    const outcomes: string[] = []
    const handle = async ({ offset }: { offset: number }, { signal, commit }: HandlerContext): Promise<void> => {
      await application.time
        .sleep(offset * 60_000, { signal })
        .catch(() => commit().catch(({ error }) => outcomes.push(error)))
    }
    void consumer.forEach(handle, { concurrency: 2 })
    await application.time.sleep(1000)
    await kafka.close()
    assert.deepEqual([outcomes.length, await committed()], [2, [1, 1]])
  }))

test('a handler cannot commit its records by their offsets after their partition was lost and assigned again', () =>
  runApplication(async (application) => {
    const { time, network } = application
    const { consumer, committed } = await member(application, { autoCommit: false })
    const outcome = deferred<unknown>()
    void consumer.forEachBatch(async ({ topic, partition, nextOffset: offset }, { signal }) => {
      network.cut('broker', 'process-0')
      await time.sleep(60_000)
      network.heal('broker', 'process-0')
      while (!signal.aborted || consumer.assignment.length === 0) await time.sleep(1000)
      outcome.resolve(await consumer.commit([{ topic, partition, offset }]).catch(String))
      consumer.pause()
    })
    assert.match(`${await outcome.promise}`, /has lost "t-\d"/)
    assert.deepEqual(await committed(), [])
  }))

test('without autoCommit, a last dead letter is committed by the next commit of the application, and not before', (t) =>
  runApplication(async (application) => {
    t.mock.method(process, 'emitWarning', () => {})
    const onRevoked = (): Promise<void> => consumer.commit()
    const { kafka, consumer, committed, deadLetters } = await member(application, { autoCommit: false, onRevoked })
    void consumer.forEach(async ({ offset }, { commit }) => (offset < 2 ? await commit() : assert.fail()), {
      deadLetters,
    })
    await application.time.sleep(6000)
    assert.deepEqual(await committed(), [2, 2])
    await kafka.close()
    assert.deepEqual(await committed(), [3, 3])
  }))

for (const commits of [false, true]) {
  test(`the batch of a handler that awaits leave() ${commits ? 'counts if it has committed' : 'is unfinished'}`, () =>
    runApplication(async (application) => {
      const { consumer, committed } = await member(application)
      await consumer.forEachBatch(async (_, { commit }) => {
        if (commits) await commit()
        await consumer.leave()
      })
      assert.equal(Math.max(...(await committed())), commits ? 3 : 0)
    }))
}
