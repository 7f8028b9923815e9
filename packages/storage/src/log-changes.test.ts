import assert from 'node:assert/strict'
import { basename } from 'node:path'
import { mock, test } from 'node:test'
import { DiskError, SyncQueue } from '@ottla/base/disk'
import { batchRecordCount } from '@ottla/protocol/records'
import { fileName, fileNamesIn, offsetInName, segmentOffsetsIn } from './files/file-names.ts'
import { incarnationsIn } from './files/incarnation-file.ts'
import { Log } from './log.ts'
import { LogOfflineError } from './log-errors.ts'
import type { LogOptions } from './log-opening.ts'
import { ProducerStates } from './producers/producer-state.ts'
import { RECOVERY_CHECKPOINT_NAME } from './recovery/recovery-checkpoint.ts'
import { DEFAULT_LOG_SETTINGS } from './settings.ts'
import { compacted } from './testing/compaction-fixture.ts'
import { JournalFixture, segmentOf } from './testing/journal-fixture.ts'
import { DIRECTORY, LogFixture, NOW_MS, readBatches, testBatch } from './testing/log-fixture.ts'
import { ProcessDisk } from './testing/process-disk.ts'

/**
 * Segments 0, 4 and 8 with two batches of two records each. The batch at offset n has leader epoch n + 1, and its own
 * producer.
 */
async function threeSegments(options: Partial<LogOptions> = {}, syncMs = (_path: string) => 1) {
  const fixture = new LogFixture({ syncMs })
  const log = await fixture.finished(fixture.open(options))
  for (let offset = 0; offset < 12; offset += 2) {
    if (offset === 4 || offset === 8) log.roll()
    fixture.append(log, { count: 2, leaderEpoch: offset + 1, producerId: offset, producerEpoch: 0, baseSequence: 0 })
    await fixture.finished(log.whenSynced())
  }
  const lowered: number[] = []
  fixture.observer.lowerCheckpoints = async (offset) => void lowered.push(offset)
  return { fixture, log, lowered }
}

function stateOf({ logStartOffset, logEndOffset, retainedSegments, leaderEpochs, producers }: Log): string {
  const segments = retainedSegments.map(({ baseOffset }) => baseOffset)
  const epochs = leaderEpochs.entries.map(({ epoch, startOffset }) => `${epoch}@${startOffset}`)
  return `${logStartOffset}-${logEndOffset} segments ${segments} epochs ${epochs} producers ${producers.count}`
}

const UNCHANGED = '0-12 segments 0,4,8 epochs 1@0,3@2,5@4,7@6,9@8,11@10 producers 6'
const WITHOUT_OLDEST = '4-12 segments 4,8 epochs 5@4,7@6,9@8,11@10 producers 6'

// biome-ignore format: a table
const ROWS: [name: string, change: (changes: Log['changes']) => Promise<unknown>, expected: string, lowered: number[]][] = [
  ['a truncation at the log end offset changes nothing', (one) => one.truncateTo(12), UNCHANGED, []],
  ['a truncation removes later batches, epochs and producers', (one) => one.truncateTo(6), '0-6 segments 0,4 epochs 1@0,3@2,5@4 producers 3', [6]],
  ['a truncation within a batch removes the whole batch', (one) => one.truncateTo(11), '0-10 segments 0,4,8 epochs 1@0,3@2,5@4,7@6,9@8 producers 5', [11, 10]],
  ['a truncation to the log start offset empties the log', (one) => one.truncateTo(0), '0-0 segments 0 epochs  producers 0', [0]],
  ['a log continues at its start offset if the batch there is truncated', (one) => { one.advanceLogStartOffset(5); return one.truncateTo(5) }, '5-5 segments 5 epochs  producers 0', [5]],
  ['a truncation to a later start offset keeps the earlier producers', (one) => { one.advanceLogStartOffset(6); return one.truncateTo(6) }, '6-6 segments 0,4 epochs  producers 3', [6]],
  ['a restart removes everything', (one) => one.truncateFullyAndStartAt(30), '30-30 segments 30 epochs  producers 0', [0]],
  ['a segment that ends after the offset is retained', (one) => one.removeOldest(3), UNCHANGED, []],
  ['a segment that ends at the offset is deleted', (one) => one.removeOldest(4), WITHOUT_OLDEST, []],
  ['only the oldest segment is deleted', (one) => one.removeOldest(12), WITHOUT_OLDEST, []],
  ['the active segment is never deleted', (one) => Promise.all([1, 2, 3].map(() => one.removeOldest(12))), '8-12 segments 8 epochs 9@8,11@10 producers 6', []],
  ['a deletion does not lower the log start offset', (one) => { one.advanceLogStartOffset(7); return one.removeOldest(4) }, '7-12 segments 4,8 epochs 7@7,9@8,11@10 producers 6', []],
  ['a truncation waits for a deletion, and the log continues at its offset', (one) => Promise.all([one.removeOldest(4), one.truncateTo(2)]), '2-2 segments 2 epochs  producers 0', [2]],
]

