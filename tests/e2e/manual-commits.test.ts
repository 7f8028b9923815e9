/**
 * Each form of commit that docs/develop/consumers.md recommends, with a database that fails. The group must commit no
 * record that the database lacks, and must store and commit them all once it works.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { ConsumerRecord, GroupConsumer, GroupPartition } from '@ottla/client/consumer'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from '@ottla/testing'
import { waitUntil } from '../support/wait-until.ts'

type Insert = (rows: readonly ConsumerRecord[]) => Promise<void>

const GROUP = 'archive'
const PARTITIONS = [0, 1]
const DOWN = new Error('The database is down')
const fail = () => Promise.reject(DOWN)
const work = async () => {}

const inHandler = (keys?: number) => (consumer: GroupConsumer, insert: Insert) =>
  consumer.forEach(
    async (record, context) => {
      await insert([record])
      await context.commit()
    },
    keys === undefined ? {} : { concurrency: { partitions: 2, keys } },
  )

const FORMS: Record<string, (consumer: GroupConsumer, insert: Insert) => Promise<void>> = {
  'a handler': inHandler(),
  'a handler with concurrent keys': inHandler(4),
  'a batch handler': (consumer, insert) =>
    consumer.forEachBatch(async (batch, context) => {
      await insert([...batch.records()])
      await context.commit()
    }),
  async 'a loop over records'(consumer, insert) {
    for await (const record of consumer.records()) {
      await insert([record])
      await consumer.commit()
    }
  },
  async 'a loop over batches'(consumer, insert) {
    for await (const batch of consumer.batches()) {
      await insert([...batch.records()])
      await consumer.commit()
    }
  },
}

async function start(t: TestContext) {
  const stack = new AsyncDisposableStack()
  t.after(() => stack.disposeAsync())
  const cluster = stack.use(await TestCluster.start({ topics: [{ name: 'orders', partitions: PARTITIONS.length }] }))
  const connect = () => stack.use(new Kafka({ brokers: cluster.bootstrap }))
  const producer = await connect().producer()
  const admin = await connect().admin()
  const stored = new Set<string>()
  const database: { beforeInsert: Insert } = { beforeInsert: work }
  const insert: Insert = async (rows) => {
    await database.beforeInsert(rows)
    for (const { partition, offset } of rows) stored.add(`${partition}:${offset}`)
  }
  /** Appends four records to each partition. */
  const send = () =>
    producer.sendBatch(
      'orders',
      PARTITIONS.flatMap((partition) => [...'abcd'].map((key) => ({ partition, key, value: 'x' }))),
    )
  /** Returns the number of committed records, and fails if the database lacks one. */
  const committed = async (): Promise<number> => {
    const offsets = await admin.listGroupOffsets(GROUP)
    const ids = offsets.flatMap(({ partition, offset }) =>
      Array.from({ length: offset }, (_, n) => `${partition}:${n}`),
    )
    assert.deepEqual(
      ids.filter((id) => !stored.has(id)),
      [],
      'These records are lost',
    )
    return ids.length
  }
  await send()
  return { cluster, connect, database, insert, send, committed }
}

for (const [name, consume] of Object.entries(FORMS)) {
  test(`a commit in ${name} loses no record when the database fails`, async (t) => {
    const { cluster, connect, database, insert, send, committed } = await start(t)
    const run = async (kafka: Kafka) =>
      consume(await kafka.consumer({ group: GROUP, topics: ['orders'], from: 'beginning', autoCommit: false }), insert)
    database.beforeInsert = (rows) => (rows.some(({ offset }) => offset === 5) ? fail() : work())
    const first = connect()
    const failing = assert.rejects(run(first), DOWN)
    await cluster.caughtUp(GROUP)
    await send()
    await failing
    await first.close()
    assert.ok((await committed()) <= 10)

    database.beforeInsert = work
    const second = connect()
    const running = run(second)
    await cluster.caughtUp(GROUP)
    await second.close()
    await running
    assert.equal(await committed(), 16)
  })
}

