/**
 * Tests the state that recovery derives after a process was killed, that a power failure right after the recovery loses
 * nothing of it, and what the recovery costs. recovery.test.ts tests where the log ends.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SyncQueue } from '@ottla/base/disk'
import { DAY_MS } from '@ottla/base/time'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { formatCheckpoint } from '../files/checkpoint-file.ts'
import { LEADER_EPOCHS_NAME as EPOCHS, LeaderEpochs } from '../files/leader-epochs.ts'
import { ProducerSnapshots, UNSTORED_BYTES_MAX } from '../producers/producer-snapshots.ts'
import { ProducerStates } from '../producers/producer-state.ts'
import { LogFiles } from '../segment/log-files.ts'
import { indexedBatch, SegmentIndexes } from '../segment/segment-indexes.ts'
import { formatAbortedTransactions } from '../segment/transaction-index.ts'
import { DIRECTORY, NOW_MS, type TestBatch, testBatch } from '../testing/log-fixture.ts'
import { ProcessDisk } from '../testing/process-disk.ts'
import { type Files, namesOf, SegmentFiles } from '../testing/segment-files.ts'
import { type RecoveryOptions, recoverLog } from './recovery.ts'
import {
  RECOVERY_CHECKPOINT_NAME as MARK,
  type RecoveryCheckpoint,
  writeRecoveryCheckpoint,
} from './recovery-checkpoint.ts'

const NOTHING = Buffer.alloc(0)

/** Each batch has one record, and its offset as producer id. */
const batch = (baseOffset: number, leaderEpoch: number, fields: TestBatch = {}) =>
  testBatch({ baseOffset, leaderEpoch, producerId: baseOffset, producerEpoch: 0, baseSequence: 0, ...fields })
const BYTES = batch(10, 1).length

/** Batches in the form `offset:epoch`. */
const batches = (text: string) =>
  Buffer.concat(text.split(' ').map((pair) => batch(parseInt(pair, 10), Number(pair.split(':')[1]))))
const epochs = (text: string) => Buffer.from(formatCheckpoint(text.split(' ').map((one) => one.replace('@', ' '))))

function snapshot(...producerIds: number[]): Buffer {
  const states = new ProducerStates(DAY_MS)
  for (const id of producerIds) states.applied(batch(id, 0), 0, NOW_MS)
  return states.toSnapshot()
}

/** A recovery checkpoint after the first batch of the last segment. */
function mark(fields: Partial<RecoveryCheckpoint> = {}): Buffer {
  const fixture = new SegmentFiles({})
  const { baseOffset = 14 } = fields
  const indexes = SegmentIndexes.empty(baseOffset).end
  const first = { baseOffset, offset: baseOffset + 1, position: BYTES, leaderEpoch: 3, hasProducers: true, indexes }
  writeRecoveryCheckpoint(fixture.logFiles, { ...first, ...fields })
  return fixture.files[MARK]!
}

/** Producer 5 wrote to a deleted segment, so only the snapshots know it. */
const LOG: Files = {
  '10.log': batches('10:1 11:1'),
  '12.log': batches('12:2 13:3'),
  '12.snapshot': snapshot(5, 10, 11),
  '14.log': batches('14:3 15:4'),
  '14.snapshot': snapshot(5, 10, 11, 12, 13),
  [EPOCHS]: epochs('1@10 2@12 3@13 4@15'),
  '.ottla_start_10': NOTHING,
  '10.checksums': NOTHING,
  '12.checksums': NOTHING,
  '14.checksums': NOTHING,
}
const MARKED = { [MARK]: mark(), '15.snapshot': snapshot(5, 10, 11, 12, 13, 14) }
/** Only the snapshots of recovery checkpoints have these offsets. */
const SNAPSHOT_OF_MARK = /^1[35]\.snapshot$/
const NO_LOG = Object.fromEntries(Object.keys(LOG).map((name) => [name, null]))

