/** Tests consume-transform-produce, where one transaction contains both the output records and the consumed offsets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode, type RequestOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import type { TxnOffsetCommit } from '@ottla/protocol/apis/28-txn-offset-commit.ts'
import { BatchBuilder, buildEndTransactionBatch } from '@ottla/protocol/records'
import { Producer } from '../producer/producer.ts'
import { settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { classicFixture, nextFixture, partitionsOf } from '../testing/group-fixture.ts'
import { serveTransactions } from '../testing/transaction-fixture.ts'

async function openFixture(protocol: 'classic' | 'consumer') {
  const fixture = protocol === 'classic' ? await classicFixture() : await nextFixture()
  const served = serveTransactions(fixture, 2)
  // A connection discovers the broker's API versions when it opens.
  fixture.broker.hangUp()
  await fixture.time.run(1000)
  fixture.script.assigned = partitionsOf(0)
  const producer = new Producer(fixture.client, { transactionalId: 'copy' })
  return { ...fixture, served, producer, id: served.id }
}

for (const protocol of ['classic', 'consumer'] as const) {
  test(`${protocol}: each batch is processed exactly once, even if transactions fail`, async () => {
    const { time, join, producer, id, happened } = await openFixture(protocol)
    const consumer = await join({ autoCommit: false })
    let attempts = 0
    const copy = async (signal: AbortSignal): Promise<void> => {
      await consumer.forEachBatch(
        async (batch) =>
          await producer.transaction(async (tx) => {
            for (const { value } of batch.records()) void tx.send('t', { partition: 1, value: `copy of ${value}` })
            await tx.sendOffsets(consumer, batch)
            if (++attempts === 2) throw new Error('no')
          }),
        { signal },
      )
    }
    await assert.rejects(settled(time, copy(new AbortController().signal), 1000), /no/)
    const end = new AbortController()
    const copying = copy(end.signal)
    copying.catch(() => {})
    await time.run(1000)
    end.abort(new Error('enough'))
    await assert.rejects(settled(time, copying, 1000), /enough/)
    assert.equal(attempts, 3)
    assert.deepEqual(
      id.committed,
      [0, 1, 2, 3, 4, 5].map((value) => `copy of ${value}`),
    )
    assert.deepEqual([...id.offsets], [['g 0', 6]])
    await settled(time, consumer.leave(), 10_000)
    assert.deepEqual(
      happened().filter((event) => event.startsWith('commit')),
      [],
    )
  })
}

test("a handler's transaction does not commit a record that another handler is still processing", async () => {
  const { time, join, producer, id, served, script } = await openFixture('classic')
  script.assigned = partitionsOf(0, 1, 2)
  const consumer = await join({ autoCommit: false })
  const early: string[] = []
  served.script.after = (api) => {
    if (api !== 'EndTxn') return null
    for (const [key, offset] of id.offsets)
      for (let value = 0; value < offset; value++)
        if (!id.committed.includes(`${key.slice(2)}:${value}`)) early.push(`${key} ${value}`)
    return null
  }
  let attempts = 0
  const end = new AbortController()
  const copy = async (): Promise<void> => {
    await consumer.forEachBatch(
      async (batch) => {
        await time.sleep(100 * batch.partition)
        await producer.transaction(async (tx) => {
          for (const { value } of batch.records())
            void tx.send('t', { partition: 1, value: `${batch.partition}:${value}` })
          await tx.sendOffsets(consumer, batch)
          if (++attempts === 3) throw new Error('no')
        })
      },
      { signal: end.signal, concurrency: 3 },
    )
  }
  await assert.rejects(settled(time, copy(), 2000), /no/)
  const copying = assert.rejects(copy(), /enough/)
  await time.run(2000)
  end.abort(new Error('enough'))
  await settled(time, copying, 1000)
  assert.deepEqual(early, [])
  const all = [0, 1, 2].flatMap((partition) => [0, 1, 2, 3, 4, 5].map((value) => `${partition}:${value}`))
  assert.deepEqual(id.committed.toSorted(), all)
  await settled(time, consumer.leave(), 10_000)
})

for (const [outcome, hangUpAt] of [
  ['was stored', 'after'],
  ['was never received', 'before'],
] as const) {
  test(`a batch is copied exactly once if its commit request ${outcome} and the delivery timeout expires without a response`, async () => {
    const { time, join, client, id, served, broker } = await openFixture('consumer')
    broker.on(OffsetFetch, ({ groups }) => ({
      groups: groups.map(({ groupId, topics }) => {
        const partitions = [{ partitionIndex: 0, committedOffset: id.offsets.get(`${groupId} 0`) ?? -1 }]
        const error = id.state === 'Ongoing' ? 'UNSTABLE_OFFSET_COMMIT' : 'NONE'
        const rows = partitions.map((row) => ({ ...row, metadata: '', errorCode: errorCode(error) }))
        return { groupId, topics: (topics ?? []).map(({ name, topicId }) => ({ name, topicId, partitions: rows })) }
      }),
    }))
    const producer = new Producer(client, { transactionalId: 'copy', deliveryTimeoutMs: 5000 })
    const consumer = await join({ autoCommit: false })
    served.script[hangUpAt] = (api) => (api === 'EndTxn' ? 'hang-up' : null)
    const end = new AbortController()
    const copy = async (): Promise<void> => {
      await consumer.forEachBatch(
        async (batch) => {
          await producer.transaction(async (tx) => {
            for (const { value } of batch.records()) void tx.send('t', { partition: 1, value })
            await tx.sendOffsets(consumer, batch)
          })
        },
        { signal: end.signal },
      )
    }
    await assert.rejects(settled(time, copy(), 10_000), { name: 'DeliveryTimeoutError' })
    served.script[hangUpAt] = () => null
    const copying = copy()
    copying.catch(() => {})
    await time.run(10_000)
    end.abort(new Error('enough'))
    await assert.rejects(settled(time, copying, 1000), /enough/)
    assert.deepEqual(id.committed, ['0', '1', '2', '3', '4', '5'])
    await settled(time, consumer.leave(), 10_000)
  })
}

test('consumer protocol: a transaction commits even if the new member epoch arrives late', async () => {
  const { time, join, producer, id, served, script, broker } = await openFixture('consumer')
  const consumer = await join({ autoCommit: false })
  let rejections = 0
  script.next = ({ memberEpoch }) => ({ memberEpoch: rejections > 0 ? 9 : memberEpoch })
  served.script.before = (api) => {
    const { generationIdOrMemberEpoch: epoch = 0 } = broker.requests.at(-1)!.value as Partial<
      RequestOf<typeof TxnOffsetCommit>
    >
    const isStale = api === 'TxnOffsetCommit' && epoch < 9
    if (isStale) rejections++
    return isStale ? 'ILLEGAL_GENERATION' : null
  }
  const end = new AbortController()
  const copying = consumer.forEachBatch(
    async (batch) => {
      await producer.transaction(async (tx) => {
        for (const { value } of batch.records()) void tx.send('t', { partition: 1, value })
        await tx.sendOffsets(consumer, batch)
      })
      end.abort(new Error('enough'))
    },
    { signal: end.signal },
  )
  await assert.rejects(settled(time, copying, 5000), /enough/)
  assert.ok(rejections > 0)
  assert.deepEqual(id.committed, ['0', '1', '2'])
  await settled(time, consumer.leave(), 10_000)
})

/**
 * Partition 0 has a record. Partition 1 has only a transaction marker, so it has an offset to commit although none of
 * its records was processed.
 */
