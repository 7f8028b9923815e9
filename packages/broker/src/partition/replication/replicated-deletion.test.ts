import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/time/fake-time.ts'
import { FetchWaiters } from '../leader/fetch-waiters.ts'
import { deletedEverywhere } from './replicated-deletion.ts'

const TIMEOUT_MS = 30_000

/** A leader whose log begins at 100, while a follower that is alive keeps records from 50 on. */
class Leader {
  isLeader = true
  isOffline = false
  logStartOffset = 100
  lowWatermark = 50
  readonly waiters = new FetchWaiters()

  change(change: Partial<Leader>): void {
    Object.assign(this, change)
    this.waiters.wake()
  }
}

test('DeleteRecords waits for followers up to the requested offset, not up to the log start', async () => {
  const timers = new FakeTime()
  assert.equal(await deletedEverywhere(new Leader(), { offset: 40, timeoutMs: TIMEOUT_MS, timers }), 50)
  const leader = new Leader()
  const all = deletedEverywhere(leader, { offset: -1, timeoutMs: TIMEOUT_MS, timers })
  leader.change({ lowWatermark: 99 })
  await timers.settle()
  leader.change({ lowWatermark: 100 })
  assert.equal(await all, 100)
  assert.equal(timers.pendingTimers, 0)
})

test('a waiting DeleteRecords fails at once if the log fails or the leader changes', async () => {
  for (const [change, error] of [
    [{ isOffline: true }, 'KAFKA_STORAGE_ERROR'],
    [{ isLeader: false }, 'NOT_LEADER_OR_FOLLOWER'],
  ] as const) {
    const timers = new FakeTime()
    const leader = new Leader()
    const deletion = deletedEverywhere(leader, { offset: 90, timeoutMs: TIMEOUT_MS, timers })
    leader.change(change)
    await assert.rejects(deletion, { error })
    assert.equal(timers.monotonicMs(), new FakeTime().monotonicMs())
  }
})
