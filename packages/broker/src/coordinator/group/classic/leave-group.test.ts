import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { ClassicFixture, errorOf } from '../testing/classic-fixture.ts'
import type { LeaveReply } from './classic-replies.ts'

const errorsOf = ({ members = [] }: LeaveReply) => members.map(({ errorCode }) => errorName(errorCode))

test('LeaveGroup for a missing group returns UNKNOWN_MEMBER_ID', () => {
  const fixture = new ClassicFixture()
  assert.deepEqual(fixture.leaveAlone('x'), { errorCode: 25 })
  const members = [{ memberId: 'x', groupInstanceId: null, errorCode: 25 }]
  assert.deepEqual(fixture.leave({ memberId: 'x' }), { errorCode: 0, members })
})

test('returns the member’s error at the top level of the response up to version 2', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({})
  assert.deepEqual(fixture.leaveAlone('x'), { errorCode: 25 })
  assert.deepEqual(fixture.leaveAlone(memberId!), { errorCode: 0 })
  assert.equal(fixture.group.state(), 'Empty')
})

test('returns an error code for each leaving member, and rebalances the remaining members once', () => {
  const fixture = new ClassicFixture()
  const [leader, second, third] = fixture.stable({}, {}, { instanceId: 'i' })
  const reply = fixture.leave(
    ...[{ memberId: second! }, { memberId: 'x' }, { memberId: 'x', instanceId: 'i' }, { instanceId: 'i' }],
    ...[{ instanceId: 'i' }, {}, { memberId: leader!, instanceId: 'j' }],
  )
  const unknown = 'UNKNOWN_MEMBER_ID'
  assert.deepEqual(errorsOf(reply), ['NONE', unknown, 'FENCED_INSTANCE_ID', 'NONE', unknown, unknown, unknown])
  assert.deepEqual(reply.members![3], { memberId: '', groupInstanceId: 'i', errorCode: 0 })
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.equal(fixture.group.memberCount(), 1)
  assert.equal(fixture.timers()[third!], undefined)
})

test('a LeaveGroup that removes no member causes no rebalance', () => {
  const fixture = new ClassicFixture()
  fixture.stable({})
  fixture.leave({ memberId: 'x' })
  assert.equal(fixture.group.state(), 'Stable')
})

test('removing a pending member id can complete a join phase, and does not rebalance a stable group', () => {
  const fixture = new ClassicFixture()
  const [leader] = fixture.stable({})
  const first = fixture.join().reply.memberId
  assert.deepEqual(errorsOf(fixture.leave({ memberId: first })), ['NONE'])
  assert.equal(fixture.group.state(), 'Stable')
  assert.equal(fixture.timers()[first], undefined)
  const second = fixture.join().reply.memberId
  const joined = fixture.join({ memberId: leader! })
  assert.equal(joined.isCompleted, false)
  fixture.leave({ memberId: second })
  assert.equal(joined.reply.generationId, 2)
})

test('the join phase completes when the only member that has not rejoined leaves the group', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  const joined = fixture.join({ memberId: leader! })
  fixture.leave({ memberId: follower! })
  assert.deepEqual(
    joined.reply.members.map(({ memberId }) => memberId),
    [leader],
  )
})

test('the pending requests of a departing member fail with UNKNOWN_MEMBER_ID', () => {
  const fixture = new ClassicFixture()
  const [leader, second, third] = fixture.stable({}, {}, {})
  const joining = fixture.join({ memberId: leader! })
  fixture.leave({ memberId: leader! })
  assert.equal(errorOf(joining), 'UNKNOWN_MEMBER_ID')
  assert.equal(joining.reply.memberId, '')
  for (const memberId of [second!, third!]) fixture.join({ memberId })
  const syncing = fixture.sync({ memberId: third!, generation: 2 })
  fixture.leave({ memberId: third! })
  assert.equal(errorOf(syncing), 'UNKNOWN_MEMBER_ID')
})

test('when the leader leaves, the member that joined first becomes the leader', () => {
  const fixture = new ClassicFixture()
  const [leader, second, third] = fixture.stable({}, {}, {})
  fixture.leave({ memberId: leader! })
  fixture.join({ memberId: third! })
  assert.equal(fixture.join({ memberId: second! }).reply.leader, second)
})

test('the initial rebalance delay continues when a member leaves', () => {
  const fixture = new ClassicFixture()
  const { memberId } = fixture.enter()
  const other = fixture.enter()
  fixture.leave({ memberId })
  assert.equal(other.joined.isCompleted, false)
  fixture.advance(6000)
  assert.equal(other.joined.reply.generationId, 1)
})
