/**
 * When producers fill a disk, only producers are affected. Without a reserve, a broker reports an error for each
 * partition and keeps running. In both cases it has every record that it acknowledged.
 */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { type Client, openClient } from '@ottla/client'
import { createTopics, deleteTopics, listGroupOffsets } from '@ottla/client/admin'
import type { BrokerConnection } from '@ottla/client/connection'
import { GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import type { ErrorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { recordsOf } from '../support/partition-contents.ts'
import { batchOf, connect, createTopic, fetchOnce, produce } from '../support/requests.ts'
import { SmallDisk } from '../support/small-disk.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const MEBIBYTE = 1_048_576
const DISK_BYTES = 48 * MEBIBYTE
const ENLARGED_BYTES = 128 * MEBIBYTE
const TOPIC = 'filling'
/** This many batches exceed the disk's capacity. If the broker never reports a full disk, the test fails. */
const BATCHES_MAX = 100
const PADDING = 'x'.repeat(900_000)

const disk = await SmallDisk.mount(DISK_BYTES)
const skip = 'skip' in disk ? { skip: disk.skip } : {}

after(async () => {
  if (!('skip' in disk)) await disk[Symbol.asyncDispose]()
})

test('a broker that cannot start on a completely full disk says so, and starts once there is space', skip, async () => {
  await using disks = new AsyncDisposableStack()
  const dataDir = await dataDirectoryOn(disks, 1)
  await (await BrokerProcess.start({ dataDir })).stop()
  assert.throws(() => writeFileSync(`${dataDir}/other`, Buffer.alloc(ENLARGED_BYTES)), { code: 'ENOSPC' })
  await assert.rejects(BrokerProcess.start({ dataDir }), /If the disk is full, free a few MiB/)
  rmSync(`${dataDir}/other`)
  await using broker = await BrokerProcess.start({ dataDir })
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
})

for (const brokers of [1, 3]) {
  test(
    `a producer fills the disks of ${brokers} broker(s): groups, restarts and topic deletion keep working`,
    skip,
    async () => {
      await using disks = new AsyncDisposableStack()
      const dataDir = await dataDirectoryOn(disks, brokers)
      const args = ['--set', 'group.initial.rebalance.delay.ms=0', ...(brokers > 1 ? ['--brokers', `${brokers}`] : [])]
      const alarms = ({ logLines }: BrokerProcess) =>
        logLines.filter((line) => /\b(warn|error)\b/i.test(line) && !line.includes('cluster.created'))
      {
        await using broker = await BrokerProcess.start({ dataDir, args })
        await using client = await openClient({ bootstrap: broker.bootstrap })
        await createTopics(
          client,
          [TOPIC, 'orders'].map((name) => ({ name, partitions: 1, replicationFactor: brokers })),
        )
        await using producer = new Producer(client)
        await producer.sendBatch('orders', [{ value: 'a' }, { value: 'b' }])
        assert.match(await fillUntilRejected(client), /disk is almost full/)
        assert.equal(await consumeAndCommit(client), 'a')
        assert.equal(alarms(broker).length, brokers, broker.logLines.join('\n'))
        for (const line of alarms(broker)) assert.match(line, /almost full/)
        assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
      }
      await using broker = await BrokerProcess.start({ dataDir, args })
      await using client = await openClient({ bootstrap: broker.bootstrap })
      assert.equal(await consumeAndCommit(client), 'b')
      await using producer = new Producer(client)
      const retried = producer.send('orders', { value: 'c' })
      assert.deepEqual(await readValues(client, 'orders'), ['a', 'b'])
      assert.equal((await deleteTopics(client, [TOPIC]))[0]!.error, null)
      await retried
      assert.deepEqual(await readValues(client, 'orders'), ['a', 'b', 'c'])
    },
  )
}

/**
 * Returns the error that a producer gets in the end. A slow machine can exceed the short timeouts too, so other errors
 * do not stop it.
 */
async function fillUntilRejected(client: Client): Promise<string> {
  await using producer = new Producer(client, { deliveryTimeoutMs: 2000, requestTimeoutMs: 1500 })
  let failure = 'no failure'
  for (let count = 0; count < BATCHES_MAX && !failure.includes('almost full'); count++)
    failure = await producer.send(TOPIC, { value: PADDING }).then(() => failure, String)
  return failure
}

/** Returns a data directory in which each broker has its own small disk. */
async function dataDirectoryOn(disks: AsyncDisposableStack, brokers: number): Promise<string> {
  const mount = async () => {
    const path = `${disks.use((await SmallDisk.mount(DISK_BYTES)) as SmallDisk).path}/data`
    mkdirSync(path)
    return path
  }
  if (brokers === 1) return await mount()
  const { path } = disks.use(new TempDirectory('full-disks'))
  for (let id = 1; id <= brokers; id++) symlinkSync(await mount(), `${path}/broker-${id}`)
  return path
}

/** Joins the group, and consumes and commits one record. Returns its value. */
async function consumeAndCommit(client: Client): Promise<string> {
  await using consumer = await GroupConsumer.join(client, {
    group: 'g',
    topics: ['orders'],
    from: 'beginning',
    autoCommit: false,
  })
  const { value: record } = await consumer.records().next()
  await consumer.commit([{ topic: 'orders', partition: 0, offset: record!.offset + 1 }])
  assert.equal((await listGroupOffsets(client, 'g'))[0]!.offset, record!.offset + 1)
  return String(record!.value)
}

test(
  'without a reserve, a full disk causes KAFKA_STORAGE_ERROR, and freed space is used without a restart',
  skip,
  async (context) => {
    assert(!('skip' in disk))
    const dataDir = `${disk.path}/data`
    await using broker = await BrokerProcess.start({ dataDir, args: ['--set', 'log.disk.reserve.bytes=0'] })
    await using client = await connect(broker)
    await createTopic(client, { name: TOPIC })
    const acknowledged = await fill(broker, client)
    context.diagnostic(`${acknowledged.size} batches of ${PADDING.length} bytes were acknowledged`)
    assert(acknowledged.size > 0)
    await disk.enlarge(ENLARGED_BYTES)
    acknowledged.set(await produceInTheEnd(client), 'room again')
    assertStored(await recordsOf(client, { topic: TOPIC }), acknowledged)
    assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
    await using again = await BrokerProcess.start({ dataDir })
    await using reader = await connect(again)
    assertStored(await recordsOf(reader, { topic: TOPIC }), acknowledged)
  },
)

/** Produces until the disk is full. Returns the name of each acknowledged record by its offset. */
async function fill(broker: BrokerProcess, client: BrokerConnection): Promise<Map<number, string>> {
  const acknowledged = new Map<number, string>()
  const linesBefore = broker.logLines.length
  let error: ErrorName = 'NONE'
  for (let count = 0; count < BATCHES_MAX && error === 'NONE'; count++) {
    const name = `record-${count}`
    const produced = await produce(client, { topic: TOPIC }, batchOf([`${name} ${PADDING}`]))
    error = produced.error
    if (error === 'NONE') acknowledged.set(produced.baseOffset, name)
  }
  assert.equal(error, 'KAFKA_STORAGE_ERROR')
  await stillServes(broker)
  const again = await produce(client, { topic: TOPIC }, batchOf([PADDING]))
  assert.equal(again.error, 'KAFKA_STORAGE_ERROR', 'A log rejects writes after a write error until it is reopened')
  const lines = await broker.logLinesFrom(linesBefore, 1)
  const failures = lines.filter((line) => line.includes('A partition is offline'))
  assert.equal(failures.length, 1, `The log failure is logged exactly once:\n${lines.join('\n')}`)
  assert.match(failures[0]!, new RegExp(TOPIC))
  return acknowledged
}

/** Produces until the broker has detected the free space. Returns the offset of the record. */
async function produceInTheEnd(client: BrokerConnection): Promise<number> {
  const produced = async () => {
    const { error, baseOffset } = await produce(client, { topic: TOPIC }, batchOf(['room again ']))
    if (error === 'NONE') return { found: baseOffset }
    assert.equal(error, 'KAFKA_STORAGE_ERROR')
    return false
  }
  return await waitUntil('the broker to use the free space', produced)
}

function assertStored(
  records: readonly { offset: number; value: string | null }[],
  acknowledged: ReadonlyMap<number, string>,
): void {
  const stored = new Map(records.map(({ offset, value }) => [offset, value]))
  for (const [offset, name] of acknowledged) assert.equal(stored.get(offset)?.startsWith(`${name} `), true, name)
}

async function stillServes(broker: BrokerProcess): Promise<void> {
  await using other = await connect(broker)
  const { topics } = await other.request(Metadata, { topics: [{ name: TOPIC }] })
  assert.equal(topics[0]!.errorCode, 0)
  const { error } = await fetchOnce(other, { topic: TOPIC, offset: 0 })
  assert(error === 'NONE' || error === 'KAFKA_STORAGE_ERROR')
  assert(broker.isRunning)
}
