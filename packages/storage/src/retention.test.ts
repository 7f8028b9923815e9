import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DeletionTime } from '@ottla/base/time'
import {
  blockingFutureTimestamp,
  datedByClosing,
  decideRetention,
  type RetainedLog,
  type RetainedSegment,
  type RetentionRules,
} from './retention.ts'

const NOW_MS = 1_700_000_000_000
const RULES: RetentionRules = { deletes: true, retentionMs: 1000, retentionBytes: -1 }

/**
 * Builds a log whose segments have ten offsets each. A row gives a segment's size and the age of its newest record in
 * ms.
 */
function logOf(rows: readonly (readonly [bytes: number, ageMs: number | null])[], at: Partial<RetainedLog> = {}) {
  const segments: RetainedSegment[] = rows.map(([bytes, ageMs], index) => ({
    baseOffset: index * 10,
    bytes,
    retentionTimeMs: ageMs === null ? null : NOW_MS - ageMs,
  }))
  const logEndOffset = (segments.length - (segments.at(-1)!.bytes === 0 ? 1 : 0)) * 10
  return { segments, logStartOffset: 0, highWatermark: logEndOffset, logEndOffset, canRoll: true, ...at }
}

/** The deletions, as `reason count`, and the resulting log start offset. A segment has ten offsets. */
function decision(
  log: RetainedLog,
  rules: Partial<RetentionRules> = {},
  time: DeletionTime = { nowMs: NOW_MS },
): string {
  const result = decideRetention(log, { ...RULES, ...rules }, time)
  if (result.kind === 'unknown time') return `unknown ${result.segment}`
  assert.equal(result.kind, 'decided')
  let from = log.segments[0]!.baseOffset
  const gone = result.deletions.map(({ reason, endOffset }) => {
    const count = (endOffset - from) / 10
    from = endOffset
    return `${reason} ${count}, `
  })
  assert.equal(result.rolls, gone.length > 0 && from === log.logEndOffset && log.segments.at(-1)!.bytes > 0)
  return `${gone.join('')}from ${Math.max(log.logStartOffset, from)}`
}

const OLD = 1001
const YOUNG = 1000
const EVER = { retentionMs: -1 }

test('time-based retention deletes the oldest segments whose newest record is older than retention.ms', () => {
  const rows: [rows: [number, number][], expected: string][] = [
    [[[5, YOUNG], [5, YOUNG]], 'from 0'], // biome-ignore format: a table
    [[[5, OLD], [5, YOUNG]], 'time 1, from 10'], // biome-ignore format: a table
    [[[5, OLD], [5, OLD], [5, YOUNG]], 'time 2, from 20'], // biome-ignore format: a table
    // An expired segment that follows a retained segment is retained too, so that the log has no holes.
    [[[5, YOUNG], [5, OLD], [5, YOUNG]], 'from 0'], // biome-ignore format: a table
    // The active segment is deleted too if all its records have expired.
    [[[5, OLD], [5, OLD]], 'time 2, from 20'], // biome-ignore format: a table
    [[[5, OLD]], 'time 1, from 10'],
    // An empty active segment is not deleted.
    [[[0, OLD]], 'from 0'],
    [[[5, OLD], [0, OLD]], 'time 1, from 10'], // biome-ignore format: a table
    // A segment with a future timestamp is retained, as are all later segments.
    [[[5, -50_000], [5, OLD]], 'from 0'], // biome-ignore format: a table
  ]
  for (const [segments, expected] of rows) assert.equal(decision(logOf(segments)), expected, JSON.stringify(segments))
  assert.equal(decision(logOf([[5, Number.MAX_SAFE_INTEGER]]), EVER), 'from 0')
  assert.equal(decision(logOf([[5, 1]]), { retentionMs: 0 }), 'time 1, from 10')
  assert.equal(decision(logOf([[5, 0]]), { retentionMs: 0 }), 'from 0')
})

test('size-based retention deletes the oldest segments as long as the remaining log has at least retention.bytes', () => {
  const three = logOf([[10, 0], [20, 0], [30, 0]]) // biome-ignore format: a table
  const rows: [retentionBytes: number, expected: string][] = [
    [-1, 'from 0'],
    [-5, 'from 0'],
    [61, 'from 0'],
    [60, 'from 0'],
    [51, 'from 0'],
    [50, 'size 1, from 10'],
    [31, 'size 1, from 10'],
    [30, 'size 2, from 20'],
    [1, 'size 2, from 20'],
    [0, 'size 3, from 30'],
  ]
  for (const [retentionBytes, expected] of rows) {
    assert.equal(decision(three, { ...EVER, retentionBytes }), expected, String(retentionBytes))
  }
  const rolled = logOf([[10, 0], [0, 0]]) // biome-ignore format: a table
  assert.equal(decision(rolled, { ...EVER, retentionBytes: 0 }), 'size 1, from 10')
  assert.equal(decision(logOf([[0, 0]]), { ...EVER, retentionBytes: 0 }), 'from 0')
})