for (const [name, change, expected, expectedLowered] of ROWS) {
  test(name, async () => {
    const { fixture, log, lowered } = await threeSegments()
    await fixture.finished(change(log.changes))
    log.verify()
    assert.deepEqual(
      [stateOf(log), lowered, log.syncedOffset, log.isUsable],
      [expected, expectedLowered, log.logEndOffset, true],
    )
    fixture.disk.crash()
    const names = fixture.disk.list(DIRECTORY).map((entry) => entry.name)
    assert.deepEqual(
      segmentOffsetsIn(names),
      log.retainedSegments.map(({ baseOffset }) => baseOffset),
    )
  })
}

test('a log is unchanged if its checkpoints cannot be lowered', async () => {
  const { fixture, log } = await threeSegments()
  fixture.observer.lowerCheckpoints = () => Promise.reject(new DiskError('Cannot write', 'ENOSPC'))
  await assert.rejects(fixture.finished(log.changes.truncateTo(6)), { code: 'ENOSPC' })
  assert.deepEqual([stateOf(log), log.isUsable, log.changes.isPartlyTruncated], [UNCHANGED, true, false])
})

test('a failed log deletes segments only if an append has failed on a full disk', async () => {
  type Row = [
    name: string,
    operation: 'write' | 'syncDirectory',
    code: string,
    act: (fixture: LogFixture, log: Log) => Promise<unknown>,
    canShrink: boolean,
    failedTruncation: number | null,
  ]
  const append: Row[3] = (fixture, log) => {
    fixture.append(log, { leaderEpoch: 11 })
    return log.whenSynced()
  }
  // biome-ignore format: a table
  const rows: Row[] = [
    ['an append on a full disk', 'write', 'ENOSPC', append, true, null],
    ['an append on a broken disk', 'write', 'EIO', append, false, null],
    ['a truncation on a full disk', 'syncDirectory', 'ENOSPC', (_, log) => log.changes.truncateTo(10), false, 10],
    ['a deletion on a full disk', 'syncDirectory', 'ENOSPC', (_, log) => log.changes.removeOldest(4), false, null],
  ]
  for (const [name, operation, code, act, canShrink, failedTruncation] of rows) {
    const { fixture, log } = await threeSegments()
    fixture.disk.failNext({ operation, code })
    await assert.rejects(fixture.finished(act(fixture, log)), LogOfflineError, name)
    assert.deepEqual(
      [log.changes.canShrink, log.changes.failedTruncation, log.logStartOffset],
      [canShrink, failedTruncation, 0],
      name,
    )
    const removal = fixture.finished(log.changes.removeOldest(4))
    if (canShrink) assert.equal((await removal)?.baseOffset, 0)
    else await assert.rejects(removal, LogOfflineError, name)
  }
})

