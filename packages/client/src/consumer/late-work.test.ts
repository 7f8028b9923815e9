/** Tests work that outlasts the member's session, or a stop of `forEach`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { LeaseModel, PATTERNS } from '../testing/lease-model.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { ConsumerRecord } from './fetched-batch.ts'
import type { HandlerContext } from './group/handler-call.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions, SeekTarget } from './group-consumer-options.ts'

const QUICK_PATTERNS = ['concurrent keys return', 'forEachBatch returns', 'records breaks, and reads again']

for (const pattern of IS_NIGHTLY ? Object.keys(PATTERNS) : QUICK_PATTERNS) {
  test(`every committed record has been handled: ${pattern}`, async (t) => {
    // A member that waits for a stalled one reports that.
    t.mock.method(process, 'emitWarning', () => {})
    await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 8 : 1 }, (seed) =>
      runApplication((application) =>
        new LeaseModel(application, { seed, pattern }).run(seed % 2 === 0 ? 'classic' : 'consumer'),
      ),
    )
  })
}

/** Starts a member of three records. `lapse` lets its lease run out, and resolves when a heartbeat has renewed it. */
async function memberOfThree({ open, time, network }: Application, options: Partial<GroupConsumerOptions> = {}) {
  const kafka = open()
  await (await kafka.admin()).createTopics([{ name: 't' }, { name: 'out' }])
  await (await kafka.producer()).sendBatch('t', Array(3).fill({ value: 'v' }))
  const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning', ...options })
  let hasLapsed = false
  const lapse = async ({ checks = false } = {}): Promise<void> => {
    if (hasLapsed) return
    hasLapsed = true
    const isCurrent = (): boolean => (checks ? consumer.isAssignmentCurrent : consumer.health().isReady)
    network.cutOneWay('broker', 'process-0')
    while (isCurrent()) await time.sleep(100)
    network.heal('broker', 'process-0')
    while (!isCurrent()) await time.sleep(100)
  }
  return { kafka, consumer, lapse }
}

for (const protocol of ['classic', 'consumer'] as const) {
  for (const checks of [false, true]) {
    test(`${protocol}: work during an outage ${checks ? 'comes again if the application has seen isAssignmentCurrent be false' : 'counts if the session survives'}`, async () => {
      for (const isLoop of [false, true]) {
        await runApplication(async (application) => {
          const seen: unknown[] = []
          const onLost = (): void => void seen.push('lost')
          const { consumer, lapse } = await memberOfThree(application, { protocol, onLost })
          const handle = async (record: ConsumerRecord): Promise<void> => {
            const { offset } = record
            seen.push(offset)
            if (offset === 0) await consumer.commit(record)
            if (offset === 1) await lapse({ checks })
            if (offset === 2) await consumer.leave()
          }
          if (isLoop) for await (const record of consumer.records()) await handle(record)
          else await consumer.forEach(handle)
          assert.deepEqual(seen, checks ? [0, 1, 'lost', 1, 2] : [0, 1, 2])
        })
      }
    })
  }
}

test('an idle member keeps its partitions although the application has seen isAssignmentCurrent be false', () =>
  runApplication(async (application) => {
    const lost: unknown[] = []
    const { consumer, lapse } = await memberOfThree(application, { onLost: (some) => void lost.push(some) })
    await consumer.ready()
    await lapse({ checks: true })
    assert.deepEqual(lost, [])
  }))

test('a handler that throws after its lease has run out gets its record again, and no dead letter', () =>
  runApplication(async (application) => {
    const { kafka, consumer, lapse } = await memberOfThree(application)
    const offsets: number[] = []
    const handle = async ({ offset }: { offset: number }): Promise<void> => {
      if (offsets.push(offset) === 1) throw await lapse().then(() => new Error('The session has expired'))
      if (offset === 2) await consumer.leave()
    }
    await consumer.forEach(handle, { deadLetters: { producer: await kafka.producer(), topic: 'out' } })
    assert.deepEqual([offsets, await application.records('out')], [[0, 0, 1, 2], []])
  }))

