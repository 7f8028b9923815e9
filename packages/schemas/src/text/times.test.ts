import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimeReader } from './times.ts'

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
