/** Tests streams groups as clients and operators see them: the APIs 16, 42, 47, 88 and 89. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName, type RequestInputOf } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import { COUNTING, internalTopic, subtopology } from '../coordinator/group/testing/streams-fixture.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const GROUP = 'app'
/** The initial rebalance delay of a new group. */
const DELAY_MS = 3000

type Beat = Partial<RequestInputOf<typeof StreamsGroupHeartbeat>>

async function started() {
  const fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 'in', { partitions: 2 })
  await client.request(FindCoordinator, 6, { coordinatorKeys: [GROUP] })
  return { fixture, client }
}

const NOTHING = { activeTasks: [], standbyTasks: [], warmupTasks: [] }
const JOIN = { memberEpoch: 0, rebalanceTimeoutMs: 60_000, topology: COUNTING, processId: 'p', ...NOTHING }

async function beat(client: RawClient, text: Beat) {
  const plain = { groupId: GROUP, memberId: 'm', memberEpoch: 1, endpointInformationEpoch: 0 }
  const reply = await client.request(StreamsGroupHeartbeat, 1, { ...plain, ...text })
  return { ...reply, error: errorName(reply.errorCode) }
}

test('a streams group’s internal topics are created before its tasks are assigned', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  const joined = await beat(client, JOIN)
  assert.deepEqual(
    joined.status?.map(({ statusCode }) => statusCode),
    [5, 3],
  )
  await fixture.time.settle()
  await fixture.time.run(DELAY_MS)
  const { activeTasks, status, memberEpoch } = await beat(client, { memberEpoch: joined.memberEpoch, ...NOTHING })
  assert.deepEqual(status, [])
  assert.deepEqual(activeTasks, [
    { subtopologyId: '0', partitions: [0, 1] },
    { subtopologyId: '1', partitions: [0, 1] },
  ])
  const { groups } = await client.request(StreamsGroupDescribe, 1, {
    groupIds: [GROUP],
    includeAuthorizedOperations: true,
  })
  const { groupState, topology, members, assignorName } = groups[0]!
  assert.deepEqual([groupState, assignorName, members[0]!.memberEpoch], ['Stable', 'sticky', memberEpoch])
  assert.deepEqual(
    topology!.subtopologies![1]!.stateChangelogTopics.map(({ name, partitions }) => [name, partitions]),
    [['log', 2]],
  )
})

test('describing a nonexistent streams group returns a null assignor name', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  const { groups } = await client.request(StreamsGroupDescribe, 1, {
    groupIds: ['none', ''],
    includeAuthorizedOperations: false,
  })
  assert.deepEqual(
    groups.map(({ errorCode, assignorName }) => [errorName(errorCode), assignorName]),
    [
      ['GROUP_ID_NOT_FOUND', null],
      ['INVALID_GROUP_ID', null],
    ],
  )
})

test('a requested topology description is reported as not stored, except for a group with an error', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  await beat(client, JOIN)
  const statuses = async (includeTopologyDescription: boolean) => {
    const request = { groupIds: [GROUP, 'none'], includeAuthorizedOperations: false, includeTopologyDescription }
    const { groups } = await client.request(StreamsGroupDescribe, 1, request)
    return Object.fromEntries(groups.map((group) => [group.groupId, group.topologyDescriptionStatus]))
  }
  assert.deepEqual(await statuses(true), { app: 1, none: 0 })
  assert.deepEqual(await statuses(false), { app: 0, none: 0 })
})

test('a failure to create an internal topic is reported to the members', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  const topic = { ...internalTopic('log'), topicConfigs: [{ key: 'no.such.setting', value: '1' }] }
  const topology = {
    epoch: 0,
    subtopologies: [subtopology('0', { sourceTopics: ['in'], stateChangelogTopics: [topic] })],
  }
  await beat(client, { ...JOIN, topology })
  await fixture.time.settle()
  const { status } = await beat(client, {})
  assert.match(status!.at(-1)!.statusDetail, /Creation failed: log \(.*no\.such\.setting/)
})

test('a non-empty streams group is listed and rejects offset deletion, and an empty streams group can be deleted', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  await fixture.createTopic(client, 'other', { partitions: 1 })
  await beat(client, JOIN)
  const listed = await client.request(ListGroups, 5, { statesFilter: ['not_ready'], typesFilter: ['streams'] })
  assert.deepEqual(
    listed.groups.map(({ groupId, groupType, groupState }) => [groupId, groupType, groupState]),
    [[GROUP, 'streams', 'NotReady']],
  )
  const deleteOffset = async (name: string) => {
    const topics = [{ name, partitions: [{ partitionIndex: 0 }] }]
    const reply = await client.request(OffsetDelete, 0, { groupId: GROUP, topics })
    return errorName(reply.topics[0]!.partitions[0]!.errorCode)
  }
  assert.deepEqual([await deleteOffset('in'), await deleteOffset('other')], ['GROUP_SUBSCRIBED_TO_TOPIC', 'NONE'])
  const remove = async () =>
    errorName((await client.request(DeleteGroups, 2, { groupsNames: [GROUP] })).results[0]!.errorCode)
  assert.equal(await remove(), 'NON_EMPTY_GROUP')
  await beat(client, { memberEpoch: -1 })
  assert.equal(await remove(), 'NONE')
})

test('an invalid heartbeat is rejected', async () => {
  const { fixture, client } = await started()
  await using _ = fixture
  const errorOf = async (fields: Beat) => (await beat(client, { ...JOIN, ...fields })).error
  const withTopics = (fields: Parameters<typeof subtopology>[1], epoch = 0) => ({
    topology: { epoch, subtopologies: [subtopology('0', { sourceTopics: ['in'], ...fields })] },
  })
  const outside = { sourceTopics: [1], sourceTopicRegex: [], repartitionSourceTopics: [] }
  const invalid: Beat[] = [
    { memberId: '' },
    { groupId: '' },
    { topology: null },
    { rebalanceTimeoutMs: -1 },
    { standbyTasks: null },
    { memberEpoch: 1 },
    withTopics({}, -1),
    withTopics({ sourceTopicRegex: ['.*'] }),
    withTopics({ copartitionGroups: [outside] }),
    { topology: { epoch: 0, subtopologies: [subtopology('0', {}), subtopology('0', {})] } },
  ]
  for (const fields of invalid) assert.equal(await errorOf(fields), 'INVALID_REQUEST', JSON.stringify(fields))
  const impossible: Beat[] = [
    withTopics({ sourceTopics: ['__consumer_offsets'] }),
    withTopics({ sourceTopics: ['no topic'] }),
    withTopics({ stateChangelogTopics: [internalTopic('log', 1)] }),
    withTopics({ sourceTopics: [] }),
    withTopics({ repartitionSourceTopics: [internalTopic('hop')] }),
  ]
  for (const fields of impossible)
    assert.equal(await errorOf(fields), 'STREAMS_INVALID_TOPOLOGY', JSON.stringify(fields))
})
