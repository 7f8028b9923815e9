import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TimerStart } from '../../runtime/state-machine.ts'
import { ClassicFixture, errorOf } from '../testing/classic-fixture.ts'
import { START_MS } from '../testing/transcript.ts'

test('the first join phase of an empty group waits for the initial delay, even if all members have joined', () => {
  const fixture = new ClassicFixture()
  const ticket = fixture.join({ apiVersion: 3 })
  fixture.advance(2999)
  assert.equal(ticket.isCompleted, false)
  fixture.advance(1)
  assert.equal(ticket.reply.generationId, 1)
})

test('each new member extends the initial rebalance delay, up to the longest rebalance timeout', () => {
  const fixture = new ClassicFixture()
  const tickets = [fixture.join({ apiVersion: 3, rebalanceTimeoutMs: 8000 })]
  for (const expectedMs of [3000, 2000]) {
    tickets.push(fixture.join({ apiVersion: 3, rebalanceTimeoutMs: 8000 }))
    fixture.advance(fixture.timers()['join']!)
    assert.equal(fixture.timers()['join'], expectedMs)
  }
  assert.equal(fixture.nowMs, START_MS + 6000)
  fixture.advance(2000)
  assert.deepEqual(
    tickets.map(({ reply }) => reply.generationId),
    [1, 1, 1],
  )
})

test('with group.initial.rebalance.delay.ms=0, the first generation starts immediately', () => {
  const fixture = new ClassicFixture()
  fixture.environment.changedSettings = { initialRebalanceDelayMs: 0 }
  const ticket = fixture.join({ apiVersion: 3 })
  assert.equal(fixture.timers()['join'], 0)
  fixture.advance(0)
  assert.equal(ticket.reply.generationId, 1)
})

test('the initial rebalance delay ends without waiting for pending member ids', () => {
  const fixture = new ClassicFixture()
  const joined = fixture.join({ apiVersion: 3 })
  const { memberId } = fixture.join().reply
  fixture.advance(3000)
  assert.equal(errorOf(joined), 'NONE')
  assert.ok(fixture.group.members.pending.has(memberId))
})

test('a join phase ends only when all members, including pending members, have joined', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({})
  const { memberId } = fixture.join().reply
  const joined = fixture.join({ memberId: leader! })
  assert.equal(joined.isCompleted, false)
  const newcomer = fixture.join({ memberId })
  assert.deepEqual([joined.reply.generationId, newcomer.reply.generationId], [2, 2])
  assert.deepEqual(
    joined.reply.members.map((member) => member.memberId),
    [leader, memberId],
  )
})

test('a completed join phase cancels its timer', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  fixture.join({ memberId: leader! })
  assert.equal(fixture.timers()['join'], 60_000)
  fixture.join({ memberId: follower! })
  assert.deepEqual(fixture.timers(), { [leader!]: 10_000, [follower!]: 10_000, sync: 60_000 })
})

test('the join phase waits at most five seconds for a pending member, and a later join triggers a new rebalance', () => {
  const fixture = new ClassicFixture()
  const longSession = { sessionTimeoutMs: 60_000 }
  const [leader] = fixture.stable(longSession)
  const { memberId } = fixture.join({ sessionTimeoutMs: 45_000 }).reply
  const joined = fixture.join({ ...longSession, memberId: leader! })
  fixture.advance(4999)
  assert.equal(joined.isCompleted, false)
  fixture.advance(1)
  assert.equal(joined.reply.generationId, 2)
  fixture.advance(39_999)
  const lateJoin = fixture.join({ memberId })
  fixture.join({ ...longSession, memberId: leader! })
  assert.equal(lateJoin.reply.generationId, 3)
})

test('the expiry of a pending member id does not trigger a rebalance of a stable group', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({ sessionTimeoutMs: 60_000 })
  fixture.join({ sessionTimeoutMs: 6000 })
  fixture.advance(6000)
  assert.equal(fixture.group.state(), 'Stable')
  assert.equal(fixture.heartbeat(leader!, 1), 'NONE')
})

test('a member that does not rejoin within the longest rebalance timeout is removed', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable(
    { rebalanceTimeoutMs: 20_000, sessionTimeoutMs: 60_000 },
    { rebalanceTimeoutMs: 30_000, sessionTimeoutMs: 60_000 },
  )
  const joined = fixture.join({ memberId: leader!, rebalanceTimeoutMs: 20_000, sessionTimeoutMs: 60_000 })
  fixture.advance(29_999)
  assert.equal(joined.isCompleted, false)
  fixture.advance(1)
  assert.deepEqual(
    joined.reply.members.map(({ memberId }) => memberId),
    [leader],
  )
  assert.equal(fixture.timers()[follower!], undefined)
  assert.equal(fixture.heartbeat(follower!, 2), 'UNKNOWN_MEMBER_ID')
})

test('if the leader does not rejoin, the first member that rejoined becomes the leader', () => {
  const fixture = new ClassicFixture()
  const long = { sessionTimeoutMs: 120_000 }
  const [, second, third] = fixture.stable({ instanceId: 'leads', ...long }, long, long)
  const last = fixture.join({ memberId: third!, metadata: 'other', ...long })
  const next = fixture.join({ memberId: second!, ...long })
  fixture.advance(60_000)
  assert.equal(next.reply.leader, second)
  assert.deepEqual([next.reply.members.length, last.reply.members.length], [3, 0])
})

test('static members that do not rejoin stay in the group until their sessions expire', () => {
  const fixture = new ClassicFixture()
  const [leader, absent] = fixture.stable({ sessionTimeoutMs: 120_000 }, { instanceId: 'i', sessionTimeoutMs: 90_000 })
  const joined = fixture.join({ memberId: leader!, sessionTimeoutMs: 120_000 })
  fixture.advance(60_000)
  assert.deepEqual(
    joined.reply.members.map(({ memberId }) => memberId),
    [leader, absent],
  )
})

