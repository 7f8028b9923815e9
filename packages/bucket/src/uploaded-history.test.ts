import assert from 'node:assert/strict'
import { test } from 'node:test'
import { segmentInName } from '@ottla/storage/remote'
import { namesOf, plainName, textOf } from '@ottla/storage/testing/segment-notation.ts'
import { startOffsetOf, uploadedHistory } from './uploaded-history.ts'

const segmentsOf = (text: string, fields = {}) => namesOf(text, fields).map((name) => segmentInName(name)!)

function history(listed: string, unlisted: string, { quarantines = [] as string[], startOffset = 0 } = {}): string {
  const found = uploadedHistory(segmentsOf(listed), { segments: segmentsOf(unlisted), quarantines, startOffset })
  return textOf([...found.listed, ...found.added])
}

test('unlisted segments continue the manifest, and a missing object leaves a gap', () => {
  assert.equal(history('0-2 by 1', '1-4 by 1, 6-8 by 2'), '0-2 by 1, 2-4 by 1, 6-8 by 2')
})

test('a later writer replaces the listed and unlisted segments of an earlier one', () => {
  assert.equal(history('0-4 by 1, 4-6 by 1', '6-8 by 1, 2-5 by 2'), '0-2 by 1, 2-5 by 2')
})

test("uses an earlier writer's segments for offsets that a later writer has not re-uploaded", () => {
  assert.equal(history('0-2 by 3 of 1', '0-4 by 1, 4-6 by 2'), '0-2 by 3, 2-4 by 1, 4-6 by 2')
  assert.equal(history('0-2 by 1, 2-4 by 1', '0-1 by 3 of 1'), '0-1 by 3, 1-2 by 1, 2-4 by 1')
})

test('quarantined records do not return, even if their leader epoch was reused', () => {
  const quarantines = [plainName('quarantine', { from: 2, by: 2 })]
  assert.equal(history('', '0-4 by 1, 4-6 by 1', { quarantines }), '0-2 by 1')
  assert.equal(history('0-2 by 1, 2-4 by 1', '2-3 by 2 of 1', { quarantines }), '0-2 by 1, 2-3 by 2')
})

test('the rest of a truncated segment does not return after its quarantine has ended', () => {
  assert.equal(history('', '0-6 by 1, 2-3 by 2 of 1'), '0-2 by 1, 2-3 by 2')
})

test('deleted records do not return', () => {
  assert.equal(history('4-6 by 1', '0-2 by 1, 2-4 by 2'), '4-6 by 1')
  assert.equal(history('0-2 by 1', '2-4 by 1, 4-8 by 1', { startOffset: 5 }), '5-8 by 1')
})

for (const [rule, listed, unlisted, startOffset, expected] of [
  ['a manifest without candidates is kept whole', '10-20 by 3', '', 25, ['10-20 by 3', '']],
  ['an upload of the same writer replaces no entry', '10-20 by 3', '15-30 by 3', 0, ['10-20 by 3', '20-30 by 3']],
  ['an upload of a later writer does', '10-20 by 3', '15-30 by 4', 0, ['10-15 by 3', '15-30 by 4']],
  ['a late upload with an earlier epoch is dropped', '10-20 by 3', '20-30 by 2', 0, ['10-20 by 3', '']],
  ['an upload of an earlier writer after a gap is dropped', '10-20 by 3 of 2', '21-30 by 2', 0, ['10-20 by 3', '']],
  ['an upload of the same writer after a gap is kept', '10-20 by 3', '21-30 by 3', 0, ['10-20 by 3', '21-30 by 3']],
  [
    'the latest writer so far decides after a gap',
    '',
    '10-20 by 4 of 1, 20-30 by 2, 40-50 by 3',
    0,
    ['', '10-20 by 4, 20-30 by 2'],
  ],
  [
    'an earlier writer may follow a segment after a gap',
    '',
    '10-20 by 3 of 1, 20-30 by 2',
    0,
    ['', '10-20 by 3, 20-30 by 2'],
  ],
  ['the latest of three writers wins', '', '10-20 by 2, 10-20 by 4, 10-20 by 3', 0, ['', '10-20 by 4']],
  ['an overlap with the same writer cuts no segment', '', '10-20 by 3, 15-30 by 3', 0, ['', '10-20 by 3, 20-30 by 3']],
  ['an upload of listed offsets adds nothing', '10-20 by 3', '15-20 by 3', 0, ['10-20 by 3', '']],
  ['the rest of a cut entry does not return', '10-20 by 3', '12-15 by 4 of 3', 0, ['10-12 by 3', '12-15 by 4']],
  [
    'a longer upload of an earlier writer continues',
    '',
    '10-20 by 4 of 1, 10-30 by 2',
    0,
    ['', '10-20 by 4, 20-30 by 2'],
  ],
  ['entries that end at the start offset stay', '10-20 by 3', '20-30 by 3', 20, ['10-20 by 3', '20-30 by 3']],
  ['entries before deleted offsets are dropped', '10-20 by 3', '20-30 by 3', 21, ['', '21-30 by 3']],
  ['deleted entries stay if nothing follows them', '10-20 by 3', '20-30 by 2', 21, ['10-20 by 3', '']],
] as const) {
  test(rule, () => {
    const found = uploadedHistory(segmentsOf(listed), { segments: segmentsOf(unlisted), quarantines: [], startOffset })
    assert.deepEqual([textOf(found.listed), textOf(found.added)], expected)
  })
}

test('an object takes precedence over the filler of the same writer', () => {
  const pair = [...segmentsOf('10-20 by 3'), ...segmentsOf('10-20 by 3', { maxTimestamp: -1 })]
  for (const segments of [pair, pair.toReversed()])
    assert.deepEqual(uploadedHistory([], { segments, quarantines: [], startOffset: 0 }).added, [pair[0]])
})

test('a segment without epochs is older than all epochs', () => {
  const [bare, dated] = [(text: string) => segmentsOf(text, { epochs: [] }), segmentsOf]
  const added = (listed: typeof bare, unlisted: typeof bare) =>
    uploadedHistory(listed('10-20 by 3 of 0'), {
      segments: unlisted('20-30 by 2 of 0'),
      quarantines: [],
      startOffset: 0,
    }).added
  assert.deepEqual([added(bare, dated), added(dated, bare)].map(textOf), ['20-30 by 2', ''])
})

test('only the uploads of later leaders lower the start offset of a manifest', () => {
  const starts = ['10-20 by 3', '15-20 by 4, 12-15 by 4', '40-50 by 4'].map((text) =>
    startOffsetOf({ leaderEpoch: 3, startOffset: 30 }, segmentsOf(text)),
  )
  assert.deepEqual(starts, [30, 12, 30])
})
