import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type HeartbeatFields, joining, Scene } from '../testing/consumer-fixture.ts'
import { imageWith } from '../testing/transcript.ts'

test('the first member creates the group and receives all partitions in one heartbeat', () => {
  const scene = new Scene({ t: 3 })
  const records = scene.records(() => {
    assert.deepEqual(scene.join('m1', ['t']), { memberId: 'm1', epoch: 2, assignment: { t: [0, 1, 2] } })
  })
  assert.deepEqual(records, [
    'MemberMetadata m1: t',
    'Metadata: epoch 2',
    'TargetAssignmentMember m1: [t0 t1 t2]',
    'TargetAssignmentMetadata: epoch 2',
    'CurrentMemberAssignment m1: epoch 2, state 0, [t0 t1 t2], []',
    'firstSubscription',
  ])
  assert.deepEqual([...scene.timers], [['["heartbeat","g","m1","session"]', 45_000]])
  assert.equal(scene.group.state(), 'Stable')
})

test('a no-op heartbeat renews the session, writes no record and returns no assignment', () => {
  const scene = new Scene({ t: 3 })
  scene.join('m1', ['t'])
  scene.transcript.advance(30_000)
  const records = scene.records(() => {
    assert.deepEqual(scene.exchange('m1', { epoch: 2 }), { memberId: 'm1', epoch: 2, assignment: null })
  })
  assert.deepEqual(records, [])
  assert.deepEqual([...scene.timers.values()], [45_000])
})

test('the assignment is resent in response to a heartbeat that includes all fields', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  const full = { ...joining(['t']), epoch: 2, owned: { t: [0, 1] } }
  assert.deepEqual(scene.exchange('m1', full).assignment, { t: [0, 1] })
})

test('a joining member receives an empty assignment if no partitions are available', () => {
  const scene = new Scene()
  assert.deepEqual(scene.join('m1', ['nowhere']), { memberId: 'm1', epoch: 2, assignment: {} })
})

test('the coordinator generates the member id if a version 0 request has none', () => {
  const scene = new Scene({ t: 1 })
  const reply = scene.send('', joining(['t']), { apiVersion: 0 }).reply
  assert.equal(reply.memberId, '00000000-0000-4000-8000-000000000001')
})

test('shortens the heartbeat interval of a member that waits for other members to release partitions', () => {
  const scene = new Scene({ t: 2 })
  const intervalOf = (memberId: string, fields: HeartbeatFields) =>
    scene.send(memberId, fields).reply.heartbeatIntervalMs
  assert.equal(intervalOf('m1', joining(['t'])), 5000)
  assert.equal(intervalOf('m2', joining(['t'])), 500)
  assert.equal(intervalOf('m1', { epoch: 2 }), 5000)
  assert.equal(intervalOf('m2', { epoch: 3 }), 500)
  assert.equal(intervalOf('m1', { epoch: 2, owned: { t: [0] } }), 5000)
  assert.equal(intervalOf('m2', { epoch: 3 }), 5000)
})

test('a second member receives its partitions only after the first has revoked them', () => {
  const scene = new Scene({ t: 4 })
  scene.join('m1', ['t'])
  const records = scene.records(() => {
    assert.deepEqual(scene.join('m2', ['t']), { memberId: 'm2', epoch: 3, assignment: {} })
  })
  assert.deepEqual(records, [
    'MemberMetadata m2: t',
    'Metadata: epoch 3',
    'TargetAssignmentMember m1: [t0 t1]',
    'TargetAssignmentMember m2: [t2 t3]',
    'TargetAssignmentMetadata: epoch 3',
    'CurrentMemberAssignment m2: epoch 3, state 2, [], []',
  ])
  assert.deepEqual(scene.exchange('m2', { epoch: 3 }).assignment, null)
  // The member stays in its epoch while it revokes partitions, and must finish within its rebalance timeout.
  assert.deepEqual(scene.exchange('m1', { epoch: 2 }), { memberId: 'm1', epoch: 2, assignment: { t: [0, 1] } })
  assert.equal(scene.timers.get('["heartbeat","g","m1","rebalance"]'), 60_000)
  assert.equal(scene.group.state(), 'Reconciling')
  // A heartbeat that omits the owned partitions, or still reports all of them, does not complete the revocation.
  assert.equal(scene.exchange('m1', { epoch: 2 }).epoch, 2)
  assert.equal(scene.exchange('m1', { epoch: 2, owned: { t: [0, 1, 2, 3] } }).epoch, 2)
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: {} }).assignment, null)
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: { t: [0, 1] } }), {
    memberId: 'm1',
    epoch: 3,
    assignment: null,
  })
  assert.equal(scene.timers.has('["heartbeat","g","m1","rebalance"]'), false)
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: {} }).assignment, { t: [2, 3] })
  assert.equal(scene.group.state(), 'Stable')
})

