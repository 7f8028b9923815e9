import assert from 'node:assert/strict'
import { test } from 'node:test'
import { timeFromJson } from '../json-input.ts'
import type { StoredTime } from '../value-maker.ts'
import { numberTimes } from './time-numbers.ts'
import type { DateFormat } from './times.ts'

const MILLIS: StoredTime = { of: 'instant', digits: 3 }
const MICROS: StoredTime = { of: 'instant', digits: 6 }
const NANOS: StoredTime = { of: 'local', digits: 9 }
const DATE: StoredTime = { of: 'date', digits: 0 }
const SECONDS = 1_709_251_200

const read = (value: unknown, time: StoredTime, format?: DateFormat): unknown =>
  timeFromJson(time, value, { bytesOf: Buffer.from, timeOf: numberTimes(format, '--date-format') })

test('a number in the wrong unit is rejected, and the option that the error names gives its time', () => {
  const cases: readonly (readonly [unknown, StoredTime, DateFormat, string])[] = [
    [SECONDS, MILLIS, 'unix', '2024-03-01T00:00:00Z'],
    [String(SECONDS), MICROS, 'unix', '2024-03-01T00:00:00Z'],
    [SECONDS + 0.5, MILLIS, 'unix', '2024-03-01T00:00:00.5Z'],
    [SECONDS * 1e3 + 123, MICROS, 'unix-ms', '2024-03-01T00:00:00.123Z'],
    [-86_400e6, MICROS, 'unix-ms', '1967-04-07T00:00:00Z'],
    [SECONDS * 1e6, MILLIS, 'unix-us', '2024-03-01T00:00:00Z'],
    [SECONDS * 1e6, NANOS, 'unix-us', '2024-03-01T00:00:00'],
    [BigInt(SECONDS) * 10n ** 9n, MICROS, 'unix-ns', '2024-03-01T00:00:00Z'],
    [SECONDS, DATE, 'unix', '2024-03-01'],
    [SECONDS * 1e3, DATE, 'unix-ms', '2024-03-01'],
  ]
  for (const [value, time, format, text] of cases) {
    assert.throws(() => read(value, time), new RegExp(`add --date-format ${format}\\. `), String(value))
    assert.equal(read(value, time, format), text)
  }
  assert.throws(() => read(SECONDS, MICROS, 'dmy'), /is 1970-01-01 in the unit.*Otherwise, add --date-format unix-us$/)
  assert.throws(() => read(SECONDS + 1, DATE, 'unix'), { name: 'FormatError', message: /1709251201 has a time of day/ })
})

test('a number with one reading, and any time as text, stay as they are', () => {
  const cases: readonly (readonly [unknown, StoredTime])[] = [
    [SECONDS * 1e3, MILLIS],
    [SECONDS * 1e6, MICROS],
    [0, MILLIS],
    [5_000, MICROS],
    [-1e10, MILLIS],
    [253_402_300_799_999, MILLIS],
    [2n ** 63n - 1n, MILLIS],
    ['1709251200000000000', MILLIS],
    ['1970-01-20T18:47:31.200Z', MILLIS],
    [19_783, DATE],
    [3, DATE],
    ['20240301', DATE],
    [43_200_000, { of: 'clock', digits: 3 }],
    [null, MILLIS],
  ]
  for (const [value, time] of cases) assert.equal(read(value, time), value)
  assert.equal(read(null, MILLIS, 'unix'), null)
})