test('a segment is deleted only when its successor is durable, and the start offset advances only when the deletion is', async () => {
  const fixture = new LogFixture({ syncMs: () => 1 })
  const log = await fixture.finished(fixture.open())
  fixture.append(log, { count: 4 })
  await fixture.finished(log.whenSynced())
  log.roll()
  const removal = log.changes.removeOldest(4)
  const seen = new Set<string>()
  for (let ms = 0; ms < 20; ms++) {
    await fixture.time.settle()
    seen.add(`${log.segmentCount} from ${log.logStartOffset}${log.changes.removal === null ? '' : ', removing'}`)
    await fixture.time.run(1)
  }
  assert.deepEqual([...seen], ['2 from 0', '1 from 0, removing', '1 from 4'])
  assert.equal((await fixture.finished(removal))?.baseOffset, 0)
})

test('no segment may be deleted during a truncation', async () => {
  const { fixture, log } = await threeSegments()
  const { changes } = log
  const state = () => [changes.isTruncating, changes.canShrink, changes.restartOffset]
  const restart = changes.truncateFullyAndStartAt(30, { epochs: [{ epoch: 20, startOffset: 25 }], producers: null })
  assert.deepEqual(state(), [true, false, 30])
  await fixture.finished(changes.ended())
  assert.equal(changes.isTruncating, false)
  await fixture.finished(restart)
  assert.deepEqual([...state(), log.leaderEpochs.epochAt(29)], [false, true, null, 20])
})

test('a deletion has ended only when it is durable', async () => {
  const { fixture, log } = await threeSegments()
  void log.changes.removeOldest(4)
  await fixture.finished(log.changes.ended())
  assert.equal(stateOf(log), WITHOUT_OLDEST)
})

test('each step of a truncation begins when the step before it is durable', async () => {
  const history = { epochs: [{ epoch: 20, startOffset: 25 }], producers: new ProducerStates(1000).toSnapshot() }
  // A step is an fsync (`.` is the directory), with the segments that exist while it runs.
  const restart = ['. [0,4,8]', '. [0]', '. []', '30.snapshot []', 'epochs []', '. []', '. [30]']
  const truncation = ['. [0,4,8]', '8.log [0,4,8]', 'epochs [0,4,8]', '. [0,4,8]']
  // biome-ignore format: a table
  const rows: [change: (changes: Log['changes'], log: Log, fixture: LogFixture) => Promise<void>, steps: string[]][] = [
    [(one) => one.truncateTo(10), truncation],
    [(one, log, fixture) => { fixture.append(log, { leaderEpoch: 11 }); return one.truncateTo(10) }, ['8.log [0,4,8]', ...truncation]],
    // A leader change starts another round while the truncation waits for the first.
    [(one, log, fixture) => { fixture.append(log, { leaderEpoch: 11 }); fixture.time.after(0.2, () => { log.leaderEpochs.assign(13, 13); log.startSync() }); return one.truncateTo(10) }, ['8.log [0,4,8]', 'epochs [0,4,8]', '. [0,4,8]', ...truncation]],
    [(one) => one.truncateFullyAndStartAt(30, history), restart],
    [(one, _, { disk }) => { disk.open(`${DIRECTORY}/${RECOVERY_CHECKPOINT_NAME}`, { create: true }).close(); return one.truncateFullyAndStartAt(30, history) }, ['. [0,4,8]', ...restart]],
  ]
  for (const [change, expected] of rows) {
    let onSync = (_name: string): unknown => null
    const { fixture, log } = await threeSegments({}, (path) => {
      onSync(
        path === DIRECTORY
          ? '.'
          : basename(path)
              .replace(/^0+/, '')
              .replace(/.*epoch.*/, 'epochs'),
      )
      return 1
    })
    const { disk, time } = fixture
    const [steps, startMs] = [[] as string[], time.monotonicMs()]
    onSync = (name) => time.after(0.5, () => steps.push(`${name} [${segmentOffsetsIn(fileNamesIn(disk, DIRECTORY))}]`))
    await fixture.finished(change(log.changes, log, fixture))
    assert.deepEqual([steps, time.monotonicMs() - startMs], [expected, expected.length])
  }
})

