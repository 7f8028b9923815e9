import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture } from '../testing/group-fixture.ts'
import { AssignedConsumer } from './assigned-consumer.ts'

function batchAt(baseOffset: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1, key: null, value: `v${baseOffset}` })
  return Buffer.from(builder.build({ baseOffset, leaderEpoch: 0 }))
}

/** A broker with three partitions. It maintains a fetch session, and its incremental responses contain only changes. */
async function openFixture() {
  const fixture = await classicFixture()
  /** The end offset of each partition, and the reader's position in it. */
  const ends = [0, 0, 0]
  const read = [0, 0, 0]
  const requests: string[] = []
  let rejection: 'FETCH_SESSION_ID_NOT_FOUND' | 'INVALID_FETCH_SESSION_EPOCH' | null = null
  fixture.broker.on(Fetch, async ({ topics, forgottenTopicsData, sessionId, sessionEpoch, maxWaitMs }) => {
    const named = topics.flatMap(({ partitions }) => partitions)
    for (const { partition, fetchOffset } of named) read[partition] = fetchOffset
    const forgotten = forgottenTopicsData.flatMap(({ partitions }) => partitions)
    requests.push(`${sessionId}/${sessionEpoch} ${named.map((one) => one.partition)} -${forgotten}`)
    const error = rejection
    rejection = null
    if (error !== null) return { errorCode: errorCode(error), responses: [] }
    const isFull = sessionEpoch <= 0
    if (read.every((offset, index) => offset === ends[index])) await fixture.time.sleep(maxWaitMs)
    const partitions = ends.flatMap((end, partitionIndex) => {
      const offset = read[partitionIndex]!
      const records = offset < end ? batchAt(offset) : Buffer.alloc(0)
      const row = { partitionIndex, errorCode: 0, highWatermark: end, abortedTransactions: null, records }
      return isFull || records.length > 0 ? [row] : []
    })
    const topicId = fixture.client.metadata.topic('t')!.topicId
    return { sessionId: sessionEpoch < 0 ? 0 : 7, responses: [{ topicId, partitions }] }
  })
  const assignments = [0, 1, 2].map((partition) => ({ topic: 't', partition, from: 0 }))
  const consumer = await settled(fixture.time, AssignedConsumer.open(fixture.client, { assignments }))
  const values: string[] = []
  const reading = consumer.forEach(({ value }) => void values.push(String(value))).catch(() => {})
  const rejectWith = (error: typeof rejection): void => {
    rejection = error
  }
  const end = async (): Promise<void> => {
    await settled(fixture.time, consumer[Symbol.asyncDispose](), 1000)
    await reading
    await fixture.time.run(1000)
  }
  return { ...fixture, consumer, ends, requests, values, rejectWith, end }
}

test('a reader uses incremental fetches after its first request, and closes the fetch session when done', async () => {
  const fixture = await openFixture()
  await fixture.time.run(1600)
  fixture.ends[1] = 2
  await fixture.time.run(1500)
  const after = fixture.requests.splice(0)
  assert.deepEqual(after.slice(0, 3), ['0/-1 0,1,2 -', '0/0 0,1,2 -', '7/1  -'])
  assert.deepEqual(fixture.values, ['v0', 'v1'])
  const named = after.slice(3).filter((request) => !request.endsWith('  -'))
  assert.deepEqual(
    named.map((request) => request.split(' ')[1]),
    ['1', '1'],
    'only the partition that was read',
  )
  await fixture.end()
  assert.match(fixture.requests.at(-1)!, /^7\/-1 {2}-$/)
})

test('closing a reader during a long poll closes its fetch session immediately over a separate connection', async () => {
  const fixture = await openFixture()
  await fixture.time.run(1600)
  await settled(fixture.time, fixture.consumer[Symbol.asyncDispose]())
  assert.equal(fixture.requests.at(-1), '7/-1  -')
})

test('a reader whose fetch session is rejected creates a new session immediately, and misses no records', async () => {
  for (const [error, begins] of [
    ['FETCH_SESSION_ID_NOT_FOUND', '0/0 0,1,2 -'],
    ['INVALID_FETCH_SESSION_EPOCH', '7/0 0,1,2 -'],
  ] as const) {
    const fixture = await openFixture()
    await fixture.time.run(1600)
    fixture.requests.length = 0
    fixture.rejectWith(error)
    fixture.ends[2] = 1
    await fixture.time.run(600)
    assert.ok(fixture.requests.includes(begins), fixture.requests.join('; '))
    assert.deepEqual(fixture.values, ['v0'])
    await fixture.end()
  }
})
