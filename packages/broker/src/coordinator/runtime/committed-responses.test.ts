import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { ProtocolError } from '@ottla/protocol'
import type { LeaderRole } from '../../partition/leader/leader-role.ts'
import { CommittedResponses } from './committed-responses.ts'
import { PARKED_STEPS_MAX } from './parked-responses.ts'
import { respond } from './state-machine.ts'

/** `confirmations` has a callback for each step that waits for a leadership confirmation. */
function fixture({ hasLease, isLeader = true }: { hasLease: boolean; isLeader?: boolean }) {
  const time = new FakeTime()
  const confirmations: ((isConfirmed: boolean) => void)[] = []
  const sinceMs: number[] = []
  const confirmLeadership: LeaderRole['confirmLeadership'] = (decidedMs, done) => {
    sinceMs.push(decidedMs)
    confirmations.push(done)
  }
  const leaderRole = isLeader ? ({ hasLease, confirmLeadership } as LeaderRole) : null
  const committed = new CommittedResponses({ clock: time, timers: time, partition: { leaderRole } })
  const outcomes: string[] = []
  const responses = (...names: string[]) =>
    names.map((name) => {
      const resolve = (reply: string): void => {
        outcomes.push(`${name} ${reply}`)
        time.stall(1)
      }
      const reject = ({ error }: ProtocolError) => void outcomes.push(`${name} ${error}`)
      return respond({ resolve, reject }, 'given')
    })
  return { time, sinceMs, confirmations, committed, outcomes, responses }
}

test('spreads a step’s responses over several event loop turns, even if the state machine is unloaded in between', async () => {
  const { time, committed, outcomes, responses } = fixture({ hasLease: true })
  const names = Array.from({ length: 100 }, (_, member) => `m${member}`)
  committed.send(responses(...names))
  committed.rejectAll()
  assert.ok(outcomes.length <= 10 && (await time.longestTurnMs()) <= 10)
  assert.deepEqual(
    outcomes,
    names.map((name) => `${name} given`),
  )
  assert.equal(time.pendingTurn, false)
})

test('without a broker session, sends a response only if leadership is confirmed', async () => {
  const { time, confirmations, committed, outcomes, responses } = fixture({ hasLease: false })
  for (const name of ['a', 'b', 'c']) committed.send(responses(name))
  time.turn()
  assert.deepEqual(outcomes, [])
  confirmations[0]!(true)
  time.turn()
  confirmations[1]!(false)
  committed.rejectAll()
  confirmations[2]!(true)
  await time.settle()
  assert.deepEqual(outcomes, ['a given', 'b NOT_COORDINATOR', 'c NOT_COORDINATOR'])
})

test('spreads the responses released by one leadership confirmation over several event loop turns', async () => {
  const { time, confirmations, committed, outcomes, responses } = fixture({ hasLease: false })
  for (let step = 0; step < 100; step++) committed.send(responses(`a${step}`))
  for (const done of confirmations) done(true)
  assert.ok(outcomes.length <= 10 && (await time.longestTurnMs()) <= 10)
  assert.equal(outcomes.length, 100)
})

for (const [rule, role, hasLease, expected] of [
  ['a leader with a lease responds at once', { hasLease: true }, true, ['a given']],
  ['a leader without a lease waits', { hasLease: false }, false, []],
  [
    'a broker that no longer leads rejects the request',
    { hasLease: true, isLeader: false },
    false,
    ['a NOT_COORDINATOR'],
  ],
] as const) {
  test(rule, () => {
    const { committed, outcomes, responses } = fixture(role)
    committed.send(responses('a'))
    assert.deepEqual([committed.hasLease, outcomes], [hasLease, expected])
  })
}

test('leadership is confirmed for the time at which the response was computed', () => {
  const { time, sinceMs, committed, responses } = fixture({ hasLease: false })
  time.advance(900)
  committed.send(responses('a'), 400)
  committed.send(responses('b'))
  assert.deepEqual(sinceMs, [400, time.monotonicMs()])
})

test('the number of steps that wait for a confirmation is bounded', () => {
  const { committed, outcomes, responses } = fixture({ hasLease: false })
  for (let step = 1; step < PARKED_STEPS_MAX; step++) committed.send([])
  committed.send(responses('last'))
  committed.send(responses('excess'))
  assert.deepEqual(outcomes, ['excess COORDINATOR_NOT_AVAILABLE'])
})
