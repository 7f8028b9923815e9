/** Tests that a producer drops the state of deleted topics, and that a wrong report of a deletion loses nothing. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { deleteTopics } from '../admin/topics.ts'
import { setError } from '../testing/intercepts.ts'
import { onTwoBrokers, type TwoBrokers } from '../testing/two-brokers.ts'
import { PartitionQueue } from './partition-queue.ts'
import { Producer } from './producer.ts'

const RECORD = { partition: 0, value: 'x' }

/** Returns a function that lists the topic of each queue that has had a batch. */
function watchQueues(t: TestContext): () => string {
  const { mock } = t.mock.method(PartitionQueue.prototype, 'begin')
  return () => Array.from(new Set(mock.calls.map((call) => call.this as PartitionQueue)), ({ topic }) => topic).join()
}

/** Lets the producer see the latest metadata during a send to topic `b`. */
async function refresh({ client, time }: TwoBrokers, send: (topic: string) => Promise<unknown>): Promise<void> {
  await client.metadata.refresh()
  await time.sleep(1000)
  await send('b')
}

function reportMissing({ faults }: TwoBrokers, name: string): void {
  faults.on(Metadata, async (_, send) => {
    const response = await send()
    const topic = response.topics.find((one) => one.name === name)
    setError(topic, 'UNKNOWN_TOPIC_OR_PARTITION')
    Object.assign(topic ?? {}, { partitions: [] })
    return response
  })
}

for (const transactionalId of [undefined, 't']) {
  const kind = transactionalId === undefined ? 'an idempotent' : 'a transactional'
  const open = ({ client }: TwoBrokers) => {
    const producer = new Producer(client, transactionalId === undefined ? {} : { transactionalId })
    const send = (topic: string) =>
      transactionalId === undefined
        ? producer.send(topic, RECORD)
        : producer.transaction((one) => one.send(topic, RECORD))
    return { send, [Symbol.asyncDispose]: () => producer.close() }
  }

  test(`${kind} producer drops the queues of a deleted topic, and of no other`, (t) =>
    onTwoBrokers(async (fixture) => {
      await fixture.fill('a', 'b', 'c')
      await using producer = open(fixture)
      const queues = watchQueues(t)
      for (const topic of ['a', 'b', 'c']) await producer.send(topic)
      await deleteTopics(fixture.client, ['a'])
      await refresh(fixture, producer.send)
      for (const topic of ['a', 'b', 'c']) await producer.send(topic)
      assert.equal(queues(), 'a,b,c,a')
    })(t))

  test(
    `${kind} producer stores its next record if a lagging broker has reported the topic as deleted`,
    onTwoBrokers(async (fixture) => {
      await fixture.fill('a', 'b')
      await using producer = open(fixture)
      const first = await producer.send('a')
      reportMissing(fixture, 'a')
      await refresh(fixture, producer.send)
      fixture.faults.clear()
      assert.ok((await producer.send('a')).offset > first.offset)
    }),
  )
}

test(
  'an open transaction continues the sequence of a topic that was wrongly reported as deleted',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a', 'b')
    await using producer = new Producer(fixture.client, { transactionalId: 't' })
    await producer.transaction(async (transaction) => {
      const send = (topic: string) => transaction.send(topic, RECORD)
      await send('a')
      reportMissing(fixture, 'a')
      await refresh(fixture, send)
      fixture.faults.clear()
      assert.equal((await send('a')).offset, 5)
    })
  }),
)

test('a topic with buffered records keeps its queue while it is reported as deleted', (t) =>
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a', 'b')
    await using producer = new Producer(fixture.client, { lingerMs: 500, autoCreateTopics: false })
    const queues = watchQueues(t)
    const first = producer.send('a', RECORD)
    reportMissing(fixture, 'a')
    await refresh(fixture, (topic) => producer.send(topic, RECORD))
    fixture.faults.clear()
    assert.deepEqual([(await first).offset, (await producer.send('a', RECORD)).offset, queues()], [4, 5, 'a,b'])
  })(t))
