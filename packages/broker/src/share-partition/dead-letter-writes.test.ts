import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { readRecords } from '@ottla/protocol/records'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import { readBatches } from '@ottla/storage/testing/log-fixture.ts'
import { LEADER } from '../testing/partition-fixture.ts'
import { REJECT, ShareFixture, TOPIC } from '../testing/share-fixture.ts'

const ID = { groupId: 'g', topicId: TOPIC, partition: 0 }
const EARLIEST = { 'share.auto.offset.reset': 'earliest' }

async function openWithLetters(): Promise<ShareFixture> {
  const letters = { 'errors.deadletterqueue.topic.name': 'dlq.t', 'errors.deadletterqueue.copy.record.enable': 'true' }
  const fixture = await ShareFixture.open({ group: { ...EARLIEST, ...letters } })
  await fixture.addLetters({ 'errors.deadletterqueue.group.enable': 'true' })
  return fixture
}

/** Returns the source offset and the value length of each dead letter. */
async function lettersOf(fixture: ShareFixture): Promise<string[]> {
  const letters = (await readBatches(fixture.letters!.partition.log)).flatMap((batch) => readRecords(batch))
  return letters.map(({ value, headers }) => `${headers[2]!.value}: ${value?.length ?? 'no value'}`)
}

test('with share.auto.offset.reset=earliest, writes dead letters for records deleted before the group’s first fetch', async () => {
  const fixture = await openWithLetters()
  await fixture.produce({ count: 2 }, { count: 2 })
  fixture.source.partition.logStart.advance(2)
  assert.deepEqual((await fixture.consumer('a').fetch()).acquired, ['2-3 x1'])
  await fixture.time.run(1_000)
  assert.deepEqual(await lettersOf(fixture), ['0: no value', '1: no value'])
  assert.deepEqual([fixture.shares.counters.deletedUnfinished, fixture.states.of(ID)!.startOffset], [2, 2])
})

test('without a dead-letter topic, records deleted before the group’s first read are logged but not counted in the metrics', async () => {
  const fixture = await ShareFixture.open({ group: EARLIEST })
  await fixture.produce({ count: 2 }, { count: 2 })
  fixture.source.partition.logStart.advance(2)
  assert.deepEqual((await fixture.consumer('a').fetch()).acquired, ['2-3 x1'])
  assert.match(fixture.source.parts.logger.lines.at(-1)?.message ?? '', /deleted before a share group first read/)
  assert.equal(fixture.shares.counters.deletedUnfinished, 0)
})

test('a dead letter is not written until its source record can be read', async () => {
  const fixture = await openWithLetters()
  await fixture.produce({ count: 1 })
  const a = fixture.consumer('a')
  await a.fetch()
  const read = mock.method(fixture.source.partition.reads, 'read', () =>
    Promise.reject(new RemoteLogError('The store is down')),
  )
  await a.acknowledge([0, 0, REJECT])
  await fixture.time.run(10_000)
  assert.deepEqual([await lettersOf(fixture), fixture.states.of(ID)!.startOffset], [[], 0])
  read.mock.restore()
  await fixture.time.run(3_000)
  assert.deepEqual([await lettersOf(fixture), fixture.states.of(ID)!.startOffset], [['0: 10'], 1])
})

const CORRUPT = new CorruptLogError('The checksum is wrong')
for (const [place, error] of [
  ['on disk', CORRUPT],
  ['in the object store', new RemoteLogError('Cannot read the object', { cause: CORRUPT })],
] as const) {
  test(`a batch that is corrupt ${place} yields dead letters without values, and does not affect adjacent batches`, async () => {
    const fixture = await openWithLetters()
    await fixture.produce({ count: 1 }, { count: 2 }, { count: 1 })
    const a = fixture.consumer('a')
    await a.fetch()
    const { reads } = fixture.source.partition
    const read = reads.read.bind(reads)
    reads.read = (request) => ([1, 2].includes(request.offset) ? Promise.reject(error) : read(request))
    await a.acknowledge([0, 3, REJECT])
    await fixture.time.run(10_000)
    assert.deepEqual(await lettersOf(fixture), ['0: 10', '1: no value', '2: no value', '3: 10'])
    assert.equal(fixture.source.parts.logger.lines.filter(({ message }) => /cannot be read/.test(message)).length, 1)
  })
}

test('a new leader writes a dead letter only once its high watermark has passed the offset of the source record', async () => {
  const fixture = await openWithLetters()
  fixture.source.partition.update({ ...LEADER, replicas: [1, 2], isr: [1, 2], partitionEpoch: 1 })
  await fixture.produce({ count: 1 })
  await fixture.states.initialize(ID, { stateEpoch: 0, startOffset: 0 })
  const batches = [{ firstOffset: 0, lastOffset: 0, deliveryState: 3, deliveryCount: 1 }]
  await fixture.states.write(ID, { stateEpoch: 0, leaderEpoch: 0, startOffset: 0, deliveryCompleteCount: 0, batches })
  await fixture.consumer('a').fetch()
  await fixture.time.run(1_000)
  assert.equal(fixture.source.partition.highWatermark, 0)
  fixture.source.partition.update({ ...LEADER, replicas: [1, 2], partitionEpoch: 2 })
  await fixture.time.run(3_000)
  assert.deepEqual(await lettersOf(fixture), ['0: 10'])
})

test('retrying a partly failed write does not duplicate the stored dead letters', async () => {
  const fixture = await openWithLetters()
  await fixture.produce({ count: 1, valueBytes: 300_000 }, { count: 1 })
  const a = fixture.consumer('a')
  await a.fetch()
  const { partition } = fixture.letters!
  const append = partition.append.bind(partition)
  partition.append = (request) => {
    if (request.end < 300_000) throw new Error('The second letter is rejected')
    return append(request)
  }
  await a.acknowledge([0, 1, REJECT])
  await fixture.time.run(5_000)
  partition.append = append
  await fixture.time.run(3_000)
  assert.deepEqual(await lettersOf(fixture), ['0: 300000', '1: 10'])
  assert.equal(fixture.shares.counters.deadLetters.written, 2)
})
