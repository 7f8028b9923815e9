import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import type { CommitCall } from '../coordinator/group/offset-requests.ts'
import { imageWith, topicIdOf } from '../coordinator/group/testing/transcript.ts'
import { call } from '../testing/admin-fixture.ts'
import { GroupFixture, groupsIn, NO_COORDINATOR } from '../testing/group-fixture.ts'
import { offsetCommit } from './08-offset-commit.ts'

const partition = (partitionIndex: number, committedMetadata: string | null = null) => ({
  partitionIndex,
  committedOffset: 5,
  committedMetadata,
})

test('offsets can be committed and fetched with every API version', async () => {
  await using fixture = await GroupFixture.open()
  for (let version = 0; version <= 10; version++) {
    assert.deepEqual(await fixture.commit(version, { 0: version, 3: version + 1 }), ['0: NONE', '3: NONE'])
    assert.deepEqual([await fixture.fetched(0), await fixture.fetched(3)], [version, version + 1])
  }
})

test('a rejected partition does not prevent the offsets of other partitions from being committed', async () => {
  await using fixture = await GroupFixture.open()
  const topics = [
    { name: 'missing', partitions: [partition(0)] },
    { name: 't', partitions: [partition(4), partition(1), partition(2, 'x'.repeat(4097)), partition(3, 'here')] },
  ]
  const reply = await fixture.client.request(OffsetCommit, 8, {
    groupId: '',
    memberId: '',
    generationIdOrMemberEpoch: -1,
    topics,
  })
  const shown = reply.topics.map(({ name, partitions }) => [
    name,
    ...partitions.map(({ partitionIndex, errorCode }) => `${partitionIndex} ${errorName(errorCode)}`),
  ])
  assert.deepEqual(shown, [
    ['missing', '0 UNKNOWN_TOPIC_OR_PARTITION'],
    ['t', '4 UNKNOWN_TOPIC_OR_PARTITION', '1 NONE', '2 OFFSET_METADATA_TOO_LARGE', '3 NONE'],
  ])
  assert.deepEqual([await fixture.fetched(1, ''), await fixture.fetched(2, '')], [5, -1])
})

test('OffsetCommit returns a group-level error for every existing partition in the request', async () => {
  await using fixture = await GroupFixture.open()
  const topics = [{ name: 't', partitions: [partition(0), partition(9), partition(1)] }]
  const request = { groupId: 'none', memberId: 'm', generationIdOrMemberEpoch: 3, topics }
  const { topics: replies } = await fixture.client.request(OffsetCommit, 9, request)
  assert.deepEqual(
    replies[0]!.partitions.map(({ errorCode }) => errorName(errorCode)),
    ['GROUP_ID_NOT_FOUND', 'UNKNOWN_TOPIC_OR_PARTITION', 'GROUP_ID_NOT_FOUND'],
  )
})

async function rejected(options: { version?: number; denied?: Parameters<typeof call>[1]['denied']; topic?: object }) {
  const { version = 9, denied = [], topic = { name: 't' } } = options
  const parts = { ...NO_COORDINATOR, image: () => imageWith({ t: 1 }) }
  const topics = [{ ...topic, partitions: [partition(0)] }]
  const request = { groupId: 'g', memberId: '', generationIdOrMemberEpoch: -1, topics }
  const reply = await call(offsetCommit(parts), { version, request, denied })
  return errorName(reply.topics[0]!.partitions[0]!.errorCode)
}

test('offsets for unauthorized topics and unknown topic ids are not passed to the coordinator', async () => {
  assert.equal(await rejected({ denied: [['read', 'topic', 't']] }), 'TOPIC_AUTHORIZATION_FAILED')
  assert.equal(await rejected({ denied: [['read', 'topic', 'u']], topic: { name: 'u' } }), 'TOPIC_AUTHORIZATION_FAILED')
  assert.equal(await rejected({ version: 10, topic: { topicId: 'AAAAAAAAAAAAAAAAAAAABQ' } }), 'UNKNOWN_TOPIC_ID')
})

test('a subscription is declared only if the offsets beside it are all permitted', async () => {
  const seen: string[][] = []
  const commitOffsets = ({ request }: { request: { declared: string[] } }) => {
    seen.push(request.declared)
    return { topics: [] }
  }
  const handler = offsetCommit({ groups: groupsIn({ commitOffsets }), image: () => imageWith({ t: 1, u: 1 }) })
  for (const names of [[], ['t'], ['t', 'u'], ['u']]) {
    const topics = names.map((name) => ({ name, partitions: [partition(0)] }))
    const request = { groupId: 'g', memberId: '', generationIdOrMemberEpoch: -1, topics, declared: ['/./'] }
    await call(handler, { version: 9, request, denied: [['read', 'topic', 'u']] })
  }
  assert.deepEqual(seen, [['/./'], ['/./'], []])
})

test('a request for an unauthorized group does not reach the coordinator', async () => {
  const request = { groupId: 'g', memberId: '', generationIdOrMemberEpoch: -1, topics: [] }
  const denied = [['read', 'group', 'g']] as const
  const parts = { ...NO_COORDINATOR, image: () => emptyImage }
  await assert.rejects(call(offsetCommit(parts), { version: 9, request, denied }), {
    error: 'GROUP_AUTHORIZATION_FAILED',
  })
})

test('an offset committed by topic name is stored with the topic id', async () => {
  for (const version of [2, 9, 10]) {
    const stored: unknown[] = []
    const commitOffsets = ({ request: { topics } }: CommitCall) => {
      stored.push(...topics.map(({ name, topicId }) => [name, topicId]))
      return { topics }
    }
    const parts = { groups: groupsIn({ commitOffsets }), image: () => imageWith({ t: 1 }) } as never
    const topic = version < 10 ? { name: 't' } : { topicId: topicIdOf('t') }
    const topics = [{ ...topic, partitions: [partition(0)] }]
    const request = { groupId: 'g', memberId: '', generationIdOrMemberEpoch: -1, topics }
    await call(offsetCommit(parts), { version, request })
    assert.deepEqual(stored, [['t', topicIdOf('t')]])
  }
})