function serveMarker({ broker, time }: Pick<Awaited<ReturnType<typeof openFixture>>, 'broker' | 'time'>): void {
  const marker = { commit: true, producerId: 9, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 0, baseOffset: 0 }
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1, key: null, value: 'a' })
  const logs = [Buffer.from(builder.build()), buildEndTransactionBatch(marker)]
  broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const isEmpty = topics.every(({ partitions }) => partitions.every(({ fetchOffset }) => fetchOffset > 0))
    if (isEmpty) await time.sleep(maxWaitMs)
    const responses = topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partition, fetchOffset }) => {
        const records = fetchOffset > 0 ? Buffer.alloc(0) : logs[partition]!
        return { partitionIndex: partition, errorCode: 0, highWatermark: 1, abortedTransactions: null, records }
      }),
    }))
    return { responses }
  })
}

test('a retried commit omits a partition that another member now owns', async () => {
  const { time, join, producer, id, served, broker, script } = await openFixture('consumer')
  script.assigned = partitionsOf(0, 1)
  serveMarker({ broker, time })
  let rejections = 0
  served.script.before = (api) => {
    const { generationIdOrMemberEpoch: epoch = 0 } = broker.requests.at(-1)!.value as Partial<
      RequestOf<typeof TxnOffsetCommit>
    >
    if (api !== 'TxnOffsetCommit' || epoch === 9) return null
    rejections++
    script.next = () => ({ memberEpoch: 9, assignment: { topicPartitions: [{ topicId: TOPIC_ID, partitions: [0] }] } })
    return 'ILLEGAL_GENERATION'
  }
  const consumer = await join({ autoCommit: false })
  const end = new AbortController()
  const copying = consumer.forEachBatch(
    async (batch) => {
      await time.run(1000)
      await producer.transaction(async (tx) => {
        for (const { value } of batch.records()) void tx.send('t', { partition: 2, value })
        await tx.sendOffsets(consumer, batch)
      })
      end.abort(new Error('enough'))
    },
    { signal: end.signal },
  )
  await assert.rejects(settled(time, copying, 20_000), /enough/)
  assert.ok(rejections > 0)
  assert.deepEqual([...id.offsets], [['g 0', 1]])
  await settled(time, consumer.leave(), 10_000)
})

