/** Tests the order of a log writer's fsyncs and notifications. log-writer.test.ts tests the writer within a log. */
import assert from 'node:assert/strict'
import { basename } from 'node:path'
import { test } from 'node:test'
import type { DiskError, MemoryDisk } from '@ottla/base/disk'
import { fileNamesIn } from './files/file-names.ts'
import { incarnationPath, incarnationsIn } from './files/incarnation-file.ts'
import { LeaderEpochs } from './files/leader-epochs.ts'
import { PARTITION_METADATA_NAME as OWNER } from './files/partition-metadata.ts'
import { GroupBuffer } from './journal/journal-format.ts'
import { JournaledRounds } from './journaled-rounds.ts'
import { LogState } from './log-state.ts'
import { LogWriter, UNWRITTEN_BYTES_MAX } from './log-writer.ts'
import { LogFiles } from './segment/log-files.ts'
import { Segment } from './segment/segment.ts'
import { indexedBatch } from './segment/segment-indexes.ts'
import { DEFAULT_LOG_SETTINGS, type LogSettings } from './settings.ts'
import { Tail } from './tail/tail.ts'
import { JournalFixture } from './testing/journal-fixture.ts'
import { DIRECTORY, NOW_MS, testBatch } from './testing/log-fixture.ts'

const SYNC_MS = 10
type Fault = Parameters<MemoryDisk['failNext']>[0]

/**
 * A writer whose log is empty at offset 10. Its trace has the name of each file whose fsync begins (`.` is the directory), each notification
 * of the observer, the end of each `wait`, and what the test notes.
 */
class Bench {
  readonly trace: unknown[] = []
  readonly state = new LogState({ logStartOffset: 10, logEndOffset: 10, isRecovered: false })
  readonly fixture: JournalFixture
  readonly writer: LogWriter
  readonly epochs: LeaderEpochs
  readonly tail: Tail
  readonly segments: Segment[] = []
  readonly #logFiles: LogFiles

  constructor(fixture: JournalFixture, settings: Partial<LogSettings>) {
    const ports = { ...fixture.shared, directory: DIRECTORY }
    fixture.disk.makeDirectory(DIRECTORY)
    fixture.disk.replaceFile(`${DIRECTORY}/${OWNER}`, Buffer.alloc(1))
    fixture.syncMs = (path) => {
      const name = path === DIRECTORY ? '.' : basename(path)
      this.note(name.replace(/^0+/, '').replace(/.*(journal|epoch).*/, '$1'))
      return SYNC_MS
    }
    this.fixture = fixture
    this.#logFiles = new LogFiles(ports)
    this.tail = new Tail(ports.tail)
    this.epochs = LeaderEpochs.of(ports.syncs, DIRECTORY, { entries: [], isDirty: false })
    this.writer = new LogWriter({
      ...ports,
      state: this.state,
      leaderEpochs: this.epochs,
      settings: { ...DEFAULT_LOG_SETTINGS, ...settings },
    })
    this.state.observer = {
      written: () => this.note('written'),
      synced: (offset) => this.note(`synced:${offset}`),
      failed: ({ message, cause }) => this.note(`failed:${message.split(' ')[1]}:${(cause as DiskError).code}`),
      lowerCheckpoints: async () => {},
    }
    this.roll()
  }

  note(...values: unknown[]): void {
    this.trace.push(...values)
  }

  /** Notes the name when the promise resolves, or the name with `!` when it rejects. */
  watch(name: string, promise: Promise<void>): void {
    promise.then(
      () => this.note(name),
      () => this.note(`${name}!`),
    )
  }

  async wait(ms: number): Promise<void> {
    await this.fixture.time.run(ms)
    this.note(`+${ms}`)
  }

