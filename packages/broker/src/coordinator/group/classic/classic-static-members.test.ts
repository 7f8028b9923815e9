import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConsumerProtocolAssignment, ConsumerProtocolSubscription, encodeVersioned } from '@ottla/protocol'
import { ClassicFixture, errorOf } from '../testing/classic-fixture.ts'
import { imageWith } from '../testing/transcript.ts'

const STATIC = { instanceId: 'i', sessionTimeoutMs: 20_000 }

test('a static member joins in one request, with a member id that contains its instance id', () => {
  const fixture = new ClassicFixture()
  const { memberId, joined } = fixture.enter(STATIC)
  assert.match(memberId, /^i-[0-9a-f-]{36}$/)
  assert.equal(joined.isCompleted, false)
  fixture.advance(3000)
  assert.deepEqual(
    joined.reply.members.map(({ groupInstanceId }) => groupInstanceId),
    ['i'],
  )
})

test('a static leader that rejoins a stable group stays leader under its new member id, and is allowed to skip computing the assignment', () => {
  const fixture = new ClassicFixture()
  const [old, follower] = fixture.stable(STATIC, {})
  const before = fixture.recordCount
  const returned = fixture.join({ ...STATIC, metadata: 'new' })
  const { memberId } = returned.reply
  assert.notEqual(memberId, old)
  assert.deepEqual(returned.reply, {
    errorCode: 0,
    generationId: 1,
    protocolType: 'consumer',
    protocolName: 'range',
    leader: memberId,
    memberId,
    skipAssignment: true,
    members: [
      { memberId: follower!, groupInstanceId: null, metadata: Buffer.from('meta') },
      { memberId, groupInstanceId: 'i', metadata: Buffer.from('new') },
    ],
  })
  assert.equal(fixture.group.state(), 'Stable')
  const [record, ...others] = fixture.records(before)
  assert.deepEqual(others, [])
  assert.deepEqual([record!.generation, record!.leader], [1, memberId])
  assert.deepEqual(
    record!.members.map(({ assignment }) => assignment.toString()),
    ['for 1', 'for 0'],
  )
  assert.deepEqual(fixture.timers(), { [follower!]: 10_000, [memberId]: 20_000 })
  assert.equal(fixture.sync({ memberId, instanceId: 'i', generation: 1 }).reply.assignment.toString(), 'for 0')
  assert.equal(fixture.heartbeat(old!, 1, 'i'), 'FENCED_INSTANCE_ID')
  assert.equal(fixture.heartbeat(old!, 1), 'UNKNOWN_MEMBER_ID')
})

test('a rejoining static follower receives the leader id but no member list', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({}, STATIC)
  const { reply } = fixture.join(STATIC)
  assert.deepEqual([reply.leader, reply.members, reply.skipAssignment], [leader, [], false])
})

test('before version 9, a rejoining static leader receives its old member id as the leader id, and so does not compute an assignment', () => {
  const fixture = new ClassicFixture()
  const [old] = fixture.stable(STATIC, {})
  const { reply } = fixture.join({ ...STATIC, apiVersion: 8 })
  assert.deepEqual([reply.leader, reply.members, reply.skipAssignment], [old, [], false])
  const synced = fixture.sync({ memberId: reply.memberId, generation: 1 })
  assert.equal(synced.reply.assignment.toString(), 'for 0')
})

test('the group is unchanged if the log rejects the record for a rejoining static member', () => {
  const fixture = new ClassicFixture()
  const [old] = fixture.stable(STATIC, {})
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  const returned = fixture.join(STATIC)
  assert.deepEqual(returned.reply, {
    errorCode: 15,
    generationId: 1,
    protocolType: 'consumer',
    protocolName: 'range',
    leader: old!,
    memberId: '',
    members: [],
  })
  assert.equal(fixture.heartbeat(old!, 1, 'i'), 'NONE')
  assert.equal(errorOf(fixture.join(STATIC)), 'NONE')
})

test('a rejoining static member triggers a rebalance if it changes the group’s selected protocol', () => {
  const fixture = new ClassicFixture()
  const both = ['range', 'sticky']
  const [, follower] = fixture.stable({ ...STATIC, protocols: both }, { protocols: ['sticky', 'range'] })
  const returned = fixture.join({ ...STATIC, protocols: ['sticky'] })
  assert.equal(returned.isCompleted, false)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  fixture.join({ memberId: follower!, protocols: both })
  assert.deepEqual([returned.reply.generationId, returned.reply.protocolName], [2, 'sticky'])
  assert.equal(returned.reply.leader, returned.reply.memberId, 'the instance remains the leader')
})

test('a static member that prefers another protocol causes no rebalance if the group cannot select it', () => {
  const fixture = new ClassicFixture()
  fixture.stable({ protocols: ['range'] }, { ...STATIC, protocols: ['range', 'sticky'] })
  const { reply } = fixture.join({ ...STATIC, protocols: ['sticky', 'range'] })
  assert.deepEqual([reply.generationId, reply.protocolName, fixture.group.state()], [1, 'range', 'Stable'])
})

test('a join phase ends when the last awaited member is a static member that rejoins under a new id', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({}, STATIC)
  const waiting = fixture.join({ memberId: leader! })
  assert.deepEqual([fixture.join(STATIC).reply.generationId, waiting.reply.generationId], [2, 2])
})

