import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConsumerProtocolAssignment, ConsumerProtocolSubscription, encodeVersioned } from '@ottla/protocol'
import { ClassicFixture, type JoinParts, syncRequest } from './testing/classic-fixture.ts'
import { joining, Scene } from './testing/consumer-fixture.ts'
import { takeEvents } from './testing/event-lines.ts'
import { GroupMachineFixture } from './testing/group-machine-fixture.ts'
import { joining as joiningStreams, StreamsScene } from './testing/streams-fixture.ts'
import { imageWith, testCaller } from './testing/transcript.ts'

const subscription = (...topics: string[]) => encodeVersioned(ConsumerProtocolSubscription, 0, { topics })

/** A stable classic group in which `a`, the leader, holds t:0, and `b` holds t:1. */
function classic(more: JoinParts = {}) {
  const fixture = new ClassicFixture()
  fixture.environment.currentImage = imageWith({ t: 2, u: 1 })
  const parts = (clientId: string) => ({ clientId, metadata: subscription('t') })
  const ids = [fixture.enter(parts('a')), fixture.enter({ ...parts('b'), ...more })].map(({ memberId }) => memberId)
  fixture.advance(6_000)
  const assignments = ids.map((memberId, partition) => {
    const assignedPartitions = [{ topic: 't', partitions: [partition] }]
    return { memberId, assignment: encodeVersioned(ConsumerProtocolAssignment, 0, { assignedPartitions }) }
  })
  const request = { ...syncRequest({ memberId: ids[0]!, generation: 1 }), assignments }
  fixture.transcript.submit((machine, ticket, nowMs) => machine.sync({ request, caller: testCaller(), ticket }, nowMs))
  const events = () => takeEvents(fixture.transcript)
  assert.deepEqual(events(), ['member-joined a 60000ms', 'member-joined b 60000ms'])
  const wait = (seconds: number, alive: readonly string[]): void => {
    for (let i = 0; i < seconds; i++) {
      for (const memberId of alive) fixture.heartbeat(memberId, fixture.group.generation)
      fixture.advance(1_000)
    }
  }
  const rejoin = (other: JoinParts = {}) => fixture.join({ ...parts('a'), memberId: ids[0]!, ...other })
  return { fixture, a: ids[0]!, b: ids[1]!, events, wait, rejoin, parts }
}

type Classic = ReturnType<typeof classic>

const grow = ({ fixture }: Classic): void => {
  fixture.environment.currentImage = imageWith({ t: 3, u: 1 }, 2)
}

const CLASSIC: [cause: string, act: (group: Classic) => unknown, events: string[]][] = [
  ['heartbeats', ({ wait, a, b }) => wait(30, [a, b]), []],
  ['a silent member', ({ wait, a }) => wait(11, [a]), ['session-expired b 10000ms t:1']],
  ['a missing SyncGroup', ({ wait, a, b }) => wait(61, [a, b]), ['sync-timed-out b 60000ms t:1']],
  [
    'a member that does not rejoin',
    ({ wait, rejoin, b }) => [rejoin(), wait(61, [b])],
    ['member-rejoined a 60000ms', 'rebalance-timed-out b 60000ms t:1'],
  ],
  [
    'a rejoin, but not those that it causes',
    ({ rejoin, b }) => [rejoin(), rejoin({ memberId: b, clientId: 'b' })],
    ['member-rejoined a 60000ms'],
  ],
  [
    'another subscription',
    ({ rejoin }) => rejoin({ metadata: subscription('t', 'u') }),
    ['subscription-changed a 60000ms u'],
  ],
  ['a larger topic', (group) => [grow(group), group.rejoin()], ['topics-changed t']],
  [
    'a deleted topic',
    ({ fixture, rejoin }) => [Object.assign(fixture.environment, { currentImage: imageWith({}) }), rejoin()],
    ['topics-changed'],
  ],
  [
    'a larger topic after a failover',
    (group) => [group.fixture.failOver(), grow(group), group.rejoin()],
    ['topics-changed t'],
  ],
  ['a rejoin after a failover', ({ fixture, rejoin }) => [fixture.failOver(), rejoin()], ['member-rejoined a 60000ms']],
  ['a removal by another client', ({ fixture, b }) => fixture.leave({ memberId: b }), ['member-removed b client t:1']],
]

