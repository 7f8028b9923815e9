import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName, ZERO_UUID } from '@ottla/protocol'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { imageWith, topicIdOf } from '../coordinator/group/testing/transcript.ts'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { GroupFixture, groupsIn } from '../testing/group-fixture.ts'
import { offsetFetch } from './09-offset-fetch.ts'

test('OffsetFetch returns offsets with their leader epoch and metadata, and -1 if none is committed, in every version', async () => {
  await using fixture = await GroupFixture.open()
  await fixture.commit(6, { 1: 7 })
  for (let version = 1; version <= 10; version++) {
    const name = version >= 10 ? { topicId: fixture.topicId } : { name: 't' }
    const topics = [{ ...name, partitionIndexes: [0, 1] }]
    const request = version >= 8 ? { groups: [{ groupId: 'g', topics }] } : { groupId: 'g', topics: topics as never }
    const reply = await fixture.client.request(OffsetFetch, version, request)
    const topic = (version >= 8 ? reply.groups[0]! : reply).topics[0]!
    const epoch = version >= 5 ? 0 : -1
    const none = { partitionIndex: 0, committedOffset: -1, committedLeaderEpoch: -1, metadata: '', errorCode: 0 }
    assert.deepEqual(topic.partitions, [
      none,
      { partitionIndex: 1, committedOffset: 7, committedLeaderEpoch: epoch, metadata: 'at 7', errorCode: 0 },
    ])
  }
})

test('from version 2, a request without a topic list returns the offsets of all topics', async () => {
  await using fixture = await GroupFixture.open()
  await fixture.commit(6, { 1: 7, 2: 8 })
  for (let version = 2; version <= 10; version++) {
    const request = version >= 8 ? { groups: [{ groupId: 'g', topics: null }] } : { groupId: 'g', topics: null }
    const reply = await fixture.client.request(OffsetFetch, version, request)
    const topics = version >= 8 ? reply.groups[0]!.topics : reply.topics
    assert.deepEqual(
      topics.map(({ partitions }) => partitions.map(({ committedOffset }) => committedOffset)),
      [[7, 8]],
    )
    if (version >= 10) assert.equal(reply.groups[0]!.topics[0]!.topicId, fixture.topicId)
    else assert.equal(topics[0]!.name, 't')
  }
})

test('a batched OffsetFetch returns a result per group, and validates the member id and epoch', async () => {
  await using fixture = await GroupFixture.open()
  await fixture.commit(6, { 1: 7 }, { group: 'a' })
  const topics = [{ name: 't', partitionIndexes: [1] }]
  const groups = ['a', 'none', 'a'].map((groupId) => ({ groupId, topics }))
  const reply = await fixture.client.request(OffsetFetch, 9, { groups, requireStable: true })
  assert.deepEqual(
    reply.groups.map(({ groupId, topics: [topic] }) => [groupId, topic!.partitions[0]!.committedOffset]),
    [
      ['a', 7],
      ['none', -1],
      ['a', 7],
    ],
  )
})

const OFFSETS = [
  { name: 'a', partitions: [] },
  { name: 'b', partitions: [] },
]

/** The request that reaches the coordinator, and the response that the client receives. */
async function fetch(version: number, request: object, denied: Denied = []) {
  const requested: (string[] | null)[] = []
  const fetchOffsets = ({ groupId, topics }: { groupId: string; topics: { name: string }[] | null }) => {
    requested.push(topics?.map(({ name }) => name) ?? null)
    return {
      groupId,
      topics: topics === null ? OFFSETS : topics.map((topic) => ({ ...topic, partitions: [] })),
      errorCode: 0,
    }
  }
  const parts = { groups: groupsIn({ fetchOffsets }), image: () => imageWith({ a: 1 }) } as never
  const reply = await call(offsetFetch(parts), { version, request: request as never, denied })
  return { requested, reply }
}

test('unauthorized topics are omitted when all offsets are requested, and denied when requested explicitly', async () => {
  const denied = [['describe', 'topic', 'b']] as const
  const all = await fetch(8, { groups: [{ groupId: 'g', topics: null }] }, denied)
  assert.deepEqual(
    all.reply.groups[0]!.topics.map(({ name }) => name),
    ['a'],
  )
  const topics = ['b', 'a'].map((name) => ({ name, partitionIndexes: [0] }))
  const named = await fetch(8, { groups: [{ groupId: 'g', topics }] }, denied)
  assert.deepEqual(named.requested, [['a']])
  const [b, a] = named.reply.groups[0]!.topics
  assert.deepEqual([b!.name, errorName(b!.partitions[0]!.errorCode)], ['b', 'TOPIC_AUTHORIZATION_FAILED'])
  assert.equal(a!.name, 'a')
})

