/** A week of commits and maintenance in simulated time. */
import assert from 'node:assert/strict'
import { DAY_MS } from '@ottla/base/time'
import { Lake, mergeFiles, range } from './lake.ts'

/** Asserts that the daily peaks of the counts, as sampled each hour, level off. `perDay` is a multiple of 24. */
export async function simulateWeek(perDay: number): Promise<void> {
  const lake = new Lake()
  const table = await lake.open()
  const peaks: Record<string, number>[] = []
  for (let day = 0; day < 7; day++) {
    const peak: Record<string, number> = {}
    for (let commit = 0; commit < perDay; commit++) {
      await table.append(await lake.prepare(table, 3, (offset) => offset % 200 === 0))
      await table.maintain(mergeFiles)
      lake.nowMs += DAY_MS / perDay
      if (commit % (perDay / 24) !== 0) continue
      const { dataFiles, manifests, snapshots } = (await (await lake.tables()).status('orders'))!
      const counts = { dataFiles, manifests, snapshots, storedFiles: (await lake.keys('orders')).length }
      for (const [name, count] of Object.entries(counts)) peak[name] = Math.max(peak[name] ?? 0, count)
    }
    peaks.push(peak)
  }
  // What must grow is one data file and one manifest for each day, in each of the two tables.
  const [third, last] = [peaks[2]!, peaks[6]!]
  for (const name of ['dataFiles', 'manifests', 'snapshots'])
    assert.ok(last[name]! <= third[name]! + 4, JSON.stringify(peaks))
  assert.ok(last['storedFiles']! <= third['storedFiles']! + 40, JSON.stringify(peaks))
  assert.ok(
    last['dataFiles']! <= 35 && last['manifests']! <= 35 && last['snapshots']! <= 1.5 * perDay,
    JSON.stringify(peaks),
  )
  const rows = [...(await lake.rows()), ...(await lake.rows('orders_rejected'))]
  assert.deepEqual(
    rows.toSorted((a, b) => a - b),
    range(0, 7 * perDay * 3),
  )
}
