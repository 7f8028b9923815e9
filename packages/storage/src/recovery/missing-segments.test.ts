import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileName } from '../files/file-names.ts'
import { Segment } from '../segment/segment.ts'
import { DIRECTORY } from '../testing/log-fixture.ts'
import { batchesAt, namesOf, SegmentFiles } from '../testing/segment-files.ts'
import { findMissing, lostSegmentIn, lostStartIn, tracesIn } from './missing-segments.ts'

function lostWith(...suffixes: string[]): number | null {
  const names = [...suffixes.map((suffix) => fileName(0, suffix)), fileName(17, '.log')]
  return lostSegmentIn(names, { logStartOffset: 0, recoveryPoint: 20 })
}

test('distinguishes a lost segment from the leftover files of an interrupted removal or swap', () => {
  assert.equal(lostWith('.index'), 0)
  assert.equal(lostWith('.index', '.log.deleted'), null)
  assert.equal(lostWith('.index', '.log.deleted', '.index.deleted'), 0)
  assert.equal(lostWith('.index', '.log.deleted', '.index.deleted', '.log.swap'), null)
})

test('a segment is lost if its index remains before another segment, and it held fsynced records of the log', () => {
  // biome-ignore format: a table
  const rows: [name: string, names: string, logStartOffset: number, recoveryPoint: number, expected: number | null][] = [
    ['no file is missing', '10.index 10.log 20.index 20.log', 10, 30, null],
    ['between two segments', '10.log 20.index 30.log', 10, 21, 20],
    ['at the recovery point', '10.log 20.index 30.log', 10, 20, null],
    ['before the first segment, without a recovery point', '10.index 20.log', 10, 0, 10],
    ['after the last segment', '10.log 20.index', 0, 30, null],
    ['its end is above the log start offset', '10.index 20.log', 19, 30, 10],
    ['its end is at the log start offset', '10.index 20.log 30.log', 20, 30, null],
    ['the first of several', '10.log 20.index 30.log 40.index 50.log', 10, 60, 20],
    ['only a snapshot remains', '10.log 20.snapshot 30.log', 10, 40, null],
    ['a swap is replacing it', '10.log.swap 20.index 20.log.deleted 20.index.deleted 30.log', 10, 40, null],
    ['it is being swapped in', '10.log 20.index 20.log.swap 30.log', 10, 40, null],
  ]
  for (const [name, names, logStartOffset, recoveryPoint, expected] of rows)
    assert.equal(lostSegmentIn(namesOf(names), { logStartOffset, recoveryPoint }), expected, name)
})

test('each index or snapshot without a segment is a trace', () => {
  const names =
    '10.log 10.index 20.index 20.snapshot 30.timeindex 40.txnindex 50.snapshot 60.index.deleted partition.metadata'
  assert.deepEqual(tracesIn(namesOf(names)), [20, 30, 40, 50])
  assert.deepEqual(tracesIn(namesOf('10.log')), [])
})

test('a trace shows a missing segment only if it lies in the gap between two segments', async () => {
  // biome-ignore format: a table
  const rows: [name: string, first: Buffer, traces: number[], expected: object[]][] = [
    ['at the end of a segment', batchesAt(10, 11), [12], [{ baseOffset: 12, from: 12, to: 20 }]],
    ['several in one gap', batchesAt(10, 11), [19, 11, 15], [{ baseOffset: 15, from: 12, to: 20 }]],
    ['within a segment, as after a compaction', batchesAt(10, 11), [11], []],
    ['after an empty segment', batchesAt(), [15], [{ baseOffset: 15, from: 10, to: 20 }]],
    ['outside the log, or at a segment', batchesAt(), [5, 10, 20, 25], []],
  ]
  for (const [name, first, traces, expected] of rows) {
    const fixture = new SegmentFiles({ '10.log': first, '20.log': batchesAt(20) })
    const { logFiles } = fixture
    const segments = [10, 20].map((baseOffset) => Segment.existing(logFiles, baseOffset))
    assert.deepEqual(
      await fixture.finished(findMissing(segments, traces, { logFiles, indexIntervalBytes: 4096 })),
      expected,
      name,
    )
  }
})

test('a segment is read only if a trace follows it, and from its start if its last indexed batch is torn', async () => {
  const first = batchesAt(10, 11, 12)
  const fixture = new SegmentFiles({ '10.log': first, '20.log': batchesAt(20) })
  const options = { logFiles: fixture.logFiles, indexIntervalBytes: 1 }
  const segments = [10, 20].map((baseOffset) => Segment.existing(fixture.logFiles, baseOffset))
  await fixture.finished(segments[0]!.load(options.indexIntervalBytes))
  fixture.disk.open(`${DIRECTORY}/${fileName(10, '.log')}`).truncate(first.length - 20)
  assert.deepEqual(await fixture.finished(findMissing(segments, [15], options)), [{ baseOffset: 15, from: 12, to: 20 }])
  assert.deepEqual([segments[0]!.isPinned, segments[1]!.isOpen], [false, false])
})

const SECOND = '00000000000000000020.log'

for (const [rule, names, checkpointedStart, expected] of [
  ['begins at its marker has not lost', [SECOND, '.ottla_start_20'], 0, null],
  ['begins before its marker has not lost', [SECOND, '.ottla_start_30'], 0, null],
  ['begins at the later of two markers has not lost', [SECOND, '.ottla_start_10', '.ottla_start_20'], 0, null],
  ['contains its checkpointed start has not lost', [SECOND, '.ottla_start_10'], 20, null],
  ['begins after its marker has lost', [SECOND, '.ottla_start_10'], undefined, 10],
  ['begins after its marker, soon after a deletion, has lost', [SECOND, '.ottla_start_10', 'x.deleted'], 0, 10],
  [
    'was deleting its marked segment has not lost',
    [SECOND, '.ottla_start_10', '00000000000000000010.log.deleted'],
    0,
    null,
  ],
  ['has no marker, and begins after its checkpointed start, has lost', [SECOND], 5, 5],
  ['has no marker, but deleted files, has not lost', [SECOND, 'x.deleted'], 5, null],
  ['has neither a marker nor a checkpoint has not lost', [SECOND], undefined, null],
  ['has no segments has lost more than', ['.ottla_start_10'], 0, null],
] as const) {
  test(`a log that ${rule} its oldest segments`, () => assert.equal(lostStartIn(names, checkpointedStart), expected))
}
