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
    equivalent: [
      [
        'first.baseOffset < copiedEnd → first.baseOffset <= copiedEnd',
        'A segment that starts at the offset is replaced by an equal one.',
      ],
      [
        'offset <= baseOffset → false',
        'At the base offset, the formula also yields all bytes, and no offset is lower.',
      ],
      [
        'offset <= baseOffset → offset < baseOffset',
        'At the base offset, the formula also yields all bytes, and no offset is lower.',
      ],
    ],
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
    equivalent: [
      [
        'leaderEpoch > manifest.leaderEpoch → leaderEpoch >= manifest.leaderEpoch',
        'The two epochs differ in this branch.',
      ],
    ],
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
    equivalent: [
      ['candidates.length === 0 → false', 'Without candidates, the general case also keeps the list and adds nothing.'],
      [
        'one.segment.startOffset >= best.segment.endOffset → false',
        'This only ends the search early: a segment that starts at or after the end cuts nothing.',
      ],
      [
        'one.segment.startOffset >= best.segment.endOffset → one.segment.startOffset > best.segment.endOffset',
        'This only ends the search early: a segment that starts at or after the end cuts nothing.',
      ],
    ],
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
    equivalent: [
      [
        'manifest === null || version === null → manifest === null && version === null',
        'A folder without corruption has a manifest exactly if it has a version.',
      ],
      ['manifest === null → false', 'A folder without corruption has a manifest exactly if it has a version.'],
      ['version === null → false', 'A folder without corruption has a manifest exactly if it has a version.'],
    ],
  },
]
