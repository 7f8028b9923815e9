import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { CONFIRMATION_AGE_MS_MAX, CONFIRMATION_MS_MAX, DeletionGate } from './deletion-gate.ts'

function fixture() {
  const [time, logger] = [new FakeTime({ isAlone: true }), new MemoryLogger()]
  const store = { reads: 0, delayMs: 10, isCurrent: true }
  const confirm = async () => {
    store.reads++
    await time.sleep(store.delayMs)
    return store.isCurrent
  }
  const peers = { questions: 0, delayMs: 10, agree: false }
  const confirmByPeers = async () => {
    peers.questions++
    await time.sleep(peers.delayMs)
    return peers.agree
  }
  const space = (path: string) => {
    if (path === '/unreadable') throw new DiskError('Cannot read the free space', 'EIO')
    if (path === '/bug') throw new TypeError('a bug')
    return { totalBytes: 100, usableBytes: path === '/full' ? 4 : 5 }
  }
  const disk = { space }
  const gate = new DeletionGate({ confirm, confirmByPeers, disk, clock: time, timers: time, logger })
  const permits = (directory = '/data', sinceMs = time.monotonicMs()) => time.until(gate.permits(directory, sinceMs))
  return { time, store, peers, gate, permits, logger, events: () => logger.lines.map(({ fields }) => fields['event']) }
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

test('on a nearly full disk, the other brokers may confirm the settings, once for each round', async () => {
  const { time, store, peers, permits } = fixture()
  store.isCurrent = false
  peers.agree = true
  assert.deepEqual([await permits(), peers.questions], [false, 0])
  const sinceMs = time.monotonicMs()
  assert.equal(await permits('/full', sinceMs), true)
  peers.agree = false
  assert.deepEqual([await permits('/full', sinceMs), peers.questions], [true, 1])
  const nextMs = time.monotonicMs()
  assert.deepEqual([await permits('/full', nextMs), await permits('/full', nextMs), peers.questions], [false, false, 2])
})

test('a round does not wait for a broker that does not respond, and a stop ends its permission', async () => {
  const { time, store, peers, gate, permits } = fixture()
  store.isCurrent = false
  await permits()
  Object.assign(peers, { agree: true, delayMs: 10 * CONFIRMATION_MS_MAX })
  const startMs = time.monotonicMs()
  assert.deepEqual([await permits('/full'), time.monotonicMs() - startMs], [false, CONFIRMATION_MS_MAX])
  peers.delayMs = 10
  time.after(5, () => gate[Symbol.dispose]())
  assert.deepEqual([await permits('/full'), await permits('/full'), peers.questions], [false, false, 2])
})

test('an outage pauses deletion, also on a nearly full disk, and each change is logged once', async () => {
  const { time, store, permits, logger, events } = fixture()
  store.isCurrent = false
  assert.deepEqual([await permits(), await permits('/full'), events().length], [false, false, 1])
  await time.run(60_000)
  assert.equal(await permits(), false)
  store.isCurrent = true
  await time.run(2_000)
  assert.deepEqual(events(), ['retention.paused', 'retention.resumed'])
  assert.ok(logger.lines.every(({ fields }) => fields['task'] === 'log-deletion'))
  assert.equal(await permits(), true)
})

test('a failed confirmation is retried after half a second', async () => {
  const { time, store, gate } = fixture()
  store.isCurrent = false
  void gate.permits('/data', time.monotonicMs())
  await time.run(store.delayMs + 499)
  assert.equal(store.reads, 1)
  await time.run(1)
  assert.equal(store.reads, 2)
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
  assert.equal(await time.until(waiting), false)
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

test('a confirmation serves the rounds that began before it, for ten seconds', async () => {
  // The first read begins at 0, and takes 10 ms.
  // biome-ignore format: a table
  const rows: [name: string, sinceMs: number, nowMs: number, reads: number][] = [
    ['the round began with the read', 0, 10, 1],
    ['the round began during the read', 1, 10, 2],
    ['the read is ten seconds old', 0, 10_000, 1],
    ['the read is older', 0, 10_001, 2],
  ]
  for (const [name, sinceMs, nowMs, reads] of rows) {
    const { time, store, permits, events } = fixture()
    const startMs = time.monotonicMs()
    await permits()
    await time.run(startMs + nowMs - time.monotonicMs())
    assert.deepEqual([await permits('/data', startMs + sinceMs), store.reads, events()], [true, reads, []], name)
  }
})

test('a disk that does not report its free space is not considered full', async () => {
  const { store, peers, permits } = fixture()
  store.isCurrent = false
  peers.agree = true
  assert.equal(await permits('/unreadable'), false)
  await assert.rejects(permits('/bug'), TypeError)
})

test('a stopped gate releases its rounds at once, reads no more, and ignores a late confirmation', async () => {
  const { time, store, gate, permits } = fixture()
  const startMs = time.monotonicMs()
  const waiting = gate.permits('/data', startMs)
  gate[Symbol.dispose]()
  assert.deepEqual([await time.until(waiting), time.monotonicMs()], [false, startMs])
  await time.run(store.delayMs)
  assert.equal(time.pendingTimers, 0)
  await time.run(60_000)
  assert.deepEqual([await permits('/data', startMs), await permits('/full'), store.reads], [false, false, 1])
  const unused = fixture()
  unused.gate[Symbol.dispose]()
  assert.deepEqual([await unused.permits(), unused.store.reads], [false, 0])
})
