import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { batchCrc, buildEmptyBatch } from '@ottla/protocol/records'
import { RECORDS_LOST_NAME } from '../files/file-names.ts'
import { DIRECTORY, testBatch } from '../testing/log-fixture.ts'
import { ProcessDisk } from '../testing/process-disk.ts'
import { type Files, namesOf, SegmentFiles } from '../testing/segment-files.ts'
import type { Entry } from './journal-format.ts'
import { LogReplay } from './restore-named-log.ts'

const joined = (...parts: Buffer[]) => Buffer.concat(parts)
const batch = (baseOffset: number, valueBytes: number, leaderEpoch = 3) =>
  testBatch({ baseOffset, valueBytes, leaderEpoch })
const [A, B, C, D] = [batch(10, 5), batch(11, 6), batch(12, 7), batch(13, 8)]
/** Another batch with the same size and header fields, except for the checksum. */
const twinOf = (baseOffset: number, valueBytes: number) =>
  testBatch({ baseOffset, valueBytes, leaderEpoch: 3, producerId: 7 })
const INCARNATION = { 'abc.incarnation': joined() }

/** The entry of `batches`, which follow `before` in segment 10. */
function entry(before: Buffer[], ...batches: Buffer[]): Entry {
  const [previous, bytes] = [before.at(-1)!, joined(...batches)]
  const range = { segment: 10, position: joined(...before).length, bytes: bytes.length }
  return {
    ...range,
    logKey: 't-0/abc',
    previousBytes: previous.length,
    previousCrc: batchCrc(previous, 0),
    batches: bytes,
  }
}

const ENTRIES = [entry([A], B, C), entry([A, B, C], D)]
const WHOLE = joined(A, B, C, D)

function replayOf(files: Files, more = {}) {
  const fixture = new SegmentFiles(files)
  const disk = new ProcessDisk(fixture.disk)
  const replay = new LogReplay('t-0/abc', {
    ...fixture.options,
    disk,
    directory: '/data',
    random: seededRandom(1),
    ...more,
  })
  const run = async (...calls: Entry[][]) => {
    for (const entries of calls) await fixture.finished(replay.write(entries))
    await fixture.finished(replay.finish())
    assert.equal(disk.openFiles, 0)
  }
  return { fixture, replay, run }
}

type Row = [
  name: string,
  found: Buffer,
  expected: Buffer | 'unchanged',
  mismatch: 'gap' | 'diverged' | null,
  entries?: Entry[],
]

