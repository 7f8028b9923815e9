import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConsumerProtocolSubscription, encodeVersioned } from '@ottla/protocol'
import { decodeGroupRecord, groupRecord } from '../group-records.ts'
import { ClassicFixture, errorOf, GROUP_ID, joinRequest } from '../testing/classic-fixture.ts'
import { TestEnvironment, TestTicket, testCaller } from '../testing/transcript.ts'
import { ClassicGroup } from './classic-group.ts'
import type { JoinReply } from './classic-replies.ts'
import { describeAbsentGroup } from './describe-classic-group.ts'
import { joinGroup } from './join-group.ts'

const subscription = (...topics: string[]) => encodeVersioned(ConsumerProtocolSubscription, 3, { topics })

test('a failover preserves a stable group and restarts the session timers of its members', () => {
  const fixture = new ClassicFixture()
  const [leader, second] = fixture.stable({ instanceId: 'i' }, { sessionTimeoutMs: 20_000 })
  const before = fixture.group.describe()
  fixture.advance(9000)
  fixture.failOver()
  assert.deepEqual(fixture.group.describe(), before)
  assert.equal(fixture.group.generation, 1)
  assert.deepEqual(fixture.timers(), { [leader!]: 10_000, [second!]: 20_000 })
  assert.equal(fixture.heartbeat(second!, 1), 'NONE')
  assert.equal(fixture.join({ memberId: leader!, instanceId: 'i' }).isCompleted, false, 'the leader is unchanged')
})

test('an empty group is unchanged after a failover', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({})
  fixture.leave({ memberId: memberId! })
  const aging = fixture.group.offsetAging()
  fixture.failOver()
  assert.equal(fixture.group.state(), 'Empty')
  assert.deepEqual(fixture.group.offsetAging(), aging)
  fixture.stable({})
  assert.equal(fixture.group.generation, 3)
})

test('a failover during a rebalance restores the last generation, and waiting members must rediscover the coordinator', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  const joining = fixture.join({ memberId: leader! })
  fixture.failOver()
  assert.equal(errorOf(joining), 'NOT_COORDINATOR')
  assert.equal(joining.reply.memberId, leader)
  assert.equal(fixture.group.state(), 'Stable')
  fixture.join({ memberId: leader!, metadata: 'other' })
  fixture.join({ memberId: follower! })
  const syncing = fixture.sync({ memberId: follower!, generation: 2 })
  fixture.failOver()
  assert.equal(errorOf(syncing), 'NOT_COORDINATOR')
  assert.equal(fixture.heartbeat(follower!, 1), 'NONE')
})

test('unloading a group cancels its timers, and a timer that fires afterwards has no effect', () => {
  const fixture = new ClassicFixture()
  fixture.stable({})
  fixture.join({ apiVersion: 3 })
  const running = fixture.transcript.started.filter(({ key }) => key.startsWith('['))
  assert.equal(running.length, 3, 'two session timers and the join phase timer are running')
  const { group } = fixture
  const { cancelled } = group.unloaded()
  assert.equal(group.state(), 'Dead')
  for (const { key, fire } of running) {
    assert.ok(cancelled.includes(key), key)
    const staleStep = fire(fixture.nowMs)
    assert.deepEqual([staleStep.records, staleStep.responses, staleStep.timers], [[], [], []])
  }
})

test('a group rebalances after loading if it exceeds the maximum group size', () => {
  const fixture = new ClassicFixture()
  fixture.stable({}, {})
  fixture.environment.changedSettings = { maxSize: 1 }
  fixture.failOver()
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.equal(fixture.timers()['join'], 60_000)
})

test('loads older group records that lack a rebalance timeout or timestamp, or whose leader is not a member', () => {
  const group = new ClassicGroup(GROUP_ID, new TestEnvironment())
  const member = {
    memberId: 'm',
    groupInstanceId: null,
    clientId: 'c',
    clientHost: '/h',
    sessionTimeout: 7000,
    rebalanceTimeout: -1,
    subscription: Buffer.from('s'),
    assignment: Buffer.from('a'),
  }
  const value = { protocolType: 'connect', generation: 5, protocol: 'p', leader: 'gone', currentStateTimestamp: -1 }
  group.apply(decodeGroupRecord(groupRecord('groupMetadata', { group: GROUP_ID }, { ...value, members: [member] }))!)
  group.verify()
  assert.equal(group.leaderId, 'm')
  assert.equal(group.members.rebalanceTimeoutMs(), 7000)
  group.apply(decodeGroupRecord(groupRecord('groupMetadata', { group: GROUP_ID }, { ...value, members: [] }))!)
  assert.equal(group.offsetAging(), 'from commit')
})

