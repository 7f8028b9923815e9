import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rowOf, sampleOf } from '../testing/samples.ts'
import { kafkaTable } from './kafka-table.ts'

const measured = { brokerCpuPerGigabyte: 1.5, residentBytes: 100e6 }
const row = rowOf(
  'write',
  [{ name: 'MB/s' }, { name: 'p99 ms', required: 2 }, { name: 'max ms', required: null }],
  'synced',
)

test('lists a workload’s metrics and the broker’s CPU and memory, with missed targets in bold', () => {
  const samples = [
    sampleOf('ottla', { 'MB/s': 300, 'p99 ms': 10 }, measured),
    sampleOf('ottla', { 'MB/s': 330, 'p99 ms': 10, 'max ms': 12 }, measured),
    sampleOf('kafka', { 'MB/s': 21, 'p99 ms': 15, 'max ms': 16 }, { brokerCpuPerGigabyte: 3, residentBytes: 900e6 }),
  ]
  assert.deepEqual(
    kafkaTable([{ row, samples, failures: [], skipped: null }])
      .trimEnd()
      .split('\n'),
    [
      '| workload | metric | Ottla | Kafka | × | CPU s/GB | resident MB |',
      '| --- | --- | --- | --- | --- | --- | --- |',
      '| write (synced) | MB/s | 315 (10 %) | 21 | 15 | 1.5, 3 | 100, 900 |',
      '|  | p99 ms | 10 | 15 | **1.50** of 2 |  |  |',
    ],
  )
})

test('shows a dash for a broker without samples, and omits empty columns', () => {
  const samples = [sampleOf('ottla', { 'MB/s': 300 })]
  assert.match(kafkaTable([{ row, samples, failures: [], skipped: null }]), /\| MB\/s \| 300 \| – \| – \|\n$/)
})

test('prints no factor if the spread exceeds the difference, or if a broker was saturated', () => {
  const noisy = [200, 400].map((rate) => sampleOf('ottla', { 'MB/s': rate }))
  const samples = [...noisy, sampleOf('kafka', { 'MB/s': 150 })]
  assert.match(kafkaTable([{ row, samples, failures: [], skipped: null }]), /\| 150 \| noisy \|\n$/)
  const latency = rowOf('latency', [{ name: 'p50 ms' }], 'synced')
  const queued = [sampleOf('ottla', { 'p50 ms': 1 }), sampleOf('kafka', { 'p50 ms': 2600 })]
  assert.match(kafkaTable([{ row: latency, samples: queued, failures: [], skipped: null }]), /\| saturated \|\n$/)
})