const INTACT = {
  range: '10-16',
  epochs: '1@10 2@12 3@13 4@15',
  producers: '5 10 11 12 13 14 15',
  /** The number of batches whose records were read. */
  scanned: 2,
  /**
   * The files that a power failure right after the recovery would change, remove or bring back. Only a file that can be
   * rebuilt, or whose records were never fsynced, may be among them.
   */
  atRisk: '',
  /** The recovery may need fewer. */
  fsyncsMax: 0,
  removed: '',
  events: '',
}

type Changes = Readonly<Record<string, Buffer | null>>

/**
 * Returns the bytes of a file that the killed process has certainly fsynced, or null if not even its name is durable.
 */
function durablePartOf(name: string, content: Buffer, known: Partial<RecoveryOptions>): Buffer | null {
  const { cleanShutdown = false, recoveryPoint = 16, durableSegment = null } = known
  const offset = parseInt(name, 10)
  if (cleanShutdown || Number.isNaN(offset) || name === `${durableSegment}.log`) return content
  if (SNAPSHOT_OF_MARK.test(name)) return content
  if (offset >= recoveryPoint) return null
  // The batches at and after the recovery point all have the same size.
  return name.endsWith('.log') && recoveryPoint < 16 ? content.subarray(0, (recoveryPoint - offset) * BYTES) : content
}

/** Leaves the files as a killed process does: all of them can be read, but only what `known` vouches for is durable. */
function leftByKill(files: Files, known: Partial<RecoveryOptions>): SegmentFiles {
  const parts = Object.entries(files).map(([name, content]) => [name, durablePartOf(name, content, known)] as const)
  const removed = known.wasInterrupted === true ? { '8.log': batches('8:1 9:1') } : {}
  const fixture = new SegmentFiles({
    ...removed,
    ...Object.fromEntries(parts.filter(([, part]) => part !== null)),
  } as Files)
  const pathOf = (name: string): string => `${DIRECTORY}/${namesOf(name)[0]}`
  for (const name of Object.keys(removed)) fixture.disk.remove(pathOf(name))
  for (const [name, part] of parts) {
    const file = fixture.disk.open(pathOf(name), { create: true })
    file.write(files[name]!.subarray(part?.length), part?.length ?? 0)
    file.close()
  }
  return fixture
}

/**
 * Returns the names of the files that a power failure now would change. Recovery rebuilds the active segment's indexes
 * in any case.
 */
function filesAtRisk(fixture: SegmentFiles, activeOffset: number): string[] {
  const { files, durableFiles } = fixture
  const isSame = (name: string): boolean =>
    durableFiles[name] !== undefined && files[name]?.equals(durableFiles[name]) === true
  const isRebuilt = (name: string): boolean =>
    new RegExp(`^${activeOffset}\\.(time)?index$|\\.(checksums|tmp)$|^\\.ottla_segment_`).test(name)
  return Object.keys({ ...files, ...durableFiles }).filter((name) => !isSame(name) && !isRebuilt(name))
}

function setUp(changes: Changes, options: Partial<RecoveryOptions>, isUnreadable = (_path: string) => false) {
  const files = Object.fromEntries(Object.entries({ ...LOG, ...changes }).filter(([, content]) => content !== null))
  // A recovery checkpoint vouches for the log up to its offset.
  const markedOffset = Object.keys(files).find((name) => SNAPSHOT_OF_MARK.test(name)) ?? '0'
  const recoveryPoint = Math.max(options.recoveryPoint ?? 16, parseInt(markedOffset, 10))
  const fixture = leftByKill(files as Files, { ...options, recoveryPoint })
  const { names, logger, openSegments } = fixture
  const disk = new ProcessDisk(fixture.disk, { isUnreadable })
  const ports = { disk, directory: DIRECTORY, syncs: new SyncQueue(disk), logger, openSegments }
  const derived = {
    producers: new ProducerStates(DAY_MS),
    leaderEpochs: LeaderEpochs.load(ports, DIRECTORY),
    snapshots: new ProducerSnapshots(disk, DIRECTORY),
  }
  const state = { cleanShutdown: false, recoveryPoint: 16, logStartOffset: 10, durableSegment: null, missing: [] }
  const settings = { wasInterrupted: false, indexIntervalBytes: 4096, retainsEarlierEpochs: false }
  const all = { ...ports, ...state, ...settings, names, logFiles: new LogFiles(ports), nowMs: NOW_MS, ...options }
  return { fixture, disk, files, derived, recover: () => fixture.finished(recoverLog(all, derived)) }
}

