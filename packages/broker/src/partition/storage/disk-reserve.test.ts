import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { errorName } from '@ottla/protocol'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { BrokerFixture, batchOf, fetchOne, produceError, produceOne } from '../../testing/broker-fixture.ts'
import { DiskReserve } from './disk-reserve.ts'

const MEBIBYTE = 1024 * 1024

function reserveOn(space: { totalBytes: number; usableBytes: number }, configured = -1) {
  const logger = new MemoryLogger()
  const reserve = new DiskReserve({ path: '/data', space: () => space }, { configuredBytes: () => configured, logger })
  reserve.measure()
  return { reserve, events: () => logger.lines.map(({ fields }) => fields.event) }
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
  while (reserve.admitProduced(10)) space.usableBytes -= 10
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
  while (reply.errorCode === 0) reply = await produceOne(client, large, { topic: 'large' })
  assert.equal(errorName(reply.errorCode), 'KAFKA_STORAGE_ERROR')
  assert.match(reply.errorMessage!, /disk is almost full/)
  const ofProducer = (baseSequence: number) => batchOf({ producerId: 7, producerEpoch: 0, baseSequence })
  assert.equal(await produceError(client, ofProducer(0)), 'KAFKA_STORAGE_ERROR')
  assert.equal((await fetchOne(client, { topic: 'large' })).errorCode, 0)

  await client.request(DeleteTopics, 5, { topicNames: ['large'], timeoutMs: 1000 })
  await fixture.time.run(2000)
  // The second batch that was in flight must not overtake the rejected one.
  assert.equal(await produceError(client, ofProducer(1)), 'OUT_OF_ORDER_SEQUENCE_NUMBER')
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
