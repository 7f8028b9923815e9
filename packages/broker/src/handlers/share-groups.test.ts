/** Tests share groups as clients and operators see them: the APIs 16, 42, 76, 77 and 90 to 92. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'
import { ReadShareGroupStateSummary } from '@ottla/protocol/apis/87-read-share-group-state-summary.ts'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { AlterShareGroupOffsets } from '@ottla/protocol/apis/91-alter-share-group-offsets.ts'
import { DeleteShareGroupOffsets } from '@ottla/protocol/apis/92-delete-share-group-offsets.ts'
import { BrokerFixture, batchOf, produceRequest } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const GROUP = 'workers'

async function started() {
  const fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const topicId = await fixture.createTopic(client, 't', { partitions: 2 })
  await client.request(FindCoordinator, 6, { coordinatorKeys: [GROUP] })
  return { fixture, client, topicId }
}

async function beat(client: RawClient, memberEpoch: number, subscribedTopicNames: string[] | null = null) {
  const reply = await client.request(ShareGroupHeartbeat, 1, {
    groupId: GROUP,
    memberId: 'm',
    memberEpoch,
    subscribedTopicNames,
  })
  return { ...reply, error: errorName(reply.errorCode) }
}

/** The topic, start offset and lag of each partition. */
async function offsets(client: RawClient, topics: { topicName: string; partitions: number[] }[] | null = null) {
  const { groups } = await client.request(DescribeShareGroupOffsets, 1, { groups: [{ groupId: GROUP, topics }] })
  return groups[0]!.topics.map(({ topicName, partitions }) =>
    [topicName, ...partitions.map(({ startOffset, lag }) => `${startOffset}/${lag}`)].join(' '),
  )
}

async function alter(client: RawClient, startOffset: number) {
  const topics = [
    { topicName: 't', partitions: [1, 2].map((partitionIndex) => ({ partitionIndex, startOffset })) },
    { topicName: 'none', partitions: [{ partitionIndex: 0, startOffset }] },
  ]
  const reply = await client.request(AlterShareGroupOffsets, 0, { groupId: GROUP, topics })
  const errors = reply.responses.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorName(errorCode)))
  return [errorName(reply.errorCode), ...errors]
}

test('a share group member gets its assignment on the second heartbeat, and the group is still listed after it leaves', async () => {
  const { fixture, client, topicId } = await started()
  await using _ = fixture
  assert.deepEqual((await beat(client, 0, ['t'])).assignment?.topicPartitions, [])
  const { memberEpoch, assignment } = await beat(client, 2)
  assert.deepEqual([memberEpoch, assignment?.topicPartitions], [3, [{ topicId, partitions: [0, 1] }]])
  const { groups } = await client.request(ShareGroupDescribe, 1, {
    groupIds: [GROUP],
    includeAuthorizedOperations: true,
  })
  const [{ groupState, assignorName, members, authorizedOperations } = assert.fail('there is no group')] = groups
  assert.deepEqual(
    [groupState, assignorName, members[0]!.assignment.topicPartitions[0]!.topicName],
    ['Stable', 'simple', 't'],
  )
  assert.ok(authorizedOperations > 0)
  assert.equal((await beat(client, -1)).error, 'NONE')
  const listed = await client.request(ListGroups, 5, { typesFilter: ['share'] })
  assert.deepEqual(listed.groups, [{ groupId: GROUP, protocolType: 'share', groupState: 'Empty', groupType: 'share' }])
  assert.deepEqual(await offsets(client), ['t -1/-1 -1/-1'])
})

test('an operator alters, describes and deletes the offsets of an empty group', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  await client.request(Produce, 12, produceRequest(batchOf({ records: [{}, {}, {}] }), { partition: 1 }))
  assert.deepEqual(await alter(client, 1), ['NONE', 'NONE', 'UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_OR_PARTITION'])
  assert.deepEqual(await offsets(client), ['t 1/2'])
  await alter(client, 0)
  const named = [
    { topicName: 't', partitions: [0, 1] },
    { topicName: 'none', partitions: [4] },
  ]
  assert.deepEqual(await offsets(client, named), ['t -1/-1 0/3', 'none -1/-1'])
  await beat(client, 0, ['t'])
  assert.deepEqual(await alter(client, 2), ['NON_EMPTY_GROUP'])
  await beat(client, -1)
  const topics = [{ topicName: 't' }, { topicName: 'none' }]
  const deleted = await client.request(DeleteShareGroupOffsets, 0, { groupId: GROUP, topics })
  assert.deepEqual(
    deleted.responses.map(({ errorCode }) => errorName(errorCode)),
    ['NONE', 'UNKNOWN_TOPIC_OR_PARTITION'],
  )
  assert.deepEqual(await offsets(client), [])
})

test('deleting a share group removes all of its state', async () => {
  const { fixture, client, topicId } = await started()
  await using _ = fixture
  await alter(client, 1)
  const remove = async () => (await client.request(DeleteGroups, 2, { groupsNames: [GROUP] })).results[0]!.errorCode
  assert.deepEqual([errorName(await remove()), errorName(await remove())], ['NONE', 'GROUP_ID_NOT_FOUND'])
  const topics = [{ topicId, partitions: [{ partition: 1, leaderEpoch: -1 }] }]
  const { results } = await client.request(ReadShareGroupStateSummary, 1, { groupId: GROUP, topics })
  assert.equal(results[0]!.partitions[0]!.startOffset, -1)
})

test('an invalid heartbeat is rejected', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  const errorOf = async (fields: object) => {
    const request = { groupId: GROUP, memberId: 'm', memberEpoch: 0, subscribedTopicNames: ['t'], ...fields }
    return errorName((await client.request(ShareGroupHeartbeat, 1, request)).errorCode)
  }
  const invalid = [
    { memberId: '' },
    { memberId: 'm'.repeat(37) },
    { groupId: '' },
    { rackId: ' ' },
    { subscribedTopicNames: [] },
    { subscribedTopicNames: null },
    { memberEpoch: -2 },
  ]
  for (const fields of invalid) assert.equal(await errorOf(fields), 'INVALID_REQUEST', JSON.stringify(fields))
  assert.equal(await errorOf({ memberEpoch: 1 }), 'GROUP_ID_NOT_FOUND')
})
