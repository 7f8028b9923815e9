import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Log } from '../log.ts'
import { LogFixture, NOW_MS } from '../testing/log-fixture.ts'

const HOUR_MS = 3_600_000

for (const [rule, agesByAppend, timestampMs, expectedMs] of [
  ['from its newest record', false, NOW_MS - HOUR_MS, NOW_MS - HOUR_MS],
  ['from its last write if its records have no timestamps', false, -1, NOW_MS + HOUR_MS],
  ['from its last write if the topic says so', true, NOW_MS - HOUR_MS, NOW_MS + HOUR_MS],
  ['from its last write although a timestamp is in the future', true, NOW_MS + 3 * HOUR_MS, NOW_MS + HOUR_MS],
  ['from a timestamp after its last write once that has passed', true, NOW_MS + 2 * HOUR_MS, NOW_MS + 2 * HOUR_MS],
] as const) {
  test(`a segment ages ${rule}, and never from its creation`, async () => {
    const fixture = new LogFixture({ settings: { agesByAppend, segmentMs: Number.MAX_SAFE_INTEGER } })
    const log = await fixture.finished(fixture.open())
    for (let writes = 0; writes < 2; writes++) {
      fixture.append(log, { timestampsMs: [timestampMs] })
      await fixture.finished(log.whenSynced())
      fixture.time.jumpWall(HOUR_MS)
    }
    await fixture.finished(log.learnRetentionTime(0))
    assert.equal(Math.round((log.retainedSegments[0]!.retentionTimeMs! - expectedMs) / 60_000), 0)
  })
}

for (const [records, timestampAt, expected] of [
  ['current records', (nowMs: number) => nowMs, [1, 2]],
  ['a backfill, which rolls early', () => 0, [2, 2]],
] as const) {
  test(`a crash does not restart segment.ms for ${records}`, async () => {
    const fixture = new LogFixture({ settings: { agesByAppend: true, segmentMs: 3.5 * HOUR_MS } })
    const appendAfter = async (log: Log, hours: number) => {
      fixture.time.jumpWall(hours * HOUR_MS)
      fixture.append(log, { timestampsMs: [timestampAt(fixture.time.wallMs())] })
      await fixture.finished(log.whenSynced())
      return log.segmentCount
    }
    const crashed = await fixture.finished(fixture.open())
    assert.deepEqual([await appendAfter(crashed, 0), await appendAfter(crashed, 2)], [1, 1])
    await fixture.finished(crashed.abandon())
    const log = await fixture.finished(fixture.open({ cleanShutdown: false }))
    assert.deepEqual([await appendAfter(log, 1), await appendAfter(log, 1)], expected)
  })
}

test('a truncation does not make the remaining records younger', async () => {
  const fixture = new LogFixture({ settings: { agesByAppend: true } })
  const log = await fixture.finished(fixture.open())
  for (let batches = 0; batches < 2; batches++) fixture.append(log, { timestampsMs: [0] })
  await fixture.finished(log.whenSynced())
  fixture.time.jumpWall(HOUR_MS)
  await fixture.finished(log.changes.truncateTo(1))
  await fixture.finished(log.learnRetentionTime(0))
  assert.equal(Math.round((log.retainedSegments[0]!.retentionTimeMs! - NOW_MS) / 60_000), 0)
})
