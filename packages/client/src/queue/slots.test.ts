import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatIsoTime, parseIsoTime } from '@ottla/base/time'
import { dueSlots, slotsOf } from './slots.ts'

const HOUR_MS = 3_600_000

async function slotsAfter(time: string, { cron, count }: { cron: string; count: number }): Promise<string[]> {
  const next = await slotsOf({ cron, timeZone: 'Europe/Berlin' })
  let atMs = parseIsoTime(time)!
  return Array.from({ length: count }, () => {
    atMs = next(atMs)
    return formatIsoTime(atMs).slice(5, 16)
  })
}

test('a daily slot occurs once on the days on which the clocks change', async () => {
  const daily = { cron: '30 2 * * *', count: 3 }
  assert.deepEqual(await slotsAfter('2026-03-28', daily), ['03-28T01:30', '03-29T01:00', '03-30T00:30'])
  assert.deepEqual(await slotsAfter('2026-10-24', daily), ['10-24T00:30', '10-25T00:30', '10-26T01:30'])
})

test('the next slot is later than any time around a change of the clocks, and the same from every time before it', async () => {
  for (const cron of ['*/20 * * * *', '30 2 * * *', '0 * * * *']) {
    const next = await slotsOf({ cron, timeZone: 'Europe/Berlin' })
    for (const day of ['2026-03-29', '2026-10-25']) {
      let slot = next(parseIsoTime(day)! - HOUR_MS)
      for (let atMs = parseIsoTime(day)! - HOUR_MS; atMs < parseIsoTime(day)! + 3 * HOUR_MS; atMs += 600_000) {
        if (atMs >= slot) slot = next(slot)
        assert.equal(formatIsoTime(next(atMs)), formatIsoTime(slot), `${cron} after ${formatIsoTime(atMs)}`)
        assert.ok(slot > atMs)
      }
    }
  }
})

test('missed slots are made up within catchUpMs, and the newest however late it is', async () => {
  const next = await slotsOf({ everyMs: 1_000 })
  assert.deepEqual(dueSlots(next, { lastMs: 1_000, nowMs: 1_999, catchUpMs: 0 }), [])
  assert.deepEqual(dueSlots(next, { lastMs: 1_000, nowMs: 4_500, catchUpMs: Infinity }), [2_000, 3_000, 4_000])
  assert.deepEqual(dueSlots(next, { lastMs: 1_000, nowMs: 4_500, catchUpMs: 1_500 }), [3_000, 4_000])
  assert.deepEqual(dueSlots(next, { lastMs: 1_000, nowMs: 1e12 + 500, catchUpMs: 0 }), [1e12])
})

/** A multiple of every interval below. */
const BASE_MS = 1_800_000_000_000

for (const [rule, lastMs, nowMs, catchUpMs, due] of [
  ['a slot is due at its time', 1_000, 2_000, 0, [2_000]],
  ['a slot at its time is due together with earlier ones', 1_000, 3_000, Infinity, [2_000, 3_000]],
  ['a slot that has its job is not due again', 2_000, 2_000, Infinity, []],
  ['no slot is due while the clock is behind the last claim', 5_000, 3_500, Infinity, []],
  ['a slot is made up if it is exactly catchUpMs late', 0, 4_500, 1_500, [3_000, 4_000]],
  ['a slot is skipped if it is 1 ms later than that', 0, 4_501, 1_500, [4_000]],
  ['the only missed slot is made up however late it is', 1_000, 2_999, 0, [2_000]],
  ['the newest of two missed slots is made up', 1_000, 3_001, 0, [3_000]],
  ['the newest of many missed slots is made up', 1_000, 777_999, 998, [777_000]],
  [
    'one transaction has the 20 oldest slots',
    0,
    21_000,
    Infinity,
    Array.from({ length: 20 }, (_, i) => (i + 1) * 1_000),
  ],
] as const) {
  test(rule, async () => {
    const next = await slotsOf({ everyMs: 1_000 })
    let calls = 0
    const bounded = (afterMs: number): number => {
      assert.ok(++calls < 100, 'the search must end')
      return next(afterMs)
    }
    const slots = dueSlots(bounded, { lastMs: BASE_MS + lastMs, nowMs: BASE_MS + nowMs, catchUpMs })
    assert.deepEqual(
      slots.map((slot) => slot - BASE_MS),
      due,
    )
  })
}

for (const [options, after, expected] of [
  [{ everyMs: 100 }, '2026-01-01T00:00:00.099Z', '2026-01-01T00:00:00.100Z'],
  [{ everyMs: 100 }, '2026-01-01T00:00:00.100Z', '2026-01-01T00:00:00.200Z'],
  [{ cron: '0 3 * * *' }, '2026-01-01T03:00:00Z', '2026-01-02T03:00:00Z'],
  [{ cron: '0 3 * * *', timeZone: 'Asia/Tokyo' }, '2026-01-01T03:00:00Z', '2026-01-01T18:00:00Z'],
  [{ cron: '0 0 30 2 *' }, '2026-01-01T00:00:00Z', 'never'],
] as const) {
  test(`the slot of ${JSON.stringify(options)} after ${after} is ${expected}`, async () => {
    assert.equal((await slotsOf(options))(parseIsoTime(after)!), parseIsoTime(expected) ?? Infinity)
  })
}

for (const [options, expected] of [
  [{}, /^TypeError: A schedule requires either/],
  [{ cron: '0 3 * * *', everyMs: 100 }, /^TypeError: A schedule requires either/],
  [{ everyMs: 100, timeZone: 'UTC' }, /^TypeError: The option "timeZone"/],
  [{ everyMs: 99 }, /^RangeError: Invalid everyMs/],
  [{ everyMs: 100.5 }, /^RangeError: Invalid everyMs/],
  [{ cron: '2030-01-01T03:00:00' }, /^RangeError: .* expected five or six fields/],
  [{ cron: 3 as never }, /^RangeError: .* expected five or six fields/],
  [{ cron: '0 3 * * *', timeZone: 'Europe/Nowhere' }, /^RangeError: Invalid cron/],
] as const) {
  test(`${JSON.stringify(options)} is no schedule`, () => assert.rejects(slotsOf(options), expected))
}

test('the newest missed slot is found before a long interval', () => {
  const next = (afterMs: number) => [1_000, 2_000, 3_000, 900_000].find((slot) => slot > afterMs) ?? Infinity
  assert.deepEqual(dueSlots(next, { lastMs: 1_000, nowMs: 800_000, catchUpMs: 0 }), [3_000])
})

test('a cron expression is in UTC, whatever the time zone of the process', async (t) => {
  const zone = process.env['TZ']
  t.after(() => (zone === undefined ? delete process.env['TZ'] : Object.assign(process.env, { TZ: zone })))
  process.env['TZ'] = 'Asia/Tokyo'
  const next = await slotsOf({ cron: '0 3 * * *' })
  assert.equal(next(parseIsoTime('2026-01-01T00:00:00Z')!), parseIsoTime('2026-01-01T03:00:00Z'))
})

test('an invalid cron expression is reported with its cause', () =>
  assert.rejects(slotsOf({ cron: '61 3 * * *' }), (error: Error) => error.cause instanceof Error))