test('segments that end at or below the log start offset are deleted under any cleanup policy', () => {
  const segments: [number, number][] = [[5, 0], [5, 0], [5, 0]] // biome-ignore format: a table
  const rows: [logStartOffset: number, expected: string][] = [
    [0, 'from 0'],
    [9, 'from 9'],
    [10, 'start offset 1, from 10'],
    [19, 'start offset 1, from 19'],
    [29, 'start offset 2, from 29'],
    [30, 'start offset 3, from 30'],
  ]
  for (const [logStartOffset, expected] of rows) {
    const log = logOf(segments, { logStartOffset })
    assert.equal(decision(log, EVER), expected)
    assert.equal(
      decision(log, { deletes: false, retentionMs: 0, retentionBytes: 0 }),
      expected,
      'compacted, or nothing',
    )
  }
})

test('an active segment below the log start offset is retained if it is empty, or if the log cannot roll', () => {
  const empty = logOf([[5, 0], [0, null]], { logStartOffset: 10 }) // biome-ignore format: a table
  assert.equal(decision(empty, EVER), 'start offset 1, from 10')
  const stuck = logOf([[5, 0], [5, 0]], { logStartOffset: 20, canRoll: false }) // biome-ignore format: a table
  assert.equal(decision(stuck, EVER), 'start offset 1, from 20')
})

test('applies start offset, size and time retention in sequence', () => {
  const log = logOf([[10, OLD], [10, OLD], [10, OLD], [10, YOUNG]], { logStartOffset: 10 }) // biome-ignore format: a table
  assert.equal(decision(log, { retentionBytes: 25 }), 'start offset 1, time 2, from 30')
  assert.equal(decision(log, { retentionBytes: 20 }), 'start offset 1, size 1, time 1, from 30')
  assert.equal(decision(log, { retentionBytes: 0 }), 'start offset 1, size 3, from 40')
})

test('no segment that ends beyond the high watermark is deleted', () => {
  const rows: [highWatermark: number, expected: string][] = [
    [30, 'time 3, from 30'],
    [29, 'time 2, from 20'],
    [19, 'time 1, from 10'],
    [9, 'from 0'],
  ]
  for (const [highWatermark, expected] of rows) {
    const log = logOf([[5, OLD], [5, OLD], [5, OLD]], { highWatermark }) // biome-ignore format: a table
    assert.equal(decision(log), expected)
    assert.equal(decision(log, { ...EVER, retentionBytes: 0 }), expected.replace('time', 'size'))
  }
})

test('the active segment is retained while the log cannot roll', () => {
  const log = logOf([[5, OLD], [5, OLD]], { canRoll: false }) // biome-ignore format: a table
  assert.equal(decision(log), 'time 1, from 10')
  assert.equal(decision(log, { ...EVER, retentionBytes: 0 }), 'size 1, from 10')
})

test('the age of a segment is looked up only if it affects the retention decision', () => {
  const log = logOf([[5, OLD], [5, null], [5, null]]) // biome-ignore format: a table
  assert.equal(decision(log), 'unknown 1')
  assert.equal(decision(log, EVER), 'from 0')
  assert.equal(decision(log, { deletes: false }), 'from 0')
  assert.equal(decision(log, { retentionBytes: 5 }), 'unknown 2')
  assert.equal(decision({ ...log, highWatermark: 15 }), 'time 1, from 10')
})

test('the age of a segment with future timestamps is based on its roll time, even after clock skew', () => {
  const [past, aheadMs] = [NOW_MS - 5000, NOW_MS + 1e12]
  const times = (rows: readonly (readonly [createdMs: number, retentionTimeMs: number])[]): (number | null)[] => {
    const segments = rows.map(([createdMs, retentionTimeMs], at) => ({
      baseOffset: at * 10,
      bytes: 5,
      createdMs,
      retentionTimeMs,
    }))
    return datedByClosing(segments, NOW_MS).map(({ retentionTimeMs }) => retentionTimeMs)
  }
  assert.deepEqual(times([[past, past], [past + 1, past + 2], [past + 3, past + 4]]), [past, past + 2, past + 4]) // biome-ignore format: a table
  assert.deepEqual(times([[past, aheadMs], [past + 1, past + 2], [past + 3, aheadMs]]), [past + 1, past + 2, aheadMs]) // biome-ignore format: a table
  assert.deepEqual(times([[past, aheadMs], [aheadMs, aheadMs + 1], [past + 3, past + 4]]), [past + 3, past + 3, past + 4]) // biome-ignore format: a table
})

