import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Reading, RecordHistory } from './record-history.ts'

function historyOf(count: number, supersedable: readonly number[] = []): RecordHistory {
  const history = new RecordHistory()
  for (let offset = 0; offset < count; offset++) {
    history.send({ name: `${offset}`, isSupersedable: supersedable.includes(offset) })(offset)
  }
  return history
}

function read(history: RecordHistory, offsets: readonly number[], from = 0): Reading {
  const reading = history.beginReading(from)
  for (const offset of offsets) history.read(reading, { offset, name: `${offset}` })
  return reading
}

test('reports acknowledged records that the final consumer does not receive', () => {
  const history = historyOf(5)
  assert.deepEqual(history.check(read(history, [0, 1, 2, 3, 4]), 0), [])
  assert.deepEqual(history.check(read(history, [0, 1]), 0), ['lost: the acknowledged records at 2-4 cannot be read'])
})

test('accepts a missing record that compaction may have removed', () => {
  const history = historyOf(3, [1])
  assert.deepEqual(history.check(read(history, [0, 2]), 0), [])
})

test('accepts an offset gap only if deletion of those records was requested before the consumer skipped them', () => {
  const history = historyOf(6)
  history.allowDeletion(2)
  read(history, [2, 3])
  assert.deepEqual(history.anomalies, [])
  read(history, [5], 2)
  history.allowDeletion(5)
  assert.deepEqual(history.anomalies, ['skip: a consumer has skipped 2-4 without an error'])
})

test('accepts an offset gap only within lost segments that were given up before the consumer skipped them', () => {
  const history = historyOf(8)
  read(history, [0, 2])
  history.allowSkipping([
    { startOffset: 1, endOffset: 2 },
    { startOffset: 4, endOffset: 6 },
  ])
  read(history, [0, 2, 3, 7])
  assert.deepEqual(
    history.anomalies.map((text) => /skipped (\S+)/.exec(text)![1]),
    ['1', '6'],
  )
})

test('requires the log start offset to lie between the confirmed and the requested deletion offsets', () => {
  const history = historyOf(4)
  history.allowDeletion(2)
  history.deletedTo = 1
  assert.match(history.check(read(history, [0, 1, 2, 3]), 0)[0]!, /^deletion undone/)
  assert.match(history.check(read(history, [3], 3), 3)[0]!, /^lost: the log starts at 3/)
  const end = history.allowAnyDeletion()
  assert.deepEqual(history.check(read(history, [], 4), 4), [])
  end(3)
  assert.match(history.check(read(history, [], 4), 4)[0]!, /^lost/)
})

test('reports a different record at an acknowledged offset, and a consumer that rewinds', () => {
  const history = historyOf(2)
  history.read(read(history, [0, 1]), { offset: 1, name: 'other' })
  assert.deepEqual(
    history.anomalies.map((anomaly) => anomaly.split(':')[0]),
    ['reordered', 'changed'],
  )
})

test('after a restore, allows offset reuse only at or above the restored end offset', () => {
  const history = historyOf(4)
  const inFlight = history.send({ name: 'old', isSupersedable: false })
  history.rollBack({ backupEndOffset: 1, copiedEndOffset: 2, isHindered: () => false })
  inFlight(4)
  history.send({ name: '2', isSupersedable: false })(2)
  assert.deepEqual(history.check(read(history, [0, 1, 2]), 0), [])
  history.send({ name: 'new', isSupersedable: false })(1)
  assert.equal(history.anomalies[0], 'lost: offset 1 was acknowledged for two records')
})

test('if a restore cannot read the manifest, tolerates losing remote-only records but not backed-up records', () => {
  const history = historyOf(4)
  history.rollBack({ backupEndOffset: 2, copiedEndOffset: 4, isHindered: () => true })
  assert.deepEqual(history.check(read(history, [0, 1]), 0), [])
  assert.deepEqual(history.check(read(history, [0]), 0), ['lost: the acknowledged records at 1 cannot be read'])
})

test('allows the logs of two leaders to differ only in records that compaction can remove', () => {
  const history = historyOf(3)
  history.send({ name: '3', isSupersedable: true })
  assert.deepEqual(history.differences(read(history, [0, 1, 2]), read(history, [0, 2, 3])), [1])
})
