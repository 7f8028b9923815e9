/** Planted bugs in the journal and in log recovery. See bugs.ts. */
import type { PlantedBug } from './plant.ts'

const JOURNAL = 'storage/src/journal/journal.ts'
const LOG_WRITER = 'storage/src/log-writer.ts'
const MODEL = 'packages/storage/src/journal/model.test.ts'
const LOAD = 'packages/storage/src/journal/load.test.ts'

export const JOURNAL_BUGS: readonly PlantedBug[] = [
  {
    name: 'unreadable-journal-is-empty',
    focus: MODEL,
    what: 'An unreadable journal file is treated as empty, and removed',
    edits: [
      {
        file: 'storage/src/journal/journal-reading.ts',
        from: 'await file.read(buffer, position))',
        to: 'await file.read(buffer, position).catch(() => 0))',
      },
    ],
  },
  {
    name: 'journal-removed-before-flush',
    focus: MODEL,
    what: 'A checkpoint removes a journal file although a log that needs it is offline',
    edits: [{ file: JOURNAL, from: 'if (log?.isOffline === false) for', to: 'for' }],
  },
  {
    name: 'reused-journal-keeps-key',
    focus: MODEL,
    what: 'A reused journal file keeps its key, so the groups of its earlier use are still valid',
    edits: [
      { file: 'storage/src/journal/journal-files.ts', from: 'random.bytes(KEY_BYTES)', to: 'Buffer.alloc(KEY_BYTES)' },
    ],
  },
  {
    name: 'truncated-batch-replayed',
    focus: MODEL,
    what: 'A log keeps its incarnation id after a truncation, so a journal replay restores the truncated batches',
    edits: [{ file: LOG_WRITER, from: 'this.#options.disk.remove(incarnationFile)', to: '{}' }],
  },
  {
    name: 'full-journal-falls-back',
    focus: LOAD,
    what: 'When the journal is full, every log queues an fsync of its own file',
    edits: [
      { file: JOURNAL, from: ' || this.#mustWait()) return', to: ') return' },
      {
        file: JOURNAL,
        from: "buggify('journal.append-refused') ?",
        to: "buggify('journal.append-refused') || this.#mustWait() ?",
      },
    ],
  },
  {
    name: 'journal-round-waits-for-flush',
    focus: LOAD,
    what: 'A log does not write to the journal while its own flush is waiting in the fsync queue',
    edits: [
      {
        file: LOG_WRITER,
        from: 'this.journaling === null || this.#rounds.isOwnDue',
        to: 'this.journaling === null || this.#flushing !== null || this.#rounds.isOwnDue',
      },
    ],
  },
  {
    name: 'reader-switches-journal-off',
    focus: LOAD,
    what: 'A log uses the journal only if the tail can lend its memory, which stalled readers prevent',
    edits: [
      {
        file: 'storage/src/journaled-rounds.ts',
        from: '&& this.#incarnation !== null\n',
        to: `&& this.#incarnation !== null && this.#tail.startOffset < Infinity && ((lease) => (lease?.release(), lease !== null))(
          this.#tail.read({ offset: this.#tail.startOffset, maxOffset: Infinity, maxBytes: 1e9, minOneBatch: true }))\n`,
      },
    ],
  },
  {
    name: 'journal-stays-off',
    focus: LOAD,
    what: 'After one error, the journal accepts no batches until the next restart',
    edits: [{ file: JOURNAL, from: 'this.failures.add()', to: 'this.#retryMs = Infinity' }],
  },
  {
    name: 'deleted-log-retains-journal',
    focus: LOAD,
    what: 'A journal file is retained for an offline log until that log is reopened, which never happens if the log was deleted',
    edits: [
      {
        file: 'storage/src/journal/journal-recovery.ts',
        from: 'if (mayRetry && this.isRead',
        to: 'if (false && this.isRead',
      },
    ],
  },
  {
    name: 'busy-log-starves-checkpoint',
    focus: LOAD,
    what: 'A checkpoint waits for a log until the log has no fsync of its own in progress',
    edits: [{ file: LOG_WRITER, from: '?.isOwn && this.#flushedOffset < offset)', to: '?.isOwn)' }],
  },
  {
    name: 'segment-closed-before-flush',
    focus: LOAD,
    what: 'An idle segment is closed while its batches are durable only in the journal',
    edits: [{ file: 'storage/src/segment/open-segments.ts', from: ' && !segment.isInJournal', to: '' }],
  },
  {
    name: 'files-readable-by-all',
    focus: 'packages/base/src/disk/private-files.test.ts',
    what: 'Other users of the machine can read the journal',
    edits: [{ file: 'base/src/disk/node-disk.ts', from: 'const PRIVATE = 0o600', to: 'const PRIVATE = 0o644' }],
  },
]