test('a truncation within a batch fails if the checkpoints cannot be lowered to the start of that batch', async () => {
  const { fixture, log } = await threeSegments()
  fixture.observer.lowerCheckpoints = async (offset) => {
    if (offset === 10) throw new DiskError('Cannot write', 'EIO')
  }
  await assert.rejects(fixture.finished(log.changes.truncateTo(11)), LogOfflineError)
})

test('a truncation dates the producers that it rebuilds by the wall clock, and so does a restart its segment', async () => {
  const { fixture, log } = await threeSegments({ settings: { ...DEFAULT_LOG_SETTINGS, agesByAppend: true } })
  fixture.time.jumpWall(2 * log.producers.expirationMs)
  await fixture.finished(log.changes.truncateTo(10))
  log.producers.removeExpired(fixture.time.wallMs())
  assert.deepEqual(
    log.producers.described().map((one) => one.producerId),
    [8],
  )
  await fixture.finished(log.changes.truncateFullyAndStartAt(30))
  for (let count = 0; count < 2; count++) log.append(testBatch(), 0, { leaderEpoch: 11, appendTimeMs: NOW_MS })
  assert.equal(log.segmentCount, 1)
})

test('a truncation or a replacement changes no segment until the journal can no longer restore its batches', async () => {
  const cleaned = { baseOffset: 0, sources: [], bytes: 0, removedTombstonesEnd: 0 }
  for (const change of [
    (log: Log) => log.changes.truncateTo(1),
    (log: Log) => log.changes.replaceCompacted(cleaned, log.compactableBelow(1)),
  ]) {
    const fixture = new JournalFixture()
    await fixture.start()
    const [log] = (await fixture.openLogs(1)) as [Log]
    await fixture.append([log])
    fixture.syncMs = (path) => (path === log.directory ? 1 : 10)
    const incarnations = () => incarnationsIn(fileNamesIn(fixture.disk, log.directory))
    const [old] = incarnations()
    const content = fixture.disk.readFile(segmentOf(log))
    const changing = change(log)
    await fixture.time.run(9)
    assert.deepEqual([incarnations().includes(old!), fixture.disk.readFile(segmentOf(log))], [true, content])
    await fixture.until<unknown>(changing)
    assert.deepEqual([incarnations().includes(old!), fixture.disk.waitingSyncs], [false, 0])
  }
})

const snapshotsOf = ({ disk }: LogFixture) =>
  fileNamesIn(disk, DIRECTORY).flatMap((name) => offsetInName(name, '.snapshot') ?? [])

test('a truncation removes the producer snapshots beyond the new end', async () => {
  const { fixture, log } = await threeSegments()
  assert.deepEqual(snapshotsOf(fixture), [4, 8])
  await fixture.finished(log.changes.truncateTo(6))
  assert.deepEqual(snapshotsOf(fixture), [4])
})

test('a tiered log retains the epochs of deleted segments, whose records are in the object store', async () => {
  const { fixture, log } = await threeSegments({ settings: { ...DEFAULT_LOG_SETTINGS, retainsEarlierEpochs: true } })
  await fixture.finished(log.changes.removeOldest(4))
  assert.deepEqual([log.logStartOffset, log.leaderEpochs.epochAt(0)], [4, 1])
})

test('a segment that cannot be renamed stays in the log, which stays online', async () => {
  const { fixture, log } = await threeSegments()
  fixture.disk.failNext({ operation: 'rename', code: 'EIO', path: `${DIRECTORY}/${fileName(0, '.log')}` })
  await assert.rejects(fixture.finished(log.changes.removeOldest(4)), DiskError)
  assert.deepEqual([stateOf(log), log.isUsable], [UNCHANGED, true])
})

test('a log on a full disk retains a segment whose successor is not durable', async () => {
  const { fixture, log } = await threeSegments()
  for (let count = 0; count < 2; count++) await fixture.finished(log.changes.removeOldest(8))
  log.roll()
  fixture.disk.failNext({ operation: 'write', code: 'ENOSPC' })
  fixture.append(log, { leaderEpoch: 11 })
  await assert.rejects(fixture.finished(log.whenSynced()), LogOfflineError)
  assert.deepEqual([await fixture.finished(log.changes.removeOldest(12)), log.logStartOffset], [null, 8])
})

