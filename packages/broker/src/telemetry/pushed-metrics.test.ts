import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Point } from './otlp-metrics.ts'
import { PushedMetrics } from './pushed-metrics.ts'

function points(count: number, kind: Point['kind'] = 'gauge'): Point[] {
  return Array.from({ length: count }, (_, i) => ({ name: `m${i}`, kind, isDelta: false, attributes: [], value: i }))
}

function keep(pushed: PushedMetrics, instanceId: string, values: readonly Point[]): void {
  pushed.push({ instanceId, clientId: 'c', endMs: 1000 }, values).toArray()
}

test('the number of series is limited per client and in total, and dropped values are counted', () => {
  const pushed = new PushedMetrics({ seriesMax: 25, seriesPerClientMax: 10 })
  const push = (instanceId: string, count: number, kind?: Point['kind']) =>
    keep(pushed, instanceId, points(count, kind))
  push('a', 15)
  push('b', 10, 'counter')
  push('c', 10)
  assert.deepEqual([pushed.count, pushed.leftOut], [25, 10])
  push('a', 3)
  push('c', 10)
  assert.deepEqual([pushed.count, pushed.leftOut], [23, 10])
  pushed.forgetOld(1000)
  assert.deepEqual([pushed.count, [...pushed.texts()]], [0, []])
})

test('a metric name appears once in the output, even if clients disagree on its type', () => {
  const pushed = new PushedMetrics()
  keep(pushed, 'a', points(1, 'counter'))
  keep(pushed, 'b', points(1, 'gauge'))
  const text = [...pushed.texts()].join('')
  assert.equal(text.match(/# TYPE/g)!.length, 1)
  assert.equal(text.match(/client_instance_id="a"/g)!.length, 1)
})

test('enforces the limits on the number of clients and on string length', () => {
  const pushed = new PushedMetrics({ clientsMax: 2 })
  for (const id of ['a', 'b', 'a', 'c']) keep(pushed, id, points(1))
  assert.deepEqual([...pushed.texts()].join('').match(/(?<=instance_id=")\w/g), ['a', 'c'])
  assert.equal(pushed.count, 2)
  const long = Array.from({ length: 16 }, (_, i) => [`l${i}`, 'x'.repeat(200)] as const)
  keep(pushed, 'c', [{ ...points(1)[0]!, attributes: long }])
  assert.deepEqual([pushed.count, pushed.leftOut], [1, 1])
})

test('streams the Prometheus output in separate chunks for each metric and client', () => {
  const pushed = new PushedMetrics()
  for (let client = 0; client < 50; client++) {
    const own = points(3).map((point) => ({ ...point, name: `${point.name}_${client}` }))
    keep(pushed, String(client), own)
  }
  assert.equal([...pushed.texts()].length, 2 * 50 * 3)
})
