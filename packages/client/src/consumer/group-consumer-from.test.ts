import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { metadataResponse, settled } from '../testing/fake-broker.ts'
import { classicFixture, END, nextFixture, partitionsOf, take } from '../testing/group-fixture.ts'

type Fixture = Awaited<ReturnType<typeof classicFixture>>

/** Serves an empty log, and rejects fetches beyond its end. */
function rejectOutOfRange({ broker, time }: Fixture): void {
  broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const isOutside = ({ fetchOffset }: { fetchOffset: number }): boolean => fetchOffset > END
    if (!topics.some(({ partitions }) => partitions.some(isOutside))) await time.sleep(maxWaitMs)
    const responses = topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map((row) => ({
        partitionIndex: row.partition,
        highWatermark: END,
        records: Buffer.alloc(0),
        abortedTransactions: null,
        errorCode: isOutside(row) ? errorCode('OFFSET_OUT_OF_RANGE') : 0,
      })),
    }))
    return { responses }
  })
}

/** Serves metadata in which these partitions are led by the offline broker 2, or have no leader. */
function ledElsewhere({ broker }: Fixture, leaders: Record<number, number>): void {
  const response = metadataResponse({ names: ['t'], partitions: 3 })
  const topics = response.topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((row) => ({ ...row, leaderId: leaders[row.partitionIndex] ?? row.leaderId })),
  }))
  broker.on(Metadata, () => ({
    ...response,
    topics,
    brokers: [...response.brokers, { nodeId: 2, host: 'away', port: 9092 }],
  }))
}

