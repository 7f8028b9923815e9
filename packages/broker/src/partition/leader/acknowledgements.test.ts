import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ProtocolError } from '@ottla/protocol'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { Acknowledgements, OffsetWaiters, PromiseWaiter } from './acknowledgements.ts'
import type { Acks } from './partition-requests.ts'
import type { SentBatch } from './rejected-batches.ts'

function fixture() {
  const time = new FakeTime()
  const waiters = new OffsetWaiters({ clock: time, timers: time })
  const outcomes: string[] = []
  const wait = (name: string, offset: number, timeoutMs: number) => {
    const settle = (error: Error | null) =>
      outcomes.push(`${name} ${error instanceof ProtocolError ? error.error : (error?.message ?? 'passed')}`)
    waiters.add({ expect: () => {}, settle }, { offset, timeoutMs })
  }
  return { time, waiters, outcomes, wait }
}

test('resolves waiters in order, and only once their offsets have been reached', async () => {
  const { time, waiters, outcomes, wait } = fixture()
  wait('a', 5, 1000)
  wait('b', 7, 1000)
  wait('c', 7, 1000)
  waiters.passed(4)
  await time.settle()
  assert.deepEqual(outcomes, [])
  waiters.passed(6)
  await time.settle()
  assert.deepEqual(outcomes, ['a passed'])
  waiters.passed(7)
  await time.settle()
  assert.deepEqual(outcomes, ['a passed', 'b passed', 'c passed'])
  assert.equal(waiters.count, 0)
})

test('times out each waiter at its own deadline, using a single timer', async () => {
  const { time, waiters, outcomes, wait } = fixture()
  wait('long', 1, 500)
  wait('short', 2, 100)
  wait('middle', 3, 300)
  assert.equal(time.pendingTimers <= 2, true, 'a cancelled timer may still be queued')
  await time.run(99)
  assert.deepEqual(outcomes, [])
  await time.run(1)
  assert.deepEqual(outcomes, ['short REQUEST_TIMED_OUT'])
  assert.equal(time.pendingTimers, 1)
  await time.run(200)
  assert.deepEqual(outcomes, ['short REQUEST_TIMED_OUT', 'middle REQUEST_TIMED_OUT'])
  waiters.passed(3)
  await time.run(1000)
  assert.deepEqual(outcomes.at(-1), 'long passed')
  assert.equal(waiters.count, 0)
})

test('a waiter with a timeout of 0 times out promptly, unless its offset is reached first', async () => {
  const { time, waiters, outcomes, wait } = fixture()
  wait('none', 1, 0)
  wait('lucky', 2, 0)
  await time.run(0)
  assert.deepEqual(outcomes, ['none REQUEST_TIMED_OUT', 'lucky REQUEST_TIMED_OUT'])
  wait('first', 3, 0)
  waiters.passed(3)
  await time.run(10)
  assert.equal(outcomes.at(-1), 'first passed')
})

test('a failure rejects all waiters and leaves no timer', async () => {
  const { time, waiters, outcomes, wait } = fixture()
  wait('a', 5, 1000)
  wait('b', 6, 2000)
  waiters.fail(new ProtocolError('NOT_LEADER_OR_FOLLOWER'))
  await time.settle()
  assert.deepEqual(outcomes, ['a NOT_LEADER_OR_FOLLOWER', 'b NOT_LEADER_OR_FOLLOWER'])
  assert.deepEqual([waiters.count, time.pendingTimers], [0, 0])
  wait('later', 1, 10)
  await time.run(10)
  assert.equal(outcomes.at(-1), 'later REQUEST_TIMED_OUT')
})

test('rejects a waiter that is added out of offset order', () => {
  const { wait } = fixture()
  wait('a', 5, 1000)
  assert.throws(() => wait('b', 4, 1000), /ascending offset order/)
})

