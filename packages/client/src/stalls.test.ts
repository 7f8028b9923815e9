/** A process that blocks its event loop or is frozen, against a broker that keeps running. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import type { GroupConsumer } from './consumer/group-consumer.ts'
import type { GroupConsumerOptions } from './consumer/group-consumer-options.ts'
import { formats } from './formats.ts'
import type { Kafka } from './kafka.ts'
import { type Application, runApplication } from './testing/queue-fixture.ts'

const PROTOCOLS = ['classic', 'consumer'] as const
const GROUP = { group: 'g', topics: ['t'], from: 'beginning' } as const
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

/** Starts a process at 1 ms from the broker. `problems` collects its warnings and errors. */
function stalling({ time, network, open }: Application) {
  network.delay('app', 'broker', () => 1)
  const process = new StallingProcess(time, network.join('app'))
  const problems: string[] = []
  const connect = (): Kafka =>
    open({
      ports: { network: process.network, clock: process, timers: process, random: seededRandom(opened++) },
      onEvent: ({ level, message }) => void (level !== 'info' && problems.push(message)),
    })
  let opened = 100
  return { process, problems, connect, kafka: connect() }
}

async function fill({ open }: Application, { count, partitions = 1 }: { count: number; partitions?: number }) {
  const kafka = open()
  await (await kafka.admin()).createTopics([{ name: 't', partitions }])
  const producer = await kafka.producer()
  for (const index of range(count)) await producer.send('t', { partition: index % partitions, value: `${index}` })
}

async function until({ time }: Application, isDone: () => boolean): Promise<void> {
  while (!isDone()) await time.sleep(500)
}

type Handle = (record: { value: Buffer | null }) => void
const WAYS: Record<string, (consumer: GroupConsumer, handle: Handle) => Promise<void>> = {
  forEach: (consumer, handle) => consumer.forEach(handle),
  'concurrent partitions': (consumer, handle) => consumer.forEach(handle, { concurrency: 3 }),
  'concurrent partitions behind promises': (consumer, handle) =>
    consumer.forEach(
      async (record) => {
        for (const _ of range(50)) await null
        handle(record)
      },
      { concurrency: 3 },
    ),
  'concurrent keys': (consumer, handle) => consumer.forEach(handle, { concurrency: { keys: 4, partitions: 3 } }),
  forEachBatch: (consumer, handle) => consumer.forEachBatch((batch) => batch.records().forEach(handle)),
  async records(consumer, handle) {
    for await (const record of consumer.records()) handle(record)
  },
  async batches(consumer, handle) {
    for await (const batch of consumer.batches()) batch.records().forEach(handle)
  },
}

