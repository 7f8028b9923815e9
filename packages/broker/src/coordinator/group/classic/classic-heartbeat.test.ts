import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CommitRequest } from '../group.ts'
import { ClassicFixture } from '../testing/classic-fixture.ts'

test('a heartbeat renews the member’s session in a stable group', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({})
  fixture.advance(9999)
  assert.equal(fixture.heartbeat(memberId!, 1), 'NONE')
  assert.deepEqual(fixture.timers(), { [memberId!]: 10_000 })
})

test('a heartbeat with an unknown member id, a fenced instance id or a wrong generation does not renew the session', () => {
  const fixture = new ClassicFixture()
  assert.equal(fixture.heartbeat('x', 1), 'UNKNOWN_MEMBER_ID')
  const [memberId] = fixture.stable({ instanceId: 'i' })
  fixture.advance(1000)
  assert.equal(fixture.heartbeat('x', 1), 'UNKNOWN_MEMBER_ID')
  assert.equal(fixture.heartbeat('x', 1, 'i'), 'FENCED_INSTANCE_ID')
  assert.equal(fixture.heartbeat(memberId!, 1, 'j'), 'UNKNOWN_MEMBER_ID')
  assert.equal(fixture.heartbeat(memberId!, 0, 'i'), 'ILLEGAL_GENERATION')
  assert.deepEqual(fixture.timers(), { [memberId!]: 9000 })
})

test('during a join phase, a heartbeat renews the session and returns REBALANCE_IN_PROGRESS', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  fixture.join({ memberId: leader! })
  fixture.advance(5000)
  assert.equal(fixture.heartbeat(follower!, 1), 'REBALANCE_IN_PROGRESS')
  assert.equal(fixture.timers()[follower!], 10_000)
})

test('a heartbeat succeeds in CompletingRebalance', () => {
  const fixture = new ClassicFixture()
  const { memberId } = fixture.enter()
  fixture.advance(3000)
  assert.equal(fixture.heartbeat(memberId, 1), 'NONE')
})

test('a heartbeat to an empty group returns UNKNOWN_MEMBER_ID', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({})
  fixture.leave({ memberId: memberId! })
  assert.equal(fixture.heartbeat(memberId!, 2), 'UNKNOWN_MEMBER_ID')
})

const ADMIN: CommitRequest = {
  memberId: '',
  groupInstanceId: null,
  generationOrEpoch: -1,
  apiVersion: 9,
  isTransactional: false,
}

function commit(fixture: ClassicFixture, parts: Partial<CommitRequest>) {
  const { error, timers } = fixture.group.checkCommit({ ...ADMIN, ...parts }, fixture.nowMs)
  return { error, kept: timers.map(({ key, afterMs }) => [(JSON.parse(key) as string[])[2], afterMs]) }
}

test('accepts an offset commit without a generation if the group is empty', () => {
  const fixture = new ClassicFixture()
  fixture.join()
  assert.deepEqual(commit(fixture, {}), { error: null, kept: [] })
  assert.deepEqual(commit(fixture, { memberId: 'x' }), { error: null, kept: [] })
  assert.equal(commit(fixture, { memberId: 'x', generationOrEpoch: 0 }).error, 'UNKNOWN_MEMBER_ID')
})

test('an offset commit renews the member’s session in a stable group', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({})
  const request = { memberId: memberId!, generationOrEpoch: 1 }
  assert.deepEqual(commit(fixture, request), { error: null, kept: [[memberId, 10_000]] })
  assert.deepEqual(commit(fixture, { ...request, isTransactional: true }), { error: null, kept: [] })
})

test('rejects commits from unknown members, fenced instances, wrong generations and non-members without renewing a session', () => {
  const fixture = new ClassicFixture()
  const [memberId] = fixture.stable({ instanceId: 'i' })
  const rejections: [Partial<CommitRequest>, string][] = [
    [{ memberId: 'x', generationOrEpoch: 1 }, 'UNKNOWN_MEMBER_ID'],
    [{ memberId: 'x', groupInstanceId: 'i', generationOrEpoch: 1 }, 'FENCED_INSTANCE_ID'],
    [{ memberId: memberId!, generationOrEpoch: 2 }, 'ILLEGAL_GENERATION'],
    [{ memberId: memberId!, generationOrEpoch: -1 }, 'ILLEGAL_GENERATION'],
    [{}, 'UNKNOWN_MEMBER_ID'],
    [{ isTransactional: true, generationOrEpoch: 0 }, 'UNKNOWN_MEMBER_ID'],
    [{ isTransactional: true, groupInstanceId: 'i' }, 'FENCED_INSTANCE_ID'],
  ]
  for (const [request, error] of rejections) assert.deepEqual(commit(fixture, request), { error, kept: [] })
  assert.equal(commit(fixture, { isTransactional: true }).error, null)
})

test('an offset commit is accepted in PreparingRebalance, but not in CompletingRebalance', () => {
  const fixture = new ClassicFixture()
  const [leader, follower] = fixture.stable({}, {})
  fixture.join({ memberId: leader! })
  const request = { memberId: follower!, generationOrEpoch: 1 }
  assert.deepEqual(commit(fixture, request), { error: null, kept: [[follower, 10_000]] })
  fixture.join({ memberId: follower! })
  const completing = { memberId: follower!, generationOrEpoch: 2 }
  assert.deepEqual(commit(fixture, completing), { error: 'REBALANCE_IN_PROGRESS', kept: [] })
  assert.equal(commit(fixture, { ...completing, isTransactional: true }).error, null)
})
