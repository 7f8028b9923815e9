import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode, errorName, ProtocolError } from '@ottla/protocol'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { call } from '../testing/admin-fixture.ts'
import { GroupFixture, NO_COORDINATOR, SUBSCRIPTION } from '../testing/group-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { joinGroup } from './11-join-group.ts'
import { heartbeat } from './12-heartbeat.ts'
import { leaveGroup } from './13-leave-group.ts'
import { syncGroup } from './14-sync-group.ts'

const JOIN = { groupId: 'g', sessionTimeoutMs: 30_000, memberId: '', protocolType: 'consumer' }
const PROTOCOLS = [{ name: 'range', metadata: SUBSCRIPTION }]

test('a member joins, syncs, heartbeats and leaves in every version', async () => {
  await using fixture = await GroupFixture.open()
  const { client } = fixture
  for (let version = 0; version <= 9; version++) {
    const groupId = `g${version}`
    const request = { ...JOIN, groupId, protocols: PROTOCOLS, ...(version >= 1 ? { rebalanceTimeoutMs: 30_000 } : {}) }
    const first = await client.request(JoinGroup, version, request)
    assert.equal(errorName(first.errorCode), version >= 4 ? 'MEMBER_ID_REQUIRED' : 'NONE')
    const { memberId } = first
    const joined = version >= 4 ? await client.request(JoinGroup, version, { ...request, memberId }) : first
    const { generationId, leader, members, protocolName } = joined
    assert.deepEqual([generationId, leader, protocolName], [1, memberId, 'range'])
    assert.deepEqual(
      members.map(({ metadata }) => metadata),
      [SUBSCRIPTION],
    )
    const sync = Math.min(version, 5)
    const assignments = [{ memberId, assignment: Buffer.from('mine') }]
    const protocol = sync >= 5 ? { protocolType: 'consumer', protocolName: 'range' } : {}
    const synced = await client.request(SyncGroup, sync, { groupId, memberId, generationId, assignments, ...protocol })
    assert.equal(String(synced.assignment), 'mine')
    const beat = Math.min(version, 4)
    assert.equal((await client.request(Heartbeat, beat, { groupId, memberId, generationId })).errorCode, 0)
    const leave = Math.min(version, 5)
    const leaver = leave >= 3 ? { members: [{ memberId }] } : { memberId }
    assert.equal((await client.request(LeaveGroup, leave, { groupId, ...leaver })).errorCode, 0)
    const gone = await client.request(Heartbeat, beat, { groupId, memberId, generationId })
    assert.equal(errorName(gone.errorCode), 'UNKNOWN_MEMBER_ID')
  }
})

test('a pending JoinGroup blocks only later requests on the same connection', async () => {
  await using fixture = await GroupFixture.open()
  const { client, base } = fixture
  const { memberId, generationId } = await fixture.member()
  using other = await base.connect()
  const request = { ...JOIN, rebalanceTimeoutMs: 30_000, protocols: PROTOCOLS }
  const given = await other.request(JoinGroup, 5, request)
  other.send(JoinGroup, 5, { ...request, memberId: given.memberId }, 1)
  other.send(ApiVersions, 0, {}, 2)
  // The rebalance has begun: the new member's JoinGroup is pending until the existing member rejoins.
  for (;;) {
    const { errorCode } = await client.request(Heartbeat, 3, { groupId: 'g', memberId, generationId })
    if (errorName(errorCode) === 'REBALANCE_IN_PROGRESS') break
  }
  assert.equal(other.takeFrame(), null)
  const joined = await client.request(JoinGroup, 5, { ...request, memberId })
  assert.deepEqual([joined.generationId, joined.members.length], [2, 2])
  const theirs = await other.receive(JoinGroup, 5)
  assert.deepEqual([theirs?.generationId, theirs?.leader, theirs?.members], [2, memberId, []])
  assert.equal((await other.receive(ApiVersions, 0))?.errorCode, 0)
})

test('JoinGroup, SyncGroup, Heartbeat and LeaveGroup return request-level errors such as INVALID_GROUP_ID', async () => {
  await using fixture = await GroupFixture.open()
  const { client } = fixture
  const request = { ...JOIN, groupId: '', memberId: 'm', rebalanceTimeoutMs: 1, protocols: PROTOCOLS }
  const joined = await client.request(JoinGroup, 5, request)
  assert.deepEqual([errorName(joined.errorCode), joined.memberId], ['INVALID_GROUP_ID', 'm'])
  const short = await client.request(JoinGroup, 9, { ...request, groupId: 'g', sessionTimeoutMs: 1 })
  assert.deepEqual([errorName(short.errorCode), short.protocolName], ['INVALID_SESSION_TIMEOUT', null])
  const member = { groupId: '', memberId: 'm', generationId: 1 }
  assert.equal(
    errorName((await client.request(SyncGroup, 4, { ...member, assignments: [] })).errorCode),
    'INVALID_GROUP_ID',
  )
  assert.equal(errorName((await client.request(Heartbeat, 4, member)).errorCode), 'INVALID_GROUP_ID')
  const left = await client.request(LeaveGroup, 5, { groupId: '', members: [{ memberId: 'm' }] })
  assert.equal(errorName(left.errorCode), 'INVALID_GROUP_ID')
})

