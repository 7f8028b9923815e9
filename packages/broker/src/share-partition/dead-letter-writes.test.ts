import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { readRecords } from '@ottla/protocol/records'
import { CorruptLogError, LATE_LEASE, RemoteLogError } from '@ottla/storage'
import { readBatches } from '@ottla/storage/testing/log-fixture.ts'
import { LEADER } from '../testing/partition-fixture.ts'
import { REJECT, ShareWorld, TOPIC } from '../testing/share-fixture.ts'

const ID = { groupId: 'g', topicId: TOPIC, partition: 0 }
const EARLIEST = { 'share.auto.offset.reset': 'earliest' }

async function openWithLetters(): Promise<ShareWorld> {
  const letters = { 'errors.deadletterqueue.topic.name': 'dlq.t', 'errors.deadletterqueue.copy.record.enable': 'true' }
  const world = await ShareWorld.open({ group: { ...EARLIEST, ...letters } })
  await world.addLetters({ 'errors.deadletterqueue.group.enable': 'true' })
  return world
}

/** The offset that each letter names, and the length of its value. */
async function lettersOf(world: ShareWorld): Promise<string[]> {
  const letters = (await readBatches(world.letters!.partition.log)).flatMap((batch) => readRecords(batch))
  return letters.map(({ value, headers }) => `${headers[2]!.value}: ${value?.length ?? 'no value'}`)
}

test('records that were deleted before a group first read from the earliest offset get dead letters', async () => {
  const world = await openWithLetters()
  await world.produce({ count: 2 }, { count: 2 })
  world.fixture.partition.logStart.advance(2)
  assert.deepEqual((await world.consumer('a').fetch()).acquired, ['2-3 x1'])
  await world.time.run(1_000)
  assert.deepEqual(await lettersOf(world), ['0: no value', '1: no value'])
  assert.deepEqual([world.shares.counters.deletedUnfinished, world.states.of(ID)!.startOffset], [2, 2])
})

test('a group without dead letters logs the records that were deleted before its first read, and does not count them', async () => {
  const world = await ShareWorld.open({ group: EARLIEST })
  await world.produce({ count: 2 }, { count: 2 })
  world.fixture.partition.logStart.advance(2)
  assert.deepEqual((await world.consumer('a').fetch()).acquired, ['2-3 x1'])
  assert.match(world.fixture.parts.logger.lines.at(-1)?.message ?? '', /deleted before a share group first read/)
  assert.equal(world.shares.counters.deletedUnfinished, 0)
})

test('a dead letter waits until its record can be read', async () => {
  const world = await openWithLetters()
  await world.produce({ count: 1 })
  const a = world.consumer('a')
  await a.fetch()
  const read = mock.method(world.fixture.partition.reads, 'read', () => LATE_LEASE)
  await a.acknowledge([0, 0, REJECT])
  await world.time.run(10_000)
  assert.deepEqual([await lettersOf(world), world.states.of(ID)!.startOffset], [[], 0])
  read.mock.restore()
  await world.time.run(3_000)
  assert.deepEqual([await lettersOf(world), world.states.of(ID)!.startOffset], [['0: 10'], 1])
})

const CORRUPT = new CorruptLogError('The checksum is wrong')
for (const [place, error] of [
  ['on disk', CORRUPT],
  ['in the object store', new RemoteLogError('Cannot read the object', { cause: CORRUPT })],
] as const) {
  test(`a batch that is corrupt ${place} gets letters without values, and the records around it keep theirs`, async () => {
    const world = await openWithLetters()
    await world.produce({ count: 1 }, { count: 2 }, { count: 1 })
    const a = world.consumer('a')
    await a.fetch()
    const { reads } = world.fixture.partition
    const read = reads.read.bind(reads)
    reads.read = (request) => ([1, 2].includes(request.offset) ? Promise.reject(error) : read(request))
    await a.acknowledge([0, 3, REJECT])
    await world.time.run(10_000)
    assert.deepEqual(await lettersOf(world), ['0: 10', '1: no value', '2: no value', '3: 10'])
    assert.equal(world.fixture.parts.logger.lines.filter(({ message }) => /cannot be read/.test(message)).length, 1)
  })
}

test('a dead letter waits until the high watermark of a new leader has passed its record', async () => {
  const world = await openWithLetters()
  world.fixture.partition.update({ ...LEADER, replicas: [1, 2], isr: [1, 2], partitionEpoch: 1 })
  await world.produce({ count: 1 })
  await world.states.initialize(ID, { stateEpoch: 0, startOffset: 0 })
  const batches = [{ firstOffset: 0, lastOffset: 0, deliveryState: 3, deliveryCount: 1 }]
  await world.states.write(ID, { stateEpoch: 0, leaderEpoch: 0, startOffset: 0, deliveryCompleteCount: 0, batches })
  await world.consumer('a').fetch()
  await world.time.run(1_000)
  assert.equal(world.fixture.partition.highWatermark, 0)
  world.fixture.partition.update({ ...LEADER, replicas: [1, 2], partitionEpoch: 2 })
  await world.time.run(3_000)
  assert.deepEqual(await lettersOf(world), ['0: 10'])
})

test('the retries of a write that fails midway do not repeat the letters that are stored', async () => {
  const world = await openWithLetters()
  await world.produce({ count: 1, valueBytes: 300_000 }, { count: 1 })
  const a = world.consumer('a')
  await a.fetch()
  const { partition } = world.letters!
  const append = partition.append.bind(partition)
  partition.append = (request) => {
    if (request.end < 300_000) throw new Error('The second letter is rejected')
    return append(request)
  }
  await a.acknowledge([0, 1, REJECT])
  await world.time.run(5_000)
  partition.append = append
  await world.time.run(3_000)
  assert.deepEqual(await lettersOf(world), ['0: 300000', '1: 10'])
  assert.equal(world.shares.counters.deadLetters.written, 2)
})
