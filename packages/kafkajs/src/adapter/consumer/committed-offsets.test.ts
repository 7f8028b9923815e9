/**
 * Tests, through the public API, that a group's offsets never pass an unprocessed message, and that a failed commit is
 * not hidden.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type * as Api from '../../../types/index.js'
import { range, recorded, Stage, staged } from '../testing/stage.ts'
import { BROKER_HOST } from '../testing/world.ts'

const NO_RESTART = { retry: { retries: 0, restartOnFailure: async () => false } }
const TOO_LONG = 'x'.repeat(5000)

function scenario(name: string, body: (stage: Stage) => Promise<void>): void {
  const settings = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }
  test(name, () => staged(body, { settings }))
}

/** Returns a consumer that owns all partitions, and commits only by hand. */
async function manual(stage: Stage, config: Partial<Api.ConsumerConfig> = {}) {
  const consumer = await stage.subscribed(config)
  await consumer.run({ autoCommit: false, eachMessage: async () => {} })
  const row = (partition: number, offset: number, metadata: string | null = null) => ({
    topic: stage.name,
    partition,
    offset: `${offset}`,
    metadata,
  })
  return { consumer, row }
}

/** Each calls `handle` for every message, and marks the message as processed if that succeeds. */
const HANDLERS: Readonly<
  Record<string, (handle: (partition: number, offset: string) => Promise<void>) => Api.ConsumerRunConfig>
> = {
  eachMessage: (handle) => ({ eachMessage: ({ partition, message }) => handle(partition, message.offset) }),
  eachBatch: (handle) => ({
    async eachBatch({ batch, resolveOffset, commitOffsetsIfNecessary }) {
      for (const { offset } of batch.messages) {
        await handle(batch.partition, offset)
        resolveOffset(offset)
        await commitOffsetsIfNecessary()
      }
    },
  }),
}

for (const [kind, handlerOf] of Object.entries(HANDLERS)) {
  scenario(
    `a crash in ${kind} commits up to the failed message, and the next consumer starts with it`,
    async (stage) => {
      await stage.filled(4)
      const consumer = await stage.subscribed(NO_RESTART)
      const crashes = recorded(consumer, 'CRASH')
      await consumer.run(handlerOf(async (_, offset) => assert.notEqual(offset, '2')))
      await stage.until(() => crashes.length === 1)
      assert.deepEqual(await stage.committed(), ['2'])
      const offsets: string[] = []
      await (await stage.subscribed()).run(handlerOf(async (_, offset) => void offsets.push(offset)))
      await stage.until(() => offsets.includes('3'))
      assert.deepEqual(offsets, ['2', '3'])
    },
  )

  scenario(
    `the commits of other partitions do not pass a message that is still in ${kind}, and stop waits for it`,
    async (stage) => {
      await stage.filled(3, 2)
      const consumer = await stage.subscribed()
      const slow = deferred<void>()
      const handler = handlerOf(async (partition, offset) =>
        partition === 0 && offset === '1' ? slow.promise : undefined,
      )
      await consumer.run({ ...handler, partitionsConsumedConcurrently: 2 })
      await stage.until(async () => (await stage.committed())[1] === '3')
      const stopping = consumer.stop()
      await stage.world.time.sleep(1000)
      const whileRunning = await stage.committed()
      slow.resolve()
      await stopping
      assert.deepEqual(whileRunning, ['1', '3'])
      assert.deepEqual(await stage.committed(), [kind === 'eachMessage' ? '2' : '3', '3'])
    },
  )

  for (const [option, expected] of [
    [{ autoCommitThreshold: 2 }, ['-1', '-1', '2', '2', '4']],
    [{ autoCommitInterval: 260 }, ['-1', '-1', '-1', '3', '3']],
    [{}, ['-1', '-1', '-1', '-1', '-1']],
  ] as const) {
    scenario(`with ${JSON.stringify(option)}, ${kind} commits within a batch only when that is due`, async (stage) => {
      await stage.filled(5)
      const seen: string[] = []
      const handle = async (): Promise<void> => {
        seen.push(...(await stage.committed()))
        await stage.world.time.sleep(100)
      }
      // The first commit of a group creates the topic of the offsets, which would count towards the interval.
      await stage.committed()
      await (await stage.subscribed()).run({ ...handlerOf(handle), ...option })
      await stage.until(() => seen.length === 5)
      assert.deepEqual(seen, expected)
    })
  }
}

scenario('a batch that fails before it has resolved anything commits nothing', async (stage) => {
  await stage.filled(3)
  const consumer = await stage.subscribed(NO_RESTART)
  const crashes = recorded(consumer, 'CRASH')
  await consumer.run({ eachBatch: () => Promise.reject(new Error('Failed')) })
  await stage.until(() => crashes.length === 1)
  assert.deepEqual(await stage.committed(), ['-1'])
})

