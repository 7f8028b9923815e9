import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isCost, judge, type MetricLine, metricLines } from './comparison.ts'
import type { SystemName } from './systems/system-under-test.ts'
import { rowOf, sampleOf } from './testing/samples.ts'

function lineOf(name: string, medians: Partial<Record<SystemName, number>>, required: number | null): MetricLine {
  const summaries = Object.entries(medians).map(
    ([system, median]) => [system as SystemName, { median, min: median, max: median, spread: 0 }] as const,
  )
  return { name, required, summaries: new Map(summaries) }
}

test('treats higher throughput and lower latency as better', () => {
  assert.deepEqual(judge(lineOf('messages/s', { ottla: 300, kafka: 200 }, 1), 'kafka'), { ratio: 1.5, isMet: true })
  assert.deepEqual(judge(lineOf('p99 ms', { ottla: 3, kafka: 2 }, 1), 'kafka'), { ratio: 2 / 3, isMet: false })
})

test('a result passes if its ratio exactly equals the required ratio', () => {
  assert.equal(judge(lineOf('idle MB', { ottla: 100, kafka: 200 }, 2), 'kafka')?.isMet, true)
  assert.equal(judge(lineOf('idle MB', { ottla: 100, kafka: 199 }, 2), 'kafka')?.isMet, false)
})

test('an informational metric reports a ratio but neither passes nor fails', () => {
  assert.deepEqual(judge(lineOf('max ms', { ottla: 1, kafka: 4 }, null), 'kafka'), { ratio: 4, isMet: null })
})

test('skips the comparison if a system has no samples or zero throughput', () => {
  assert.equal(judge(lineOf('messages/s', { ottla: 1 }, 1), 'kafka'), null)
  assert.equal(judge(lineOf('messages/s', { kafka: 1 }, 1), 'kafka'), null)
  assert.equal(judge(lineOf('messages/s', { ottla: 1, kafka: 0 }, 1), 'kafka'), null)
})

test('for a lower-is-better metric, zero beats any positive value, and two zeros are not compared', () => {
  const free = judge(lineOf('idle CPU ms', { ottla: 0, kafka: 3 }, 2), 'kafka')
  assert.deepEqual(free, { ratio: Number.POSITIVE_INFINITY, isMet: true })
  assert.equal(judge(lineOf('idle CPU ms', { ottla: 0, kafka: 0 }, 2), 'kafka'), null)
})

test('a metric’s unit determines whether lower values are better', () => {
  for (const name of ['p99.9 ms', 'idle MB', 'broker CPU s/GB', 'load CPU s/M']) assert.ok(isCost(name), name)
  for (const name of ['messages/s', 'MB/s', 'requests/s']) assert.ok(!isCost(name), name)
})

test('a metric’s required ratio defaults to the workload’s required ratio', () => {
  const metrics = [{ name: 'a ms' }, { name: 'b ms', required: 3 }, { name: 'c ms', required: null }]
  const row = { ...rowOf('row', metrics), required: 2 }
  const samples = [sampleOf('ottla', { 'a ms': 1, 'b ms': 1, 'c ms': 1 })]
  const own = metricLines({ row, samples }).slice(0, 3)
  assert.deepEqual(
    own.map(({ name, required }) => [name, required]),
    [
      ['a ms', 2],
      ['b ms', 3],
      ['c ms', null],
    ],
  )
  const plain = metricLines({ row: rowOf('row', metrics), samples })
  assert.equal(plain[0]!.required, 1)
})

test('omits metrics without samples, and summarizes each system separately', () => {
  const samples = [
    sampleOf('ottla', { rate: 1 }, { residentBytes: 80e6 }),
    sampleOf('ottla', { rate: 3 }, { residentBytes: 90e6 }),
    sampleOf('kafka', { rate: 7 }, { residentBytes: 900e6 }),
  ]
  const lines = metricLines({ row: rowOf('row', [{ name: 'rate' }, { name: 'absent' }]), samples })
  assert.deepEqual(
    lines.map(({ name }) => name),
    ['rate', 'resident MB'],
  )
  assert.deepEqual(lines[0]!.summaries.get('ottla'), { median: 2, min: 1, max: 3, spread: 1 })
  assert.equal(lines[0]!.summaries.get('kafka')?.median, 7)
  assert.deepEqual(judge(lines[1]!, 'kafka'), { ratio: 900 / 85, isMet: true })
})
