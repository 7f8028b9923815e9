import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileName, fileNamesIn } from '../files/file-names.ts'
import type { Log } from '../log.ts'
import type { LogOptions } from '../log-opening.ts'
import { LogFiles } from '../segment/log-files.ts'
import { DIRECTORY, LogFixture, readBatches } from '../testing/log-fixture.ts'
import { ProcessDisk } from '../testing/process-disk.ts'
import { batchesAt, SegmentFiles } from '../testing/segment-files.ts'
import { type FoundLog, findLosses } from './missing-segments.ts'
import { writeRecoveryCheckpoint } from './recovery-checkpoint.ts'

/** `10-12` is a segment with those offsets, `10_12` a marker, and `s10` the start marker. Other names are empty files. */
function filesOf(text: string): Record<string, Buffer> {
  const entries = text.split(' ').map((word): [string, Buffer] => {
    const [, from, to] = /^(\d+)-(\d+)$/.exec(word)?.map(Number) ?? []
    if (from !== undefined)
      return [`${from}.log`, batchesAt(...Array.from({ length: to! - from }, (_, at) => from + at))]
    return [word.replace(/^\d+_/, '.ottla_segment_$&').replace(/^s(?=\d)/, '.ottla_start_'), Buffer.alloc(0)]
  })
  return Object.fromEntries(entries)
}

const describe = (ranges: readonly ({ from: number; to: number } | null)[]): string =>
  ranges.flatMap((one) => (one === null ? [] : `${one.from}-${one.to}`)).join(' ')

async function lossesIn(files: Record<string, Buffer>, known: Partial<FoundLog>): Promise<string> {
  const fixture = new SegmentFiles(files)
  const state = { hasDeleted: false, cleanShutdown: false, recoveryPoint: 99, logStartOffset: 0, compactedOffset: 0 }
  const log = { disk: fixture.disk, directory: DIRECTORY, names: fixture.names, ...state, ...known }
  const { missing, lostEnd } = await fixture.finished(findLosses(log))
  return describe([...missing, lostEnd])
}

const from = (startOffset: number) => ({ recorded: { startOffset } })
const stopped = (logEndOffset: number, ...bases: number[]) => ({
  cleanShutdown: true,
  recorded: { startOffset: 0, atShutdown: { logEndOffset, segments: bases.map((baseOffset) => ({ baseOffset })) } },
})
const UNSYNCED = { recoveryPoint: 0 }

