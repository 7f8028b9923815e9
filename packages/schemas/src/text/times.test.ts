import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type TimeKind, type TimeOptions, TimeReader } from './times.ts'

const HALF_HOUR_MS = 1_800_000
const TWO_DAYS = 96

/** In UTC, the clocks change on the day before the local one in Auckland, and on the day after in Nuuk. */
const CLOCK_CHANGES = {
  'Pacific/Auckland': ['2024-04-06T14:00Z', '2024-09-28T14:00Z'],
  'America/Nuuk': ['2021-03-28T01:00Z', '2021-10-31T01:00Z'],
  'Europe/Berlin': ['2024-03-31T01:00Z', '2024-10-27T01:00Z'],
  'Australia/Lord_Howe': ['2024-04-06T15:00Z', '2024-10-05T15:30Z'],
}

for (const [timeZone, changes] of Object.entries(CLOCK_CHANGES)) {
  test(`each local time around a clock change in ${timeZone} is read as the instant that shows it`, () => {
    // Swedish writes a time as 2024-03-01 23:30:00.
    const clock = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'medium' })
    const earlier = new TimeReader({ timeZone, repeatedHour: 'earlier' })
    const later = new TimeReader({ timeZone, repeatedHour: 'later' })
    const instants = changes.flatMap((change) =>
      Array.from({ length: 2 * TWO_DAYS }, (_, step) => Date.parse(change) + (step - TWO_DAYS) * HALF_HOUR_MS),
    )
    const shown = Map.groupBy(instants, (instantMs) => clock.format(instantMs))
    assert.ok(shown.size < instants.length, 'The clock shows no time twice')
    for (const [cell, instantsMs] of shown) {
      const read = [earlier, later].map((reader) => Date.parse(reader.read(cell, 'instant')))
      assert.deepEqual(read, [instantsMs[0], instantsMs.at(-1)], cell)
    }
  })
}

test('a local time that the clocks skip or show twice is an error', () => {
  const reader = new TimeReader({ timeZone: 'Pacific/Auckland' })
  assert.throws(() => reader.read('2024-09-29 02:30', 'instant'), /does not exist in Pacific\/Auckland/)
  assert.throws(() => reader.read('2024-04-07 02:30', 'instant'), /occurs twice in Pacific\/Auckland/)
})

test('reads the forms of spreadsheets, and returns the form of the field', () => {
  const cases: [cell: string, kind: TimeKind, expected: string | RegExp, options?: TimeOptions][] = [
    ['2024-03-01T23:30:00.50Z', 'instant', '2024-03-01T23:30:00.50Z'],
    ['2024-03-01T23:30:00.5-01:00', 'any', '2024-03-02T00:30:00.5Z'],
    ['2024-03-01 09:05:07+05:30:15', 'instant', '2024-03-01T03:34:52Z'],
    ['2024-03-01', 'any', '2024-03-01'],
    ['2024-03-01T00:00:00Z', 'date', '2024-03-01'],
    ['2024-03-01 00:00:00.000', 'date', '2024-03-01'],
    ['2024-03-01 00:00:00.001', 'date', /has a time of day/],
    ['2024-03-01 10:00', 'date', /has a time of day/],
    ['2024-03-01 10:10:10', 'local', '2024-03-01T10:10:10'],
    ['2024-03-01T10:00:00Z', 'local', /has a time zone/],
    ['2024-03-01 10:00', 'instant', /has no time zone/],
    ['2024-03-01', 'instant', '2024-02-29T23:00:00Z', { timeZone: 'Europe/Berlin' }],
    ['2024-10-27 02:30', 'any', '2024-10-27T00:30:00Z', { timeZone: 'Europe/Berlin', repeatedHour: 'earlier' }],
    ['2024-10-27 02:30', 'any', '2024-10-27T01:30:00Z', { timeZone: 'Europe/Berlin', repeatedHour: 'later' }],
    ['Fri, 1 Mar 2024 11:30:05,25 p.m. GMT+01', 'any', '2024-03-01T22:30:05.25Z'],
    ['March 1, 2024', 'any', '2024-03-01'],
    ['2024/3/1 12:00 AM UTC', 'any', '2024-03-01T00:00:00Z'],
    ['2024/3/1 1:00 -0130', 'any', '2024-03-01T02:30:00Z'],
    ['2024/3/1 1:00 +24', 'any', /no valid offset/],
    ['2024/3/1 1:00 +01:60', 'any', /no valid offset/],
    ['2024/3/1 0:00 -23:59', 'any', '2024-03-01T23:59:00Z'],
    ['+999999-01-01', 'date', /too far from the present/],
    ['20240301T233000Z', 'any', '2024-03-01T23:30:00Z'],
    ['01.03.2024', 'date', /needs the order/],
    ['01.03.68', 'date', '2068-03-01', { dateFormat: 'dmy' }],
    ['01/03/69', 'date', '1969-01-03', { dateFormat: 'mdy' }],
    ['30.02.2024', 'date', /not a day of the calendar/, { dateFormat: 'dmy' }],
    ['20240301', 'date', '2024-03-01', { dateFormat: 'ymd' }],
    ['20240301', 'date', /is a number/],
    ['45352', 'date', /is a number/, { dateFormat: 'dmy' }],
    ['-0.25', 'any', '1969-12-31T23:59:59.75Z', { dateFormat: 'unix' }],
    ['86401000', 'any', '1970-01-02T00:00:01Z', { dateFormat: 'unix-ms' }],
    ['1000005', 'any', '1970-01-01T00:00:01.000005Z', { dateFormat: 'unix-us' }],
    ['1709335800000', 'any', /between the years/, { dateFormat: 'unix' }],
    ['soon', 'any', /is not a date or time/],
    ['9:05', 'clock', '09:05:00'],
    ['12:59:59.5 pm', 'clock', '12:59:59.5'],
    ['24:00', 'clock', /no valid time of day/],
    ['noon', 'clock', /is not a time of day/],
  ]
  for (const [cell, kind, expected, options = {}] of cases) {
    const reader = new TimeReader(options)
    // The second time, the day is cached.
    for (const _ of [1, 2]) {
      if (typeof expected === 'string') assert.equal(reader.read(cell, kind), expected, cell)
      else assert.throws(() => reader.read(cell, kind), expected, cell)
    }
  }
  assert.throws(() => new TimeReader({ timeZone: 'Berlin' }), /^RangeError: "Berlin" is not a time zone/)
})