// biome-ignore format: a table
const ROWS: Row[] = [
  ['lost batches are restored', A, WHOLE, null],
  ['a second replay changes nothing', WHOLE, 'unchanged', null],
  ['later batches are retained', joined(WHOLE, batch(14, 9)), 'unchanged', null],
  ['a torn header is overwritten', joined(A, B, C.subarray(0, 9)), WHOLE, null],
  ['a torn batch is overwritten', joined(A, B, C.subarray(0, -1)), WHOLE, null],
  ['zeros are overwritten', joined(A, Buffer.alloc(B.length), C), WHOLE, null],
  ['a batch whose records are torn is overwritten', joined(A, Buffer.from(B).fill(0, 62), C), WHOLE, null],
  ['a batch whose base offset is torn is overwritten', joined(A, B, Buffer.from(C).fill(0, 0, 8)), WHOLE, null],
  ['an invalid foreign batch is overwritten', joined(A, twinOf(11, 6).fill(0, 62)), WHOLE, null],
  ['an incomplete foreign batch is overwritten', joined(A, B, batch(12, 30).subarray(0, -1)), WHOLE, null],
  ['a valid foreign batch is retained', joined(A, twinOf(11, 6)), 'unchanged', 'diverged'],
  ['a valid foreign batch after matching ones is retained', joined(A, B, batch(12, 500)), 'unchanged', 'diverged'],
  ['a valid foreign batch late in the segment is retained', joined(A, B, C, D, twinOf(14, 9)), 'unchanged', 'diverged', [entry([A, B, C], D, batch(14, 9))]],
  ['an empty foreign batch is retained', joined(A, B, buildEmptyBatch({ offset: 12, leaderEpoch: 3 })), 'unchanged', 'diverged'],
  ['the same records from a later leader are retained', joined(A, B, batch(12, 7, 4)), 'unchanged', 'diverged'],
  ['nothing is written into an empty segment', joined(), 'unchanged', 'gap'],
  ['nothing is written after an incomplete batch', A.subarray(0, -1), 'unchanged', 'gap'],
  ['nothing is written after a batch with another checksum', twinOf(10, 5), 'unchanged', 'gap'],
  ['nothing is written after a batch with another size', Buffer.from(A).fill(99, 11, 12), 'unchanged', 'gap'],
  ['a missing entry ends the replay', A, joined(A, B), 'gap', [entry([A], B), entry([A, B, C], D)]],
  ['an entry after another predecessor ends the replay', A, joined(A, B), 'gap', [entry([A], B), entry([A, twinOf(11, 6)], C)]],
  ['an entry after a predecessor of another size ends the replay', A, joined(A, B), 'gap', [entry([A], B), { ...entry([A, B], C), previousBytes: B.length + 1 }]],
  ['an entry after a much larger predecessor ends the replay', A, joined(A, B), 'gap', [entry([A], B), { ...entry([A, B], C), previousBytes: B.length + 30 }]],
  ['an entry after a part of its predecessor ends the replay', A, joined(A, B), 'gap', [entry([A], B), { ...entry([A, B], C), previousBytes: B.length - 1, previousCrc: batchCrc(B, 1) }]],
  ['an entry at another position ends the replay', A, joined(A, B), 'gap', [entry([A], B), entry([A, B, B], C)]],
  ['batches that the log fsynced itself may lie between entries', joined(A, B, C), WHOLE, null, [entry([A], B), entry([A, B, C], D)]],
]

for (const [name, found, expected, mismatch, entries = ENTRIES] of ROWS) {
  test(name, async () => {
    for (const calls of [[entries], entries.map((one) => [one])]) {
      const { fixture, replay, run } = replayOf({ ...INCARNATION, '10.log': found })
      await run(...calls)
      fixture.disk.crash()
      const lost = mismatch === 'gap' && { [RECORDS_LOST_NAME]: joined() }
      assert.deepEqual(fixture.files, {
        ...INCARNATION,
        ...lost,
        '10.log': expected === 'unchanged' ? found : expected,
      })
      assert.deepEqual(
        [[...replay.copies], replay.hasGap, replay.error],
        [[[DIRECTORY, { mismatch, lastSegment: 10 }]], mismatch === 'gap', null],
      )
      assert.deepEqual(
        fixture.events,
        mismatch === null ? [] : [mismatch === 'gap' ? 'journal.records-lost' : 'journal.entries-skipped'],
      )
    }
  })
}

test('nothing is replayed into another incarnation, or into a segment that retention has removed', async () => {
  for (const files of [
    { 'xyz.incarnation': joined(), '10.log': A },
    { '10.log': A },
    { ...INCARNATION, '20.log': A },
  ]) {
    const { fixture, replay, run } = replayOf(files)
    await run(ENTRIES)
    assert.deepEqual([fixture.files, replay.copies.size, replay.hasGap, replay.error], [files, 0, false, null])
  }
})

test('each entry is written to its own segment', async () => {
  const { fixture, replay, run } = replayOf({ ...INCARNATION, '10.log': A, '12.log': C })
  await run([entry([A], B), { ...entry([C], D), segment: 12 }])
  fixture.disk.crash()
  assert.deepEqual(fixture.files, { ...INCARNATION, '10.log': joined(A, B), '12.log': joined(C, D) })
  assert.equal(replay.copies.get(DIRECTORY)?.lastSegment, 12)
})

