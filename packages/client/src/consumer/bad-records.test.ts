/** Tests that a bad record affects only itself and is reported, and the limit of a batch. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { ConsumerRecord, FetchedBatch } from './fetched-batch.ts'

const GROUP = { group: 'g', topics: ['t'], from: 'beginning', fetchWaitMs: 5000 } as const
const backoff = { firstMs: 10, maxMs: 10 }
const upTo = (length: number): number[] => Array.from({ length }, (_, index) => index)

function warningsOf(t: TestContext): string[] {
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (message: string, ...[, code]: string[]) => warnings.push(`${code} ${message}`))
  return warnings
}

/** Fills both partitions with batches of these sizes. Each value is `PARTITION:OFFSET`. */
async function filled({ open, time }: Application, sizes: readonly number[]) {
  const kafka = open()
  const admin = await kafka.admin()
  await admin.createTopics([{ name: 't', partitions: 2 }, { name: 'dead' }])
  const producer = await kafka.producer()
  const values: string[] = []
  for (const partition of [0, 1]) {
    let offset = 0
    for (const size of sizes) {
      const records = upTo(size).map(() => ({ partition, value: `${partition}:${offset++}` }))
      values.push(...records.map(({ value }) => value))
      await producer.sendBatch('t', records)
    }
  }
  const untilCommitted = async (): Promise<void> => {
    while ((await admin.listGroupOffsets('g')).reduce((sum, { offset }) => sum + offset, 0) < values.length)
      await time.sleep(2000)
  }
  return { kafka, values, untilCommitted, deadLetters: { producer, topic: 'dead' } }
}

test('the bad records of a batch become dead letters with their own errors, and the others succeed once, in order', async (t) => {
  warningsOf(t)
  await eachSeed({ file: import.meta.url, count: 8 }, (seed) =>
    runApplication(async (application) => {
      const random = seededRandom(seed)
      const { kafka, values, untilCommitted, deadLetters } = await filled(
        application,
        upTo(4).map(() => 1 + random.below(20)),
      )
      const bad = values.filter(() => random.below([1, 3, 10, 30][seed % 4]!) === 0)
      const batchRecordsMax = [Number.POSITIVE_INFINITY, 7, 1][seed % 3]!
      const consumer = await kafka.consumer({ ...GROUP, batchRecordsMax })
      const stored: string[][] = [[], []]
      void consumer.forEachBatch(
        (batch, { attempt }) => {
          const some = batch.records().map(({ value }) => `${value}`)
          const culprit = some.find((value) => bad.includes(value))
          if (culprit !== undefined) throw new Error(culprit)
          if (attempt === 1 && random.below(4) === 0) throw new Error('A good record may fail once')
          stored[batch.partition]!.push(...some)
        },
        { attempts: 2, backoff, deadLetters, concurrency: 1 + random.below(2) },
      )
      await untilCommitted()
      assert.deepEqual(
        stored.flat(),
        values.filter((value) => !bad.includes(value)),
      )
      const letters = (await application.records('dead')).map(
        ({ value, headers }) => `${value} ${headers.at(-2)!.value}`,
      )
      assert.deepEqual(letters.sort(), bad.map((value) => `${value} ${value}`).sort())
      assert.equal((await kafka.client()).metrics().deadLetters, bad.length)
    }),
  )
})

test('one bad record of 1,024 costs two calls for each halving', (t) =>
  runApplication(async (application) => {
    warningsOf(t)
    const { kafka, untilCommitted, deadLetters } = await filled(application, [1024])
    let calls = 0
    const handle = (batch: FetchedBatch): void => {
      calls += batch.partition
      assert.ok(batch.records().every(({ value }) => `${value}` !== '1:700'))
    }
    void (await kafka.consumer(GROUP)).forEachBatch(handle, { attempts: 3, backoff, deadLetters })
    await untilCommitted()
    assert.equal(calls, 3 + 2 * 10 + 2)
  }))

