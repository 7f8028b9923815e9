import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  batchAttributes,
  buildEndTransactionBatch,
  buildMirrorEndBatch,
  emptiedBatch,
  isControl,
} from '@ottla/protocol/records'
import { NOW_MS, testBatch } from '../testing/log-fixture.ts'
import { CleanedTransactions } from './cleaned-transactions.ts'

const data = (baseOffset: number, producerId = 7) => testBatch({ baseOffset, producerId, transactional: true })
const marker =
  (commit: boolean) =>
  (baseOffset: number, producerId = 7) =>
    buildEndTransactionBatch({
      baseOffset,
      producerId,
      commit,
      producerEpoch: 2,
      coordinatorEpoch: 3,
      timestampMs: NOW_MS,
    })
const [commit, abort] = [marker(true), marker(false)]
const aborted = (firstOffset: number, lastOffset: number, producerId = 7) => ({
  producerId,
  firstOffset,
  lastOffset,
  lastStableOffset: lastOffset + 1,
})

type Row = [name: string, index: ReturnType<typeof aborted>[], log: Buffer[], expected: string, stillIndexed: number[]]

// `expected` has a word for each batch. `stillIndexed` has the first offsets of the transactions in the new index.
// biome-ignore format: a table
const ROWS: Row[] = [
  ['a committed transaction keeps its marker', [], [data(10), commit(11)], 'keep keep', []],
  ['a commit marker without batches is obsolete', [], [data(10), commit(11), commit(12)], 'keep keep drop', []],
  ['a commit marker needs batches of its own producer', [], [data(10, 8), commit(11)], 'keep drop', []],
  ['a batch outside a transaction needs no marker', [], [testBatch({ baseOffset: 10, producerId: 7 }), commit(11)], 'keep drop', []],
  ['aborted batches are dropped before their marker', [aborted(10, 12)], [data(10), data(11), abort(12)], 'drop drop keep', [10]],
  ['an abort marker without batches is obsolete', [aborted(10, 12)], [abort(12)], 'drop', []],
  ['an abort marker without an index entry is obsolete', [], [abort(12)], 'drop', []],
  ['a repeated abort marker is obsolete', [aborted(10, 11)], [data(10), abort(11), abort(12)], 'drop keep drop', [10]],
  ['an abort spares other producers', [aborted(10, 12)], [data(10), data(11, 8), abort(12), commit(13, 8)], 'drop keep keep keep', [10]],
  ['an abort spares the transactions before and after it', [aborted(12, 13)], [data(10), commit(11), data(12), abort(13), data(14), commit(15)], 'keep keep drop keep keep keep', [12]],
  ['an index is ordered by markers, not by first offsets', [aborted(11, 12, 8), aborted(10, 13)], [data(10), data(11, 8), abort(12, 8), abort(13)], 'drop drop keep keep', [11, 10]],
  ['a stale index entry spares later batches', [aborted(10, 11)], [data(12), commit(13)], 'keep keep', []],
  ['an abort marker ends its transaction even if the index has a later end', [aborted(10, 19)], [abort(12), data(13), commit(14)], 'drop keep keep', []],
  ['an index entry includes its last offset', [aborted(10, 11)], [data(11)], 'drop', []],
  ['an emptied marker is obsolete', [], [data(10), emptiedBatch(commit(11))], 'keep drop', []],
  ['other control batches are retained', [], [buildMirrorEndBatch({ topicId: 'vPeOCWypqUOSepEvx0cbog', timestampMs: NOW_MS })], 'keep', []],
]

for (const [name, index, log, expected, stillIndexed] of ROWS) {
  test(name, () => {
    const indexed: number[] = []
    const transactions = new CleanedTransactions(index, ({ firstOffset }) => indexed.push(firstOffset))
    const drops = (batch: Buffer) =>
      isControl(batchAttributes(batch, 0)) ? transactions.onControlBatchRead(batch) : transactions.onBatchRead(batch)
    assert.deepEqual(
      [log.map((batch) => (drops(batch) ? 'drop' : 'keep')).join(' '), indexed],
      [expected, stillIndexed],
    )
  })
}
