/** When a reader yields, to the millisecond. event-loop-share.test.ts tests it in whole consumers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { EventLoopShare } from './event-loop-share.ts'

/** `events` records each time that overdue lease renewals have completed. */
function shareOf({ hasRenewals = true } = {}) {
  const time = new FakeTime()
  const state = { isBehind: false, readMs: -1, events: [] as string[] }
  const renewals = {
    isBehind: (nowMs: number) => Object.assign(state, { readMs: nowMs }).isBehind,
    check: () => void Object.assign(state, { readMs: time.monotonicMs() }),
    catchUp: async (): Promise<void> => {
      await time.sleep(5)
      state.isBehind = false
      state.events.push('caught up')
    },
  }
  const share = new EventLoopShare({ clock: time, timers: time }, hasRenewals ? renewals : null)
  /** Blocks the event loop, and returns what happens until the reader may continue. */
  const afterBlocking = async (forMs: number, meanwhile = (): void => {}): Promise<string[]> => {
    share.begin()
    time.stall(forMs)
    const waiting = share.next()
    if (waiting === null) return []
    time.endOfTurn(() => state.events.push('turn'))
    meanwhile()
    await time.until(waiting.then(() => state.events.push('continued')))
    return state.events.slice(0, state.events.indexOf('continued'))
  }
  return { time, state, share, afterBlocking }
}

test('a reader yields after 20 ms, and waits for its renewals after 100 ms, or if they are behind', async () => {
  for (const [forMs, isBehind, expected] of [
    [19, false, []],
    [20, false, ['turn']],
    [99, false, ['turn']],
    [100, false, ['turn', 'caught up']],
    [0, true, ['turn', 'caught up']],
  ] as const) {
    const { time, state, afterBlocking } = shareOf()
    await time.run(1_000)
    state.isBehind = isBehind
    assert.deepEqual(await afterBlocking(forMs), expected, `${forMs}`)
  }
})

test('after a stall, a reader lets other code finish blocking first, but does not wait forever', async () => {
  for (const [ownMs, isBehind, blocks, waitsForAll] of [
    [600, false, 3, true],
    [0, true, 3, true],
    [200, false, 3, false],
    [600, false, 100, false],
  ] as const) {
    const { time, state, share } = shareOf()
    let left: number = blocks
    const block = (): void => {
      time.stall(600)
      if (--left > 0) time.after(0, block)
    }
    state.isBehind = isBehind
    share.begin()
    time.stall(ownMs)
    const continued = share.next()!.then(() => ({ left, leaseAgeMs: time.monotonicMs() - state.readMs }))
    await time.settle()
    time.after(5, block)
    await time.run(100_000)
    const seen = await continued
    assert.equal(seen.left === 0, waitsForAll)
    if (waitsForAll) assert.equal(seen.leaseAgeMs, 0)
  }
})

test('without renewals, a reader yields after about 20 ms, whether its records are fast or slow', () => {
  for (const recordMs of [0.01, 4, 50]) {
    const { time, share } = shareOf({ hasRenewals: false })
    while (share.next() === null) time.stall(recordMs)
    assert.ok(time.monotonicMs() >= 20 && time.monotonicMs() <= 20 + 2 * Math.max(1, recordMs), `${time.monotonicMs()}`)
  }
})

test('concurrent handlers continue one by one in their order, with a turn after each that blocks', async () => {
  const { time, share } = shareOf({ hasRenewals: false })
  const events: string[] = []
  const handle = async (name: string, forMs: number): Promise<void> => {
    await share.nextInLine()
    for (let step = 0; step < 5; step++) await Promise.resolve()
    events.push(name)
    time.stall(forMs)
    if (forMs > 0) time.endOfTurn(() => events.push('turn'))
  }
  await time.until(Promise.all([handle('a', 0), handle('b', 30), handle('c', 600), handle('d', 0)]))
  await time.until(handle('e', 0))
  assert.deepEqual(events, ['a', 'b', 'turn', 'c', 'turn', 'd', 'e'])
})

test('a handler that asks for a renewal waits for it once, with or without a stall', async () => {
  for (const isBehind of [false, true]) {
    const { time, state, share } = shareOf()
    state.isBehind = isBehind
    assert.deepEqual(await time.until(share.renew().then(() => [...state.events])), ['caught up'])
    assert.deepEqual(state.events, ['caught up'])
  }
  const { time, state, share } = shareOf({ hasRenewals: false })
  share.begin()
  time.stall(20)
  time.endOfTurn(() => state.events.push('turn'))
  assert.deepEqual(await time.until(share.renew().then(() => [...state.events])), ['turn'])
})

test('a handler that blocks after a long chain of promises still gets a turn before the next one starts', async () => {
  const { time, share } = shareOf({ hasRenewals: false })
  const events: string[] = []
  const handle = async (name: string): Promise<void> => {
    await share.nextInLine()
    for (let step = 0; step < 50; step++) await Promise.resolve()
    events.push(name)
    time.stall(30)
    time.endOfTurn(() => events.push('turn'))
  }
  await time.until(Promise.all(['a', 'b', 'c'].map(handle)))
  assert.deepEqual(events.slice(0, 5), ['a', 'turn', 'b', 'turn', 'c'])
})

test('what the response to a renewal has started takes effect before the next record', async () => {
  const time = new FakeTime()
  let isRevoked = false
  const rebalance = async (): Promise<void> => {
    for (let step = 0; step < 50; step++) await Promise.resolve()
    isRevoked = true
  }
  const catchUp = (): Promise<void> => time.sleep(5).then(() => void rebalance())
  const share = new EventLoopShare({ clock: time, timers: time }, { isBehind: () => false, catchUp })
  share.begin()
  time.stall(100)
  assert.equal(await time.until(share.next()!.then(() => isRevoked)), true)
})
