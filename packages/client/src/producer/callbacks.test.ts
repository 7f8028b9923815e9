import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { fakeCluster } from '../testing/fake-broker.ts'
import { runApplication } from '../testing/queue-fixture.ts'
import { Producer } from './producer.ts'

/** A producer whose broker responds with this error code after 100 ms. */
async function producerWith(code: number) {
  const { time, broker, open } = await fakeCluster()
  broker.on(Produce, async ({ topicData }) => {
    await time.sleep(100)
    return {
      responses: topicData.map((topic) => ({
        ...topic,
        partitionResponses: [{ index: 0, errorCode: code, baseOffset: 0 }],
      })),
    }
  })
  return { time, producer: new Producer(await open()) }
}

test('a callback gets the outcome of its record once, before a flush resolves, and at once from a closed producer', async () => {
  for (const [code, expected] of [
    [0, undefined],
    [errorCode('INVALID_RECORD'), 'ProtocolError'],
  ] as const) {
    const { time, producer } = await producerWith(code)
    const outcomes: unknown[] = []
    const send = () =>
      producer.sendEach('t', [{ key: null, value: 'a' }], {
        stored: () => outcomes.push(undefined),
        failed: (_, error) => outcomes.push(error.name),
      })
    send()
    await time.until(producer.flush())
    assert.deepEqual(outcomes, [expected])
    await time.until(producer.close())
    send()
    assert.deepEqual(outcomes, [expected, 'DisposedError'])
  }
})

test('records that are sent together fail separately, and each failure names its record', () =>
  runApplication(async ({ open, records }) => {
    const kafka = open()
    await (await kafka.admin()).createTopics([{ name: 't', partitions: 2, configs: { 'cleanup.policy': 'compact' } }])
    const producer = await kafka.producer()
    // A compacted topic rejects a record without a key, and the producer one for partition 2.
    const keys = ['a', null, 'b', 'c', 'd', 'e', null, 'f']
    const partitions = [0, 1, 0, 2, 0, 1, 0, 0]
    const outcome = { stored: [] as number[], failed: [] as number[] }
    producer.sendEach(
      't',
      keys.map((key, index) => ({ key, partition: partitions[index]!, value: 'v' })),
      { stored: (count) => outcome.stored.push(count), failed: (index) => outcome.failed.push(index) },
    )
    await producer.flush()
    assert.deepEqual([outcome.stored.reduce((sum, count) => sum + count), outcome.failed.sort()], [5, [1, 3, 6]])
    assert.equal((await records('t')).map(({ key }) => key).join(''), 'abdf')
  }))

test('a failure says whether its record has left the process', async () => {
  const { time, producer } = await producerWith(errorCode('REQUEST_TIMED_OUT'))
  const wereSent: boolean[] = []
  // Each record fills a batch, and the second batch waits until the first is acknowledged.
  const records = [0, 1].map(() => ({ partition: 0, value: Buffer.alloc(900_000) }))
  producer.sendEach('t', records, {
    stored: () => assert.fail(),
    failed: (index, _, wasSent) => {
      wereSent[index] = wasSent
    },
  })
  await time.until(producer.close({ timeoutMs: 1_000 }))
  assert.deepEqual(wereSent, [true, false])
})

test('a send waits only as long as its options allow', async () => {
  const { time, producer } = await producerWith(0)
  await assert.rejects(time.until(producer.send('t', { value: 'a' }, { timeoutMs: 50 })), /may still be stored/)
  await time.until(producer.close())
})

test('a record that no batch takes was never sent, and one of a split batch was', async () => {
  const { time, broker, open } = await fakeCluster()
  let requestCount = 0
  const partitionResponses = [{ index: 0, errorCode: errorCode('MESSAGE_TOO_LARGE'), baseOffset: -1 }]
  broker.on(Produce, ({ topicData }) =>
    requestCount++ === 0 ? { responses: topicData.map((topic) => ({ ...topic, partitionResponses })) } : null,
  )
  const producer = new Producer(await open())
  const wereSent: boolean[] = []
  const records = [0, 0, 9].map((partition) => ({ partition, value: 'v'.repeat(1000) }))
  producer.sendEach('t', records, {
    stored: () => assert.fail(),
    failed: (index, _, wasSent) => {
      wereSent[index] = wasSent
    },
  })
  await time.until(producer.close({ timeoutMs: 1_000 }))
  assert.deepEqual([requestCount, wereSent], [2, [true, true, false]])
})
