import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { type HeartbeatFields, joining, requestOf } from '../coordinator/group/testing/consumer-fixture.ts'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { GroupFixture } from '../testing/group-fixture.ts'
import { consumerGroupHeartbeat, heartbeatProblem } from './68-consumer-group-heartbeat.ts'
import { consumerGroupDescribe } from './69-consumer-group-describe.ts'

const JOIN = { groupId: 'g', memberId: 'm', memberEpoch: 0, rebalanceTimeoutMs: 30_000, topicPartitions: [] }
const TOPICS = { subscribedTopicNames: ['t'] }

test('a member can join, receive an assignment, be described, commit offsets and leave, in both heartbeat versions', async () => {
  await using fixture = await GroupFixture.open()
  for (const version of [0, 1]) {
    const groupId = `g${version}`
    const request = { ...JOIN, ...TOPICS, groupId }
    const joined = await fixture.client.request(ConsumerGroupHeartbeat, version, request)
    const assigned = [{ topicId: fixture.topicId, partitions: [0, 1, 2, 3] }]
    assert.deepEqual([joined.errorCode, joined.memberId, joined.heartbeatIntervalMs], [0, 'm', 5000])
    assert.deepEqual(joined.assignment, { topicPartitions: assigned })
    const member = { group: groupId, memberId: 'm', generationId: joined.memberEpoch }
    assert.deepEqual(await fixture.commit(9, { 0: 3 }, member), ['0: NONE'])
    assert.deepEqual(await fixture.commit(9, { 0: 3 }, { ...member, generationId: 99 }), ['0: STALE_MEMBER_EPOCH'])
    const { groups } = await fixture.client.request(ConsumerGroupDescribe, version, {
      groupIds: [groupId, 'none', ''],
      includeAuthorizedOperations: false,
    })
    const [group, none, empty] = groups
    assert.deepEqual([group!.groupState, group!.assignorName, group!.members.length], ['Stable', 'uniform', 1])
    assert.equal(group!.members[0]!.clientHost, '/127.0.0.1')
    assert.deepEqual(errorName(none!.errorCode), 'GROUP_ID_NOT_FOUND')
    assert.deepEqual(errorName(empty!.errorCode), 'INVALID_GROUP_ID')
    const left = await fixture.client.request(ConsumerGroupHeartbeat, version, {
      groupId,
      memberId: 'm',
      memberEpoch: -1,
    })
    assert.deepEqual([left.errorCode, left.memberEpoch], [0, -1])
  }
})

test('a rejected heartbeat returns an error code and a message', async () => {
  await using fixture = await GroupFixture.open()
  const send = async (parts: object) => {
    const request = { ...JOIN, ...TOPICS, ...parts }
    const { errorCode, errorMessage } = await fixture.client.request(ConsumerGroupHeartbeat, 1, request)
    return [errorName(errorCode), errorMessage]
  }
  assert.deepEqual(await send({ memberEpoch: 4 }), ['GROUP_ID_NOT_FOUND', 'Consumer group g not found.'])
  assert.deepEqual(await send({ groupId: '' }), ['INVALID_REQUEST', "GroupId can't be empty."])
  assert.equal((await send({ serverAssignor: 'magic' }))[0], 'UNSUPPORTED_ASSIGNOR')
})

test('ConsumerGroupHeartbeat returns an error if the consumer group protocol is disabled', async () => {
  await using fixture = await GroupFixture.open({ 'group.coordinator.rebalance.protocols': 'classic' })
  const joined = await fixture.client.request(ConsumerGroupHeartbeat, 1, { ...JOIN, ...TOPICS })
  assert.equal(errorName(joined.errorCode), 'UNSUPPORTED_VERSION')
  const request = { groupIds: ['g'], includeAuthorizedOperations: false }
  const { groups } = await fixture.client.request(ConsumerGroupDescribe, 1, request)
  assert.equal(errorName(groups[0]!.errorCode), 'UNSUPPORTED_VERSION')
})

test('the broker’s features advertise support for the consumer group protocol', async () => {
  await using fixture = await GroupFixture.open()
  const request = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
  const { finalizedFeatures, supportedFeatures } = await fixture.client.request(ApiVersions, 4, request)
  const isIt = ({ name }: { name: string }) => name === 'group.version'
  assert.equal(finalizedFeatures.find(isIt)?.maxVersionLevel, 1)
  const { minVersion, maxVersion } = supportedFeatures.find(isIt)!
  assert.deepEqual([minVersion, maxVersion], [0, 1])
})