scenario('a pause within a batch commits only the handled messages, and the rest follow the resume', async (stage) => {
  await stage.filled(4)
  const consumer = await stage.subscribed()
  const offsets: string[] = []
  await consumer.run({
    async eachMessage({ message, pause }) {
      if (offsets.push(message.offset) === 2) pause()
    },
  })
  await stage.world.time.sleep(1000)
  assert.deepEqual(await stage.committed(), ['2'])
  consumer.resume([{ topic: stage.name }])
  await stage.until(async () => (await stage.committed())[0] === '4')
  assert.deepEqual(offsets, ['0', '1', '2', '3'])
})

scenario('a handler that changes its message does not change what is committed', async (stage) => {
  await stage.filled(3)
  const consumer = await stage.subscribed()
  const stops = recorded(consumer, 'STOP')
  await consumer.run({
    async eachMessage({ message }) {
      message.offset = '2'
      void consumer.stop()
    },
  })
  await stage.until(() => stops.length === 1)
  assert.deepEqual(await stage.committed(), ['1'])
})

scenario('without autoCommit, no threshold, seek, rebalance or stop commits', async (stage) => {
  await stage.filled(3, 2)
  const [first, second] = [await stage.subscribed(), await stage.subscribed()]
  const joins = recorded(first, 'GROUP_JOIN')
  const config = { autoCommit: false, autoCommitThreshold: 1, autoCommitInterval: 1, eachMessage: async () => {} }
  await first.run(config)
  first.seek({ topic: stage.name, partition: 0, offset: '1' })
  await stage.world.time.sleep(1000)
  await second.run(config)
  await stage.until(() => joins.length === 2)
  await Promise.all([first.stop(), second.stop()])
  assert.deepEqual(await stage.committed(), ['-1', '-1'])
})

scenario('a commit fails if any of its partitions is rejected, and the next commit works', async (stage) => {
  await stage.filled(5, 3)
  const { consumer, row } = await manual(stage)
  const commits = recorded(consumer, 'COMMIT_OFFSETS')
  for (const rejected of range(3)) {
    const rows = range(3).map((partition) => row(partition, 1, partition === rejected ? TOO_LONG : null))
    await assert.rejects(consumer.commitOffsets(rows), /OFFSET_METADATA_TOO_LARGE/)
  }
  assert.equal(commits.length, 0)
  await consumer.commitOffsets(range(3).map((partition) => row(partition, 2)))
  assert.deepEqual([await stage.committed(), commits.length], [['2', '2', '2'], 1])
})

scenario('concurrent commits take effect in order, and each caller gets its own outcome', async (stage) => {
  await stage.filled(5, 2)
  const { consumer, row } = await manual(stage)
  const rows = [row(0, 1), row(0, 5), row(1, 4), row(1, 5, TOO_LONG), row(0, 3), row(9, 1), row(0, 2)]
  const outcomes = await Promise.allSettled(rows.map((one) => consumer.commitOffsets([one])))
  assert.deepEqual(
    outcomes.flatMap(({ status }, index) => (status === 'rejected' ? [index] : [])),
    [3, 5],
  )
  assert.deepEqual(await stage.committed(), ['2', '4'])
})

scenario('after a rejected commit, no earlier commit overtakes a later one', async (stage) => {
  await stage.filled(1, 2)
  const { consumer, row } = await manual(stage)
  // The first commit is sent alone. The others wait for it, share a request, and are sent again in parts if that fails.
  for (const rejected of [1, 2, 3, 4, 5]) {
    const rows = range(6).map((n) => (n === rejected ? row(2, 1) : row(0, 10 * rejected + n)))
    const outcomes = await Promise.allSettled(rows.map((one) => consumer.commitOffsets([one])))
    assert.deepEqual(
      outcomes.map(({ status }) => status === 'rejected'),
      range(6).map((n) => n === rejected),
    )
    assert.equal((await stage.committed())[0], rows.findLast(({ partition }) => partition === 0)!.offset)
  }
  // The newest commit is requested while the parts of the failed request are still being sent.
  const calls = [row(0, 61), row(0, 62), row(2, 1), row(0, 63)].map((one) => consumer.commitOffsets([one]))
  await Promise.allSettled([...calls, calls[1]!.then(() => consumer.commitOffsets([row(0, 64)]))])
  assert.equal((await stage.committed())[0], '64')
})

scenario('a commit that is retried does not overwrite a later one', async (stage) => {
  await stage.filled(5)
  const { consumer, row } = await manual(stage)
  await consumer.commitOffsets([row(0, 1)])
  const first = consumer.commitOffsets([row(0, 2)])
  await stage.world.time.sleep(0)
  stage.world.network.reset(stage.host, BROKER_HOST)
  await stage.world.time.sleep(1)
  await Promise.all([first, consumer.commitOffsets([row(0, 3)])])
  assert.deepEqual(await stage.committed(), ['3'])
})

scenario('an offset whose commit has failed stays uncommitted, and a later commit stores it', async (stage) => {
  await stage.filled(3)
  const consumer = await stage.subscribed()
  const payloads: Api.EachBatchPayload[] = []
  await consumer.run({ autoCommit: false, eachBatch: async (payload) => void payloads.push(payload) })
  await stage.until(() => payloads[0]?.uncommittedOffsets().topics.length === 1)
  const { uncommittedOffsets, commitOffsetsIfNecessary } = payloads[0]!
  const partitions = [{ partition: 0, offset: '3', metadata: TOO_LONG }]
  await assert.rejects(commitOffsetsIfNecessary({ topics: [{ topic: stage.name, partitions }] }), { name: /^KafkaJS/ })
  await commitOffsetsIfNecessary(uncommittedOffsets())
  assert.deepEqual([await stage.committed(), uncommittedOffsets().topics], [['3'], []])
})