for (const protocol of PROTOCOLS) {
  for (const [way, read] of Object.entries(WAYS)) {
    test(`synchronous handlers just below the session timeout handle each record once (${protocol}, ${way})`, () =>
      runApplication(async (application) => {
        await fill(application, { count: 9, partitions: 3 })
        const { process, problems, kafka } = stalling(application)
        const consumer = await kafka.consumer({ ...GROUP, protocol })
        const handled: number[] = []
        void read(consumer, ({ value }) => {
          handled.push(Number(value))
          process.stall(39_000)
        })
        await until(application, () => handled.length >= 9)
        await process.sleep(20_000)
        assert.deepEqual({ handled: handled.toSorted(), problems }, { handled: range(9), problems: [] })
      }))
  }

  test(`slow records that follow many quick ones keep the session (${protocol})`, () =>
    runApplication(async (application) => {
      const { process, problems, kafka } = stalling(application)
      await (await kafka.admin()).createTopics([{ name: 't' }])
      const values = range(300).map((index) => ({ value: `${index}` }))
      await (await kafka.producer()).sendBatch('t', values)
      const handled: number[] = []
      void (await kafka.consumer({ ...GROUP, protocol })).forEach(({ offset }) => {
        handled.push(offset)
        process.stall(offset >= 200 && offset < 205 ? 30_000 : 0.0001)
      })
      await until(application, () => handled.length >= 300)
      await process.sleep(20_000)
      assert.deepEqual({ handled, problems }, { handled: range(300), problems: [] })
    }))

  test(`consumers in one process take turns, and an idle one keeps its session (${protocol})`, () =>
    runApplication(async (application) => {
      await fill(application, { count: 6 })
      const { process, problems, kafka, connect } = stalling(application)
      const idle = await connect().consumer({ ...GROUP, group: 'idle', from: 'end', protocol })
      const busy = await Promise.all(['a', 'b'].map((group) => kafka.consumer({ ...GROUP, group, protocol })))
      await Promise.all([idle, ...busy].map((consumer) => consumer.ready()))
      void idle.forEach(() => {})
      const handled: string[] = []
      for (const [index, consumer] of busy.entries()) {
        void consumer.forEach(({ offset }) => {
          handled.push(`${'ab'[index]}${offset}`)
          process.stall(30_000)
        })
      }
      await until(application, () => handled.length >= 12)
      await process.sleep(20_000)
      assert.deepEqual(problems, [])
      assert.deepEqual(
        handled.toSorted(),
        ['a', 'b'].flatMap((name) => range(6).map((offset) => `${name}${offset}`)),
      )
      assert.ok(handled.indexOf('a1') < 6 && handled.indexOf('b1') < 6, `${handled}`)
    }))

  test(`the lease ends by real time: no record begins after a stall in which another member took over (${protocol})`, () =>
    runApplication(async (application) => {
      const { process, kafka } = stalling(application)
      await (await kafka.admin()).createTopics([{ name: 't' }])
      await (await kafka.producer()).sendBatch('t', Array(300).fill({ value: 'v' }))
      const first: number[] = []
      void (await kafka.consumer({ ...GROUP, protocol })).forEach(({ offset }) => {
        first.push(offset)
        process.stall(offset === 200 ? 100_000 : 0.0001)
      })
      await until(application, () => first.length > 0)
      const second: number[] = []
      const other = await application.open().consumer({ ...GROUP, protocol, processingTimeoutMs: 60_000 })
      void other.forEach(({ offset }) => void second.push(offset))
      await process.sleep(20_000)
      assert.deepEqual([first.length, second.length], [201, 300])
    }))

  test(`slow synchronous handlers continue while the coordinator is briefly unreachable (${protocol})`, () =>
    runApplication(async (application) => {
      const { process, kafka } = stalling(application)
      await (await kafka.admin()).createTopics([{ name: 't' }])
      await (await kafka.producer()).sendBatch('t', Array(5).fill({ value: 'v' }))
      let count = 0
      void (await kafka.consumer({ ...GROUP, protocol })).forEach(() => {
        if (count++ === 0) application.network.cut('app')
        process.stall(5000)
      })
      await until(application, () => count > 0)
      await application.time.sleep(35_000)
      assert.equal(count, 5)
      application.network.heal('app')
    }))
}

for (const concurrency of [1, 4]) {
  test(`synchronous handlers of a share consumer keep their locks (concurrency ${concurrency})`, () =>
    runApplication(async (application) => {
      const { process, problems, kafka } = stalling(application)
      await (await kafka.admin()).createTopics([{ name: 't' }])
      const consumer = await kafka.shareConsumer({ group: 'g', topics: ['t'] })
      await (await kafka.producer()).sendBatch('t', Array(8).fill({ value: 'v' }))
      const handled: number[] = []
      const handle = ({ offset }: { offset: number }): void => {
        handled.push(offset)
        process.stall(18_000)
      }
      void consumer.forEach(handle, { concurrency })
      await until(application, () => handled.length >= 8)
      await process.sleep(40_000)
      assert.deepEqual({ handled, problems }, { handled: range(8), problems: [] })
    }))

  test(`synchronous jobs run once (concurrency ${concurrency})`, () =>
    runApplication(async (application) => {
      const { process, problems, kafka } = stalling(application)
      const queue = kafka.queue('reports', { value: formats.json<number>() })
      for (const index of range(8)) await queue.add(index)
      const handled: number[] = []
      const handle = ({ value }: { value: number }): void => {
        handled.push(value)
        process.stall(18_000)
      }
      void queue.work(handle, { concurrency })
      await until(application, () => handled.length >= 8)
      await process.sleep(40_000)
      assert.deepEqual({ handled: handled.toSorted(), problems }, { handled: range(8), problems: [] })
    }))
}

/** Each call stores one record in the topic `t`. */
const CALLS: Record<string, (kafka: Kafka) => Promise<unknown>> = {
  'a send': (kafka) => kafka.send('t', { value: 'v' }),
  'a send with a timeout': (kafka) => kafka.send('t', { value: 'v' }, { timeoutMs: 2000 }),
  'a job': (kafka) => kafka.queue('t', { value: formats.text, partitions: 1 }).add('v'),
  'a job with an id': (kafka) => kafka.queue('t', { value: formats.text, partitions: 1 }).add('v', { id: 'one' }),
  'a send before close': async (kafka) => {
    const producer = await kafka.producer()
    await Promise.all([producer.send('t', { value: 'v' }), producer.close()])
  },
  'an admin call and a send': async (kafka) => {
    await (await kafka.admin()).listTopics()
    await kafka.send('t', { value: 'v' })
  },
}

