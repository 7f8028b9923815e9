import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConsumerProtocolAssignment, encodeVersioned, errorName } from '@ottla/protocol'
import { type GroupRecord, groupRecord } from '../group-records.ts'
import { joining } from '../testing/consumer-fixture.ts'
import { Classic } from '../testing/migration-fixture.ts'

/** The names of the protocols that a member supports, according to the log. */
function namesOf({ type, value }: GroupRecord): string[] {
  if (type !== 'consumerGroupMemberMetadata') return []
  return value?.classicMemberMetadata?.supportedProtocols.map(({ name }) => name) ?? []
}

/** A stable classic group with one member, which owns all partitions of `t`. */
function classicScene(partitions = 2, more: { instanceId?: string } = {}): { scene: Classic; memberId: string } {
  const scene = new Classic({ t: partitions })
  const ticket = scene.join11('', ['t'], { apiVersion: 3, ...more })
  scene.transcript.advance(3000)
  const { memberId } = ticket.reply
  const all = Array.from({ length: partitions }, (_, at) => at)
  const assignment = encodeVersioned(ConsumerProtocolAssignment, 1, {
    assignedPartitions: [{ topic: 't', partitions: all }],
  })
  assert.equal(errorName(scene.sync14(memberId, 1, [{ memberId, assignment }]).reply.errorCode), 'NONE')
  return { scene, memberId }
}

test('a consumer protocol member that joins a classic group upgrades it, and receives its share of partitions', () => {
  const { scene, memberId: c } = classicScene()
  const response = scene.join('n', ['t'])
  assert.deepEqual(response, { memberId: 'n', epoch: 2, assignment: {} })
  assert.equal(scene.group.memberCount(), 2)
  assert.equal(scene.heartbeat12(c, 1), 'REBALANCE_IN_PROGRESS')
  // The member retains one partition in its current epoch, and revokes the other by rejoining.
  const join = scene.join11(c, ['t'], { owned: { t: [0, 1] } }).reply
  assert.deepEqual(
    [errorName(join.errorCode), join.generationId, join.protocolName, join.leader],
    ['NONE', 1, 'range', ''],
  )
  assert.deepEqual(scene.assigned(c, 1), { t: [0] })
  assert.equal(scene.heartbeat12(c, 1), 'REBALANCE_IN_PROGRESS')
  assert.equal(scene.join11(c, ['t'], { owned: { t: [0] } }).reply.generationId, 2)
  assert.deepEqual(scene.assigned(c, 2), { t: [0] })
  assert.equal(scene.heartbeat12(c, 2), 'NONE')
  assert.deepEqual(scene.exchange('n', { epoch: 2, owned: {} }).assignment, { t: [1] })
  assert.deepEqual(
    scene.group.describe().members.map(({ memberType }) => memberType),
    [0, 1],
  )
  assert.equal(scene.group.describe().groupState, 'Stable')
})

test('a static member that rejoins with the consumer protocol during a classic rebalance upgrades the group', () => {
  const { scene } = classicScene(2, { instanceId: 'i' })
  const waiting = scene.join11('', ['t'], { apiVersion: 3 })
  assert.deepEqual(scene.join('n', ['t'], { instanceId: 'i' }), { memberId: 'n', epoch: 2, assignment: { t: [0] } })
  const { memberId: c, errorCode } = waiting.reply
  assert.equal(errorName(errorCode), 'REBALANCE_IN_PROGRESS')
  assert.equal(scene.join11(c, ['t']).reply.generationId, 2)
  assert.deepEqual(scene.assigned(c, 2), { t: [1] })
})

/**
 * Sets up two members with a cooperative assignor. Member `c` owns all partitions of `t`, and has just rejoined because
 * `d` joined.
 */
function sharing() {
  const { scene, memberId: c } = classicScene(6)
  const second = scene.join11('', ['t'], { apiVersion: 3 })
  assert.equal(scene.join11(c, ['t'], { owned: { t: [0, 1, 2, 3, 4, 5] } }).reply.generationId, 2)
  return { scene, c, d: second.reply.memberId }
}

