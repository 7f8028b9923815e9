import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { EVENT_FINDERS } from './response-events.ts'

const top = (error: ErrorName) => ({ errorCode: errorCode(error), errorMessage: 'why' })
const partitions = (error: ErrorName) => ({
  topics: [['NONE'] as const, ['NONE', error] as const].map((errors, i) => ({
    name: `t${i}`,
    partitions: errors.map((one, partitionIndex) => ({ partitionIndex, errorCode: errorCode(one) })),
  })),
})
const MEMBER = {
  memberId: 'm',
  generationIdOrMemberEpoch: 0,
  groupInstanceId: 'pod',
  instanceId: 'pod',
  memberEpoch: 0,
}
const JOIN = { sessionTimeoutMs: 5, protocolType: 'consumer', protocols: [{ name: 'range' }, { name: 'own' }] }
const TOOL = { memberId: '', generationIdOrMemberEpoch: -1 }

const CASES: [api: string, request: object, reply: object, events: string][] = [
  ['OffsetCommit', {}, partitions('NONE'), ''],
  ['OffsetCommit', {}, { topics: [{ name: 't' }] }, ''],
  ['OffsetCommit', {}, partitions('NOT_COORDINATOR'), ''],
  ['OffsetCommit', {}, partitions('GROUP_AUTHORIZATION_FAILED'), ''],
  ['OffsetCommit', {}, partitions('UNKNOWN_MEMBER_ID'), 'commit-rejected g UNKNOWN_MEMBER_ID'],
  ['OffsetCommit', { memberId: '' }, partitions('UNKNOWN_MEMBER_ID'), 'commit-rejected g UNKNOWN_MEMBER_ID'],
  [
    'OffsetCommit',
    { generationIdOrMemberEpoch: -1 },
    partitions('UNKNOWN_MEMBER_ID'),
    'commit-rejected g UNKNOWN_MEMBER_ID',
  ],
  ['OffsetCommit', TOOL, partitions('UNKNOWN_MEMBER_ID'), 'reset-rejected g UNKNOWN_MEMBER_ID'],
  ['OffsetCommit', TOOL, partitions('OFFSET_METADATA_TOO_LARGE'), 'commit-rejected g OFFSET_METADATA_TOO_LARGE'],
  [
    'TxnOffsetCommit',
    {},
    partitions('FENCED_INSTANCE_ID'),
    'commit-rejected g FENCED_INSTANCE_ID; instance-conflict g FENCED_INSTANCE_ID pod',
  ],
  ['JoinGroup', JOIN, top('MEMBER_ID_REQUIRED'), ''],
  [
    'JoinGroup',
    JOIN,
    top('INCONSISTENT_GROUP_PROTOCOL'),
    'join-rejected g INCONSISTENT_GROUP_PROTOCOL consumer: range, own',
  ],
  ['JoinGroup', JOIN, top('INVALID_SESSION_TIMEOUT'), 'join-rejected g INVALID_SESSION_TIMEOUT 5'],
  ['JoinGroup', JOIN, top('GROUP_MAX_SIZE_REACHED'), 'join-rejected g GROUP_MAX_SIZE_REACHED'],
  ['JoinGroup', JOIN, top('FENCED_INSTANCE_ID'), 'instance-conflict g FENCED_INSTANCE_ID pod'],
  ['Heartbeat', {}, top('REBALANCE_IN_PROGRESS'), ''],
  ['Heartbeat', {}, top('FENCED_INSTANCE_ID'), 'instance-conflict g FENCED_INSTANCE_ID pod'],
  ['ConsumerGroupHeartbeat', {}, top('UNRELEASED_INSTANCE_ID'), 'instance-conflict g UNRELEASED_INSTANCE_ID pod'],
  ['ShareGroupHeartbeat', {}, top('GROUP_ID_NOT_FOUND'), 'join-rejected g GROUP_ID_NOT_FOUND why'],
  ['StreamsGroupHeartbeat', { memberEpoch: 3 }, top('GROUP_ID_NOT_FOUND'), ''],
  [
    'DeleteShareGroupOffsets',
    {},
    {
      responses: [
        { topicName: 't', errorCode: 0 },
        { topicName: 'u', errorCode: 3 },
      ],
    },
    'offsets-deleted g t',
  ],
  ['DeleteShareGroupOffsets', {}, { responses: [{ topicName: 'u', errorCode: 3 }] }, ''],
  [
    'DeleteGroups',
    {},
    {
      results: [
        { groupId: 'a', errorCode: 0 },
        { groupId: 'b', errorCode: 30 },
      ],
    },
    'offsets-deleted a',
  ],
]

const wordsOf = (value: unknown): unknown[] =>
  typeof value === 'object' ? Object.values(value!).flatMap(wordsOf) : [value]

test('rejected commits and joins and deleted offsets are events, but routine errors and denials are not', () => {
  for (const [api, request, reply, expected] of CASES) {
    const events = EVENT_FINDERS[api]!({ groupId: 'g', ...MEMBER, ...request }, reply)
    assert.equal(events.map((event) => wordsOf(event).join(' ')).join('; '), expected, api)
  }
})