// biome-ignore format: a table
const ROWS: [name: string, files: string, known: Partial<FoundLog>, lost: string][] = [
  ['a whole log needs no markers', '0-2 2-4 4-6', from(0), ''],

  ['a log that begins at its start marker is whole', '4-6 s4', from(0), ''],
  ['so is one whose deletion a crash has interrupted', '2-4 4-6 s4', from(0), ''],
  ['the later of two start markers counts', '4-6 s2 s4', from(0), ''],
  ['a log that begins after its start marker has lost segments', '4-6 s2', { hasDeleted: true }, '2-4'],
  ['deleted records are not missing', '4-6 s0', { ...from(3), logStartOffset: 3 }, '3-4'],
  ['without the start marker, the checkpoint counts', '4-6', from(2), '2-4'],
  ['without either, nothing is known', '4-6', {}, ''],
  ['the checkpoint of an earlier release may lag behind a deletion', '4-6', { ...from(2), hasDeleted: true }, ''],
  ['a log with segment markers is not of an earlier release', '4-6 2_4', { ...from(2), hasDeleted: true }, '2-4'],
  ['segments beyond the old end were imported', '4-6', stopped(3, 0), ''],
  ['segments at the old end were not', '4-6', stopped(4, 0, 4), '0-4'],
  ['imported segments may follow an empty one', '0-0 4-6', stopped(0, 0), ''],

  ['a gap is a loss, whatever else is lost', '0-2 4-6 8-9', {}, '2-4 6-8'],
  ['a gap below the start offset is none', '0-2 4-6 8-9', { logStartOffset: 4 }, '6-8'],
  ['a crash may leave a gap at the recovery point', '0-2 4-6', { recoveryPoint: 2 }, ''],
  ['but not below it', '0-2 4-6', { recoveryPoint: 3 }, '2-4'],
  ['nor after a clean shutdown', '0-2 4-6', { ...UNSYNCED, cleanShutdown: true }, '2-4'],
  ['nor below a marker', '0-2 4-6 6-7 4_6', UNSYNCED, '2-4'],
  ['nor where a marker names a segment', '0-2 4-6 0_2', UNSYNCED, '2-4'],
  ['the records of the last marked segment may be lost in a crash', '0-2 2-2 4-6 0_2', UNSYNCED, ''],
  ['the marker of a gap does not hide a part that has not returned', '0-2 2-4 6-7 5_6', {}, '4-6'],
  ['a marker accepts a gap', '0-2 4-6 0_4', {}, ''],
  ["Kafka's compaction leaves gaps", '0-2 4-6', { compactedOffset: 4 }, ''],
  ['but only in the compacted records', '0-2 4-6', { compactedOffset: 3 }, '2-4'],
  ['and only in a log that may be imported', '0-2 4-6', { compactedOffset: 4, recorded: { mayBeImported: false } }, '2-4'],
  ['the summary shows a loss in any log', '0-2 4-6', { ...stopped(6, 0, 2, 4), compactedOffset: 4 }, '2-4'],
  ["Ottla's does not", '0-2 0.checksums 4-6', { compactedOffset: 4 }, '2-4'],
  ['an index shows a loss in any log', '0-2 2.index 4-6', { compactedOffset: 4 }, '2-4'],
  ['so does a marker', '0-2 3_4 4-6', { compactedOffset: 4 }, '2-4'],
  ['but not a file outside the gap', '0-2 1.snapshot 4.snapshot 4-6', { compactedOffset: 4 }, ''],
  ['nor the index of an empty segment', '0-2 2-2 2.index 4-6', { compactedOffset: 4 }, ''],

  ['an earlier release has merged segments', '0-4 4-6 0_2 2_4', {}, ''],
  ["an earlier release has merged segments before a gap of Kafka's", '0-3 0.checksums 4-6 0_2 2_4', {}, ''],
  ['an earlier release has deleted segments', '4-6 s4 0_2 2_4', from(0), ''],
  ['an earlier release has truncated the log', '0-3 0_2 2_4', {}, ''],
  ['an earlier release has emptied the log', '0-0 0_2 2_4', {}, ''],

  ['a marker names the newest segment', '0-2 0_2', {}, '2-Infinity'],
  ['so does the marker of the next one', '0-2 2_4', {}, '2-Infinity'],
  ['a clean shutdown knows the end', '0-2', stopped(5, 0, 2), '2-5'],
  ['so does its checkpoint', '0-2 0_2', { cleanShutdown: true, recoveryPoint: 5 }, '2-5'],
  ['markers without any segment are a loss', '0_2', { logStartOffset: 1 }, '1-Infinity'],
  ['a new log has neither', 's0', {}, ''],
]

for (const [name, files, known, lost] of ROWS)
  test(name, async () => assert.equal(await lossesIn(filesOf(files), known), lost))

test('a torn segment leaves no gap unless a file shows another segment there, and a wrong index changes nothing', async () => {
  const torn = { ...filesOf('4-6'), '0.log': batchesAt(0, 1, 2).subarray(0, -5) }
  assert.equal(await lossesIn(torn, {}), '')
  assert.equal(await lossesIn({ ...torn, ...filesOf('3.index') }, {}), '2-4')
  for (const position of [0, 7, 1000]) {
    const index = { '0.index': Buffer.from([0, 0, 0, 1, 0, 0, position >> 8, position & 255]) }
    assert.equal(await lossesIn({ ...filesOf('0-2 4-6'), ...index }, {}), '2-4')
    assert.equal(await lossesIn({ ...filesOf('0-4 4-6'), ...index }, {}), '')
  }
})

