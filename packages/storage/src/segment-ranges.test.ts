/** Which batches a log lends as a range of a file, which damage it notices, and how long a range stays valid. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryFileSender } from '@ottla/base/testing/memory-file-sender.ts'
import {
  batchesIn,
  buildEmptyBatch,
  buildEndTransactionBatch,
  buildMirrorEndBatch,
  endOffsetOf,
} from '@ottla/protocol/records'
import { fileName, LOG_SUFFIX } from './files/file-names.ts'
import type { Log } from './log.ts'
import { CorruptLogError } from './log-errors.ts'
import type { RangeLease } from './read-lease.ts'
import { OpenSegments } from './segment/open-segments.ts'
import type { LendRequest } from './segment-ranges.ts'
import { compacted, compactionFixture, forgetTails, keyedBatch } from './testing/compaction-fixture.ts'
import { DIRECTORY, NOW_MS, testBatch } from './testing/log-fixture.ts'

const PATH = `${DIRECTORY}/${fileName(0, LOG_SUFFIX)}`
const BATCH = keyedBatch([{ key: 'key', value: 'v'.repeat(5000) }])
const BATCHES = Array.from({ length: 20 }, () => BATCH)
/** The lowest bytes of the header fields that the batch's CRC does not cover. */
const UNCOVERED = { 'base offset': 7, length: 11, 'leader epoch': 15, magic: 16 }

async function logOf(batches: readonly Buffer[], epochOf = (_index: number) => 0) {
  const fixture = compactionFixture({ settings: { fileDeleteDelayMs: 0 } })
  const sender = new MemoryFileSender()
  const openSegments = new OpenSegments({ filesMax: 4, fileSender: sender })
  const open = () => fixture.finished(fixture.open({ openSegments }))
  const log = await open()
  for (const [index, batch] of batches.entries())
    log.append(batch, 0, { leaderEpoch: epochOf(index), appendTimeMs: NOW_MS })
  await fixture.finished(log.whenSynced())
  forgetTails(fixture)
  const flip = (position: number): void => {
    const file = fixture.disk.open(PATH)
    file.write(Buffer.of(fixture.disk.readFile(PATH)[position]! ^ 1), position)
    file.close()
  }
  return { fixture, sender, openSegments, ranges: openSegments.ranges, log, open, flip }
}

function requestOf(log: Log, fields: Partial<LendRequest> = {}): LendRequest {
  const limits = { offset: 0, maxOffset: log.logEndOffset, maxBytes: 1 << 20, minOneBatch: true }
  return { ...limits, nowMs: 0, ...fields }
}

/** Returns the end offset of the range that the log lends, or null. */
function lentEnd(log: Log, fields: Partial<LendRequest> = {}): number | null {
  const lease = log.lend(requestOf(log, fields))
  lease?.release()
  return lease?.parts[0].endOffset ?? null
}

function bytesOf({ parts: [range] }: RangeLease): Buffer {
  const bytes = Buffer.alloc(range.length)
  range.file.readSync(bytes, range.position)
  return bytes
}

test('a range has all the batches that fit the limits', async () => {
  const random = seededRandom(1)
  const batches = Array.from({ length: 150 }, () => testBatch({ count: 2, valueBytes: random.below(3) ** 12 + 5 }))
  const { log, fixture } = await logOf(batches)
  const stored = [...batchesIn(fixture.disk.readFile(PATH))]
  for (let round = 0; round < 400; round++) {
    const request = requestOf(log, {
      offset: 2 * random.below(150),
      maxBytes: 1 + random.below(60_000),
      minOneBatch: random.below(2) === 0,
    })
    const limited = { ...request, maxOffset: request.offset + 1 + random.below(80) }
    const lent = log.lend(limited)
    const wanted = stored.slice(limited.offset / 2, Math.ceil(limited.maxOffset / 2))
    let bytes = 0
    const fitting = wanted.filter(({ length }, index) => {
      bytes += length
      return bytes <= limited.maxBytes || (index === 0 && limited.minOneBatch)
    })
    assert.ok((lent === null ? Buffer.alloc(0) : bytesOf(lent)).equals(Buffer.concat(fitting)), JSON.stringify(limited))
    if (lent === null) continue
    assert.equal(lent.parts[0].endOffset, endOffsetOf(fitting.at(-1)!))
    assert.equal(lent.parts[0].batchBytesMax, Math.max(...fitting.map(({ length }) => length)))
    lent.release()
  }
})

test('many tiny batches are not lent, because reading their headers would block the event loop', async () => {
  const lentOf = async (valueBytes: number) => {
    const { log } = await logOf(Array<Buffer>(1000).fill(testBatch({ count: 1, valueBytes })))
    return lentEnd(log)
  }
  assert.deepEqual([await lentOf(20), await lentOf(500)], [null, 1000])
})

test('a range ends with its leader epoch', async () => {
  const { log } = await logOf(BATCHES, (index) => (index < 12 ? 0 : 3))
  assert.deepEqual([lentEnd(log), lentEnd(log, { offset: 12 })], [12, 20])
})

test('a range may begin with transaction markers, but not with an empty batch or the end of mirroring', async () => {
  const producer = { producerId: 1, producerEpoch: 0, coordinatorEpoch: 0 }
  const marker = buildEndTransactionBatch({ commit: true, ...producer, timestampMs: NOW_MS })
  const mirrorEnd = buildMirrorEndBatch({ topicId: 'id', timestampMs: NOW_MS })
  const { log } = await logOf([
    marker,
    mirrorEnd,
    buildEmptyBatch({ offset: 0, leaderEpoch: 0 }),
    marker,
    BATCH,
    marker,
  ])
  assert.deepEqual(
    [0, 1, 2, 3, 4, 5].map((offset) => lentEnd(log, { offset })),
    [null, null, null, 6, 6, null],
  )
})