scenario(
  'an outage of the coordinator delays the automatic commit, but neither loses it nor crashes the consumer',
  async (stage) => {
    await stage.filled(2)
    const { network, time } = stage.world
    const consumer = await stage.subscribed({ sessionTimeout: 100_000 })
    const crashes = recorded(consumer, 'CRASH')
    let deliveries = 0
    await consumer.run({
      async eachBatch() {
        if (deliveries++ > 0) return
        network.cut(stage.host, BROKER_HOST)
        network.reset(stage.host, BROKER_HOST)
      },
    })
    await time.sleep(15_000)
    network.heal(stage.host, BROKER_HOST)
    await consumer.stop()
    assert.deepEqual([await stage.committed(), crashes, deliveries], [['2'], [], 1])
  },
)

scenario('a member that has lost its partition cannot overwrite the offset of its successor', async (stage) => {
  await stage.filled(5)
  await using cutOff = new Stage(stage.world, { library: 'adapter', host: 'other' })
  const { network } = stage.world
  const zombie = await cutOff.subscribed({ sessionTimeout: 6000 })
  const [entered, resumed] = [deferred<void>(), deferred<void>()]
  const crashes = recorded(zombie, 'CRASH')
  await zombie.run({
    async eachMessage() {
      entered.resolve()
      await resumed.promise
    },
  })
  await entered.promise
  network.cut('other', BROKER_HOST)
  await (await stage.subscribed()).run({ eachMessage: async () => {} })
  await stage.until(async () => (await stage.committed())[0] === '5')
  network.heal('other', BROKER_HOST)
  const refusal = await zombie.commitOffsets([{ topic: stage.name, partition: 0, offset: '1' }]).catch(String)
  resumed.resolve()
  await zombie.stop()
  assert.match(`${refusal}`, /UNKNOWN_MEMBER_ID/)
  assert.deepEqual([await stage.committed(), crashes], [['5'], []])
})

scenario('a rebalance hands over exactly after the last handled message', async (stage) => {
  await stage.filled(20, 2)
  const handled: string[] = []
  const eachMessage: Api.EachMessageHandler = async ({ partition, message }) => {
    await stage.world.time.sleep(100)
    handled.push(`${partition}:${message.offset}`)
  }
  const [first, second] = [await stage.subscribed(), await stage.subscribed()]
  await first.run({ eachMessage, partitionsConsumedConcurrently: 2 })
  await stage.until(() => handled.length >= 6)
  await second.run({ eachMessage })
  await stage.until(async () => handled.length >= 40 && `${await stage.committed()}` === '20,20')
  assert.deepEqual([handled.length, new Set(handled).size], [40, 40])
})

scenario('a transaction of another group does not count as a commit of this one', async (stage) => {
  await stage.filled(1)
  const consumer = await stage.subscribed()
  const producer = await stage.producer({ transactionalId: 'other' })
  let isHandled = false
  await consumer.run({
    async eachMessage() {
      const transaction = await producer.transaction()
      const topics = [{ topic: stage.name, partitions: [{ partition: 0, offset: '1' }] }]
      await transaction.sendOffsets({ consumerGroupId: 'other', topics })
      await transaction.commit()
      isHandled = true
    },
  })
  await stage.until(() => isHandled)
  await consumer.stop()
  assert.deepEqual(await stage.committed(), ['1'])
})

for (const kind of ['eachMessage', 'eachBatch']) {
  scenario(`a rebalance loses no message of an ${kind} that only logs the errors of heartbeat`, async (stage) => {
    await stage.filled(20, 2)
    const handled: string[] = []
    const handle = async (partition: number, offsets: string[], heartbeat: () => Promise<void>): Promise<void> => {
      for (const offset of offsets) {
        await stage.world.time.sleep(300)
        await heartbeat()
        handled.push(`${partition}:${offset}`)
      }
    }
    const eachMessage: Api.EachMessageHandler = ({ partition, message, heartbeat }) =>
      handle(partition, [message.offset], heartbeat).catch(() => {})
    const eachBatch: Api.EachBatchHandler = ({ batch: { partition, messages }, heartbeat }) =>
      handle(
        partition,
        messages.map(({ offset }) => offset),
        heartbeat,
      ).catch(() => {})
    const config = kind === 'eachMessage' ? { eachMessage } : { eachBatch }
    await (await stage.subscribed()).run({ ...config, partitionsConsumedConcurrently: 2 })
    await stage.until(() => handled.length >= 6)
    await (await stage.subscribed()).run(config)
    await stage.until(async () => `${await stage.committed()}` === '20,20')
    assert.equal(new Set(handled).size, 40)
    if (kind === 'eachMessage') assert.equal(handled.length, 40)
  })
}
