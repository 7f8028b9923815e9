import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode, errorName, ZERO_UUID } from '@ottla/protocol'
import { step } from '../runtime/state-machine.ts'
import { FirstSubscriptions } from './first-subscriptions.ts'
import type { Caller, Group } from './group.ts'
import { decodeGroupRecord } from './group-records.ts'
import { type CommitCall, commitInTransaction, commitOffsets, deleteOffsets, fetchOffsets } from './offset-requests.ts'
import { type CommitReply, GroupOffsets } from './offsets-of-groups.ts'
import { StaleRequests } from './stale-requests.ts'
import {
  decoded,
  imageWith,
  START_MS,
  TestEnvironment,
  TestTicket,
  testCaller,
  topicIdOf,
} from './testing/transcript.ts'

type Sent = Partial<CommitCall['request'] & Caller> & { readonly offset?: number; readonly producerId?: number }

const SESSION = { key: 'session', afterMs: 45_000, fire: () => step() }
/** A consumer group whose members subscribe to "t", and which accepts every request. */
const GROUP: Partial<Group> = {
  kind: 'consumer',
  protocolType: 'consumer',
  isEmpty: () => false,
  subscribedTopics: () => new Set(['t']),
  checkCommit: () => ({ error: null, timers: [SESSION] }),
  checkFetch: () => null,
  offsetAging: () => 'kept',
}
const UNSUBSCRIBED = { subscribedTopics: () => new Set(['u']) }
const CONNECT = { kind: 'classic', protocolType: 'connect', subscribedTopics: () => null } as const

/** The offsets of the group "g". Records are applied with increasing offsets, and remain uncommitted. */
class Owner {
  readonly groups = new Map<string, Group>()
  readonly offsets = new GroupOffsets()
  readonly environment = new TestEnvironment()
  readonly subscriptions = new FirstSubscriptions(this.offsets, () => this.environment.image())
  readonly staleRequests = new StaleRequests()
  #endOffset = 20

  constructor(group: Partial<Group> | null = {}) {
    if (group !== null) this.groups.set('g', { ...GROUP, ...group } as Group)
    this.environment.currentImage = imageWith({ t: 4 })
  }

  /** Commits an offset for t-1, in a transaction if `producerId` is given. */
  commit({ offset = 5, producerId = -1, ...parts }: Sent = {}) {
    const partitions = [{ partitionIndex: 1, committedOffset: offset, committedLeaderEpoch: -1, committedMetadata: '' }]
    const topics = [{ name: 't', topicId: ZERO_UUID, partitions }]
    const request = {
      groupId: 'g',
      memberId: '',
      groupInstanceId: null,
      generationIdOrMemberEpoch: -1,
      retentionTimeMs: -1,
      topics,
      ...parts,
    }
    const call = { request, caller: testCaller(parts), ticket: new TestTicket<CommitReply>() }
    const transaction = { transactionalId: 'app', producerId, producerEpoch: 3, guard: 'none needed' } as const
    const taken =
      producerId === -1
        ? commitOffsets(this, call, START_MS)
        : commitInTransaction(this, { ...call, request: { ...request, ...transaction } }, START_MS)
    for (const record of decoded(taken.records)) {
      if (record.type === 'firstSubscription') continue
      assert.ok(record.type === 'offsetCommit')
      this.offsets.apply(record, {
        timestampMs: START_MS,
        producerId,
        producerEpoch: 3,
        baseOffset: this.#endOffset,
        endOffset: ++this.#endOffset,
      })
    }
    for (const response of taken.responses) response.give()
    return { taken, error: call.ticket.error ?? errorName(call.ticket.reply.topics[0]!.partitions[0]!.errorCode) }
  }
}

const MEMBER = { generationIdOrMemberEpoch: 0 }
const BY_LINK = { unlessSubscribed: true }
const FENCING: Partial<Group> = { checkCommit: () => ({ error: 'STALE_MEMBER_EPOCH', timers: [] }) }
const bothTopics = ['u', 't'].map((name) => ({
  name,
  topicId: ZERO_UUID,
  partitions: [{ partitionIndex: 1, committedOffset: 5, committedLeaderEpoch: -1, committedMetadata: '' }],
}))

