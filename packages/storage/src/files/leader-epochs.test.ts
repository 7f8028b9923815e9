import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DIRECTORY, LogFixture } from '../testing/log-fixture.ts'
import { type EpochEnd, LeaderEpochs, parseLeaderEpochs } from './leader-epochs.ts'

function epochsOf(...entries: [number, number][]): { epochs: LeaderEpochs; fixture: LogFixture } {
  const fixture = new LogFixture()
  fixture.disk.makeDirectory(DIRECTORY)
  const epochs = LeaderEpochs.load(fixture, DIRECTORY)
  for (const [epoch, startOffset] of entries) epochs.assign(epoch, startOffset)
  return { epochs, fixture }
}

const pairs = (epochs: LeaderEpochs) => epochs.entries.map(({ epoch, startOffset }) => [epoch, startOffset])

test('an epoch ends at the start offset of the next epoch, and the latest epoch ends at the log end offset', () => {
  const { epochs } = epochsOf([2, 0], [4, 10], [5, 30])
  assert.deepEqual(epochs.endOffsetFor(5, 99), { epoch: 5, endOffset: 99 })
  assert.deepEqual(epochs.endOffsetFor(4, 99), { epoch: 4, endOffset: 30 })
  assert.deepEqual(
    epochs.endOffsetFor(3, 99),
    { epoch: 2, endOffset: 10 },
    'an unknown epoch resolves to the largest epoch below it',
  )
  assert.deepEqual(
    epochs.endOffsetFor(1, 99),
    { epoch: 1, endOffset: 0 },
    'an epoch older than all others ends at the log start',
  )
  assert.equal(epochs.endOffsetFor(6, 99), null)
  assert.equal(epochsOf().epochs.endOffsetFor(0, 99), null)
})

test('a new epoch replaces the epochs that start at or after its start offset, and an older epoch is ignored', () => {
  const { epochs } = epochsOf([1, 0], [2, 10], [3, 10])
  assert.deepEqual(pairs(epochs), [
    [1, 0],
    [3, 10],
  ])
  epochs.assign(2, 20)
  epochs.assign(3, 40)
  assert.deepEqual(pairs(epochs), [
    [1, 0],
    [3, 10],
  ])
  assert.deepEqual([epochs.epochAt(9), epochs.epochAt(10)], [1, 3])
})

test('truncation removes the epochs outside the log, and moves the first epoch to the log start offset', () => {
  const { epochs } = epochsOf([1, 0], [2, 10], [3, 20])
  epochs.truncateFromEnd(20)
  epochs.truncateFromStart(15)
  assert.deepEqual(pairs(epochs), [[2, 15]])
})

test('the leader epoch checkpoint uses Kafka’s format, and survives a crash after a save and a directory fsync', async () => {
  const { epochs, fixture } = epochsOf([1, 0], [2, 10])
  fixture.disk.syncAll()
  assert.equal(await epochs.save(), true)
  await fixture.syncs.syncNames(DIRECTORY)
  fixture.disk.crash()
  const path = `${DIRECTORY}/leader-epoch-checkpoint`
  assert.equal(fixture.disk.readFile(path).toString(), '0\n2\n1 0\n2 10\n')
  assert.deepEqual(pairs(LeaderEpochs.load(fixture, DIRECTORY)), [
    [1, 0],
    [2, 10],
  ])
})

test('a corrupt leader epoch checkpoint is treated as missing, so that it is rebuilt from the log', () => {
  const { fixture } = epochsOf()
  for (const text of ['1\n0\n', '0\n2\n1 0\n', '0\n1\n1\n', '0\n1\nx 0\n', '', '0\n2\n3 0\n1 5\n']) {
    fixture.disk.replaceFile(`${DIRECTORY}/leader-epoch-checkpoint`, Buffer.from(text))
    const epochs = LeaderEpochs.load(fixture, DIRECTORY)
    assert.deepEqual([epochs.isLost, epochs.entries], [true, []], text)
  }
})

/** The entries, as `epoch@startOffset`. */
const textOf = ({ entries }: LeaderEpochs) =>
  entries.map(({ epoch, startOffset }) => `${epoch}@${startOffset}`).join(' ')

async function savedEpochs(): Promise<LeaderEpochs> {
  const { epochs } = epochsOf([2, 10], [4, 20], [7, 30])
  await epochs.save()
  return epochs
}