test('assigns partitions to a new member incrementally, as each previous owner releases them', () => {
  const scene = new Scene({ t: 6 })
  scene.join('m1', ['t'])
  scene.join('m2', ['t'])
  scene.exchange('m1', { epoch: 2, owned: { t: [0, 1, 2] } })
  scene.exchange('m2', { epoch: 3, owned: {} })
  scene.join('m3', ['t'])
  scene.exchange('m1', { epoch: 3, owned: { t: [0, 1] } })
  assert.deepEqual(scene.exchange('m3', { epoch: 4, owned: {} }).assignment, { t: [2] })
  scene.exchange('m2', { epoch: 3, owned: { t: [3, 4] } })
  assert.deepEqual(scene.exchange('m3', { epoch: 4, owned: { t: [2] } }).assignment, { t: [2, 5] })
})

test('fences a member with an invalid epoch, but accepts the previous epoch in case a response was lost', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  assert.equal(scene.send('m1', { epoch: 3 }).error, 'FENCED_MEMBER_EPOCH')
  scene.setTopics({ t: 3 })
  assert.equal(scene.exchange('m1', { epoch: 2, owned: { t: [0, 1] } }).epoch, 3)
  // The response was lost: the member is still in epoch 2, regardless of the partitions that it reports.
  for (const owned of [{ t: [0, 1] }, null, {}]) {
    const { epoch, assignment } = scene.exchange('m1', { epoch: 2, owned })
    assert.deepEqual([epoch, assignment], [3, { t: [0, 1, 2] }])
  }
  scene.setTopics({ t: 4 })
  scene.exchange('m1', { epoch: 3, owned: { t: [0, 1, 2] } })
  assert.equal(scene.send('m1', { epoch: 2, owned: {} }).error, 'FENCED_MEMBER_EPOCH')
})

test('a fenced member rejoins with epoch 0 and the same id, and receives its assignment again', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  const records = scene.records(() => {
    assert.deepEqual(scene.join('m1', ['t']), { memberId: 'm1', epoch: 2, assignment: { t: [0, 1] } })
  })
  assert.deepEqual(records, [])
})

test('an unknown member receives UNKNOWN_MEMBER_ID', () => {
  const scene = new Scene({ t: 1 })
  assert.equal(scene.send('m1', { epoch: 2 }).error, 'GROUP_ID_NOT_FOUND')
  assert.equal(scene.send('m1', { epoch: -1 }).error, 'GROUP_ID_NOT_FOUND')
  scene.join('m1', ['t'])
  assert.equal(scene.send('m2', { epoch: 2 }).error, 'UNKNOWN_MEMBER_ID')
  assert.equal(scene.send('m2', { epoch: -1 }).error, 'UNKNOWN_MEMBER_ID')
})

test('rejects a new member once the group has reached its maximum size', () => {
  const scene = new Scene({ t: 1 })
  scene.environment.changedSettings = { consumerMaxSize: 1 }
  scene.join('m1', ['t'])
  assert.equal(scene.send('m2', joining(['t'])).error, 'GROUP_MAX_SIZE_REACHED')
  assert.equal(scene.exchange('m1', { epoch: 2 }).epoch, 2)
})

