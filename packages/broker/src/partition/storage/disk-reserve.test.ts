import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { errorName } from '@ottla/protocol'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { BrokerFixture, batchOf, fetchOne, produceError, produceOne } from '../../testing/broker-fixture.ts'
import { PartitionFixture } from '../../testing/partition-fixture.ts'
import { DiskReserve, DiskReserves } from './disk-reserve.ts'
import type { LogDirectory } from './log-directories.ts'

const MEBIBYTE = 1024 * 1024

function reserveOn(space: { totalBytes: number; usableBytes: number }, configured = -1) {
  const logger = new MemoryLogger()
  const reserve = new DiskReserve({ path: '/data', space: () => space }, { configuredBytes: () => configured, logger })
  reserve.measure()
  return { reserve, logger, events: () => logger.lines.map(({ fields }) => fields.event) }
}

test('the default reserve is 5 % of the disk, between 32 MiB and 1 GiB, and at most a quarter', () => {
  const reserves = [64, 256, 10_240, 1_000_000].map((mebibytes) => {
    return reserveOn({ totalBytes: mebibytes * MEBIBYTE, usableBytes: 0 }).reserve.bytes / MEBIBYTE
  })
  assert.deepEqual(reserves, [16, 32, 512, 1024])
})

test('nothing is rejected if the reserve is disabled, or if the file system does not report its size', () => {
  const disabled = reserveOn({ totalBytes: 1000, usableBytes: 0 }, 0)
  const unknown = [-1, 0].map((bytes) => reserveOn({ totalBytes: bytes, usableBytes: bytes }, 100))
  for (const { reserve, events } of [disabled, ...unknown]) {
    assert.deepEqual(
      [reserve.admitProduced(500), reserve.admitReplicated(500), reserve.admitMoved(500)],
      [true, true, true],
    )
    assert.deepEqual(events(), [])
  }
})

test('moves stop first, then producers, then followers, and each transition is logged once', () => {
  const space = { totalBytes: 10_000, usableBytes: 10_000 }
  const { reserve, events } = reserveOn(space, 1000)
  const admitted = (usableBytes: number) => {
    space.usableBytes = usableBytes
    reserve.measure()
    return [reserve.admitMoved(1), reserve.admitProduced(1), reserve.admitReplicated(1)].map(Number).join('')
  }
  assert.deepEqual([1300, 1200, 900, 400, 300, 1200, 1300].map(admitted), [
    '111',
    '011',
    '001',
    '000',
    '000',
    '001',
    '111',
  ])
  assert.deepEqual(events(), [
    'log-directory.below-reserve',
    'log-directory.replication-paused',
    'log-directory.above-reserve',
  ])
})

test('a producer cannot exhaust the reserve between two periodic measurements', () => {
  const space = { totalBytes: 100_000, usableBytes: 100_000 }
  const { reserve } = reserveOn(space, 1600)
  while (space.usableBytes > 0 && reserve.admitProduced(10)) space.usableBytes -= 10
  assert.ok(space.usableBytes >= 1500 && space.usableBytes < 1600, `${space.usableBytes}`)
})

test('below the reserve producers are rejected and consumers are not, until deleting a topic has freed space', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'log.disk.reserve.bytes': `${MEBIBYTE}` } })
  const client = await fixture.connect()
  await fixture.createTopic(client, 'large')
  await fixture.createTopic(client, 't')
  assert.equal(await produceError(client, batchOf()), 'NONE')
  fixture.disk.capacityBytes = 3 * MEBIBYTE
  await fixture.time.run(1000)
  const large = batchOf({ records: [{ value: 'x'.repeat(100_000) }] })
  let reply = await produceOne(client, large, { topic: 'large' })
  for (let sent = 1; sent < 40 && reply.errorCode === 0; sent++)
    reply = await produceOne(client, large, { topic: 'large' })
  assert.equal(errorName(reply.errorCode), 'KAFKA_STORAGE_ERROR')
  assert.match(reply.errorMessage!, /disk is almost full/)
  const ofProducer = (baseSequence: number) => batchOf({ producerId: 7, producerEpoch: 0, baseSequence })
  assert.equal(await produceError(client, ofProducer(0)), 'KAFKA_STORAGE_ERROR')
  assert.equal((await fetchOne(client, { topic: 'large' })).errorCode, 0)

  await client.request(DeleteTopics, 5, { topicNames: ['large'], timeoutMs: 1000 })
  await fixture.time.run(2000)
  // The second batch that was in flight must not overtake the rejected one.
  assert.equal(await produceError(client, ofProducer(1)), 'NOT_LEADER_OR_FOLLOWER')
  assert.deepEqual(
    [await produceError(client, ofProducer(0)), await produceError(client, ofProducer(1))],
    ['NONE', 'NONE'],
  )
  const alarming = fixture.logger.lines.filter(({ level }) => level === 'warn' || level === 'error')
  assert.deepEqual(
    alarming.map(({ fields }) => fields.event),
    ['log-directory.below-reserve'],
  )
})