for (const [name, open] of [
  ['classic', classicFixture],
  ['consumer protocol', nextFixture],
] as const) {
  const farewell = name === 'classic' ? 'leave m' : 'beat -1'

  test(`${name}, from: 'error': the consumer fails and leaves if a partition has no committed offset`, async () => {
    const fixture = await open()
    for (const partition of [0, 2]) fixture.committed.set(partition, 4)
    const consumer = await fixture.join({ from: 'error' })
    await fixture.time.run(1000)
    await assert.rejects(
      consumer.records().next(),
      /Group "g" has no committed offset for "t-1": commit an offset.*from/,
    )
    assert.ok(fixture.happened().includes(farewell))
    assert.deepEqual(
      [...fixture.committed],
      [
        [0, 4],
        [2, 4],
      ],
      'nothing is committed with from: error',
    )
    assert.equal(fixture.broker.count(ListOffsets), 0)
  })

  test(`${name}, from: 'error': the consumer resumes if each partition has a committed offset`, async () => {
    const fixture = await open()
    for (const partition of [0, 1, 2]) fixture.committed.set(partition, 5)
    const consumer = await fixture.join({ from: 'error' })
    const records = consumer.records()
    const seen = [await take(fixture, records), await take(fixture, records), await take(fixture, records)]
    assert.deepEqual(seen.sort(), ['0:5', '1:5', '2:5'])
    await settled(fixture.time, consumer.leave(), 1000)
  })

  test(`${name}, from: 'error': the consumer fails and leaves if a committed offset is out of range`, async () => {
    const fixture = await open()
    rejectOutOfRange(fixture as Fixture)
    for (const [partition, offset] of [END, END, 99].entries()) fixture.committed.set(partition, offset)
    const consumer = await fixture.join({ from: 'error' })
    const rejected = assert.rejects(consumer.records().next(), /Cannot read "t-2" at offset 99: it is not in the log/)
    await fixture.time.run(1000)
    await rejected
    assert.ok(fixture.happened().includes(farewell))
    assert.equal(fixture.committed.get(2), 99)
  })

  for (const [from, expected] of [
    ['earliest', 0],
    ['latest', END],
    [null, END],
  ] as const) {
    test(`${name}, from: ${from}: a committed offset that is out of range is reset to ${expected}`, async () => {
      const fixture = await open()
      rejectOutOfRange(fixture as Fixture)
      for (const partition of [0, 1, 2]) fixture.committed.set(partition, 99)
      const consumer = await fixture.join({ from: from as never })
      const reading = consumer.records().next()
      reading.catch(() => {})
      await fixture.time.run(1000)
      await settled(fixture.time, consumer.leave(), 1000)
      assert.deepEqual([...fixture.committed.values()], [expected, expected, expected])
      await reading
    })
  }

  for (const way of ['leaves', 'revokes the partition'] as const) {
    test(`${name}: after an offset reset to the log end, a member commits its position when it ${way}`, async () => {
      const fixture = await open()
      rejectOutOfRange(fixture as Fixture)
      for (const partition of [0, 1, 2]) fixture.committed.set(partition, 99)
      const consumer = await fixture.join({ from: 'end', autoCommit: { everyMs: 60_000 } })
      const reading = consumer.records().next()
      reading.catch(() => {})
      await fixture.time.run(1000)
      if (way === 'revokes the partition') {
        fixture.script.assigned = partitionsOf()
        fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
        fixture.script.next = ({ memberEpoch }) => ({ memberEpoch, assignment: { topicPartitions: [] } })
        await fixture.time.run(5000)
      } else await settled(fixture.time, consumer.leave(), 1000)
      assert.deepEqual([...fixture.committed.values()], [END, END, END])
      await settled(fixture.time, consumer.leave(), 1000)
    })
  }

  test(`${name}, from: 'end': a partition that is added later is read from its first record`, async () => {
    const fixture = await open()
    const metadata = (partitions: number) => metadataResponse({ names: ['t'], partitions })
    fixture.broker.on(Metadata, () => metadata(2))
    fixture.script.assigned = partitionsOf(0, 1, 2)
    const consumer = await fixture.join({ from: 'end' })
    const records = consumer.records()
    const next = records.next()
    fixture.broker.on(Metadata, () => metadata(3))
    const { value } = await settled(fixture.time, next, 20_000)
    assert.deepEqual([value?.partition, value?.offset], [2, 0])
    assert.deepEqual(
      consumer.assignment.map(({ offset }) => offset),
      [END, END, 0],
    )
    await settled(fixture.time, consumer.leave(), 1000)
  })

  for (const [leader, whose] of [
    [-1, 'that has no leader'],
    [2, 'whose leader cannot be reached'],
  ] as const) {
    test(`${name}: a partition ${whose} does not block the member's other partitions`, async () => {
      const fixture = await open()
      fixture.committed.set(1, 5)
      ledElsewhere(fixture as Fixture, { 2: leader })
      const consumer = await fixture.join({})
      const records = consumer.records()
      const seen: string[] = []
      for (let count = 0; count < END + 1; count++) seen.push(await take(fixture, records))
      assert.deepEqual(seen.sort(), ['0:0', '0:1', '0:2', '0:3', '0:4', '0:5', '1:5'])
      ledElsewhere(fixture as Fixture, {})
      assert.equal(await take(fixture, records), '2:0')
      await settled(fixture.time, consumer.leave(), 1000)
    })
  }

  test(`${name}: keeps consuming a topic that is recreated with fewer partitions`, async () => {
    const fixture = await open()
    const consumer = await fixture.join({})
    const records = consumer.records()
    for (let count = 0; count < 3 * END; count++) await take(fixture, records)
    const response = metadataResponse({ names: ['t'], partitions: 1 })
    const topicId = 'bbbbbbbbbbbbbbbbbbbbbA'
    fixture.broker.on(Metadata, () => ({
      ...response,
      topics: response.topics.map((topic) => ({ ...topic, topicId })),
    }))
    fixture.committed.clear()
    await settled(fixture.time, fixture.client.metadata.refresh(), 200)
    const next = records.next()
    // Simulate a delay before the coordinator revokes the partitions that no longer exist.
    await fixture.time.run(2000)
    fixture.script.assigned = partitionsOf(0)
    const { value } = await settled(fixture.time, next, 10_000)
    assert.deepEqual([value?.partition, value?.offset], [0, 0])
    await settled(fixture.time, consumer.leave(), 1000)
  })
}
