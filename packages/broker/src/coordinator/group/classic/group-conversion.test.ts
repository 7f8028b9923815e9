import assert from 'node:assert/strict'
import { test } from 'node:test'
import { step } from '../../runtime/state-machine.ts'
import { decodeGroupRecord } from '../group-records.ts'
import type { AnyGroup } from '../groups-by-id.ts'
import { ClassicFixture, errorOf, GROUP_ID } from '../testing/classic-fixture.ts'
import { classicGroupOf, convertibleMembers, whenReplaced } from './group-conversion.ts'

const bytes = (text: string) => Buffer.from(text)

test('exports the members of a classic group, whether or not it has a generation yet', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({ instanceId: 'i', protocols: ['range', 'sticky'], metadata: 's' })
  const protocols = ['range', 'sticky'].map((name) => ({ name, metadata: bytes('s') }))
  const member = { memberId: memberId!, groupInstanceId: 'i', clientId: 'client', clientHost: '/127.0.0.1' }
  assert.deepEqual(convertibleMembers(fixture.group), [
    {
      ...member,
      rebalanceTimeoutMs: 60_000,
      sessionTimeoutMs: 10_000,
      protocols,
      subscription: bytes('s'),
      assignment: bytes('for 0'),
    },
  ])
  const early = new ClassicFixture()
  early.enter({ metadata: 'e' })
  assert.deepEqual(
    convertibleMembers(early.group).map(({ subscription, assignment }) => [`${subscription}`, assignment.length]),
    [['e', 0]],
  )
})

test('converting a group forces members with pending requests to rejoin, unless appending the conversion record fails', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  const joining = fixture.join({ memberId: leader! })
  const { responses, cancelled } = whenReplaced(fixture.group)
  assert.deepEqual(
    responses.map(({ reply }) => (reply as { errorCode: number }).errorCode),
    [27],
  )
  for (const key of fixture.transcript.timers.keys()) assert.ok(cancelled.includes(key), key)
  fixture.join({ memberId: follower! })
  assert.equal(joining.reply.generationId, 2)
})

function converted(fixture: ClassicFixture) {
  const terms = { rebalanceTimeoutMs: 50_000, sessionTimeoutMs: 9000 }
  const protocols = [{ name: 'range', metadata: bytes('m') }]
  const members = ['a', 'b'].map((memberId) => ({
    memberId,
    groupInstanceId: null,
    clientId: 'c',
    clientHost: '/h',
    ...terms,
    protocols,
    assignment: bytes(`for ${memberId}`),
  }))
  const made = classicGroupOf(
    { groupId: GROUP_ID, environment: fixture.environment, generation: 7, members },
    fixture.nowMs,
  )
  // Register the group manually, because the state machine tracks only groups that were created by a step.
  const groups = fixture.transcript.subject.groups as Map<string, AnyGroup>
  groups.set(GROUP_ID, made.group)
  return made
}

test('a group converted to classic keeps its generation, and rebalances when a new coordinator loads it', () => {
  const fixture = new ClassicFixture()
  const made = converted(fixture)
  fixture.transcript.run(step({ records: [made.record] }))
  assert.equal(fixture.heartbeat('b', 7), 'NONE')
  assert.equal(fixture.sync({ memberId: 'b', generation: 7 }).reply.assignment.toString(), 'for b')
  fixture.failOver()
  assert.deepEqual(fixture.timers(), { a: 9000, b: 9000, join: 50_000 })
  assert.equal(fixture.heartbeat('b', 7), 'REBALANCE_IN_PROGRESS')
  assert.equal(fixture.group.leaderId, 'a')
})

test('a group that is converted because a member left rebalances immediately', () => {
  const fixture = new ClassicFixture()
  const made = converted(fixture)
  fixture.transcript.run({ ...made.startRebalancing(fixture.nowMs), records: [made.record] })
  assert.equal(decodeGroupRecord(made.record)?.type, 'groupMetadata')
  assert.deepEqual(fixture.timers(), { a: 9000, b: 9000, join: 50_000 })
  assert.equal(fixture.heartbeat('a', 7), 'REBALANCE_IN_PROGRESS')
  const joined = ['a', 'b'].map((memberId) => fixture.join({ memberId }))
  assert.deepEqual(joined.map(errorOf), ['NONE', 'NONE'])
  assert.equal(fixture.group.generation, 8)
})

test('a converted group starts no rebalance if it is already rebalancing or is empty', () => {
  const fixture = new ClassicFixture()
  const made = converted(fixture)
  fixture.transcript.run(step({ records: [made.record] }))
  const newcomer = fixture.join({ apiVersion: 3 })
  fixture.transcript.run(made.startRebalancing(fixture.nowMs))
  assert.equal(fixture.group.state(), 'PreparingRebalance')
  assert.ok(Object.values(fixture.timers()).includes(300_000), 'the new member still has its first join timer')
  fixture.leave({ memberId: 'a' }, { memberId: 'b' })
  assert.equal(newcomer.reply.generationId, 8)
  fixture.leave({ memberId: newcomer.reply.memberId })
  fixture.transcript.run(made.startRebalancing(fixture.nowMs))
  assert.equal(fixture.group.state(), 'Empty')
})

test('a deleted group writes no records, even if a rebalance was pending', () => {
  const fixture = new ClassicFixture()
  const made = converted(fixture)
  fixture.transcript.run(step({ records: [made.record] }))
  fixture.transcript.run(step({ records: made.group.tombstones() }))
  assert.equal(made.group.state(), 'Dead')
  assert.deepEqual(made.startRebalancing(fixture.nowMs), step())
})
