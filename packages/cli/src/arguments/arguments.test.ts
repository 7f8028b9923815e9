import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  parseDuration,
  parseEscapes,
  parsePair,
  parsePartitions,
  parsePosition,
  parseRate,
  parseWhole,
  UsageError,
} from './arguments.ts'

const NOW_MS = 1_800_000_000_000

test('parses every supported form of a log position', () => {
  assert.deepEqual(parsePosition('beginning', NOW_MS), { kind: 'beginning' })
  assert.deepEqual(parsePosition('end', NOW_MS), { kind: 'end' })
  assert.deepEqual(parsePosition('12', NOW_MS), { kind: 'offset', offset: 12 })
  assert.deepEqual(parsePosition('-12', NOW_MS), { kind: 'before-end', count: 12 })
  assert.deepEqual(parsePosition('@1700000000000', NOW_MS), { kind: 'time', timeMs: 1_700_000_000_000 })
  assert.deepEqual(parsePosition('2023-11-14T22:13:20Z', NOW_MS), { kind: 'time', timeMs: 1_700_000_000_000 })
})

test("accepts earliest and latest as positions, as Kafka's tools do", () => {
  assert.deepEqual(parsePosition('earliest', NOW_MS), { kind: 'beginning' })
  assert.deepEqual(parsePosition('LATEST', NOW_MS), { kind: 'end' })
})

test('an invalid position is a usage error that lists the valid forms', () => {
  for (const text of ['', 'start', '1.5', '99999999999999999999', '@x']) {
    assert.throws(() => parsePosition(text, NOW_MS), UsageError, text)
  }
  assert.throws(() => parsePosition('start', NOW_MS), /beginning, end, an offset/)
})

test('partition lists are sorted and have no duplicates', () => {
  assert.deepEqual(parsePartitions('2-4,0,3'), [0, 2, 3, 4])
  for (const text of ['', 'a', '4-2', '1,,2', '-1', '0-999999999']) {
    assert.throws(() => parsePartitions(text), UsageError, text)
  }
})

test('splits a key=value pair at the first equals sign', () => {
  assert.deepEqual(parsePair('a=b=c'), ['a', 'b=c'])
  assert.deepEqual(parsePair('a='), ['a', ''])
  assert.throws(() => parsePair('=b'), UsageError)
  assert.throws(() => parsePair('a'), UsageError)
})

test('rejects integers outside the bounds', () => {
  assert.equal(parseWhole('3', { min: 3, max: 3 }), 3)
  assert.throws(() => parseWhole('2', { min: 3 }), /at least 3/)
  assert.throws(() => parseWhole('4', { min: 3, max: 3 }), /from 3 to 3/)
  assert.throws(() => parseWhole('1e3', { min: 0 }), UsageError)
})

test('converts escapes to bytes and rejects unknown ones', () => {
  assert.deepEqual(parseEscapes('a\\tb\\x00\\xff\\\\n'), Buffer.from([97, 9, 98, 0, 255, 92, 110]))
  assert.throws(() => parseEscapes('\\q'), UsageError)
  assert.throws(() => parseEscapes('end\\'), UsageError)
})

test('parses short and ISO 8601 durations, except for months and years', () => {
  assert.equal(parseDuration('PT1H'), 3_600_000)
  assert.equal(parseDuration('P1DT2H3M4.5S'), 93_784_500)
  assert.equal(parseDuration('1h30m'), 5_400_000)
  assert.equal(parseDuration('1.5s250ms'), 1750)
  assert.equal(parseDuration('P2W'), 1_209_600_000)
  for (const text of ['', 'P', 'PT', '1', 'h', '1h5', '1y', '-1h', 'P1M', 'PT1D', 'P-1D'])
    assert.throws(() => parseDuration(text), /not a duration/)
})

test('parses rates as bytes per second with decimal or binary units', () => {
  const rows: [text: string, rate: number][] = [
    ['1000000', 1_000_000],
    ['50MB', 50_000_000],
    ['20MiB', 20_971_520],
    ['1.5 GB/s', 1_500_000_000],
    ['3kib', 3072],
  ]
  for (const [text, rate] of rows) assert.equal(parseRate(text), rate, text)
  for (const text of ['', '0', '-1', '5 apples', '10M', '1e9', '99999999999GB'])
    assert.throws(() => parseRate(text), UsageError, text)
})

test('a time may be relative, and one of ten digits is rejected instead of being read as 1970', () => {
  for (const text of ['-1h', '@-1h', '-60m'])
    assert.deepEqual(parsePosition(text, NOW_MS), { kind: 'time', timeMs: NOW_MS - 3_600_000 })
  assert.deepEqual(parsePosition('-9999w', NOW_MS), { kind: 'time', timeMs: 0 })
  assert.deepEqual(parsePosition('@0', NOW_MS), { kind: 'time', timeMs: 0 })
  assert.throws(() => parsePosition('@1700000000', NOW_MS), /looks like seconds.* 2023-11-14.* write @1700000000000/)
  assert.throws(() => parsePosition('1h', NOW_MS), /such as -1h/)
})
