import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClassicFixture, errorOf, GROUP_ID } from '../testing/classic-fixture.ts'
import { START_MS, TestTicket, testCaller } from '../testing/transcript.ts'
import type { SyncReply } from './classic-replies.ts'
import { syncGroup } from './sync-group.ts'

/** Sets up two members in generation 1 that have not sent SyncGroup yet. */
function joined(): { fixture: ClassicFixture; leader: string; follower: string } {
  const fixture = new ClassicFixture()
  const leader = fixture.enter({ metadata: 'l' }).memberId
  const follower = fixture.enter({ metadata: 'f', sessionTimeoutMs: 20_000 }).memberId
  fixture.advance(6000)
  assert.equal(fixture.group.state(), 'CompletingRebalance')
  return { fixture, leader, follower }
}

test('SyncGroup for a group that does not exist returns UNKNOWN_MEMBER_ID', () => {
  const fixture = new ClassicFixture()
  assert.equal(errorOf(fixture.sync({ memberId: 'm', generation: 1 })), 'UNKNOWN_MEMBER_ID')
})

test('a SyncGroup with the wrong protocol, generation, member id or instance id is rejected', () => {
  const { fixture, leader } = joined()
  const sync = { memberId: leader, generation: 1 }
  assert.equal(errorOf(fixture.sync({ ...sync, protocol: 'other' })), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(errorOf(fixture.sync({ ...sync, protocolType: 'other' })), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(errorOf(fixture.sync({ ...sync, generation: 2 })), 'ILLEGAL_GENERATION')
  assert.equal(errorOf(fixture.sync({ ...sync, memberId: 'x' })), 'UNKNOWN_MEMBER_ID')
  assert.equal(errorOf(fixture.sync({ ...sync, instanceId: 'x' })), 'UNKNOWN_MEMBER_ID')
  const statics = new ClassicFixture()
  statics.stable({ instanceId: 'i' })
  assert.equal(errorOf(statics.sync({ memberId: 'x', instanceId: 'i', generation: 1 })), 'FENCED_INSTANCE_ID')
})

test('a follower’s SyncGroup completes only after the leader has sent the assignments and the generation is written', () => {
  const { fixture, leader, follower } = joined()
  const before = fixture.recordCount
  const waiting = fixture.sync({ memberId: follower, generation: 1 })
  assert.equal(waiting.isCompleted, false)
  fixture.advance(1000)
  const led = fixture.sync({
    memberId: leader,
    generation: 1,
    assignments: { [leader]: 'a', [follower]: 'b', gone: 'c' },
  })
  const reply = { errorCode: 0, protocolType: 'consumer', protocolName: 'range' }
  assert.deepEqual(led.reply, { ...reply, assignment: Buffer.from('a') })
  assert.deepEqual(waiting.reply, { ...reply, assignment: Buffer.from('b') })
  assert.equal(fixture.group.state(), 'Stable')
  assert.deepEqual(fixture.timers(), { [leader]: 10_000, [follower]: 20_000 })
  const common = { groupInstanceId: null, clientId: 'client', clientHost: '/127.0.0.1', rebalanceTimeout: 60_000 }
  const row = (memberId: string, sessionTimeout: number, subscription: string, assignment: string) => {
    const bytes = { subscription: Buffer.from(subscription), assignment: Buffer.from(assignment) }
    return { ...common, memberId, sessionTimeout, ...bytes }
  }
  assert.deepEqual(fixture.records(before), [
    {
      protocolType: 'consumer',
      generation: 1,
      protocol: 'range',
      leader,
      currentStateTimestamp: START_MS + 6000,
      members: [row(leader, 10_000, 'l', 'a'), row(follower, 20_000, 'f', 'b')],
    },
  ])
})

test('writes the group metadata record with the same schema version as Kafka', () => {
  const { fixture, leader } = joined()
  fixture.sync({ memberId: leader, generation: 1 })
  assert.equal(fixture.transcript.log.at(-1)!.record.value!.readInt16BE(0), 3)
})

test('a member that the leader omits from the assignment receives an empty assignment', () => {
  const { fixture, leader, follower } = joined()
  fixture.sync({ memberId: leader, generation: 1, assignments: { [leader]: 'a' } })
  assert.equal(fixture.sync({ memberId: follower, generation: 1 }).reply.assignment.length, 0)
})

test('a SyncGroup for a stable group returns immediately', () => {
  const { fixture, leader, follower } = joined()
  fixture.sync({ memberId: leader, generation: 1, assignments: { [follower]: 'b' } })
  assert.notEqual(fixture.timers()['sync'], undefined, 'the sync timer still runs for the follower')
  const lateSync = fixture.sync({ memberId: follower, generation: 1 })
  assert.equal(lateSync.reply.assignment.toString(), 'b')
  assert.equal(fixture.timers()['sync'], undefined)
  const before = fixture.recordCount
  fixture.advance(4000)
  assert.equal(fixture.sync({ memberId: follower, generation: 1 }).reply.assignment.toString(), 'b')
  assert.deepEqual(fixture.timers(), { [leader]: 6000, [follower]: 20_000 })
  assert.equal(fixture.recordCount, before)
})

test('a SyncGroup during a join phase returns REBALANCE_IN_PROGRESS', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  fixture.join({ memberId: leader! })
  assert.equal(errorOf(fixture.sync({ memberId: follower!, generation: 1 })), 'REBALANCE_IN_PROGRESS')
})

test('members with a pending SyncGroup must rejoin if a new rebalance starts', () => {
  const { fixture, follower } = joined()
  const waiting = fixture.sync({ memberId: follower, generation: 1 })
  fixture.advance(4000)
  fixture.join({ apiVersion: 3 })
  assert.deepEqual(waiting.reply, { errorCode: 27, assignment: Buffer.alloc(0) })
  assert.equal(fixture.timers()[follower], 20_000)
})

test('a retried SyncGroup replaces the pending request and receives the assignment', () => {
  const { fixture, leader, follower } = joined()
  const older = fixture.sync({ memberId: follower, generation: 1 })
  const newer = fixture.sync({ memberId: follower, generation: 1 })
  assert.equal(errorOf(older), 'REBALANCE_IN_PROGRESS')
  fixture.sync({ memberId: leader, generation: 1, assignments: { [follower]: 'b' } })
  assert.equal(newer.reply.assignment.toString(), 'b')
})

test('if the log rejects the assignment, all waiting members receive the error and rejoin', () => {
  const { fixture, leader, follower } = joined()
  const before = fixture.recordCount
  const waiting = fixture.sync({ memberId: follower, generation: 1 })
  fixture.transcript.rejectNext('UNKNOWN_SERVER_ERROR')
  const led = fixture.sync({ memberId: leader, generation: 1, assignments: { [leader]: 'a', [follower]: 'b' } })
  assert.deepEqual([led, waiting].map(errorOf), ['UNKNOWN_SERVER_ERROR', 'UNKNOWN_SERVER_ERROR'])
  assert.equal(led.reply.assignment.length, 0)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.equal(fixture.recordCount, before)
  assert.deepEqual(fixture.timers(), { [leader]: 10_000, [follower]: 20_000, join: 60_000 })
  const again = [leader, follower].map((memberId) => fixture.join({ memberId }))
  assert.deepEqual(
    again.map(({ reply }) => reply.generationId),
    [2, 2],
  )
})

test('the previous assignments are cleared if a new rebalance starts in CompletingRebalance', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({})
  fixture.join({ memberId: leader! })
  assert.equal(fixture.group.state(), 'CompletingRebalance')
  fixture.join({ apiVersion: 3 })
  const [member] = fixture.group.members.all()
  assert.equal(member!.assignment.length, 0)
})

