import assert from 'node:assert/strict'
import { test } from 'node:test'
import { queryObjects } from 'node:v8'
import { ZERO_UUID } from '@ottla/protocol'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { FetchBuffer } from './fetch-buffer.ts'
import { FetchedBatch } from './fetched-batch.ts'
import { PartitionPosition } from './partition-position.ts'

const POSITIONS = [0, 1, 2].map(
  (partition) => new PartitionPosition({ topic: 't', partition, offset: 0, untilOffset: Infinity }),
)

function batch(partition = 0, offset = 0, valueBytes = 5): FetchedBatch {
  const builder = new BatchBuilder({ codec: 'none', bytesMax: 2 * valueBytes + 1000 })
  builder.append({ timestampMs: offset, key: null, value: Buffer.alloc(valueBytes) })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  const range = { topic: 't', topicId: ZERO_UUID, partition, highWatermark: 9, position: POSITIONS[partition]! }
  return new FetchedBatch({ ...range, bytes, fromOffset: offset, untilOffset: 9000 })
}

function push(buffer: FetchBuffer, batches: readonly FetchedBatch[]): void {
  for (const one of batches) buffer.push(POSITIONS[one.partition]!, [one])
}

const nameOf = (one: FetchedBatch | undefined) => one && `${one.partition}:${one.header.baseOffset}`

/** Drains the buffer one batch at a time, and returns the batches in the order of delivery. */
function drain(buffer: FetchBuffer): (string | undefined)[] {
  const names = []
  for (let one = buffer.shift(); one !== undefined; one = buffer.shift()) {
    names.push(nameOf(one))
    buffer.release(one.position!)
  }
  return names
}

test('frees consumed batches even if the reader never drains the buffer', () => {
  // Other tests in this process may still hold batches.
  const before = queryObjects(FetchedBatch, { format: 'count' })
  const buffer = new FetchBuffer()
  push(buffer, [batch(), batch()])
  for (let taken = 0; taken < 3000; taken++) {
    push(buffer, [batch()])
    buffer.release(buffer.shift()!.position!)
  }
  assert.ok(queryObjects(FetchedBatch, { format: 'count' }) < before + 10)
})

test('serves partitions round-robin, and defers newly buffered batches to the next round', () => {
  const buffer = new FetchBuffer()
  push(buffer, [batch(0, 0), batch(1, 0), batch(2, 0), batch(1, 1)])
  const first = buffer.shift()!
  push(buffer, [batch(0, 1), batch(0, 2)])
  buffer.release(first.position!)
  assert.deepEqual([nameOf(first), ...drain(buffer)], ['0:0', '1:0', '1:1', '2:0', '0:1', '0:2'])
  assert.equal(buffer.bytes, 0)
})

test('delivers one batch per partition at a time, and redelivers a requeued batch first', () => {
  const buffer = new FetchBuffer()
  push(buffer, [batch(0, 0), batch(0, 1), batch(1, 0), batch(1, 1)])
  const [one, other] = [buffer.shift()!, buffer.shift()!]
  assert.deepEqual([nameOf(one), nameOf(other), buffer.isReady], ['0:0', '1:0', false])
  assert.ok(buffer.holds(POSITIONS[0]!) && !buffer.holds(POSITIONS[2]!))
  buffer.release(one.position!)
  buffer.putBack(other)
  buffer.release(other.position!)
  assert.deepEqual(drain(buffer), ['1:0', '1:1', '0:1'])
  assert.equal(buffer.bytes, 0)
})

test('removing a partition frees its batches', () => {
  const buffer = new FetchBuffer()
  push(buffer, [batch(0, 0), batch(0, 1), batch(1, 0), batch(2, 0)])
  const taken = buffer.shift()!
  buffer.remove(POSITIONS[0]!)
  buffer.remove(POSITIONS[1]!)
  buffer.putBack(taken)
  buffer.release(taken.position!)
  assert.deepEqual(drain(buffer), ['2:0'])
  assert.equal(buffer.bytes, 0)
})

test('merges consecutive batches of a partition, up to the record limit', () => {
  const buffer = new FetchBuffer()
  push(buffer, [batch(0, 0), batch(1, 0), batch(0, 1), batch(2, 0), batch(0, 2), batch(1, 1), batch(0, 3)])
  const bytes = buffer.bytes / 7
  const first = buffer.shift()!
  assert.deepEqual(buffer.takeMore(first, 2).map(nameOf), ['0:1', '0:2'])
  assert.equal(buffer.bytes, 4 * bytes)
  buffer.release(first.position!)
  assert.deepEqual(drain(buffer).sort(), ['0:3', '1:0', '1:1', '2:0'])
})

test('merging within a turn leaves the batches that arrived later to the next turn', () => {
  const buffer = new FetchBuffer()
  push(buffer, [batch(0, 0), batch(0, 1), batch(1, 0)])
  const first = buffer.shift()!
  push(buffer, [batch(0, 2)])
  assert.deepEqual(buffer.takeMore(first, 500, { isWithinVisit: true }).map(nameOf), ['0:1'])
  buffer.release(first.position!)
  assert.deepEqual(drain(buffer), ['1:0', '0:2'])
})

test('does not merge large batches', () => {
  const buffer = new FetchBuffer()
  push(
    buffer,
    [0, 1, 2].map((offset) => batch(0, offset, 400_000)),
  )
  const first = buffer.shift()!
  assert.deepEqual(buffer.takeMore(first, 500).map(nameOf), ['0:1'])
})

test('does not merge batches across a log truncation', () => {
  const buffer = new FetchBuffer()
  push(buffer, [batch(0, 8), batch(0, 9), batch(0, 4), batch(0, 5)])
  const first = buffer.shift()!
  assert.deepEqual(buffer.takeMore(first, 500).map(nameOf), ['0:9'])
  buffer.release(first.position!)
  assert.deepEqual(buffer.takeMore(buffer.shift()!, 500).map(nameOf), ['0:5'])
})

test('the header, size and records of a merged batch cover all of its source batches', () => {
  const joined = FetchedBatch.joined([batch(0, 4), batch(0, 5), batch(0, 8)])
  const { baseOffset, lastOffset, recordCount, sizeBytes, maxTimestampMs } = joined.header
  assert.deepEqual([baseOffset, lastOffset, recordCount, maxTimestampMs], [4, 8, 3, 8])
  assert.equal(joined.bytes.length, sizeBytes)
  assert.equal(joined.nextOffset, 9)
  const offsetsOf = (one: FetchedBatch) => one.records().map(({ offset }) => offset)
  assert.deepEqual(
    [offsetsOf(joined), offsetsOf(joined.startingAt(5))],
    [
      [4, 5, 8],
      [5, 8],
    ],
  )
})