/**
 * Makes each read, fsync and removal take a millisecond, and counts those that begin before the one before them has
 * ended.
 */
function slowSteps(disk: ProcessDisk, { time }: SegmentFiles) {
  const steps = { running: 0, overlaps: 0 }
  const slow =
    <Args extends unknown[], Result>(step: (...args: Args) => Promise<Result>) =>
    async (...args: Args): Promise<Result> => {
      if (steps.running++ > 0) steps.overlaps++
      const [result] = await Promise.all([step(...args), time.sleep(1)])
      steps.running--
      return result
    }
  const open = disk.open.bind(disk)
  disk.open = (path, options) => {
    const file = open(path, options)
    return Object.assign(file, { read: slow(file.read.bind(file)), sync: slow(file.sync.bind(file)) })
  }
  disk.syncNames = slow(disk.syncNames.bind(disk))
  disk.removeTree = slow(disk.removeTree.bind(disk))
  return steps
}

async function outcomeOf(changes: Changes, options: Partial<RecoveryOptions>): Promise<typeof INTACT> {
  let scannedBytes = 0
  const onChecked = (bytes: number) => (scannedBytes += bytes)
  const { fixture, disk, files, derived, recover } = setUp(changes, { ...options, onChecked })
  const steps = slowSteps(disk, fixture)
  const { segments, logStartOffset, logEndOffset } = await recover()
  assert.deepEqual([fixture.disk.waitingSyncs, steps], [0, { running: 0, overlaps: 0 }])
  for (const segment of segments) segment.close()
  assert.equal(disk.openFiles, 0)
  return {
    range: `${logStartOffset}-${logEndOffset}`,
    epochs: derived.leaderEpochs.entries.map(({ epoch, startOffset }) => `${epoch}@${startOffset}`).join(' '),
    producers: derived.producers
      .described()
      .map((one) => one.producerId)
      .join(' '),
    scanned: Math.floor(scannedBytes / BYTES),
    atRisk: filesAtRisk(fixture, segments.at(-1)!.baseOffset).join(' '),
    // A segment that is read without its indexes rebuilds them, which is no cost of the recovery.
    fsyncsMax:
      fixture.fsyncs
        .join(' ')
        .replaceAll(/(\d+\.\w*index\.tmp )+\./g, '')
        .match(/\S+/g)?.length ?? 0,
    removed: Object.keys(files)
      .filter((name) => !(name in fixture.files))
      .join(' '),
    events: fixture.events.join(' ').replaceAll('log.', ''),
  }
}

type Row = [name: string, changes: Changes, options: Partial<RecoveryOptions>, expected: Partial<typeof INTACT>]

const CLEAN = { cleanShutdown: true }
const REPLICATED = { isReplicated: true, expected: { leaderEpochMax: 4, hasGaps: false } }
const WITHOUT_5 = '10 11 12 13 14 15'
const TORN = { '14.log': Buffer.concat([LOG['14.log']!, batch(16, 4).subarray(0, -1)]) }
const FROM_MARK = { scanned: 1, events: 'recovering-from-checkpoint' }
const MARK_REMOVED = { fsyncsMax: 1, removed: MARK }
const ENDS_AT_15 = { range: '10-15', epochs: '1@10 2@12 3@13', producers: '5 10 11 12 13 14' }
const EMPTY = { range: '10-10', epochs: '', producers: '', scanned: 0 }
const WRONG_EPOCH = { '14.log': batches('14:3 15:9') }
const WRONG_EPOCH_RETAINED = { epochs: '1@10 2@12 3@13 9@15' }
const ABORT = buildEndTransactionBatch({
  producerId: 15,
  producerEpoch: 0,
  baseOffset: 16,
  leaderEpoch: 4,
  commit: false,
  coordinatorEpoch: 1,
  timestampMs: NOW_MS,
})
const sized = (bytes: number) =>
  batch(10, 1, { valueBytes: bytes - batch(10, 1, { valueBytes: 60_000 }).length + 60_000 })
