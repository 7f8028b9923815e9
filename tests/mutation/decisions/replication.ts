/** The decisions of a partition's replicas: its leader, its followers, its readers and its directories. */
import type { DecidingFile } from '../deciding-files.ts'

const PARTITION = 'packages/broker/src/partition'
const HANDLERS = 'packages/broker/src/handlers'

export const DECIDING_FILES: readonly DecidingFile[] = [
  { path: `${PARTITION}/leader/high-watermark.ts`, decides: ['acknowledged'], functions: ['advance', 'truncated'] },
  {
    path: `${PARTITION}/leader/leader-epoch-state.ts`,
    decides: ['acknowledged', 'elected', 'fenced', 'deleted'],
    functions: [
      'highWatermark',
      'countedEnd',
      'isUnderMinIsr',
      'observeFetch',
      'mayJoin',
      'proposeWithoutLagging',
      'followersConfirmSince',
      'lowWatermark',
    ],
  },
  {
    path: `${PARTITION}/leader/acknowledgements.ts`,
    decides: ['acknowledged'],
    functions: ['appended', 'duplicate', 'passed'],
  },
  { path: `${PARTITION}/leader/isr-changes.ts`, decides: ['elected'], functions: ['propose'] },
  {
    path: `${PARTITION}/leader/leader-appends.ts`,
    decides: ['acknowledged', 'fenced'],
    functions: ['append', 'appendMarker', 'forgottenTransaction', 'markerError'],
  },
  {
    path: `${PARTITION}/leader/transaction-guards.ts`,
    decides: ['fenced'],
    functions: ['check', 'take', 'begun', 'ended'],
  },
  { path: `${PARTITION}/leader/completeness.ts`, decides: ['truncated'], functions: ['update'] },
  { path: `${PARTITION}/leader/leadership-confirmations.ts`, decides: ['fenced'], functions: ['check', 'failAll'] },
  { path: `${PARTITION}/follower/lost-records.ts`, decides: ['truncated'], functions: ['lossOf', 'saveLostRecords'] },
  {
    path: `${PARTITION}/storage/disk-reserve.ts`,
    decides: ['acknowledged'],
    functions: ['admitProduced', 'admitReplicated', 'admitMoved', 'measure'],
  },
  {
    path: `${PARTITION}/storage/leading-epochs.ts`,
    decides: ['fenced'],
    functions: ['mustWait', 'failedEpochOf', 'copiedEpochOf'],
  },
  { path: `${PARTITION}/storage/missing-directories.ts`, decides: ['truncated'], functions: ['mayHave'] },
  { path: `${PARTITION}/storage/removed-tombstones.ts`, decides: ['truncated'], functions: ['areMissedBy'] },
  {
    path: `${PARTITION}/leader/leader-role.ts`,
    decides: ['acknowledged', 'elected', 'truncated', 'fenced'],
    functions: ['observeFollower', 'dropLaggingFollowers', 'needsReset', 'wasLeaderAt', 'isTrusted'],
  },
  {
    path: `${PARTITION}/follower/follower-role.ts`,
    decides: ['truncated', 'deleted', 'acknowledged'],
    functions: ['truncateToShared', 'resetTo', 'appendFetched', 'fetchPosition'],
  },
  {
    path: `${PARTITION}/storage/partition-directories.ts`,
    decides: ['deleted'],
    functions: ['scan', 'place', 'renameStrays', 'takeFutures', 'find', 'remove'],
  },
  { path: `${PARTITION}/storage/deleted-directories.ts`, decides: ['deleted'], functions: ['remove', 'vacate'] },
  {
    path: `${PARTITION}/partition.ts`,
    decides: ['fenced', 'acknowledged'],
    functions: ['checkLeaderEpoch', 'isLeader', 'appendError', 'checkSpace', 'update'],
  },
  { path: `${PARTITION}/partition-reads.ts`, decides: ['authorized'], functions: ['readableEnd', 'read', 'batchAt'] },
  {
    path: `${PARTITION}/log-start.ts`,
    decides: ['deleted'],
    functions: ['deletionTarget', 'rulesChanged', 'removeOldestSegment'],
  },
  {
    path: `${HANDLERS}/fetch/partition-read.ts`,
    decides: ['authorized', 'fenced', 'truncated', 'acknowledged'],
    functions: ['find', 'check', 'resultWithoutRead', 'divergence', 'isOutOfRange', 'confirmSynced', 'isIdle'],
  },
  {
    path: `${HANDLERS}/fetch-session/session-partitions.ts`,
    decides: ['fenced', 'authorized'],
    functions: ['isSameRequest', 'isSameReader', 'caughtUpMs', 'sentAfterMs'],
  },
]