test('DescribeGroups always returns the assignments, but returns the protocol and metadata only while the group is stable', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({ instanceId: 'i' })
  const member = { memberId: memberId!, groupInstanceId: 'i', clientId: 'client', clientHost: '/127.0.0.1' }
  const shown = { errorCode: 0, groupId: GROUP_ID, protocolType: 'consumer' }
  assert.deepEqual(fixture.group.describe(), {
    ...shown,
    groupState: 'Stable',
    protocolData: 'range',
    members: [{ ...member, memberMetadata: Buffer.from('meta'), memberAssignment: Buffer.from('for 0') }],
  })
  fixture.join({ apiVersion: 3 })
  const [first] = fixture.group.describe().members
  assert.deepEqual(first, { ...member, memberMetadata: Buffer.alloc(0), memberAssignment: Buffer.from('for 0') })
  const { groupState, protocolData, protocolType } = fixture.group.describe()
  assert.deepEqual([groupState, protocolType, protocolData], ['PreparingRebalance', 'consumer', ''])
})

test('describes a missing group as Dead, and also returns GROUP_ID_NOT_FOUND in version 6 and later', () => {
  const dead = { groupId: 'x', groupState: 'Dead', protocolType: '', protocolData: '', members: [] }
  assert.deepEqual(describeAbsentGroup('x', 5), { ...dead, errorCode: 0 })
  assert.deepEqual(describeAbsentGroup('x', 6), { ...dead, errorCode: 69, errorMessage: 'Group x not found.' })
})

test('derives subscribed topics only from valid subscriptions of the consumer protocol type', () => {
  const fixture = new ClassicFixture()
  fixture.stable({ metadata: subscription('a', 'b') }, { metadata: subscription('b', 'c') })
  assert.deepEqual(fixture.group.subscribedTopics(), new Set(['a', 'b', 'c']))
  fixture.failOver()
  assert.deepEqual(fixture.group.subscribedTopics(), new Set(['a', 'b', 'c']))
  const malformed = new ClassicFixture()
  malformed.stable({ metadata: '' })
  assert.equal(malformed.group.subscribedTopics(), null)
  const connect = new ClassicFixture()
  connect.enter({ protocolType: 'connect' })
  connect.advance(3000)
  assert.equal(connect.group.subscribedTopics(), null)
})

test('offset retention starts when the group becomes empty, or at commit time for a stable group with known subscriptions', () => {
  const simple = new ClassicGroup(GROUP_ID, new TestEnvironment())
  assert.equal(simple.offsetAging(), 'from commit')
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({ metadata: subscription('a') })
  assert.equal(fixture.group.offsetAging(), 'from commit')
  fixture.join({ memberId: memberId!, metadata: 'not readable' })
  assert.equal(fixture.group.offsetAging(), 'kept', 'not stable')
  fixture.syncAll([memberId!])
  assert.equal(fixture.group.offsetAging(), 'kept', 'offsets are retained while the subscribed topics are unknown')
  fixture.advance(1000)
  fixture.leave({ memberId: memberId! })
  assert.deepEqual(fixture.group.offsetAging(), { fromMs: fixture.nowMs })
})

test('handling a join does not iterate over all members of a large group', () => {
  const fixture = new ClassicFixture()
  fixture.enter({ apiVersion: 3, instanceId: 'first' })
  const { members } = fixture.group
  const all = members.all.bind(members)
  let scans = 0
  members.all = () => {
    scans++
    return all()
  }
  const caller = testCaller({ apiVersion: 3 })
  for (let index = 0; index < 1000; index++) {
    const ticket = new TestTicket<JoinReply>()
    fixture.transcript.run(joinGroup(fixture.group, { request: joinRequest({}), caller, ticket }, fixture.nowMs))
  }
  assert.equal(fixture.group.memberCount(), 1001)
  assert.equal(scans, 0)
})
