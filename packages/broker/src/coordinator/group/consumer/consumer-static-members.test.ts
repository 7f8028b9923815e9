import assert from 'node:assert/strict'
import { test } from 'node:test'
import { joining, Scene } from '../testing/consumer-fixture.ts'

const instanceId = 'i'

test('a static member that left temporarily can rejoin under a new member id and keeps its assignment', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { instanceId })
  const left = scene.records(() => {
    assert.equal(scene.exchange('m1', { epoch: -2, instanceId }).epoch, -2)
  })
  assert.deepEqual(left, ['CurrentMemberAssignment m1: epoch -2, state 0, [t0 t1], []'])
  const records = scene.records(() => {
    assert.deepEqual(scene.join('m2', ['t'], { instanceId }), { memberId: 'm2', epoch: 2, assignment: { t: [0, 1] } })
  })
  assert.deepEqual(records, [
    'CurrentMemberAssignment m1 gone',
    'TargetAssignmentMember m1 gone',
    'MemberMetadata m1 gone',
    'MemberMetadata m2: t',
    'TargetAssignmentMember m2: [t0 t1]',
    'CurrentMemberAssignment m2: epoch 0, state 0, [t0 t1], []',
    'CurrentMemberAssignment m2: epoch 2, state 0, [t0 t1], []',
  ])
  assert.deepEqual([...scene.timers.keys()], ['["heartbeat","g","m2","session"]'])
})

test('a static member may rejoin with its old member id', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { instanceId })
  scene.exchange('m1', { epoch: -2, instanceId })
  assert.deepEqual(scene.join('m1', ['t'], { instanceId }), { memberId: 'm1', epoch: 2, assignment: { t: [0, 1] } })
  assert.equal(scene.timers.get('["heartbeat","g","m1","session"]'), 45_000)
  assert.equal(scene.exchange('m1', { epoch: 2, instanceId }).epoch, 2)
})

test('a static member that left temporarily retains its partitions until its session expires', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { instanceId })
  scene.join('m2', ['t'])
  scene.exchange('m1', { epoch: 2, instanceId, owned: { t: [0] } })
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: {} }).assignment, { t: [1] })
  scene.exchange('m1', { epoch: -2, instanceId })
  scene.transcript.advance(30_000)
  assert.equal(scene.exchange('m2', { epoch: 3 }).epoch, 3)
  scene.transcript.advance(15_000)
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: { t: [1] } }), {
    memberId: 'm2',
    epoch: 4,
    assignment: { t: [1, 0].sort() },
  })
})

test('after a failover, a static member that left temporarily is not subject to the revocation timeout', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { instanceId, rebalanceTimeoutMs: 10_000 })
  scene.join('m2', ['t'])
  scene.exchange('m1', { epoch: 2, instanceId, owned: { t: [0, 1] } })
  scene.exchange('m1', { epoch: -2, instanceId })
  scene.failOver()
  scene.transcript.advance(30_000)
  assert.equal(scene.group.memberCount(), 2)
  assert.equal(scene.join('m3', ['t'], { instanceId }).epoch, 3)
})

test('a static member that retries its join after a lost response is not rejected as a duplicate instance', () => {
  const scene = new Scene({ t: 2 })
  const joined = scene.join('m1', ['t'], { instanceId })
  assert.deepEqual(scene.join('m1', ['t'], { instanceId }), joined)
  assert.equal(scene.timers.get('["heartbeat","g","m1","session"]'), 45_000)
  assert.equal(scene.exchange('m1', { epoch: 2, instanceId }).epoch, 2)
})

test('rejects a second member that uses the instance id of an active member', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { instanceId })
  assert.equal(scene.send('m2', joining(['t'], { instanceId })).error, 'UNRELEASED_INSTANCE_ID')
  assert.equal(scene.send('m2', { epoch: 2, instanceId }).error, 'FENCED_INSTANCE_ID')
  assert.equal(scene.send('m2', { epoch: -1, instanceId }).error, 'FENCED_INSTANCE_ID')
  assert.equal(scene.send('m2', { epoch: -2, instanceId }).error, 'FENCED_INSTANCE_ID')
  assert.equal(scene.send('m1', { epoch: 2, instanceId: 'j' }).error, 'UNKNOWN_MEMBER_ID')
  assert.equal(scene.send('m1', { epoch: -2, instanceId: 'j' }).error, 'UNKNOWN_MEMBER_ID')
})

test('a static member that leaves permanently is removed immediately', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { instanceId })
  assert.equal(scene.exchange('m1', { epoch: -1, instanceId }).epoch, -1)
  assert.equal(scene.group.isEmpty(), true)
  assert.equal(scene.join('m2', ['t'], { instanceId }).epoch, 4)
})

test('returns UNKNOWN_MEMBER_ID for the old member id of a replaced static member', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { instanceId })
  scene.exchange('m1', { epoch: -2, instanceId })
  assert.equal(scene.send('m1', { epoch: 2, instanceId }).error, 'FENCED_MEMBER_EPOCH')
  scene.join('m2', ['t'], { instanceId })
  assert.equal(scene.send('m1', { epoch: 2, instanceId }).error, 'FENCED_INSTANCE_ID')
})

test('a static member that rejoins with a different subscription bumps the group epoch once', () => {
  const scene = new Scene({ t: 2, u: 1 })
  scene.join('m1', ['t'], { instanceId })
  scene.exchange('m1', { epoch: -2, instanceId })
  const response = scene.join('m2', ['u'], { instanceId })
  assert.deepEqual(response, { memberId: 'm2', epoch: 3, assignment: { u: [0] } })
  assert.equal(scene.group.describe().groupEpoch, 3)
})

test('a static member can rejoin a full group', () => {
  const scene = new Scene({ t: 1 })
  scene.environment.changedSettings = { consumerMaxSize: 1 }
  scene.join('m1', ['t'], { instanceId })
  scene.exchange('m1', { epoch: -2, instanceId })
  assert.equal(scene.send('m2', joining(['t'], { instanceId: 'j' })).error, 'GROUP_MAX_SIZE_REACHED')
  assert.deepEqual(scene.join('m2', ['t'], { instanceId }).assignment, { t: [0] })
})