test('a failed write or fsync fails the replay, and a failed fsync is recorded for the next process', async () => {
  for (const operation of ['write', 'sync'] as const) {
    const { fixture, replay, run } = replayOf({ ...INCARNATION, '10.log': A })
    fixture.disk.failNext({ operation, code: 'EIO' })
    await run(...ENTRIES.map((one) => [one]))
    assert.deepEqual([replay.error?.code, replay.hasGap, fixture.events], ['EIO', false, ['journal.log-replay-failed']])
    assert.equal(fixture.names.includes(namesOf('10.unsure')[0]!), operation === 'sync')
  }
})

test('a copy of the log that appears during the replay is unchanged', async () => {
  const { fixture, replay, run } = replayOf({ '10.log': A })
  await fixture.finished(replay.write(ENTRIES))
  fixture.disk.replaceFile(`${DIRECTORY}/abc.incarnation`, joined())
  await run()
  assert.deepEqual([fixture.files, replay.error], [{ ...INCARNATION, '10.log': A }, null])
})

test('an error other than a disk error is not taken for a failed replay', async (t) => {
  const { fixture, run } = replayOf({ ...INCARNATION, '10.log': A })
  t.mock.method(fixture.disk, 'open', () => {
    throw new TypeError('A bug')
  })
  await assert.rejects(run(ENTRIES), TypeError)
})

test('adjacent entries share a write of up to a mebibyte', async () => {
  const sized = (bytes: number) => batch(12, bytes - batch(12, 100_000).length + 100_000)
  const rest = 2 ** 20 - B.length
  // biome-ignore format: a table
  const rows: [entries: Entry[], writes: number][] = [
    [ENTRIES, 1],
    [[entry([A], B), entry([A, B], C)], 1],
    [[entry([A], B), entry([A, B], sized(rest))], 1],
    [[entry([A], B), entry([A, B], sized(rest + 1))], 2],
  ]
  for (const [entries, writes] of rows) {
    const { fixture, replay } = replayOf({ ...INCARNATION, '10.log': A })
    const before = fixture.disk.operations
    await fixture.finished(replay.write(entries))
    assert.equal(fixture.disk.operations - before, writes)
  }
})

test('a replay fails if its log is renamed while the fsync is queued', async () => {
  const { fixture, replay } = replayOf({ ...INCARNATION, '10.log': A })
  await fixture.finished(replay.write(ENTRIES))
  const { disk, options } = fixture
  const others = Array.from({ length: 20 }, (_, index) => disk.open(`/data/other-${index}`, { create: true }))
  const finishing = Promise.all([...others.map((file) => options.syncs.sync(file)), replay.finish()])
  disk.rename(DIRECTORY, '/data/away')
  await fixture.finished(finishing)
  assert.equal(replay.error?.code, 'ENOENT')
})

test('a segment keeps its modification time unless the replay adds batches', async () => {
  for (const [content, isKept] of [
    [WHOLE, true],
    [A, false],
  ] as const) {
    const { fixture, run } = replayOf({ ...INCARNATION, '10.log': content })
    const path = `${DIRECTORY}/${namesOf('10.log')[0]}`
    fixture.disk.setModified(path, 5000)
    await run(ENTRIES)
    assert.equal(fixture.disk.stat(path)!.modifiedMs === 5000, isKept)
  }
})

test('a replayed segment does not keep the time of a clock that is or was behind', async () => {
  const [nowMs, lastRunMs] = [Date.UTC(2100, 0), 7000]
  for (const [content, modifiedMs, isCorrected, expectedMs] of [
    [A, 5000, true, nowMs],
    [WHOLE, 5000, true, lastRunMs],
    [WHOLE, 5000, false, lastRunMs],
    [WHOLE, 8000, false, 8000],
  ] as const) {
    const clock = { isCorrected, lastRunMs, wallMs: () => nowMs, monotonicMs: () => 0 }
    const { fixture, run } = replayOf({ ...INCARNATION, '10.log': content }, { clock })
    const path = `${DIRECTORY}/${namesOf('10.log')[0]}`
    fixture.disk.setModified(path, modifiedMs)
    await run(ENTRIES)
    assert.equal(fixture.disk.stat(path)!.modifiedMs, expectedMs)
  }
})