for (const size of [1, 3]) {
  for (const checks of [false, true]) {
    test(`late work has its effect once, in transactions of ${size} records, ${checks ? 'with' : 'without'} a check`, () =>
      runApplication(async (application) => {
        const buffered: number[] = []
        const onLost = (): void => void buffered.splice(0)
        const { consumer, lapse } = await memberOfThree(application, { autoCommit: false, onLost })
        const producer = await application.open().producer({ transactionalId: 'copy' })
        for await (const record of consumer.records()) {
          const { offset } = record
          buffered.push(offset)
          if (offset === 1) await lapse({ checks })
          if ((offset + 1) % size !== 0) continue
          const committing = producer.transaction(async (transaction) => {
            for (const one of buffered.splice(0)) void transaction.send('out', { value: `${one}` })
            await transaction.sendOffsets(consumer, record)
          })
          if (await committing.then(() => offset === 2).catch(() => assert.ok(checks))) break
        }
        assert.equal((await application.records('out')).map(({ value }) => `${value}`).join(' '), '0 1 2')
      }))
  }
}

for (const way of ['a loop', 'a handler', 'concurrent handlers']) {
  for (const isLost of [false, true]) {
    test(`an application that stores its offsets applies each record once: ${way}, and a session that ${isLost ? 'expires' : 'survives'}`, () =>
      runApplication(async ({ open, time, network }) => {
        const kafka = open()
        await (await kafka.admin()).createTopics([{ name: 't', partitions: 2 }])
        for (const partition of [0, 0, 0, 1, 1, 1]) await kafka.send('t', { partition, value: 'v' })
        const applied: number[][] = [[], []]
        const consumer: GroupConsumer = await kafka.consumer({
          group: 'g',
          topics: ['t'],
          autoCommit: false,
          async onAssigned(some) {
            for (const one of some) await consumer.seek((applied[one.partition]!.at(-1) ?? -1) + 1, [one])
          },
        })
        let hasFailed = false
        const handle = async ({ partition, offset }: { partition: number; offset: number }): Promise<void> => {
          if (offset === 1 && !hasFailed) {
            hasFailed = true
            network.cutOneWay('broker', 'process-0')
            while (consumer.isAssignmentCurrent) await time.sleep(100)
            if (isLost) await time.sleep(15_000)
            network.heal('broker', 'process-0')
            await time.sleep(20_000)
            await consumer.ready()
          }
          applied[partition]!.push(offset)
        }
        void time.sleep(100_000).then(() => consumer.leave())
        if (way === 'a loop') for await (const record of consumer.records()) await handle(record)
        else await consumer.forEach(handle, { concurrency: way === 'a handler' ? 1 : 2 })
        assert.deepEqual(applied.map(String), ['0,1,2', '0,1,2'])
      }))
  }
}

/** What `onAssigned` seeks to, given the offset that the application has stored with its results. */
const STARTS = {
  nothing: () => undefined,
  'the end': () => 'end',
  'the beginning': () => 'beginning',
  'offset 0': () => 0,
  'its row': (row) => row,
  'its row or 0': (row) => row ?? 0,
  'its row or the beginning': (row) => row ?? 'beginning',
  'its row or the end': (row) => row ?? 'end',
} satisfies Record<string, (row: number | undefined) => SeekTarget | undefined>

interface Stop {
  readonly start: keyof typeof STARTS
  readonly conduct: 'finishes' | 'returns' | 'throws' | 'stores and throws'
  readonly options?: Partial<GroupConsumerOptions>
}

/** Stops `forEach` during the third of four records, and calls it again. Returns the offsets of the results. */
async function resultsAfter({ open, time }: Application, stop: Stop & { topic: string }): Promise<string> {
  const { topic, start, conduct, options } = stop
  await using kafka = open()
  await (await kafka.admin()).createTopics([{ name: topic }])
  const results: number[] = []
  const consumer: GroupConsumer = await kafka.consumer({
    group: topic,
    topics: [topic],
    autoCommit: false,
    fetchWaitMs: 4000,
    async onAssigned(some) {
      const to = STARTS[start](results.length || undefined)
      results.length = 0
      if (to !== undefined) await consumer.seek(to, some)
    },
    ...options,
  })
  await consumer.ready()
  // A partition that was resumed alone must stay so.
  consumer.pause()
  consumer.resume(consumer.assignment)
  await (await kafka.producer()).sendBatch(topic, Array(4).fill({ value: 'v' }))
  const stopping = new AbortController()
  const handle = async ({ offset }: { offset: number }, { signal }: HandlerContext): Promise<void> => {
    signal.throwIfAborted()
    if (conduct.startsWith('stores')) results.push(offset)
    if (offset === 2 && !stopping.signal.aborted) {
      stopping.abort()
      await time.sleep(1000, conduct.endsWith('throws') ? { signal } : {})
    }
    if (conduct.endsWith('returns') && signal.aborted) return
    if (!conduct.startsWith('stores')) results.push(offset)
    if (offset === 3) void consumer.leave()
  }
  await assert.rejects(consumer.forEach(handle, { signal: stopping.signal }))
  await consumer.forEach(handle)
  return `${results}`
}