test('the other partitions get their turns while a batch is halved', (t) =>
  runApplication(async (application) => {
    warningsOf(t)
    const { kafka, untilCommitted, deadLetters } = await filled(application, [128])
    const calls: number[] = []
    const handle = ({ partition }: FetchedBatch): void => {
      calls.push(partition)
      throw new Error('The service is down')
    }
    void (await kafka.consumer(GROUP)).forEachBatch(handle, { deadLetters })
    await untilCommitted()
    const turns = calls
      .join('')
      .match(/0+|1+/g)!
      .map(({ length }) => length)
    assert.equal(turns.length, 8)
    assert.ok(Math.max(...turns) < 70, `${turns}`)
  }))

test('a few bad records cost their partition no turn', (t) =>
  runApplication(async (application) => {
    warningsOf(t)
    const { kafka, untilCommitted, deadLetters } = await filled(application, [128])
    let calls = ''
    const handle = (batch: FetchedBatch): void => {
      calls += batch.partition
      assert.ok(batch.records().every(({ offset }) => offset % 50 !== 25))
    }
    void (await kafka.consumer(GROUP)).forEachBatch(handle, { deadLetters })
    await untilCommitted()
    assert.match(calls, /^0+1+$/)
  }))

test('halving does not wait for the concurrent handler of another partition', (t) =>
  runApplication(async (application) => {
    warningsOf(t)
    const { kafka, deadLetters } = await filled(application, [64])
    const handle = async ({ partition }: FetchedBatch): Promise<void> => {
      await application.time.sleep(partition === 0 ? 10 : 20_000)
      assert.equal(partition, 1)
    }
    void (await kafka.consumer(GROUP)).forEachBatch(handle, { deadLetters, concurrency: 2 })
    await application.time.sleep(15_000)
    assert.equal((await application.records('dead')).length, 64)
  }))

for (const way of ['forEachBatch', 'batches']) {
  test(`${way}: batchRecordsMax splits a batch, and each part describes and commits only itself`, () =>
    runApplication(async (application) => {
      const { kafka, untilCommitted } = await filled(application, [8])
      for (const wrong of [{ batchRecordsMax: 0 }, { batchRecordsMax: 1.5 }, { drainTimeoutMs: -1 }])
        await assert.rejects(kafka.consumer({ ...GROUP, ...wrong }), RangeError)
      const consumer = await kafka.consumer({ ...GROUP, batchRecordsMax: 3, autoCommit: false })
      const seen: string[] = []
      const handle = async (batch: FetchedBatch): Promise<void> => {
        await consumer.commit(batch)
        const { baseOffset, lastOffset, recordCount } = batch.header
        const done = consumer.assignment.find(({ partition }) => partition === 0)!.offset
        if (batch.partition === 0)
          seen.push(`${batch.records().map(({ offset }) => offset)} ${baseOffset}-${lastOffset} ${recordCount} ${done}`)
      }
      void untilCommitted().then(() => consumer.leave())
      if (way === 'batches') for await (const batch of consumer.batches()) await handle(batch)
      else await consumer.forEachBatch(handle)
      assert.deepEqual(seen, ['0,1,2 0-2 3 3', '3,4,5 3-5 3 6', '6,7 6-7 2 8'])
    }))
}

test('dead letters and endless retries are counted, and each is reported once a minute', (t) =>
  runApplication(async (application) => {
    const warnings = warningsOf(t)
    const { kafka, deadLetters } = await filled(application, [5])
    let retries = 0
    const handle = ({ partition }: ConsumerRecord): never => {
      retries += partition
      throw partition === 0 ? new Error('no JSON') : Object.assign(new Error('no database'), { blame: 'transient' })
    }
    void (await kafka.consumer(GROUP)).forEach(handle, { deadLetters, backoff: { firstMs: 5000, maxMs: 5000 } })
    await application.time.sleep(100_000)
    assert.equal(warnings.length, 3)
    assert.match(warnings[0]!, /^OTTLA_DEAD_LETTER Group "g": .* offset 0 of "t-0" .* "dead": no JSON$/)
    assert.match(warnings[1]!, /^OTTLA_RETRYING .* 3 times at offset 0 of "t-1".*: no database$/)
    assert.match(warnings[2]!, /no database \(\d+ more since the last warning\)$/)
    assert.partialDeepStrictEqual((await kafka.client()).metrics(), { deadLetters: 5, handlerRetries: retries })
  }))

