/** The decisions about objects in the bucket. */
import type { DecidingFile } from '../deciding-files.ts'

const TIERING = 'packages/broker/src/partition/remote'
const FORMATS = 'packages/storage/src/remote'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: `${TIERING}/bucket-ownership.ts`,
    decides: ['fenced'],
    functions: ['assertOwner', 'refreshIfDue', '#readAndWrite', '#standingFor'],
  },
  { path: `${TIERING}/takeover.ts`, decides: ['fenced', 'truncated'], functions: ['planTakeover', 'disputedRange'] },
  { path: `${TIERING}/takeover-facts.ts`, decides: ['truncated'], functions: ['isDisputeEmpty', 'unlistedNames'] },
  { path: `${TIERING}/log-restart.ts`, decides: ['truncated'], functions: ['restartLog', 'saveTail', 'notSaved'] },
  {
    path: `${TIERING}/remote-retention.ts`,
    decides: ['deleted'],
    functions: ['applyRetention', 'rulesOf', 'allSegments'],
  },
  { path: `${TIERING}/orphan-fate.ts`, decides: ['deleted'], functions: ['orphanFate', 'rejectedSegments'] },
  {
    path: `${TIERING}/object-cleaner.ts`,
    decides: ['deleted'],
    functions: ['deleteBelow', '#freeSpace', '#scanOrphans', '#unlisted'],
  },
  {
    path: `${TIERING}/deleted-topics.ts`,
    decides: ['deleted'],
    functions: ['publish', 'sweep', '#isRetained', '#isDue', '#deleteAll'],
  },
  {
    path: `${TIERING}/remote-log.ts`,
    decides: ['fenced', 'deleted'],
    functions: ['#takeOver', '#agree', '#startOffsetOf', 'update', '#write', 'leads', 'copiedEndOffset'],
  },
  {
    path: `${TIERING}/tiers.ts`,
    decides: ['deleted'],
    functions: ['startOffset', 'isStartUnknown', 'advanceStart', 'restarted'],
  },
  {
    path: 'packages/broker/src/partition/diskless/object-sweep.ts',
    decides: ['deleted'],
    functions: ['run', '#findCandidates', '#dropDone', '#sweepAll', '#sweep'],
  },
  { path: `${FORMATS}/owner-object.ts`, decides: ['fenced'], functions: ['readOwner', 'writeOwner'] },
  {
    path: `${FORMATS}/manifest-successor.ts`,
    decides: ['deleted', 'fenced'],
    functions: ['isSuccessor', 'withUploadedSegment', 'outdatedFrom', 'unfinishedUploads'],
  },
  {
    path: `${FORMATS}/remote-segments.ts`,
    decides: ['deleted', 'truncated'],
    functions: ['sharedEndOffset', 'coveredEndOffset', 'segmentsBelow', 'segmentsFrom'],
  },
  { path: 'packages/storage/src/diskless/deleted-objects.ts', decides: ['deleted'], functions: ['add', 'emptied'] },
  {
    path: 'packages/storage/src/diskless/object-listing.ts',
    decides: ['deleted'],
    functions: ['writersOf', 'keysBelow'],
  },
  {
    path: 'packages/bucket/src/uploaded-history.ts',
    decides: ['truncated'],
    functions: ['uploadedHistory', 'startOffsetOf'],
  },
  {
    path: 'packages/bucket/src/recovery.ts',
    decides: ['truncated'],
    functions: ['recoverPartition', 'continuingNames'],
  },
  {
    path: 'packages/bucket/src/rebuild.ts',
    decides: ['truncated', 'fenced'],
    functions: ['needsRebuild', 'discardFrom', 'rebuildManifest'],
  },
]
