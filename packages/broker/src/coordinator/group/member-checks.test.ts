import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { step } from '../runtime/state-machine.ts'
import {
  checkCapacity,
  checkEpoch,
  instanceInUse,
  isReturning,
  knownMember,
  knownStaticMember,
  MemberConnections,
  withErrorResponse,
} from './member-checks.ts'
import { TestTicket } from './testing/transcript.ts'

const [A, B] = [
  { memberId: 'a', epoch: 7, previousEpoch: 5 },
  { memberId: 'b', epoch: -2, previousEpoch: 5 },
]
const members = new Map([
  ['a', A],
  ['b', B],
])
const group = { groupId: 'g', state: { members, staticMember: (id: string) => (id === 'host-a' ? A : undefined) } }
const limit = (maxSize: number) => ({ kind: 'share', maxSize }) as const

function outcomeOf(check: () => unknown): unknown {
  try {
    return check() ?? 'accepted'
  } catch (error) {
    assert.ok(error instanceof ProtocolError)
    return error.error
  }
}

const CHECKS: [rule: string, check: () => unknown, outcome: unknown][] = [
  ['a member is found by its id', () => knownMember(group, 'a'), A],
  ['an unknown member id is rejected', () => knownMember(group, 'c'), 'UNKNOWN_MEMBER_ID'],
  ['a static member is found by both its ids', () => knownStaticMember(group, 'host-a', 'a'), A],
  ['a replaced static member is fenced', () => knownStaticMember(group, 'host-a', 'b'), 'FENCED_INSTANCE_ID'],
  ['an unknown instance id is rejected', () => knownStaticMember(group, 'host-c', 'a'), 'UNKNOWN_MEMBER_ID'],
  [
    'an instance id in use is unreleased',
    () => instanceInUse(A, { memberId: 'c', instanceId: 'host-a' }).error,
    'UNRELEASED_INSTANCE_ID',
  ],
  ['the current epoch is accepted', () => checkEpoch('consumer', A, 7), 'accepted'],
  [
    'the previous epoch is accepted, because a response may have been lost',
    () => checkEpoch('consumer', A, 5),
    'accepted',
  ],
  ['an epoch that the member never had is fenced', () => checkEpoch('consumer', A, 6), 'FENCED_MEMBER_EPOCH'],
  ['an epoch before the previous one is fenced', () => checkEpoch('share', A, 4), 'FENCED_MEMBER_EPOCH'],
  ['a later epoch is fenced', () => checkEpoch('streams', A, 8), 'FENCED_MEMBER_EPOCH'],
  [
    'a static member that has left cannot use its previous epoch',
    () => checkEpoch('consumer', B, 5),
    'FENCED_MEMBER_EPOCH',
  ],
  ['a join with a known instance id is a return', () => isReturning(group, 0, 'host-a'), true],
  ['a heartbeat with a known instance id is no return', () => isReturning(group, 7, 'host-a'), false],
  ['a join with a new instance id is no return', () => isReturning(group, 0, 'host-c'), false],
  [
    'a join without an instance id is no return',
    () => isReturning({ state: { staticMember: () => A } }, 0, null),
    false,
  ],
  ['a new member takes the last place', () => checkCapacity(members, 'c', limit(3)), 'accepted'],
  ['a full group rejects a new member', () => checkCapacity(members, 'c', limit(2)), 'GROUP_MAX_SIZE_REACHED'],
  ['a group above its limit retains its members', () => checkCapacity(members, 'a', limit(1)), 'accepted'],
]

for (const [rule, check, outcome] of CHECKS) test(rule, () => assert.deepEqual(outcomeOf(check), outcome))

test('the error of a fenced member says how its epoch differs, and what it must abandon', () => {
  assert.throws(() => checkEpoch('consumer', A, 6), /a smaller member epoch \(6\).*\(7\).*all its partitions/)
  assert.throws(() => checkEpoch('streams', A, 8), /a greater member epoch \(8\).*\(7\).*all its tasks/)
})

test('a failed check becomes the response, and a bug is thrown on', () => {
  const [ticket, passed] = [new TestTicket<never>(), step()]
  assert.equal(
    withErrorResponse(ticket, () => passed),
    passed,
  )
  assert.throws(() => withErrorResponse(ticket, () => assert.fail('a bug')), /a bug/)
  const { records, responses } = withErrorResponse(ticket, () => knownMember(group, 'c') as never)
  for (const response of responses) response.give()
  assert.deepEqual([records, ticket.error], [[], 'UNKNOWN_MEMBER_ID'])
})

test('a heartbeat is stale only if the same member has used a newer connection', () => {
  const connections = new MemberConnections()
  const sent = [
    ['a', 5],
    ['a', 5],
    ['b', 4],
    ['a', 4],
    ['a', 4],
    ['a', 6],
    ['a', 5],
  ] as const
  assert.deepEqual(
    sent.map(([memberId, connectionId]) => connections.isStaleRequest(memberId, { connectionId }, members)),
    [false, false, false, true, true, false, true],
  )
})

test('the connections of departed members are forgotten above twice the group size plus 100', () => {
  for (const [others, isDepartedKnown] of [
    [101, true],
    [102, false],
  ] as const) {
    const connections = new MemberConnections()
    const isStale = (id: string, connectionId: number) => connections.isStaleRequest(id, { connectionId }, members)
    for (const id of ['a', 'departed', ...Array.from({ length: others }, (_, i) => `m${i}`), 'joining']) isStale(id, 5)
    assert.deepEqual([isStale('a', 4), isStale('joining', 4), isStale('departed', 4)], [true, true, isDepartedKnown])
  }
})