test('a failed log accepts no change', async () => {
  const { fixture, log, lowered } = await threeSegments()
  log.takeOffline(new Error('failed'))
  assert.throws(() => log.changes.advanceLogStartOffset(4), LogOfflineError)
  await assert.rejects(fixture.finished(log.changes.truncateTo(6)), LogOfflineError)
  await assert.rejects(fixture.finished(log.changes.truncateFullyAndStartAt(30)), LogOfflineError)
  assert.deepEqual([stateOf(log), lowered], [UNCHANGED, []])
})

test('a truncation changes no file while a deletion is not durable, and stops if the log fails meanwhile', async () => {
  const { fixture, log } = await threeSegments()
  fixture.disk.holdSyncs(DIRECTORY)
  const changes = Promise.allSettled([log.changes.removeOldest(4), log.changes.truncateTo(6)])
  await fixture.time.run(50)
  log.takeOffline(new Error('failed'))
  fixture.disk.releaseSyncs()
  const [, truncation] = await fixture.finished(changes)
  assert.deepEqual([truncation.status, segmentOffsetsIn(fileNamesIn(fixture.disk, DIRECTORY))], ['rejected', [4, 8]])
})

test('a restart discards an epoch that a leader change adds meanwhile', async () => {
  const { fixture, log } = await threeSegments()
  const restart = log.changes.truncateFullyAndStartAt(30)
  await fixture.time.untilTrue(() => fixture.disk.exists(`${DIRECTORY}/${fileName(30, '.log')}`), 100)
  log.leaderEpochs.assign(13, 12)
  await fixture.finished(restart)
  assert.deepEqual(log.leaderEpochs.entries, [])
})

test('a cleaned segment replaces its sources only in a log that is still open and has not been truncated', async () => {
  // The records have no keys, so compaction removes all but those of the active segment.
  // biome-ignore format: a table
  const rows: [name: string, meanwhile: (log: Log) => unknown, segments: number[], isCompacted: boolean][] = [
    ['nothing happens', () => {}, [0, 8], true],
    ['the log is truncated', (log) => log.changes.truncateTo(6), [0, 4], false],
    ['the log fails', (log) => log.takeOffline(new Error('failed')), [0, 4, 8], false],
    ['the log is closing', (log) => void log[Symbol.asyncDispose](), [0, 4, 8], false],
  ]
  for (const [name, meanwhile, segments, isCompacted] of rows) {
    const { fixture, log } = await threeSegments()
    const replace = log.changes.replaceCompacted.bind(log.changes)
    log.changes.replaceCompacted = async (cleaned, sources) => {
      await meanwhile(log)
      return replace(cleaned, sources)
    }
    const { kind } = await compacted(log, fixture)
    const names = fileNamesIn(fixture.disk, DIRECTORY)
    assert.deepEqual([segmentOffsetsIn(names), kind === 'compacted'], [segments, isCompacted], name)
    if (segments.length === 2)
      assert.deepEqual(
        names.filter((one) => one.endsWith('.cleaned')),
        [],
        name,
      )
    if (!isCompacted) continue
    const batches = await fixture.finished(readBatches(log))
    assert.deepEqual(
      [batches.map((batch) => batchRecordCount(batch, 0)), snapshotsOf(fixture).at(-1)],
      [[0, 0, 0, 0, 2, 2], 8],
    )
  }
})

/** Closes the log, and opens it again from its summary, without an observer. */
async function reopened(fixture: LogFixture, log: Log, options: Partial<LogOptions> = {}): Promise<Log> {
  await fixture.finished(log[Symbol.asyncDispose]())
  return fixture.finished(Log.open({ ...fixture.options, remembered: log.summary, ...options }))
}

