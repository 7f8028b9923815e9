/** Tests, through the public API, that a group without `fromBeginning` skips nothing that arrives after its first start. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type * as Api from '../../../types/index.js'
import { range, type Stage, staged } from '../testing/stage.ts'

function scenario(name: string, body: (stage: Stage, t: TestContext) => Promise<void>): void {
  const settings = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }
  test(name, (t) => staged((stage) => body(stage, t), { settings }))
}

/** Runs a new consumer for a while, and returns the partitions and offsets that it has received. */
async function read(
  stage: Stage,
  config: Api.ConsumerRunConfig = {},
  topic: string | RegExp = stage.name,
): Promise<string[]> {
  const consumer = stage.consumer()
  await consumer.connect()
  await consumer.subscribe({ topics: [topic] })
  const received: string[] = []
  const eachMessage: Api.EachMessageHandler = async ({ partition, message }) =>
    void received.push(`${partition}:${message.offset}`)
  await consumer.run({ ...config, eachMessage })
  await stage.world.time.sleep(2000)
  await consumer.disconnect()
  return received.toSorted()
}

async function sendToEach(stage: Stage, partitions: number): Promise<void> {
  const messages = range(partitions).map((partition) => ({ partition, value: 'v' }))
  await (await stage.producer()).send({ topic: stage.name, messages })
}

for (const autoCommit of [true, false]) {
  scenario(
    `with autoCommit: ${autoCommit}, a later run reads what has arrived since, also in new partitions`,
    async (stage) => {
      await stage.filled(2, 2)
      assert.deepEqual(await read(stage, { autoCommit }), [])
      const [{ partitions } = { partitions: [] }] = await stage.admin.fetchOffsets({
        groupId: stage.name,
        topics: [stage.name],
      })
      const stored = partitions.map(({ offset, metadata }) => `${offset} ${metadata}`)
      assert.deepEqual(stored, Array(2).fill(autoCommit ? '2 null' : '-1 null'))
      await stage.admin.createPartitions({ topicPartitions: [{ topic: stage.name, count: 3 }] })
      await sendToEach(stage, 3)
      assert.deepEqual(await read(stage, { autoCommit }), ['0:2', '1:2', '2:0'])
    },
  )

  scenario(`with autoCommit: ${autoCommit}, a partition that is reset to its end starts there once`, async (stage) => {
    await stage.filled(2, 2)
    const partitions = [
      { partition: 0, offset: '1' },
      { partition: 1, offset: '-1' },
    ]
    await stage.admin.setOffsets({ groupId: stage.name, topic: stage.name, partitions })
    assert.deepEqual(await read(stage, { autoCommit }), ['0:1'])
    await sendToEach(stage, 2)
    assert.deepEqual(await read(stage, { autoCommit }), [...(autoCommit ? [] : ['0:1']), '0:2', '1:2'])
  })
}

scenario('a regular expression reads all of a topic that is created while its group is stopped', async (stage) => {
  const [pattern, topic] = [new RegExp(`^${stage.name}`), `${stage.name}-new`]
  await stage.filled(1)
  assert.deepEqual(await read(stage, {}, pattern), [])
  await stage.admin.createTopics({ topics: [{ topic, numPartitions: 1 }] })
  await (await stage.producer()).send({ topic, messages: [{ value: 'v' }] })
  assert.deepEqual(await read(stage, {}, pattern), ['0:0'])
})

scenario(
  'a regular expression that matches nothing yet reads all of its first topic, and no history later',
  async (stage) => {
    const topic = `${stage.name}-new`
    await stage.filled(1)
    assert.deepEqual(await read(stage, {}, /-NEW$/gi), [])
    await stage.admin.createTopics({ topics: [{ topic, numPartitions: 1 }] })
    await (await stage.producer()).send({ topic, messages: [{ value: 'v' }, { value: 'w' }] })
    assert.deepEqual(await read(stage, {}, new RegExp(`^${stage.name}`)), ['0:0', '0:1'])
  },
)

scenario('an idle producer chooses among the added partitions with its first send', async (stage) => {
  const producer = await stage.filled(1)
  await stage.admin.createPartitions({ topicPartitions: [{ topic: stage.name, count: 4 }] })
  await stage.world.time.sleep(301_000)
  const stored = await producer.send({
    topic: stage.name,
    messages: range(40).map((i) => ({ key: `${i}`, value: 'v' })),
  })
  assert.deepEqual(
    stored.map(({ partition }) => partition),
    [0, 1, 2, 3],
  )
})

scenario('a group whose next messages were deleted continues with the oldest stored one', async (stage) => {
  await stage.filled(1)
  await read(stage)
  for (const _ of range(4)) await sendToEach(stage, 1)
  await stage.admin.deleteTopicRecords({ topic: stage.name, partitions: [{ partition: 0, offset: '3' }] })
  assert.deepEqual(await read(stage), ['0:3', '0:4'])
})

scenario('a topic that is created again between a crash and the restart is read from its beginning', async (stage) => {
  const producer = await stage.filled(1)
  const restartOnFailure = async (): Promise<boolean> => {
    await stage.admin.deleteTopics({ topics: [stage.name] })
    await stage.topic()
    await (await stage.producer()).send({ topic: stage.name, messages: [{ value: 'new' }] })
    return true
  }
  const consumer = stage.consumer({ retry: { retries: 0, restartOnFailure } })
  await consumer.subscribe({ topics: [stage.name] })
  const received: string[] = []
  await consumer.run({ eachMessage: async ({ message }) => assert.notEqual(received.push(`${message.value}`), 1) })
  await producer.send({ topic: stage.name, messages: [{ value: 'old' }] })
  await stage.world.time.sleep(20_000)
  assert.deepEqual(received, ['old', 'new'])
})

scenario('a partition that is reset to its end starts before the records of an open transaction', async (stage) => {
  await stage.filled(1, 2)
  const transaction = await (await stage.producer({ transactionalId: 'open' })).transaction()
  await transaction.send({ topic: stage.name, messages: [{ partition: 1, value: 'v' }] })
  const partitions = ['1', '-1'].map((offset, partition) => ({ partition, offset }))
  await stage.admin.setOffsets({ groupId: stage.name, topic: stage.name, partitions })
  assert.deepEqual(await read(stage), [])
  await transaction.commit()
  assert.deepEqual(await read(stage), ['1:1'])
})

scenario('resetOffsets moves a group that has started to the beginning, or to the end', async (stage) => {
  await stage.filled(1, 2)
  await read(stage)
  await stage.admin.resetOffsets({ groupId: stage.name, topic: stage.name, earliest: true })
  assert.deepEqual(await read(stage), ['0:0', '1:0'])
  await sendToEach(stage, 2)
  await stage.admin.resetOffsets({ groupId: stage.name, topic: stage.name, earliest: false })
  assert.deepEqual(await read(stage), [])
})

scenario('a start that is stored as a time is the first message since then, or else the end', async (stage) => {
  const producer = await stage.filled(1, 2)
  await stage.world.time.sleep(1000)
  const metadata = `ottla-start-time=${stage.world.time.wallMs()}`
  const partitions = range(2).map((partition) => ({ partition, offset: '-1', metadata }))
  await stage.admin.setOffsets({ groupId: stage.name, topic: stage.name, partitions })
  await producer.send({ topic: stage.name, messages: [{ partition: 1, value: 'v' }] })
  assert.deepEqual(await read(stage), ['1:1'])
})
