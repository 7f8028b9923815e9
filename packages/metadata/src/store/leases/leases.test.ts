import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { BackgroundThreadOptions } from '@ottla/base/threads'
import { ETCD_LEASES } from '../etcd/etcd-leases.ts'
import { LEASES_MAX, LeaseClock } from './lease-clock.ts'
import { Leases } from './leases.ts'
import type { LeaseCommand, LeaseThreadData } from './serve-leases.ts'

const TTL_MS = 9000

/** Creates a fixture in which the test plays the role of the lease renewal thread. */
function fixture() {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  const [commands, revoked]: [LeaseCommand[], bigint[]] = [[], []]
  const started: BackgroundThreadOptions[] = []
  const leases = new Leases({
    kind: ETCD_LEASES,
    clock: time,
    timers: time,
    logger,
    channel: { addresses: [], tls: null, account: null },
    backgroundThreads: {
      start: (_module, options) => {
        started.push(options)
        return {
          post: (command) => void commands.push(command as LeaseCommand),
          keepProcess: () => {},
          [Symbol.asyncDispose]: async () => {},
        }
      },
    },
    revoke: async (id) => void revoked.push(id),
  })
  const hold = (epoch: number) =>
    leases.hold({ id: BigInt(epoch), epoch, ttlMs: TTL_MS, requestedAtMs: time.monotonicMs() })
  const shared = () => new LeaseClock((started.at(-1)!.data as LeaseThreadData).shared)
  return { time, logger, leases, commands, revoked, started, hold, shared }
}

test('a lease is treated as expired immediately after a process pause, before any timer fires', () => {
  const { time, hold } = fixture()
  const lease = hold(1)
  time.advance(TTL_MS / 2)
  assert.equal(lease.isLive(), true)
  time.stall(TTL_MS)
  assert.equal(lease.lost.aborted, false, 'no timer has run yet')
  assert.equal(lease.isLive(), false)
  assert.equal(lease.lost.aborted, true)
})

test('a lease expires during a machine suspend, even though the monotonic clock stops', () => {
  const { time, hold } = fixture()
  const lease = hold(1)
  time.jumpWall(TTL_MS / 2)
  assert.equal(lease.isLive(), true)
  time.jumpWall(TTL_MS / 2)
  assert.equal(lease.isLive(), false)
  assert.equal(lease.lost.aborted, true)
})

test('lease expiry is unaffected when the wall clock is set back or slewed', () => {
  const { time, hold } = fixture()
  const lease = hold(1)
  time.jumpWall(-TTL_MS)
  for (let ms = 0; ms < TTL_MS - 100; ms += 100) {
    time.advance(100)
    time.jumpWall(ms % 200 === 0 ? 5 : -5)
    assert.equal(lease.isLive(), true)
  }
  time.advance(100)
  assert.equal(lease.isLive(), false)
})

test('leases that expired during a process pause are dropped before the renewal thread can renew them', () => {
  const { time, hold, shared } = fixture()
  const lease = hold(1)
  const tickMs = shared().tickedAtMs()
  time.stall(2 * TTL_MS)
  const seen: number[] = []
  lease.lost.addEventListener('abort', () => seen.push(shared().tickedAtMs()))
  time.advance(0)
  assert.deepEqual(seen, [tickMs])
})

test('a lease stays live while the renewal thread extends it', () => {
  const { time, hold, shared } = fixture()
  const lease = hold(1)
  for (let round = 0; round < 10; round++) {
    time.advance(TTL_MS / 3)
    shared().extend(0, shared().tickedAtMs() + TTL_MS)
  }
  assert.equal(lease.isLive(), true)
})

test('the first lease reuses a renewal thread that was started in advance', () => {
  const { leases, commands, started, hold } = fixture()
  leases.prepare()
  assert.equal(started.length, 1)
  hold(1)
  assert.equal(started.length, 1)
  assert.deepEqual(
    commands.map(({ type }) => type),
    ['keep'],
  )
})

test('a lease is lost when the renewal thread reports that the lease has ended', () => {
  const { hold, started, shared } = fixture()
  const lease = hold(1)
  shared().end(0)
  started[0]!.onMessage({ type: 'ended', slot: 0 })
  assert.equal(lease.lost.aborted, true)
})

test('a renewal failure is logged once', () => {
  const { logger, hold, started } = fixture()
  hold(1)
  for (let i = 0; i < 3; i++) started[0]!.onMessage({ type: 'failing', slot: 0, reason: 'nobody there' })
  assert.deepEqual(
    logger.lines.map(({ message, fields }) => [message, fields['reason']]),
    [
      [
        "Cannot renew this broker's etcd lease. If this persists, this broker will be fenced. Check etcd and network connectivity",
        'nobody there',
      ],
    ],
  )
})

test('a renewal thread failure is logged and expires its leases, and the next lease starts a new thread', () => {
  const { time, logger, hold, started } = fixture()
  const first = hold(1)
  started[0]!.onFailure(new Error('out of order'))
  assert.equal(logger.lines[0]?.level, 'error')
  time.advance(TTL_MS)
  assert.equal(first.lost.aborted, true)
  hold(2)
  assert.equal(started.length, 2)
})

test('releasing a lease revokes it once, even if it was lost, and frees its slot', async () => {
  const { time, hold, revoked, commands, leases } = fixture()
  const lost = hold(1)
  time.advance(2 * TTL_MS)
  await Promise.all([lost.release(), lost.release()])
  assert.deepEqual(revoked, [1n])
  for (let epoch = 2; epoch < 2 + LEASES_MAX; epoch++) hold(epoch)
  assert.throws(() => hold(99), /maximum number of leases/)
  await leases[Symbol.asyncDispose]()
  assert.equal(revoked.length, 1 + LEASES_MAX)
  assert.equal(commands.filter(({ type }) => type === 'drop').length, 1 + LEASES_MAX)
})
