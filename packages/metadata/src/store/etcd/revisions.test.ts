import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { StoreBroken } from '../metadata-store.ts'
import { EtcdError } from './etcd-errors.ts'
import { Level, Revisions } from './revisions.ts'

const { signal } = new AbortController()

test('a waiter is notified when the level is reached, or when the wait times out', async () => {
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

test('a finished wait leaks nothing, however long the level stays unchanged', async () => {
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

function answers() {
  const time = new FakeTime()
  const revisions = new Revisions({ clock: time, timers: time, logger: new MemoryLogger(), endpoints: 'http://h:1' })
  const show = (revision: number) => revisions.accept({ clusterId: 1n, revision }, revisions.heard.value)
  show(10)
  return { time, revisions, show }
}

const passing = (error: unknown) => error instanceof EtcdError && error.isTransient
const wentBack = (error: unknown) => error instanceof StoreBroken && /went back in time/.test(error.message)

test('a stale response is discarded, and does not prove that etcd has regressed', () => {
  const { time, revisions, show } = answers()
  revisions.saw({ key: 'a', revision: 9 })
  for (let round = 0; round < 3; round++) {
    for (let ms = 0; ms < 9_000; ms += 1_000) {
      assert.throws(() => show(9), passing)
      time.advance(1_000)
    }
    show(10)
    assert.equal(revisions.isDoubted, true, 'until the witness is there')
    revisions.confirm(revisions.witness!, 9)
    assert.equal(revisions.isDoubted, false)
  }
  assert.equal(revisions.heard.value, 10)
})

test('only stale responses, for longer than an election, prove that etcd has regressed', () => {
  const { time, show } = answers()
  for (let ms = 0; ms < 10_000; ms += 1_000) {
    assert.throws(() => show(9), passing)
    time.advance(1_000)
  }
  assert.throws(() => show(9), wentBack)
})

test('two stale responses, before and after a process pause, prove nothing', () => {
  const { time, show } = answers()
  assert.throws(() => show(9), passing)
  time.advance(60_000)
  assert.throws(() => show(9), passing)
})

test('an etcd that has regressed and since passed the old revision is detected by its content', () => {
  const { revisions, show } = answers()
  revisions.saw({ key: 'a', revision: 9 })
  revisions.saw({ key: 'b', revision: 8 })
  assert.throws(() => show(7), passing)
  show(12)
  assert.deepEqual(revisions.witness, { key: 'a', revision: 9 })
  assert.throws(() => revisions.confirm(revisions.witness!, 4), wentBack)
})
