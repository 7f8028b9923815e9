import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base/random.ts'
import { SyncTimes, type SyncWay } from './sync-times.ts'

type Disk = Readonly<Record<SyncWay, number>>

const EXT4: Disk = { journal: 0.4, 'own file': 1.2 }
const WITHOUT_OVERWRITES: Disk = { journal: 1.2, 'own file': 1.2 }

/** Returns the share of the syncs that the journal did. A third of all syncs waits for the event loop, too. */
function run(times: SyncTimes, disk: Disk, count: number): number {
  const random = seededRandom(count)
  let journaled = 0
  for (let i = 0; i < count; i++) {
    const way = times.choose(false)
    times.note(way, disk[way] * (1 + random.float() / 10) + (random.below(3) === 0 ? random.below(20) : 0))
    if (way === 'journal') journaled++
  }
  return journaled / count
}

function trained(disk: Disk): SyncTimes {
  const times = new SyncTimes()
  run(times, disk, 50)
  return times
}

test('the faster way gets more than 99 of 100 syncs, although the event loop is often late', () => {
  assert.ok(run(trained(EXT4), EXT4, 10_000) > 0.99)
  assert.ok(run(trained(WITHOUT_OVERWRITES), WITHOUT_OVERWRITES, 10_000) < 0.01)
})

test('the journal is not tried where a sync costs almost nothing', () => {
  assert.equal(run(new SyncTimes(), { journal: 0.01, 'own file': 0.05 }, 5_000), 0)
})

test('the choice follows a disk that changes, in both directions', () => {
  const times = trained(WITHOUT_OVERWRITES)
  run(times, EXT4, 3_000)
  assert.ok(run(times, EXT4, 1_000) > 0.99)
  const fasterSegments = { journal: 0.4, 'own file': 0.2 }
  run(times, fasterSegments, 3_000)
  assert.ok(run(times, fasterSegments, 1_000) < 0.01)
})

test('a log waits for a running sync of the journal only where its own sync would end later', () => {
  assert.equal(trained(EXT4).choose(true), 'journal')
  const close = trained({ journal: 0.75, 'own file': 1.2 })
  assert.deepEqual([close.choose(false), close.choose(true)], ['journal', 'own file'])
})