test('a leaving member releases its partitions and bumps the group epoch', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  scene.join('m2', ['t'])
  const records = scene.records(() => {
    const { memberId, memberEpoch, heartbeatIntervalMs, assignment } = scene.send('m1', { epoch: -1 }).reply
    assert.deepEqual([memberId, memberEpoch, heartbeatIntervalMs, assignment], ['m1', -1, 0, undefined])
  })
  assert.deepEqual(records, [
    'CurrentMemberAssignment m1 gone',
    'TargetAssignmentMember m1 gone',
    'MemberMetadata m1 gone',
    'Metadata: epoch 4',
  ])
  assert.deepEqual([...scene.timers.keys()], ['["heartbeat","g","m2","session"]'])
  assert.equal(scene.group.state(), 'Assigning')
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: {} }), {
    memberId: 'm2',
    epoch: 4,
    assignment: { t: [0, 1] },
  })
  scene.send('m2', { epoch: -1 })
  assert.equal(scene.group.state(), 'Empty')
})

test('a member that stops sending heartbeats is removed when its session expires', () => {
  const scene = new Scene({ t: 1 })
  scene.join('m1', ['t'])
  scene.transcript.advance(44_999)
  assert.equal(scene.group.memberCount(), 1)
  scene.transcript.advance(1)
  assert.equal(scene.group.memberCount(), 0)
  assert.equal(scene.send('m1', { epoch: 2 }).error, 'UNKNOWN_MEMBER_ID')
})

test('removes a member that does not revoke its partitions in time, even if it sends heartbeats', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'], { rebalanceTimeoutMs: 20_000 })
  scene.join('m2', ['t'])
  scene.exchange('m1', { epoch: 2, owned: { t: [0, 1] } })
  scene.transcript.advance(19_000)
  scene.exchange('m1', { epoch: 2, owned: { t: [0, 1] } })
  scene.transcript.advance(1_000)
  assert.equal(scene.send('m1', { epoch: 2 }).error, 'UNKNOWN_MEMBER_ID')
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: {} }).assignment, { t: [0, 1] })
})

test('the revocation timeout starts when the member is instructed to revoke partitions', () => {
  const scene = new Scene({ t: 4 })
  scene.join('m1', ['t'])
  scene.join('m2', ['t'])
  scene.transcript.holdCommits()
  const beat = (seconds: number) => {
    for (let passed = 0; passed < seconds; passed += 5) {
      for (const memberId of ['m1', 'm2']) scene.send(memberId, { epoch: memberId === 'm1' ? 2 : 3 })
      scene.transcript.advance(5000)
    }
  }
  beat(150)
  assert.equal(scene.group.memberCount(), 2)
  scene.transcript.releaseCommits()
  beat(65)
  assert.equal(scene.group.memberCount(), 1, 'The member was notified, and has not revoked the partitions')
})

test('a new coordinator restarts session and revocation timeouts', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  scene.join('m2', ['t'])
  scene.exchange('m1', { epoch: 2, owned: { t: [0, 1] } })
  scene.failOver()
  assert.deepEqual(
    new Map(scene.timers),
    new Map([
      ['["heartbeat","g","m1","session"]', 45_000],
      ['["heartbeat","g","m2","session"]', 45_000],
      ['["heartbeat","g","m1","rebalance"]', 60_000],
    ]),
  )
  scene.exchange('m1', { epoch: 2, owned: { t: [0] } })
  assert.deepEqual(scene.exchange('m2', { epoch: 3, owned: {} }).assignment, { t: [1] })
})

test('null and -1 in a heartbeat leave the subscription unchanged, and an empty topic list clears it', () => {
  const scene = new Scene({ t: 2, u: 1 })
  scene.join('m1', ['t', 'u'])
  assert.deepEqual(
    scene.records(() => scene.exchange('m1', { epoch: 2 })),
    [],
  )
  const response = scene.exchange('m1', { epoch: 2, subscribedTopicNames: [], owned: { t: [0, 1], u: [0] } })
  assert.deepEqual(response, { memberId: 'm1', epoch: 2, assignment: {} })
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: {} }), { memberId: 'm1', epoch: 3, assignment: null })
  assert.deepEqual([...scene.group.subscribedTopics()!], [])
})