test('only a log that has changed since it was opened writes files when it is closed', async () => {
  // biome-ignore format: a table
  const rows: [name: string, change: (log: Log, fixture: LogFixture) => Promise<unknown>, isFsynced: boolean][] = [
    ['no change', async () => {}, false],
    ['a deletion below the start offset', (log, fixture) => fixture.finished(log.changes.removeOldest(4)), true],
    ['a truncation within a batch', (log, fixture) => fixture.finished(log.changes.truncateTo(11)), true],
    ['a compaction', (log, fixture) => compacted(log, fixture), true],
  ]
  for (const [name, change, isFsynced] of rows) {
    const { fixture, log: first } = await threeSegments()
    first.changes.advanceLogStartOffset(4)
    const log = await reopened(fixture, first)
    await change(log, fixture)
    const before = fixture.syncs.syncs.value
    await fixture.finished(log[Symbol.asyncDispose]())
    assert.equal(fixture.syncs.syncs.value > before, isFsynced, name)
  }
})

test('a deletion or a compaction removes the producer snapshots of its segments, and no others', async () => {
  const { fixture, log } = await threeSegments()
  for (let count = 0; count < 3; count++) {
    log.roll()
    fixture.append(log, { leaderEpoch: 11 })
    await fixture.finished(log.whenSynced())
  }
  for (let count = 0; count < 2; count++) await fixture.finished(log.changes.removeOldest(8))
  assert.deepEqual(snapshotsOf(fixture), [8, 12, 13, 14])
  await compacted(log, fixture)
  assert.deepEqual(snapshotsOf(fixture), [8, 13, 14])
})

test('a deletion that waits for an fsync is dropped if a truncation begins meanwhile', async () => {
  const { fixture, log } = await threeSegments()
  for (let count = 0; count < 2; count++) await fixture.finished(log.changes.removeOldest(8))
  log.roll()
  const [removed] = await fixture.finished(Promise.all([log.changes.removeOldest(12), log.changes.truncateTo(10)]))
  assert.deepEqual([removed, stateOf(log)], [null, '8-10 segments 8 epochs 9@8 producers 5'])
})

test('a segment whose renaming cannot be undone takes the log offline', async () => {
  const { fixture, log } = await threeSegments()
  for (const suffix of ['.index', '.log.deleted'])
    fixture.disk.failNext({ operation: 'rename', code: 'EIO', path: `${DIRECTORY}/${fileName(0, suffix)}` })
  await assert.rejects(fixture.finished(log.changes.removeOldest(4)), LogOfflineError)
})

test('a replacement stops before its first rename, and afterwards a truncation waits for it', async () => {
  type Row = [name: string, meanwhile: (log: Log, fixture: LogFixture) => unknown, outcome: unknown, segments: number[]]
  const truncate = (log: Log) => log.changes.truncateTo(2).catch(() => {})
  // biome-ignore format: a table
  const rows: Row[] = [
    ['the log begins to close', (log) => log[Symbol.asyncDispose](), false, [0, 4, 8]],
    ['the cleaned files are removed', (log) => log.changes.removeCleanedFiles(), false, [0, 4, 8]],
    ['a rename fails', (_, { disk }) => disk.failNext({ operation: 'rename', code: 'EIO' }), 'offline', [0, 4, 8]],
    ['a truncation begins during the renames', (log, { time }) => time.sleep(0.5).then(() => truncate(log)), true, [0]],
    ['the log fails while that truncation waits', (log, { time }) => { time.after(0.7, () => log.takeOffline(new Error('failed'))); return time.sleep(0.5).then(() => truncate(log)) }, true, [0, 8]],
  ]
  for (const [name, meanwhile, ...expected] of rows) {
    const { fixture, log } = await threeSegments()
    const replace = log.changes.replaceCompacted.bind(log.changes)
    let outcome: unknown
    log.changes.replaceCompacted = async (cleaned, sources) => {
      const replaced = replace(cleaned, sources).catch((error) => error instanceof LogOfflineError && 'offline')
      outcome = (await Promise.all([replaced, meanwhile(log, fixture)]))[0]
      return false
    }
    await compacted(log, fixture)
    assert.deepEqual([outcome, segmentOffsetsIn(fileNamesIn(fixture.disk, DIRECTORY))], expected, name)
  }
})