test('completed waiters do not accumulate in the queue', async () => {
  const { time, waiters, outcomes, wait } = fixture()
  for (let offset = 1; offset <= 5000; offset++) {
    wait('each', offset, 1000)
    if (offset > 10) waiters.passed(offset - 10)
  }
  assert.equal(waiters.count, 10)
  waiters.passed(5000)
  assert.equal(outcomes.length, 5000)
  await time.run(2000)
  assert.deepEqual([waiters.count, time.pendingTimers], [0, 0])
})

test('a wait without a timeout needs no timer', async () => {
  const { time, waiters, outcomes, wait } = fixture()
  wait('endless', 1, Infinity)
  wait('bounded', 2, 100)
  assert.equal(time.pendingTimers, 1)
  await time.run(1_000_000)
  assert.deepEqual(outcomes, ['bounded REQUEST_TIMED_OUT'])
  assert.equal(time.pendingTimers, 0)
  waiters.passed(1)
  await time.settle()
  assert.deepEqual(outcomes.slice(1), ['endless passed'])
})

/** A log with the fsynced offsets 0 to 3, whose next fsync completes when the test calls `sync`. */
async function leaderLog(writeCaching = false) {
  const parts = new LogFixture({ settings: { writeCaching } })
  const log = await parts.finished(parts.open())
  const leader = { acksOneOffset: () => log.releasedOffset }
  const acknowledgements = new Acknowledgements({ log, leader, clock: parts.time, timers: parts.time })
  parts.append(log, { count: 4 })
  await parts.finished(log.whenSynced())
  parts.observer.written = () => acknowledgements.written()
  parts.observer.synced = () => acknowledgements.synced()
  parts.disk.holdSyncs()
  const outcomes: string[] = []
  const request = (acks: Acks) => {
    const expect = () => void outcomes.push('waiting')
    return {
      acks,
      timeoutMs: 1000,
      waiter: { expect, settle: (error: Error | null) => void outcomes.push(error?.name ?? 'done') },
    }
  }
  const append = (acks: Acks) => acknowledgements.appended(request(acks), parts.append(log, { count: 2 }))
  const sync = () => {
    parts.disk.releaseSyncs()
    return parts.time.settle()
  }
  /** Writes, fsyncs and commits the log, and returns the step that has completed the request. */
  const completion = async (): Promise<string> => {
    for (const [name, step] of Object.entries({
      nothing: () => {},
      'the write': () => parts.time.settle(),
      'the fsync': sync,
      'a partial commit': () => acknowledgements.committed(log.logEndOffset - 1),
      'the commit': () => acknowledgements.committed(log.logEndOffset),
    })) {
      const done = step()
      if (done !== undefined) await done
      if (outcomes.length === 0 || outcomes.at(-1) === 'done') return name
    }
    return 'never'
  }
  return { parts, log, acknowledgements, outcomes, request, append, sync, completion }
}

for (const [acks, writeCaching, waitsFor, isSynced] of [
  [0, false, 'nothing', false],
  [1, false, 'the write', false],
  [-1, false, 'the commit', true],
  [-1, true, 'the commit', false],
  ['internal', false, 'nothing', true],
] as const) {
  test(`a batch with acks=${acks} and write.caching=${writeCaching} waits for ${waitsFor}`, async () => {
    const { log, acknowledgements, append, sync, completion } = await leaderLog(writeCaching)
    append(acks)
    const before = [acknowledgements.count, acknowledgements.firstUnsyncedAcksAll]
    assert.deepEqual(before, [waitsFor === 'nothing' ? 0 : 1, isSynced ? 4 : Infinity])
    assert.equal(await completion(), waitsFor)
    await sync()
    assert.deepEqual([log.syncedOffset, acknowledgements.firstUnsyncedAcksAll], [isSynced ? 6 : 4, Infinity])
  })
}

