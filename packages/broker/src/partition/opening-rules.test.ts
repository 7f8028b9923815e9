import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import {
  type FailedReplica,
  isLogLost,
  type LocalReplica,
  lacksAllSegments,
  mayReplaceLost,
  missingRecordsOf,
  recoveryOffsetsOf,
  requiredOffsetOf,
  stoppedEpochOf,
} from './opening-rules.ts'

/** The replica on broker 1. By default it is out of sync, and the controller has recorded its loss. */
function replicaOf(fields: Partial<PartitionImage> = {}, isReported = true): LocalReplica {
  const image = { index: 0, replicas: [1, 2, 3], leader: 2, isr: [2, 3], leaderEpoch: 4, partitionEpoch: 9, ...fields }
  return { image, brokerId: 1, isReported }
}

const REPORTED = replicaOf()
const UNREPORTED = replicaOf({}, false)
const IN_SYNC = replicaOf({ isr: [1, 2] })
const SOLE = replicaOf({ replicas: [1], leader: 1, isr: [1] }, false)
const SOLE_CANDIDATE = replicaOf({ leader: -1, isr: [], elr: [1] })

function failedOf(failedTruncation: number | null, highWatermark = 60): FailedReplica {
  const log = { logStartOffset: 20, flushedOffset: 50, syncedOffset: 80, changes: { failedTruncation } }
  return { highWatermark, log }
}

const [ONLINE, FAILED] = [{ isOffline: false }, { isOffline: true }]

for (const [name, partition, lacks, expected] of [
  ['a log that could not be opened is lost if it lacks records', undefined, 'records', true],
  ['a log that could not be opened is lost if it lacks its directory', undefined, 'directory', true],
  ['a log that could not be opened for another reason is not lost', undefined, 'nothing', false],
  ['a failed log is lost if its recovery lacks records', FAILED, 'records', true],
  ['a failed log is lost if it lacks its newest segment', FAILED, 'segment', true],
  ['a log that failed for another reason is not lost', FAILED, 'nothing', false],
  ['a log is not lost before it has gone offline', ONLINE, 'segment', false],
] as const) {
  test(name, () => {
    const signs = {
      hasLostRecords: lacks === 'records',
      lacksSegment: () => lacks === 'segment',
      lacksDirectory: () => lacks === 'directory',
    }
    assert.equal(isLogLost(partition, signs), expected)
  })
}

for (const [name, replica, wasOpen, mayLoseRecords, expected] of [
  ['is replaced once the controller has recorded the loss', REPORTED, true, false, true],
  ['waits until the controller has recorded the loss', UNREPORTED, true, true, false],
  ['waits for the controller after a restart too', UNREPORTED, false, true, false],
  ['waits while the replica is in the ISR', IN_SYNC, true, true, false],
  ['of a sole replica waits for an operator while the broker runs', SOLE, true, true, false],
  ['of a sole replica waits for an operator after a restart too', SOLE, false, false, false],
  ['of a sole replica is replaced after a restart if its topic may lose records', SOLE, false, true, true],
] as const) {
  test(`a lost log ${name}`, () => assert.equal(mayReplaceLost(replica, { wasOpen, mayLoseRecords }), expected))
}

for (const [name, segments, recoveryPoint, expected] of [
  ['without segments has lost its durable records', [], 11, true],
  ['without durable records needs no segment', [], 10, false],
  ['with a segment is left to recovery', [10], 11, false],
] as const) {
  test(`a log ${name}`, () => assert.equal(lacksAllSegments(segments, { logStartOffset: 10, recoveryPoint }), expected))
}

const CHECKPOINTED = { recoveryPoint: 30, logStartOffset: 10 }
const NO_CHECKPOINTS = { recoveryPoint: undefined, logStartOffset: undefined }