/** Asserts that a consumer protocol member receives two partitions once member `c` reports that it has revoked them. */
function takesTwoFrom(scene: Classic, c: string): void {
  assert.deepEqual(scene.join('n', ['t']), { memberId: 'n', epoch: 3, assignment: {} })
  assert.equal(scene.heartbeat12(c, 2), 'REBALANCE_IN_PROGRESS')
  assert.equal(scene.join11(c, ['t'], { owned: { t: [0, 1, 2, 3, 4, 5] } }).reply.generationId, 2)
  const owned = scene.assigned(c, 2)
  assert.equal(owned['t']!.length, 2)
  assert.equal(scene.exchange('n', { epoch: 3, owned: {} }).assignment, null)
  assert.equal(scene.join11(c, ['t'], { owned }).reply.generationId, 3)
  assert.equal(scene.exchange('n', { epoch: 3, owned: {} }).assignment?.['t']?.length, 2)
}

test('during a group upgrade, a member keeps its partitions if it may not have received its new assignment yet', () => {
  const { scene, c } = sharing()
  const assignedPartitions = [{ topic: 't', partitions: [0, 1, 2] }]
  const assignment = encodeVersioned(ConsumerProtocolAssignment, 1, { assignedPartitions })
  assert.equal(errorName(scene.sync14(c, 2, [{ memberId: c, assignment }]).reply.errorCode), 'NONE')
  takesTwoFrom(scene, c)
})

test('a member keeps its partitions if the group is upgraded after consecutive rebalances in which it received no assignment', () => {
  const { scene, c, d } = sharing()
  scene.join11(d, ['t', 'u'])
  assert.equal(scene.classic.state(), 'PreparingRebalance')
  takesTwoFrom(scene, c)
})

test('a group upgrade assigns partitions that the classic group leader did not know about', () => {
  const { scene } = classicScene(2, { instanceId: 'i' })
  scene.setTopics({ t: 3 })
  assert.deepEqual(scene.join('n', ['t'], { instanceId: 'i' }).assignment, { t: [0, 1, 2] })
})

test('a converted group is restored unchanged from the log after a failover', () => {
  const { scene } = classicScene()
  scene.join('n', ['t'])
  const before = scene.group.describe()
  scene.failOver()
  assert.deepEqual(scene.group.describe(), before)
  assert.deepEqual([...scene.timers.values()].sort(), [20_000, 45_000])
})

test('a classic group is not upgraded if migration is disabled or the group cannot be converted', () => {
  const { scene } = classicScene()
  for (const policy of ['disabled', 'downgrade'] as const) {
    scene.environment.changedSettings = { consumerMigrationPolicy: policy }
    assert.equal(scene.send('n', joining(['t'])).error, 'GROUP_ID_NOT_FOUND')
  }
  scene.environment.changedSettings = { consumerMaxSize: 0 }
  assert.equal(scene.send('n', joining(['t'])).error, 'GROUP_ID_NOT_FOUND')
  scene.environment.changedSettings = {}
  assert.equal(scene.send('n', { epoch: 1 }).error, 'GROUP_ID_NOT_FOUND')
  assert.equal(scene.send('n', joining([], { subscribedTopicRegex: '[' })).error, 'INVALID_REGULAR_EXPRESSION')
  assert.equal(scene.classic.state(), 'Stable')
})

test('classic members cannot join a consumer group if migration is disabled', () => {
  const { scene, memberId } = classicScene()
  scene.join('n', ['t'])
  scene.environment.changedSettings = { consumerMigrationPolicy: 'disabled' }
  for (const joining of ['', memberId]) {
    assert.equal(errorName(scene.join11(joining, ['t']).reply.errorCode), 'INCONSISTENT_GROUP_PROTOCOL')
  }
})