test('a static member that rejoins in CompletingRebalance triggers a new rebalance', () => {
  const fixture = new ClassicFixture()
  const { memberId: leader } = fixture.enter()
  const { memberId: old } = fixture.enter(STATIC)
  fixture.advance(6000)
  const fenced = fixture.sync({ memberId: old, generation: 1 })
  const returned = fixture.join(STATIC)
  assert.equal(errorOf(fenced), 'FENCED_INSTANCE_ID')
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  fixture.join({ memberId: leader })
  assert.equal(returned.reply.generationId, 2)
})

test('when a static member rejoins during a join phase, its earlier pending JoinGroup is fenced', () => {
  const fixture = new ClassicFixture()
  const [leader, old] = fixture.stable({}, STATIC)
  fixture.join({ memberId: leader! })
  fixture.leave({ memberId: 'x' })
  const waitingLeader = fixture.join({ memberId: leader!, metadata: 'other' })
  assert.equal(waitingLeader.isCompleted, false)
  const pending = fixture.join().reply.memberId
  const fenced = fixture.join({ ...STATIC, memberId: old! })
  const returned = fixture.join(STATIC)
  assert.equal(errorOf(fenced), 'FENCED_INSTANCE_ID')
  assert.equal(fenced.reply.memberId, old)
  assert.equal(returned.isCompleted, false)
  fixture.leave({ memberId: pending })
  assert.equal(returned.reply.generationId, 2)
})

test('a static member that rejoins during the initial rebalance delay waits until the delay ends', () => {
  const fixture = new ClassicFixture()
  const { joined: fenced } = fixture.enter(STATIC)
  const returned = fixture.join(STATIC)
  assert.equal(errorOf(fenced), 'FENCED_INSTANCE_ID')
  assert.equal(returned.isCompleted, false)
  fixture.advance(3000)
  assert.equal(returned.reply.generationId, 1)
})

test('a static member that rejoins with its member id is not replaced', () => {
  const fixture = new ClassicFixture()
  const [, old] = fixture.stable({}, STATIC)
  const { reply } = fixture.join({ ...STATIC, memberId: old! })
  assert.deepEqual([reply.memberId, reply.generationId], [old, 1])
  assert.equal(fixture.group.state(), 'Stable')
})

const reading = (...topics: string[]) => encodeVersioned(ConsumerProtocolSubscription, 3, { topics })

/** A stable group of a static leader and a static follower that consume `t` and own one partition each. */
function readers() {
  const fixture = new ClassicFixture()
  fixture.environment.currentImage = imageWith({ t: 2, u: 1 })
  const parts = ['i', 'j'].map((instanceId) => ({ ...STATIC, instanceId, metadata: reading('t') }))
  const ids = fixture.stable(...parts)
  const assignments = ids.map((memberId, partition) => {
    const assignedPartitions = [{ topic: 't', partitions: [partition] }]
    return [memberId, encodeVersioned(ConsumerProtocolAssignment, 1, { assignedPartitions }).toString('latin1')]
  })
  fixture.join({ ...parts[0], memberId: ids[0]! })
  fixture.join({ ...parts[1], memberId: ids[1]! })
  fixture.sync({ memberId: ids[0]!, generation: 2, assignments: Object.fromEntries(assignments) })
  assert.equal(fixture.group.state(), 'Stable')
  return { fixture, parts }
}

test('a static member that rejoins with the same topics, in any order, causes no rebalance', () => {
  for (const instance of [0, 1]) {
    const { fixture, parts } = readers()
    assert.equal(fixture.join({ ...parts[instance], metadata: reading('t', 't') }).reply.generationId, 2)
    assert.equal(fixture.group.state(), 'Stable')
  }
})

test('a static member that rejoins with different topics starts a rebalance', () => {
  for (const instance of [0, 1]) {
    const { fixture, parts } = readers()
    const returned = fixture.join({ ...parts[instance], metadata: reading('t', 'u') })
    assert.equal(fixture.group.state(), 'PreparingRebalance')
    const others = fixture.join(parts[1 - instance])
    assert.deepEqual([returned.reply.generationId, others.reply.generationId], [3, 3])
  }
})

test('a static leader that rejoins after partitions were added starts a rebalance, so that the new partitions are assigned', () => {
  const { fixture, parts } = readers()
  fixture.environment.currentImage = imageWith({ t: 3, u: 1 })
  assert.equal(fixture.join(parts[1]).isCompleted, true, 'The leader is responsible for the new partitions')
  assert.equal(fixture.join(parts[0]).isCompleted, false)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
})

test('a static member can rejoin a full group', () => {
  const fixture = new ClassicFixture()
  fixture.environment.changedSettings = { maxSize: 2 }
  const [leader] = fixture.stable({}, STATIC)
  assert.equal(errorOf(fixture.join(STATIC)), 'NONE')
  assert.equal(errorOf(fixture.join({ ...STATIC, instanceId: 'j' })), 'GROUP_MAX_SIZE_REACHED')
  fixture.join({ memberId: leader! })
  fixture.join(STATIC)
  assert.equal(errorOf(fixture.join({ ...STATIC, instanceId: 'j' })), 'GROUP_MAX_SIZE_REACHED')
})
