/** Tests that the records of a loop that has failed, or of an aborted transaction, are delivered again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Transaction } from '../producer/transaction.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { ConsumerRecord, FetchedBatch } from './fetched-batch.ts'
import type { HandlerContext } from './group/handler-call.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

const FAILURE = new Error('The database is down')
const ALL = ['0:0', '0:1', '0:2', '0:3', '1:0', '1:1', '1:2', '1:3']
const nameOf = ({ partition, offset }: ConsumerRecord): string => `${partition}:${offset}`

/** Starts a member of two partitions, each with two batches of two records. */
async function member(application: Application, options: Partial<GroupConsumerOptions> = {}) {
  const kafka = application.open()
  const admin = await kafka.admin()
  await admin.createTopics([{ name: 't', partitions: 2 }, { name: 'out' }, { name: 'dead' }])
  const plain = await kafka.producer()
  for (const partition of [0, 0, 1, 1]) await plain.sendBatch('t', Array(2).fill({ partition, value: 'v' }))
  const group = { group: 'g', topics: ['t'], from: 'beginning', autoCommit: false, batchRecordsMax: 2 } as const
  const consumer = await kafka.consumer({ ...group, ...options })
  const producer = await kafka.producer({ transactionalId: 'copy', transactionTimeoutMs: 5_000 })
  const committed = async (): Promise<number> =>
    (await admin.listGroupOffsets('g')).reduce((sum, { offset }) => sum + offset, 0)
  const output = async (): Promise<string[]> => (await application.records('out')).map(({ value }) => `${value}`).sort()
  return { kafka, consumer, producer, committed, output, deadLetters: { producer: plain, topic: 'dead' } }
}

function copy(transaction: Transaction, records: readonly ConsumerRecord[]): void {
  for (const record of records) void transaction.send('out', { value: nameOf(record) })
}

const recordsOf = (item: ConsumerRecord | FetchedBatch): ConsumerRecord[] =>
  'records' in item ? item.records() : [item]

for (const loop of ['records', 'batches'] as const) {
  const size = loop === 'records' ? 1 : 2

  for (const autoCommit of [false, { everyMs: 100 }] as const) {
    test(`${loop}: no commit covers the record at which a loop has thrown, and it comes again (${JSON.stringify(autoCommit)})`, () =>
      runApplication(async (application) => {
        const { time } = application
        const { consumer, committed } = await member(application, { autoCommit })
        const stored: string[] = []
        const timer = (async () => {
          while (stored.length === 0) await time.sleep(100)
          await time.sleep(500)
          await consumer.commit()
        })()
        await assert.rejects(async () => {
          for await (const item of consumer[loop]()) {
            if (stored.length > 0) throw await timer.then(() => FAILURE)
            stored.push(...recordsOf(item).map(nameOf))
          }
        }, FAILURE)
        await consumer.commit()
        assert.equal(await committed(), size)
        for await (const item of consumer[loop]()) {
          stored.push(...recordsOf(item).map(nameOf))
          await consumer.commit(item)
          if (stored.length === ALL.length) break
        }
        assert.deepEqual([stored.sort(), await committed()], [ALL, ALL.length])
      }))
  }

  test(`${loop}: a transaction rejects the consumer's offsets after a break, because it may have the output of that record`, () =>
    runApplication(async (application) => {
      const { consumer, producer, output } = await member(application)
      const committing = producer.transaction(async (transaction) => {
        for await (const item of consumer[loop]()) if (copy(transaction, recordsOf(item)) === undefined) break
        await transaction.sendOffsets(consumer)
      })
      await assert.rejects(committing, { name: 'RangeError', message: /call sendOffsets before you break/ })
      assert.deepEqual(await output(), [])
    }))

  test(`${loop}: a record comes again however often the loop throws at it`, () =>
    runApplication(async (application) => {
      const { consumer, committed } = await member(application)
      const seen = new Set<string>()
      for (let count = 0; count < 3; count++) {
        await assert.rejects(async () => {
          for await (const item of consumer[loop]()) throw seen.add(nameOf(recordsOf(item)[0]!)) && FAILURE
        }, FAILURE)
        await consumer.commit()
      }
      assert.deepEqual([seen.size, await committed()], [1, 0])
    }))

  for (const remedy of ['commits before it', 'seeks after it']) {
    test(`${loop}: a transaction accepts the consumer's offsets after a break if the application ${remedy}`, () =>
      runApplication(async (application) => {
        const { consumer, producer, committed } = await member(application)
        for await (const item of consumer[loop]()) {
          if (remedy.startsWith('commits')) await consumer.commit(item)
          break
        }
        if (remedy.startsWith('seeks')) await consumer.seek(0)
        await producer.transaction((transaction) => transaction.sendOffsets(consumer))
        assert.equal(await committed(), remedy.startsWith('commits') ? size : 0)
      }))
  }

  for (const failure of ['throws', 'a send fails', 'times out', 'throws before sendOffsets']) {
    test(`${loop}: a transaction that spans both partitions and ${failure} rewinds the consumer`, () =>
      runApplication(async (application) => {
        const { consumer, producer, committed, output } = await member(application)
        const copySome = (count: number, fails: boolean): Promise<void> =>
          producer.transaction(async (transaction) => {
            let left = count
            for await (const item of consumer[loop]()) {
              copy(transaction, recordsOf(item))
              left -= size
              if (left > 0) continue
              if (fails && failure === 'throws before sendOffsets') throw FAILURE
              if (fails && failure === 'a send fails')
                await transaction.send('out', { value: Buffer.alloc(2_000_000) }).catch(() => {})
              await transaction.sendOffsets(consumer)
              break
            }
            if (fails && failure === 'throws') throw FAILURE
            if (fails) await application.time.sleep(30_000)
          })
        await copySome(2, false)
        await assert.rejects(copySome(4, true))
        await consumer.commit()
        assert.equal(await committed(), 2)
        await copySome(6, false)
        assert.deepEqual([await output(), await committed()], [ALL, ALL.length])
      }))
  }
}