test('a classic group is unchanged if appending the records of its upgrade fails', () => {
  const { scene, memberId } = classicScene()
  scene.transcript.rejectNext('NOT_ENOUGH_REPLICAS')
  assert.equal(scene.send('n', joining(['t'])).error, 'NOT_ENOUGH_REPLICAS')
  assert.equal(scene.heartbeat12(memberId, 1), 'NONE')
  assert.equal(scene.join('n', ['t']).epoch, 2)
})

test('members with a pending classic request are instructed to rejoin when the group is upgraded', () => {
  const { scene, memberId } = classicScene()
  const waiting = scene.join11('', ['t'], { apiVersion: 3 })
  assert.equal(waiting.isCompleted, false)
  scene.join('n', ['t'])
  assert.equal(errorName(waiting.reply.errorCode), 'REBALANCE_IN_PROGRESS')
  assert.equal(scene.heartbeat12(memberId, 1), 'REBALANCE_IN_PROGRESS')
})

test('when the last consumer protocol member leaves, the group is downgraded and rebalances', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  scene.join11(c, ['t'], { owned: { t: [0] } })
  assert.equal(scene.exchange('n', { epoch: -1 }).epoch, -1)
  assert.equal(scene.classic.generation, 2)
  scene.transcript.advance(0)
  assert.equal(scene.classic.state(), 'PreparingRebalance')
  assert.equal(scene.heartbeat12(c, 2), 'REBALANCE_IN_PROGRESS')
  const join = scene.join11(c, ['t'], { owned: { t: [0] } }).reply
  assert.deepEqual([join.generationId, join.leader], [3, c])
})

test('downgrades the group when its last consumer protocol member times out, if the migration policy allows it', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  scene.join11(c, ['t'], { owned: { t: [0] } })
  scene.assigned(c, 2)
  scene.environment.changedSettings = { consumerMigrationPolicy: 'upgrade' }
  for (let beat = 0; beat < 3; beat++) {
    scene.transcript.advance(15_000)
    if (beat < 2) scene.heartbeat12(c, 2)
  }
  assert.equal(scene.group.memberCount(), 1)
  const other = classicScene()
  other.scene.join('n', ['t'])
  other.scene.join11(other.memberId, ['t'], { owned: { t: [0] } })
  other.scene.assigned(other.memberId, 2)
  for (let beat = 0; beat < 3; beat++) {
    other.scene.transcript.advance(15_000)
    if (beat < 2) other.scene.heartbeat12(other.memberId, 2)
  }
  assert.equal(other.scene.classic.memberCount(), 1)
})

test('a failover restarts the rebalance of a downgraded group whose members have not rejoined yet', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  scene.join11(c, ['t'], { owned: { t: [0] } })
  scene.exchange('n', { epoch: -1 })
  scene.failOver()
  assert.equal(scene.heartbeat12(c, 2), 'REBALANCE_IN_PROGRESS')
  scene.failOver()
  assert.equal(scene.heartbeat12(c, 2), 'REBALANCE_IN_PROGRESS')
  const join = scene.join11(c, ['t'], { owned: { t: [0] } }).reply
  assert.deepEqual([join.generationId, join.leader], [3, c])
  scene.sync14(c, 3, [{ memberId: c, assignment: Buffer.alloc(0) }])
  scene.failOver()
  assert.equal(scene.heartbeat12(c, 3), 'NONE')
})

test('a downgraded group rebalances after a failover, even if a static member rejoined before the rebalance started', () => {
  const { scene } = classicScene(2, { instanceId: 'i' })
  scene.join('n', ['t'])
  scene.exchange('n', { epoch: -1 })
  assert.equal(scene.join11('', ['t'], { instanceId: 'i' }).reply.generationId, 3)
  scene.failOver()
  assert.equal(scene.classic.state(), 'PreparingRebalance')
})

test('a downgraded group that is upgraded again before its rebalance starts stays a consumer group', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  scene.join11(c, ['t'], { owned: { t: [0] } })
  scene.exchange('n', { epoch: -1 })
  scene.join('m', ['t'])
  assert.deepEqual([...scene.timers.values()].sort(), [20_000, 45_000], 'only the session timers are running')
  scene.transcript.advance(30_000)
  assert.equal(scene.group.memberCount(), 1, 'only the member whose session expired was removed')
})

