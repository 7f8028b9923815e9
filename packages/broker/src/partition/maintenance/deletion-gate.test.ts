import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { CONFIRMATION_AGE_MS_MAX, CONFIRMATION_MS_MAX, DeletionGate } from './deletion-gate.ts'

function fixture() {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  const store = { reads: 0, delayMs: 10, isCurrent: true }
  const confirm = async () => {
    store.reads++
    await time.sleep(store.delayMs)
    return store.isCurrent
  }
  const disk = { space: (path: string) => ({ totalBytes: 100, usableBytes: path === '/full' ? 4 : 5 }) }
  const gate = new DeletionGate({ confirm, disk, clock: time, timers: time, logger })
  const permits = (directory = '/data', sinceMs = time.monotonicMs()) => time.until(gate.permits(directory, sinceMs))
  return { time, store, gate, permits, events: () => logger.lines.map(({ fields }) => fields['event']) }
}

test('the logs of one round share a read, and a long round reads again', async () => {
  const { time, store, gate, permits } = fixture()
  const sinceMs = time.monotonicMs()
  assert.deepEqual(await time.until(Promise.all([1, 2].map(() => gate.permits('/data', sinceMs)))), [true, true])
  await permits('/data', sinceMs)
  assert.equal(store.reads, 1)
  await time.run(CONFIRMATION_AGE_MS_MAX)
  await permits('/data', sinceMs)
  assert.equal(store.reads, 2)
})

test('a read that began before a round does not confirm it', async () => {
  const { time, store, gate, permits } = fixture()
  void gate.permits('/data', time.monotonicMs())
  await time.run(5)
  assert.equal(await permits(), true)
  assert.equal(store.reads, 2)
})

test('an outage pauses deletion except on a nearly full disk, and each change is logged once', async () => {
  const { time, store, permits, events } = fixture()
  store.isCurrent = false
  assert.deepEqual([await permits(), await permits('/full'), await permits('/full')], [false, true, true])
  await time.run(60_000)
  assert.equal(await permits(), false)
  store.isCurrent = true
  await time.run(2_000)
  assert.deepEqual(events(), ['retention.paused', 'retention.unconfirmed', 'retention.resumed'])
  assert.equal(await permits(), true)
})

test('a round does not wait for a store that does not respond', async () => {
  const { time, store, permits } = fixture()
  store.delayMs = 10 * CONFIRMATION_MS_MAX
  const startMs = time.monotonicMs()
  assert.equal(await permits(), false)
  assert.equal(time.monotonicMs() - startMs, CONFIRMATION_MS_MAX)
})

test('a stopping broker deletes nothing, even on a nearly full disk', async () => {
  const { time, gate, events } = fixture()
  const waiting = gate.permits('/full', time.monotonicMs())
  gate[Symbol.dispose]()
  assert.equal(await waiting, false)
  await time.run(60_000)
  assert.deepEqual(events(), [])
})

test('a short outage delays a round, and is not reported', async () => {
  const { time, store, permits, events } = fixture()
  store.isCurrent = false
  time.after(CONFIRMATION_MS_MAX / 2, () => {
    store.isCurrent = true
  })
  assert.deepEqual([await permits(), events()], [true, []])
})