const ONE_BATCH = { range: '10-11', epochs: '1@10', producers: '10', scanned: 0 }

// biome-ignore format: a table
const ROWS: Row[] = [
  ['a log that ends at its recovery point is not fsynced', {}, {}, {}],
  ['a recovery point within the active segment costs one fsync', {}, { recoveryPoint: 15 }, { fsyncsMax: 1 }],
  ['a segment that the journal has restored is not fsynced', {}, { recoveryPoint: 15, durableSegment: 14 }, {}],
  ['the scan includes a segment that ends at the recovery point', {}, { recoveryPoint: 14 }, { scanned: 4, fsyncsMax: 6 }],
  ['a log without a recovery point is scanned and fsynced whole', {}, { recoveryPoint: 0 }, { scanned: 6, producers: WITHOUT_5, fsyncsMax: 11 }],
  ['a snapshot at the recovery point is rewritten', { '10.snapshot': snapshot(5) }, { recoveryPoint: 10 }, { scanned: 6, fsyncsMax: 11 }],
  ['a log from offset 0 needs no snapshot', { ...NO_LOG, '0.log': batch(0, 1) }, { recoveryPoint: 0, logStartOffset: 0 }, { range: '0-1', epochs: '1@0', producers: '0', scanned: 1, fsyncsMax: 2 }],
  ['the name of a restored segment is durable', { ...NO_LOG, '0.log': batch(0, 1) }, { recoveryPoint: 0, logStartOffset: 0, durableSegment: 0 }, { range: '0-1', epochs: '1@0', producers: '0', scanned: 1 }],
  ['the name of an empty segment at the recovery point is durable', { '16.log': NOTHING, '16.snapshot': snapshot(5) }, CLEAN, { scanned: 0, producers: '5' }],
  ['an empty log at its checkpointed start offset is not fsynced', { ...NO_LOG, '0.log': NOTHING }, { recoveryPoint: 0, logStartOffset: 0 }, { ...EMPTY, range: '0-0', atRisk: '0.log' }],
  ['the name of an empty log at a later offset is fsynced', { ...NO_LOG, '10.log': NOTHING, '10.snapshot': snapshot() }, { recoveryPoint: 10, logStartOffset: 0 }, { ...EMPTY, fsyncsMax: 1, atRisk: '10.snapshot' }],
  ['a log that retention has emptied is not fsynced', { ...NO_LOG, '10.log': NOTHING, '10.snapshot': snapshot(5) }, { recoveryPoint: 10 }, { ...EMPTY, producers: '5', atRisk: '10.log 10.snapshot' }],
  ['an empty log beyond its recovery point is fsynced with its snapshot', { ...NO_LOG, '10.log': NOTHING, '10.snapshot': snapshot(5) }, { recoveryPoint: 9 }, { ...EMPTY, producers: '5', fsyncsMax: 3 }],
  ['the name of an empty log is durable after a clean shutdown', { ...NO_LOG, '10.log': NOTHING, [EPOCHS]: epochs('1@10') }, { ...CLEAN, recoveryPoint: 10 }, { ...EMPTY, epochs: '1@10' }],
  ['a completed operation is fsynced', {}, { wasInterrupted: true }, { fsyncsMax: 1 }],
  ['a truncation is fsynced', TORN, {}, { fsyncsMax: 2, events: 'torn-write-truncated' }],
  ['the deletion of a segment below the start offset is fsynced', {}, { logStartOffset: 13 }, { range: '13-16', epochs: '3@13 4@15', fsyncsMax: 2, removed: '10.log .ottla_start_10 10.checksums' }],
  ['a tiered log retains the epochs below its start offset', {}, { logStartOffset: 11, retainsEarlierEpochs: true }, { range: '11-16' }],
  ['a segment at the offset of a lost one is retained', {}, { lostSegment: 14 }, {}],
  ['the segments after a lost one are removed', {}, { lostSegment: 13, recoveryPoint: 14 }, { range: '10-14', epochs: '1@10 2@12 3@13', producers: '5 10 11 12 13', fsyncsMax: 3, atRisk: '14-at-0.damaged 14.snapshot', removed: '14.log 14.checksums', events: 'corruption-truncated' }],
  ['a log that ends below its start offset loses its producers and epochs', {}, { logStartOffset: 17 }, { ...EMPTY, range: '17-17', scanned: 2, fsyncsMax: 2, removed: '10.log 12.log 12.snapshot 14.log 14.snapshot .ottla_start_10 10.checksums 12.checksums 14.checksums', events: 'only-deleted-records' }],
  ['a log without files is reported if it had records', NO_LOG, { recoveryPoint: 11 }, { ...EMPTY, fsyncsMax: 1, events: 'files-missing' }],
  ['a log without files is recreated durably', NO_LOG, { ...CLEAN, recoveryPoint: 10 }, { ...EMPTY, fsyncsMax: 1 }],
  ['a log that ends below its recovery point is scanned again, without its checkpoint', MARKED, { recoveryPoint: 17 }, { scanned: 7, producers: WITHOUT_5, fsyncsMax: 11, removed: MARK, events: 'recovering-from-checkpoint flushed-records-lost' }],
  ['a second scan is fsynced even if it changes nothing', { ...NO_LOG, '0.log': NOTHING }, { ...CLEAN, recoveryPoint: 1, logStartOffset: 0 }, { ...EMPTY, range: '0-0', fsyncsMax: 2, events: 'last-segment-corrupt flushed-records-lost' }],
  ['the segments after a gap are removed, with their snapshots and epochs', { '12.log': batches('12:2') }, { recoveryPoint: 13 }, { range: '10-13', epochs: '1@10 2@12', producers: '5 10 11 12', scanned: 1, fsyncsMax: 3, atRisk: '14-at-0.damaged', removed: '14.log 14.snapshot 14.checksums', events: 'truncated-at-gap unflushed-records-lost' }],
  ['the segments after a missing one are retained, even beyond the recovery point', { '12.log': null, '10.snapshot': snapshot(5) }, { missing: [{ from: 12, to: 14 }], recoveryPoint: 12 }, { epochs: '1@10 3@14 4@15', scanned: 4, fsyncsMax: 7, atRisk: '12.snapshot' }],
  ['a missing segment at the recovery point is a gap', { '12.log': null, '10.snapshot': snapshot(5) }, { recoveryPoint: 12 }, { range: '10-12', epochs: '1@10', producers: '5 10 11', fsyncsMax: 3, atRisk: '12.snapshot 14-at-0.damaged', removed: '14.log 14.snapshot 14.checksums', events: 'truncated-at-gap unflushed-records-lost' }],

  ['a snapshot beyond the end is removed durably', { '17.snapshot': snapshot(6) }, {}, { fsyncsMax: 1, removed: '17.snapshot' }],
  ['a torn snapshot is rebuilt from an earlier one', { '14.snapshot': NOTHING }, {}, { fsyncsMax: 3 }],
  ['missing snapshots are rebuilt from the batches', { '12.snapshot': null, '14.snapshot': null }, {}, { producers: WITHOUT_5, fsyncsMax: 3 }],
  ['an aborted transaction is indexed durably', { '14.log': Buffer.concat([batch(14, 3), batch(15, 4, { transactional: true }), ABORT]) }, { recoveryPoint: 17 }, { range: '10-17', scanned: 3, fsyncsMax: 3 }],
  ['the epochs of the scanned batches replace those in the file', { [EPOCHS]: epochs('1@10 2@12 3@13 7@14') }, {}, {}],
  ['lost epochs are rebuilt and saved', { [EPOCHS]: null }, {}, { fsyncsMax: 2, events: 'leader-epochs-lost' }],
  ['lost epochs are not rebuilt from invalid batches', { [EPOCHS]: null, '14.log': batches('14:3 15:4 3:9') }, {}, { scanned: 3, fsyncsMax: 3, events: 'leader-epochs-lost torn-write-truncated' }],
  ['an epoch of the last sealed segment is saved', { [EPOCHS]: epochs('1@10 2@12') }, { recoveryPoint: 14 }, { scanned: 4, fsyncsMax: 7 }],

  ['a clean log is not scanned', {}, CLEAN, { scanned: 0 }],
  ['a clean log retains an epoch that begins at its end, but no later one', { [EPOCHS]: epochs('1@10 2@12 3@13 4@15 5@16 6@17') }, CLEAN, { scanned: 0, epochs: '1@10 2@12 3@13 4@15 5@16' }],
  ['a clean log rebuilds lost epochs', { [EPOCHS]: null }, CLEAN, { scanned: 0, fsyncsMax: 2, events: 'leader-epochs-lost' }],
  ['a clean log reports missing snapshots', { '12.snapshot': null, '14.snapshot': null }, CLEAN, { scanned: 0, producers: WITHOUT_5, events: 'producer-snapshot-missing' }],
  ['a small clean log needs no snapshot', { ...NO_LOG, '10.checksums': NOTHING, '10.log': sized(UNSTORED_BYTES_MAX), [EPOCHS]: epochs('1@10') }, { ...CLEAN, recoveryPoint: 11 }, ONE_BATCH],
  ['a larger clean log reports a missing snapshot', { ...NO_LOG, '10.checksums': NOTHING, '10.log': sized(UNSTORED_BYTES_MAX + 1), [EPOCHS]: epochs('1@10') }, { ...CLEAN, recoveryPoint: 11 }, { ...ONE_BATCH, events: 'producer-snapshot-missing' }],
  ['a clean log with a torn end is scanned even without a recovery point', TORN, { ...CLEAN, recoveryPoint: 0 }, { fsyncsMax: 3, events: 'last-segment-corrupt torn-write-truncated' }],
  ['a clean log with a torn end scans its last segment, without the checkpoint', { ...TORN, ...MARKED }, { ...CLEAN, recoveryPoint: 13 }, { fsyncsMax: 4, removed: MARK, events: 'last-segment-corrupt torn-write-truncated' }],

  ['the scan begins at the checkpoint', MARKED, {}, FROM_MARK],
  ['a checkpoint raises the recovery point', MARKED, { recoveryPoint: 11 }, { ...FROM_MARK, fsyncsMax: 1 }],
  ['a checkpoint applies only to its own segment', { [MARK]: mark({ baseOffset: 12, leaderEpoch: 2 }), '13.snapshot': snapshot(5, 10, 11, 12) }, { recoveryPoint: 13 }, { ...FROM_MARK, scanned: 3, fsyncsMax: 6 }],
  ['a checkpoint without producers needs no snapshot', { [MARK]: mark({ hasProducers: false }) }, {}, { ...FROM_MARK, producers: '15' }],
  ['a checkpoint before the segment of the recovery point is ignored', { [MARK]: mark({ baseOffset: 12, leaderEpoch: 2, hasProducers: false }) }, {}, {}],
  ['a checkpoint without its snapshot is removed', { [MARK]: mark() }, {}, MARK_REMOVED],
  ['a checkpoint of other batches is removed', { ...MARKED, [MARK]: mark({ leaderEpoch: 2 }) }, {}, MARK_REMOVED],
  ['a checkpoint without its segment is removed', { [MARK]: mark({ baseOffset: 16 }) }, {}, MARK_REMOVED],
  ['a checkpoint is removed if the epochs are lost', { ...MARKED, [EPOCHS]: null }, {}, { ...MARK_REMOVED, fsyncsMax: 3, events: 'leader-epochs-lost' }],
  ['a checkpoint is removed if there is no recovery point', MARKED, { recoveryPoint: 0 }, { ...MARK_REMOVED, scanned: 6, producers: WITHOUT_5, fsyncsMax: 12 }],

  ['a replicated log ends at an epoch that its partition has not reached', WRONG_EPOCH, { ...REPLICATED, recoveryPoint: 15 }, { ...ENDS_AT_15, fsyncsMax: 4, events: 'header-corrupt unflushed-records-lost' }],
  ['the epoch of the partition is not corrupt', WRONG_EPOCH, { ...REPLICATED, expected: { leaderEpochMax: 9, hasGaps: false } }, WRONG_EPOCH_RETAINED],
  ['a high epoch that continues in the next segment is not corrupt', { '12.log': batches('12:2 13:9'), '14.log': batches('14:9 15:9') }, { ...REPLICATED, recoveryPoint: 13 }, { epochs: '1@10 2@12 9@13', scanned: 4, fsyncsMax: 7 }],
  ['the batch before a corrupt one is retained, even after a gap', { '14.log': batches('14:3 16:3 17:9') }, { ...REPLICATED, recoveryPoint: 15 }, { range: '10-17', epochs: '1@10 2@12 3@13', producers: '5 10 11 12 13 14 16', scanned: 3, fsyncsMax: 4, events: 'header-corrupt unflushed-records-lost' }],
  ['an epoch in the epoch file is not corrupt', { ...WRONG_EPOCH, [EPOCHS]: epochs('1@10 2@12 3@13 9@15') }, REPLICATED, WRONG_EPOCH_RETAINED],
  ['a sole replica does not compare epochs', WRONG_EPOCH, { expected: REPLICATED.expected }, WRONG_EPOCH_RETAINED],
  ['a log without expectations does not compare epochs', WRONG_EPOCH, { ...REPLICATED, expected: null }, WRONG_EPOCH_RETAINED],
  ['the batch after a checkpoint follows no gap', MARKED, { ...REPLICATED, recoveryPoint: 15 }, { ...FROM_MARK, fsyncsMax: 1 }],
]

