import assert from 'node:assert/strict'
import { test } from 'node:test'
import { otlpMessage } from '../testing/otlp-message.ts'
import { OtlpReader, type Point } from './otlp-metrics.ts'

const many = <T>(count: number, value: T): T[] => Array<T>(count).fill(value)

function messageOf(metric: object, attributes: readonly object[] = []): Buffer {
  return otlpMessage({ resourceMetrics: [{ resource: { attributes }, scopeMetrics: [{ metrics: [metric] }] }] })
}

function pointsIn(message: Buffer): Point[] {
  return [...new OtlpReader().read(message)].filter((point) => point !== null)
}

test('values and attributes of all types are decoded, and unused fields are skipped', () => {
  const attributes = [
    { key: 'text', value: { stringValue: 'a' } },
    { key: 'bool', value: { boolValue: true } },
    { key: 'int', value: { intValue: -7 } },
    { key: 'double', value: { doubleValue: 2.5 } },
    { key: 'none' },
  ]
  const times = { startTimeUnixNano: 1, timeUnixNano: 2 }
  const dataPoints = [{ ...times, asInt: -3, attributes: [{ key: 'own' }] }, { ...times, asDouble: 0.5 }, {}]
  const sum = { dataPoints, aggregationTemporality: 1, isMonotonic: true }
  const points = pointsIn(messageOf({ name: 'm', description: 'd', sum }, attributes))
  assert.deepEqual(
    points.map(({ value }) => value),
    [-3, 0.5, 0],
  )
  const shared = [
    ['text', 'a'],
    ['bool', 'true'],
    ['int', '-7'],
    ['double', '2.5'],
    ['none', ''],
  ]
  const { value: _, ...rest } = points[0]!
  assert.deepEqual(rest, { name: 'm', kind: 'counter', isDelta: true, attributes: [...shared, ['own', '']] })
})

test('decodes a large message incrementally, regardless of which field is repeated', () => {
  const reader = new OtlpReader()
  const gauge = { dataPoints: many(1_000, {}) }
  // If every point retained all attributes, there would be a million attributes in total.
  const points = pointsIn(messageOf({ name: 'm', gauge }, many(1_000, { key: 'a' })))
  assert.equal(points.length, 1_000)
  assert.equal(Math.max(...points.map(({ attributes }) => attributes.length)), 16)
  const empty = reader.read(Buffer.from('0a00'.repeat(100), 'hex'))
  assert.equal(empty.toArray().length, 100, 'The decoder yields after each part')
})
