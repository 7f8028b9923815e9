import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  BatchBuilder,
  type BatchHeader,
  buildEmptyBatch,
  buildEndTransactionBatch,
  buildMirrorEndBatch,
  DELETE_HORIZON_FLAG,
  readBatchHeader,
  readRecords,
  sealCrc,
  writeBatchHeader,
} from '@ottla/protocol/records'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { batchesConflict, copyError, endsMirroring, gapBatches, type MirrorLog, startToFollow } from './copy-rules.ts'

const timestampMs = 1_700_000_000_000

/** By default, the offsets 40 to 42 of producer 7 in leader epoch 3. */
function batch(header: Partial<BatchHeader> = {}): Buffer {
  const bytes = testBatch({
    baseOffset: 40,
    count: 3,
    leaderEpoch: 3,
    producerId: 7,
    producerEpoch: 1,
    baseSequence: 0,
  })
  writeBatchHeader(bytes, 0, { ...readBatchHeader(bytes, 0), ...header })
  sealCrc(bytes, 0)
  return bytes
}

const MIRROR: MirrorLog = { appendError: null, leaderEpoch: 4, logEndOffset: 40, rules: { isMirror: true } }

const COPIES: [rule: string, log: Partial<MirrorLog>, header: Partial<BatchHeader>, error: string | null][] = [
  ['a batch at the log end is copied', {}, {}, null],
  ['a batch with one offset is copied', {}, { lastOffsetDelta: 0 }, null],
  ['a batch after a compacted range is copied', {}, { baseOffset: 50 }, null],
  ['a batch that overlaps the log is rejected', {}, { baseOffset: 39 }, 'CORRUPT_MESSAGE'],
  ['a batch that ends before its start is rejected', {}, { lastOffsetDelta: -1 }, 'CORRUPT_MESSAGE'],
  ['a batch waits until the leader epoch is above its own', {}, { leaderEpoch: 4 }, 'UNKNOWN_LEADER_EPOCH'],
  ['a promoted partition copies nothing', { rules: { isMirror: false } }, {}, 'NOT_LEADER_OR_FOLLOWER'],
  ['a failed log copies nothing', { appendError: 'KAFKA_STORAGE_ERROR' }, {}, 'KAFKA_STORAGE_ERROR'],
]

for (const [rule, log, header, error] of COPIES) {
  test(rule, () => assert.equal(copyError({ ...MIRROR, ...log }, batch(header)), error))
}

for (const [rule, sourceStartOffset, start] of [
  ['a mirror deletes nothing if the source starts earlier', 19, null],
  ['a mirror deletes nothing if the source starts at the same offset', 20, null],
  ['a mirror deletes what the source has deleted', 21, 21],
  ['a mirror deletes only committed records', 31, 30],
] as const) {
  test(rule, () => assert.equal(startToFollow({ logStartOffset: 20, highWatermark: 30 }, sourceStartOffset), start))
}

const EPOCHS = { producerEpoch: 2, coordinatorEpoch: 5 }
const abort = (producerId: number, baseOffset: number) =>
  buildEndTransactionBatch({ ...EPOCHS, commit: false, producerId, baseOffset, leaderEpoch: 3, timestampMs })

/** The gap starts at offset 40. `openSince` has the first offset of each producer's open transaction, or −1. */
const GAPS: [rule: string, last: number, openSince: number[], lastRecordEpoch: number, batches: Buffer[]][] = [
  ['an empty batch ends a gap', 49, [-1], 3, [buildEmptyBatch({ offset: 49, leaderEpoch: 3 })]],
  ['the gap of an empty log has epoch 0', 49, [], -1, [buildEmptyBatch({ offset: 49, leaderEpoch: 0 })]],
  ['open transactions are aborted at the end of a gap', 49, [0, -1, 30], 3, [abort(70, 48), abort(72, 49)]],
  ['a gap has at most one marker for each of its offsets', 41, [10, 20, 30], 3, [abort(70, 40), abort(71, 41)]],
]

for (const [rule, last, openSince, lastRecordEpoch, batches] of GAPS) {
  test(rule, () => {
    const producers = openSince.map((currentTxnFirstOffset, at) => ({
      ...EPOCHS,
      producerId: 70 + at,
      currentTxnFirstOffset,
    }))
    assert.deepEqual(gapBatches({ first: 40, last }, { producers, lastRecordEpoch, timestampMs }), batches)
  })
}

const TOPIC_ID = 'A'.repeat(22)
const END = buildMirrorEndBatch({ topicId: TOPIC_ID, timestampMs })

function withEndKey({ control }: { control: boolean }): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs, key: readRecords(END)[0]!.key, value: null })
  return builder.build({ control })
}

for (const [rule, last, hasEnded] of [
  ['the end record of this topic ends the mirroring', END, true],
  ['the end record of an earlier release ends the mirroring', withEndKey({ control: true }), true],
  [
    'a copied end record does not end the mirroring',
    buildMirrorEndBatch({ topicId: 'B'.repeat(22), timestampMs }),
    false,
  ],
  ['a transaction marker does not end the mirroring', abort(70, 40), false],
  ['a data record with the same key does not end the mirroring', withEndKey({ control: false }), false],
] as const) {
  test(rule, () => assert.equal(endsMirroring(last, TOPIC_ID), hasEnded))
}

const COMPACTED = { recordCount: 2 }

const COMPARISONS: [rule: string, other: Partial<BatchHeader>, conflicts: boolean][] = [
  ['equal batches match', {}, false],
  ['equal records match in different leader epochs', { leaderEpoch: 4 }, false],
  ['adjacent batches are no evidence', { baseOffset: 43 }, false],
  ['batches that share one offset conflict', { baseOffset: 42 }, true],
  ['batches with different starts conflict', { baseOffset: 41, lastOffsetDelta: 1, recordCount: 1 }, true],
  ['batches with different ends conflict', { ...COMPACTED, lastOffsetDelta: 3 }, true],
  ['complete batches with different contents conflict', { baseSequence: 9 }, true],
  ['a compacted batch matches its original', COMPACTED, false],
  ['a batch with a delete horizon matches its original', { attributes: DELETE_HORIZON_FLAG }, false],
  ['a compacted batch of another producer conflicts', { ...COMPACTED, producerId: 8 }, true],
  ['a compacted batch of another leader epoch conflicts', { ...COMPACTED, leaderEpoch: 4 }, true],
]

for (const [rule, other, conflicts] of COMPARISONS) {
  test(rule, () => {
    assert.deepEqual(
      [batchesConflict(batch(), batch(other)), batchesConflict(batch(other), batch())],
      [conflicts, conflicts],
    )
  })
}