test('a deleted topic does not block transactions that commit offsets for other topics', async () => {
  const { time, join, producer, id, served, broker, script } = await openFixture('consumer')
  script.assigned = partitionsOf(0, 1)
  serveMarker({ broker, time })
  served.script.before = (api) => {
    if (api !== 'TxnOffsetCommit') return null
    const { topics } = broker.requests.at(-1)!.value as { topics: { partitions: { partitionIndex: number }[] }[] }
    const isGone = topics.some(({ partitions }) => partitions.some(({ partitionIndex }) => partitionIndex === 1))
    return isGone ? 'UNKNOWN_TOPIC_OR_PARTITION' : null
  }
  const consumer = await join({ autoCommit: false })
  const end = new AbortController()
  const copying = consumer.forEachBatch(
    async (batch) => {
      await time.run(1000)
      await producer.transaction(async (tx) => await tx.sendOffsets(consumer, batch))
      end.abort(new Error('enough'))
    },
    { signal: end.signal },
  )
  await assert.rejects(settled(time, copying, 3000), /enough/)
  assert.deepEqual([...id.offsets], [['g 0', 1]])
  await settled(time, consumer.leave(), 10_000)
})

test('sendOffsets rejects a consumer with autoCommit, and the transaction is aborted', async () => {
  const { time, join, producer, id } = await openFixture('classic')
  const consumer = await join({})
  const sending = producer.transaction(async (tx) => {
    await tx.send('t', { partition: 1, value: 'x' })
    await tx.sendOffsets(consumer)
  })
  await assert.rejects(settled(time, sending, 1000), /autoCommit: false/)
  assert.deepEqual(id.committed, [])
  await settled(time, consumer.leave(), 10_000)
})

test('records of a partition that another member now owns are not committed', async () => {
  const { time, join, producer, id, script } = await openFixture('classic')
  const consumer = await join({ autoCommit: false })
  const copying = consumer.forEachBatch(async (batch) => {
    await producer.transaction(async (tx) => {
      for (const { value } of batch.records()) void tx.send('t', { partition: 1, value })
      script.heartbeat = 'UNKNOWN_MEMBER_ID'
      await time.run(5000)
      await tx.sendOffsets(consumer, batch)
    })
  })
  await assert.rejects(settled(time, copying, 10_000), { error: 'ILLEGAL_GENERATION' })
  assert.deepEqual(id.committed, [])
  await settled(time, consumer.leave(), 10_000)
})

test('does not commit records that were consumed before their partition was reassigned to another member', async () => {
  const { time, join, producer, id, script } = await openFixture('classic')
  script.assigned = partitionsOf(0, 1)
  const consumer = await join({ autoCommit: false })
  const read = consumer.batches()
  const copying = producer.transaction(async (tx) => {
    const seen = new Set<number>()
    while (seen.size < 2) {
      const { value: batch } = await read.next()
      seen.add(batch!.partition)
      for (const { value } of batch!.records()) void tx.send('t', { partition: 2, value })
    }
    // The partition that is no longer being processed is revoked.
    script.assigned = partitionsOf([...seen][1]!)
    script.heartbeat = 'REBALANCE_IN_PROGRESS'
    await time.run(10_000)
    await tx.sendOffsets(consumer)
  })
  await assert.rejects(settled(time, copying, 20_000), { error: 'ILLEGAL_GENERATION' })
  assert.deepEqual(id.committed, [])
  await read.return()
  await settled(time, consumer.leave(), 10_000)
})