test('the join phase continues if only static members remain and none of them has rejoined', () => {
  const fixture = new ClassicFixture()
  const statics = { instanceId: 'i', sessionTimeoutMs: 100_000 }
  const [absent, gone] = fixture.stable(statics, { sessionTimeoutMs: 100_000 })
  fixture.leave({ memberId: gone! })
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  fixture.advance(60_000)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.equal(fixture.timers()['join'], 60_000)
  const joined = fixture.join({ memberId: absent!, ...statics })
  assert.equal(joined.reply.generationId, 2)
})

test('a member whose session expires is removed, and the others rebalance', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({ sessionTimeoutMs: 30_000 }, { sessionTimeoutMs: 10_000 })
  fixture.advance(10_000)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.equal(fixture.heartbeat(leader!, 1), 'REBALANCE_IN_PROGRESS')
  assert.equal(fixture.heartbeat(follower!, 1), 'UNKNOWN_MEMBER_ID')
})

test('writes an empty group metadata record when the last member leaves', () => {
  const fixture = new ClassicFixture()
  fixture.stable({})
  const before = fixture.recordCount
  fixture.advance(10_000)
  assert.equal(fixture.group.state(), 'Empty')
  const value = { protocolType: 'consumer', generation: 2, protocol: null, leader: null, members: [] }
  assert.deepEqual(fixture.records(before), [{ ...value, currentStateTimestamp: fixture.nowMs }])
  assert.deepEqual(fixture.timers(), {})
})

test('a group becomes empty when its last member leaves, even if appending the group record fails', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({})
  const before = fixture.recordCount
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  assert.deepEqual(
    fixture.leave({ memberId: memberId! }).members?.map(({ errorCode }) => errorCode),
    [0],
  )
  assert.equal(fixture.group.state(), 'Empty')
  assert.equal(fixture.recordCount, before)
  fixture.stable({})
  assert.equal(fixture.group.generation, 3)
})

test('a new member is removed and receives an error if its JoinGroup is still pending after five minutes', () => {
  const fixture = new ClassicFixture()
  const forever = { sessionTimeoutMs: 1_800_000, rebalanceTimeoutMs: 1_800_000 }
  const [leader, slow] = fixture.stable(forever, forever)
  const joined = fixture.join({ apiVersion: 3, ...forever })
  fixture.advance(299_999)
  assert.equal(joined.isCompleted, false)
  fixture.advance(1)
  assert.equal(errorOf(joined), 'UNKNOWN_MEMBER_ID')
  assert.equal(joined.reply.memberId, '')
  assert.equal(fixture.group.memberCount(), 2)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.ok(leader && slow)
})

test('a member’s session does not expire while its JoinGroup is pending', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({ sessionTimeoutMs: 6000 }, { sessionTimeoutMs: 60_000 })
  const joined = fixture.join({ memberId: leader!, sessionTimeoutMs: 6000 })
  fixture.advance(20_000)
  assert.equal(joined.isCompleted, false)
  fixture.join({ memberId: follower!, sessionTimeoutMs: 60_000 })
  assert.equal(joined.reply.generationId, 2)
  assert.equal(fixture.timers()[leader!], 6000)
})

test('a member that sends no SyncGroup within the rebalance timeout is removed, and a rebalance begins', () => {
  const fixture = new ClassicFixture()
  const long = { sessionTimeoutMs: 100_000 }
  const leader = fixture.enter(long).memberId
  const unresponsive = fixture.enter(long).memberId
  fixture.advance(6000)
  const synced = fixture.sync({ memberId: leader, generation: 1, assignments: { [leader]: 'all' } })
  assert.equal(errorOf(synced), 'NONE')
  assert.equal(fixture.group.state(), 'Stable')
  fixture.advance(60_000)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.equal(fixture.heartbeat(unresponsive, 1), 'UNKNOWN_MEMBER_ID')
  assert.equal(fixture.timers()['sync'], undefined)
})

test('a leader that never sends SyncGroup is removed, and the waiting members rejoin', () => {
  const fixture = new ClassicFixture()
  const long = { sessionTimeoutMs: 100_000 }
  fixture.enter(long)
  const follower = fixture.enter(long).memberId
  fixture.advance(6000)
  const waiting = fixture.sync({ memberId: follower, generation: 1 })
  fixture.advance(60_000)
  assert.equal(errorOf(waiting), 'REBALANCE_IN_PROGRESS')
  assert.equal(fixture.join({ memberId: follower }).reply.leader, follower)
})

test('a timer from an older generation has no effect on a newer generation', () => {
  const fixture = new ClassicFixture()
  const staleTimers: TimerStart[] = []
  const keep = () => staleTimers.push(...fixture.transcript.started.filter(({ key }) => !key.includes(leader)))
  const { memberId: leader } = fixture.enter({ sessionTimeoutMs: 60_000 })
  keep()
  fixture.advance(3000)
  keep()
  fixture.syncAll([leader])
  const { memberId: gone } = fixture.enter({ sessionTimeoutMs: 60_000 })
  keep()
  fixture.leave({ memberId: gone })
  fixture.join({ memberId: leader, sessionTimeoutMs: 60_000 })
  assert.deepEqual(
    staleTimers.filter(({ key }) => key.startsWith('[')).map(({ key }) => JSON.parse(key)[1]),
    ['join', 'sync', 'session', 'join'],
  )
  for (const { fire } of staleTimers) fixture.transcript.run(fire(fixture.nowMs))
  assert.equal(fixture.group.state(), 'CompletingRebalance')
  assert.equal(fixture.group.generation, 2)
})
