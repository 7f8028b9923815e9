/** The lease alone, to the millisecond. ../session-lease.test.ts tests it in whole consumers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ActiveTime } from '@ottla/base/time'
import { SessionLease } from './session-lease.ts'

const INTERVAL_MS = 3_000

function leaseOf() {
  const time = new FakeTime()
  const ports = { clock: time, timers: time }
  const activeTime = new ActiveTime(ports)
  const events: string[] = []
  const note = (event: string) => () => void events.push(`${event} ${time.monotonicMs()}`)
  const lease = new SessionLease({ ports, activeTime }, { expired: note('expired'), renewed: note('renewed') })
  return {
    time,
    lease,
    events,
    renew: (endMs: number, sentMs = lease.sending()) => lease.renew(endMs, { sentMs, intervalMs: INTERVAL_MS }),
    stall(forMs: number): void {
      activeTime.monotonicMs()
      time.stall(forMs)
    },
    /** Resolves with how long a reader has waited. */
    async catchUp(meanwhile: () => unknown = () => {}): Promise<number> {
      const startMs = time.monotonicMs()
      const waited = lease.catchUp().then(() => time.monotonicMs() - startMs)
      await meanwhile()
      return await time.until(waited)
    },
  }
}

test('a lease is held until just before its end, also for a reader whose handler has blocked the timer', () => {
  const { time, lease, renew } = leaseOf()
  assert.equal(lease.isHeld, false)
  renew(100)
  const stateAfter = (stallMs: number) => {
    time.stall(stallMs)
    lease.isBehind(time.monotonicMs())
    return [lease.admitsRecord(), lease.isHeld]
  }
  assert.deepEqual(stateAfter(99), [true, true])
  assert.deepEqual(stateAfter(1), [false, false])
})

test('the listener hears of each expiry and each return once, whether a renewal extends or shortens the lease', async () => {
  const { time, events, renew } = leaseOf()
  renew(100)
  renew(200)
  await time.run(300)
  renew(250)
  await time.run(100)
  renew(9_000)
  renew(500)
  await time.run(10_000)
  assert.deepEqual(events, ['renewed 0', 'expired 200', 'renewed 400', 'expired 500'])
})

test('a response that has arrived during a stall renews the lease before its expiry is reported', async () => {
  const { time, events, renew } = leaseOf()
  renew(100)
  time.advance(100)
  renew(200)
  await time.run(150)
  assert.deepEqual(events, ['renewed 0', 'renewed 100', 'expired 200'])
})

test('an ended lease is not held, delays no reader, and reports no expiry, even if its timer has just fired', async () => {
  for (const elapsedMs of [0, 5_000]) {
    const { time, lease, events, renew, stall } = leaseOf()
    renew(5_000)
    time.advance(elapsedMs)
    lease.end()
    assert.equal(lease.isHeld, false)
    stall(INTERVAL_MS)
    assert.equal(lease.isBehind(time.monotonicMs()), false)
    await time.run(10_000)
    assert.deepEqual(events, ['renewed 0'])
  }
})

test('the interval counts from the request, and a reader is behind only if a stall has made the heartbeat late', async () => {
  const { time, lease, renew, stall } = leaseOf()
  await time.run(1_000)
  const sentMs = lease.sending()
  await time.run(500)
  renew(60_000, sentMs)
  assert.equal(lease.untilHeartbeatMs, INTERVAL_MS - 500)
  await time.run(INTERVAL_MS)
  assert.equal(lease.isBehind(time.monotonicMs()), false)
  renew(60_000)
  stall(INTERVAL_MS - 1)
  assert.deepEqual(
    [0, 1].map((ms) => lease.isBehind(time.monotonicMs() + ms)),
    [false, true],
  )
  renew(60_000)
  assert.equal(lease.isBehind(time.monotonicMs() + INTERVAL_MS), false)
})

test('a reader wakes the heartbeat, and waits for its response or the end of the lease', async () => {
  for (const isEnded of [false, true]) {
    const { time, lease, renew, stall, catchUp } = leaseOf()
    renew(60_000)
    assert.equal(await catchUp(), 0)
    stall(INTERVAL_MS)
    const heartbeat = async (): Promise<void> => {
      await lease.due.sleep(60_000, new AbortController().signal)
      const sentMs = lease.sending()
      await time.sleep(200)
      if (isEnded) lease.end()
      else renew(60_000, sentMs)
    }
    assert.equal(await catchUp(() => void heartbeat()), 200)
  }
})

test('a reader waits three seconds for a silent coordinator, and not again until the next stall', async () => {
  const { time, lease, renew, stall, catchUp } = leaseOf()
  renew(60_000)
  stall(INTERVAL_MS)
  assert.equal(await catchUp(), 3_000)
  assert.equal(lease.isBehind(time.monotonicMs()), false)
  stall(1_000)
  assert.equal(lease.isBehind(time.monotonicMs()), true)
})

test('if other code stalls the process while a reader waits, the next request is enough', async () => {
  const { lease, renew, stall, catchUp } = leaseOf()
  renew(60_000)
  stall(INTERVAL_MS)
  const waitedMs = await catchUp(() => {
    stall(1_000)
    lease.sending()
  })
  assert.equal(waitedMs, 1_000)
})

test('a lease has run out unless a heartbeat that was sent in time may still cover the present', () => {
  for (const [sentMs, nowMs, hasRunOut] of [
    [0, 99, false],
    [0, 100, true],
    [60, 159, false],
    [60, 160, true],
    [100, 101, true],
  ] as const) {
    const { time, lease, renew } = leaseOf()
    renew(100)
    time.stall(sentMs)
    lease.sending()
    time.stall(nowMs - sentMs)
    lease.check()
    assert.equal(lease.hasRunOut, hasRunOut, `${sentMs}, ${nowMs}`)
    lease.end()
    assert.equal(lease.hasRunOut, true)
  }
})

test('a request that other code has stalled for a whole interval is not enough for a waiting reader', async () => {
  const { time, lease, renew, stall, catchUp } = leaseOf()
  renew(60_000)
  stall(INTERVAL_MS)
  const waitedMs = await catchUp(() => {
    lease.sending()
    stall(INTERVAL_MS)
    time.after(200, () => lease.sending())
  })
  assert.equal(waitedMs, INTERVAL_MS + 200)
})

test('one response is enough for a waiting reader even if the next heartbeat is due, unless its request is too old', async () => {
  for (const [agoMs, expectedMs] of [
    [INTERVAL_MS - 1, 200],
    [INTERVAL_MS, 3_000],
  ] as const) {
    const { time, renew, stall, catchUp } = leaseOf()
    renew(60_000)
    stall(2 * INTERVAL_MS)
    const sentMs = time.monotonicMs() - agoMs
    assert.equal(await catchUp(() => time.after(200, () => renew(60_000, sentMs))), expectedMs)
  }
})

test('a reader does not wake the heartbeat while a request of this interval is in flight', async (t) => {
  for (const [agoMs, wakes] of [
    [INTERVAL_MS - 1, 0],
    [INTERVAL_MS, 1],
  ] as const) {
    const { lease, renew, stall, catchUp } = leaseOf()
    const wake = t.mock.method(lease.due, 'wake')
    renew(60_000)
    stall(INTERVAL_MS)
    lease.sending()
    stall(agoMs)
    await catchUp()
    assert.equal(wake.mock.callCount(), wakes)
  }
})
