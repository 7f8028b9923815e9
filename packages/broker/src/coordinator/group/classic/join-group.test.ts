import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClassicFixture, errorOf, GROUP_ID } from '../testing/classic-fixture.ts'
import { START_MS, testCaller } from '../testing/transcript.ts'
import { OWN_PENDING_IDS_MIN, PENDING_IDS_MAX } from './join-group.ts'

test('rejects a join with a member id if the group does not exist', () => {
  const fixture = new ClassicFixture()
  const ticket = fixture.join({ memberId: 'someone' })
  assert.equal(errorOf(ticket), 'UNKNOWN_MEMBER_ID')
  assert.equal(ticket.reply.memberId, 'someone')
  assert.equal(fixture.hasGroup, false)
})

test('a new dynamic member must rejoin with its assigned member id within the session timeout', () => {
  const fixture = new ClassicFixture()
  const first = fixture.join({ clientId: 'app' })
  const memberId = 'app-00000000-0000-4000-8000-000000000001'
  assert.deepEqual(first.reply, { errorCode: 79, protocolName: null, leader: '', memberId, members: [] })
  fixture.advance(9_999)
  const joined = fixture.join({ memberId })
  assert.deepEqual(fixture.timers(), { [memberId]: 300_000, join: 3000 })
  fixture.advance(3000)
  assert.deepEqual(joined.reply, {
    errorCode: 0,
    generationId: 1,
    protocolType: 'consumer',
    protocolName: 'range',
    leader: memberId,
    skipAssignment: false,
    memberId,
    members: [{ memberId, groupInstanceId: null, metadata: Buffer.from('meta') }],
  })
  assert.deepEqual(fixture.timers(), { [memberId]: 10_000, sync: 60_000 })
})

test('the first join writes a record for the new, empty group', () => {
  const fixture = new ClassicFixture()
  fixture.join({ apiVersion: 3 })
  const value = { protocolType: '', generation: 0, protocol: null, leader: null, members: [] }
  assert.deepEqual(fixture.records(), [{ ...value, currentStateTimestamp: START_MS }])
  fixture.join({ apiVersion: 3 })
  assert.equal(fixture.recordCount, 1)
})

test('does not create the group if the log rejects its first record', () => {
  for (const apiVersion of [3, 9]) {
    const fixture = new ClassicFixture()
    fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
    const ticket = fixture.join({ apiVersion })
    assert.equal(errorOf(ticket), 'COORDINATOR_NOT_AVAILABLE')
    assert.equal(ticket.reply.memberId, '')
    assert.equal(fixture.hasGroup, false)
    assert.deepEqual(fixture.timers(), {})
    fixture.join({ apiVersion: 3 })
    assert.equal(fixture.group.state(), 'PreparingRebalance')
  }
})

test('before version 4, a dynamic member is added without first having to obtain a member id', () => {
  const fixture = new ClassicFixture()
  const ticket = fixture.join({ apiVersion: 3 })
  assert.equal(ticket.isCompleted, false)
  assert.equal(fixture.group.memberCount(), 1)
})

test('uses the session timeout as the rebalance timeout in version 0', () => {
  const fixture = new ClassicFixture()
  fixture.join({ apiVersion: 0, sessionTimeoutMs: 20_000, rebalanceTimeoutMs: -1 })
  fixture.advance(3000)
  assert.equal(fixture.timers()['sync'], 20_000)
})

test('below version 7, an error response has an empty protocol name instead of null', () => {
  const fixture = new ClassicFixture()
  assert.equal(fixture.join({ memberId: 'x', apiVersion: 6 }).reply.protocolName, '')
  assert.equal(fixture.join({ memberId: 'x', apiVersion: 7 }).reply.protocolName, null)
})

