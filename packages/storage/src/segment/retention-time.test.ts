import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture, NOW_MS } from '../testing/log-fixture.ts'

const HOUR_MS = 3_600_000

for (const [rule, agesByAppend, timestampMs, expectedMs] of [
  ['from its newest record', false, NOW_MS - HOUR_MS, NOW_MS - HOUR_MS],
  ['from its last write if its records have no timestamps', false, -1, NOW_MS + HOUR_MS],
  ['from its last write if the topic says so', true, NOW_MS - HOUR_MS, NOW_MS + HOUR_MS],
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
