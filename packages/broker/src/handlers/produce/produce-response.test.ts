import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import { RejectedBatches } from '../../partition/leader/rejected-batches.ts'
import { batchOf } from '../../testing/broker-fixture.ts'
import { entriesOf, type NamedBatch, outcomesOf, ProduceFixture } from '../../testing/produce-fixture.ts'

/** The followers never fetch, so no batch of such a partition is committed. */
const REPLICATED = { replicas: [1, 2, 3], isr: [1, 2, 3] }

interface Fate {
  readonly outcome: number | string
  readonly state?: Partial<PartitionImage>
  readonly records?: Buffer
  readonly beforeRequest?: (fixture: ProduceFixture, name: string) => void
  readonly afterAppend?: (fixture: ProduceFixture, name: string) => void
}

function failing(operation: 'write' | 'sync'): NonNullable<Fate['beforeRequest']> {
  return ({ log }, name) => log.disk.failNext({ operation, path: `/data/${name}/${'0'.repeat(20)}.log`, code: 'EIO' })
}

/** What can happen to one batch of a request. */
const FATES: Readonly<Record<string, Fate>> = {
  'is durable': { outcome: 0 },
  'is inspected in a thread': {
    outcome: 0,
    records: batchOf({ codec: 'zstd', records: [{ value: Buffer.alloc(3_000_000) }] }),
  },
  'is malformed': { outcome: 'INVALID_RECORD', records: Buffer.alloc(3) },
  'is misdirected': { outcome: 'NOT_LEADER_OR_FOLLOWER', state: { ...REPLICATED, leader: 2 } },
  'is not replicated in time': { outcome: 'REQUEST_TIMED_OUT', state: REPLICATED },
  'cannot be written': { outcome: 'KAFKA_STORAGE_ERROR', beforeRequest: failing('write') },
  'cannot be fsynced': { outcome: 'KAFKA_STORAGE_ERROR', beforeRequest: failing('sync') },
  'loses its leader': {
    outcome: 'NOT_LEADER_OR_FOLLOWER',
    state: REPLICATED,
    afterAppend: (fixture, name) => fixture.elect(name, 2),
  },
}

function batchesFor(...names: readonly string[]): NamedBatch[] {
  return names.map((name) => [name, batchOf()])
}

for (const [firstName, first] of Object.entries(FATES)) {
  test(`each batch of a request gets its own outcome, if the first and the last batch ${firstName}`, async () => {
    for (const [otherName, other] of Object.entries(FATES)) {
      const fates = Object.entries({ 't-0': first, 't-1': other, 'u-0': first })
      const fixture = await ProduceFixture.open(
        Object.fromEntries(fates.map(([name, { state = {} }]) => [name, state])),
      )
      for (const [name, { beforeRequest }] of fates) beforeRequest?.(fixture, name)
      const producing = fixture.produce(fates.map(([name, { records = batchOf() }]) => [name, records]))
      await fixture.log.time.run(100)
      for (const [name, { afterAppend }] of fates) afterAppend?.(fixture, name)
      await fixture.log.time.run(5000)
      const expected = fates.map(([, { outcome }]) => outcome)
      assert.deepEqual(outcomesOf(await producing), expected, `the second batch ${otherName}`)
    }
  })
}

test('a batch that fails after its append is remembered with its partition and its connection', async (t) => {
  const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': REPLICATED })
  const add = t.mock.method(RejectedBatches.prototype, 'add')
  const producing = fixture.produce([['t-1', batchOf({ producerId: 7, producerEpoch: 0, baseSequence: 3 })]])
  assert.deepEqual(outcomesOf(await fixture.log.time.until(producing)), ['REQUEST_TIMED_OUT'])
  const remembered = add.mock.calls.map(({ arguments: [sent] }) => [sent?.index, sent?.sequence, sent?.connectionId])
  assert.deepEqual(remembered, [[1, 3, 1]])
})

test('a response waits for the fsync of every batch, whichever is last', async () => {
  const names = ['t-0', 't-1', 'u-0']
  for (const slow of names) {
    const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': {}, 'u-0': {} })
    const { disk, time } = fixture.log
    disk.holdSyncs(`/data/${slow}`)
    const producing = fixture.produce(batchesFor(...names))
    assert.equal(await Promise.race([producing, time.run(4999)]), undefined)
    disk.releaseSyncs()
    assert.deepEqual(outcomesOf(await time.until(producing)), [0, 0, 0])
  }
})

test('no batch is acknowledged if no fsync ends in time', async () => {
  const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': {}, 'u-0': {} })
  fixture.log.disk.holdSyncs()
  const producing = fixture.produce(batchesFor('t-0', 't-0', 't-1', 'u-0'))
  await fixture.log.time.run(5000)
  assert.deepEqual(outcomesOf(await producing), Array(4).fill('REQUEST_TIMED_OUT'))
})