for (const [cause, act, expected] of CLASSIC) {
  test(`a classic group reports ${cause} as ${expected.join(', ') || 'nothing'}`, () => {
    const group = classic()
    act(group)
    assert.deepEqual(group.events(), expected)
  })
}

test('a classic member leaves by its own id, and is removed by its instance id', () => {
  for (const byInstance of [false, true]) {
    const { fixture, events, b } = classic({ instanceId: 'pod' })
    const members = [{ memberId: byInstance ? '' : b, groupInstanceId: 'pod', reason: 'tired' }]
    const call = { request: { groupId: 'g', memberId: '', members }, caller: testCaller({ clientId: 'b' }) }
    fixture.transcript.submit((machine, ticket, nowMs) => machine.leave({ ...call, ticket }, nowMs))
    assert.deepEqual(events(), [byInstance ? 'member-removed b b t:1 tired' : 'member-left b t:1 tired'])
  }
})

test('a static member is described with its current client, also after a failover', () => {
  const { fixture, events, parts } = classic({ instanceId: 'pod' })
  fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  for (const clientId of ['rejected', 'c']) fixture.join({ ...parts(clientId), instanceId: 'pod' })
  assert.deepEqual(events(), ['member-replaced c b pod 60000ms'])
  fixture.failOver()
  assert.deepEqual(
    fixture.group.describe().members?.map(({ clientId }) => clientId),
    ['a', 'c'],
  )
})

test('each rebalance of a consumer group reports its cause, and its reconciliation nothing', () => {
  const scene = new Scene({ t: 1, u: 1 })
  const send = (id: string, fields: Parameters<Scene['send']>[1]) => {
    epoch = scene.send(id, fields, { clientId: id }).reply.memberEpoch
    return takeEvents(scene.transcript)
  }
  let epoch = 0
  assert.deepEqual(send('a', joining(['t'])), ['member-joined a 60000ms'])
  assert.deepEqual(send('a', { epoch, owned: { t: [0] } }), [])
  assert.deepEqual(send('a', joining(['t'])), [])
  assert.deepEqual(send('a', joining(['t'], { reason: 'blocked' })), ['member-rejoined a blocked'])
  assert.deepEqual(send('a', { epoch, subscribedTopicNames: ['t', 'u'] }), ['subscription-changed a u'])
  assert.deepEqual(send('a', { epoch, serverAssignor: 'range' }), ['member-rejoined a'])
  for (const [topics, name] of [
    [{ t: 2, u: 1 }, 't'],
    [{ t: 2, u: 2 }, 'u'],
  ] as const) {
    scene.setTopics(topics)
    assert.deepEqual(send('a', { epoch }), [`topics-changed ${name}`])
  }
  assert.deepEqual(send('a', { epoch: -1, reason: 'done' }), ['member-left a t:0 t:1 u:0 u:1 done'])
  const pod = { instanceId: 'pod' }
  assert.deepEqual(
    [...send('b', joining(['t'], pod)), ...send('b', { epoch: -2, ...pod }), ...send('c', joining(['t'], pod))],
    ['member-joined b 60000ms', 'member-left b t:0 t:1', 'member-replaced c b pod 60000ms'],
  )
  scene.transcript.advance(45_000)
  assert.deepEqual(takeEvents(scene.transcript), ['session-expired c 45000ms t:0 t:1'])
})

test('a consumer that does not revoke in time is reported with the partitions that it kept', () => {
  const scene = new Scene({ t: 2 })
  const { epoch } = scene.join('a', ['t'], { rebalanceTimeoutMs: 5_000 })
  scene.join('b', ['t'])
  scene.exchange('a', { epoch, owned: { t: [0, 1] } })
  takeEvents(scene.transcript)
  scene.transcript.advance(5_000)
  assert.deepEqual(takeEvents(scene.transcript), ['rebalance-timed-out client 5000ms t:0 t:1'])
})

test('a topic that begins to match a pattern is the cause of a rebalance', () => {
  const scene = new Scene({ t1: 1 })
  const { epoch } = scene.join('a', [], { subscribedTopicRegex: 't.*' })
  scene.transcript.finishWork()
  assert.deepEqual(takeEvents(scene.transcript), ['member-joined client 60000ms'])
  scene.setTopics({ t1: 1, t2: 1 })
  scene.transcript.advance(11_000)
  scene.exchange('a', { epoch })
  scene.transcript.finishWork()
  assert.deepEqual(takeEvents(scene.transcript), ['topics-changed t2'])
})

