import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RowResult } from '../row.ts'
import { growthGroup } from '../rows/growth-rows.ts'
import { sampleOf } from '../testing/samples.ts'
import { renderGrowth } from './growth-report.ts'

test('shows results for each size side by side, with the ratio between the two largest sizes in the last column', () => {
  const rows = growthGroup().rows.filter(({ name }) => /(100|1,000|10,000) topics$/.test(name))
  const results = rows.map((row, index): RowResult => {
    const metrics = Object.fromEntries(row.metrics.map(({ name }) => [name, name === 'start ms' ? 10 ** index : 7]))
    return { row, samples: [sampleOf('ottla', metrics)], failures: [], skipped: null }
  })
  const lines = renderGrowth(results).split('\n')
  assert.equal(lines[0], '| topics | 100 | 1,000 | 10,000 | last ÷ the one before |')
  assert(lines.includes('| produce µs | 7 | 7 | 7 | 1.0 |'))
  assert(lines.includes('| start ms | 1 | 10 | 100 | 10 |'))
})