test('a session timeout outside the allowed range is rejected', async () => {
  await using fixture = await GroupFixture.open()
  const errorWith = async (sessionTimeoutMs: number) => {
    const request = { ...JOIN, sessionTimeoutMs, rebalanceTimeoutMs: 1, protocols: PROTOCOLS }
    return errorName((await fixture.client.request(JoinGroup, 9, request)).errorCode)
  }
  assert.deepEqual([await errorWith(5999), await errorWith(6000)], ['INVALID_SESSION_TIMEOUT', 'MEMBER_ID_REQUIRED'])
  const most = [await errorWith(1_800_001), await errorWith(1_800_000)]
  assert.deepEqual(most, ['INVALID_SESSION_TIMEOUT', 'MEMBER_ID_REQUIRED'])
})

test('from version 5, a SyncGroup without protocol type or name is rejected for any group', async () => {
  await using fixture = await GroupFixture.open()
  const errorIn = async (version: number, parts: object) => {
    const request = { groupId: 'g', memberId: 'm', generationId: 1, assignments: [], ...parts }
    return errorName((await fixture.client.request(SyncGroup, version, request)).errorCode)
  }
  const named = { protocolType: 'consumer', protocolName: 'range' }
  assert.equal(await errorIn(5, { ...named, protocolName: null }), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(await errorIn(5, { ...named, protocolType: null, groupId: '' }), 'INCONSISTENT_GROUP_PROTOCOL')
  assert.equal(await errorIn(5, named), 'UNKNOWN_MEMBER_ID')
  assert.equal(await errorIn(4, {}), 'UNKNOWN_MEMBER_ID')
})

test('a broker responds to pending JoinGroup requests when it shuts down', async () => {
  const fixture = await GroupFixture.open({ 'group.initial.rebalance.delay.ms': '60000' })
  const { client } = fixture
  client.send(JoinGroup, 3, { ...JOIN, rebalanceTimeoutMs: 300_000, protocols: PROTOCOLS })
  using other = await fixture.base.connect()
  // Requests on different connections are read in any order, so send this request only after the JoinGroup has been
  // read.
  for (let waits = false; !waits;) waits = (await phaseOf(other)) === 'PreparingRebalance'
  const stopped = fixture.base[Symbol.asyncDispose]()
  const reply = await client.receive(JoinGroup, 3)
  assert.equal(reply && errorName(reply.errorCode), 'NOT_COORDINATOR')
  await stopped
  client[Symbol.dispose]()
})

async function phaseOf(client: RawClient): Promise<string | undefined> {
  return (await client.request(ListGroups, 4, { statesFilter: [] })).groups[0]?.groupState
}

test('Heartbeat succeeds while the coordinator is loading, but propagates other coordinator errors', async () => {
  const member = { groupId: 'g', memberId: 'm', generationId: 1 }
  const responseTo = (error: 'COORDINATOR_LOAD_IN_PROGRESS' | 'NOT_COORDINATOR') => {
    const groups = { submit: async () => Promise.reject(new ProtocolError(error)) }
    return call(heartbeat({ groups } as never), { version: 4, request: member })
  }
  assert.equal((await responseTo('COORDINATOR_LOAD_IN_PROGRESS')).errorCode, 0)
  await assert.rejects(responseTo('NOT_COORDINATOR'), { error: 'NOT_COORDINATOR' })
})

test('SyncGroup makes the member rejoin while the coordinator is loading', () => {
  const served = syncGroup({} as never)
  const errors = (['COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR'] as const).map((error) => {
    const failure = { code: errorCode(error), message: '', version: 5 }
    return errorName(served.failedReply({} as never, failure).errorCode)
  })
  assert.deepEqual(errors, ['REBALANCE_IN_PROGRESS', 'NOT_COORDINATOR'])
})

test('a request for an unauthorized group does not reach the coordinator', async () => {
  const denied = [['read', 'group', 'g']] as const
  const rejected = { error: 'GROUP_AUTHORIZATION_FAILED' }
  const member = { groupId: 'g', memberId: 'm', generationId: 1 }
  const join = { ...JOIN, rebalanceTimeoutMs: 1, protocols: PROTOCOLS }
  await assert.rejects(call(joinGroup(NO_COORDINATOR), { version: 9, request: join, denied }), rejected)
  const sync = { ...member, assignments: [], protocolType: 'consumer', protocolName: 'range' }
  await assert.rejects(call(syncGroup(NO_COORDINATOR), { version: 5, request: sync, denied }), rejected)
  await assert.rejects(call(heartbeat(NO_COORDINATOR), { version: 4, request: member, denied }), rejected)
  const leave = { groupId: 'g', members: [] }
  await assert.rejects(call(leaveGroup(NO_COORDINATOR), { version: 5, request: leave, denied }), rejected)
})

test('from version 5, a SyncGroup without a protocol is rejected before any other check', async () => {
  const request = { groupId: 'g', memberId: 'm', generationId: 1, assignments: [] }
  await assert.rejects(call(syncGroup(NO_COORDINATOR), { version: 5, request, denied: [['read', 'group', 'g']] }), {
    error: 'INCONSISTENT_GROUP_PROTOCOL',
  })
})
