/** The decisions of a log, and of the broker's retention and compaction. */
import type { DecidingFile } from '../deciding-files.ts'

const STORAGE = 'packages/storage/src'
const MAINTENANCE = 'packages/broker/src/partition/maintenance'

export const DECIDING_FILES: readonly DecidingFile[] = [
  { path: `${STORAGE}/retention.ts`, decides: ['deleted'], functions: ['decideRetention', 'datedByClosing'] },
  {
    path: `${STORAGE}/log-changes.ts`,
    decides: ['deleted', 'truncated'],
    functions: ['canShrink', '#canDeleteOldest', 'truncateTo', 'truncateLog', 'restartLog'],
    tests: ['log-changes.test.ts', 'log-restart.test.ts', 'log.test.ts'],
  },
  {
    path: `${STORAGE}/log-writer.ts`,
    decides: ['acknowledged'],
    functions: ['whenWritten', 'whenSynced', 'releasedOffset', 'isFlushed', '#syncFiles', '#endRound'],
    tests: ['log-writer.test.ts', 'journaled-rounds.test.ts', 'log.test.ts'],
  },
  {
    path: `${STORAGE}/files/leader-epochs.ts`,
    decides: ['truncated'],
    functions: ['endOffsetFor', 'assign', 'truncateFromEnd', 'truncateFromStart', 'isSavedBelow'],
  },
  {
    path: `${STORAGE}/producers/producer-state.ts`,
    decides: ['fenced', 'acknowledged', 'deleted'],
    functions: ['check', 'applied', 'lastStableOffset', 'removeExpired'],
  },
  { path: `${STORAGE}/compaction/batch-decision.ts`, decides: ['deleted'], functions: ['decideBatch'] },
  {
    path: `${STORAGE}/compaction/cleaned-transactions.ts`,
    decides: ['deleted'],
    functions: ['onBatchRead', 'onControlBatchRead'],
  },
  { path: `${STORAGE}/compaction/removed-tombstones.ts`, decides: ['deleted'], functions: ['removes'] },
  { path: `${STORAGE}/compaction/retained-batch.ts`, decides: ['deleted'], functions: ['retained'] },
  {
    path: `${STORAGE}/recovery/log-end.ts`,
    decides: ['truncated'],
    functions: ['isNextSegment', 'isNextBatch', 'isMisplaced'],
  },
  { path: `${STORAGE}/recovery/corrupt-headers.ts`, decides: ['truncated'], functions: ['add', 'finish'] },
  { path: `${STORAGE}/recovery/damaged-files.ts`, decides: ['deleted'], functions: ['keepEnd', 'keepSegment'] },
  {
    path: `${STORAGE}/recovery/interrupted-operations.ts`,
    decides: ['deleted'],
    functions: ['finishInterruptedOperations'],
  },
  {
    path: `${STORAGE}/recovery/missing-segments.ts`,
    decides: ['truncated'],
    functions: ['lostSegmentIn', 'findMissing'],
  },
  {
    path: `${STORAGE}/recovery/recovery.ts`,
    decides: ['deleted', 'truncated'],
    functions: ['run', '#isFirstSegmentObsolete', '#scanFrom', '#scan'],
    tests: ['recovery.test.ts', 'damage.test.ts', 'corrupt-headers.test.ts'],
  },
  {
    path: `${STORAGE}/journal/journal-files.ts`,
    decides: ['deleted'],
    functions: ['removeUnneeded', 'directoriesOfLog'],
  },
  { path: `${STORAGE}/journal/journal-reading.ts`, decides: ['truncated'], functions: ['readGroups'] },
  { path: `${STORAGE}/journal/journal-recovery.ts`, decides: ['deleted'], functions: ['restore', '#replayFiles'] },
  {
    path: `${STORAGE}/journal/restore-named-log.ts`,
    decides: ['truncated'],
    functions: ['restoreSegment', 'fittingBytes'],
  },
  { path: `${MAINTENANCE}/deletion-gate.ts`, decides: ['deleted'], functions: ['permits'] },
  { path: `${MAINTENANCE}/local-retention-rules.ts`, decides: ['deleted'], functions: ['localRetentionRules'] },
  { path: `${MAINTENANCE}/tombstone-retention.ts`, decides: ['deleted'], functions: ['tombstonesDueMs'] },
  { path: `${MAINTENANCE}/lost-files.ts`, decides: ['truncated'], functions: ['lostFileOf', 'mayStartEmpty'] },
  {
    path: `${MAINTENANCE}/log-retention.ts`,
    decides: ['deleted'],
    functions: ['#decide', '#remove', '#copiedEnd', 'isMovable'],
  },
  { path: `${MAINTENANCE}/log-cleaner.ts`, decides: ['deleted'], functions: ['#dirtiest', '#clean', '#noteRemoved'] },
]