test('a segment is read from its last index entry, and not at all if it has its marker', async () => {
  const second = batchesAt(0).length
  const files = { ...filesOf('2-4 2_4 4-6'), '0.log': Buffer.concat([Buffer.alloc(second), batchesAt(1)]) }
  const fixture = new SegmentFiles({
    ...files,
    '0.index': Buffer.from([0, 0, 0, 1, 0, 0, 0, second]),
    '1.index': Buffer.alloc(0),
  })
  const disk = new ProcessDisk(fixture.disk, { isUnreadable: (path) => /[24]\.log$/.test(path) })
  const state = { hasDeleted: false, cleanShutdown: true, recoveryPoint: 6, logStartOffset: 0, compactedOffset: 0 }
  const losses = await fixture.finished(findLosses({ disk, directory: DIRECTORY, names: fixture.names, ...state }))
  assert.deepEqual([losses, disk.openFiles], [{ missing: [], lostEnd: null, areSomeLeft: true }, 0])
})

/** A log with a segment for every two of the offsets 0 to 9. */
class GappedLog extends LogFixture {
  log!: Log

  static async make(): Promise<GappedLog> {
    const one = new GappedLog()
    one.log = await one.open()
    for (let offset = 0; offset < 10; offset++) {
      if (offset % 2 === 0) one.log.roll()
      one.append(one.log)
      await one.finished(one.log.whenSynced())
    }
    return one
  }

  /** Reopens the log after the `.log` files of these segments were moved away, and all others were put back. */
  async without(away: readonly number[], options: Partial<LogOptions> = {}): Promise<Log> {
    await this.finished(this.log[Symbol.asyncDispose]())
    for (const offset of [0, 2, 4, 6, 8]) {
      const paths = [`${DIRECTORY}/${fileName(offset, '.log')}`, `/data/${offset}`]
      const [from, to] = away.includes(offset) ? paths : paths.toReversed()
      if (this.disk.exists(from!)) this.disk.rename(from!, to!)
    }
    this.log = await this.finished(this.open({ cleanShutdown: true, recoveryPoint: this.log.logEndOffset, ...options }))
    return this.log
  }

  async state(): Promise<string> {
    const offsets = (await this.finished(readBatches(this.log))).map((batch) => batch.readBigInt64BE(0)).join('')
    return `from ${this.log.logStartOffset}: ${offsets}, without ${describe(this.log.missing)}`
  }

  get markers(): string {
    const names = fileNamesIn(this.disk, DIRECTORY).map(
      (name) => /^\.ottla_(?:segment_|s)(?:tart_)?(.*)/.exec(name)?.[1],
    )
    return names.filter(Boolean).join(' ')
  }
}

test('a log serves the rest, keeps its start, and serves each segment that returns', async () => {
  const one = await GappedLog.make()
  assert.equal(one.markers, '0_2 2_4 4_6 6_8 0')
  await one.without([0, 4, 6])
  assert.deepEqual([await one.state(), one.markers], ['from 0: 2389, without 0-2 4-8', '7_8 0'])
  assert.deepEqual(
    [2, 4].map((offset) => one.disk.exists(`${DIRECTORY}/${fileName(offset, '.index')}`)),
    [true, true],
  )
  const closed = one.log
  await one.without([0, 6])
  assert.equal(closed.summary, null)
  assert.equal(await one.state(), 'from 0: 234589, without 0-2 6-8')
  await one.without([])
  assert.deepEqual([await one.state(), one.markers], ['from 0: 0123456789, without ', '0_2 2_4 4_6 6_8 0'])
})

test('retention moves the start up to a gap, and past it only with the next segment', async () => {
  const one = await GappedLog.make()
  await one.finished((await one.without([2])).changes.removeOldest(4))
  assert.deepEqual([await one.state(), one.markers], ['from 2: 456789, without 2-4', '4_6 6_8 2'])
  assert.equal((await one.without([])).missing.length, 0)
  assert.equal(await one.state(), 'from 2: 23456789, without ')
  const log = await one.without([2])
  log.changes.advanceLogStartOffset(3)
  assert.equal(await one.state(), 'from 3: 456789, without 3-4')
  await one.finished(log.changes.removeOldest(6))
  assert.deepEqual([await one.state(), one.markers], ['from 6: 6789, without ', '6_8 6'])
})

for (const [offset, state, markers] of [
  [9, 'from 0: 238, without 0-2 4-8', '7_8 0'],
  [8, 'from 0: 23, without 0-2', '0'],
  [5, 'from 0: 23, without 0-2', '0'],
  [1, 'from 0: , without ', '0'],
] as const) {
  test(`a truncation to offset ${offset} keeps the start, and forgets the gaps after it`, async () => {
    const one = await GappedLog.make()
    await one.finished((await one.without([0, 4, 6])).changes.truncateTo(offset))
    assert.deepEqual([await one.state(), one.markers], [state, markers])
  })
}

