import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestTicket } from '../testing/transcript.ts'
import {
  type ClassicMember,
  type MemberSettings,
  Members,
  mayOmitHeartbeats,
  metadataFor,
  NO_BYTES,
  newMember,
  ownCopy,
  protocolsOf,
  sameProtocols,
  selectProtocol,
} from './classic-members.ts'

const listed = (...names: string[]) => names.map((name) => ({ name, metadata: Buffer.alloc(0) }))

test('selects the protocol by member vote among the protocols that all members support', () => {
  assert.equal(selectProtocol([listed('a', 'b'), listed('b', 'a'), listed('c', 'b', 'a')]), 'b')
  assert.equal(selectProtocol([listed('a', 'b'), listed('b')]), 'b')
  assert.equal(selectProtocol([listed('x', 'y')]), 'x')
})

test('breaks a tie between protocols in favour of the member that joined first', () => {
  assert.equal(selectProtocol([listed('a', 'b'), listed('b', 'a')]), 'a')
  assert.equal(selectProtocol([listed('b', 'a'), listed('a', 'b')]), 'b')
})

test('protocol selection fails if the members have no protocol in common', () => {
  assert.throws(() => selectProtocol([listed('a'), listed('b')]), /in common/)
})

const termsOf = (rebalanceTimeoutMs: number, ...names: string[]): MemberSettings => {
  return { rebalanceTimeoutMs, sessionTimeoutMs: 10_000, protocols: listed(...names) }
}
const waiting = () => ({ ticket: new TestTicket(), apiVersion: 9 })

function memberOf(memberId: string, groupInstanceId: string | null, terms = termsOf(30_000, 'a')): ClassicMember {
  return newMember({ memberId, groupInstanceId, clientId: 'client', clientHost: '/host' }, { terms })
}

/** The member "static" has the instance id "i". */
function twoMembers() {
  const members = new Members()
  const [fixed, dynamic] = [memberOf('static', 'i', termsOf(60_000, 'a', 'b')), memberOf('dynamic', null)]
  for (const member of [fixed, dynamic]) members.add(member)
  return { members, fixed, dynamic }
}

const CHECKS: [rule: string, memberId: string, instanceId: string | null, error: string | null][] = [
  ['a dynamic member is accepted', 'dynamic', null, null],
  ['a static member is accepted with its instance id', 'static', 'i', null],
  ['a static member is accepted without its instance id', 'static', null, null],
  ['an unknown member is rejected', 'other', null, 'UNKNOWN_MEMBER_ID'],
  ['a member with an unknown instance id is rejected', 'static', 'j', 'UNKNOWN_MEMBER_ID'],
  ['an earlier member id of an instance is fenced', 'other', 'i', 'FENCED_INSTANCE_ID'],
  ['a member that uses the instance id of another member is fenced', 'dynamic', 'i', 'FENCED_INSTANCE_ID'],
]

for (const [rule, memberId, instanceId, error] of CHECKS) {
  test(rule, () => assert.equal(twoMembers().members.check(memberId, instanceId), error))
}

test('a removed member frees its instance id, its protocols and its awaited SyncGroup', () => {
  const { members, fixed, dynamic } = twoMembers()
  members.awaitedSyncs.add('static')
  assert.deepEqual([members.idOfInstance('i'), members.get('static')], ['static', fixed])
  members.remove(fixed)
  assert.deepEqual([members.check('other', 'i'), [...members.all()]], ['UNKNOWN_MEMBER_ID', [dynamic]])
  members.verify()
})

test('the common protocols and the longest rebalance timeout follow the settings of the members', () => {
  const { members, dynamic } = twoMembers()
  const summary = () => [members.commonWith(['c', 'a']), members.commonWith(['b']), members.rebalanceTimeoutMs()]
  assert.deepEqual(summary(), [true, false, 60_000])
  members.updateSettings(dynamic, termsOf(90_000, 'b'))
  assert.deepEqual(summary(), [false, true, 90_000])
  members.verify()
})

test('all have joined when each member has one pending JoinGroup', () => {
  const { members, fixed, dynamic } = twoMembers()
  const [first, second] = [waiting(), waiting()]
  assert.equal(members.beginWait(fixed, first), null)
  assert.equal(members.beginWait(fixed, second), first)
  assert.deepEqual([members.waitingCount, members.allJoined()], [1, false])
  members.beginWait(dynamic, waiting())
  assert.deepEqual([members.waitingCount, members.allJoined()], [2, true])
  assert.equal(members.endWait(fixed), second)
  assert.deepEqual([members.endWait(fixed), members.waitingCount], [null, 1])
})

const PENDING: [rule: string, event: (members: Members) => unknown, isPending: boolean, allJoined: boolean][] = [
  ['blocks the join phase', () => {}, true, false],
  ['stays valid when it is no longer awaited', (members) => members.stopAwaiting('new'), true, true],
  ['can be forgotten', (members) => members.forget('new'), false, true],
  ['is used up by its member', (members) => members.add(memberOf('new', null)), false, false],
]

for (const [rule, event, isPending, allJoined] of PENDING) {
  test(`a pending member id ${rule}`, () => {
    const members = new Members()
    members.expect('new')
    event(members)
    assert.deepEqual([members.allJoined(), members.forget('new')], [allJoined, isPending])
  })
}

test('a member may omit heartbeats only while it waits for a response, unless it is new', () => {
  const waits = [
    {},
    { waitingJoin: waiting() },
    { waitingSync: new TestTicket() },
    { waitingJoin: waiting(), isNew: true },
  ]
  assert.deepEqual(
    waits.map((wait) => mayOmitHeartbeats({ ...memberOf('m', null), ...wait })),
    [false, true, true, false],
  )
})

const protocol = (name: string, metadata: string) => ({ name, metadata: Buffer.from(metadata) })

test('protocols are the same only with equal names, metadata and order', () => {
  const [a, b] = [protocol('a', 'x'), protocol('b', 'x')]
  assert.deepEqual(
    [
      [a, protocol('b', 'x')],
      [b, a],
      [a, protocol('b', 'y')],
      [a, b, protocol('c', 'x')],
    ].map((other) => sameProtocols([a, b], other)),
    [true, false, false, false],
  )
})

test('a member has the first metadata of each protocol that it names', () => {
  const protocols = protocolsOf({ protocols: [protocol('a', 'x'), protocol('b', 'y'), protocol('a', 'z')] })
  const member = memberOf('m', null, { ...termsOf(30_000), protocols })
  assert.deepEqual(
    ['a', 'b', 'c'].map((name) => metadataFor(member, name)?.toString()),
    ['x', 'y', undefined],
  )
})

test('a copy of request bytes retains no other memory', () => {
  assert.equal(ownCopy(Buffer.from('abc')).buffer.byteLength, 3)
  assert.equal(ownCopy(Buffer.alloc(0)), NO_BYTES)
})
