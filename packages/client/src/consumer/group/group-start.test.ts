import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode as codeOf } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { Coordinator } from '../../coordinator.ts'
import { metadataResponse, settled } from '../../testing/fake-broker.ts'
import { classicFixture, END, openFixture, partitionsOf } from '../../testing/group-fixture.ts'
import { GroupStart } from './group-start.ts'

const rowOf = (partition: number, { topic = 't', metadata = '' } = {}) => ({
  topic,
  partition,
  offset: -1,
  leaderEpoch: -1,
  metadata,
})

async function fixtureWithStart({ isAutoCommitted = true } = {}) {
  const fixture = await openFixture()
  const start = new GroupStart(new Coordinator(fixture.client, 'g'), { isolation: 'read_committed', isAutoCommitted })
  return { ...fixture, start }
}

for (const subscription of [{ topics: ['t', 'later'] }, { pattern: '.*' }])
  test(`partitions and topics created after the join are read from the beginning (subscription by ${Object.keys(subscription)})`, async () => {
    const { time, start, broker, client, happened } = await fixtureWithStart()
    await settled(time, start.add(subscription), 10_000)
    assert.deepEqual(happened(), ['commit 0@6 1@6 2@6 as -1'])
    const starts = [rowOf(2), rowOf(3), rowOf(0, { topic: 'later' })].map((row) => start.of(row))
    assert.deepEqual(starts, [END, 'beginning', 'beginning'])
    const response = metadataResponse({ names: ['t'], partitions: 3 })
    const topics = response.topics.map((topic) => ({ ...topic, topicId: 'bbbbbbbbbbbbbbbbbbbbbA' }))
    broker.on(Metadata, () => ({ ...response, topics }))
    await settled(
      time,
      client.metadata.find('t', { timeoutMs: 1000, autoCreate: false }).then(() => client.metadata.refresh()),
      1000,
    )
    assert.equal(start.of(rowOf(2)), 'beginning', 'the topic was recreated')
  })

test('a group that has an offset in a topic stores nothing, and reads its other partitions from the beginning', async () => {
  const { time, start, committed, happened } = await fixtureWithStart()
  committed.set(1, 2)
  await settled(time, start.add({ topics: ['t'] }), 10_000)
  assert.deepEqual(happened(), [])
  assert.deepEqual(
    [0, 1, 2].map((partition) => start.of(rowOf(partition))),
    ['beginning', 2, 'beginning'],
  )
})

test('a pattern that JavaScript cannot evaluate stores no start, because its topics are unknown', async () => {
  const { time, start, happened } = await fixtureWithStart()
  await settled(time, start.add({ pattern: '(?P<name>x)' }), 10_000)
  assert.deepEqual([happened(), start.of(rowOf(0))], [[], END])
})

test('a rejected commit of the start does not fail the join', async () => {
  const { time, start, script } = await fixtureWithStart()
  script.commit = () => 'UNKNOWN_MEMBER_ID'
  await settled(time, start.add({ topics: ['t'] }), 100)
  assert.equal(start.of(rowOf(0)), END)
})

test('a member delivers no record of a partition before its start is stored', async () => {
  const fixture = await classicFixture()
  const { time, script, committed, broker } = fixture
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }))
  script.assigned = partitionsOf(1)
  script.commit = () => (script.generation === 0 ? 'NONE' : 'REBALANCE_IN_PROGRESS')
  const consumer = await fixture.join({ from: 'end', autoCommit: { everyMs: 1e6 } })
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 2 }))
  const offsets: number[] = []
  const reading = consumer.forEach(({ offset }) => void offsets.push(offset))
  await time.run(10_000)
  assert.deepEqual(offsets, [])
  script.commit = () => 'NONE'
  await time.run(10_000)
  assert.deepEqual([offsets.length, committed.get(1)], [END, 0])
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

test('partitions are not treated as newly created if their topic could not be described at join time', async () => {
  const { time, start, broker } = await fixtureWithStart()
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 0, error: 'TOPIC_AUTHORIZATION_FAILED' }))
  await settled(time, start.add({ topics: ['t'] }), 100)
  assert.notEqual(start.of(rowOf(5)), 'beginning')
})

test('a leader that does not report its end offsets delays the join only briefly, and the time is the start', async () => {
  const { time, start, broker, happened } = await fixtureWithStart()
  const errorCode = codeOf('LEADER_NOT_AVAILABLE')
  broker.on(ListOffsets, ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    })),
  }))
  const timestampMs = time.wallMs()
  await settled(time, start.add({ topics: ['t'] }), 10_000)
  assert.deepEqual([happened(), start.of(rowOf(0))], [['commit 0@-1 1@-1 2@-1 as -1'], { timestampMs }])
})

for (const [stored, isAutoCommitted] of [
  [7, false],
  [{ timestampMs: 1234 }, false],
  [{ timestampMs: 1234 }, true],
] as const)
  test(`the start ${JSON.stringify(stored)} is stored without an offset, and read back (auto commit: ${isAutoCommitted})`, async () => {
    const { start } = await fixtureWithStart({ isAutoCommitted })
    const { offset, metadata } = start.commitOf(rowOf(0), stored)
    const row = rowOf(0, { metadata })
    assert.deepEqual([offset, start.isStored(row), start.of(row)], [-1, true, stored])
    for (const other of [`my ${metadata}`, `${metadata} of mine`])
      assert.equal(start.isStored(rowOf(0, { metadata: other })), false)
  })