test('a request for an unauthorized group or topic name does not reach the coordinator', async () => {
  const parts = { groups: { supportsConsumerProtocol: true } } as never
  const send = (denied: Denied) =>
    call(consumerGroupHeartbeat(parts), { version: 1, request: { ...JOIN, ...TOPICS }, denied })
  await assert.rejects(send([['read', 'group', 'g']]), { error: 'GROUP_AUTHORIZATION_FAILED' })
  await assert.rejects(send([['describe', 'topic', 't']]), { error: 'TOPIC_AUTHORIZATION_FAILED' })
})

test('describing a group omits its members if the client may not describe one of its topics', async () => {
  const assignment = { topicPartitions: [{ topicId: 'AAAAAAAAAAAAAAAAAAAABQ', topicName: 't', partitions: [0] }] }
  const member = {
    memberId: 'm',
    memberEpoch: 1,
    clientId: 'c',
    clientHost: '/h',
    subscribedTopicNames: ['t'],
    assignment: { topicPartitions: [] },
    targetAssignment: assignment,
  }
  const group = {
    errorCode: 0,
    groupId: 'g',
    groupState: 'Stable',
    groupEpoch: 1,
    assignmentEpoch: 1,
    assignorName: 'uniform',
    members: [member],
  }
  const parts = { groups: { supportsConsumerProtocol: true, read: async () => group } } as never
  const send = async (denied: Denied) => {
    const request = { groupIds: ['g'], includeAuthorizedOperations: true }
    const { groups } = await call(consumerGroupDescribe(parts), { version: 1, request, denied })
    return [errorName(groups[0]!.errorCode), groups[0]!.members.length]
  }
  assert.deepEqual(await send([]), ['NONE', 1])
  assert.deepEqual(await send([['describe', 'topic', 't']]), ['TOPIC_AUTHORIZATION_FAILED', 0])
  assert.deepEqual(await send([['describe', 'group', 'g']]), ['GROUP_AUTHORIZATION_FAILED', 0])
})

function problem(memberId: string, fields: HeartbeatFields, apiVersion = 1): string {
  const found = heartbeatProblem(requestOf(memberId, fields), { apiVersion, assignors: ['uniform', 'range'] })
  return found === null ? 'none' : `${found.error}: ${found.message}`
}

test('an invalid heartbeat is rejected before it reaches the group', () => {
  const join = joining(['t'])
  assert.equal(problem('m', join), 'none')
  assert.equal(problem('', join), "INVALID_REQUEST: MemberId can't be empty.")
  assert.equal(problem('', join, 0), 'none')
  assert.equal(problem('', { epoch: 2 }, 0), "INVALID_REQUEST: MemberId can't be empty.")
  assert.equal(problem('', { epoch: -1 }, 0), "INVALID_REQUEST: MemberId can't be empty.")
  assert.equal(problem('m', { ...join, groupId: ' ' }), "INVALID_REQUEST: GroupId can't be empty.")
  assert.equal(problem('m', { ...join, instanceId: '' }), "INVALID_REQUEST: InstanceId can't be empty.")
  assert.equal(problem('m', { ...join, rackId: '' }), "INVALID_REQUEST: RackId can't be empty.")
  assert.equal(
    problem('m', { ...join, rebalanceTimeoutMs: -1 }),
    'INVALID_REQUEST: RebalanceTimeoutMs must be provided in first request.',
  )
  for (const owned of [null, { t: [0] }]) {
    assert.equal(problem('m', { ...join, owned }), 'INVALID_REQUEST: TopicPartitions must be empty when (re-)joining.')
  }
  assert.match(
    problem('m', { ...join, subscribedTopicNames: null }),
    /^INVALID_REQUEST: Either SubscribedTopicNames or/,
  )
  assert.equal(problem('m', { ...join, subscribedTopicNames: null, subscribedTopicRegex: '' }), 'none')
  assert.equal(problem('m', { epoch: -2 }), "INVALID_REQUEST: InstanceId can't be null.")
  assert.equal(problem('m', { epoch: -3 }), 'INVALID_REQUEST: MemberEpoch is invalid.')
  assert.equal(
    problem('m', { ...join, serverAssignor: 'sticky' }),
    'UNSUPPORTED_ASSIGNOR: ServerAssignor sticky is not supported. Supported assignors: uniform, range.',
  )
})