test('nothing is lent from an unloaded segment, from the disk, or beyond the limit of ranges', async () => {
  const { log, sender, openSegments, fixture } = await logOf(BATCHES)
  sender.isCold = true
  assert.equal(lentEnd(log), null)
  sender.isCold = false
  const leases = [log.lend(requestOf(log))!, log.lend(requestOf(log))!]
  assert.equal(log.mayLend(0), false)
  for (const lease of leases) lease.release()
  assert.equal(log.mayLend(0), true)
  openSegments.unloadIdle()
  openSegments.unloadIdle()
  assert.equal(lentEnd(log), null)
  ;(await fixture.finished(Promise.resolve(log.read(requestOf(log))))).release()
  assert.equal(lentEnd(log), 20)
})

test('records in the tail are not lent', async () => {
  const { log, fixture } = await logOf(BATCHES)
  fixture.append(log)
  assert.deepEqual([log.mayLend(19), log.mayLend(20)], [true, false])
})

test('a range that would be too small is not lent', async () => {
  const { log, sender } = await logOf(BATCHES)
  Object.assign(sender, { rangeBytesMin: 2 * BATCH.length })
  const requests = [{ offset: 18 }, { offset: 19 }, { maxOffset: 1 }, { maxBytes: 2 * BATCH.length }, { maxBytes: 1 }]
  assert.deepEqual(
    requests.map((fields) => lentEnd(log, fields)),
    [20, null, null, 2, null],
  )
})

for (const [field, at] of Object.entries(UNCOVERED)) {
  test(`a damaged ${field} is never lent`, async () => {
    const { log, flip } = await logOf(BATCHES)
    assert.equal(lentEnd(log), 20)
    flip(10 * BATCH.length + at)
    assert.equal(lentEnd(log), null)
  })
}

for (const [field, at] of Object.entries({ ...UNCOVERED, record: 100 })) {
  test(`a range ends before a ${field} that is damaged after the loan, and its segment lends no more`, async () => {
    const { log, flip } = await logOf(BATCHES)
    const [range] = log.lend(requestOf(log, { offset: 1 }))!.parts
    flip(10 * BATCH.length + at)
    const into = Buffer.alloc(range.length)
    assert.deepEqual([range.readCached(into), range.readCached(into)], [9 * BATCH.length, null])
    await assert.rejects(range.read(into), CorruptLogError)
    flip(10 * BATCH.length + at)
    assert.equal(lentEnd(log), null)
  })
}

test('the headers of a reopened log are checked', async () => {
  const { log, flip, open, fixture } = await logOf(BATCHES)
  await fixture.finished(log[Symbol.asyncDispose]())
  const reopened = await open()
  flip(10 * BATCH.length + UNCOVERED['base offset'])
  assert.deepEqual([lentEnd(reopened), lentEnd(reopened, { offset: 11 })], [null, 20])
})

const DEPARTURES: Record<string, (setup: Awaited<ReturnType<typeof logOf>>) => Promise<unknown>> = {
  retention: ({ log }) => log.changes.removeOldest(20),
  compaction: ({ log, fixture }) => compacted(log, fixture),
  'the deletion of its log': ({ log, fixture }) => log.abandon().then(() => fixture.disk.removeTree(DIRECTORY)),
}

for (const [name, depart] of Object.entries(DEPARTURES)) {
  test(`a range outlasts ${name}, until the second check for slow readers`, async () => {
    const setup = await logOf(BATCHES)
    const { log, fixture, ranges } = setup
    log.roll()
    fixture.append(log)
    await fixture.finished(log.whenSynced())
    const lease = log.lend(requestOf(log))!
    const before = bytesOf(lease)
    ranges.revokeOverdue()
    await fixture.finished(depart(setup))
    await fixture.time.run(1000)
    ranges.revokeOverdue()
    assert.deepEqual([bytesOf(lease), lease.parts[0].revocation, ranges.pinnedBytes], [before, null, before.length])
    ranges.revokeOverdue()
    assert.match(lease.parts[0].revocation!, /too slowly/)
    const { usableBytes } = fixture.disk.space('/data')
    lease.release()
    await fixture.time.run(1)
    assert.ok(fixture.disk.space('/data').usableBytes >= usableBytes + before.length)
    assert.deepEqual([ranges.count, ranges.pinnedBytes, ranges.revocations.overdue.value], [0, 0, 1])
  })
}

for (const isReopened of [false, true]) {
  test(`a truncation${isReopened ? ' of the reopened log' : ''} first revokes the ranges that it cuts`, async () => {
    const { log, fixture, open } = await logOf(BATCHES)
    const [kept, cut] = [10, 11].map((maxOffset) => log.lend(requestOf(log, { maxOffset }))!.parts[0])
    const sizes: number[] = []
    cut!.onRevoked = () => sizes.push(cut!.file.size())
    if (isReopened) await fixture.finished(log[Symbol.asyncDispose]())
    await fixture.finished((isReopened ? await open() : log).changes.truncateTo(10))
    assert.deepEqual([kept!.revocation, cut!.revocation], [null, 'their log was truncated'])
    assert.deepEqual(sizes, [20 * BATCH.length])
  })
}