/** The log ends with the offset 4, which was appended with acks=0, and is not fsynced. */
for (const [what, acks, lastOffset, highWatermark, state, waitsFor] of [
  ['any batch', 0, 4, 0, 'buffered', 'nothing'],
  ['any batch', 'internal', 4, 0, 'buffered', 'nothing'],
  ['a written batch', 1, 3, 0, 'buffered', 'nothing'],
  ['a buffered batch', 1, 4, 4, 'buffered', 'the write'],
  ['a committed and fsynced batch', -1, 3, 4, 'written', 'nothing'],
  ['an fsynced batch that a follower lacks', -1, 3, 3, 'written', 'the commit'],
  ['a buffered batch', -1, 4, 4, 'buffered', 'the commit'],
  ['a visible batch that is not fsynced', -1, 4, 5, 'written', 'the fsync'],
  ['a visible batch with write.caching', -1, 4, 5, 'cached', 'nothing'],
  ['an uncommitted batch with write.caching', -1, 4, 4, 'cached', 'the commit'],
] as const) {
  test(`a duplicate with acks=${acks} of ${what} waits for ${waitsFor}`, async () => {
    const { parts, log, acknowledgements, request, completion } = await leaderLog(state === 'cached')
    acknowledgements.appended(request(0), parts.append(log))
    if (state !== 'buffered') await parts.finished(log.whenWritten())
    acknowledgements.duplicate(request(acks), { lastOffset, highWatermark })
    const needsSync = waitsFor === 'the commit' && state !== 'cached'
    assert.deepEqual([acknowledgements.firstUnsyncedAcksAll, await completion()], [needsSync ? 4 : Infinity, waitsFor])
  })
}

test('a duplicate that waits only for followers does not hold back the high watermark', async () => {
  const { acknowledgements, request, completion } = await leaderLog()
  acknowledgements.duplicate(request(-1), { lastOffset: 3, highWatermark: 0 })
  assert.deepEqual([acknowledgements.firstUnsyncedAcksAll, await completion()], [Infinity, 'the commit'])
})

test('a duplicate fails if its fsync fails', async () => {
  const { parts, log, acknowledgements, request, outcomes, sync } = await leaderLog()
  parts.append(log)
  parts.disk.failNext({ operation: 'sync', code: 'EIO' })
  acknowledgements.duplicate(request(-1), { lastOffset: 4, highWatermark: 5 })
  await sync()
  assert.deepEqual(outcomes, ['waiting', 'LogOfflineError'])
})

test('a request without a waiter is not queued', async () => {
  const { parts, log, acknowledgements } = await leaderLog()
  for (const acks of [1, -1] as const) {
    acknowledgements.appended({ acks, timeoutMs: 1000 }, parts.append(log))
    acknowledgements.duplicate({ acks, timeoutMs: 1000 }, { lastOffset: 4, highWatermark: log.logEndOffset })
  }
  assert.equal(acknowledgements.count, 0)
})

test('an fsync releases only the acks=all batches that were written before it began', async () => {
  const { parts, acknowledgements, append, sync } = await leaderLog()
  for (let iteration = 0; iteration < 2; iteration++) {
    append(-1)
    append(-1)
    await parts.time.settle()
  }
  const firsts = [acknowledgements.firstUnsyncedAcksAll]
  parts.observer.synced = () => {
    acknowledgements.synced()
    firsts.push(acknowledgements.firstUnsyncedAcksAll)
  }
  await sync()
  assert.deepEqual(firsts, [4, 8, Infinity])
})

test('a failure rejects the producers that wait for the write and for the commit', async () => {
  const { acknowledgements, append, outcomes } = await leaderLog()
  acknowledgements.fail(new RangeError())
  acknowledgements.committed(4)
  acknowledgements.verify(4)
  append(1)
  append(-1)
  acknowledgements.verify(7)
  assert.throws(() => acknowledgements.verify(8), /must not remain queued/)
  assert.equal(acknowledgements.count, 2)
  acknowledgements.fail(new RangeError())
  assert.deepEqual(outcomes, ['waiting', 'waiting', 'RangeError', 'RangeError'])
})

