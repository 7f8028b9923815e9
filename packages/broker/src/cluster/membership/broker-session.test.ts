import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { LeasedSession } from './broker-session.ts'

const TTL_MS = 9_000

/** A session whose process can be suspended: its clock advances, but its timers do not fire. */
function stoppable() {
  const timers = new FakeTime()
  let stoppedMs = 0
  const nowMs = () => timers.monotonicMs() + stoppedMs
  const lease = () => {
    const endMs = nowMs() + TTL_MS
    const release = async () => {}
    const isLive = () => nowMs() < endMs
    return { epoch: 1, lost: new AbortController().signal, isLive, release, [Symbol.asyncDispose]: release }
  }
  const clock = { monotonicMs: nowMs, wallMs: nowMs }
  const session = new LeasedSession({ clock, timers, onExpired: () => {} })
  session.renew(lease())
  session.shown()
  const stop = (ms: number) => {
    stoppedMs += ms
  }
  return { session, lease, stop }
}

test('a broker paused beyond its session timeout treats its session as expired immediately after resuming', () => {
  const { session, stop } = stoppable()
  stop(TTL_MS - 1)
  assert.deepEqual([session.isLive, session.isExpired], [true, false])
  stop(1)
  assert.deepEqual([session.isLive, session.isExpired], [false, true])
})

test('a new session becomes live only once it appears in the metadata image', () => {
  const { session, lease, stop } = stoppable()
  stop(TTL_MS)
  session.ended()
  session.renew(lease())
  assert.deepEqual([session.isLive, session.isExpired], [false, true])
  session.shown()
  assert.deepEqual([session.isLive, session.isExpired], [true, false])
})

/** A session that has been live for ten seconds, and the times at which it reports its expiry. */
function running() {
  const time = new FakeTime()
  const [lease, expiriesMs] = [{ isLive: true }, [] as number[]]
  const session = new LeasedSession({ clock: time, timers: time, onExpired: () => expiriesMs.push(time.monotonicMs()) })
  const release = async () => {}
  const lost = new AbortController().signal
  session.renew({ epoch: 1, lost, isLive: () => lease.isLive, release, [Symbol.asyncDispose]: release })
  session.shown()
  time.advance(10_000)
  return { time, lease, session, expiriesMs }
}

const ENDINGS: [end: 'lease' | 'key', afterMs: number, isExpired: boolean, expiriesMs: number[]][] = [
  ['lease', 0, false, []],
  ['lease', 1_999, false, []],
  ['lease', 2_000, true, [12_000]],
  ['key', 1_999, false, []],
  ['key', 3_000, true, [12_000, 12_500, 13_000]],
]

for (const [end, afterMs, isExpired, expected] of ENDINGS) {
  test(`${afterMs} ms after the loss of its ${end}, a session is not live, and ${isExpired ? '' : 'not yet '}expired`, () => {
    const { time, lease, session, expiriesMs } = running()
    if (end === 'lease') lease.isLive = false
    else session.ended()
    time.advance(afterMs)
    assert.deepEqual([session.isLive, session.isExpired, expiriesMs], [false, isExpired, expected])
  })
}

test('a session has one timer, until it is disposed', () => {
  const { time, session } = running()
  session.shown()
  assert.equal(time.pendingTimers, 1)
  session[Symbol.dispose]()
  assert.equal(time.pendingTimers, 0)
})

test('a starting broker has one epoch, and is neither live nor expired until its first session is shown', () => {
  const time = new FakeTime()
  using session = new LeasedSession({ clock: time, timers: time, onExpired: assert.fail })
  assert.throws(() => session.epoch, /must be registered/)
  session.registered(17)
  assert.throws(() => session.registered(18), /only once/)
  session.renew(stoppable().lease())
  time.advance(60_000)
  assert.deepEqual([session.epoch, session.lease!.epoch, session.isLive, session.isExpired], [17, 1, false, false])
})

test('a step of the wall clock neither hastens nor delays the expiry', () => {
  for (const stepMs of [3_600_000, -3_600_000]) {
    const { time, lease, expiriesMs } = running()
    lease.isLive = false
    time.jumpWall(stepMs)
    time.advance(2_000)
    assert.deepEqual(expiriesMs, [12_000])
  }
})