test('a closing time replaces only a future timestamp, and only if it is earlier', () => {
  type Row = [name: string, timesMs: (number | null)[], closedMs: number, expected: (number | null)[]]
  // biome-ignore format: a table
  const rows: Row[] = [
    ['one millisecond ahead', [NOW_MS + 1, NOW_MS], NOW_MS - 9, [NOW_MS - 9, NOW_MS]],
    ['the present, beside a future segment', [NOW_MS, NOW_MS + 1], NOW_MS - 9, [NOW_MS, NOW_MS + 1]],
    ['not read yet, beside a future segment', [null, NOW_MS + 1], NOW_MS - 9, [null, NOW_MS + 1]],
    ['all segments are ahead', [NOW_MS + 1, NOW_MS + 2], NOW_MS - 9, [NOW_MS - 9, NOW_MS + 2]],
    ['closed even later', [NOW_MS + 1, NOW_MS], NOW_MS + 2, [NOW_MS + 1, NOW_MS]],
  ]
  for (const [name, timesMs, createdMs, expected] of rows) {
    const segments = timesMs.map((retentionTimeMs, at) => ({
      baseOffset: at * 10,
      bytes: 5,
      createdMs,
      retentionTimeMs,
    }))
    assert.deepEqual(
      datedByClosing(segments, NOW_MS).map(({ retentionTimeMs }) => retentionTimeMs),
      expected,
      name,
    )
  }
})

test('a future timestamp blocks retention only in the oldest sealed segment of a log with time-based retention', () => {
  // biome-ignore format: a table
  const rows: [name: string, agesMs: (number | null)[], rules: Partial<RetentionRules>, expected: number | null][] = [
    ['one millisecond ahead', [-1, OLD], {}, NOW_MS + 1],
    ['retention.ms=0', [-1, OLD], { retentionMs: 0 }, NOW_MS + 1],
    ['the present', [0, OLD], {}, null],
    ['not read yet', [null, OLD], {}, null],
    ['in the active segment', [-1], {}, null],
    ['in a later segment', [YOUNG, -1, OLD], {}, null],
    ['no time limit', [-1, OLD], EVER, null],
    ['compaction only', [-1, OLD], { deletes: false }, null],
  ]
  for (const [name, agesMs, rules, expected] of rows) {
    const log = logOf(agesMs.map((ageMs) => [5, ageMs]))
    assert.equal(blockingFutureTimestamp(log, { ...RULES, ...rules }, NOW_MS), expected, name)
  }
})

test('a segment below the log start offset is retained while it ends beyond the high watermark', () => {
  const log = logOf([[5, 0], [5, 0], [5, 0]], { logStartOffset: 20, highWatermark: 19 }) // biome-ignore format: a table
  assert.equal(decision(log, EVER), 'start offset 1, from 20')
})

test('segments without a future timestamp are not copied', () => {
  const segments = [NOW_MS - 1, null, NOW_MS].map((retentionTimeMs, at) => ({
    baseOffset: at * 10,
    bytes: 5,
    createdMs: NOW_MS - 9,
    retentionTimeMs,
  }))
  assert.equal(datedByClosing(segments, NOW_MS), segments)
})

const HOUR_MS = 3_600_000

// biome-ignore format: a table
const UNWITNESSED: [rule: string, offMs: number, ageMs: number, retentionMs: number, outcome: string][] = [
  ['a segment that only the clock finds old is retained', 3 * HOUR_MS, 3 * HOUR_MS + 2000, 2000, 'behind'],
  ['witnessed time before and after it adds up', 3 * HOUR_MS, 3 * HOUR_MS + 2001, 2000, 'deleted'],
  ['a short retention works for a new segment', 3 * HOUR_MS, 501, 500, 'deleted'],
  ['retention is not behind for a segment that the clock finds young', 3 * HOUR_MS, 4 * HOUR_MS, 4 * HOUR_MS, 'kept'],
  ['nor if it lasted at most an hour', HOUR_MS, HOUR_MS + 1000, 2000, 'kept'],
  ['but if it lasted longer', HOUR_MS + 1, HOUR_MS + 1001, 2000, 'behind'],
]

for (const [rule, offMs, ageMs, retentionMs, outcome] of UNWITNESSED) {
  test(`after a downtime, ${rule}`, () => {
    const witnessed = [
      { fromMs: 0, toMs: NOW_MS - 1000 - offMs },
      { fromMs: NOW_MS - 1000, toMs: NOW_MS },
    ]
    const result = decideRetention(
      logOf([[100, ageMs]]),
      { ...RULES, retentionMs },
      { nowMs: NOW_MS, evidence: { witnessed } },
    )
    assert.equal(result.kind, 'decided')
    assert.deepEqual([result.deletions.length > 0, result.isBehind], [outcome === 'deleted', outcome === 'behind'])
  })
}