for (const [name, changes, options, differences] of ROWS) {
  test(name, async () => {
    const [outcome, expected] = [await outcomeOf(changes, options), { ...INTACT, ...differences }]
    assert.deepEqual({ ...outcome, fsyncsMax: Math.max(outcome.fsyncsMax, expected.fsyncsMax) }, expected)
  })
}

test('no file that recovery has removed returns after a power failure, even if it was durable', async () => {
  for (const [name, changes, options, { removed }] of ROWS) {
    if (removed === undefined) continue
    const { fixture, recover } = setUp(changes, options)
    fixture.disk.syncAll()
    await recover()
    const { durableFiles } = fixture
    assert.deepEqual(
      removed.split(' ').filter((file) => file in durableFiles),
      [],
      name,
    )
  }
})

test('the index of aborted transactions survives if its name does', async () => {
  const log = Buffer.concat([batch(14, 3), batch(15, 4, { transactional: true }), ABORT])
  const { atRisk } = await outcomeOf({ '14.log': log, '14.txnindex': NOTHING }, { recoveryPoint: 17 })
  assert.equal(atRisk, '')
})

test('a power failure during the scan does not bring back a checkpoint that recovery has rejected', async () => {
  const seen: boolean[] = []
  const onChecked = (): void => void seen.push(MARK in fixture.durableFiles)
  const { fixture, recover } = setUp({ ...MARKED, [MARK]: mark({ leaderEpoch: 2 }) }, { onChecked })
  await recover()
  assert.deepEqual(seen, [false])
})

