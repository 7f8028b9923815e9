import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { LeadershipConfirmations } from './leadership-confirmations.ts'

/** Three requests wait for a proof of leadership at 100, 200 and 300 ms. The clock is at 5 s. */
function waiting() {
  const time = new FakeTime()
  time.advance(5000)
  const state = { provenMs: 0, refreshes: 0, outcomes: [] as string[] }
  const confirmations = new LeadershipConfirmations({
    wasLeaderAt: (ms) => ms <= state.provenMs,
    refreshImage: () => void state.refreshes++,
    clock: time,
    timers: time,
  })
  const add = (ms: number) => confirmations.add(ms, (isConfirmed) => state.outcomes.push(`${ms} ${isConfirmed}`))
  for (const ms of [100, 200, 300]) add(ms)
  return { time, state, confirmations, add }
}

for (const [provenMs, outcomes, neededMs, timers] of [
  [99, [], 300, 1],
  [100, ['100 true'], 300, 1],
  [299, ['100 true', '200 true'], 300, 1],
  [300, ['100 true', '200 true', '300 true'], -Infinity, 0],
] as const) {
  test(`a proof for ${provenMs} ms confirms only the requests that had arrived by then`, () => {
    const { time, state, confirmations } = waiting()
    state.provenMs = provenMs
    confirmations.check()
    assert.deepEqual([state.outcomes, confirmations.neededMs, time.pendingTimers], [outcomes, neededMs, timers])
  })
}

test('the metadata store is read every 20 ms, until its proof has confirmed all requests', async () => {
  const { time, state } = waiting()
  await time.run(19)
  assert.equal(state.refreshes, 0)
  await time.run(21)
  assert.equal(state.refreshes, 2)
  state.provenMs = 300
  await time.run(20)
  assert.deepEqual([state.outcomes, state.refreshes, time.pendingTimers], [['100 true', '200 true', '300 true'], 2, 0])
})

test('each request without a proof fails one second after it was added', async () => {
  const { time, state, add } = waiting()
  await time.run(500)
  add(400)
  await time.run(499)
  assert.deepEqual(state.outcomes, [])
  await time.run(1)
  assert.deepEqual(state.outcomes.splice(0), ['100 false', '200 false', '300 false'])
  await time.run(500)
  assert.deepEqual([state.outcomes, time.pendingTimers], [['400 false'], 0])
})

test('a leader change fails all requests, even those that have a proof, and later requests get a new timer', () => {
  const { time, state, confirmations, add } = waiting()
  state.provenMs = 200
  confirmations.failAll()
  assert.deepEqual([state.outcomes, time.pendingTimers], [['100 false', '200 false', '300 false'], 0])
  add(250)
  add(240)
  assert.deepEqual([confirmations.neededMs, time.pendingTimers], [250, 1])
})

test('a step of the wall clock neither shortens nor extends the wait for a proof', async () => {
  for (const stepMs of [3_600_000, -3_600_000]) {
    const { time, state } = waiting()
    time.jumpWall(stepMs)
    await time.run(999)
    assert.equal(state.outcomes.length, 0)
    await time.run(1)
    assert.deepEqual(state.outcomes, ['100 false', '200 false', '300 false'])
  }
})
