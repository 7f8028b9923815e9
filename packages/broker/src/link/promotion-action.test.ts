import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Promotion } from './mirror.ts'
import { type MirrorProgress, promotionAction } from './promotion-action.ts'

const COMMITTED = { partition: { logEndOffset: 50, highWatermark: 50 } }

/** By default the mirror is copying, its log ends at the source's last offset, 50, and its high watermark is 49. */
const CASES: [rule: string, mirror: Partial<MirrorProgress>, promotion: Promotion, action: string][] = [
  ['a mirror is not promoted without a request', {}, null, 'wait'],
  ['a mirror ends at the source’s last offset', {}, 'caught-up', 'end'],
  ['a mirror ends beyond the source’s last offset', { lastOffset: 49 }, 'caught-up', 'end'],
  ['a mirror that lacks one record continues', { lastOffset: 51 }, 'caught-up', 'wait'],
  ['a mirror continues until the source’s last offset is known', { lastOffset: null }, 'caught-up', 'wait'],
  ['a failed mirror is not caught up', { state: 'failed' }, 'caught-up', 'wait'],
  ['a waiting mirror is not caught up', { state: 'waiting' }, 'caught-up', 'wait'],
  ['a forced promotion ends a lagging mirror', { lastOffset: 51 }, 'now', 'end'],
  ['a forced promotion ends a failed mirror', { state: 'failed', lastOffset: null }, 'now', 'end'],
  ['a forced promotion waits for a starting mirror', { state: 'starting' }, 'now', 'wait'],
  ['a promotion waits until its control record is committed', { state: 'ending' }, 'now', 'wait'],
  ['a committed control record completes the promotion', { state: 'ending', ...COMMITTED }, 'caught-up', 'finish'],
  ['the control record holds even if the request is withdrawn', { state: 'ending', ...COMMITTED }, null, 'finish'],
  ['a promoted mirror gets no second control record', { state: 'ended', ...COMMITTED }, 'now', 'wait'],
]

for (const [rule, parts, promotion, action] of CASES) {
  test(rule, () => {
    const partition = { logEndOffset: 50, highWatermark: 49 }
    assert.equal(promotionAction({ state: 'copying', lastOffset: 50, partition, ...parts }, promotion), action)
  })
}
