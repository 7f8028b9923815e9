import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renderMarkdown } from './markdown.ts'
import { rowOf, sampleOf } from './testing/samples.ts'

const measured = { brokerCpuPerGigabyte: 1.5, residentBytes: 100e6 }
const row = rowOf(
  'write',
  [{ name: 'MB/s' }, { name: 'p99 ms', required: 2 }, { name: 'max ms', required: null }],
  'synced',
)

test('a row lists its metrics and the broker’s CPU and memory, with missed requirements in bold', () => {
  const samples = [
    sampleOf('ottla', { 'MB/s': 300, 'p99 ms': 10 }, measured),
    sampleOf('ottla', { 'MB/s': 330, 'p99 ms': 10, 'max ms': 12 }, measured),
    sampleOf('kafka', { 'MB/s': 21, 'p99 ms': 15, 'max ms': 16 }, { brokerCpuPerGigabyte: 3, residentBytes: 900e6 }),
  ]
  assert.deepEqual(
    renderMarkdown([{ row, samples, failures: [], skipped: null }], ['kafka'])
      .trimEnd()
      .split('\n'),
    [
      '| workload | figure | Ottla | kafka | × | CPU s/GB or M | resident MB |',
      '| --- | --- | --- | --- | --- | --- | --- |',
      '| write (synced) | MB/s | 315 (10 %) | 21 | 15 | 1.5, 3 | 100, 900 |',
      '|  | p99 ms | 10 | 15 | **1.50** of 2 |  |  |',
    ],
  )
})

test('a row that only one broker ran is omitted', () => {
  const samples = [sampleOf('ottla', { 'MB/s': 300 })]
  assert.equal(renderMarkdown([{ row, samples, failures: [], skipped: null }], ['kafka']).split('\n').length, 3)
})

test('against an earlier version, a metric is bold only if all runs are worse than all runs of that version', () => {
  const samples = [
    sampleOf('ottla', { 'MB/s': 90, 'p99 ms': 12 }),
    sampleOf('ottla', { 'MB/s': 110, 'p99 ms': 12 }),
    sampleOf('earlier', { 'MB/s': 105, 'p99 ms': 6 }),
  ]
  const table = renderMarkdown([{ row, samples, failures: [], skipped: null }], ['earlier', 'kafka'])
  assert.deepEqual(table.trimEnd().split('\n').slice(2), [
    '| write (synced) | MB/s | 100 (20 %) | 105 | 0.95 | – |  |  |  |',
    '|  | p99 ms | 12 | 6 | **0.50** | – |  |  |  |',
  ])
})
