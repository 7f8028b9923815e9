import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { cleanableLog } from './cleanable-log.ts'

const HOUR_MS = 3_600_000
const RULES = { minDirtyRatio: 0, minLagMs: 2 * HOUR_MS, maxLagMs: Number.MAX_SAFE_INTEGER, deleteRetentionMs: 0 }

test('min.compaction.lag.ms counts from the newest record of a segment, up to the deletion time', async () => {
  const fixture = new LogFixture({ settings: { segmentBytes: 100, segmentMs: Number.MAX_SAFE_INTEGER } })
  const log = await fixture.finished(fixture.open())
  const startMs = fixture.time.wallMs()
  for (const hours of [0, 1, 2, 3]) fixture.append(log, { timestampsMs: [startMs + hours * HOUR_MS] })
  await fixture.finished(log.whenSynced())
  const belowOffsetAt = async (wallHours: number, deletionHours: number) => {
    const time = {
      nowMs: startMs + wallHours * HOUR_MS,
      evidence: { witnessed: [{ fromMs: 0, toMs: startMs + deletionHours * HOUR_MS }] },
    }
    const cleanable = cleanableLog(log, { rules: RULES, checkpoint: 0, lastStableOffset: 4, ...time })
    return (await fixture.finished(cleanable))?.belowOffset
  }
  assert.equal(await belowOffsetAt(3, 3), 2)
  assert.equal(await belowOffsetAt(9, 2), 1)
  assert.equal(await belowOffsetAt(9, 9), 3)
})