const COMMITS: [rule: string, group: Partial<Group> | null, sent: Sent, error: string][] = [
  ['a client that is no member creates the group', null, {}, 'NONE'],
  ['so does its transaction', null, { producerId: 70 }, 'NONE'],
  ['a member of a missing group is rejected', null, { ...MEMBER, apiVersion: 9 }, 'GROUP_ID_NOT_FOUND'],
  ['before version 9, its generation is illegal', null, { ...MEMBER, apiVersion: 8 }, 'ILLEGAL_GENERATION'],
  [
    'a transaction of a missing group is rejected',
    null,
    { ...MEMBER, producerId: 70, apiVersion: 6 },
    'GROUP_ID_NOT_FOUND',
  ],
  [
    'before version 6, its generation is illegal',
    null,
    { ...MEMBER, producerId: 70, apiVersion: 5 },
    'ILLEGAL_GENERATION',
  ],
  ['the group fences a member', FENCING, MEMBER, 'STALE_MEMBER_EPOCH'],
  ['the group fences a transaction', FENCING, { ...MEMBER, producerId: 70 }, 'STALE_MEMBER_EPOCH'],
  ['a link creates the group', null, BY_LINK, 'NONE'],
  ['a link commits for a topic without subscribers', { ...FENCING, ...UNSUBSCRIBED }, BY_LINK, 'NONE'],
  [
    'a link cannot commit if one of its topics has a subscriber',
    {},
    { ...BY_LINK, topics: bothTopics },
    'GROUP_SUBSCRIBED_TO_TOPIC',
  ],
  ['a link cannot commit for members that are no consumers', CONNECT, BY_LINK, 'NON_EMPTY_GROUP'],
]

for (const [rule, group, sent, expected] of COMMITS) {
  test(`offset commit: ${rule}`, () => {
    const { taken, error } = new Owner(group).commit(sent)
    const accepted = sent.producerId === undefined ? ['offsetCommit', 'firstSubscription'] : ['offsetCommit']
    const types = decoded(taken.records).map(({ type }) => type)
    assert.deepEqual([error, types, taken.timers], [expected, expected === 'NONE' ? accepted : [], []])
  })
}

test('a commit renews the session even if its append fails, and only a transactional commit joins a transaction', () => {
  for (const [producerId, transaction] of [
    [-1, null],
    [70, { producerId: 70, epoch: 3, guard: 'none needed' }],
  ] as const) {
    const { taken } = new Owner().commit({ producerId })
    const { timers, responses } = taken.rejected!('NOT_COORDINATOR')
    assert.deepEqual(
      [taken.transaction, taken.timers, timers, responses.length],
      [transaction, [SESSION], [SESSION], 1],
    )
    assert.partialDeepStrictEqual(decodeGroupRecord(taken.records[0]!)!.value, {
      offset: 5,
      commitTimestamp: START_MS,
      expireTimestamp: -1,
    })
  }
})

test('the group checks the identity that the request has', () => {
  const checked: unknown[] = []
  const owner = new Owner({
    checkCommit: (request) => {
      checked.push(request)
      return { error: null, timers: [] }
    },
  })
  const identity = { memberId: 'a', groupInstanceId: 'host-a', apiVersion: 4 }
  for (const producerId of [-1, 70]) owner.commit({ ...identity, generationIdOrMemberEpoch: 7, producerId })
  assert.deepEqual(
    checked,
    [false, true].map((isTransactional) => ({ ...identity, generationOrEpoch: 7, isTransactional })),
  )
})

const STALE = 'COORDINATOR_LOAD_IN_PROGRESS'
/** The first sender commits offset 9 on connection 2, and the second then commits offset 5 on connection 1. */
const REWINDS: [rule: string, first: Sent, second: Sent, error: string][] = [
  ['the same client is rejected', {}, {}, STALE],
  ['the same client is accepted if it does not rewind', {}, { offset: 9 }, 'NONE'],
  ['another client id is accepted', {}, { clientId: 'other' }, 'NONE'],
  ['another host is accepted', {}, { clientHost: '/10.0.0.7' }, 'NONE'],
  ['the same member is rejected on any host', { memberId: 'a' }, { memberId: 'a', clientHost: '/10.0.0.7' }, STALE],
  ['another member is accepted', { memberId: 'a' }, { memberId: 'b' }, 'NONE'],
  ['the same producer is rejected', { producerId: 70 }, { producerId: 70 }, STALE],
]

