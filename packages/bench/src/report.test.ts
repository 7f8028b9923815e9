import assert from 'node:assert/strict'
import { test } from 'node:test'
import { meets, numberText, type Report, renderReport, renderTable, reportData, targetText } from './report.ts'
import type { RowResult } from './row.ts'
import { reportOf, rowOf, sampleOf } from './testing/samples.ts'

const cpu = (seconds: number) => ({ brokerCpuPerMillion: seconds, residentBytes: 100e6 })
const fast = rowOf('fast', [{ name: 'rate', target: { atLeast: 1000 } }], 'cached')
const slow = rowOf('slow', [{ name: 'rate', target: { atLeast: 1000 } }])
const kafkaFailed = { system: 'kafka' as const, repetition: 2, reason: 'the broker ended' }
const results: RowResult[] = [
  {
    row: fast,
    failures: [],
    skipped: null,
    samples: [
      ...[sampleOf('ottla', { rate: 2000 }, cpu(0.5)), sampleOf('ottla', { rate: 2200 }, cpu(0.25))],
      ...[sampleOf('ottla', { rate: 1900 }, cpu(1)), sampleOf('kafka', { rate: 1000 }, cpu(2))],
    ],
  },
  { row: slow, samples: [sampleOf('ottla', { rate: 900 })], failures: [kafkaFailed], skipped: null },
  { row: rowOf('absent', []), samples: [], failures: [], skipped: 'cc failed' },
]
const alone = reportOf(['ottla'], results)
const against = reportOf(['ottla', 'kafka'], results)

function cellsOf(report: Report, start: RegExp): string[] {
  const line = renderReport(report)
    .split('\n')
    .find((text) => start.test(text))!
  return line.trim().split(/ {2,}/)
}

test('a result line shows the median, the spread, the target and whether the target was met', () => {
  assert.deepEqual(cellsOf(alone, /^fast /), ['fast (cached)', 'rate', '2,000', '15 %', '≥ 1,000', 'met'])
  assert.deepEqual(cellsOf(alone, /^slow /), ['slow', 'rate', '900', '0 %', '≥ 1,000', 'MISSED'])
})

test('a comparison shows both systems’ results, their ratio, and whether the required ratio is met', () => {
  const expected = ['2,000', '15 %', '1,000', '0 %', '2.00', '≥ 1', 'met', '≥ 1,000', 'met']
  assert.deepEqual(cellsOf(against, /^fast /), ['fast (cached)', 'rate', ...expected])
  assert.deepEqual(cellsOf(against, /^slow /).slice(2, 7), ['900', '0 %', '–', '–', '–'])
})

test('reports broker process metrics on separate lines, and marks pass or fail only if a ratio is required', () => {
  assert.deepEqual(cellsOf(against, /broker CPU s\/M/), ['broker CPU s/M', '0.5', '150 %', '2', '0 %', '4.00'])
  const resident = ['resident MB', '100', '0 %', '100', '0 %', '1.00', '≥ 2', 'MISSED']
  assert.deepEqual(cellsOf(against, /resident MB/), resident)
})

test('a metric is a regression only if all runs are worse than all runs of the earlier version', () => {
  const row = rowOf('write', [{ name: 'MB/s' }, { name: 'p99 ms' }])
  const samples = [
    ...[90, 110].map((rate) => sampleOf('ottla', { 'MB/s': rate, 'p99 ms': 12 })),
    ...[105, 120].map((rate) => sampleOf('earlier', { 'MB/s': rate, 'p99 ms': 6 })),
  ]
  const text = renderReport(reportOf(['ottla', 'earlier'], [{ row, samples, failures: [], skipped: null }]))
  assert.deepEqual(text.match(/^Worse.*/gm), ['Worse than earlier in every run: write, p99 ms: × 0.50'])
})

test('shows the reason for each skipped or failed workload', () => {
  const text = renderReport(against)
  assert.match(text, /^Skipped: absent: cc failed$/m)
  assert.match(text, /^Failed: slow, kafka: the broker ended$/m)
})

test('the report header lists the machine, versions, file system, settings and durability', () => {
  const text = renderReport(against).split('workload')[0]!
  for (const fact of ['Some CPU', '2 cores', '24 GB', 'ext4 on /dev/vda', 'v26.0.0'])
    assert.ok(text.split('\n')[0]!.includes(fact), fact)
  assert.match(text, /^kafka: kafka 1\.0; its defaults; topics synced: flush\.messages=1, cached: default$/m)
  assert.match(text, /Durability: synced/)
})

test('the JSON report contains all samples and their summaries', () => {
  const { rows } = JSON.parse(JSON.stringify(reportData(against)))
  assert.deepEqual(
    rows.map(({ samples }: { samples: unknown[] }) => samples.length),
    [4, 1, 0],
  )
  assert.deepEqual(rows[0].samples[1], sampleOf('ottla', { rate: 2200 }, cpu(0.25)))
  assert.deepEqual(rows[0].metrics[0].verdicts.kafka, { ratio: 2, isMet: true })
  assert.deepEqual(rows[1].failures, [kafkaFailed])
})

test('columns are as wide as their widest cell', () => {
  assert.deepEqual(
    renderTable(
      [
        ['a', 'b'],
        ['long', '1'],
        ['x', '100'],
      ],
      [0],
    ),
    ['a       b', 'long    1', 'x     100'],
  )
})

test('formats fractions with three significant digits, and integers with all digits', () => {
  assert.deepEqual([1_234_567, 999.6, 12.345, 0.12345, 0].map(numberText), ['1,234,567', '1000', '12.3', '0.123', '0'])
})

test('a result that exactly equals its target is reported as meeting the target', () => {
  assert.equal(targetText({ atLeast: 1_200_000 }), '≥ 1,200,000')
  assert.equal(targetText({ atMost: 0.2 }), '≤ 0.2')
  assert.deepEqual([meets(10, { atLeast: 10 }), meets(9.9, { atLeast: 10 })], [true, false])
  assert.deepEqual([meets(10, { atMost: 10 }), meets(10.1, { atMost: 10 })], [true, false])
})