for (const from of ['context', 'consumer', 'explicit offsets']) {
  for (const conduct of ['ignores the error', 'retries', 'commits to skip the batch']) {
    test(`sendOffsets(${from}): a handler whose transaction has aborted ${conduct}`, () =>
      runApplication(async (application) => {
        const { consumer, producer, committed, output } = await member(application)
        let [attempts, calls] = [0, 0]
        void consumer.forEachBatch(async (batch, context) => {
          const { topic, partition, nextOffset: offset } = batch
          const given = from === 'explicit offsets' ? [{ topic, partition, offset }] : batch
          const attempt = (): Promise<void> =>
            producer.transaction(async (transaction) => {
              copy(transaction, batch.records())
              await transaction.sendOffsets(from === 'context' ? context : consumer, given)
              if (++attempts === 2) throw FAILURE
            })
          calls++
          await attempt().catch(async () => {
            if (conduct === 'retries') await attempt()
            else if (conduct.startsWith('commits')) await context.commit()
          })
        })
        await application.time.sleep(20_000)
        const copied = await output()
        assert.deepEqual([await committed(), calls], [ALL.length, conduct === 'ignores the error' ? 5 : 4])
        assert.deepEqual([copied.length, new Set(copied).size], conduct.startsWith('commits') ? [6, 6] : [8, 8])
      }))
  }
}

test('with concurrency, an aborted transaction rewinds its partition while the handler of another one runs', () =>
  runApplication(async (application) => {
    const { time } = application
    const { consumer, producer } = await member(application)
    const contexts: HandlerContext[] = []
    const seen: string[] = []
    const handle = async (record: ConsumerRecord, context: HandlerContext): Promise<void> => {
      seen.push(nameOf(record))
      if (record.partition === 0) contexts.push(context)
      else if (record.offset === 0) await time.sleep(15_000)
    }
    void consumer.forEach(handle, { concurrency: 2 })
    while (contexts.length < 4) await time.sleep(100)
    const failing = producer.transaction((one) => one.sendOffsets(contexts[3]!).then(() => assert.fail(FAILURE)))
    await assert.rejects(failing, FAILURE)
    await time.sleep(5_000)
    assert.deepEqual(seen.sort(), ['0:0', '0:0', '0:1', '0:1', '0:2', '0:2', '0:3', '0:3', '1:0'])
  }))

test('after a rewind, a transaction rejects the offsets of the consumer, and explicit ones skip the repeat', () =>
  runApplication(async (application) => {
    const { consumer, producer, committed, output } = await member(application)
    const rows: ConsumerRecord[] = []
    const reading = consumer.forEach((record) => void rows.push(record))
    while (rows.length < ALL.length) await application.time.sleep(100)
    consumer.pause()
    const flush = (end: (transaction: Transaction) => Promise<unknown>): Promise<unknown> =>
      producer.transaction(async (transaction) => {
        copy(transaction, rows)
        await end(transaction)
      })
    await assert.rejects(
      flush((one) => one.sendOffsets(consumer).then(() => assert.fail(FAILURE))),
      FAILURE,
    )
    await assert.rejects(
      flush((one) => one.sendOffsets(consumer)),
      /an aborted transaction has rewound "t-\d"/,
    )
    await flush((one) =>
      one.sendOffsets(
        consumer,
        [0, 1].map((partition) => ({ topic: 't', partition, offset: 4 })),
      ),
    )
    rows.length = 0
    await flush((one) => one.sendOffsets(consumer))
    consumer.resume()
    await application.time.sleep(5_000)
    await flush((one) => one.sendOffsets(consumer))
    assert.deepEqual([rows, await output(), await committed()], [[], ALL, ALL.length])
    await Promise.all([consumer.leave(), reading])
  }))