  roll(): void {
    this.segments.push(Segment.create(this.#logFiles, { baseOffset: this.state.logEndOffset, nowMs: NOW_MS }))
  }

  /** Appends a batch of one record, as a log does. */
  append(batch = testBatch({ baseOffset: this.state.logEndOffset })): void {
    const [segment, chunk] = [this.segments.at(-1)!, this.tail.chunkFor(batch.length)]
    const [from, baseOffset] = [chunk.usedBytes, this.state.logEndOffset]
    batch.copy(chunk.buffer, from)
    this.state.extendTo(baseOffset + 1)
    segment.add({ ...indexedBatch(batch, 0), lastOffset: baseOffset }, 4096)
    chunk.publish(baseOffset, batch.length)
    this.writer.appended(segment, chunk, from)
    this.writer.verify()
  }

  /** Appends a batch, and requests a round. */
  send(): void {
    this.append()
    this.writer.startSync()
  }

  /** Adds the file `extra` to the next round. */
  addFile(): void {
    const file = this.#logFiles.open(`${DIRECTORY}/extra`, { create: true })
    this.writer.syncWithNextRound(file, () => file.close())
  }

  fail(): void {
    this.writer.fail('use', { code: 'EIO' })
  }

  failNext(operation: Fault['operation'], code: string): void {
    this.fixture.disk.failNext({ operation, code })
  }

  get incarnations(): string[] {
    return incarnationsIn(fileNamesIn(this.fixture.disk, DIRECTORY)).map((id) => incarnationPath(DIRECTORY, id))
  }
}

/** `offsets` has the flushed, the synced and the written offset at the end. */
type Row = [name: string, act: (bench: Bench, writer: LogWriter) => unknown, trace: string, offsets: string]

/** With `journaled`, the log has a journal, and that many batches are durable: the first in the segment, the second in the journal. */
function table({ journaled, ...settings }: Partial<LogSettings> & { journaled?: number }, rows: Row[]): void {
  for (const [name, act, trace, offsets] of rows) {
    test(name, async () => {
      const fixture = new JournalFixture()
      await fixture.start()
      const bench = new Bench(fixture, settings)
      const { writer, tail, segments } = bench
      if (journaled !== undefined) {
        const { journal, shared } = fixture
        writer.journaling = new JournaledRounds({
          journal,
          disk: shared.disk,
          directory: DIRECTORY,
          tail,
          segment: segments[0]!,
        })
        for (let count = 0; count < journaled; count++) {
          bench.send()
          await fixture.time.run(5 * SYNC_MS)
        }
        bench.trace.length = 0
      }
      await act(bench, writer)
      await fixture.time.run(20 * SYNC_MS)
      writer.verify()
      assert.deepEqual(
        [bench.trace.join(' '), `${writer.flushedOffset} ${writer.syncedOffset} ${writer.writtenOffset}`],
        [trace, offsets],
      )
      if (!writer.isOffline) assert.ok(segments.every(({ bytes, writtenBytes }) => bytes === writtenBytes))
      await fixture.time.until(Promise.all([writer.close(), fixture.journal.close()]), { withinMs: 20 * SYNC_MS })
      for (const segment of segments) segment.close()
      assert.equal(fixture.shared.disk.openFiles, 0)
    })
  }
}

const caching = (writeCaching: boolean) => ({ ...DEFAULT_LOG_SETTINGS, writeCaching })
const marking = (bench: Bench) => ({ begin: () => () => bench.note('mark') })

// biome-ignore format: a table
table({}, [
  ['a write is not fsynced, and not reported unless requested', (b) => b.append(), '', '10 10 11'],
  ['a write is reported once', async (b, w) => { b.append(); w.reportWrite(); await b.wait(1); b.append() }, 'written +1', '10 10 12'],
  ['a report needs no write', (_, w) => w.reportWrite(), 'written', '10 10 10'],
  ['a log works without an observer', (b, w) => { b.state.observer = null; b.send(); w.reportWrite() }, '10.log', '11 11 11'],
  ['a failed write is not reported as written', (b, w) => { b.failNext('write', 'EIO'); b.send(); w.reportWrite() }, 'failed:write:EIO', '10 10 10'],
  ['a full disk is distinguished from other failures', async (b, w) => { b.note(w.isFull); b.failNext('write', 'ENOSPC'); b.append(); await b.wait(1); b.note(w.isFull) }, 'false failed:write:ENOSPC +1 true', '10 10 10'],
  ['a failed log writes nothing, and fails only once', (b) => { b.send(); b.fail(); b.fail() }, 'failed:use:EIO', '10 10 10'],
  ['a failed log rejects a flush, and nobody has to handle a rejection', (b, w) => { b.fail(); void w.whenSynced(); b.watch('flushed', w.whenFlushed()) }, 'failed:use:EIO flushed!', '10 10 10'],
  ['the batches of two segments are written and fsynced together', (b) => { b.append(); b.roll(); b.send() }, '10.log 11.log synced:12', '12 12 12'],
  ['a deleted segment is not fsynced', (b, w) => { b.append(); w.writeNow(); b.roll(); b.segments[0]!.retire(); b.send() }, '11.log synced:12', '12 12 12'],
  ['a durable log needs no round', (b, w) => { w.startSync(); b.watch('synced', w.whenSynced()); b.watch('flushed', w.whenFlushed()); b.watch('left', w.leaveJournal()) }, 'synced flushed left', '10 10 10'],
  ['an epoch without batches needs no round', (b, w) => { b.epochs.assign(3, 10); w.startSync() }, '', '10 10 10'],
  ['a changed name needs a round', (_, w) => { w.unsynced.namesChanged(); w.startSync() }, '. synced:10', '10 10 10'],
  ['an added file needs a round', (b, w) => { b.addFile(); w.startSync() }, 'extra synced:10', '10 10 10'],
  ['an added file is closed even without a round', (b) => b.addFile(), '', '10 10 10'],
  ['a caller waits for names whose fsync is in flight', async (b, w) => { w.unsynced.namesChanged(); w.startSync(); await b.wait(1); b.watch('durable', w.whenSynced()) }, '. +1 synced:10 synced:10 durable', '10 10 10'],
  ['a new owner file is fsynced once, with its name', async (b, w) => { w.unsynced.ownerChanged(); b.send(); await b.wait(20); b.send() }, `10.log ${OWNER} . synced:11 +20 10.log synced:12`, '12 12 12'],
  ['a log may have no owner file', (b, w) => { b.fixture.disk.remove(`${DIRECTORY}/${OWNER}`); w.unsynced.ownerChanged(); b.send() }, '10.log . synced:11', '11 11 11'],
  ['a new epoch is saved before its batch is durable', (b) => { b.epochs.assign(3, 10); b.send() }, 'epoch 10.log . synced:11', '11 11 11'],
  ['a full disk postpones an epoch', (b, w) => { b.epochs.assign(3, 10); b.send(); w.writeNow(); b.failNext('write', 'ENOSPC') }, '10.log synced:11', '11 11 11'],
  ['another error while an epoch is saved fails the log', (b, w) => { b.epochs.assign(3, 10); b.send(); w.writeNow(); b.failNext('write', 'EIO') }, '10.log failed:sync:EIO', '10 10 11'],
  ['a required epoch cannot be postponed', (b, w) => { b.epochs.assign(3, 10); w.unsynced.requireLeaderEpochs(); w.startSync(); b.failNext('write', 'ENOSPC') }, 'failed:sync:ENOSPC', '10 10 10'],
  ['epochs are required for one round only', async (b, w) => { w.unsynced.requireLeaderEpochs(); w.startSync(); await b.wait(20); b.epochs.assign(3, 10); b.send(); w.writeNow(); b.failNext('write', 'ENOSPC') }, '. synced:10 +20 10.log synced:11', '11 11 11'],
  ['a recovery checkpoint and callbacks follow the fsync', async (b, w) => { w.marking = marking(b); for (const name of 'ab') w.afterNextRound(() => b.note(name)); b.send(); await b.wait(9) }, '10.log +9 mark a b synced:11', '11 11 11'],
  ['a log that fails during an fsync writes no recovery checkpoint', async (b, w) => { w.marking = marking(b); b.send(); await b.wait(1); b.fail() }, '10.log +1 failed:use:EIO', '10 10 11'],
  ['a recovery checkpoint that cannot begin fails the log', (b, w) => { w.marking = { begin: () => { b.fixture.disk.readFile('/missing'); return null } }; b.send() }, 'failed:write:ENOENT', '10 10 11'],
  ['the writer is idle only after its round', async (b, w) => { b.send(); await b.wait(1); b.watch('idle', w.idle()); await b.wait(8) }, '10.log +1 +8 synced:11 idle', '11 11 11'],
  ['the writer is closed only after its round', async (b, w) => { b.send(); await b.wait(1); b.watch('closed', w.close()); await b.wait(8) }, '10.log +1 +8 closed', '10 10 11'],
  ['after a truncation all offsets are at the new end', (b, w) => { b.state.enter('truncating'); b.state.truncated({ logStartOffset: 4, logEndOffset: 4 }); w.truncated() }, '', '4 4 4'],
  ['settings without write caching start no round', (b, w) => { b.append(); w.configure(caching(false)) }, '', '10 10 11'],
])

// biome-ignore format: a table
table({ writeCaching: true }, [
  ['settings that retain write caching start no round', (b, w) => { b.append(); w.configure(caching(true)) }, '', '10 10 11'],
  ['the end of write caching starts no round if all batches are durable', (_, w) => { w.unsynced.namesChanged(); w.configure(caching(false)) }, '', '10 10 10'],
])

// biome-ignore format: a table
table({ flushMessages: 2 }, [
  ['flush.messages starts a round, after which a write is released again', async (b, w) => { b.append(); b.append(); await b.wait(20); b.append(); await b.wait(1); b.note(w.releasedOffset) }, '10.log synced:12 +20 +1 13', '12 12 13'],
])

// biome-ignore format: a table
table({ flushMs: 50 }, [
  ['flush.ms counts from the oldest unsynced write', async (b) => { for (const ms of [20, 45, 49]) { b.append(); await b.wait(ms) } }, '+20 10.log synced:12 +45 +49 10.log synced:13', '13 13 13'],
  ['flush.ms does not count from a turn without a write', async (b, w) => { w.reportWrite(); await b.wait(20); b.append(); await b.wait(49) }, 'written +20 +49 10.log synced:11', '11 11 11'],
  ['flush.ms begins again after a round', async (b) => { b.send(); await b.wait(20); b.append(); await b.wait(49) }, '10.log synced:11 +20 +49 10.log synced:12', '12 12 12'],
  ['flush.ms applies to a write during a round', async (b) => { b.send(); await b.wait(5); b.append() }, '10.log +5 synced:11 10.log synced:12', '12 12 12'],
  ['an idle writer has no flush timer', async (b, w) => { b.append(); await b.wait(1); await w.idle() }, '+1', '10 10 11'],
])

for (const [flushMs, timers] of [
  [2 ** 31 - 1, '1'],
  [2 ** 31, '0'],
] as const) {
  // biome-ignore format: a table
  table({ flushMs }, [
    [`a flush.ms of ${flushMs} sets ${timers} timers`, (b, w) => { const before = b.fixture.time.pendingTimers; b.append(); w.writeNow(); b.note(b.fixture.time.pendingTimers - before) }, timers, '10 10 11'],
  ])
}

// biome-ignore format: a table
table({ journaled: 0 }, [
  ['the first round makes the name of the incarnation durable', (b) => b.send(), '10.log . synced:11', '11 11 11'],
  ['a log whose incarnation file cannot be created fsyncs its segment, and retries', async (b) => { b.failNext('create', 'EMFILE'); b.send(); await b.wait(10); b.send() }, '10.log synced:11 +10 10.log . synced:12', '12 12 12'],
  ['a log without an incarnation has none to check or end', (b, w) => { w.journaling!.checkIncarnation(); b.watch('left', w.leaveJournal()) }, 'left', '10 10 10'],
])

// biome-ignore format: a table
table({ journaled: 1 }, [
  ['an incarnation without journal entries continues', async (b, w) => { b.watch('left', w.leaveJournal()); await b.wait(50); b.send() }, 'left +50 data journal synced:12', '11 12 12'],
  ['a flush with nothing to do does not wait for a round', async (b, w) => { b.addFile(); b.send(); await b.wait(1); b.watch('flushed', w.flush()) }, 'extra 10.log +1 flushed synced:12', '12 12 12'],
])

/** Takes the journal's part, so that a test can act between the start and the end of a group. */
const join = (writer: LogWriter) => writer.joinGroup(new GroupBuffer()) !== null
const fallbacks = (bench: Bench) => bench.fixture.journal.fallbacks.error.value

// biome-ignore format: a table
table({ journaled: 2 }, [
  ['a small batch needs only the journal', (b) => b.send(), 'journal synced:13', '11 13 13'],
  ['a journaled batch is synced, but not flushed', (b, w) => { b.note(w.isFlushed); b.watch('synced', w.whenSynced()) }, 'false synced', '11 12 12'],
  ['a caller without a new batch shares the group in flight', async (b, w) => { b.send(); await b.wait(1); b.watch('durable', w.whenSynced()) }, 'journal +1 synced:13 synced:13 durable', '11 13 13'],
  ['an epoch of the active segment needs only the journal', (b) => { b.epochs.assign(3, 12); b.send() }, 'journal synced:13', '11 13 13'],
  ['an epoch before the active segment bypasses the journal', (b) => { b.epochs.assign(3, 9); b.send() }, 'epoch 10.log . synced:13', '13 13 13'],
  ['an added file bypasses the journal', (b) => { b.addFile(); b.send() }, 'extra 10.log synced:13', '13 13 13'],
  ['a second segment bypasses the journal', (b) => { b.append(); b.roll(); b.send() }, '10.log 13.log synced:14', '14 14 14'],
  ['a caller can ask for the segment itself', (b, w) => b.watch('flushed', w.whenFlushed()), '10.log synced:12 flushed', '12 12 12'],
  ['the round after such a request uses the journal again', async (b, w) => { void w.whenFlushed(); await b.wait(10); b.send() }, '10.log synced:12 +10 journal synced:13', '12 13 13'],

  ['a log without a due round joins no group', (b, w) => b.note(join(w)), 'false', '11 12 12'],
  ['a group takes the batches that are not written yet', (b, w) => { b.send(); b.note(join(w)); w.groupEnded(true) }, 'true synced:13', '11 13 13'],
  ['a log that has changed while it waited joins no group', (b, w) => { b.send(); b.addFile(); b.note(join(w), fallbacks(b)) }, 'extra 10.log false 0 synced:13', '13 13 13'],
  ['without a group the segment is fsynced', (b, w) => { b.send(); w.joinGroup(null); b.note(fallbacks(b)) }, '10.log 1 synced:13', '13 13 13'],
  ['after a failed group the segment is fsynced, with later batches', (b, w) => { b.send(); join(w); b.append(); w.groupEnded(false); b.note(fallbacks(b)) }, '10.log 1 synced:14', '14 14 14'],
  ['a request for the segment outlasts a failed group', (b, w) => { b.send(); join(w); void w.whenFlushed(); w.groupEnded(false); b.append() }, '10.log synced:13 10.log synced:14', '14 14 14'],
  ['a group takes its batches from the tail, and keeps their segment open', (b, w) => { b.send(); b.fixture.isUnreadable = () => true; b.note(join(w), b.segments[0]!.isInJournal); w.groupEnded(true) }, 'true true synced:13', '11 13 13'],
  ['a group takes evicted batches from the segment', (b, w) => { b.send(); w.writeNow(); b.tail.clear() }, 'journal synced:13', '11 13 13'],
  ['a segment that another process has truncated fails the log', (b, w) => { b.send(); w.writeNow(); b.tail.clear(); b.segments[0]!.file.truncate(0) }, 'failed:read:EIO', '11 12 13'],
  ['a batch that cannot be read for its group fails the log', (b, w) => { b.send(); w.writeNow(); b.tail.clear(); b.fixture.isUnreadable = () => true; b.note(join(w)) }, 'failed:read:EIO false', '11 12 13'],

  ['concurrent flushes share an fsync, and a later flush has its own', async (b, w) => { for (const name of 'ab') b.watch(name, w.flush()); await b.wait(10); b.send(); await b.wait(10); b.watch('c', w.flush()) }, '10.log a b +10 journal synced:13 +10 10.log c', '13 13 13'],
  ['a flushed log is not fsynced again, and its segment may be closed', async (b, w) => { void w.flush(); await b.wait(10); b.note(w.isFlushed, b.segments[0]!.isInJournal); void w.flush() }, '10.log +10 true false', '12 12 12'],
  ['an abandoned log counts as flushed', (b, w) => { w.isAbandoned = true; b.note(w.isFlushed); void w.flush() }, 'true', '11 12 12'],
  ['a failed log is not flushed', (b, w) => { b.fail(); void w.flush() }, 'failed:use:EIO', '11 12 12'],
  ['a log that fails during a flush is not flushed', (b, w) => { void w.flush(); b.fail() }, '10.log failed:use:EIO', '11 12 12'],
  ['a failed flush fails the log', (b, w) => { b.failNext('sync', 'EIO'); void w.flush(); b.trace.length = 0 }, 'failed:sync:EIO', '11 12 12'],
  ['a flush does not wait for a group', async (b, w) => { b.send(); await b.wait(1); void w.flush() }, 'journal +1 10.log synced:13', '12 13 13'],
  ['a flush waits for an fsync of the segment, instead of starting another', async (b, w) => { void w.whenFlushed(); await b.wait(1); b.watch('flushed', w.flush()) }, '10.log +1 synced:12 flushed', '12 12 12'],
  ['a round waits for a flush', async (b, w) => { void w.flush(); b.addFile(); b.send(); await b.wait(9) }, '10.log +9 extra 10.log synced:13', '13 13 13'],
  ['the writer is idle only after a flush', async (b, w) => { void w.flush(); b.watch('idle', w.idle()); await b.wait(9) }, '10.log +9 idle', '12 12 12'],
  ['a flush detects a removed incarnation file', async (b, w) => { b.fixture.disk.remove(b.incarnations[0]!); void w.flush(); await b.wait(10); b.send() }, '10.log +10 10.log . synced:13', '13 13 13'],

  ['an incarnation ends durably, after its batches are flushed', async (b, w) => { const [old] = b.incarnations; b.watch('left', w.leaveJournal()); await b.wait(9); b.note(b.incarnations.includes(old!)); await b.wait(20); b.note(b.incarnations.includes(old!)) }, '10.log . +9 true synced:12 . synced:12 left +20 false', '12 12 12'],
  ['an incarnation ends even if its file is gone', (b, w) => { b.fixture.disk.remove(b.incarnations[0]!); b.watch('left', w.leaveJournal()) }, '10.log . synced:12 . synced:12 left', '12 12 12'],
  ['an incarnation file that cannot be removed fails the log', (b, w) => { b.failNext('remove', 'EIO'); b.watch('left', w.leaveJournal()) }, '10.log . synced:12 failed:change:EIO left!', '12 12 12'],
  ['a failed log retains its incarnation file', async (b, w) => { b.state.observer!.synced = () => b.fail(); b.watch('left', w.leaveJournal()); await b.wait(20); b.note(b.incarnations.length) }, '10.log . failed:use:EIO left! +20 2', '12 12 12'],
])

test('the batches of one turn share one callback and one write', async () => {
  const fixture = new JournalFixture()
  await fixture.start()
  const bench = new Bench(fixture, {})
  const [callbacks, operations] = [fixture.time.callbacks, fixture.disk.operations]
  for (let count = 0; count < 3; count++) bench.append()
  await fixture.time.settle()
  assert.deepEqual([fixture.time.callbacks - callbacks, fixture.disk.operations - operations], [1, 1])
})

test('more than 512 KiB are written before the turn ends', async () => {
  const fixture = new JournalFixture()
  await fixture.start()
  const bench = new Bench(fixture, {})
  const overheadBytes = testBatch({ valueBytes: 16_000 }).length - 16_000
  const batch = testBatch({ valueBytes: UNWRITTEN_BYTES_MAX / 32 - overheadBytes })
  for (let count = 0; count < 32; count++) bench.append(batch)
  assert.equal(bench.writer.writtenOffset, 10)
  bench.append()
  assert.deepEqual([bench.writer.writtenOffset, bench.segments[0]!.writtenBytes], [43, bench.segments[0]!.bytes])
})
