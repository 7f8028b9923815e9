import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { segmentOffsetsIn } from './files/file-names.ts'
import type { Log } from './log.ts'
import { LogOfflineError } from './log-errors.ts'
import { DIRECTORY, LogFixture } from './testing/log-fixture.ts'

/** Segments 0, 4 and 8 with two batches of two records each. The batch at offset n has leader epoch n + 1, and its own producer. */
async function threeSegments() {
  const fixture = new LogFixture({ syncMs: () => 1 })
  const log = await fixture.finished(fixture.open())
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
  await fixture.finished(restart)
  assert.deepEqual([...state(), log.leaderEpochs.epochAt(29)], [false, true, null, 20])
})
