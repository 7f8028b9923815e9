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