test('records that may have been acknowledged survive in a copy before recovery removes them from the log', async () => {
  const cases: [Changes, Partial<RecoveryOptions>, Buffer][] = [
    [WRONG_EPOCH, { ...REPLICATED, recoveryPoint: 15 }, batch(15, 9)],
    [{ '12.log': batches('12:2') }, { recoveryPoint: 13 }, LOG['14.log']!],
  ]
  for (const [changes, options, records] of cases) {
    const { fixture, disk, recover } = setUp(changes, options)
    fixture.disk.syncAll()
    const isIn = (files: Files, suffix: string): boolean =>
      Object.entries(files).some(([name, content]) => name.endsWith(suffix) && content.includes(records))
    const open = disk.open.bind(disk)
    let losses = 0
    disk.open = (path, how) => {
      const file = open(path, how)
      const truncate = file.truncate.bind(file)
      file.truncate = (size) => {
        truncate(size)
        if (!isIn(fixture.files, '.log') && !isIn(fixture.durableFiles, '.damaged')) losses++
      }
      return file
    }
    await recover()
    assert.deepEqual(
      [losses, isIn(fixture.durableFiles, '.damaged'), isIn(fixture.durableFiles, '.log')],
      [0, true, false],
    )
  }
})

test('an unreadable segment fails the recovery, which closes its files and changes no segment', async () => {
  for (const cleanShutdown of [false, true]) {
    const { fixture, disk, recover } = setUp({}, { cleanShutdown }, (path) => path.endsWith('14.log'))
    await assert.rejects(recover(), { code: 'EIO' })
    assert.deepEqual([disk.openFiles, fixture.files, fixture.events], [0, LOG, []])
  }
})

