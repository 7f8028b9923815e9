/** Tests that work does not count once the application has seen that its session may have expired, unless it commits the work. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eachSeed, IS_LONG_RUN } from '@ottla/base/testing/seeds.ts'
import { LeaseModel, PATTERNS } from '../testing/lease-model.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { HandlerContext } from './group/handler-call.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

const QUICK_PATTERNS = ['concurrent keys return', 'forEachBatch returns', 'records breaks, and reads again']

for (const pattern of IS_LONG_RUN ? Object.keys(PATTERNS) : QUICK_PATTERNS) {
  test(`every committed record has been handled: ${pattern}`, async (t) => {
    // A member that waits for a stalled one reports that.
    t.mock.method(process, 'emitWarning', () => {})
    await eachSeed({ file: import.meta.url, count: IS_LONG_RUN ? 8 : 1 }, (seed) =>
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
  const onLost = (): void => assert.fail('The member keeps its partition')
  const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning', onLost, ...options })
  let hasLapsed = false
  const lapse = async (): Promise<void> => {
    if (hasLapsed) return
    hasLapsed = true
    network.cutOneWay('broker', 'process-0')
    while (consumer.isAssignmentCurrent) await time.sleep(100)
    network.heal('broker', 'process-0')
    while (!consumer.isAssignmentCurrent) await time.sleep(100)
  }
  return { kafka, consumer, lapse }
}

for (const [isCommitted, expected] of [
  [false, [0, 1, 1, 2]],
  [true, [0, 1, 2]],
] as const) {
  test(`late work is ${isCommitted ? 'not repeated after an explicit commit' : 'repeated after a renewal'}`, async () => {
    for (const isLoop of [false, true]) {
      await runApplication(async (application) => {
        const { consumer, lapse } = await memberOfThree(application)
        const offsets: number[] = []
        const handle = async ({ offset }: { offset: number }, source: { commit(): Promise<void> }): Promise<void> => {
          offsets.push(offset)
          if (offset === 1) await lapse()
          if (offset === 1 && isCommitted) await source.commit()
          if (offset === 2) await consumer.leave()
        }
        if (isLoop) for await (const record of consumer.records()) await handle(record, consumer)
        else await consumer.forEach(handle)
        assert.deepEqual(offsets, expected)
      })
    }
  })
}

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
  test(`late work has its effect once, in transactions of ${size} records`, () =>
    runApplication(async (application) => {
      const { consumer, lapse } = await memberOfThree(application, { autoCommit: false })
      const producer = await application.open().producer({ transactionalId: 'copy' })
      const errors: string[] = []
      let buffered: number[] = []
      for await (const { offset } of consumer.records()) {
        buffered.push(offset)
        if (offset === 1) await lapse()
        if ((offset + 1) % size !== 0) continue
        const offsets = buffered
        buffered = []
        try {
          await producer.transaction(async (transaction) => {
            for (const one of offsets) void transaction.send('out', { value: `${one}` })
            await transaction.sendOffsets(consumer)
          })
          if (offset === 2) break
        } catch (error) {
          errors.push(`${error}`)
          await consumer.seek(offsets[0]!)
        }
      }
      assert.equal((await application.records('out')).map(({ value }) => `${value}`).join(' '), '0 1 2')
      assert.match(errors.join(), size === 1 ? /^$/ : /^[^,]*session may have expired while it processed "t-0"/)
    }))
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

for (const [what, expected] of [
  ['seeks to the end', '0,1,2,3'],
  ['has sought back for a backfill', '0,1,2,3'],
  ['seeks to the end until it has stored an offset', '0,1,2,3'],
  ['commits now and then', '0,1,2,2,3'],
  ['commits now and then, and discards in onRevoked', '0,1,2,1,2,3'],
  ['always seeks to the beginning', '0,1,2,3'],
  ['always seeks to 0', '0,1,2,2,3'],
  ['returns early', '0,1,2,3'],
  ['has resumed one partition', '0,1,2,2,3'],
  ['seeks once it has stored an offset', '0,1,2,3'],
  ['stores its offset and throws', '0,1,2,3'],
] as const) {
  test(`after a stop during a handler, an application that ${what} continues in the right place`, (t) =>
    runApplication(async ({ open, time }) => {
      const kafka = open()
      await (await kafka.admin()).createTopics([{ name: 't' }])
      const fill = async () => await (await kafka.producer()).sendBatch('t', Array(4).fill({ value: 'v' }))
      if (what.includes('backfill')) await fill()
      const offsets: number[] = []
      const consumer: GroupConsumer = await kafka.consumer({
        group: 'g',
        topics: ['t'],
        ...(what !== 'has resumed one partition' && { autoCommit: false }),
        ...(what.includes('discards') && { onRevoked: () => {} }),
        async onAssigned(some) {
          if (what.includes('to 0')) await consumer.seek(0, some)
          if (what.includes('beginning')) await consumer.seek('beginning', some)
          if (what.includes('the end')) await consumer.seek('end', some)
          if (what.includes('stores') || (what.includes('stored') && offsets.length > 0))
            await consumer.seek(offsets.length, some)
        },
      })
      await consumer.ready()
      consumer.pause()
      consumer.resume(consumer.assignment)
      await (what.includes('backfill') ? consumer.seek(0) : fill())
      const stop = new AbortController()
      const handle = async ({ offset }: { offset: number }, { signal, commit }: HandlerContext): Promise<void> => {
        if (offset === 2) stop.abort()
        if (what === 'returns early') await time.sleep(10)
        if (signal.aborted) return
        offsets.push(offset)
        if (offset === 0 && what.includes('commits')) await commit()
        await time.sleep(10, what.includes('throws') ? { signal } : {})
      }
      await assert.rejects(consumer.forEach(handle, { signal: stop.signal }))
      void consumer.forEach(handle)
      await time.sleep(2000)
      if (what === 'always seeks to 0' || what === 'returns early')
        t.todo('Calling forEach again after it has aborted a handler can skip or repeat records')
      assert.equal(`${offsets}`, expected)
    }))
}

for (const conduct of ['finishes', 'throws', 'returns']) {
  test(`a transaction in onRevoked has the output and the offset of a handler that ${conduct} at its signal, or neither`, (t) =>
    runApplication(async (application) => {
      const producer = await application.open().producer({ transactionalId: 'copy' })
      const buffered: number[] = []
      const onRevoked = (): Promise<void> =>
        producer.transaction(async (transaction) => {
          for (const one of buffered) void transaction.send('out', { value: `${one}` })
          await transaction.sendOffsets(consumer)
        })
      const { kafka, consumer } = await memberOfThree(application, { autoCommit: false, onRevoked })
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
      assert.equal(`${output}`, conduct === 'finishes' ? '0,1' : '0')
      if (conduct === 'returns')
        t.todo('A flush of a transaction commits the record of a handler that has returned early')
      assert.equal(committed?.offset, output.length)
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
