import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Bounds, checkBounded } from './churn.ts'
import type { Reading, Sent } from './produce-and-read.ts'
import type { FinalLog, Seen } from './workload.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }

function sent(number: number, offset: number | null = number): Sent {
  return { ...TOPIC_PARTITION, producer: 'p', number, value: `v${number}`, key: null, acks: 'all', offset, error: null }
}

const seen = (...offsets: readonly number[]): Seen[] => offsets.map((offset) => ({ offset, value: `v${offset}` }))

function reading(records: readonly Seen[], error: Error | null = null): Reading {
  return { ...TOPIC_PARTITION, consumer: 'c', records: [...records], error, position: () => 4 }
}

function kinds(records: readonly Seen[], bounds: Partial<Bounds>, ...readings: readonly Reading[]): string[] {
  const log: FinalLog = { ...TOPIC_PARTITION, records }
  const all = { sent: [0, 1, 2, 3].map((number) => sent(number)), readings }
  return checkBounded(log, { startOffset: 2, deletedTo: 0, ...bounds }, all).map((anomaly) => anomaly.split(':')[0]!)
}

test('accepts a deleted log prefix, whether or not it was consumed, even if it ends within a segment', () => {
  assert.deepEqual(kinds(seen(2, 3), {}, reading(seen(0, 1, 2, 3)), reading(seen(0, 2, 3)), reading(seen(2, 3))), [])
  assert.deepEqual(kinds(seen(1, 2, 3), { deletedTo: 2 }, reading(seen(2, 3))), [])
})

test('reports gaps after the log start offset, moved or duplicated records, and deleted records that reappear', () => {
  assert.deepEqual(kinds(seen(2), {}), ['lost'])
  assert.deepEqual(kinds(seen(1, 3), { startOffset: 1 }), ['hole', 'lost'])
  assert.deepEqual(kinds([...seen(2), { offset: 3, value: 'v3' }, { offset: 4, value: 'v3' }], {}), ['duplicate'])
  assert.deepEqual(kinds([...seen(2), { offset: 3, value: 'x' }, { offset: 4, value: 'v3' }], {}), ['moved'])
  assert.deepEqual(kinds(seen(2, 3), { deletedTo: 3 }), ['deletion undone'])
})

test('reports a reader that skips existing records, rewinds, reads records that are not in the log, or stops early', () => {
  assert.deepEqual(kinds(seen(2, 3), {}, reading(seen(0, 1, 3))), ['poll skip'])
  assert.deepEqual(kinds(seen(2, 3), {}, reading(seen(2, 3, 2))), ['poll back'])
  assert.deepEqual(kinds(seen(2, 3), {}, reading([...seen(2), { offset: 3, value: 'x' }])), ['read ahead'])
  assert.deepEqual(kinds(seen(2, 3), {}, reading([], new Error('no'))), ['ended'])
})