test('recovery reads no segment that a snapshot covers', async () => {
  for (const cleanShutdown of [false, true]) {
    const indexes = { '10.index': NOTHING, '12.index': NOTHING }
    const { recover } = setUp(indexes, { cleanShutdown }, (path) => /1[02]\.log$/.test(path))
    assert.equal((await recover()).logEndOffset, 16)
  }
})

test('a failed fsync fails the recovery, and records the offset from which the next one must rewrite the log', async () => {
  for (const [segment, unsure] of [
    ['12.log', '13.unsure'],
    ['14.log', '14.unsure'],
  ] as const) {
    const { fixture, disk, recover } = setUp({}, { recoveryPoint: 13 })
    fixture.disk.failNext({ operation: 'sync', code: 'EIO', path: `${DIRECTORY}/${namesOf(segment)[0]}` })
    await assert.rejects(recover(), { code: 'EIO' })
    assert.deepEqual(
      [Object.keys(fixture.files).filter((name) => name.endsWith('.unsure')), disk.openFiles],
      [[unsure], 0],
    )
  }
})

test('recovery closes the sealed segments, and stores their header checksums', async () => {
  const { fixture, recover } = setUp({}, { recoveryPoint: 14 })
  const { segments } = await recover()
  assert.deepEqual(
    [segments.map((one) => one.isOpen), segments.map((one) => one.hasIndexes), '12.checksums' in fixture.files],
    [[false, false, true], [false, false, true], true],
  )
  assert.throws(() => segments[1]!.activeIndexes, 'a sealed segment is not active')
})

