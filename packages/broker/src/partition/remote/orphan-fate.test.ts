import assert from 'node:assert/strict'
import { test } from 'node:test'
import { namesOf, plainName } from '@ottla/storage/testing/segment-notation.ts'
import { type OrphanFacts, type OrphanFate, orphanFate, rejectedSegments } from './orphan-fate.ts'

const NOW_MS = 1_700_000_000_000
const UNLISTED_MS_MAX = 259_200_000
const FACTS: OrphanFacts = {
  isTiered: true,
  retentionMs: -1,
  rejected: new Set(),
  nowMs: NOW_MS,
  unlistedMsMax: UNLISTED_MS_MAX,
  inheritedStartOffset: 20,
  logStartOffset: 40,
  recordedEndOffset: 60,
}
/** The newest record of each segment is five seconds old. */
const segment = (range: string, fields = {}) =>
  namesOf(`${range} by 3`, { retentionTimeMs: NOW_MS - 5000, ...fields })[0]!
const legacy = (from: number) => plainName('segment', { from, by: 3 })
const QUARANTINE = plainName('quarantine', { from: 70, by: 4 })

/** The last two columns are the fates just before, and at, the age limit. */
const CASES: [rule: string, name: string, Partial<OrphanFacts>, young: OrphanFate, old: OrphanFate][] = [
  ['a manifest page is deleted at once', plainName('chapter', { from: 70, by: 3 }), {}, 'deleted', 'deleted'],
  ['disabled tiering deletes every object', segment('70-80'), { isTiered: false }, 'deleted', 'deleted'],
  ['a segment that ends at the start offset is deleted', segment('30-40'), {}, 'deleted', 'deleted'],
  ['a segment with one live record must age', segment('30-41'), { retentionMs: 1 }, 'kept', 'aged'],
  ['the inherited start offset proves no deletion', segment('10-20'), {}, 'kept', 'aged'],
  ['a start offset that this leader has advanced does', segment('10-21'), {}, 'deleted', 'deleted'],
  ['retention.ms deletes below the inherited offset', segment('10-20'), { retentionMs: 4999 }, 'deleted', 'deleted'],
  ['retention.ms=0 is a limit', segment('10-20'), { retentionMs: 0 }, 'deleted', 'deleted'],
  ['a segment as old as retention.ms has not expired', segment('10-20'), { retentionMs: 5000 }, 'kept', 'aged'],
  ['a segment ages once the manifest has passed its start', segment('59-70'), {}, 'kept', 'aged'],
  ["a segment at the manifest's end stays", segment('60-70', { baseOffset: 50 }), {}, 'kept', 'kept'],
  ['a segment with an unknown end must age', legacy(10), { retentionMs: 1 }, 'kept', 'aged'],
  ["a segment with an unknown end stays at the manifest's end", legacy(60), {}, 'kept', 'kept'],
  ['a rejected segment stays', segment('40-50'), { rejected: new Set([segment('40-50')]) }, 'kept', 'kept'],
  ['a quarantine object stays with its segments', QUARANTINE, { rejected: new Set([legacy(70)]) }, 'kept', 'kept'],
  ['a quarantine object without segments ages', QUARANTINE, {}, 'kept', 'aged'],
]

for (const [rule, key, facts, ...expected] of CASES) {
  test(rule, () => {
    const fateAt = (ageMs: number) => orphanFate({ key, modifiedMs: NOW_MS - ageMs }, { ...FACTS, ...facts })
    assert.deepEqual([UNLISTED_MS_MAX - 1, UNLISTED_MS_MAX].map(fateAt), expected)
  })
}

test('a quarantine object rejects the segments of earlier writers that may have records from its offset on', () => {
  const rejected = [segment('60-71'), legacy(10)]
  const others = [...namesOf('60-70 by 3, 70-80 by 4, 0-10 by 5'), plainName('chapter', { from: 70, by: 3 })]
  assert.deepEqual(rejectedSegments([...rejected, ...others, QUARANTINE]), new Set(rejected))
})
