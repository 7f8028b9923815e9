import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DIRECTORY, LogFixture } from '../testing/log-fixture.ts'
import { LeaderEpochs } from './leader-epochs.ts'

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