test('a failed log with a journal refuses a replacement, and leaves its files to recovery', async () => {
  const fixture = new JournalFixture()
  await fixture.start()
  const log = (await fixture.openLogs(1))[0]!
  const [sources, path] = [log.compactableBelow(1), `${DIRECTORY}/${fileName(0, '.log.cleaned')}`]
  fixture.disk.replaceFile(path, Buffer.alloc(0))
  log.takeOffline(new Error('failed'))
  const cleaned = { baseOffset: 0, sources: [], bytes: 0, removedTombstonesEnd: 0 }
  assert.equal(await fixture.until(log.changes.replaceCompacted(cleaned, sources)), false)
  log.changes.removeCleanedFiles()
  assert.equal(fixture.disk.exists(path), true)
})

test('a second restart is refused, and does not hide the first', async () => {
  const { fixture, log } = await threeSegments()
  const first = log.changes.truncateFullyAndStartAt(30)
  await assert.rejects(log.changes.truncateFullyAndStartAt(40))
  assert.equal(log.changes.restartOffset, 30)
  await fixture.finished(first)
})

test('a truncation fails if its log is abandoned meanwhile', async () => {
  const { fixture, log } = await threeSegments()
  const outcomes = await fixture.finished(Promise.allSettled([log.changes.truncateTo(6), log.abandon()]))
  assert.deepEqual(
    outcomes.map((one) => one.status === 'rejected' && one.reason instanceof LogOfflineError),
    [true, false],
  )
})

test('a truncation first makes the removal of a recovery checkpoint and of segment markers durable', async () => {
  for (const [hasCheckpoint, hasMarker] of [
    [true, false],
    [false, true],
    [false, false],
  ]) {
    const { fixture, log } = await threeSegments()
    if (!hasMarker) fixture.disk.remove(`${DIRECTORY}/.ottla_segment_4_8`)
    const path = `${DIRECTORY}/${RECOVERY_CHECKPOINT_NAME}`
    if (hasCheckpoint) fixture.disk.replaceFile(path, Buffer.alloc(1))
    const syncNames = mock.method(fixture.disk, 'syncNames', () => Promise.reject(new DiskError('Cannot fsync', 'EIO')))
    await assert.rejects(fixture.finished(log.changes.truncateTo(6)), LogOfflineError)
    syncNames.mock.restore()
    assert.deepEqual([fixture.disk.exists(path), log.segmentCount], [false, hasCheckpoint || hasMarker ? 3 : 2])
  }
})

test('a truncation reads no segment before its snapshot, and a restart closes the snapshot that it writes', async () => {
  const { fixture, log: first } = await threeSegments()
  const disk = new ProcessDisk(fixture.disk, { isUnreadable: (path) => path.endsWith(fileName(0, '.log')) })
  const log = await reopened(fixture, first, { disk, syncs: new SyncQueue(disk) })
  await fixture.finished(log.changes.truncateTo(10))
  assert.equal(log.producers.count, 5)
  const producers = new ProducerStates(1000).toSnapshot()
  await fixture.finished(log.changes.truncateFullyAndStartAt(30, { epochs: [], producers }))
  await fixture.finished(log[Symbol.asyncDispose]())
  assert.equal(disk.openFiles, 0)
})

test('a truncation fails if it cannot read the batches from which it rebuilds the producers', async () => {
  const { fixture, log: first } = await threeSegments()
  const disk = new ProcessDisk(fixture.disk, { isUnreadable: (path) => path.endsWith(fileName(0, '.log')) })
  const log = await reopened(fixture, first, { disk, syncs: new SyncQueue(disk) })
  fixture.disk.replaceFile(`${DIRECTORY}/${fileName(4, '.snapshot')}`, Buffer.alloc(0))
  await assert.rejects(fixture.finished(log.changes.truncateTo(6)), LogOfflineError)
})
