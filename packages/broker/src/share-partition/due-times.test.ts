import assert from 'node:assert/strict'
import { test } from 'node:test'
import { faultyBatch } from '@ottla/protocol/testing/faulty-batches.ts'
import { BatchDecoder, HEADERS_MAX } from '@ottla/storage'
import { batchOf, NOW_MS } from '../testing/broker-fixture.ts'
import { DueTimes } from './due-times.ts'

function scanner() {
  const rules = { nowMs: NOW_MS, delayMs: 0, rangeOffsetsMax: 100 }
  return new DueTimes().dueScanner(rules, { recordsMax: 500, decoder: new BatchDecoder() })
}

test('one read scans only a few undecodable batches, because each may have been decompressed up to the limit', () => {
  const [scan, batch] = [scanner(), faultyBatch('bytes that are no records', { timestampMs: NOW_MS })]
  assert.deepEqual([scan(batch), scan(batch), scan(batch)], [[], [], null])
})

test('the headers of a record are not decoded if it has too many', async () => {
  const delayedCount = async (count: number) => {
    const others = Array(count - 1).fill({ key: '', value: null })
    const headers = [...others, { key: 'ottla-deliver-at', value: String(NOW_MS + 1) }]
    return (await scanner()(batchOf({ codec: 'lz4', records: [{ headers }] })))!.length
  }
  assert.deepEqual([await delayedCount(HEADERS_MAX), await delayedCount(HEADERS_MAX + 1)], [1, 0])
})
