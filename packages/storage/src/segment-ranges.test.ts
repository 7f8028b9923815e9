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
  return { ...limits, isReplica: false, nowMs: 0, failed: () => {}, ...fields }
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
      isReplica: random.below(2) === 0,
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
    if (lent !== null) assert.equal(lent.parts[0].endOffset, endOffsetOf(fitting.at(-1)!))
    lent?.release()
  }
})

test('many tiny batches are lent only if their headers need no check, which would block the event loop', async () => {
  const lentOf = async (valueBytes: number) => {
    const { log } = await logOf(Array<Buffer>(1000).fill(testBatch({ count: 1, valueBytes })))
    return [lentEnd(log), lentEnd(log, { isReplica: true })]
  }
  assert.deepEqual(await lentOf(20), [1000, null])
  assert.deepEqual(await lentOf(500), [1000, 1000])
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
  assert.equal(log.mayLend(0, 20), false)
  for (const lease of leases) lease.release()
  assert.equal(log.mayLend(0, 20), true)
  openSegments.unloadIdle()
  openSegments.unloadIdle()
  assert.equal(lentEnd(log), null)
  ;(await fixture.finished(Promise.resolve(log.read(requestOf(log))))).release()
  assert.equal(lentEnd(log), 20)
})

for (const [field, at] of Object.entries(UNCOVERED)) {
  test(`a damaged ${field} is never lent to a replica, nor to a consumer once a page was missing`, async () => {
    for (const missedBy of ['lend', 'read']) {
      const { log, sender, flip, fixture } = await logOf(BATCHES)
      flip(10 * BATCH.length + at)
      assert.equal(lentEnd(log, { isReplica: true }), null)
      assert.equal(lentEnd(log), 20, 'The headers that this process has appended are not checked')
      sender.isCold = true
      if (missedBy === 'lend') lentEnd(log)
      else (await fixture.finished(Promise.resolve(log.read(requestOf(log, { maxBytes: 1 }))))).release()
      sender.isCold = false
      assert.equal(lentEnd(log), null)
    }
  })

  test(`a replica's range fails if its pages come back from the disk with a damaged ${field}`, async () => {
    const { log, flip } = await logOf(BATCHES)
    const lease = log.lend(requestOf(log, { isReplica: true, offset: 1 }))!
    const into = Buffer.alloc(100)
    await lease.parts[0].readEvicted(into, BATCH.length + 7)
    assert.deepEqual(into, bytesOf(lease).subarray(7, 107))
    flip(10 * BATCH.length + at)
    await assert.rejects(lease.parts[0].readEvicted(into, BATCH.length), CorruptLogError)
  })
}

test('the headers of a reopened log are checked', async () => {
  const { log, flip, open, fixture } = await logOf(BATCHES)
  await fixture.finished(log[Symbol.asyncDispose]())
  const reopened = await open()
  flip(10 * BATCH.length + UNCOVERED['base offset'])
  assert.deepEqual([lentEnd(reopened), lentEnd(reopened, { offset: 11 })], [null, 20])
})

const DOUBTS: Record<string, (setup: Awaited<ReturnType<typeof logOf>>) => Promise<Log>> = {
  'a restart': ({ log, open, fixture }) => fixture.finished(log[Symbol.asyncDispose]()).then(open),
  'a check of only the headers': async ({ log, sender }) => {
    sender.isCold = true
    lentEnd(log)
    sender.isCold = false
    assert.equal(lentEnd(log), 20)
    return log
  },
  'a missing page': async ({ log, sender }) => {
    sender.isCold = true
    lentEnd(log, { isChecked: true })
    sender.isCold = false
    return log
  },
  'a write of another program': async ({ log, fixture }) => {
    await fixture.time.run(1000)
    return log
  },
}

for (const [name, doubt] of Object.entries(DOUBTS)) {
  test(`after ${name}, a checked range has only batches whose CRCs a read has checked`, async () => {
    const setup = await logOf(BATCHES)
    assert.equal(lentEnd(setup.log, { isChecked: true }), 20)
    const log = await doubt(setup)
    setup.flip(10 * BATCH.length + 100)
    const intact = { isChecked: true, maxBytes: 10 * BATCH.length }
    const ends: (number | null)[] = []
    for (const isChecked of [false, true]) {
      ends.push(lentEnd(log, intact))
      ;(await setup.fixture.finished(Promise.resolve(log.read(requestOf(log, { isChecked }))))).release()
    }
    assert.deepEqual([...ends, lentEnd(log, intact)], [null, null, 10])
    for (let offset = 0; offset <= 10; offset++)
      for (const maxBytes of [1, BATCH.length, 1 << 20])
        assert.ok((lentEnd(log, { isChecked: true, offset, maxBytes }) ?? 0) <= 10, `${maxBytes} bytes at ${offset}`)
  })
}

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