test('deleting all records of a topic frees its active segment, so that producers resume', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'log.disk.reserve.bytes': `${5 * MEBIBYTE}` } })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  const large = batchOf({ records: [{ value: 'x'.repeat(500_000) }] })
  for (let sent = 0; sent < 4; sent++) assert.equal(await produceError(client, large), 'NONE')
  const { totalBytes, usableBytes } = fixture.disk.space('/')
  fixture.disk.capacityBytes = totalBytes - usableBytes + MEBIBYTE * 4.9
  const afterDeleting = async (offset: number) => {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset }] }]
    await client.request(DeleteRecords, 2, { topics, timeoutMs: 1000 })
    await fixture.time.run(3000)
  }
  await afterDeleting(3)
  assert.equal(await produceError(client, batchOf()), 'KAFKA_STORAGE_ERROR')
  await afterDeleting(4)
  const { errorCode, baseOffset } = await produceOne(client, batchOf())
  assert.deepEqual([errorCode, baseOffset], [0, 4])
})

for (const [method, usableBytes, bytes, isAdmitted] of [
  ['admitProduced', 1600, 100, true],
  ['admitProduced', 1599, 1, false],
  ['admitReplicated', 900, 100, true],
  ['admitReplicated', 900, 101, false],
  ['admitMoved', 2100, 100, true],
  ['admitMoved', 2100, 101, false],
  ['hasSpaceForMove', 2100, 100, true],
  ['hasSpaceForMove', 2100, 101, false],
] as const) {
  test(`with a reserve of 1600 bytes and ${usableBytes} free, ${method}(${bytes}) is ${isAdmitted}`, () => {
    assert.equal(reserveOn({ totalBytes: 100_000, usableBytes }, 1600).reserve[method](bytes), isAdmitted)
  })
}

test('the disk is measured again as soon as a sixteenth of the reserve has been admitted', () => {
  for (const admit of ['admitProduced', 'admitReplicated', 'admitMoved'] as const) {
    for (const next of [admit, 'hasSpaceForMove'] as const) {
      const results = [99, 100].map((bytes) => {
        const space = { totalBytes: 100_000, usableBytes: 50_000 }
        const { reserve } = reserveOn(space, 1600)
        reserve[admit](bytes)
        space.usableBytes = 0
        return reserve[next](1)
      })
      assert.deepEqual(results, [true, false], `${admit}, ${next}`)
    }
  }
})

test('rejected bytes are not counted, and each pause of the followers is logged', () => {
  const space = { totalBytes: 100_000, usableBytes: 900 }
  const { reserve, events } = reserveOn(space, 1600)
  const results = [reserve.admitProduced(50), reserve.admitMoved(50), reserve.admitReplicated(100)]
  assert.deepEqual(results, [false, false, true])
  for (const usableBytes of [0, 2000, 0]) {
    space.usableBytes = usableBytes
    reserve.measure()
    reserve.admitReplicated(1)
  }
  assert.equal(events().filter((event) => event === 'log-directory.replication-paused').length, 2)
})

test('all directories are measured every second until disposal, and any low one is reported', async () => {
  const time = new FakeTime()
  const spaces = [5000, 5000].map((usableBytes) => ({ totalBytes: 10_000, usableBytes }))
  const directories = spaces.map((space) => ({ path: '/data', space: () => space }) as LogDirectory)
  let reports = 0
  const options = { directories, configuredBytes: () => 1000, timers: time, logger: new MemoryLogger() }
  new DiskReserves({ ...options, onLow: assert.fail })[Symbol.dispose]()
  const reserves = new DiskReserves({ ...options, onLow: () => void reports++ })
  reserves.start()
  spaces[1]!.usableBytes = 999
  await time.run(2999)
  reserves[Symbol.dispose]()
  assert.deepEqual(
    [directories.map((one) => reserves.of(one).isLow), reports, time.pendingTimers],
    [[false, true], 2, 0],
  )
})

for (const [topicName, produced, replicated] of [
  ['t', 'KAFKA_STORAGE_ERROR', 0],
  ['__consumer_offsets', 'appended', 1],
  ['__transaction_state', 'appended', 1],
] as const) {
  test(`the reserve is kept for the internal topics: on a full disk, a write to ${topicName} is ${produced}`, async () => {
    const { reserve } = reserveOn({ totalBytes: 100_000, usableBytes: 10 }, 1600)
    const leader = await PartitionFixture.open({ topicName, reserve })
    assert.equal(leader.rejection('internal'), produced)
    const image = { ...leader.partition.image, replicas: [1, 2], isr: [1, 2], leader: 2 }
    const { parts, partition } = await PartitionFixture.open({
      topicName,
      reserve,
      image,
      cluster: { outOfSpace: () => {} },
    })
    const fetched = partition.followerRole.appendFetched([batchOf()], { highWatermark: 0, logStartOffset: 0 })
    await parts.finished(Promise.allSettled([fetched]))
    assert.deepEqual([partition.logEndOffset, partition.followerRole.isOutOfSpace], [replicated, replicated === 0])
  })
}