test('a promise waiter has a promise only if it must wait, which settles with the outcome', async () => {
  const [passed, failed] = [new PromiseWaiter(), new PromiseWaiter()]
  assert.equal(passed.whenAcknowledged, null)
  passed.expect()
  failed.expect()
  passed.settle(null)
  failed.settle(new RangeError())
  const settled = await Promise.allSettled(
    [passed, failed].map((one) => Promise.race([one.whenAcknowledged, 'pending'])),
  )
  assert.deepEqual(settled, [
    { status: 'fulfilled', value: undefined },
    { status: 'rejected', reason: new RangeError() },
  ])
})

test('one fsync is started for each event loop iteration, and none for a duplicate that is already fsynced', async (t) => {
  const { parts, log, acknowledgements, request, append } = await leaderLog()
  const { mock } = t.mock.method(log, 'startSync')
  acknowledgements.duplicate(request(-1), { lastOffset: 3, highWatermark: 0 })
  const counts = [mock.callCount()]
  for (let iteration = 0; iteration < 2; iteration++) {
    for (let batch = 0; batch < 3; batch++) append(-1)
    counts.push(mock.callCount())
    await parts.time.settle()
  }
  acknowledgements.written()
  assert.deepEqual(counts, [0, 1, 2])
})

test('a duplicate of a batch from an earlier leader holds back everything that is not fsynced', async () => {
  const parts = new LogFixture()
  const log = await parts.finished(parts.open())
  parts.append(log, { count: 2 })
  const leader = { acksOneOffset: () => log.releasedOffset }
  const acknowledgements = new Acknowledgements({ log, leader, clock: parts.time, timers: parts.time })
  acknowledgements.duplicate(
    { acks: -1, timeoutMs: 1000, waiter: new PromiseWaiter() },
    { lastOffset: 1, highWatermark: 0 },
  )
  assert.equal(acknowledgements.firstUnsyncedAcksAll, 0)
})

test('a queue that has become empty accepts new waiters', () => {
  const { waiters, outcomes, wait } = fixture()
  for (const offset of [5, 6]) {
    wait(`${offset}`, offset, 1000)
    waiters.passed(offset)
  }
  assert.deepEqual(outcomes, ['5 passed', '6 passed'])
})

for (const writeCaching of [false, true]) {
  test(`followers stall a batch without idempotence after 100 ms without a commit${writeCaching ? ', with write caching' : ''}`, async () => {
    const { parts, log, acknowledgements, request, sync } = await leaderLog(writeCaching)
    let endedCount = 0
    const isStalledAfter = async (delayMs: number, sent: SentBatch | null = null): Promise<boolean> => {
      await parts.time.run(delayMs)
      let isStalled = false
      const stalled = (ended: Promise<void>) => {
        isStalled = true
        void ended.then(() => endedCount++)
      }
      const { waiter, ...rest } = request(-1)
      acknowledgements.appended({ ...rest, waiter: { ...waiter, sent, stalled } }, parts.append(log, { count: 2 }))
      return isStalled
    }
    assert.deepEqual([await isStalledAfter(0), await isStalledAfter(200)], [false, writeCaching], 'before the fsync')
    await sync()
    assert.deepEqual([await isStalledAfter(0), await isStalledAfter(0, {} as SentBatch)], [true, false])
    assert.deepEqual([await isStalledAfter(5000), endedCount], [true, 0], 'after the timeouts')
    acknowledgements.committed(6)
    assert.deepEqual([await isStalledAfter(99), await isStalledAfter(1)], [false, true])
    assert.equal(endedCount, writeCaching ? 3 : 2)
    acknowledgements.committed(log.logEndOffset)
    const afterPause = [await isStalledAfter(500), await isStalledAfter(299), await isStalledAfter(1)]
    assert.deepEqual(afterPause, [false, false, true], 'after a pause, and a commit that took 100 ms')
    acknowledgements.fail(new Error('deposed'))
    await parts.time.settle()
    assert.equal(endedCount, writeCaching ? 5 : 4)
    for (let count = 0; count < 4; count++) {
      await isStalledAfter(0)
      acknowledgements.committed(log.logEndOffset)
    }
    await isStalledAfter(0)
    await sync()
    assert.equal(await isStalledAfter(100), true, 'after some fast commits')
  })
}