test('each rebalance of a streams group reports its cause', () => {
  const scene = new StreamsScene({ in: 1, hop: 1, log: 1 }, { initialRebalanceDelayMs: 0 })
  let epoch = 0
  const send = (id: string, fields: Parameters<StreamsScene['send']>[1]) => {
    epoch = scene.send(id, fields, { clientId: id }).reply.reply.memberEpoch
    return takeEvents(scene.transcript)
  }
  const pod = { instanceId: 'pod' }
  assert.deepEqual(send('a', joiningStreams(pod)), ['member-joined a 60000ms'])
  assert.deepEqual(send('a', { epoch }), [])
  assert.deepEqual(send('a', { epoch: -2, ...pod }), ['member-left a in:0'])
  assert.deepEqual(send('b', joiningStreams(pod)), ['member-replaced b a pod 60000ms'])
  assert.deepEqual(send('b', { epoch, processId: 'other' }), ['member-rejoined b'])
  scene.setTopics({ in: 2, hop: 2, log: 2 })
  assert.deepEqual(send('b', { epoch }), ['topics-changed hop in log'])
  scene.transcript.advance(45_000)
  assert.deepEqual(takeEvents(scene.transcript), ['session-expired b 45000ms in:0 in:1'])
})

test('a consumer without a subscription causes an event only if it moves back', () => {
  const fixture = new GroupMachineFixture()
  for (const [offset, connectionId] of [
    [5, 1],
    [6, 1],
    [6, 1],
    [9, 2],
    [3, 2],
  ] as const)
    fixture.commit({ offset, connectionId })
  fixture.commit({ offset: 1, connectionId: 2, metadata: 'x'.repeat(5_000) })
  assert.deepEqual(takeEvents(fixture.transcript), ['offsets-reset client t:0=9>3'])
})

test('in a group that has had members, a tool is reported whichever way it moves, also after a failover', () => {
  const fixture = new GroupMachineFixture()
  const consume = (offset: number): void => {
    const generation = fixture.consumerHeartbeat().reply.memberEpoch
    for (const own of [offset + 1, offset]) fixture.commit({ memberId: 'member', generation, offset: own })
    fixture.consumerHeartbeat({ memberEpoch: -1 })
    assert.deepEqual(
      takeEvents(fixture.transcript).map((line) => line.split(' ')[0]),
      ['member-joined', 'member-left'],
    )
  }
  const reset = (offset: number, more = {}): string[] => {
    fixture.transcript.advance(1)
    fixture.commit({ offset, ...more })
    return takeEvents(fixture.transcript)
  }
  consume(10)
  fixture.restart()
  assert.deepEqual([reset(20), reset(21), reset(5, { partition: 1 })], [['offsets-reset client t:0=10>20'], [], []])
  assert.deepEqual(reset(30, { connectionId: 2 }), ['offsets-reset client t:0=21>30'])
  consume(40)
  assert.deepEqual(reset(50, { connectionId: 2 }), ['offsets-reset client t:0=40>50'])
  assert.deepEqual(
    [reset(50, { connectionId: 3 }), reset(7, { connectionId: 4, partition: 2 })],
    [[], ['offsets-reset client t:2=>7']],
  )
})

test('a deletion reports only the offsets that existed', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ partition: 1 })
  fixture.commit({ partition: 2 })
  fixture.deleteOffsets([0])
  assert.deepEqual(takeEvents(fixture.transcript), [])
  fixture.deleteOffsets([0, 1])
  assert.deepEqual(takeEvents(fixture.transcript), ['offsets-deleted t:1'])
})

test('expired offsets are reported with their group', () => {
  const fixture = new GroupMachineFixture()
  fixture.commit({ group: 'old', partition: 1 })
  fixture.transcript.advance(600_000)
  fixture.commit({ group: 'young' })
  fixture.transcript.advance(604_800_000 - 1)
  assert.deepEqual(
    fixture.transcript.events.map(({ name }) => name),
    ['old'],
  )
  assert.deepEqual(takeEvents(fixture.transcript), ['offsets-expired 604800000ms t:1=5>'])
})
