/**
 * Tests fetches whose records are lent as ranges of a file: they show each reader what a read would, and give every
 * range back.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isFileRange, type MessagePart } from '@ottla/base/sending'
import { MemoryFileSender } from '@ottla/base/testing/memory-file-sender.ts'
import { errorCode } from '@ottla/protocol'
import { batchBaseOffset, batchesIn, buildEndTransactionBatch } from '@ottla/protocol/records'
import { DIRECTORY, NOW_MS, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { broker, FetchFixture, type FetchParams } from '../../testing/fetch-fixture.ts'
import { LEADER } from '../../testing/partition-fixture.ts'

const BATCH_BYTES = testBatch().length
const TAIL_BYTES = 1024 * 1024
const REPLICATED = { ...LEADER, replicas: [1, 2], isr: [1, 2] }

/** Offset 1 is in an aborted transaction, and 4 in an open one. The high watermark is 6, and the log ends at 8. */
async function open(fileSender?: MemoryFileSender): Promise<FetchFixture> {
  const brokers = [broker(1), broker(2)]
  const fixture = await FetchFixture.open({ fileSender, image: REPLICATED, brokers, tailBytesMax: TAIL_BYTES })
  const { log } = fixture.partition
  const producer = (producerId: number) => ({ transactional: true, producerId, producerEpoch: 0, baseSequence: 0 })
  const abort = buildEndTransactionBatch({ ...producer(7), commit: false, coordinatorEpoch: 0, timestampMs: NOW_MS })
  for (const batch of [testBatch(), testBatch(producer(7)), abort, testBatch(), testBatch(producer(8))])
    log.append(batch, 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
  await fixture.append(10, 3)
  await fixture.log.finished(log.whenSynced())
  ;(await fixture.fetch({ follower: 2, offset: 6, version: 15 })).release()
  // Records in the tail are not lent, so this evicts them.
  fixture.log.tail.give(fixture.log.tail.take(TAIL_BYTES))
  return fixture
}

function bytesOf(part: MessagePart): Buffer {
  if (!isFileRange(part)) return part
  const bytes = Buffer.alloc(part.length)
  part.file.readSync(bytes, part.position)
  return bytes
}

/** Fetches, and returns the response with the offsets of its batches instead of their bytes. */
async function fetched(fixture: FetchFixture, params: FetchParams) {
  const { partition, release } = await fixture.fetch({ version: 15, ...params })
  const parts = partition.records as MessagePart[]
  const records = [...batchesIn(Buffer.concat(parts.map(bytesOf)))].map((batch) => batchBaseOffset(batch, 0))
  release()
  return { response: { ...partition, records }, isLent: parts.some(isFileRange) }
}

function assertHoldsNothing({ log, share }: FetchFixture): void {
  assert.deepEqual([log.openSegments.ranges.count, share.usedBytes], [0, 0])
}

test('a consumer gets the same response from a range as from a read, at any offset and with any limit', async () => {
  const [lending, reading] = [await open(new MemoryFileSender()), await open()]
  let lentCount = 0
  for (const readCommitted of [false, true]) {
    for (let offset = 0; offset <= 8; offset++) {
      for (const maxBytes of [1, 2 * BATCH_BYTES, 1_000_000]) {
        const params = { readCommitted, offset, maxBytes }
        const { response, isLent } = await fetched(lending, params)
        assert.deepEqual(response, (await fetched(reading, params)).response, JSON.stringify(params))
        if (isLent) lentCount++
      }
    }
  }
  assert.ok(lentCount >= 24, `${lentCount} responses had a range`)
  assertHoldsNothing(lending)
})

test('a range ends where its reader must stop, and has only committed records even for a follower', async () => {
  const fixture = await open(new MemoryFileSender())
  const cases: [FetchParams, records: number[], isLent: boolean][] = [
    [{ offset: 3 }, [3, 4, 5], true],
    [{ offset: 3, readCommitted: true }, [3], true],
    [{ offset: 4, readCommitted: true }, [], false],
    [{ offset: 6 }, [], false],
    [{ offset: 6, follower: 2 }, [6, 7], false],
    [{ offset: 3, follower: 2 }, [3, 4, 5], true],
  ]
  for (const [params, ...expected] of cases) {
    const { response, isLent } = await fetched(fixture, params)
    assert.deepEqual([response.records, isLent], expected, JSON.stringify(params))
  }
  const { response, isLent } = await fetched(fixture, { readCommitted: true })
  assert.deepEqual([response.abortedTransactions?.map(({ firstOffset }) => firstOffset), isLent], [[1], true])
})

test('a follower is never lent a batch whose header is damaged', async () => {
  const fixture = await open(new MemoryFileSender())
  const file = fixture.log.disk.open(`${DIRECTORY}/${'0'.repeat(20)}.log`)
  // This is the lowest byte of the leader epoch of the second batch.
  file.write(Buffer.of(9), BATCH_BYTES + 15)
  assert.equal((await fetched(fixture, { follower: 2 })).isLent, false)
  assert.equal((await fetched(fixture, { follower: 2, offset: 3 })).isLent, true)
})

test('a fetch holds its ranges until its response is sent, but none while it waits or after its client has left', async () => {
  const fixture = await open(new MemoryFileSender())
  const { ranges } = fixture.log.openSegments
  const { release } = await fixture.fetch({ partitions: 3 })
  assert.deepEqual([ranges.count, fixture.share.usedBytes], [3, 0])
  release()
  const waiting = fixture.begin({ partitions: 3, minBytes: 1_000_000, maxWaitMs: 1000 })
  await fixture.log.time.run(500)
  assert.equal(waiting.response, undefined)
  assertHoldsNothing(fixture)
  fixture.close()
  waiting.release()
  await fixture.log.time.settle()
  assertHoldsNothing(fixture)
})

test('the partitions beyond the limit of ranges are read, and ranges count toward the byte limit', async () => {
  const fixture = await open(new MemoryFileSender())
  const sizesOf = async (params: FetchParams): Promise<number[]> => {
    const { response, release } = await fixture.fetch({ offset: 5, partitions: 6, ...params })
    const parts = response!.responses[0]!.partitions.map(({ records }) => records as MessagePart[])
    const sizes = parts.map((own) => Buffer.concat(own.map(bytesOf)).length / BATCH_BYTES)
    release()
    return sizes
  }
  assert.deepEqual(await sizesOf({}), [1, 1, 1, 1, 1, 1])
  assert.deepEqual(await sizesOf({ maxBytes: 2 * BATCH_BYTES }), [1, 1, 0, 0, 0, 0])
  assert.deepEqual(await sizesOf({ maxBytes: 1 }), [1, 0, 0, 0, 0, 0])
  assertHoldsNothing(fixture)
})

/** Inverts the last byte of the first batch, which only its CRC covers. */
function corruptFirstBatch({ log: { disk } }: FetchFixture): void {
  const file = disk.open(`${DIRECTORY}/00000000000000000000.log`)
  file.write(Buffer.of(~disk.readFile(file.path)[BATCH_BYTES - 1]!), BATCH_BYTES - 1)
  file.close()
}

test('a batch with a wrong CRC is withheld, with a retriable error while another replica may have it', async () => {
  const fixture = await open()
  corruptFirstBatch(fixture)
  assert.equal((await fetched(fixture, {})).response.errorCode, errorCode('KAFKA_STORAGE_ERROR'))
  fixture.partition.reads.damage!.stage = 'shared'
  for (const params of [{}, { readCommitted: true }, { follower: 2 }]) {
    const { response } = await fetched(fixture, params)
    assert.deepEqual([response.errorCode, response.records], [errorCode('CORRUPT_MESSAGE'), []])
  }
  assert.deepEqual((await fetched(fixture, { offset: 1 })).response.records, [1, 2, 3, 4, 5])
})

test('shared damage does not hide another corrupt batch, and is remembered', async () => {
  const fixture = await open()
  const { reads } = fixture.partition
  const earlier = { offset: 3, segmentOffset: 0, error: new Error('Corrupt') }
  reads.faulted(earlier)
  reads.damage!.stage = 'shared'
  corruptFirstBatch(fixture)
  await fetched(fixture, {})
  assert.deepEqual([reads.damage!.offset, reads.awaitsFailover], [0, true])
  reads.damage!.stage = 'shared'
  reads.faulted(earlier)
  assert.deepEqual([reads.damage!.offset, reads.awaitsFailover], [0, false])
})

for (const params of [{}, { follower: 2 }]) {
  test(`a corrupt range of a ${params.follower ? 'follower' : 'consumer'} is reported as damage, and not lent again`, async () => {
    const fixture = await open(new MemoryFileSender())
    const { partition } = await fixture.fetch({ version: 15, ...params })
    corruptFirstBatch(fixture)
    const range = (partition.records as MessagePart[]).find(isFileRange)!
    await assert.rejects(fixture.log.finished(range.read(Buffer.alloc(range.length))), /its CRC is wrong/)
    assert.equal(fixture.log.logger.lines.at(-1)!.fields['event'], 'partition.read-failed')
    assert.equal(fixture.partition.reads.damage?.offset, 0)
    fixture.partition.reads.damage!.stage = 'shared'
    assert.equal((await fetched(fixture, params)).response.errorCode, errorCode('CORRUPT_MESSAGE'))
  })
}
