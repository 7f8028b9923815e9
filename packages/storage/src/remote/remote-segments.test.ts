import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import type { EpochStart } from '../files/leader-epochs.ts'
import { objectName } from './object-names.ts'
import {
  coveredEndOffset,
  epochsBelow,
  epochsBetween,
  type RemoteSegment,
  segmentFrom,
  segmentsBelow,
  segmentsFrom,
  sharedEndOffset,
} from './remote-segments.ts'

const SIZES = { log: 100, offsetIndex: 8, timeIndex: 12, aborted: 0, producers: 40 }

function segment(startOffset: number, endOffset: number, epochs: readonly EpochStart[]): RemoteSegment {
  const name = objectName({ firstOffset: startOffset, leaderEpoch: 3, random: 'AAA', kind: 'segment' })
  const times = { maxTimestamp: 7, retentionTimeMs: Number.MAX_VALUE }
  return { name, baseOffset: startOffset, startOffset, endOffset, epochs, ...times, sizes: SIZES }
}

test('a leader epoch removed by compaction is not treated as divergence, at any position in the epoch list', () => {
  for (let hidden = 1; hidden < 19; hidden++) {
    const history = Array.from({ length: 20 }, (_, offset) => Math.sign(offset - hidden) + 1)
    const segments = history.map((epoch, offset) => segment(offset, offset + 1, [{ epoch, startOffset: offset }]))
    const epochs = epochsOf(history, 0, 20).filter(({ epoch }) => epoch !== 1)
    assert.equal(sharedEndOffset(segments, { epochs, logEndOffset: 25 }), 20)
  }
})

test('remote segments after a gap are not treated as covering the offsets before the gap', () => {
  const segments = [segment(5, 10, []), segment(10, 20, []), segment(25, 30, [])]
  const covered = [0, 5, 12, 22, 25, 40].map((offset) => coveredEndOffset(segments, offset))
  assert.deepEqual(covered, [0, 20, 20, 22, 30, 40])
})

const at = (epoch: number, startOffset: number): EpochStart => ({ epoch, startOffset })
const [FIRST, SECOND] = [segment(10, 20, [at(2, 10), at(3, 15)]), segment(20, 30, [at(3, 20), at(5, 25)])]

for (const [rule, segments, epochs, logEndOffset, expected] of [
  ['a longer log shares all offsets', [FIRST, SECOND], [at(2, 0), at(3, 15), at(5, 25)], 40, 30],
  ['a shorter log shares its own', [FIRST, SECOND], [at(2, 0), at(3, 15)], 22, 22],
  ['a log that continues an epoch shares up to its end', [FIRST, SECOND], [at(2, 0)], 40, 15],
  ['an epoch without records hides none', [FIRST, SECOND], [at(2, 0), at(5, 40)], 40, 15],
  [
    'an epoch that ends where it starts in the segments is not shared',
    [FIRST, SECOND],
    [at(1, 0), at(3, 12), at(4, 15)],
    40,
    10,
  ],
  ['epochs before all of the log are shared', [FIRST, SECOND], [at(6, 27)], 40, 27],
  ['a log below the segments shares nothing of them', [FIRST], [at(2, 0)], 5, 10],
  ['no segments share nothing', [], [at(2, 0)], 5, 0],
  ['a segment without epochs is shared up to the log end', [segment(10, 20, [])], [at(2, 0)], 15, 15],
  ['a segment without epochs is shared up to its end', [segment(10, 20, [])], [at(2, 0)], 25, 20],
  ['a segment without epochs at the log end hides no divergence', [FIRST, segment(20, 30, [])], [at(2, 0)], 20, 15],
] as const) {
  test(rule, () => assert.equal(sharedEndOffset(segments, { epochs, logEndOffset }), expected))
}

test('a truncated segment loses its later epochs and its producer state', () => {
  const cut = { ...SECOND, endOffset: 25, epochs: [at(3, 20)], sizes: { ...SIZES, producers: 0 } }
  const lists = [10, 20, 25, 30].map((offset) => segmentsBelow([FIRST, SECOND], offset))
  assert.deepEqual(lists, [[], [FIRST], [FIRST, cut], [FIRST, SECOND]])
})

test('a trimmed segment starts with the epoch of its first live record', () => {
  const cut = { ...FIRST, startOffset: 19, epochs: [at(3, 19)] }
  const lists = [5, 19, 20, 30].map((offset) => segmentsFrom([FIRST, SECOND], offset))
  assert.deepEqual(lists, [[FIRST, SECOND], [cut, SECOND], [SECOND], []])
})

test('the epochs of a range exclude one that starts at its end', () => {
  const epochs = [at(2, 10), at(3, 15), at(5, 25)]
  assert.deepEqual(epochsBetween(epochs, { startOffset: 15, endOffset: 25 }), [at(3, 15)])
  assert.deepEqual(epochsBetween(epochs, { startOffset: 5, endOffset: 15 }), [at(2, 10)])
  assert.deepEqual(epochsBelow([FIRST, SECOND], 25), epochs.slice(0, 2))
})

/** The leader epoch of each record, indexed by offset. */
type History = readonly number[]

function historyFrom(random: Random, start: History, length: number): History {
  let epoch = (start.at(-1) ?? 0) + 1 + random.below(3)
  return [...start, ...Array.from({ length }, () => (random.below(6) === 0 ? ++epoch : epoch))]
}

function epochsOf(history: History, from: number, to: number): EpochStart[] {
  const own = history.slice(from, to).map((epoch, at) => ({ epoch, startOffset: from + at }))
  return own.filter(({ epoch }, at) => at === 0 || epoch !== own[at - 1]!.epoch)
}

/**
 * The offset at which two leaders' histories diverge. No epoch has two leaders, so the same epoch implies the same
 * record.
 */
function sharedLength(left: History, right: History): number {
  const at = left.findIndex((epoch, offset) => right[offset] !== epoch)
  return at < 0 ? left.length : at
}

test('a new leader adopts exactly those remote records that match its own leader epoch history', () => {
  const random = seededRandom('lineages')
  for (let round = 0; round < 3000; round++) {
    const shared = historyFrom(random, [], random.below(20))
    const copied = historyFrom(random, shared, random.below(20))
    const next = Math.max(...copied, 0) + 1
    const own = [...shared, ...Array.from({ length: random.below(20) }, () => next)]
    const segments: RemoteSegment[] = []
    for (let from = 0; from < copied.length;) {
      const to = Math.min(copied.length, from + 1 + random.below(8))
      segments.push(segment(from, to, epochsOf(copied, from, to)))
      from = to
    }
    // The log's known epochs may start at any record.
    const known = random.below(shared.length + 1)
    const lineage = { epochs: epochsOf(own, Math.min(known, own.length), own.length), logEndOffset: own.length }
    const adopted = segmentsBelow(segments, sharedEndOffset(segments, lineage))
    const expected = sharedLength(copied, own)
    assert.equal(adopted.at(-1)?.endOffset ?? 0, expected, JSON.stringify({ copied, own, known }))
    assert.deepEqual(epochsBelow(adopted, expected), epochsOf(copied, 0, expected))
    for (let offset = 0; offset < expected; offset++) {
      const holding = segmentFrom(adopted, offset)!
      assert.ok(holding.startOffset <= offset && offset < holding.endOffset)
    }
    assert.equal(segmentFrom(adopted, expected), undefined)
    const start = random.below(copied.length + 1)
    const later = segmentsFrom(segments, start)
    assert.equal(later[0]?.startOffset ?? copied.length, start)
    assert.deepEqual(epochsBelow(later, copied.length), epochsOf(copied, start, copied.length))
  }
})