test('a duplicate protocol in a JoinGroup request does not prevent a downgrade', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  scene.join11(c, ['t'], { owned: { t: [0] }, protocols: ['range', 'range'] })
  const written = scene.transcript.records().findLast(({ type }) => type === 'consumerGroupMemberMetadata')
  assert.deepEqual(namesOf(written!), ['range'])
  scene.exchange('n', { epoch: -1 })
  assert.equal(scene.classic.memberCount(), 1)
})

test('a protocol that is listed twice in a member’s log record is counted once', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  const member = scene.transcript.records().findLast((record) => namesOf(record).length > 0)!
  assert.ok(member.type === 'consumerGroupMemberMetadata')
  const { sessionTimeoutMs, supportedProtocols } = member.value!.classicMemberMetadata!
  const classicMemberMetadata = { sessionTimeoutMs, supportedProtocols: [...supportedProtocols, ...supportedProtocols] }
  scene.transcript.append(groupRecord(member.type, member.key, { ...member.value!, classicMemberMetadata }))
  scene.exchange('n', { epoch: -1 })
  assert.equal(scene.classic.generation, 2)
  assert.equal(scene.heartbeat12(c, 2), 'NONE')
})

test('classic members that do not join or sync in time are removed', () => {
  const { scene, memberId: c } = classicScene()
  scene.environment.changedSettings = { consumerSessionTimeoutMs: 600_000 }
  scene.join('n', ['t'])
  for (let beat = 0; beat < 3; beat++) {
    assert.equal(scene.heartbeat12(c, 1), 'REBALANCE_IN_PROGRESS')
    scene.transcript.advance(10_000)
  }
  assert.equal(scene.heartbeat12(c, 1), 'UNKNOWN_MEMBER_ID')
  const joined = scene.join11('d', ['t']).reply
  const generation = joined.generationId!
  assert.equal(errorName(joined.errorCode), 'NONE')
  for (let beat = 0; beat < 3; beat++) {
    scene.transcript.advance(10_000)
    if (beat < 2) scene.heartbeat12('d', generation)
  }
  assert.equal(scene.heartbeat12('d', generation), 'UNKNOWN_MEMBER_ID')
})

test('rejects classic protocol requests that are inconsistent with the member’s state', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  assert.equal(scene.heartbeat12('n', 2), 'UNKNOWN_MEMBER_ID')
  assert.equal(scene.heartbeat12('x', 2), 'UNKNOWN_MEMBER_ID')
  assert.equal(scene.heartbeat12(c, 7), 'ILLEGAL_GENERATION')
  assert.equal(errorName(scene.sync14(c, 7).reply.errorCode), 'ILLEGAL_GENERATION')
  assert.equal(errorName(scene.sync14(c, 1).reply.errorCode), 'REBALANCE_IN_PROGRESS')
  assert.equal(errorName(scene.sync14('n', 2).reply.errorCode), 'UNKNOWN_MEMBER_ID')
  assert.equal(
    errorName(scene.join11('', ['t'], { protocols: ['other'] }).reply.errorCode),
    'INCONSISTENT_GROUP_PROTOCOL',
  )
  const required = scene.join11('', ['t']).reply
  assert.equal(errorName(required.errorCode), 'MEMBER_ID_REQUIRED')
  assert.equal(errorName(scene.join11(required.memberId, ['t']).reply.errorCode), 'NONE')
  assert.deepEqual(scene.leave13([required.memberId, required.memberId, 'x']), [
    'NONE',
    'UNKNOWN_MEMBER_ID',
    'UNKNOWN_MEMBER_ID',
  ])
})