for (const [name, call] of Object.entries(CALLS)) {
  test(`${name} succeeds once, however often the process is frozen meanwhile`, () =>
    runApplication(async (application) => {
      await fill(application, { count: 0 })
      const { process, problems, kafka } = stalling(application)
      let isDone = false
      const outcome = call(kafka).finally(() => {
        isDone = true
      })
      outcome.catch(() => {})
      for (let count = 0; !isDone && count < 20; count++) {
        process.stall(150_000)
        await process.sleep(1)
      }
      await outcome
      assert.deepEqual(problems, [])
      assert.equal((await application.records('t')).length, 1)
    }))
}

test('a send still times out if the broker is unreachable after a stall', () =>
  runApplication(async (application) => {
    await fill(application, { count: 0 })
    const { process, kafka } = stalling(application)
    const producer = await kafka.producer({ deliveryTimeoutMs: 40_000 })
    await producer.send('t', { value: 'v' })
    application.network.cut('app')
    const sending = producer.send('t', { value: 'v' })
    process.stall(100_000)
    const resumedMs = process.monotonicMs()
    await assert.rejects(sending, { name: 'DeliveryTimeoutError' })
    assert.equal(Math.round((process.monotonicMs() - resumedMs) / 10_000), 4)
  }))

function warningsOf(t: TestContext): string[] {
  const messages: string[] = []
  t.mock.method(globalThis.process, 'emitWarning', (message: string, _: string, code: string) => {
    if (code === 'OTTLA_WAITING_FOR_MEMBER') messages.push(message)
  })
  return messages
}

for (const protocol of PROTOCOLS) {
  for (const partitions of [1, 4]) {
    test(`a consumer that waits for a dead predecessor says so once (${protocol}, ${partitions} partitions)`, (t) =>
      runApplication(async (application) => {
        const warnings = warningsOf(t)
        await fill(application, { count: 1, partitions })
        const { process, kafka } = stalling(application)
        await (await kafka.consumer({ ...GROUP, protocol })).ready()
        process.stall(120_000)
        const ports = { clock: application.time, timers: application.time, random: seededRandom(7) }
        const successor = application.open({ ports: { ...ports, network: application.network.join('app') } })
        const consumer = await successor.consumer({ ...GROUP, protocol })
        await until(application, () => consumer.assignment.length === partitions)
        assert.equal(warnings.length, 1)
        assert.match(warnings[0]!, /^Group "g" .* If that member was killed/)
      }))

    test(`a consumer that joins live members reports no wait (${protocol}, ${partitions} partitions)`, (t) =>
      runApplication(async (application) => {
        const warnings = warningsOf(t)
        await fill(application, { count: 1, partitions })
        for (const _ of range(3)) await (await application.open().consumer({ ...GROUP, protocol })).ready()
        await application.time.sleep(30_000)
        assert.deepEqual(warnings, [])
      }))
  }
}

/**
 * Handles four records, freezes beyond the session, and sends a fifth. Returns the handled offsets and the group's
 * offset.
 */
async function frozenAfterFour(
  application: Application,
  { options, meanwhile }: { options: Partial<GroupConsumerOptions>; meanwhile?: (other: Kafka) => Promise<unknown> },
) {
  await fill(application, { count: 4 })
  const { process, kafka } = stalling(application)
  const handled: number[] = []
  void (await kafka.consumer({ ...GROUP, ...options })).forEach(({ offset }) => {
    if (handled.push(offset) === 4) process.soon(() => process.stall(130_000))
  })
  await until(application, () => handled.length >= 4)
  await application.time.sleep(60_000)
  const other = application.open()
  await meanwhile?.(other)
  await other.send('t', { value: 'v' })
  await process.sleep(20_000)
  const [committed] = await (await other.admin()).listGroupOffsets('g')
  return { handled: handled.join(' '), committed: committed?.offset }
}

