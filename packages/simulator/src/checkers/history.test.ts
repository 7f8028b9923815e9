import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Reading, Sent } from '../workloads/produce-and-read.ts'
import type { FinalLog, Seen } from '../workloads/workload.ts'
import { checkConsumed, checkProduced, checkSeen, checkWritten } from './history.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }

function logOf(...values: readonly string[]): FinalLog {
  return { ...TOPIC_PARTITION, records: values.map((value, offset) => ({ offset, value })) }
}

function sent(value: string, offset: number | null, fields: Partial<Sent> = {}): Sent {
  return {
    ...TOPIC_PARTITION,
    producer: value[0]!,
    number: Number(value.slice(1)),
    value,
    key: null,
    acks: 'all',
    offset,
    error: null,
    ...fields,
  }
}

function reading(records: readonly Seen[], error: Error | null = null): Reading {
  return { ...TOPIC_PARTITION, consumer: 'c', records: [...records], error, position: () => records.length }
}

function kinds(anomalies: readonly string[]): string[] {
  return anomalies.map((anomaly) => anomaly.split(':')[0]!)
}

test('accepts a record stored once at its acknowledged offset, and a record whose send outcome is unknown', () => {
  const all = [sent('p0', 0), sent('p1', null), sent('p2', 1), sent('p3', null, { error: new Error('late') })]
  assert.deepEqual(checkProduced(logOf('p0', 'p2', 'p3'), all), [])
})

test('allows a record with acks=1 to be lost only if the power failed after its acknowledgement', () => {
  const all = [sent('p0', 0, { acks: 1, ackedMs: 10 }), sent('p1', 1, { acks: 1, ackedMs: 20 })]
  assert.deepEqual(checkWritten(logOf('p0'), all, 20), [])
  assert.deepEqual(kinds(checkWritten(logOf('p0'), all, 15)), ['lost'])
  assert.deepEqual(kinds(checkWritten(logOf(), all, 0)), ['lost', 'lost'])
})

test('reports lost, duplicated, moved, reordered and unknown records', () => {
  const all = [sent('p0', 0), sent('p1', 1)]
  assert.deepEqual(kinds(checkProduced(logOf('p0'), all)), ['lost'])
  assert.deepEqual(kinds(checkProduced(logOf('p0', 'p1', 'p1'), all)), ['duplicate'])
  assert.deepEqual(kinds(checkProduced(logOf('x', 'p0', 'p1'), [...all, sent('x', null)])), ['moved', 'moved'])
  assert.deepEqual(kinds(checkProduced(logOf('p1', 'p0'), [sent('p0', null), sent('p1', 0)])), ['reordered'])
  assert.deepEqual(kinds(checkProduced(logOf('p0', 'p1', 'x'), all)), ['unknown'])
})

test('allows records with acks=1 to be lost or duplicated', () => {
  assert.deepEqual(checkProduced(logOf('p1', 'p1'), [sent('p0', 0, { acks: 1 }), sent('p1', 0, { acks: 1 })]), [])
})

test('reports a reader that skips records, reads records that are not in the final log, or stops early', () => {
  const log = logOf('a', 'b')
  const [first, second] = log.records as [Seen, Seen]
  assert.deepEqual(checkConsumed(log, reading([first, second])), [])
  assert.deepEqual(kinds(checkConsumed(log, reading([second]))), ['skip'])
  assert.deepEqual(kinds(checkConsumed(log, reading([first, first]))), ['skip'])
  assert.deepEqual(kinds(checkConsumed(log, reading([first, { offset: 1, value: 'c' }]))), ['read ahead'])
  assert.deepEqual(kinds(checkConsumed(log, reading([first, second, { offset: 2, value: 'c' }]))), ['read ahead'])
  assert.deepEqual(kinds(checkConsumed(log, reading([first]))), ['unread'])
  assert.deepEqual(kinds(checkConsumed(log, reading([first, second], new Error('no')))), ['ended'])
})

test('requires consumed acks=all records to keep their offsets, even if other records are lost', () => {
  const all = [sent('p0', null), sent('q0', 0, { acks: 1 })]
  const seen = reading([
    { offset: 0, value: 'q0' },
    { offset: 1, value: 'p0' },
  ])
  assert.deepEqual(checkSeen(logOf('x', 'p0'), seen, all), [])
  assert.deepEqual(kinds(checkSeen(logOf('p0', 'x'), seen, all)), ['read ahead'])
})