test('a rewind keeps the attempts of a record, and takes back no dead letter', (t) =>
  runApplication(async (application) => {
    t.mock.method(process, 'emitWarning', () => {})
    const { consumer, producer, output, deadLetters } = await member(application)
    const attempts: number[] = []
    const isBad = (record: ConsumerRecord): boolean => ['1:1', '1:2'].includes(nameOf(record))
    const handle = async (record: ConsumerRecord, { attempt }: { attempt: number }): Promise<void> => {
      if (record.offset === 0) return
      if (isBad(record)) attempts.push(attempt)
      await producer.transaction(async (transaction) => {
        copy(transaction, [record])
        await transaction.sendOffsets(consumer, record)
        if (isBad(record)) throw FAILURE
      })
    }
    void consumer.forEach(handle, { attempts: 3, deadLetters })
    await application.time.sleep(30_000)
    assert.deepEqual(
      [attempts, await output()],
      [
        [1, 2, 3, 1, 2, 3],
        ['0:1', '0:2', '0:3', '1:3'],
      ],
    )
    assert.equal((await application.records('dead')).length, 2)
  }))

for (const way of ['forEach', 'forEachBatch'] as const) {
  test(`${way}: a dead letter does not cancel the rewind of the buffered records before it`, (t) =>
    runApplication(async (application) => {
      t.mock.method(process, 'emitWarning', () => {})
      const { consumer, producer, output, deadLetters } = await member(application, { batchRecordsMax: 1 })
      await consumer.ready()
      consumer.pause([{ topic: 't', partition: 1 }])
      const rows: ConsumerRecord[] = []
      const handle = async (item: ConsumerRecord | FetchedBatch): Promise<void> => {
        if (rows.push(...recordsOf(item)) < 3) return
        await producer.transaction(async (transaction) => {
          await transaction.sendOffsets(consumer, item)
          const records = rows.splice(0)
          if (records.some(({ offset }) => offset === 2)) throw FAILURE
          copy(transaction, records)
        })
      }
      void consumer[way](handle, { attempts: 2, deadLetters })
      await application.time.sleep(30_000)
      assert.deepEqual([await output(), (await application.records('dead')).length], [['0:0', '0:1', '0:3'], 1])
    }))
}

test('a handler that always hides the failure of its transaction gets its batch with a backoff, and a warning', (t) =>
  runApplication(async (application) => {
    const { mock } = t.mock.method(process, 'emitWarning', () => {})
    const { consumer, producer, committed } = await member(application)
    let failures = 0
    void consumer.forEachBatch(async ({ partition }, context) => {
      const committing = producer.transaction(async (transaction) => {
        await transaction.sendOffsets(context)
        if (partition === 0) throw FAILURE
      })
      await committing.catch(() => failures++)
    })
    await application.time.sleep(30_000)
    assert.deepEqual([failures > 3 && failures < 9, await committed()], [true, 4], `${failures}`)
    assert.match(`${mock.calls[0]?.arguments}`, /3 transactions have aborted at offset 0 of "t-0".*OTTLA_RETRYING/)
  }))

for (const isExplicit of [false, true]) {
  test(`a timer that ${isExplicit ? 'keeps its buffer, and sends explicit offsets,' : 'discards its buffer'} after an abort copies each record once`, () =>
    runApplication(async (application) => {
      const { time } = application
      const { kafka, consumer, producer, output } = await member(application)
      const rows: ConsumerRecord[] = []
      void consumer.forEach(async (record) => {
        if (record.offset === 4) await time.sleep(2000)
        rows.push(record)
      })
      for (let tick = 0; tick < 4; tick++) {
        await time.sleep(10_000)
        const records = [...rows]
        const ends = new Map(records.map(({ partition, offset }) => [partition, offset + 1]))
        const offsets = Array.from(ends, ([partition, offset]) => ({ topic: 't', partition, offset }))
        const committing = producer.transaction(async (transaction) => {
          copy(transaction, records)
          await transaction.sendOffsets(consumer, isExplicit ? offsets : undefined)
          if (tick > 0) return
          // The handler of this record is still running when the transaction aborts.
          await kafka.send('t', { partition: 0, value: 'v' })
          throw await time.sleep(500).then(() => FAILURE)
        })
        await committing.then(
          () => rows.splice(0, records.length),
          () => isExplicit || rows.splice(0),
        )
      }
      assert.deepEqual(await output(), [...ALL, '0:4'].sort())
    }))
}

test('a transaction whose commit has no response is looked up before its records come again', () =>
  runApplication(async (application) => {
    const { time, network } = application
    const { consumer, output } = await member(application)
    const producer = await application
      .open()
      .producer({ transactionalId: 'slow', deliveryTimeoutMs: 3000, requestTimeoutMs: 1000 })
    const rows: ConsumerRecord[] = []
    void consumer.forEach((record) => void rows.push(record))
    while (rows.length < ALL.length) await time.sleep(100)
    const committing = producer.transaction(async (transaction) => {
      await transaction.sendBatch(
        'out',
        rows.splice(0).map((record) => ({ value: nameOf(record) })),
      )
      await transaction.sendOffsets(consumer)
      network.cutOneWay('broker', 'process-1')
    })
    await assert.rejects(committing, { name: 'DeliveryTimeoutError' })
    network.heal('broker', 'process-1')
    await time.sleep(10_000)
    assert.deepEqual([rows, await output()], [[], ALL])
  }))
