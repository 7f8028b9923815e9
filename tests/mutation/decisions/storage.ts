/** The decisions of a log. */
import type { DecidingFile } from '../deciding-files.ts'

const STORAGE = 'packages/storage/src'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: `${STORAGE}/retention.ts`,
    decides: ['deleted'],
    functions: ['decideRetention', 'datedByClosing'],
    equivalent: [
      ['oldestMs !== null → true', 'null is not greater than the current time.'],
      ['retentionTimeMs !== null → true', 'null is not greater than the current time.'],
      ['closedMs < retentionTimeMs → closedMs <= retentionTimeMs', 'Equal times give an equal segment.'],
      ['endOffset <= log.highWatermark → true', 'The result is only asserted.'],
    ],
  },
  {
    path: `${STORAGE}/log-changes.ts`,
    decides: ['deleted', 'truncated'],
    functions: ['canShrink', '#canDeleteOldest', 'truncateTo', 'truncateLog', 'restartLog'],
    equivalent: [
      ['\'remove\' → ""', 'Only the text of an error differs.'],
      ['\'remove\' → ""', 'Only the text of an error differs.'],
      ['\'replace\' → ""', 'Only the text of an error differs.'],
      ['\'truncate\' → ""', 'Only the text of an error differs.'],
      [
        'offset <= state.logStartOffset → offset < state.logStartOffset',
        'Setting the same start offset again changes nothing.',
      ],
    ],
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
    equivalent: [
      ['this.#saved !== this.#entries → true', 'It only saves comparing or copying equal entries.'],
      ['this.#saved === this.#entries → false', 'It only saves comparing or copying equal entries.'],
      ['entries.length === this.#entries.length → false', 'It only saves comparing or copying equal entries.'],
      [
        'first === 0 && entries[0]!.startOffset === logStartOffset → false',
        'It only saves comparing or copying equal entries.',
      ],
      ['first === 0 → first !== 0', 'It only saves comparing or copying equal entries.'],
      ['epoch < 0 → false', 'The latest epoch is at least −1, so the next two conditions reject a negative epoch.'],
      [
        'startOffset >= this.latestStartOffset → startOffset > this.latestStartOffset',
        'The entry is replaced by an equal one.',
      ],
      ['entry.epoch < epoch → true', 'No entry has a later epoch, and one with the same epoch begins later.'],
      [
        'entry.epoch < epoch → entry.epoch <= epoch',
        'No entry has a later epoch, and one with the same epoch begins later.',
      ],
      ['error instanceof CheckpointError → true', 'Parsing throws no other error.'],
      ['first === 0 → true', 'Start offsets increase, so only the first entry can be found then.'],
    ],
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
    equivalent: [['default: return unreachable(control) → default:', 'The types allow no other kind.']],
  },
  { path: `${STORAGE}/compaction/removed-tombstones.ts`, decides: ['deleted'], functions: ['removes'] },
  {
    path: `${STORAGE}/compaction/retained-batch.ts`,
    decides: ['deleted'],
    functions: ['retained'],
    equivalent: [
      ['false → true', 'The field is cleared before each batch.'],
      ['this.#runs.at(-1) === record.startAt → false', 'It only saves copying the same bytes.'],
      ['parts.length === 1 → false', 'It only saves copying the same bytes.'],
    ],
  },
  {
    path: `${STORAGE}/recovery/log-end.ts`,
    decides: ['truncated'],
    functions: ['isNextSegment', 'isNextBatch', 'isMisplaced'],
  },
  { path: `${STORAGE}/recovery/corrupt-headers.ts`, decides: ['truncated'], functions: ['add', 'finish'] },
  {
    path: `${STORAGE}/recovery/damaged-files.ts`,
    decides: ['deleted'],
    functions: ['keepEnd', 'keepSegment'],
    equivalent: [
      ['span.to - span.from → span.to + span.from', 'Only a field of a log line differs.'],
      ['position < to → position <= to', 'The additional read is empty, and ends the loop.'],
    ],
  },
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
  {
    path: `${STORAGE}/journal/journal-reading.ts`,
    decides: ['truncated'],
    functions: ['readGroups'],
    equivalent: [
      ['position < size → position <= size', 'The additional read is empty.'],
      ['groupBytes > ahead.length → groupBytes >= ahead.length', 'The same bytes are read again.'],
    ],
  },
  {
    path: `${STORAGE}/journal/journal.ts`,
    decides: ['acknowledged', 'deleted'],
    functions: ['#commit', '#runCheckpoint'],
  },
  { path: `${STORAGE}/journal/journal-recovery.ts`, decides: ['deleted'], functions: ['restore', '#replayFiles'] },
  {
    path: `${STORAGE}/journal/restore-named-log.ts`,
    decides: ['truncated'],
    functions: ['restoreSegment', 'fittingBytes'],
  },
]