test('the owner lets a log continue after its lost end, be fetched again from a gap, or stay as it is', async () => {
  const one = await GappedLog.make()
  await assert.rejects(one.without([8], { onLosses: () => Promise.reject(new Error('Wait')) }), /Wait/)
  const log = await one.without([8], { onLosses: async ({ lostEnd }) => ({ continueAt: lostEnd!.to }) })
  assert.deepEqual([await one.state(), one.append(log)], ['from 0: 01234567, without 8-10', 10])
  await one.without([])
  assert.equal(await one.state(), 'from 0: 012345678910, without ')
  await one.without([2, 6], { onLosses: async () => ({ refetchFrom: 6 }) })
  assert.deepEqual([await one.state(), one.markers], ['from 0: 0145, without 2-4', '3_4 0'])
  assert.equal(one.disk.exists(`${DIRECTORY}/${fileName(6, '.index')}`), false)
})

test("a follower remembers its leader's gaps across a crash", async () => {
  const one = new GappedLog()
  one.log = await one.open()
  for (const offset of [2, 6]) {
    one.log.skipMissing(offset)
    one.log.appendAsFollower(batchesAt(offset), 0)
    await one.finished(one.log.whenSynced())
  }
  assert.equal(await one.state(), 'from 0: 26, without 0-2 3-6')
  const others = fileNamesIn(one.disk, DIRECTORY).filter((name) => !/^(\d{20}\.|leader-epoch)/.test(name))
  assert.deepEqual(others, ['.ottla_segment_5_6', '.ottla_start_0'])
  const lease = await one.finished(
    Promise.resolve(one.log.read({ offset: 0, maxOffset: 2, maxBytes: 999, minOneBatch: true })),
  )
  assert.equal(lease.kind, 'end')
  one.disk.killProcess()
  one.log = await one.finished(one.open())
  assert.equal(await one.state(), 'from 0: 26, without 0-2 3-6')
})

test('the gaps of a mirrored or restored log are no losses, even without its markers', async () => {
  const one = new GappedLog()
  one.log = await one.open()
  for (const offset of [3, 5, 9]) {
    one.log.roll()
    one.log.appendAsFollower(batchesAt(offset), 0)
    await one.finished(one.log.whenSynced())
  }
  assert.equal(one.markers, '0_4 4_6 0')
  for (const name of fileNamesIn(one.disk, DIRECTORY))
    if (name.startsWith('.ottla_')) one.disk.remove(`${DIRECTORY}/${name}`)
  await one.without([], { recorded: { startOffset: 0 } })
  assert.equal(await one.state(), 'from 0: 359, without ')
})

test('after a crash, a gap without markers is a loss below the cleaner offset or the recovery checkpoint', async () => {
  for (const hasCheckpoint of [false, true]) {
    const one = await GappedLog.make()
    await one.finished(one.log[Symbol.asyncDispose]())
    for (const name of fileNamesIn(one.disk, DIRECTORY))
      if (name.startsWith('.ottla_')) one.disk.remove(`${DIRECTORY}/${name}`)
    const indexes = one.log.summary!.activeIndexes
    const checkpoint = { baseOffset: 8, offset: 9, position: 1, leaderEpoch: 0, hasProducers: false, indexes }
    if (hasCheckpoint) writeRecoveryCheckpoint(new LogFiles(one.options), checkpoint)
    await one.without([4], { cleanShutdown: false, recoveryPoint: 1, compactedOffset: hasCheckpoint ? 0 : 8 })
    assert.equal(await one.state(), 'from 0: 01236789, without 4-6')
  }
})

test('a log whose segment was removed while it was open leaves no summary', async () => {
  for (const isRemoved of [false, true]) {
    const { log, disk, time } = await GappedLog.make()
    if (isRemoved) disk.remove(`${DIRECTORY}/${fileName(6, '.log')}`)
    await time.until(log[Symbol.asyncDispose]())
    assert.equal(log.summary === null, isRemoved)
  }
})
