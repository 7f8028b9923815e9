import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, ZERO_UUID } from '@ottla/protocol'
import type { CommitRequest } from './group.ts'
import { checkCommit, fetchError, type OffsetMember } from './offset-validation.ts'

const MEMBERS = new Map<string, OffsetMember>([
  ['modern', { epoch: 7, previousEpoch: 5, classic: null }],
  ['streams', { epoch: 7, previousEpoch: 5 }],
  ['classic', { epoch: 7, previousEpoch: 5, classic: {} }],
])
const NOBODY = new Map<string, OffsetMember>()
/** The epochs at which partitions 0, 1 and 2 were assigned. No member owns partition 3. */
const OWNED_SINCE = [4, 5, 6, null]
const [STALE, ILLEGAL, UNKNOWN] = ['STALE_MEMBER_EPOCH', 'ILLEGAL_GENERATION', 'UNKNOWN_MEMBER_ID'] as const
const OUTSIDER = { memberId: '', generationOrEpoch: -1 }
const inTransaction = (apiVersion: number) => ({ isTransactional: true, apiVersion })

/** The error of the whole request, or the error of each partition. */
type Outcome = ErrorName | null | (ErrorName | null)[]

const COMMITS: [rule: string, request: Partial<CommitRequest>, outcome: Outcome, members?: typeof MEMBERS][] = [
  ['a client that is no member commits to an empty group', OUTSIDER, null, NOBODY],
  ['a former member cannot commit to an empty group', { generationOrEpoch: 0 }, UNKNOWN, NOBODY],
  ['a client that is no member cannot commit to a group with members', OUTSIDER, UNKNOWN],
  ['a transaction without group metadata commits to a group with members', { ...OUTSIDER, ...inTransaction(3) }, null],
  ['a transaction with only an epoch is checked', { ...inTransaction(3), memberId: '' }, UNKNOWN],
  ['a transaction with only a member id is checked', { ...OUTSIDER, ...inTransaction(3), memberId: 'gone' }, UNKNOWN],
  [
    'a transaction with only an instance id is checked',
    { ...OUTSIDER, ...inTransaction(3), groupInstanceId: 'i' },
    UNKNOWN,
  ],
  ['an unknown member cannot commit', { memberId: 'gone' }, UNKNOWN],
  ['a member commits with its epoch', {}, null],
  ['a member needs OffsetCommit version 9', { apiVersion: 8 }, 'UNSUPPORTED_VERSION'],
  ['a streams member needs OffsetCommit version 9', { memberId: 'streams', apiVersion: 8 }, 'UNSUPPORTED_VERSION'],
  ['a classic member commits with any version', { memberId: 'classic', apiVersion: 2 }, null],
  ['a member commits in a transaction with any version', inTransaction(3), null],
  ['a later epoch is rejected', { generationOrEpoch: 8 }, STALE],
  ['a later epoch is stale from TxnOffsetCommit version 6', { generationOrEpoch: 8, ...inTransaction(6) }, STALE],
  ['a later epoch is illegal before TxnOffsetCommit version 6', { generationOrEpoch: 8, ...inTransaction(5) }, ILLEGAL],
  ['a classic member cannot use a later generation', { memberId: 'classic', generationOrEpoch: 8 }, ILLEGAL],
  ['a classic member cannot use an earlier generation', { memberId: 'classic', generationOrEpoch: 6 }, ILLEGAL],
  [
    'an earlier epoch commits only partitions that the member has owned since',
    { generationOrEpoch: 5 },
    [null, null, STALE, STALE],
  ],
  ['the same holds in a transaction', { generationOrEpoch: 4, ...inTransaction(5) }, [null, ILLEGAL, ILLEGAL, ILLEGAL]],
]

for (const [rule, parts, outcome, members = MEMBERS] of COMMITS) {
  test(`offset commit: ${rule}`, () => {
    const request = {
      memberId: 'modern',
      groupInstanceId: null,
      generationOrEpoch: 7,
      apiVersion: 9,
      isTransactional: false,
      ...parts,
    }
    const { error, timers, partitionError } = checkCommit(
      { members, ownedSince: (_member, _topic, at) => OWNED_SINCE[at]! },
      request,
    )
    const errors = partitionError && OWNED_SINCE.map((_, at) => partitionError({ name: 't', topicId: ZERO_UUID }, at))
    assert.deepEqual([error, errors, timers], Array.isArray(outcome) ? [null, outcome, []] : [outcome, undefined, []])
  })
}

const FETCHES: [rule: string, memberId: string | null, memberEpoch: number, error: ErrorName | null][] = [
  ['a client that is no member may fetch', null, -1, null],
  ['an epoch needs a member id', null, 0, UNKNOWN],
  ['a member id is checked even without an epoch', 'gone', -1, UNKNOWN],
  ['a member fetches with its epoch', 'modern', 7, null],
  ['a member fetches with its previous epoch', 'modern', 5, null],
  ['an epoch that the member never had is stale', 'modern', 6, STALE],
  ['an epoch before the previous one is stale', 'modern', 4, STALE],
  ['a later epoch is stale', 'streams', 8, STALE],
  ['a classic member gets the error of its protocol', 'classic', 8, ILLEGAL],
]

for (const [rule, memberId, memberEpoch, error] of FETCHES) {
  test(`offset fetch: ${rule}`, () => assert.equal(fetchError(MEMBERS, { memberId, memberEpoch }), error))
}
