import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Reading, Sent } from '../workloads/produce-and-read.ts'
import type { FinalLog, Seen } from '../workloads/workload.ts'
import { checkCompacted } from './compacted.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }

/** Returns record `n` of a single producer, with the given key, acknowledged at its offset. */
function sent(number: number, key: string, offset: number | null = number): Sent {
  const value = `v${number}`
  return { ...TOPIC_PARTITION, producer: 'p', number, value, key, acks: 'all', offset, error: null }
}

function seen(offset: number, key: string, value = `v${offset}`): Seen {
  return { offset, key, value }
}

function reading(records: readonly Seen[], position: number): Reading {
  return { ...TOPIC_PARTITION, consumer: 'c', records: [...records], error: null, position: () => position }
}

function kinds(records: readonly Seen[], all: readonly Sent[], ...readings: readonly Reading[]): string[] {
  const log: FinalLog = { ...TOPIC_PARTITION, records }
  return checkCompacted(log, { sent: all, readings }).map((anomaly) => anomaly.split(':')[0]!)
}

const ALL = [sent(0, 'a'), sent(1, 'b'), sent(2, 'a')]

test('accepts the removal of a superseded record, whether or not it was consumed', () => {
  const left = [seen(1, 'b'), seen(2, 'a')]
  assert.deepEqual(
    kinds(left, ALL, reading(left, 3), reading([seen(0, 'a'), ...left], 3), reading([seen(0, 'a')], 1)),
    [],
  )
})

test('allows a reader to miss compacted records, but not the newer records that replaced them', () => {
  const left = [seen(0, 'a'), seen(1, 'b'), seen(2, 'a')]
  assert.deepEqual(kinds(left, ALL, reading([seen(1, 'b'), seen(2, 'a')], 3)), [])
  assert.deepEqual(kinds(left, ALL, reading([seen(1, 'b')], 3)), ['unseen'])
  assert.deepEqual(kinds(left, ALL, reading([seen(1, 'b')], 2)), ['unseen'])
})

test('reports the loss of a key’s latest record, even if it was consumed but never acknowledged', () => {
  assert.deepEqual(kinds([seen(1, 'b')], ALL), ['compaction loss'])
  const unknown = [sent(0, 'a'), sent(1, 'b'), sent(2, 'a', null)]
  assert.deepEqual(kinds([seen(0, 'a'), seen(1, 'b')], unknown), [])
  const saw = reading([seen(0, 'a'), seen(1, 'b'), seen(2, 'a')], 2)
  assert.deepEqual(kinds([seen(0, 'a'), seen(1, 'b')], unknown, saw), ['compaction loss'])
})

test('reports moved, duplicated, reordered and unknown records', () => {
  assert.deepEqual(kinds([seen(1, 'b'), seen(3, 'a', 'v2')], ALL), ['moved'])
  const open = [sent(0, 'a', null), sent(1, 'b', null)]
  assert.deepEqual(kinds([seen(0, 'a', 'v0'), seen(1, 'a', 'v0')], open), ['duplicate'])
  assert.deepEqual(kinds([seen(0, 'b', 'v1'), seen(1, 'a', 'v0')], open), ['reordered'])
  assert.deepEqual(kinds([seen(0, 'a'), seen(1, 'b', 'x')], open), ['unknown'])
})

test('reports a reader that skips retained records, rewinds, reads records that are not in the log, or stops early', () => {
  const left = [seen(1, 'b'), seen(2, 'a')]
  assert.deepEqual(kinds(left, ALL, reading([seen(2, 'a')], 3)), ['unseen'])
  assert.deepEqual(kinds(left, ALL, reading([...left, seen(1, 'b')], 3)), ['poll back'])
  assert.deepEqual(kinds(left, ALL, reading([seen(1, 'b', 'x'), seen(2, 'a')], 3)), ['read ahead'])
  assert.deepEqual(kinds(left, ALL, { ...reading([], 0), error: new Error('no') }), ['ended'])
})