test('the indexes cover the batches before a checkpoint and after it', async () => {
  const aborted = formatAbortedTransactions([{ producerId: 13, firstOffset: 13, lastOffset: 14, lastStableOffset: 15 }])
  for (const timesMs of [
    [NOW_MS + 9, NOW_MS],
    [NOW_MS, NOW_MS + 9],
  ]) {
    const two = timesMs.map((ms, index) => batch(14 + index, 3, { timestampsMs: [ms] }))
    const indexes = SegmentIndexes.empty(14)
    indexes.add(indexedBatch(two[0]!, 0), 0, 4096)
    const changes = {
      ...MARKED,
      [MARK]: mark({ indexes: indexes.end }),
      '14.log': Buffer.concat(two),
      '14.txnindex': aborted,
    }
    const { fixture, recover } = setUp(changes, {})
    const { segments } = await recover()
    assert.deepEqual(
      [segments[2]!.largestTimestamp, fixture.files['14.txnindex'], fixture.events],
      [NOW_MS + 9, aborted, ['log.recovering-from-checkpoint']],
    )
  }
})

/** Recovers the log, and stores the header checksums of its active segment. */
async function checksummed(changes: Changes, recoveryPoint: number) {
  const { fixture, recover } = setUp(changes, { recoveryPoint })
  const { segments, logEndOffset } = await recover()
  const active = segments.at(-1)!
  active.takeChecksums()()
  const ranges = (await active.storedChecksums()).map(({ from, to }) => [from, to])
  return { logEndOffset, ranges, file: fixture.files['14.checksums']! }
}

test('each batch gets one header checksum, however often it is scanned', async () => {
  const once = await checksummed({}, 16)
  assert.deepEqual(once.ranges, [[0, 2 * BYTES]])
  assert.deepEqual(await checksummed({}, 17), once)
  assert.deepEqual(await checksummed({ '14.checksums': once.file }, 16), once)
})

test('a sole replica retains a corrupt header even if it scans the log again', async () => {
  const { file } = await checksummed({}, 16)
  assert.equal((await checksummed({ ...WRONG_EPOCH, '14.checksums': file }, 17)).logEndOffset, 16)
})
