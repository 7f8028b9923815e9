import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { MissingDirectories } from './missing-directories.ts'

const PATHS = new Map([['id', '/unmounted']])
const NONE = new Map()
/** Broker 1 was the last replica in the ISR. */
const OFFLINE = { index: 0, replicas: [1, 2], isr: [1], leader: NO_LEADER, leaderEpoch: 4, partitionEpoch: 9 }

function brokerWithout(paths: ReadonlyMap<string, string>) {
  const logger = new MemoryLogger()
  const missing = new MissingDirectories({ brokerId: 1, logger })
  missing.are(paths)
  const waits = (image: Partial<PartitionImage> = {}, { key = 'T/0', mayLoseRecords = false } = {}) =>
    missing.mayHave(key, { name: key, image: { ...OFFLINE, ...image }, mayLoseRecords })
  return { missing, waits, logger, events: () => logger.lines.map(({ fields }) => fields.event) }
}

const CASES: [what: string, Partial<PartitionImage>, waitsAtStartup: boolean, waitsLater: boolean][] = [
  ['the last member of the ISR', {}, true, true],
  ['a sole replica, which is always the leader', { replicas: [1], leader: 1 }, true, true],
  ['a replica that is elected again', { leader: 1 }, true, false],
  ['a replica with another member in the ISR', { isr: [1, 2] }, false, false],
  ['a replica with another member in the ELR', { elr: [2] }, false, false],
  ['a replica with another member in the last known ELR', { lastKnownElr: [2] }, false, false],
]

for (const [what, image, waitsAtStartup, waitsLater] of CASES) {
  test(`whether ${what} waits for a missing directory`, () => {
    const first = brokerWithout(PATHS)
    assert.deepEqual([first.waits(image), first.missing.awaited], [waitsAtStartup, waitsAtStartup ? PATHS : NONE])
    const { missing, waits } = brokerWithout(PATHS)
    waits()
    missing.started()
    assert.equal(waits(image), waitsLater)
  })
}

test('no partition waits if no directory is missing, or if it was created after the startup', () => {
  const [whole, later] = [brokerWithout(NONE), brokerWithout(PATHS)]
  later.missing.started()
  assert.deepEqual([whole.waits(), later.waits(), later.events()], [false, false, []])
})

test('unclean.leader.election.enable ends the wait, and so does the removal of the partition', () => {
  const { missing, waits, events } = brokerWithout(PATHS)
  for (const key of ['T/0', 'T/1']) waits({}, { key })
  missing.started()
  assert.deepEqual([waits({}, { mayLoseRecords: true }), waits(), missing.awaited], [false, false, PATHS])
  missing.remove('T/1')
  assert.deepEqual(
    [missing.awaited, events()],
    [NONE, ['partition.awaiting-log-directory', 'partition.restarted-empty']],
  )
})

test('the log line names at most 100 partitions', () => {
  const { missing, waits, logger } = brokerWithout(PATHS)
  const keys = Array.from({ length: 101 }, (_, index) => `T/${index}`)
  for (const key of keys) waits({}, { key })
  missing.started()
  assert.deepEqual(logger.lines[0]!.fields.partitions, keys.slice(0, 100))
})
