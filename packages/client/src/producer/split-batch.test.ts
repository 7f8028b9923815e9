/** Tests how a producer handles batches that exceed the topic's size limit although each record fits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { FakeLog, fakeCluster, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { Producer } from './producer.ts'
import type { ProducerOptions } from './producer-options.ts'

const BYTES_MAX = 1000

/** Creates a topic whose batches are limited to BYTES_MAX bytes. */
async function fixture(options: ProducerOptions = {}) {
  const cluster = await fakeCluster()
  const log = new FakeLog()
  const script = { lostResponses: 0, refusals: 0 }
  cluster.broker.on(Produce, ({ topicData }) => {
    const records = topicData[0]!.partitionData[0]!.records!
    const { error, baseOffset } =
      records.length > BYTES_MAX ? ({ error: 'MESSAGE_TOO_LARGE', baseOffset: -1 } as const) : log.append(records)
    if (error === 'MESSAGE_TOO_LARGE') script.refusals++
    if (error === 'NONE' && script.lostResponses-- > 0) return 'hang-up'
    const partitionResponses = [{ index: 0, errorCode: errorCode(error), baseOffset }]
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
  const client = await cluster.open()
  return { ...cluster, log, script, producer: new Producer(client, options) }
}

const values = (count: number) => Array.from({ length: count }, (_, index) => `${index} ${'x'.repeat(50)}`)

for (const acks of ['all', 1] as const) {
  test(`an oversized batch is split, and its records are stored in order without duplicates (acks ${acks})`, async () => {
    const { time, producer, log } = await fixture({ acks, batchBytesMax: 5000 })
    const sends = values(300).map(async (value) => await producer.send('t', { value }))
    const flushing = producer.flush()
    const stored = await settled(time, Promise.all(sends), 60_000)
    await settled(time, flushing)
    assert.deepEqual(log.values, values(300))
    assert.deepEqual(
      stored.map(({ offset }) => offset),
      values(300).map((_, index) => index),
    )
    assert.equal(producer.bufferedBytes, 0)
  })
}

test('no record is duplicated if the responses for the parts of a split batch are lost', async () => {
  const { time, producer, log, script } = await fixture({ batchBytesMax: 5000 })
  script.lostResponses = 20
  await settled(
    time,
    producer.sendBatch(
      't',
      values(300).map((value) => ({ value })),
    ),
    60_000,
  )
  assert.deepEqual(log.values, values(300))
})

test('after MESSAGE_TOO_LARGE, new batches stay within the size limit of the topic', async () => {
  const { time, producer, script } = await fixture({ batchBytesMax: 5000 })
  const records = values(300).map((value) => ({ value }))
  await settled(time, producer.sendBatch('t', records), 60_000)
  const before = script.refusals
  assert.ok(before > 0)
  await settled(time, producer.sendBatch('t', records), 60_000)
  assert.equal(script.refusals, before)
})

test('a single oversized record fails without affecting the other records of its batch', async () => {
  const { time, producer, log } = await fixture()
  const sends = ['a', 'b'.repeat(2000), 'c', 'd'].map((value) => producer.send('t', { value }))
  const outcomes = await settled(time, Promise.allSettled(sends), 5000)
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled', 'fulfilled'],
  )
  assert.deepEqual(log.values, ['a', 'c', 'd'])
})
