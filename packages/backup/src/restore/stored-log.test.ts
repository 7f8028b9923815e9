import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BATCH_OVERHEAD, batchBaseOffset, headerToRewrite, writeBatchHeader } from '@ottla/protocol/records'
import { StoredLogs, textOf } from '../testing/stored-logs.ts'
import { batchesFrom, firstRecordOf, hasRecords, holds, lastOffsetBelow, recordsFrom } from './stored-log.ts'

const logs = new StoredLogs()

test('only the records of committed transactions are read, whatever follows them', async () => {
  assert.equal(await logs.text(logs.of('1:a 2:b c | 2- 1+ 1:d 2:e | 1- 2+ _ 1:f g')), '0:a 2:c 6:e 11:g')
  assert.equal(await logs.text(logs.of('1:a 1+ 1:b 1+ 1:c 1-')), '0:a 2:b')
  assert.equal(await logs.text(logs.of('1:a,b 1- 1:c,d 1+', { startOffset: 4 })), '4:d')
})

test('a marker whose record compaction has removed is passed over', async () => {
  const { segments, ...bounds } = logs.of('a | 1+')
  const marker = logs.disk.readFile(segments[1]!.path)
  const tail = Buffer.alloc(BATCH_OVERHEAD)
  writeBatchHeader(tail, 0, { ...headerToRewrite(marker, 0), sizeBytes: tail.length, recordCount: 0 })
  assert.equal(await logs.text({ ...bounds, segments: segments.slice(0, 1), tail }), '0:a')
})

test('a read begins at any offset, and ends with the part of a file that belongs to the log', async () => {
  const log = logs.of('a,b c | 1:d 1- e,f')
  const from = async (offset: number, some = log) => textOf(await Array.fromAsync(recordsFrom(some, offset, logs)))
  assert.deepEqual(await Array.fromAsync([1, 2, 3, 6, 7], (offset) => from(offset)), [
    '1:b 2:c 3:d 5:e 6:f',
    '2:c 3:d 5:e 6:f',
    '3:d 5:e 6:f',
    '6:f',
    '',
  ])
  assert.equal(await from(0, { ...log, endOffset: 2, segments: [{ ...log.segments[0]!, endOffset: 2 }] }), '0:a 1:b')
  await assert.rejects(recordsFrom(log, 0, { ...logs, signal: AbortSignal.abort(new Error('Stop')) }).next(), /Stop/)
})

test('a log of markers, empty batches and deleted records has no records', async () => {
  const empty = [logs.of(''), logs.of('_ 1+'), logs.of('a,b', { startOffset: 2 })]
  assert.equal(await hasRecords(empty, logs), false)
  assert.equal(await hasRecords([...empty, logs.of('_ a')], logs), true)
})

test('a record is held only with its offset, producer, timestamp, key and value', async () => {
  const record = (await firstRecordOf(logs.of('x 1:k=a@5', { startOffset: 1 }), logs))!
  const others = ['. . 1:k=a@5', '. 2:k=a@5', '. 1:k=a@6', '. 1:l=a@5', '. 1:a@5', '. 1:k=b@5', '. 1:k=@5', 'x']
  for (const text of others) assert.equal(await holds(logs.of(text), record, logs), false, text)
  assert.equal(await holds(logs.of('y | 1:k=a@5,z'), record, logs), true)
  const tombstone = logs.of('k=')
  assert.equal(await holds(tombstone, (await firstRecordOf(tombstone, logs))!, logs), true)
})

test('a read yields no batch that ends before its offset, and opens no earlier file', async () => {
  const whole = logs.of('a | b c,d | e')
  const tail = logs.disk.readFile(whole.segments[2]!.path)
  const log = { ...whole, segments: whole.segments.slice(0, 2), tail }
  logs.disk.remove(log.segments[0]!.path)
  const from = (offset: number) => Array.fromAsync(batchesFrom(log, offset, logs), (one) => batchBaseOffset(one, 0))
  assert.deepEqual(await Array.fromAsync([1, 3, 4, 5], from), [[1, 2, 4], [2, 4], [4], []])
})

for (const [name, text, untilOffset, expected, startOffset = 0] of [
  ['inside a batch', 'a b,c,d', 3, 2],
  ['before a marker and a gap', 'a 1:b 1+ . c', 4, 1],
  ['far before the offset', `a b ${'. '.repeat(1500)}c`, 1502, 1],
  ['not among the deleted records', 'a b 1+', 3, null, 2],
  ['not at the offset itself', '_ a', 1, null],
] as const) {
  test(`the last record below an offset is found ${name}`, async () => {
    assert.equal(await lastOffsetBelow(logs.of(text, { startOffset }), untilOffset, logs), expected)
  })
}

test('the search for the last record does not read a long log from its start', async () => {
  const log = logs.of(`a | ${'. '.repeat(1500)}b`)
  logs.disk.remove(log.segments[0]!.path)
  assert.equal(await lastOffsetBelow(log, log.endOffset, logs), 1501)
})
