/** Tests the ages that a leader reports, and that a follower gives its copy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchBaseOffset, batchesIn, endOffsetOf } from '@ottla/protocol/records'
import type { Log } from './log.ts'
import { LogFixture, NOW_MS } from './testing/log-fixture.ts'

const HOUR_MS = 3_600_000
const settings = { agesByAppend: true, segmentMs: 2 * HOUR_MS }
const hours = (ms: number): number => Math.round(ms / HOUR_MS) + 0

/** A backfill that was appended at the hours 3, 4, 6 and 7 to a log of hour 0, in two segments. It is now hour 10. */
async function leading() {
  const fixture = new LogFixture({ settings })
  const log = await fixture.finished(fixture.open())
  await log.read({ offset: 0, maxOffset: 0, maxBytes: 1, minOneBatch: true })
  for (const waited of [3, 1, 2, 1]) {
    fixture.time.jumpWall(waited * HOUR_MS)
    fixture.append(log, { timestampsMs: [0] })
    await fixture.finished(log.whenSynced())
  }
  fixture.time.jumpWall(3 * HOUR_MS)
  return { fixture, log }
}

/** Returns the base offset of each segment, and the hour from which it ages. */
async function agesOf(fixture: LogFixture, log: Log): Promise<number[][]> {
  for (const index of log.retainedSegments.keys()) await fixture.finished(log.learnRetentionTime(index))
  return log.retainedSegments.map(({ baseOffset, retentionTimeMs }) => [baseOffset, hours(retentionTimeMs! - NOW_MS)])
}

test('a leader reports the age of the segment that has the records, and none for an unwritten batch', async () => {
  const { fixture, log } = await leading()
  const ageOf = (offset: number, endOffset: number) => {
    const { appendAgeMs, creationAgeMs, isFromStart } = log.ageOf({ offset, endOffset })
    return [hours(appendAgeMs), hours(creationAgeMs), isFromStart]
  }
  assert.deepEqual(
    [ageOf(0, 2), ageOf(1, 2), ageOf(2, 3)],
    [
      [6, 7, true],
      [6, 7, false],
      [3, 4, true],
    ],
  )
  log.configure({ ...fixture.settings, segmentMs: 100 * HOUR_MS })
  fixture.append(log)
  assert.deepEqual(ageOf(3, 5), [0, 4, false])
})

test('a copy has the segments and ages of its leader, also after a crash, and rolls when the leader would', async () => {
  const { fixture: source, log: leader } = await leading()
  const fixture = new LogFixture({ settings })
  fixture.time.jumpWall(10 * HOUR_MS)
  const log = await fixture.finished(fixture.open())
  while (log.logEndOffset < leader.logEndOffset) {
    const offset = log.logEndOffset
    const request = { offset, maxOffset: 4, maxBytes: 1000, minOneBatch: true, isWithinSegment: true }
    const lease = await source.finished(Promise.resolve(leader.read(request)))
    const age = leader.ageOf({ offset, endOffset: endOffsetOf(lease.parts.at(-1)!) })
    for (const batch of lease.parts.flatMap((part) => [...batchesIn(part)]))
      log.appendAsFollower(batch, 0, { ...age, isFromStart: age.isFromStart && batchBaseOffset(batch, 0) === offset })
    lease.release()
    await fixture.finished(log.whenSynced())
  }
  const copied = [
    [0, 4],
    [2, 7],
  ]
  assert.deepEqual(
    log.retainedSegments.map(({ retentionTimeMs }) => hours(retentionTimeMs! - NOW_MS)),
    [4, 7],
  )
  assert.deepEqual(await agesOf(fixture, log), copied)
  fixture.append(log, { timestampsMs: [0] })
  await fixture.finished(log.whenSynced())
  await fixture.finished(log.abandon())
  const recovered = await fixture.finished(fixture.open())
  assert.equal(recovered.retainedSegments[0]!.retentionTimeMs, null)
  assert.equal(hours(recovered.ageOf({ offset: 0, endOffset: 1 }).appendAgeMs), 6)
  assert.deepEqual(await agesOf(fixture, recovered), [...copied, [4, 10]])
})

test('a leader sends the age by its clock only if other brokers confirm that clock', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log.whenSynced())
  const witnessed = [{ fromMs: 0, toMs: fixture.time.wallMs() + HOUR_MS }]
  fixture.time.jumpWall(5 * HOUR_MS)
  const ages = [false, true].map((isConfirmed) => {
    Object.assign(fixture.time, { evidence: () => ({ witnessed, isConfirmed }) })
    return hours(log.ageOf({ offset: 0, endOffset: 1 }).appendAgeMs)
  })
  assert.deepEqual(ages, [1, 5])
})