test('an assignment is copied out of the request buffer', () => {
  const { fixture, leader, follower } = joined()
  const assignment = Buffer.from('mine')
  const request = {
    groupId: GROUP_ID,
    generationId: 1,
    memberId: leader,
    groupInstanceId: null,
    protocolType: 'consumer',
    protocolName: 'range',
    assignments: [{ memberId: follower, assignment }],
  }
  const ticket = new TestTicket<SyncReply>()
  fixture.transcript.run(
    syncGroup(fixture.group, { request, caller: testCaller({ apiVersion: 5 }), ticket }, fixture.nowMs),
  )
  assignment.fill(0)
  assert.equal(fixture.sync({ memberId: follower, generation: 1 }).reply.assignment.toString(), 'mine')
})

test('a member’s session does not expire while its SyncGroup is pending', () => {
  const { fixture, leader, follower } = joined()
  const waiting = fixture.sync({ memberId: follower, generation: 1 })
  for (let index = 0; index < 5; index++) {
    fixture.advance(9000)
    assert.equal(fixture.heartbeat(leader, 1), 'NONE')
  }
  fixture.sync({ memberId: leader, generation: 1, assignments: { [follower]: 'b' } })
  assert.equal(waiting.reply.assignment.toString(), 'b')
  assert.equal(fixture.timers()[follower], 20_000)
})