test('the subscriptions of a group omit the topics that the client may not describe', async () => {
  const subscriptions = ['a', 'b', '/b/'].map((name) => ({ name, oldPartitionCount: 1, isDeclared: true }))
  const fetchOffsets = ({ groupId, storedOnly }: { groupId: string; storedOnly: boolean }) => {
    return { groupId, topics: [], errorCode: 0, ...(storedOnly && { subscriptions }) }
  }
  const handler = offsetFetch({ groups: groupsIn({ fetchOffsets }), image: () => imageWith({ a: 1 }) } as never)
  const denied = ['b', '/b/'].map((name) => ['describe', 'topic', name] as const)
  for (const topics of [null, []]) {
    const names = async (storedOnly: boolean) => {
      const request = { groups: [{ groupId: 'g', topics }], storedOnly }
      return (await call(handler, { version: 9, request, denied })).groups[0]!.subscriptions?.map(({ name }) => name)
    }
    assert.deepEqual([await names(true), await names(false)], [['a', '/b/'], undefined])
  }
})

test('unknown topic ids are rejected, and deleted topics are omitted when all offsets are requested', async () => {
  const topics = ['b', 'a'].map((name) => ({ topicId: topicIdOf(name), partitionIndexes: [0] }))
  const named = await fetch(10, { groups: [{ groupId: 'g', topics }] })
  assert.deepEqual(named.requested, [['a']])
  const [b, a] = named.reply.groups[0]!.topics
  assert.deepEqual([b!.topicId, errorName(b!.partitions[0]!.errorCode)], [topicIdOf('b'), 'UNKNOWN_TOPIC_ID'])
  assert.equal(a!.topicId, topicIdOf('a'))
  const all = await fetch(10, { groups: [{ groupId: 'g', topics: null }] })
  assert.deepEqual(
    all.reply.groups[0]!.topics.map(({ topicId }) => topicId),
    [topicIdOf('a')],
  )
})

test('a group authorization error affects only that group, and is returned in the error field of each version', async () => {
  const denied = [['describe', 'group', 'g']] as const
  const topics = [{ name: 'a', partitionIndexes: [3] }]
  const rejected = 'GROUP_AUTHORIZATION_FAILED'
  const one = await fetch(1, { groupId: 'g', topics }, denied)
  assert.equal(errorName(one.reply.topics[0]!.partitions[0]!.errorCode), rejected)
  const two = await fetch(2, { groupId: 'g', topics }, denied)
  assert.deepEqual([errorName(two.reply.errorCode), two.reply.topics], [rejected, []])
  const eight = await fetch(
    8,
    {
      groups: [
        { groupId: 'g', topics },
        { groupId: 'h', topics },
      ],
    },
    denied,
  )
  assert.deepEqual(
    eight.reply.groups.map(({ errorCode, topics: { length } }) => [errorName(errorCode), length]),
    [
      [rejected, 0],
      ['NONE', 1],
    ],
  )
})

test('an OffsetFetch error response can be encoded in every version', () => {
  const group = { groupId: 'g', memberId: null, memberEpoch: -1, topics: null }
  const request = {
    groupId: 'g',
    topics: [{ name: 'a', partitionIndexes: [3] }],
    groups: [group],
    requireStable: false,
    storedOnly: false,
  }
  const { failedReply } = offsetFetch({} as never)
  assert.equal(failedReply(request, { code: -1, message: '', version: 1 }).topics![0]!.partitions[0]!.errorCode, -1)
  assert.equal(failedReply(request, { code: -1, message: '', version: 7 }).errorCode, -1)
  assert.equal(failedReply(request, { code: -1, message: '', version: 8 }).groups![0]!.errorCode, -1)
})

test('OffsetFetch by topic name does not return the offsets of a deleted topic with the same name', async () => {
  const requested: unknown[] = []
  const fetchOffsets = ({ groupId, topics }: { groupId: string; topics: { name: string; topicId: string }[] }) => {
    requested.push(...topics.map(({ name, topicId }) => [name, topicId]))
    return { groupId, topics: topics.map((topic) => ({ ...topic, partitions: [] })), errorCode: 0 }
  }
  const parts = { groups: groupsIn({ fetchOffsets }), image: () => imageWith({ a: 1 }) } as never
  const topics = ['a', 'unknown'].map((name) => ({ name, partitionIndexes: [0] }))
  await call(offsetFetch(parts), { version: 7, request: { groupId: 'g', topics } as never })
  await call(offsetFetch(parts), { version: 9, request: { groups: [{ groupId: 'g', topics }] } as never })
  const expected = [
    ['a', topicIdOf('a')],
    ['unknown', ZERO_UUID],
  ]
  assert.deepEqual(requested, [...expected, ...expected])
})
