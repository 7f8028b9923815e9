import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { latenciesOf, latencyMs, readLatencies } from './latency-histogram.ts'

/** The samples are 1 to 10,000 µs, in shuffled order. */
const samplesNs = Array.from({ length: 10_000 }, (_, i) => ((i * 7919) % 10_000) * 1000 + 1000)

test('computes percentiles over all samples, with three significant digits', () => {
  const points = latenciesOf(samplesNs)
  for (const [percentile, ms] of [
    [50, 5],
    [90, 9],
    [99, 9.9],
    [99.9, 9.99],
    [100, 10],
  ] as const) {
    assert.ok(Math.abs(latencyMs(points, percentile) - ms) <= ms / 500, `p${percentile}`)
  }
})

test('latencies never decrease as the percentile increases', () => {
  const values = latenciesOf(samplesNs).map(({ ms }) => ms)
  assert.deepEqual(
    values,
    values.toSorted((a, b) => a - b),
  )
})

test("reads one sample per line from a load generator's output file", () => {
  const disk = new MemoryDisk()
  disk.makeDirectory('/d')
  disk.replaceFile('/d/samples', Buffer.from('1000000\n3000000\n'))
  assert.ok(Math.abs(latencyMs(readLatencies(disk, '/d/samples'), 100) - 3) < 0.01)
})

test('includes samples with zero latency', () => {
  assert.ok(latencyMs(latenciesOf([0, -5]), 100) <= 0.001)
})

test('throws for a percentile that is not tracked', () => {
  assert.throws(() => latencyMs(latenciesOf([1]), 42), /42/)
})
