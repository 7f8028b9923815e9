import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { encodeAssignment } from '../consumer/group/consumer-protocol.ts'
import { fakeCluster, settled } from '../testing/fake-broker.ts'
import { deleteGroups, describeGroups, removeMembers } from './groups.ts'

/**
 * The outcome of the first attempt. With `lost`, the request is executed, and the connection closes before the
 * response.
 */
type First = 'answered' | 'lost' | ErrorName

/** Creates a coordinator for group `g`, whose members `a` and `b` can each be removed once. */
async function fixture(first: First) {
  const { broker, open, time } = await fakeCluster()
  const [groups, members] = [new Set(['g']), new Set(['a', 'b'])]
  let attempts = 0
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'broker', port: 9092, errorCode: 0 })),
  }))
  const putOff = (): ErrorName | null => (attempts > 1 || first === 'answered' || first === 'lost' ? null : first)
  const isLost = (): boolean => attempts === 1 && first === 'lost'
  broker.on(DeleteGroups, ({ groupsNames }) => {
    attempts++
    const results = groupsNames.map((groupId) => {
      const error = putOff() ?? (groups.delete(groupId) ? 'NONE' : 'GROUP_ID_NOT_FOUND')
      return { groupId, errorCode: errorCode(error) }
    })
    return isLost() ? 'hang-up' : { results }
  })
  broker.on(LeaveGroup, ({ members: requested }) => {
    attempts++
    const rejected = putOff()
    if (rejected !== null) return { errorCode: errorCode(rejected), members: [] }
    const rows = requested.map((row) => {
      return { ...row, errorCode: errorCode(members.delete(row.memberId) ? 'NONE' : 'UNKNOWN_MEMBER_ID') }
    })
    return isLost() ? 'hang-up' : { errorCode: 0, members: rows }
  })
  const client = await open()
  return {
    remove: async (...groupIds: string[]) => errorsOf(await settled(time, deleteGroups(client, groupIds), 2000)),
    expel: async (...memberIds: string[]) => {
      const gone = memberIds.map((memberId) => ({ memberId }))
      return errorsOf(await settled(time, removeMembers(client, 'g', { members: gone }), 2000))
    },
  }
}

function errorsOf(outcomes: Awaited<ReturnType<typeof deleteGroups>>) {
  return outcomes.map(({ error }) => error?.error ?? null)
}

test('deleting a group succeeds if the response is lost and the retry finds the group already deleted', async () => {
  assert.deepEqual(await (await fixture('lost')).remove('g'), [null])
})

test('removing members succeeds if the response is lost and the retry finds them already removed', async () => {
  assert.deepEqual(await (await fixture('lost')).expel('a', 'b'), [null, null])
})

test('a nonexistent group is reported as not found, even if the request was retried', async () => {
  for (const first of ['answered', 'COORDINATOR_LOAD_IN_PROGRESS'] as const) {
    assert.deepEqual(await (await fixture(first)).remove('x'), ['GROUP_ID_NOT_FOUND'], first)
    assert.deepEqual(await (await fixture(first)).expel('a', 'x'), [null, 'UNKNOWN_MEMBER_ID'], first)
  }
})

test('a malformed member assignment does not affect the other members', async () => {
  const { broker, open, time } = await fakeCluster()
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'broker', port: 9092, errorCode: 0 })),
  }))
  const assignments = {
    good: encodeAssignment([{ topic: 't', partition: 0 }]),
    odd: Buffer.from('00000000000100', 'hex'),
  }
  broker.on(DescribeGroups, ({ groups }) => ({
    groups: groups.map((groupId) => ({
      groupId,
      errorCode: 0,
      groupState: 'Stable',
      protocolType: 'consumer',
      protocolData: 'range',
      members: Object.entries(assignments).map(([memberId, memberAssignment]) => {
        return { memberId, clientId: '', clientHost: '', memberMetadata: Buffer.alloc(0), memberAssignment }
      }),
    })),
  }))
  const [group] = await settled(time, describeGroups(await open(), ['g']), 5000)
  const [good, odd] = group!.members
  assert.deepEqual([good?.assignment, good?.assignmentError], [[{ topic: 't', partition: 0 }], null])
  assert.deepEqual(odd?.assignment, [])
  assert.match(odd!.assignmentError!.message, /the message ends/)
})