for (const protocol of PROTOCOLS) {
  test(`a member that gets its lost partition back starts at the group's offset (${protocol})`, () =>
    runApplication(async (application) => {
      const outcome = await frozenAfterFour(application, { options: { protocol } })
      assert.deepEqual(outcome, { handled: '0 1 2 3 0 1 2 3 4', committed: 5 })
    }))

  test(`an offset that was set during a stall takes precedence over the member's progress (${protocol})`, () =>
    runApplication(async (application) => {
      const meanwhile = async (other: Kafka) =>
        await (await other.admin()).alterGroupOffsets('g', { offsets: [{ topic: 't', partition: 0, offset: 1 }] })
      const outcome = await frozenAfterFour(application, { options: { protocol }, meanwhile })
      assert.deepEqual(outcome, { handled: '0 1 2 3 1 2 3 4', committed: 5 })
    }))

  test(`a topic that was recreated during a stall is read from its beginning (${protocol})`, () =>
    runApplication(async (application) => {
      const meanwhile = async (other: Kafka) => {
        await (await other.admin()).deleteTopics(['t'])
        await fill(application, { count: 5 })
      }
      const outcome = await frozenAfterFour(application, { options: { protocol }, meanwhile })
      assert.deepEqual(outcome, { handled: '0 1 2 3 0 1 2 3 4 5', committed: 6 })
    }))
}

for (const [name, options, committed] of [
  ['onLost', { onLost: () => {} }, 5],
  ['manual commits', { autoCommit: false }, undefined],
] as const) {
  test(`an application with ${name} gets the uncommitted records of a lost partition again`, () =>
    runApplication(async (application) => {
      assert.deepEqual(await frozenAfterFour(application, { options }), { handled: '0 1 2 3 0 1 2 3 4', committed })
    }))
}

test('a frozen classic member stalls its group for its processing timeout, if that is shorter than the session', () =>
  runApplication(async (application) => {
    const { time, open } = application
    await fill(application, { count: 1 })
    const options = { ...GROUP, protocol: 'classic', sessionTimeoutMs: 120_000, processingTimeoutMs: 7000 } as const
    const { process, kafka } = stalling(application)
    await (await kafka.consumer(options)).ready()
    process.stall(200_000)
    const startMs = time.monotonicMs()
    const successor = await open().consumer(options)
    await successor.records().next()
    assert.equal(Math.round((time.monotonicMs() - startMs) / 1000), 7)
  }))

test('a heartbeat call waits for one response, even if that takes longer than the heartbeat interval', () =>
  runApplication(async (application) => {
    const { time, network, open } = application
    await fill(application, { count: 0 })
    const ports = { clock: time, timers: time, random: seededRandom(7), network: network.join('far') }
    network.delay('far', 'broker', () => 150)
    const consumer = await open({ ports }).consumer({ ...GROUP, protocol: 'classic', heartbeatIntervalMs: 100 })
    await consumer.ready()
    await time.sleep(1000)
    const startMs = time.monotonicMs()
    await consumer.heartbeat()
    const waitedMs = time.monotonicMs() - startMs
    assert.ok(waitedMs > 0 && waitedMs < 1000, `${waitedMs}`)
  }))

test('a share consumer that is stopped while a handler blocks the event loop starts no further handler', () =>
  runApplication(async (application) => {
    const { process, kafka } = stalling(application)
    await (await kafka.admin()).createTopics([{ name: 't' }])
    const consumer = await kafka.shareConsumer({ group: 'g', topics: ['t'] })
    await (await kafka.producer()).sendBatch('t', Array(3).fill({ value: 'v' }))
    const stop = new AbortController()
    const handled: number[] = []
    const handle = ({ offset }: { offset: number }): void => {
      handled.push(offset)
      process.stall(1_000)
      process.endOfTurn(() => stop.abort())
    }
    await consumer.forEach(handle, { signal: stop.signal }).catch(() => {})
    assert.deepEqual(handled, [0])
  }))

test('a send that waits for its time limit does not count a stall', () =>
  runApplication(async (application) => {
    await fill(application, { count: 0 })
    const { process, kafka } = stalling(application)
    const producer = await kafka.producer()
    const sending = producer.send('t', { value: 'v' }, { timeoutMs: 5_000 })
    await null
    process.stall(100_000)
    assert.equal((await sending).offset, 0)
  }))

test('a long sessionTimeoutMs that the consumer protocol ignores is reported', (t) =>
  runApplication(async (application) => {
    const warn = t.mock.method(globalThis.process, 'emitWarning', () => {})
    for (const [protocol, sessionTimeoutMs, count] of [
      ['classic', 120_000, 0],
      ['auto', 30_000, 0],
      ['auto', 120_000, 1],
    ] as const) {
      await application.open().consumer({ ...GROUP, group: `${protocol}${count}`, protocol, sessionTimeoutMs })
      assert.equal(warn.mock.callCount(), count)
    }
    assert.match(`${warn.mock.calls[0]!.arguments[0]}`, /^sessionTimeoutMs has no effect.* protocol: 'classic'/)
  }))
