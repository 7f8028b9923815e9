import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { emptyStats, withHorizon } from '../testing/compaction-fixture.ts'
import { NOW_MS, testBatch } from '../testing/log-fixture.ts'
import { type BatchDecision, decideBatch } from './batch-decision.ts'
import { CleanedTransactions } from './cleaned-transactions.ts'
import { TombstoneRemoval } from './removed-tombstones.ts'

const data = (baseOffset: number, count = 2) =>
  testBatch({ baseOffset, count, producerId: 7, producerEpoch: 2, transactional: true })
const commit = (producerEpoch = 2, timestampMs = NOW_MS) =>
  buildEndTransactionBatch({
    baseOffset: 30,
    producerId: 7,
    producerEpoch,
    commit: true,
    coordinatorEpoch: 9,
    timestampMs,
  })

// The group ends with offset 99, and the offsets 50 to 59 are aborted. Producer 7 has expired if `lastDataOffset` is
// null.
// biome-ignore format: a table
const ROWS: [name: string, log: Buffer[], lastDataOffset: number | null, expected: Partial<BatchDecision>][] = [
  ['an earlier batch of a producer may disappear', [data(10)], 21, {}],
  ['the last batch of a producer remains', [data(20)], 21, { keepsEmpty: true }],
  ['the last batch of a producer remains at offset 0', [data(0, 1)], 0, { keepsEmpty: true }],
  ['the last batch of an expired producer may disappear', [data(20)], null, {}],
  ['the last batch of a segment remains', [data(98)], null, { keepsEmpty: true }],
  ['the batch before it may disappear', [data(97)], null, {}],
  ['an aborted batch is discarded', [data(50)], 71, { discards: true }],
  ['an aborted batch remains empty if it is the last of its producer', [data(50)], 51, { discards: true, keepsEmpty: true }],
  ['a marker is retained while its transaction has batches', [data(20), withHorizon(commit())], 21, {}],
  ['a marker without batches is retained until it has a horizon', [commit()], 21, { isSpentMarker: true }],
  ['a marker without batches is retained before its horizon', [withHorizon(commit(2, NOW_MS + 1))], 21, { isSpentMarker: true }],
  ['a marker without batches is discarded at its horizon', [withHorizon(commit())], 21, { isSpentMarker: true, discards: true }],
  ['a marker remains if only it holds the producer epoch', [commit()], -1, { isSpentMarker: true, keepsEmpty: true }],
  ['a marker of an older epoch may disappear', [commit(1)], -1, { isSpentMarker: true }],
  ['a data batch does not stand in for that marker', [data(20)], -1, {}],
]

for (const [name, log, lastDataOffset, expected] of ROWS) {
  test(name, () => {
    const context = {
      transactions: new CleanedTransactions([{ producerId: 7, firstOffset: 50, lastOffset: 59, lastStableOffset: 60 }]),
      deletions: new TombstoneRemoval(
        { nowMs: NOW_MS, deleteRetentionMs: 1000, tombstonesDueMs: NOW_MS },
        emptyStats(),
      ),
      lastOfProducers: new Map(lastDataOffset === null ? [] : [[7, { lastDataOffset, epoch: 2 }]]),
      groupLastOffset: 99,
    }
    const decision = log.map((batch) => decideBatch(batch, context)).at(-1)!
    assert.deepEqual(decision, { discards: false, keepsEmpty: false, isSpentMarker: false, ...expected })
    assert.equal(context.deletions.endOffset, decision.discards && decision.isSpentMarker ? 31 : 0)
  })
}