test('from version 10, a response names the current leader of each partition that has moved, and of no other', async () => {
  for (const version of [9, 10, 13]) {
    const moved = { ...REPLICATED, leader: 2, leaderEpoch: 4 }
    const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': moved, 't-2': REPLICATED, 'u-0': REPLICATED })
    const producing = fixture.produce(batchesFor('t-0', 't-1', 't-2', 'u-0'), { version })
    await fixture.log.time.run(5000 - 1)
    fixture.elect('u-0', 3)
    const response = await fixture.log.time.until(producing)
    const leaders = entriesOf(response).map(({ currentLeader }) => Object.values(currentLeader).join())
    const endpoints = response.nodeEndpoints.map(({ host }) => host)
    assert.deepEqual(leaders, version < 10 ? Array(4).fill('-1,-1') : ['-1,-1', '2,4', '-1,-1', '3,1'])
    assert.deepEqual(endpoints, version < 10 ? [] : ['b2', 'b3'])
  }
})

test('the last batch of a request learns the new leader from the election that fails it', async () => {
  const fixture = await ProduceFixture.open({ 't-0': REPLICATED })
  const producing = fixture.produce(batchesFor('t-0'))
  await fixture.log.time.run(100)
  fixture.elect('t-0', 2)
  assert.deepEqual(entriesOf(await producing)[0]!.currentLeader, { leaderId: 2, leaderEpoch: 1 })
})

test('a leader without a session sends the producer away, but not back to itself', async () => {
  const fixture = await ProduceFixture.open({ 't-0': REPLICATED })
  const waiting = fixture.produce(batchesFor('t-0'))
  await fixture.log.time.run(2000)
  fixture.expireSession()
  const late = fixture.produce(batchesFor('t-0'), { acks: 1 })
  await fixture.log.time.run(3000)
  for (const response of [await waiting, await late]) {
    assert.deepEqual(outcomesOf(response), ['NOT_LEADER_OR_FOLLOWER'])
    assert.deepEqual([entriesOf(response)[0]!.currentLeader.leaderId, response.nodeEndpoints], [-1, []])
  }
  assert.deepEqual(fixture.endOffsets, [1])
})

test('a rejected batch carries the log start offset, except with the errors for which Kafka omits it', async () => {
  const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': { ...REPLICATED, leader: 2 } })
  const corrupt = batchOf()
  corrupt[corrupt.length - 2]! ^= 1
  const batches: NamedBatch[] = [
    ['t-0', batchOf({ producerId: 7, producerEpoch: 1, baseSequence: 0 })],
    ['t-0', batchOf({ producerId: 7, producerEpoch: 1, baseSequence: 5 })],
    ['t-0', corrupt],
    ['t-0', batchOf({ records: [{ value: Buffer.alloc(1_100_000) }] })],
    ['t-1', batchOf()],
  ]
  const response = await fixture.log.time.until(fixture.produce(batches))
  assert.deepEqual(
    entriesOf(response).map(({ logStartOffset }, index) => [outcomesOf(response)[index], logStartOffset]),
    [
      [0, 0],
      ['OUT_OF_ORDER_SEQUENCE_NUMBER', 0],
      ['CORRUPT_MESSAGE', -1],
      ['MESSAGE_TOO_LARGE', -1],
      ['NOT_LEADER_OR_FOLLOWER', -1],
    ],
  )
})

test('with acks=0, any failed batch closes the connection, and gracefully only if all of them were misdirected', async () => {
  const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': { ...REPLICATED, leader: 2 }, 'u-0': {} })
  const malformed = Buffer.alloc(3)
  const cases: readonly (readonly [NamedBatch[], RegExp])[] = [
    [batchesFor('t-0', 't-1', 'u-0'), /does not lead/],
    [[...batchesFor('t-0', 't-1'), ['u-0', malformed]], /failed with error 87/],
    [[['t-0', malformed], ...batchesFor('t-1', 'u-0')], /failed with error 87/],
  ]
  for (const [batches, expected] of cases) await assert.rejects(fixture.produce(batches, { acks: 0 }), expected)
  assert.deepEqual(fixture.endOffsets, [2, 0, 2])
})

test('a request writes only to the topics that its client may write', async () => {
  for (const version of [12, 13]) {
    const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': {}, 'u-0': {} })
    const denied = [['write', 'topic', 't']] as const
    const outcomes = await fixture.outcomes(batchesFor('t-0', 't-1', 't-9', 'u-0'), { version, denied })
    assert.deepEqual(outcomes, [...Array(3).fill('TOPIC_AUTHORIZATION_FAILED'), 0])
    assert.deepEqual(fixture.endOffsets, [0, 0, 1])
  }
})