for (const [name, failed, checkpointed, recoveryPoint, logStartOffset] of [
  ['the checkpoints at startup', undefined, CHECKPOINTED, 30, 10],
  ['offset 0 without checkpoints', undefined, NO_CHECKPOINTS, 0, 0],
  [
    'the flushed offset of a failed log, since later records may be only in the journal',
    failedOf(null),
    CHECKPOINTED,
    50,
    20,
  ],
  ['the checkpoints after a failed truncation', failedOf(40), CHECKPOINTED, 30, 10],
  ['offset 0 after a failed truncation of the whole log', failedOf(0), NO_CHECKPOINTS, 0, 0],
] as const) {
  test(`recovery begins at ${name}`, () => {
    assert.deepEqual(recoveryOffsetsOf(failed, checkpointed), { recoveryPoint, logStartOffset })
  })
}

for (const [name, failed, beforeMove, expected] of [
  ['nothing at startup', undefined, undefined, 0],
  ['every record after a move', undefined, { logEndOffset: 95 }, 95],
  ['every fsynced record after a failure, even if it is uncommitted', failedOf(null), undefined, 80],
  ['no committed record that it had not fsynced', failedOf(null, 90), undefined, 80],
  ['only committed records after a failed truncation', failedOf(70), undefined, 60],
  ['no record above the target of a failed truncation', failedOf(40), undefined, 40],
  ['nothing after a failed truncation of the whole log', failedOf(0), undefined, 0],
  ['only fsynced records after a failed truncation', failedOf(85, 90), undefined, 80],
] as const) {
  test(`a reopened log must have ${name}`, () => assert.equal(requiredOffsetOf(failed, beforeMove), expected))
}

const WHOLE = {
  logStartOffset: 20,
  logEndOffset: 80,
  checkpointedEnd: 80,
  requiredOffset: 80,
  hasJournalGap: () => false,
}
const SHORT = { checkpointedEnd: 81 }
const JOURNAL_GAP = { hasJournalGap: () => true }
const missing = (durableEnd: number | null, areSomeLeft = true) => ({ durableEnd, areSomeLeft })

for (const [name, replica, log, expected] of [
  ['goes online if it ends at its durable offset', IN_SYNC, {}, null],
  ['goes online if it ends above its durable offset', IN_SYNC, { logEndOffset: 81 }, null],
  ['stays offline if it ends below its checkpoints', IN_SYNC, SHORT, missing(81)],
  ['stays offline if it ends below the log that it replaces', IN_SYNC, { requiredOffset: 82 }, missing(82)],
  ['stays offline if only the journal shows a loss', IN_SYNC, JOURNAL_GAP, missing(null)],
  ['stays offline with one record left', IN_SYNC, { logEndOffset: 21 }, missing(80)],
  ['stays offline with no record left', IN_SYNC, { logEndOffset: 20 }, missing(80, false)],
  ['stays offline after a loss if it is the only candidate', SOLE_CANDIDATE, SHORT, missing(81)],
  ['stays offline until the controller has recorded its loss', UNREPORTED, SHORT, missing(81)],
  ['goes online once the controller has recorded its loss', REPORTED, SHORT, null],
  ['goes online once the controller has recorded a loss that the journal shows', REPORTED, JOURNAL_GAP, null],
  ['goes online after a loss if it is the only replica', SOLE, SHORT, null],
] as const) {
  test(`a recovered log ${name}`, () => assert.deepEqual(missingRecordsOf(replica, { ...WHOLE, ...log }), expected))
}

for (const [name, { image }, isStarted, stoppedIn, expected] of [
  ['a log that is opened at startup must not lead in the current epoch', IN_SYNC, false, undefined, 4],
  ['a sole replica may lead in any epoch at startup', SOLE, false, undefined, -1],
  ['a log that is created later may lead in any epoch', IN_SYNC, true, undefined, -1],
  ['a log that is opened late must not lead in the epoch in which it was closed', IN_SYNC, true, 3, 3],
  ['a log that was closed in the first epoch must not lead in it', IN_SYNC, true, 0, 0],
] as const) {
  test(name, () => assert.equal(stoppedEpochOf(image, { isStarted, stoppedIn }), expected))
}
