import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName, ProtocolError } from '@ottla/protocol'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { call } from '../testing/admin-fixture.ts'
import { GroupFixture, NO_COORDINATOR, SUBSCRIPTION } from '../testing/group-fixture.ts'
import { describeGroups } from './15-describe-groups.ts'
import { listGroups } from './16-list-groups.ts'
import { deleteGroups } from './42-delete-groups.ts'

const OPERATIONS_OF_A_GROUP = (1 << 3) | (1 << 6) | (1 << 8) | (1 << 10) | (1 << 11)

test('DescribeGroups returns a group’s members, and the Dead state for an unknown group, in every version', async () => {
  await using fixture = await GroupFixture.open()
  const { memberId } = await fixture.member()
  for (let version = 0; version <= 6; version++) {
    const requested = version >= 3 ? { includeAuthorizedOperations: true } : {}
    const { groups } = await fixture.client.request(DescribeGroups, version, { groups: ['g', 'none'], ...requested })
    const [group, none] = groups
    assert.deepEqual(
      [group!.errorCode, group!.groupState, group!.protocolType, group!.protocolData],
      [0, 'Stable', 'consumer', 'range'],
    )
    const { clientHost, memberMetadata, memberAssignment, ...member } = group!.members[0]!
    assert.deepEqual([member.memberId, clientHost], [memberId, '/127.0.0.1'])
    assert.deepEqual([memberMetadata, String(memberAssignment)], [SUBSCRIPTION, 'assigned'])
    if (version >= 3) assert.equal(group!.authorizedOperations, OPERATIONS_OF_A_GROUP)
    const error = version >= 6 ? 'GROUP_ID_NOT_FOUND' : 'NONE'
    assert.deepEqual([none!.groupState, errorName(none!.errorCode)], ['Dead', error])
    assert.equal(none!.errorMessage, version >= 6 ? 'Group none not found.' : null)
  }
})

test('groups are listed in every version, with a state filter from version 4 and a type filter from version 5', async () => {
  await using fixture = await GroupFixture.open()
  await fixture.member()
  await fixture.commit(8, { 0: 1 }, { group: 'simple' })
  const list = async (version: number, filters: object = {}) => {
    const { groups } = await fixture.client.request(ListGroups, version, filters)
    return groups.map(({ groupId }) => groupId).sort()
  }
  for (let version = 0; version <= 5; version++) assert.deepEqual(await list(version), ['g', 'simple'])
  assert.deepEqual(await list(4, { statesFilter: ['stable'] }), ['g'])
  assert.deepEqual(await list(5, { statesFilter: [], typesFilter: ['consumer'] }), [])
})

test('DeleteGroups deletes only empty groups, together with their offsets, in every version', async () => {
  await using fixture = await GroupFixture.open()
  await fixture.member('busy')
  for (let version = 0; version <= 2; version++) {
    await fixture.commit(8, { 0: 1 })
    const groupsNames = ['g', 'busy', 'none', '', 'g']
    const { results } = await fixture.client.request(DeleteGroups, version, { groupsNames })
    assert.deepEqual(
      results.map(({ groupId, errorCode }) => `${groupId} ${errorName(errorCode)}`),
      ['g NONE', 'busy NON_EMPTY_GROUP', 'none GROUP_ID_NOT_FOUND', ' GROUP_ID_NOT_FOUND'],
    )
    assert.equal(await fixture.fetched(0), -1)
  }
})

const named = (groupId: string) => ({ groupId, protocolType: '', groupState: 'Empty', groupType: 'classic' })

test('a client without Describe on the cluster lists only the groups that it may describe', async () => {
  const parts = { groups: { list: async () => [named('a'), named('b')] } } as never
  const send = async (denied: Parameters<typeof call>[1]['denied'] & object) => {
    const { groups } = await call(listGroups(parts), { version: 5, request: {}, denied })
    return groups.map(({ groupId }) => groupId)
  }
  assert.deepEqual(await send([['describe', 'group', 'b']]), ['a', 'b'])
  assert.deepEqual(
    await send([
      ['describe', 'cluster', 'kafka-cluster'],
      ['describe', 'group', 'b'],
    ]),
    ['a'],
  )
})

test('requests for unauthorized groups do not reach the coordinator', async () => {
  const described = await call(describeGroups(NO_COORDINATOR), {
    version: 6,
    request: { groups: ['a'], includeAuthorizedOperations: true },
    denied: [['describe', 'group', 'a']],
  })
  assert.deepEqual(
    described.groups.map(({ groupId, errorCode }) => [groupId, errorName(errorCode)]),
    [['a', 'GROUP_AUTHORIZATION_FAILED']],
  )
  const deleted = await call(deleteGroups({} as Parameters<typeof deleteGroups>[0]), {
    version: 2,
    request: { groupsNames: ['a'] },
    denied: [['delete', 'group', 'a']],
  })
  assert.deepEqual(
    deleted.results.map(({ groupId, errorCode }) => [groupId, errorName(errorCode)]),
    [['a', 'GROUP_AUTHORIZATION_FAILED']],
  )
})

test('an unavailable group does not affect the other groups in the request', async () => {
  const deleteGroup = async (groupId: string) => {
    if (groupId === 'b') throw new ProtocolError('NOT_COORDINATOR')
    return { groupId, errorCode: 0 }
  }
  const parts = { shareOffsets: { deleteGroup } } as unknown as Parameters<typeof deleteGroups>[0]
  const { results } = await call(deleteGroups(parts), {
    version: 2,
    request: { groupsNames: ['a', 'b'] },
  })
  assert.deepEqual(
    results.map(({ groupId, errorCode }) => [groupId, errorName(errorCode)]),
    [
      ['a', 'NONE'],
      ['b', 'NOT_COORDINATOR'],
    ],
  )
})
