import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkNewest, checkReplica, DELETED, type Write } from './newest-values.ts'

const put = (offset: number, key: string) => ({ offset, key, isDeletion: false })
const deletion = (offset: number, key: string) => ({ offset, key, isDeletion: true })
const ABORTED = new Set(['x'])

function kinds(records: readonly ReturnType<typeof put>[], writes: readonly Write[], stored: readonly number[]) {
  const reading = { records: [...records], storedBefore: new Set(stored) }
  return checkNewest(reading, { writes, abortedKeys: ABORTED }).map((anomaly) => anomaly.split(':')[0])
}

const ALL = [put(0, 'a'), put(1, 'b'), deletion(2, 'a'), put(3, 'c')]

test('reports a reader that read a key but missed the tombstone that deleted it', () => {
  assert.deepEqual(kinds([put(0, 'a'), put(1, 'b'), put(3, 'c')], ALL, [0, 1, 2, 3]), ['deleted key'])
  assert.deepEqual(kinds(ALL, ALL, [0, 1, 2, 3]), [])
  assert.deepEqual(kinds([put(1, 'b'), put(3, 'c')], ALL, [1, 3]), [])
})

test('accepts a key that was rewritten, or whose tombstone is unacknowledged or beyond the reader’s end offset', () => {
  assert.deepEqual(kinds([put(0, 'a'), put(1, 'b')], ALL, [0, 1]), [])
  assert.deepEqual(kinds([put(0, 'a'), put(3, 'c')], [{ key: 'a', isDeletion: true, offset: null }], [0, 3]), [])
  assert.deepEqual(kinds([put(3, 'a')], ALL, [3]), [])
})

test('reports a reader that read a key from an aborted transaction', () => {
  assert.deepEqual(kinds([put(0, 'x')], [], [0]), ['aborted read'])
})

test('reports a read of a record that compaction had already removed, but accepts a read of a newly appended record', () => {
  assert.deepEqual(kinds([put(1, 'b'), put(3, 'c')], ALL, [3]), ['superseded'])
  assert.deepEqual(kinds([put(1, 'b'), put(3, 'c')], ALL, [1]), [])
})

test('reports a replica that missed a tombstone or a transaction marker, even if its log ends before the missed record', () => {
  const log = { topic: 't', partition: 0, open: [], records: [{ offset: 0, key: 'a', value: '0' }] }
  const written = { writes: ALL, abortedKeys: ABORTED }
  assert.match(
    checkReplica(log, 2, written).join(),
    /^deleted key: "a" at offset 0 is visible despite its tombstone at 2 in t-0 on 2$/,
  )
  const deleted = { ...log, records: [...log.records, { offset: 2, key: 'a', value: DELETED }] }
  assert.deepEqual(checkReplica(deleted, 2, written), [])
  const open = { ...deleted, open: [{ offset: 3, key: 'x', value: '1' }] }
  assert.match(
    checkReplica(open, 2, written).join(),
    /^hanging: the transaction at offset 3 has no marker in t-0 on 2$/,
  )
})
