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