test('a follower truncates to the end of the largest epoch that is not above its own', async () => {
  const epochs = await savedEpochs()
  // biome-ignore format: a table
  const rows: [requested: number, expected: EpochEnd | null][] = [
    [-1, null],
    [0, { epoch: 0, endOffset: 10 }],
    [2, { epoch: 2, endOffset: 20 }],
    [3, { epoch: 2, endOffset: 20 }],
    [6, { epoch: 4, endOffset: 30 }],
    [7, { epoch: 7, endOffset: 45 }],
    [8, null],
  ]
  for (const [requested, expected] of rows)
    assert.deepEqual(epochs.endOffsetFor(requested, 45), expected, `${requested}`)
  assert.deepEqual(
    [9, 10, 19, 20, 45].map((offset) => epochs.epochAt(offset)),
    [-1, 2, 2, 4, 7],
  )
  assert.deepEqual([epochs.latestEpoch, epochs.latestStartOffset], [7, 30])
  epochs.clear()
  assert.deepEqual([epochs.latestEpoch, epochs.latestStartOffset], [-1, -1])
  epochs.assign(-1, 0)
  assert.equal(textOf(epochs), '', 'a batch without an epoch')
  epochs.assign(0, 0)
  assert.equal(textOf(epochs), '0@0')
})

test('each change leaves these epochs, and makes the checkpoint stale unless recovery would repeat it', async () => {
  // biome-ignore format: a table
  const rows: [name: string, change: (epochs: LeaderEpochs) => void, entries: string, isDirty: boolean][] = [
    ['a newer epoch', (one) => one.assign(8, 31), '2@10 4@20 7@30 8@31', true],
    ['a newer epoch replaces one without records', (one) => one.assign(8, 30), '2@10 4@20 8@30', true],
    ['a newer epoch replaces all later ones', (one) => one.assign(8, 11), '2@10 8@11', true],
    ['the latest epoch again', (one) => one.assign(7, 30), '2@10 4@20 7@30', false],
    ['the latest epoch continues', (one) => one.assign(7, 31), '2@10 4@20 7@30', false],
    ['the latest epoch begins earlier', (one) => one.assign(7, 29), '2@10 4@20 7@29', true],
    ['an older epoch', (one) => one.assign(6, 25), '2@10 4@20 7@30', false],
    ['the end is after the start of an epoch', (one) => one.truncateFromEnd(31), '2@10 4@20 7@30', false],
    ['the end is at the start of an epoch', (one) => one.truncateFromEnd(30), '2@10 4@20', true],
    ['an epoch is truncated and returns', (one) => { one.truncateFromEnd(30); one.assign(7, 30) }, '2@10 4@20 7@30', false],
    ['the start is before all epochs', (one) => one.truncateFromStart(9), '2@10 4@20 7@30', false],
    ['the start is at the first epoch', (one) => one.truncateFromStart(10), '2@10 4@20 7@30', false],
    ['the start is in the first epoch', (one) => one.truncateFromStart(19), '2@19 4@20 7@30', false],
    ['the start is at a later epoch', (one) => one.truncateFromStart(20), '4@20 7@30', false],
    ['the start is in the latest epoch', (one) => one.truncateFromStart(40), '7@40', false],
    ['the start moves while an epoch is unsaved', (one) => { one.assign(8, 35); one.truncateFromStart(30) }, '7@30 8@35', true],
    ['all epochs are removed', (one) => one.clear(), '', true],
  ]
  for (const [name, change, entries, isDirty] of rows) {
    const epochs = await savedEpochs()
    change(epochs)
    assert.deepEqual(
      [textOf(epochs), epochs.isDirty, await epochs.save(), epochs.isDirty],
      [entries, isDirty, isDirty, false],
      name,
    )
  }
})

test('an epoch counts as saved only after a save that began after its assignment has succeeded', async () => {
  const { epochs, fixture } = epochsOf([2, 10])
  const saving = epochs.save()
  assert.equal(epochs.isSavedBelow(11), false)
  epochs.assign(4, 20)
  await saving
  assert.deepEqual([epochs.isSavedBelow(20), epochs.isSavedBelow(21), epochs.isDirty], [true, false, true])
  epochs.truncateFromStart(15)
  assert.deepEqual([epochs.isSavedBelow(20), epochs.isSavedBelow(21)], [true, false])
  await fixture.disk.removeTree(DIRECTORY)
  await assert.rejects(epochs.save(), { code: 'ENOENT' })
  assert.equal(epochs.isDirty, true)
})

test('epochs from a log summary are saved only if the summary says so', () => {
  for (const isDirty of [false, true]) {
    const entries = [{ epoch: 2, startOffset: 10 }]
    const epochs = LeaderEpochs.of(new LogFixture().syncs, DIRECTORY, { entries, isDirty })
    entries.pop()
    epochs.truncateFromStart(12)
    assert.deepEqual(
      [textOf(epochs), epochs.isLost, epochs.isDirty, epochs.isSavedBelow(5)],
      ['2@12', false, isDirty, !isDirty],
    )
  }
})

test('a checkpoint is valid only if it has pairs of integers, and both columns increase strictly', () => {
  const parsed = (second: string) => parseLeaderEpochs(Buffer.from(`0\n2\n2 10\n${second}\n`), 'file')
  assert.deepEqual(parsed('3 11')?.at(-1), { epoch: 3, startOffset: 11 })
  for (const second of ['2 11', '3 10', '3 11 12', '3.5 11', '3 11.5']) assert.equal(parsed(second), null, second)
})