const ALL_STARTS = Object.keys(STARTS) as Stop['start'][]

for (const conduct of ['finishes', 'returns', 'throws', 'stores and throws'] as const) {
  for (const options of [{}, { autoCommit: { everyMs: 1e6 } }]) {
    test(`when forEach is called again, each record has one result: ${conduct}, ${JSON.stringify(options)}`, () =>
      runApplication(async (application) => {
        for (const start of ALL_STARTS) {
          const results = await resultsAfter(application, {
            conduct,
            options,
            start,
            topic: start.replaceAll(' ', '-'),
          })
          assert.deepEqual([start, results], [start, '0,1,2,3'])
        }
      }))
  }
}

test('an application that always seeks to one offset continues after an outage that its session survives', () =>
  runApplication(async (application) => {
    const onAssigned = (): Promise<void> => consumer.seek(0)
    const { consumer, lapse } = await memberOfThree(application, { autoCommit: false, onAssigned })
    const results: number[] = []
    await consumer.forEach(async ({ offset }, { signal }) => {
      if (offset === 1) await lapse()
      signal.throwIfAborted()
      results.push(offset)
      if (offset === 2) await consumer.leave()
    })
    assert.deepEqual(results, [0, 1, 2])
  }))

for (const [drainTimeoutMs, conduct, expected] of [
  [20_000, 'returns', '0,1'],
  [3_500, 'throws', '0'],
  [3_500, 'returns', ''],
  [3_500, 'finishes', ''],
] as const) {
  test(`a transaction in onRevoked has the output and the offset of a handler, or neither: it ${conduct} at its signal, and has ${drainTimeoutMs} ms`, (t) =>
    runApplication(async (application) => {
      const producer = await application.open().producer({ transactionalId: 'copy' })
      t.mock.method(process, 'emitWarning', () => {})
      const buffered: number[] = []
      const onRevoked = (): Promise<void> =>
        producer.transaction(async (transaction) => {
          for (const one of buffered) void transaction.send('out', { value: `${one}` })
          await transaction.sendOffsets(consumer)
        })
      const { kafka, consumer } = await memberOfThree(application, { autoCommit: false, onRevoked, drainTimeoutMs })
      void consumer.forEach(async ({ offset }, { signal }) => {
        signal.throwIfAborted()
        await application.time.sleep(4000, conduct === 'throws' ? { signal } : {})
        if (conduct === 'returns' && signal.aborted) return
        buffered.push(offset)
      })
      while (buffered.length === 0) await application.time.sleep(100)
      await application.time.sleep(100)
      await consumer.leave()
      const output = (await application.records('out')).map(({ value }) => value)
      const [committed] = await (await kafka.admin()).listGroupOffsets('g')
      assert.deepEqual([`${output}`, committed?.offset ?? 0], [expected, output.length])
    }))
}

test('the deadline of close ends a longer drain, and onRevoked still commits', () =>
  runApplication(async (application) => {
    const onRevoked = (): Promise<void> => consumer.commit()
    const { kafka, consumer } = await memberOfThree(application, {
      autoCommit: false,
      onRevoked,
      drainTimeoutMs: 20_000,
    })
    void consumer.forEach(async ({ offset }, { signal }) => await application.time.sleep(offset * 60_000, { signal }))
    await application.time.sleep(10_000)
    await kafka.close({ timeoutMs: 2000 })
    assert.equal((await (await application.open().admin()).listGroupOffsets('g'))[0]?.offset, 1)
  }))