test('reordered or duplicate topic names do not change the subscription', () => {
  const scene = new Scene({ t: 1, u: 1 })
  scene.join('m1', ['t', 'u'])
  assert.deepEqual(
    scene.records(() => scene.exchange('m1', { epoch: 2, subscribedTopicNames: ['u', 't', 'u'] })),
    [],
  )
})

test('a topic metadata change bumps the group epoch once, at the next heartbeat of any member', () => {
  const scene = new Scene({ t: 2, other: 1 })
  scene.join('m1', ['t', 'later'])
  assert.deepEqual(
    scene.records(() => scene.setTopics({ t: 2, other: 5 })),
    [],
  )
  assert.deepEqual(
    scene.records(() => scene.exchange('m1', { epoch: 2, owned: { t: [0, 1] } })),
    [],
  )
  scene.setTopics({ t: 3, later: 1 })
  assert.deepEqual(scene.exchange('m1', { epoch: 2, owned: { t: [0, 1] } }), {
    memberId: 'm1',
    epoch: 3,
    assignment: { t: [0, 1, 2], later: [0] },
  })
  assert.deepEqual(
    scene.records(() => scene.exchange('m1', { epoch: 3 })),
    [],
  )
  scene.setTopics({ t: 3 })
  const response = scene.exchange('m1', { epoch: 3, owned: { t: [0, 1, 2], later: [0] } })
  assert.deepEqual(response, { memberId: 'm1', epoch: 3, assignment: { t: [0, 1, 2] } })
  assert.equal(scene.exchange('m1', { epoch: 3, owned: { t: [0, 1, 2] } }).epoch, 4)
})

test('a new coordinator detects topic changes that happened before it loaded the group', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  scene.failOver()
  assert.deepEqual(
    scene.records(() => scene.exchange('m1', { epoch: 2 })),
    [],
  )
  scene.environment.currentImage = imageWith({ t: 3 }, 2)
  scene.failOver()
  assert.equal(scene.exchange('m1', { epoch: 2 }).epoch, 3)
})

test('the group is unchanged if appending the records of a heartbeat fails', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  scene.setTopics({ t: 3 })
  scene.transcript.rejectNext('NOT_ENOUGH_REPLICAS')
  assert.equal(scene.send('m1', { epoch: 2 }).error, 'NOT_ENOUGH_REPLICAS')
  assert.equal(scene.exchange('m1', { epoch: 2 }).epoch, 3)
})

test('a member that keeps sending heartbeats stays in the group, even if the resulting log appends fail', () => {
  const scene = new Scene({ t: 2 })
  scene.join('m1', ['t'])
  scene.setTopics({ t: 3 })
  for (let beats = 0; beats < 15; beats++) {
    scene.transcript.advance(4000)
    scene.transcript.rejectNext('MESSAGE_TOO_LARGE')
    assert.equal(scene.send('m1', { epoch: 2 }).error, 'MESSAGE_TOO_LARGE')
  }
  assert.equal(scene.group.memberCount(), 1)
  scene.transcript.advance(45_000)
  assert.equal(scene.present?.memberCount(), 0)
})

test('uses the assignor that most members request, or the first configured assignor on a tie', () => {
  const scene = new Scene({ t: 1, u: 1 })
  scene.join('m1', ['t', 'u'])
  assert.equal(scene.group.describe().assignorName, 'uniform')
  scene.join('m2', ['t', 'u'], { serverAssignor: 'range' })
  assert.equal(scene.group.describe().assignorName, 'range')
  const target = scene.group.describe().members.map((each) => each.targetAssignment.topicPartitions.length)
  assert.deepEqual(target, [2, 0])
  scene.join('m3', ['t', 'u'], { serverAssignor: 'uniform' })
  assert.equal(scene.group.describe().assignorName, 'uniform')
})

test('offset retention starts when the last member leaves, even after a failover', () => {
  const scene = new Scene({ t: 1 })
  scene.join('m1', ['t'])
  scene.transcript.advance(10_000)
  const fromMs = scene.transcript.nowMs
  scene.exchange('m1', { epoch: -1 })
  scene.transcript.advance(10_000)
  assert.deepEqual(scene.group.offsetAging(), { fromMs })
  scene.failOver()
  assert.deepEqual(scene.group.offsetAging(), { fromMs })
})