test('a record that is too large for a dead letter is named, and passes after the remedy', (t) =>
  runApplication(async (application) => {
    warningsOf(t)
    const { kafka, deadLetters, untilCommitted } = await filled(application, [1])
    await (await kafka.admin()).createTopics([{ name: 'small', configs: { 'max.message.bytes': '200' } }])
    const consumer = await kafka.consumer(GROUP)
    const handle = ({ partition }: ConsumerRecord): void => assert.ok(partition === 0, 'no JSON')
    const message = /offset 0 of "t-1" as a dead letter .* recordBytesMax .* max\.message\.bytes .*: no JSON$/
    const producer = await kafka.producer({ recordBytesMax: 200 })
    await assert.rejects(consumer.forEach(handle, { deadLetters: { producer, topic: 'dead' } }), {
      name: 'RecordTooLargeError',
      message,
    })
    await assert.rejects(consumer.forEach(handle, { deadLetters: { ...deadLetters, topic: 'small' } }), {
      error: 'MESSAGE_TOO_LARGE',
      message,
    })
    void consumer.forEach(handle, { deadLetters })
    await untilCommitted()
  }))

async function stallingMember(application: Application, protocol: 'classic' | 'consumer') {
  const { time, network, open } = application
  const { untilCommitted } = await filled(application, [6])
  network.delay('a', 'broker', () => 1)
  const process = new StallingProcess(time, network.join('a'))
  const ports = { network: process.network, clock: process, timers: process, random: seededRandom(1) }
  return { process, untilCommitted, consumer: await open({ ports }).consumer({ ...GROUP, protocol }) }
}

for (const [way, protocol, named] of [
  ['forEach', 'consumer', 'record at offset 3'],
  ['forEach that goes on', 'classic', 'record at offset 3'],
  ['records', 'classic', 'record at offset 3'],
  ['keys', 'consumer', 'records? at offsets? (3|[23] to [34])'],
  ['forEachBatch', 'consumer', 'records at offsets 0 to 5'],
] as const) {
  test(`${way}: a record that costs the session three times is named`, () =>
    runApplication(async (application) => {
      const { process, consumer } = await stallingMember(application, protocol)
      let count = 0
      const handle = async ({ value }: ConsumerRecord): Promise<void> => {
        if (`${value}` !== '1:3') return
        count++
        process.stall(50_000)
        if (way === 'forEach that goes on') await process.sleep(10_000)
      }
      const read = async (): Promise<void> => {
        if (way === 'records') for await (const record of consumer.records()) await handle(record)
        else if (way === 'forEachBatch')
          await consumer.forEachBatch((batch) => Promise.all(batch.records().map(handle)))
        else await consumer.forEach(handle, { concurrency: way === 'keys' ? { keys: 2 } : 1 })
      }
      await assert.rejects(read(), {
        name: 'ProcessingTimeoutError',
        message: new RegExp(`${named} of "t-1".*session timeout`),
      })
      assert.equal(count, 3)
    }))
}

for (const [what, values] of [
  ['two stalls at each of two records', ['1:1', '1:1', '1:3', '1:3']],
  ['outages of the network at one record', ['1:3', '1:3', '1:3']],
] as const) {
  test(`${what} do not stop the consumer`, () =>
    runApplication(async (application) => {
      const { process, consumer, untilCommitted } = await stallingMember(application, 'consumer')
      const left: string[] = [...values]
      void untilCommitted().then(() => consumer.leave())
      await consumer.forEach(async ({ value }) => {
        if (`${value}` !== left[0]) return
        left.shift()
        if (what.includes('stalls')) return process.stall(50_000)
        application.network.cut('a', 'broker')
        process.stall(1000)
        await process.sleep(50_000)
        application.network.heal('a', 'broker')
      })
      assert.deepEqual(left, [])
    }))
}
