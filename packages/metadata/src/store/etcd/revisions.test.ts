import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { StoreBroken } from '../metadata-store.ts'
import { EtcdError } from './etcd-errors.ts'
import { Level, Revisions } from './revisions.ts'

const { signal } = new AbortController()

test('notifies a waiter when the awaited revision is reached, or when the wait times out', async () => {
  const time = new FakeTime()
  const level = new Level(5, time)
  assert.equal(await level.until(5, { timeoutMs: 100, signal }), true)
  const [near, far] = [7, 8].map((value) => level.until(value, { timeoutMs: 100, signal }))
  level.raise(6)
  level.raise(7)
  assert.equal(await near, true)
  await time.run(100)
  assert.equal(await far, false)
})

test('repeated waits do not leak memory while the revision stays unchanged', async () => {
  const time = new FakeTime()
  const level = new Level(5, time)
  const stop = new AbortController()
  for (let round = 0; round < 3; round++) {
    const waiting = level.until(6, { timeoutMs: 100, signal: stop.signal })
    assert.equal(level.waiting, 1)
    await time.run(100)
    assert.equal(await waiting, false)
  }
  const stopped = assert.rejects(level.until(6, { timeoutMs: 100, signal: stop.signal }), { name: 'AbortError' })
  stop.abort()
  await stopped
  await assert.rejects(level.until(6, { timeoutMs: 100, signal: stop.signal }), { name: 'AbortError' })
  assert.deepEqual([level.waiting, time.pendingTimers], [0, 0])
})

function fixture() {
  const time = new FakeTime()
  const revisions = new Revisions({ clock: time, timers: time, logger: new MemoryLogger(), endpoints: 'http://h:1' })
  const show = (revision: number) => revisions.accept({ clusterId: 1n, revision }, revisions.latestSeen.value)
  show(10)
  return { time, revisions, show }
}

const passing = (error: unknown) => error instanceof EtcdError && error.isTransient
const wentBack = (error: unknown) => error instanceof StoreBroken && /was rolled back/.test(error.message)

test('discards a single stale response without concluding that etcd was rolled back', () => {
  const { time, revisions, show } = fixture()
  revisions.saw({ key: 'a', revision: 9 })
  for (let round = 0; round < 3; round++) {
    for (let ms = 0; ms < 9_000; ms += 1_000) {
      assert.throws(() => show(9), passing)
      time.advance(1_000)
    }
    show(10)
    assert.equal(revisions.isRollbackSuspected, true, 'etcd stays in doubt until the witness key is verified')
    revisions.confirm(revisions.knownWrite!, 9)
    assert.equal(revisions.isRollbackSuspected, false)
  }
  assert.equal(revisions.latestSeen.value, 10)
})

test('detects an etcd rollback only if responses stay stale for longer than a leader election takes', () => {
  const { time, show } = fixture()
  for (let ms = 0; ms < 10_000; ms += 1_000) {
    assert.throws(() => show(9), passing)
    time.advance(1_000)
  }
  assert.throws(() => show(9), wentBack)
})

test('two stale responses separated by a process pause are not treated as an etcd rollback', () => {
  const { time, show } = fixture()
  assert.throws(() => show(9), passing)
  time.advance(60_000)
  assert.throws(() => show(9), passing)
})

test('detects an etcd rollback from a key’s revision, even if etcd has since passed the last known revision', () => {
  const { revisions, show } = fixture()
  revisions.saw({ key: 'a', revision: 9 })
  revisions.saw({ key: 'b', revision: 8 })
  assert.throws(() => show(7), passing)
  show(12)
  assert.deepEqual(revisions.knownWrite, { key: 'a', revision: 9 })
  assert.throws(() => revisions.confirm(revisions.knownWrite!, 4), wentBack)
})
