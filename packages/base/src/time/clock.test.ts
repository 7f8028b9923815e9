import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deletionMsOf } from './clock.ts'

const MINUTE_MS = 60_000
const NOW = 100
const witnessed = [
  { fromMs: 10 * MINUTE_MS, toMs: 20 * MINUTE_MS },
  { fromMs: 90 * MINUTE_MS, toMs: 100 * MINUTE_MS },
]

/** All times are in minutes. `earlier` is the time of a clock that contradicts the present one. */
// biome-ignore format: a table
const AGES: [name: string, timestamp: number, earlier: number | null, age: number][] = [
  ['a timestamp in the last period has its age by the clock', 93, null, 7],
  ['one in a downtime ages from its end', 50, null, 10],
  ['the periods add up', 17, null, 13],
  ['time before the first period does not count', 0, null, 20],
  ['a future timestamp has a negative age', 103, null, -3],
  ['the earlier of two clocks limits an age', 17, 22, 5],
  ['but adds nothing to it', 17, 80, 13],
  ['it also limits the age of a later timestamp in a downtime', 89, 22, -67],
  ['but not in a witnessed period, or just before', 89.5, 22, 10],
  ['unless the earlier clock is about to reach it', 93, 92, -1],
]

for (const [name, timestamp, earlier, age] of AGES) {
  test(name, () => {
    const evidence = { witnessed, ...(earlier !== null && { deletionMs: earlier * MINUTE_MS }) }
    assert.equal(
      deletionMsOf(timestamp * MINUTE_MS, { nowMs: NOW * MINUTE_MS, evidence }),
      (timestamp + age) * MINUTE_MS,
    )
  })
}

test('a clock without evidence is trusted, and later evidence adds nothing to its reading', () => {
  const evidence = { witnessed: [{ fromMs: 0, toMs: 200 }], deletionMs: 200 }
  assert.deepEqual([deletionMsOf(5, { nowMs: 100 }), deletionMsOf(5, { nowMs: 100, evidence })], [100, 100])
})