test('rejects a join without a protocol type or protocols, even if the group is empty', () => {
  const fixture = new ClassicFixture()
  assert.equal(errorOf(fixture.join({ protocolType: '' })), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(errorOf(fixture.join({ protocols: [] })), 'INCONSISTENT_GROUP_PROTOCOL')
})

test('a join with a different protocol type, or without a common protocol, is rejected', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({ protocols: ['range', 'sticky'] })
  assert.equal(errorOf(fixture.join({ protocolType: 'connect' })), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(errorOf(fixture.join({ protocols: ['other'] })), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(errorOf(fixture.join({ memberId: memberId!, protocols: ['other'] })), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(errorOf(fixture.join({ protocols: ['other', 'sticky'] })), 'MEMBER_ID_REQUIRED')
})

test('rejects a join with an unknown member id, an unknown instance id or a fenced instance id', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({ instanceId: 'i' })
  assert.equal(errorOf(fixture.join({ memberId: 'x' })), 'UNKNOWN_MEMBER_ID')
  assert.equal(errorOf(fixture.join({ memberId: memberId!, instanceId: 'j' })), 'UNKNOWN_MEMBER_ID')
  assert.equal(errorOf(fixture.join({ memberId: 'x', instanceId: 'i' })), 'FENCED_INSTANCE_ID')
})

test('returns UNKNOWN_MEMBER_ID if a former member joins an empty group with its old member id', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({})
  fixture.leave({ memberId: memberId! })
  assert.equal(fixture.group.state(), 'Empty')
  assert.equal(errorOf(fixture.join({ memberId: memberId! })), 'UNKNOWN_MEMBER_ID')
})

test('a full group rejects new members, but lets existing members rejoin', () => {
  const fixture = new ClassicFixture()
  fixture.environment.changedSettings = { maxSize: 2 }
  const [leader, follower] = fixture.stable({}, {})
  const rejected = fixture.join()
  assert.equal(errorOf(rejected), 'GROUP_MAX_SIZE_REACHED')
  assert.equal(rejected.reply.memberId, '')
  fixture.join({ memberId: leader! })
  assert.equal(errorOf(fixture.join()), 'MEMBER_ID_REQUIRED', 'only one member is waiting, so the group is not full')
  fixture.join({ memberId: follower! })
  assert.equal(errorOf(fixture.join()), 'GROUP_MAX_SIZE_REACHED')
})

test('after the group size limit is lowered, the rebalance rejects the last members to rejoin and does not wait for them', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  fixture.environment.changedSettings = { maxSize: 1 }
  const joined = fixture.join({ memberId: leader! })
  assert.equal(errorOf(fixture.join({ memberId: follower! })), 'GROUP_MAX_SIZE_REACHED')
  assert.equal(errorOf(joined), 'NONE')
  assert.equal(fixture.group.memberCount(), 1)
})

test('the join phase does not wait for a pending member whose join was rejected', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({})
  const { memberId } = fixture.join().reply
  fixture.environment.changedSettings = { maxSize: 1 }
  const joined = fixture.join({ memberId: leader! })
  assert.equal(joined.isCompleted, false)
  assert.equal(errorOf(fixture.join({ memberId })), 'GROUP_MAX_SIZE_REACHED')
  assert.equal(errorOf(joined), 'NONE')
  assert.equal(fixture.timers()[memberId], undefined)
})

test('the number of pending member ids is bounded', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({})
  const { pending } = fixture.group.members
  for (let index = 0; index < PENDING_IDS_MAX - 1; index++) pending.add(`p${index}`)
  assert.equal(errorOf(fixture.join()), 'MEMBER_ID_REQUIRED')
  assert.equal(errorOf(fixture.join()), 'GROUP_MAX_SIZE_REACHED')
  assert.equal(fixture.heartbeat(leader!, 1), 'NONE')
})

test('while all groups together have too many pending member ids, only a group with many of them waits', () => {
  const fixture = new ClassicFixture()
  const { memberId } = fixture.join().reply
  Object.assign(fixture.group.environment, { allPendingIds: { isReached: true } })
  for (let count = 1; count < OWN_PENDING_IDS_MIN; count++) assert.equal(errorOf(fixture.join()), 'MEMBER_ID_REQUIRED')
  assert.equal(errorOf(fixture.join()), 'COORDINATOR_LOAD_IN_PROGRESS')
  fixture.join({ memberId })
  assert.equal(errorOf(fixture.join()), 'MEMBER_ID_REQUIRED')
})