test('a joining member’s protocols are checked only against the current classic members', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'])
  const join = (protocols: string[]) => errorName(scene.join11('', ['t'], { apiVersion: 3, protocols }).reply.errorCode)
  assert.equal(join(['range', 'sticky']), 'NONE')
  assert.equal(join(['sticky']), 'INCONSISTENT_GROUP_PROTOCOL')
  scene.leave13([c])
  assert.equal(join(['sticky']), 'NONE')
  assert.equal(join(['range']), 'INCONSISTENT_GROUP_PROTOCOL')
  scene.failOver()
  assert.equal(join(['range', 'sticky']), 'NONE')
  assert.equal(join([]), 'INCONSISTENT_GROUP_PROTOCOL')
})

test('rejects a JoinGroup with a malformed subscription once the member has a member id', () => {
  const { scene } = classicScene()
  scene.join('n', ['t'])
  const metadata = Buffer.from('x')
  const required = scene.join11('', ['t'], { metadata }).reply
  assert.equal(errorName(required.errorCode), 'MEMBER_ID_REQUIRED')
  const rejected = scene.join11(required.memberId, ['t'], { metadata }).reply
  assert.equal(errorName(rejected.errorCode), 'INCONSISTENT_GROUP_PROTOCOL')
})

test('LeaveGroup also removes consumer protocol members, by member id or instance id', () => {
  const scene = new Classic({ t: 2 })
  scene.join('n', ['t'])
  scene.join('s', ['t'], { instanceId: 'i' })
  assert.deepEqual(scene.leave13([{ memberId: 'n', groupInstanceId: 'i' }]), ['FENCED_INSTANCE_ID'])
  assert.deepEqual(scene.leave13(['n', { memberId: '', groupInstanceId: 'i' }]), ['NONE', 'NONE'])
  assert.equal(scene.group.describe().groupState, 'Empty')
})

test('a static member that rejoins with the classic protocol replaces its old member id, and the group is downgraded', () => {
  const { scene, memberId: c } = classicScene()
  scene.join('n', ['t'], { instanceId: 'i' })
  const joined = scene.join11('', ['t'], { instanceId: 'i' }).reply
  assert.equal(errorName(joined.errorCode), 'NONE')
  scene.transcript.advance(0)
  scene.transcript.advance(0)
  assert.equal(scene.classic.memberCount(), 2)
  assert.equal(scene.heartbeat12(c, scene.classic.generation), 'REBALANCE_IN_PROGRESS')
})

test('a static member can rejoin a full group with the classic protocol', () => {
  const { scene } = classicScene()
  scene.join('n', ['t'], { instanceId: 'i' })
  scene.environment.changedSettings = { consumerMaxSize: 2 }
  assert.equal(errorName(scene.join11('', ['t'], { instanceId: 'j' }).reply.errorCode), 'GROUP_MAX_SIZE_REACHED')
  assert.equal(errorName(scene.join11('', ['t'], { instanceId: 'i' }).reply.errorCode), 'NONE')
})

test('a classic member is instructed to rejoin once the previous owners have released its target partitions', () => {
  const { scene, memberId: c } = classicScene(4)
  scene.join('n', ['t'])
  scene.join11(c, ['t'], { owned: { t: [0, 1] } })
  scene.assigned(c, 2)
  assert.deepEqual(scene.exchange('n', { epoch: 2, owned: {} }).assignment, { t: [2, 3] })
  assert.equal(scene.join11('', ['t'], { apiVersion: 3 }).reply.generationId, 3)
  const d = scene.group.describe().members.at(-1)!.memberId
  assert.deepEqual(scene.assigned(d, 3), {})
  assert.equal(scene.heartbeat12(d, 3), 'NONE')
  assert.deepEqual(scene.exchange('n', { epoch: 2, owned: { t: [2, 3] } }).assignment, { t: [2] })
  assert.equal(scene.heartbeat12(d, 3), 'NONE')
  assert.equal(scene.exchange('n', { epoch: 2, owned: { t: [2] } }).epoch, 3)
  assert.equal(scene.heartbeat12(d, 3), 'REBALANCE_IN_PROGRESS')
  assert.equal(scene.join11(d, ['t']).reply.generationId, 3)
  assert.deepEqual(scene.assigned(d, 3), { t: [3] })
  assert.equal(scene.heartbeat12(d, 3), 'NONE')
})