test('a loop that retries within its body commits no record before the database has it', async (t) => {
  const { connect, database, insert, committed } = await start(t)
  const options = { group: GROUP, topics: ['orders'], from: 'beginning', autoCommit: false } as const
  const consumer = await connect().consumer(options)
  let stored = 0
  for await (const record of consumer.records()) {
    database.beforeInsert = fail
    await insert([record]).catch(async () => {
      assert.equal(await committed(), stored)
      database.beforeInsert = work
      await insert([record])
    })
    await (stored < 7 ? consumer.commit() : consumer.commit(record))
    if (++stored === 8) break
  }
  assert.equal(await committed(), 8)
})

/**
 * Buffers records, and commits the offsets of what it has stored from a timer and from `onRevoked`. Resolves when it has
 * buffered the first records. The timer fires when the test calls `tick`.
 */
async function startBuffer(kafka: Kafka, insert: Insert) {
  const buffer = new Set<ConsumerRecord>()
  const errors: unknown[] = []
  const idOf = ({ topic, partition }: ConsumerRecord | GroupPartition) => `${topic}-${partition}`
  const write = async (): Promise<void> => {
    const rows = [...buffer]
    if (rows.length === 0) return
    await insert(rows)
    const last = new Map<string, ConsumerRecord>()
    for (const row of rows) if (buffer.delete(row)) last.set(idOf(row), row)
    await consumer.commit(
      [...last.values()].map(({ topic, partition, offset }) => ({ topic, partition, offset: offset + 1 })),
    )
  }
  let flushing = Promise.resolve()
  const tick = (): Promise<void> => {
    flushing = flushing.then(write).catch((error) => void errors.push(error))
    return flushing
  }
  const discard = (partitions: readonly GroupPartition[]): void => {
    const gone = new Set(partitions.map(idOf))
    for (const row of buffer) if (gone.has(idOf(row))) buffer.delete(row)
  }
  const consumer = await kafka.consumer({
    group: GROUP,
    topics: ['orders'],
    from: 'beginning',
    autoCommit: false,
    onRevoked: (partitions) => tick().then(() => discard(partitions)),
    onLost: discard,
  })
  const running = consumer.forEach((record) => void buffer.add(record))
  const buffered = (count: number) => waitUntil(`${count} records are buffered`, () => buffer.size === count)
  await buffered(8)
  return { tick, errors, buffered, close: () => Promise.all([kafka.close(), running]) }
}

test('a timer’s flush that fails is not overtaken, and the next one stores its rows', async (t) => {
  const { connect, database, insert, send, committed } = await start(t)
  const { tick, buffered, errors } = await startBuffer(connect(), insert)
  const timeout = Promise.withResolvers<void>()
  database.beforeInsert = () => timeout.promise
  const first = tick()
  await send()
  await buffered(16)
  database.beforeInsert = work
  const second = tick()
  assert.equal(await committed(), 0)
  timeout.reject(DOWN)
  await Promise.all([first, second])
  assert.deepEqual(errors, [DOWN])
  assert.equal(await committed(), 16)
})

test('records that arrive during a flush go to the next member if the database then fails in onRevoked', async (t) => {
  const { connect, database, insert, send, committed } = await start(t)
  const first = await startBuffer(connect(), insert)
  database.beforeInsert = async () => {
    await send()
    await first.buffered(16)
    database.beforeInsert = fail
  }
  await first.tick()
  await first.close()
  assert.deepEqual(first.errors, [DOWN])
  assert.equal(await committed(), 8)

  database.beforeInsert = work
  const second = await startBuffer(connect(), insert)
  await second.close()
  assert.equal(await committed(), 16)
})

test('a buffer that is discarded in a rebalance while the database is down is delivered again', async (t) => {
  const { cluster, connect, database, insert, send, committed } = await start(t)
  const { tick } = await startBuffer(connect(), insert)
  database.beforeInsert = fail
  await tick()
  await cluster.rebalance(GROUP)
  await send()
  assert.equal(await committed(), 0)
  database.beforeInsert = work
  await waitUntil('all records are committed', async () => {
    await tick()
    return (await committed()) === 16
  })
})
