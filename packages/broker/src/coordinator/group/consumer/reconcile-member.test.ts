import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromList } from '../assignors/topic-partitions.ts'
import { type Member, type MemberState, newMember } from './consumer-member.ts'
import { reconcile } from './reconcile-member.ts'

/** "t0 u1" stands for partition 0 of the topic t, and partition 1 of the topic u. */
function partitions(text: string) {
  const names = text.match(/\w\d/g) ?? []
  return fromList(names.map((name) => ({ topicId: name[0]!, partitions: [Number(name[1])] })))
}

type Assignment = [state: MemberState, epoch: number, assigned: string, revoking?: string]

function memberOf([state, epoch, assigned, revoking = '']: Assignment, previousEpoch: number): Member {
  return {
    ...newMember('m'),
    state,
    epoch,
    previousEpoch,
    assigned: partitions(assigned),
    revoking: partitions(revoking),
  }
}

/**
 * The target has epoch 8. By default the member reports nothing, subscribes to t and u, and all partitions of the
 * target are free.
 */
interface Input {
  readonly target: string
  readonly free?: string
  readonly owned?: string
  readonly topics?: string
  readonly hasSubscriptionChanged?: boolean
}

function reconciled(
  member: Member,
  { target, free = target, owned, topics = 't u', hasSubscriptionChanged = false }: Input,
) {
  const isFree = (topicId: string, partition: number) => free.includes(`${topicId}${partition}`)
  return reconcile(
    member,
    { epoch: 8, assigned: partitions(target), isSubscribed: (topicId) => topics.includes(topicId), isFree },
    { owned: owned === undefined ? null : partitions(owned), hasSubscriptionChanged },
  )
}

const ONLY_T = { topics: 't', hasSubscriptionChanged: true }
const REVOKING_T1: Assignment = ['unrevoked', 5, 't0', 't1']

const CASES: Record<string, [before: Assignment, input: Input, after: Assignment | 'unchanged' | 'fenced']> = {
  'a member at the target epoch is unchanged': [['stable', 8, 't0'], { target: 't0' }, 'unchanged'],
  'an equal target advances the epoch': [['stable', 5, 't0'], { target: 't0', free: '' }, ['stable', 8, 't0']],
  'free partitions are assigned': [['stable', 5, 't0'], { target: 't0 t1 u0' }, ['stable', 8, 't0 t1 u0']],
  'a partition of another member is withheld': [
    ['stable', 5, 't0'],
    { target: 't0 t1 u1', free: 'u1' },
    ['unreleased', 8, 't0 u1'],
  ],
  'a withheld partition is assigned once it is free': [
    ['unreleased', 8, 't0'],
    { target: 't0 t1' },
    ['stable', 8, 't0 t1'],
  ],
  'a member revokes before it receives an epoch or a partition': [
    ['stable', 5, 't0 t1'],
    { target: 't0 t2', owned: 't0 t1' },
    REVOKING_T1,
  ],
  'a member that reports nothing still owns its partitions': [['stable', 5, 't0 t1'], { target: 't0' }, REVOKING_T1],
  'a partition that the member does not own needs no revocation': [
    ['stable', 5, 't0 t1'],
    { target: 't0 t2', owned: 't0' },
    ['stable', 8, 't0 t2'],
  ],
  'a revocation lasts while the member reports one of its partitions': [
    ['unrevoked', 5, 't0', 't1 t2'],
    { target: 't0', owned: 't2' },
    'unchanged',
  ],
  'a revocation lasts while the member reports nothing': [REVOKING_T1, { target: 't0' }, 'unchanged'],
  'a reported revocation advances the member': [
    REVOKING_T1,
    { target: 't0 t2', owned: 't0 u1' },
    ['stable', 8, 't0 t2'],
  ],
  'a newer target may require another revocation': [
    REVOKING_T1,
    { target: 't2', owned: 't0' },
    ['unrevoked', 5, '', 't0'],
  ],
  'a partition of an unsubscribed topic is not assigned': [
    ['stable', 5, ''],
    { target: 't0 u0', topics: 't' },
    ['stable', 8, 't0'],
  ],
  'a partition of an unsubscribed topic is not retained': [
    ['stable', 5, 't0 u0'],
    { target: 't0 u0', topics: 't' },
    ['unrevoked', 5, 't0', 'u0'],
  ],
  'a changed subscription revokes without a new target': [
    ['stable', 8, 't0 u0'],
    { target: 't0 u0', ...ONLY_T },
    ['unrevoked', 8, 't0', 'u0'],
  ],
  'a changed subscription drops what the member has given up': [
    ['stable', 8, 't0 u0'],
    { target: 't0 u0', owned: 't0', ...ONLY_T },
    ['stable', 8, 't0'],
  ],
  'a changed subscription extends a revocation': [
    ['unrevoked', 5, 't0 u0', 't1'],
    { target: 't0', ...ONLY_T },
    ['unrevoked', 5, 't0', 't1 u0'],
  ],
  'a changed subscription that affects no partition changes nothing': [
    ['stable', 8, 't0'],
    { target: 't0', ...ONLY_T },
    'unchanged',
  ],
  'a member in an unknown state is fenced if it owns partitions': [
    ['unknown', 5, 't0'],
    { target: 't0', owned: 't0' },
    'fenced',
  ],
  'a member in an unknown state is fenced if it reports nothing': [['unknown', 5, 't0'], { target: 't0' }, 'fenced'],
  'a member in an unknown state may rejoin without partitions': [
    ['unknown', 5, 't0'],
    { target: 't1', owned: '' },
    ['stable', 8, 't1'],
  ],
}

for (const [rule, [before, input, after]] of Object.entries(CASES)) {
  test(rule, () => {
    const member = memberOf(before, 3)
    if (after === 'fenced') assert.throws(() => reconciled(member, input), { error: 'FENCED_MEMBER_EPOCH' })
    else if (after === 'unchanged') assert.equal(reconciled(member, input), member)
    else assert.deepEqual({ ...reconciled(member, input), since: new Map() }, memberOf(after, member.epoch))
    assert.deepEqual(member, memberOf(before, 3), 'The argument is not modified')
  })
}

test('a retained partition keeps the epoch in which it was assigned', () => {
  const { since } = reconciled(memberOf(['stable', 5, 't0'], 3), { target: 't0 t1' })
  assert.deepEqual(since, new Map([['t', new Map([[0, 5]])]]))
})
