import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileName } from '../files/file-names.ts'
import type { Log } from '../log.ts'
import { DIRECTORY, LogFixture, testBatch } from '../testing/log-fixture.ts'
import { batchesAt } from '../testing/segment-files.ts'
import { Segment } from './segment.ts'

const MEGABYTE = 1_000_000

/** The first offset and the size of one read's result. */
async function readAt(fixture: LogFixture, log: Log, offset: number): Promise<[number, number]> {
  const request = { offset, maxOffset: log.logEndOffset, maxBytes: MEGABYTE, minOneBatch: true }
  const lease = await fixture.finished(Promise.resolve(log.read(request)))
  const read: [number, number] = [Number(lease.parts[0]!.readBigInt64BE(0)), lease.bytes]
  lease.release()
  return read
}

/** Evicts the in-memory tails, so that the next reads come from the files. */
function forgetTails({ tail }: LogFixture): void {
  tail.giveBackIdle()
  tail.giveBackIdle()
}

test('a sequential read loads each large batch from the file only once', async () => {
  const fixture = new LogFixture()
  const open = fixture.disk.open.bind(fixture.disk)
  let reads = 0
  fixture.disk.open = (...options) => {
    const file = open(...options)
    const read = file.read.bind(file)
    file.read = (...range) => {
      reads++
      return read(...range)
    }
    return file
  }
  const log = await fixture.finished(fixture.open())
  for (let batch = 0; batch < 5; batch++) fixture.append(log, { count: 2, valueBytes: 0.45 * MEGABYTE })
  await fixture.finished(log.whenSynced())
  forgetTails(fixture)
  for (let offset = 0; offset < 10; offset += 2) assert.equal((await readAt(fixture, log, offset))[0], offset)
  assert.equal(reads, 5)
  await fixture.finished(log[Symbol.asyncDispose]())
})

test('after a truncation, a reader does not resume at its cached position', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (let offset = 0; offset < 10; offset++) fixture.append(log)
  await fixture.finished(log.whenSynced())
  forgetTails(fixture)
  const [, firstBytes] = await readAt(fixture, log, 0)
  assert.ok(firstBytes > 0)
  await fixture.finished(log.changes.truncateTo(3))
  fixture.append(log, { count: 20 })
  await fixture.finished(log.whenSynced())
  forgetTails(fixture)
  assert.equal((await readAt(fixture, log, 10))[0], 3)
  await fixture.finished(log[Symbol.asyncDispose]())
})

test('an idle segment frees its cached read positions', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log.whenSynced())
  forgetTails(fixture)
  await readAt(fixture, log, 0)
  const [segment] = log.retainedSegments
  assert.ok(segment instanceof Segment && segment.readEnds !== null)
  fixture.openSegments.unloadIdle()
  fixture.openSegments.unloadIdle()
  assert.equal(segment.readEnds, null)
  assert.equal((await readAt(fixture, log, 0))[0], 0)
  await fixture.finished(log[Symbol.asyncDispose]())
})

test('a read in a gap checks the batch before it, whose corrupt last offset may have made the gap', async () => {
  for (const isLastOfSegment of [false, true]) {
    const fixture = new LogFixture()
    const log = await fixture.finished(fixture.open())
    fixture.append(log)
    fixture.append(log, { count: 4 })
    if (isLastOfSegment) log.roll()
    log.appendAsFollower(batchesAt(7), 0)
    await fixture.finished(log.whenSynced())
    forgetTails(fixture)
    assert.equal((await readAt(fixture, log, 6))[0], 7)
    const file = fixture.disk.open(`${DIRECTORY}/${fileName(0, '.log')}`)
    const lastOffsetDeltaEnd = 27
    file.write(Buffer.of(1), testBatch().length + lastOffsetDeltaEnd - 1)
    file.close()
    await assert.rejects(readAt(fixture, log, 3), /its CRC is wrong \(it may have any offset before/)
    assert.equal((await readAt(fixture, log, 7))[0], 7)
    await fixture.finished(log[Symbol.asyncDispose]())
  }
})