test('in CompletingRebalance, a retried JoinGroup receives the same response, and only the leader receives the member list', () => {
  const fixture = new ClassicFixture()
  const leader = fixture.enter().memberId
  const follower = fixture.enter().memberId
  fixture.advance(6000)
  assert.equal(fixture.group.state(), 'CompletingRebalance')
  const again = fixture.join({ memberId: leader }).reply
  assert.equal(again.generationId, 1)
  assert.deepEqual(
    again.members.map(({ memberId }) => memberId),
    [leader, follower],
  )
  assert.deepEqual(fixture.join({ memberId: follower }).reply.members, [])
  assert.equal(fixture.group.state(), 'CompletingRebalance')
})

test('a join with changed metadata in CompletingRebalance starts a rebalance', () => {
  const fixture = new ClassicFixture()
  const leader = fixture.enter().memberId
  const follower = fixture.enter().memberId
  fixture.advance(6000)
  const waiting = fixture.sync({ memberId: follower, generation: 1 })
  const changed = fixture.join({ memberId: follower, metadata: 'other' })
  assert.equal(errorOf(waiting), 'REBALANCE_IN_PROGRESS')
  assert.equal(changed.isCompleted, false)
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  fixture.join({ memberId: leader })
  assert.equal(changed.reply.generationId, 2)
})

test('a follower that rejoins a stable group with unchanged metadata receives the current generation without a rebalance', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  fixture.advance(4000)
  assert.deepEqual(fixture.join({ memberId: follower! }).reply, {
    errorCode: 0,
    generationId: 1,
    protocolType: 'consumer',
    protocolName: 'range',
    leader: leader!,
    skipAssignment: false,
    memberId: follower!,
    members: [],
  })
  assert.equal(fixture.group.state(), 'Stable')
  assert.deepEqual(fixture.timers(), { [leader!]: 6000, [follower!]: 10_000 })
})

test('a stable group rebalances if the leader rejoins, or if a member rejoins with changed metadata or protocols', () => {
  const changes = [
    { who: 1, parts: { metadata: 'other' } },
    { who: 1, parts: { protocols: ['range', 'sticky'] } },
    { who: 0, parts: {} },
  ]
  for (const { who, parts } of changes) {
    const fixture = new ClassicFixture()
    const ids = fixture.stable({}, {})
    const joined = fixture.join({ memberId: ids[who]!, ...parts })
    assert.equal(fixture.group.state(), 'PreparingRebalance')
    assert.equal(fixture.timers()['join'], 60_000)
    fixture.join({ memberId: ids[1 - who]! })
    assert.equal(joined.reply.generationId, 2)
    assert.equal(joined.reply.leader, ids[0])
  }
})

test('a retried JoinGroup replaces the pending request and receives the response', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  const older = fixture.join({ memberId: leader! })
  const newer = fixture.join({ memberId: leader! })
  assert.equal(errorOf(older), 'REBALANCE_IN_PROGRESS')
  assert.equal(older.reply.memberId, leader)
  fixture.join({ memberId: follower! })
  assert.equal(newer.reply.generationId, 2)
})

test('ignores duplicate protocols in a JoinGroup request', () => {
  const fixture = new ClassicFixture()
  fixture.stable({ protocols: ['range', 'range'] }, { protocols: ['range'] })
  assert.equal(fixture.group.protocol, 'range')
})

test('member metadata is copied out of the request buffer', () => {
  const fixture = new ClassicFixture()
  const ticket = fixture.join({ apiVersion: 3 })
  fixture.advance(3000)
  const { memberId } = ticket.reply
  const metadata = Buffer.from('mine')
  const request = { groupId: GROUP_ID, sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 60_000, memberId }
  const protocols = [{ name: 'range', metadata }]
  fixture.transcript.submit((machine, second, nowMs) =>
    machine.join(
      {
        request: { ...request, groupInstanceId: null, protocolType: 'consumer', protocols, reason: null },
        caller: testCaller({ apiVersion: 9 }),
        ticket: second,
      },
      nowMs,
    ),
  )
  metadata.fill(0)
  const [member] = fixture.group.members.all()
  assert.equal(member!.terms.protocols[0]!.metadata.toString(), 'mine')
})
