import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RowResult } from '../row.ts'
import { raceGroup } from '../rows/race-rows.ts'
import { sampleOf } from '../testing/samples.ts'
import { renderRace } from './race-report.ts'

test('shows the clients side by side, and compares Ottla’s client with the best other client in the last column', () => {
  const rate: Readonly<Record<string, number>> = { ottla: 3000, kafkajs: 1000, 'kafka-ts': 1500 }
  const rows = raceGroup().rows.filter(({ name }) => /(ottla|kafkajs|kafka-ts) reads .+ 100 B, not/.test(name))
  const results = rows.map((row): RowResult => {
    const perSecond = rate[row.name.split(' ')[1]!]!
    const metrics = { 'messages/s': perSecond, 'client CPU s/M': 3000 / perSecond, 'client peak MB': 100 }
    return { row, samples: [sampleOf('ottla', metrics)], failures: [], skipped: null }
  })
  const lines = renderRace(results).split('\n')
  assert.equal(lines[0], '| messages/s | ottla | kafkajs | kafka-ts | ottla: times the best other |')
  assert.equal(lines[2], '| reads record by record, 100 B, not compressed | 3,000 | 1,000 | 1,500 | 2.00 |')
  assert(lines.includes('| reads record by record, 100 B, not compressed | 1 | 3 | 2 | 2.00 |'))
})

test('omits the workloads that a client does not support', () => {
  const names = raceGroup().rows.map(({ name }) => name)
  assert(!names.some((name) => /kafka-ts writes .+ lz4/.test(name)))
  assert(names.some((name) => /kafka-ts reads .+ lz4/.test(name)))
})