for (const [rule, first, second, error] of REWINDS) {
  test(`a commit on an older connection: ${rule}`, () => {
    const owner = new Owner()
    owner.commit({ offset: 9, connectionId: 2, ...first })
    assert.equal(owner.commit({ connectionId: 1, ...second }).error, error)
  })
}

test('a producer’s connections are not compared with those of another producer', () => {
  const owner = new Owner()
  owner.commit({ offset: 9, producerId: 70 })
  owner.commit({ producerId: 71, connectionId: 2 })
  assert.equal(owner.commit({ producerId: 70 }).error, 'NONE')
})

const DELETIONS: [rule: string, group: Partial<Group> | null, ofGroup: ErrorName, ofPartition?: ErrorName][] = [
  ['a missing group is not found', null, 'GROUP_ID_NOT_FOUND'],
  ['a share group has no offsets', { kind: 'share', isEmpty: () => true }, 'GROUP_ID_NOT_FOUND'],
  ['members that are no consumers retain all offsets', CONNECT, 'NON_EMPTY_GROUP'],
  ['an empty group of any protocol loses its offset', { ...CONNECT, isEmpty: () => true }, 'NONE', 'NONE'],
  ['a subscriber retains the offset', {}, 'NONE', 'GROUP_SUBSCRIBED_TO_TOPIC'],
  [
    'a consumer with an unknown subscription retains the offset',
    { subscribedTopics: () => null },
    'NONE',
    'GROUP_SUBSCRIBED_TO_TOPIC',
  ],
  ['a subscriber of another topic does not', UNSUBSCRIBED, 'NONE', 'NONE'],
  [
    'nor does a streams member that reads another topic',
    { ...UNSUBSCRIBED, kind: 'streams', protocolType: 'streams' },
    'NONE',
    'NONE',
  ],
]

for (const [rule, group, ofGroup, ofPartition] of DELETIONS) {
  test(`offset deletion: ${rule}`, () => {
    const owner = new Owner(group)
    owner.commit()
    const topics = [{ name: 't', partitions: [{ partitionIndex: 1 }] }]
    const { records, responses, requiredHighWatermark } = deleteOffsets(
      owner,
      { request: { groupId: 'g', topics }, ticket: new TestTicket() },
      START_MS,
    )
    const partitions = [{ partitionIndex: 1, errorCode: errorCode(ofPartition ?? 'NONE') }]
    assert.deepEqual(responses[0]!.reply, {
      errorCode: errorCode(ofGroup),
      topics: ofPartition ? [{ name: 't', partitions }] : [],
    })
    const tombstone = [{ group: 'g', topic: 't', partition: 1 }, null]
    assert.deepEqual(
      decoded(records).map(({ key, value }) => [key, value]),
      ofPartition === 'NONE' ? [tombstone] : [],
    )
    assert.equal(requiredHighWatermark, ofPartition ? 21 : null)
  })
}

const FETCH = { groupId: 'g', memberId: null, memberEpoch: -1, topics: null, requireStable: true }

test('a fenced member fetches no offsets', () => {
  const owner = new Owner({ checkFetch: () => 'STALE_MEMBER_EPOCH' })
  owner.commit()
  const reply = { groupId: 'g', topics: [], errorCode: errorCode('STALE_MEMBER_EPOCH') }
  assert.deepEqual(fetchOffsets(owner, FETCH), { reply, requiredHighWatermark: 0 })
})

test('a stable fetch returns the offsets of the current topics, once their records are committed', () => {
  const owner = new Owner(null)
  const ofTopic = (name: string, topicId: string) => ({ ...bothTopics[0]!, name, topicId })
  owner.commit({ topics: [ofTopic('t', topicIdOf('earlier')), ofTopic('gone', topicIdOf('gone'))] })
  const partitions = [{ partitionIndex: 1, committedOffset: 5, committedLeaderEpoch: -1, metadata: '', errorCode: 0 }]
  const reply = { groupId: 'g', topics: [{ name: 'gone', partitions }], errorCode: 0 }
  assert.deepEqual(fetchOffsets(owner, FETCH), { reply, requiredHighWatermark: 22 })
  assert.deepEqual(fetchOffsets(owner, { ...FETCH, topics: [] }).reply.topics, [])
})
