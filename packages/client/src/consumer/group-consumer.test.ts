import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END, nextFixture, partitionsOf, take } from '../testing/group-fixture.ts'
import { encodeAssignment } from './group/consumer-protocol.ts'

test('classic: a member joins, becomes group leader, resumes from the committed offset, and leaves', async () => {
  const fixture = await classicFixture()
  fixture.committed.set(1, 4)
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  assert.deepEqual(fixture.happened(), ['join new with ', 'join m with ', 'sync 1', 'assigned 0,1,2'])
  const records = consumer.records()
  const seen: string[] = []
  for (let count = 0; count < 14; count++) seen.push(await take(fixture, records))
  assert.deepEqual(seen.sort(), [
    '0:0',
    '0:1',
    '0:2',
    '0:3',
    '0:4',
    '0:5',
    '1:4',
    '1:5',
    '2:0',
    '2:1',
    '2:2',
    '2:3',
    '2:4',
    '2:5',
  ])
  const waiting = records.next().then(({ done }) => assert.ok(done))
  await settled(fixture.time, consumer.leave(), 1000)
  await waiting
  assert.deepEqual(fixture.happened(), ['commit 0@6 1@6 2@6 as 1', 'revoked 0,1,2', 'leave m'])
  await fixture.client[Symbol.asyncDispose]()
  await fixture.time.run(60_000)
  assert.equal(fixture.time.pendingTimers, 0)
})

test('classic, eager: a member finishes processing and commits before rejoining', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ assignors: ['range'], autoCommit: { everyMs: 1e6 } })
  fixture.happened()
  const records = consumer.records()
  assert.equal(await take(fixture, records), '0:0')
  fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await fixture.time.run(10_000)
  assert.deepEqual(fixture.happened(), ['commit 0@0 1@0 2@0 as 1'], 'the application is still processing a record')
  assert.ok(fixture.broker.count(Heartbeat) >= 4, 'heartbeats continue during the wait')
  const next = take(fixture, records)
  await fixture.time.run(1000)
  const [commit, revoked, ...rest] = fixture.happened()
  assert.equal(commit, 'commit 0@1 as 1')
  assert.equal(revoked, 'revoked 0,1,2')
  assert.deepEqual(rest, ['join m with 0,1,2', 'sync 1', 'assigned 0,1,2'])
  assert.equal(await next, '0:1', 'no record is duplicated or skipped')
  await settled(fixture.time, consumer.leave(), 1000)
})

test('classic, cooperative: a member commits and revokes only the removed partitions, and then rejoins', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  fixture.happened()
  fixture.script.assigned = partitionsOf(0, 1)
  fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await fixture.time.run(4000)
  assert.deepEqual(fixture.happened(), [
    'join m with 0,1,2',
    'sync 1',
    'commit 2@0 as 2',
    'revoked 2',
    'join m with 0,1',
    'sync 1',
  ])
  const seen = []
  const records = consumer.records()
  for (let count = 0; count < 12; count++) seen.push(await take(fixture, records))
  assert.ok(seen.every((text) => !text.startsWith('2:')))
  await settled(fixture.time, consumer.leave(), 1000)
})

test('classic: a removed member loses its partitions without a commit, and rejoins with a new id', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  fixture.happened()
  fixture.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await fixture.time.run(5000)
  assert.deepEqual(fixture.happened(), ['lost 0,1,2', 'join new with ', 'join m with ', 'sync 1', 'assigned 0,1,2'])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('classic: the consumer rediscovers a moved coordinator, and fails with a descriptive error if its instance id is fenced', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join()
  const found = fixture.broker.count(FindCoordinator)
  fixture.script.heartbeat = 'NOT_COORDINATOR'
  await fixture.time.run(4000)
  assert.ok(fixture.broker.count(FindCoordinator) > found)
  fixture.script.heartbeat = 'NONE'
  await fixture.time.run(4000)
  assert.ok(!fixture.happened().includes('lost 0,1,2'))
  fixture.script.heartbeat = 'FENCED_INSTANCE_ID'
  await fixture.time.run(10_000)
  await assert.rejects(
    consumer.records().next(),
    /Cannot send a heartbeat to group "g": another member has taken over.*FENCED_INSTANCE_ID/,
  )
})

test('consumer protocol: a member revokes partitions and acknowledges the assignment before reading new partitions', async () => {
  const fixture = await nextFixture()
  fixture.script.assigned = partitionsOf(0, 1)
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  assert.deepEqual(fixture.happened(), ['beat 0 with [] full', 'assigned 0,1', 'beat 1 with [0,1]'])
  const records = consumer.records()
  assert.equal(await take(fixture, records), '0:0')
  fixture.assignedOnce([1], 1)
  const beats = fixture.broker.count(ConsumerGroupHeartbeat)
  await fixture.time.run(10_000)
  assert.deepEqual(
    fixture.happened(),
    ['commit 0@0 as 1'],
    'the assignment is not acknowledged while the application is processing a record',
  )
  assert.ok(fixture.broker.count(ConsumerGroupHeartbeat) >= beats + 9)
  assert.equal(await take(fixture, records), '1:0')
  assert.deepEqual(fixture.happened(), ['commit 0@1 as 1', 'revoked 0', 'beat 1 with [1]'])
  fixture.assignedOnce([1, 2], 2)
  await fixture.time.run(2000)
  assert.deepEqual(fixture.happened().sort(), ['assigned 2', 'beat 2 with [1,2]'])
  await settled(fixture.time, consumer.leave(), 1000)
  assert.deepEqual(fixture.happened().at(-1), 'beat -1')
})

test('consumer protocol: a fenced member loses its partitions and rejoins from epoch 0', async () => {
  const fixture = await nextFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  fixture.happened()
  fixture.script.next = () => {
    fixture.script.next = () => ({})
    return { errorCode: errorCode('FENCED_MEMBER_EPOCH'), memberEpoch: -1 }
  }
  await fixture.time.run(3000)
  const events = fixture.happened()
  assert.deepEqual(events.slice(0, 2), ['lost 0,1,2', 'beat 0 with [] full'])
  assert.ok(events.includes('assigned 0,1,2'))
  await settled(fixture.time, consumer.leave(), 1000)
})

test('consumer protocol: sends a full heartbeat after a lost connection', async () => {
  const fixture = await nextFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  fixture.happened()
  fixture.script.next = () => {
    fixture.script.next = () => ({})
    fixture.broker.hangUp()
    return {}
  }
  await fixture.time.run(3000)
  assert.deepEqual(fixture.happened(), ['beat 1 with [0,1,2] full'])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('consumer protocol: an instance id that is already in use fails with an actionable error', async () => {
  const fixture = await nextFixture()
  fixture.script.next = () => ({ errorCode: errorCode('UNRELEASED_INSTANCE_ID') })
  const consumer = await fixture.join({ groupInstanceId: 'i' })
  await fixture.time.run(10_000)
  await assert.rejects(consumer.records().next(), /live member holds this group.instance.id.*UNRELEASED_INSTANCE_ID/)
})

test('a commit waits for a rebalance to end, and is rejected if the member was removed', async () => {
  const fixture = await nextFixture()
  const consumer = await fixture.join({ autoCommit: false })
  const offsets = [{ topic: 't', partition: 0, offset: 3 }]
  fixture.happened()
  const errors: ErrorName[] = ['STALE_MEMBER_EPOCH', 'COORDINATOR_LOAD_IN_PROGRESS', 'REBALANCE_IN_PROGRESS', 'NONE']
  fixture.script.commit = () => errors.shift()!
  await settled(fixture.time, consumer.commit(offsets), 5000)
  assert.equal(errors.length, 0)
  await assert.rejects(consumer.commit([{ topic: 't', partition: 0, offset: -1 }]), RangeError)
  fixture.script.commit = () => 'UNKNOWN_MEMBER_ID'
  const rejected = assert.rejects(consumer.commit(offsets), /member was removed from the group.*UNKNOWN_MEMBER_ID/)
  await fixture.time.run(1000)
  await rejected
  await settled(fixture.time, consumer.leave(), 1000)
  assert.ok(
    !fixture.happened().some((event) => event.includes('@6')),
    'nothing is committed without an explicit commit',
  )
})

test("delays revocation while a commit is retried, so that the commit cannot overwrite the next owner's offsets", async () => {
  const fixture = await nextFixture()
  fixture.script.assigned = partitionsOf(0, 1)
  const consumer = await fixture.join({ autoCommit: false })
  fixture.happened()
  fixture.script.commit = () => 'COORDINATOR_LOAD_IN_PROGRESS'
  const committing = consumer.commit([{ topic: 't', partition: 0, offset: 3 }])
  fixture.assignedOnce([1], 1)
  await fixture.time.run(5000)
  assert.ok(!fixture.happened().some((event) => event.startsWith('revoked') || event === 'beat 1 with [1]'))
  fixture.script.commit = () => 'NONE'
  await settled(fixture.time, committing, 5000)
  await fixture.time.run(2000)
  const events = fixture.happened()
  assert.ok(events.indexOf('revoked 0') > events.indexOf('commit 0@3 as 1'), `${events}`)
  assert.ok(events.includes('beat 1 with [1]'))
  await settled(fixture.time, consumer.leave(), 1000)
})

test('delays revocation while a manual commit is queued behind an auto-commit', async () => {
  const fixture = await nextFixture()
  fixture.script.assigned = partitionsOf(0, 1)
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  const responses: ErrorName[] = ['COORDINATOR_LOAD_IN_PROGRESS', 'NONE']
  fixture.script.commit = () => responses.shift() ?? 'COORDINATOR_LOAD_IN_PROGRESS'
  fixture.assignedOnce([1], 1)
  while (responses.length === 2) await fixture.time.run(10)
  const committing = consumer.commit([{ topic: 't', partition: 0, offset: 3 }])
  await fixture.time.run(5000)
  assert.ok(!fixture.happened().some((event) => event.startsWith('revoked') || event === 'beat 1 with [1]'))
  fixture.script.commit = () => 'NONE'
  await settled(fixture.time, committing, 5000)
  await fixture.time.run(2000)
  const events = fixture.happened()
  assert.ok(events.indexOf('revoked 0') > events.indexOf('commit 0@3 as 1'), `${events}`)
  await settled(fixture.time, consumer.leave(), 1000)
})

test('a commit for lost partitions is not retried, even if they are reassigned to the member', async () => {
  const fixture = await nextFixture()
  const consumer = await fixture.join({ autoCommit: false })
  fixture.script.commit = () => 'COORDINATOR_LOAD_IN_PROGRESS'
  const rejected = assert.rejects(
    consumer.commit([{ topic: 't', partition: 0, offset: 3 }]),
    /member was removed from the group/,
  )
  fixture.script.next = () => {
    fixture.script.next = () => ({})
    return { errorCode: errorCode('FENCED_MEMBER_EPOCH'), memberEpoch: -1 }
  }
  await fixture.time.run(1500)
  fixture.script.commit = () => 'NONE'
  await fixture.time.run(10_000)
  await rejected
  assert.ok(fixture.happened().filter((event) => event.startsWith('assigned')).length >= 2)
  assert.equal(fixture.committed.get(0), undefined)
  await settled(fixture.time, consumer.leave(), 1000)
})

test('a member rejoins if an offset commit reveals that its group was deleted during a network partition', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 500 } })
  fixture.script.commit = () => 'GROUP_ID_NOT_FOUND'
  const records = consumer.records()
  for (let count = 0; count < END; count++) await take(fixture, records)
  fixture.happened()
  fixture.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await fixture.time.run(5000)
  fixture.script.commit = () => 'NONE'
  assert.deepEqual(fixture.happened().slice(-3), ['join new with ', 'join m with ', 'sync 1'])
  assert.match(await take(fixture, records), /^\d:\d$/)
  assert.equal(fixture.happened()[0], 'assigned 0,1,2', 'the callback follows the record of the lost partition')
  await settled(fixture.time, consumer.leave(), 1000)
})

test('exceeding the processing timeout makes the member leave the group and reports an error', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ processingTimeoutMs: 8000 })
  const records = consumer.records()
  await take(fixture, records)
  await fixture.time.run(5000)
  assert.ok(!fixture.happened().includes('leave m'))
  await fixture.time.run(5000)
  assert.ok(fixture.happened().includes('leave m'))
  await assert.rejects(async () => {
    for (;;) await records.next()
  }, /the application did not poll for records within 8000 ms.*processingTimeoutMs/)
})

test('a loop that exits gets its last record again when it resumes', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join()
  const first = consumer.records()
  const seen = [await take(fixture, first), await take(fixture, first)]
  await first.return()
  const second = consumer.records()
  for (let count = 0; count < 5; count++) seen.push(await take(fixture, second))
  assert.deepEqual(seen, ['0:0', '0:1', '0:1', '0:2', '0:3', '0:4', '0:5'])
  await settled(fixture.time, consumer.leave(), 1000)
})

test('leaving the group times out if the coordinator is unresponsive', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join()
  fixture.broker.on(OffsetCommit, () => null)
  fixture.broker.on(LeaveGroup, () => null)
  await settled(fixture.time, consumer.leave(), 15_000)
})

test('a partition that is lost during onAssigned is not consumed', async () => {
  const fixture = await classicFixture()
  const prepared = deferred<void>()
  let calls = 0
  const consumer = await fixture.join({ onAssigned: async () => await (calls++ === 0 ? prepared.promise : undefined) })
  fixture.script.assigned = partitionsOf(1)
  fixture.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await fixture.time.run(5000)
  prepared.resolve()
  await fixture.time.run(5000)
  assert.deepEqual(
    consumer.assignment.map(({ partition, offset }) => [partition, offset]),
    [[1, 0]],
  )
  const records = consumer.records()
  for (let count = 0; count < END; count++) assert.match(await take(fixture, records), /^1:/)
  await settled(fixture.time, consumer.leave(), 1000)
})

test('aborting a pending read does not make the consumer leave the group', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join()
  const timeout = new AbortController()
  const first = consumer.records({ signal: timeout.signal })
  for (let count = 0; count < END; count++) await take(fixture, first)
  const rejected = assert.rejects(first.next(), /no longer/)
  await fixture.time.run(1000)
  timeout.abort(new Error('no longer'))
  await rejected
  await fixture.time.run(10_000)
  assert.ok(!fixture.happened().includes('leave m'))
  await settled(fixture.time, consumer.leave(), 1000)
})

test('aborting records() stops before the next record, and the next read returns the remaining records', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join()
  const timeout = new AbortController()
  const first = consumer.records({ signal: timeout.signal })
  assert.equal(await take(fixture, first), '0:0')
  timeout.abort(new Error('enough'))
  await assert.rejects(first.next(), /enough/)
  assert.equal(await take(fixture, consumer.records()), '0:1')
  await settled(fixture.time, consumer.leave(), 1000)
})

test('classic: a member can leave the group on a broker that supports only an old LeaveGroup version', async () => {
  const fixture = await classicFixture()
  const left: string[] = []
  const farewell = ({ memberId }: { memberId: string }) => {
    left.push(memberId)
    return { errorCode: 0 }
  }
  fixture.broker.on(LeaveGroup, farewell, [0, 2])
  fixture.broker.hangUp()
  const consumer = await fixture.join()
  await settled(fixture.time, consumer.leave(), 1000)
  assert.deepEqual(left, ['m'])
})

for (const sessionTimeoutMs of [6_000, 45_000]) {
  test(`classic: a member replaces a dead connection within its session timeout of ${sessionTimeoutMs} ms`, async () => {
    const fixture = await classicFixture()
    const consumer = await fixture.join({ sessionTimeoutMs })
    const heartbeatMs: number[] = []
    let lost = 0
    fixture.broker.on(Heartbeat, () => {
      // Data sent on a dead connection is dropped without an error.
      if (heartbeatMs.length === 2 && lost++ === 0) return null
      heartbeatMs.push(fixture.time.monotonicMs())
      return { errorCode: 0 }
    })
    await fixture.time.run(3 * sessionTimeoutMs)
    assert.equal(lost > 0, true)
    const silences = heartbeatMs.slice(1).map((atMs, index) => atMs - heartbeatMs[index]!)
    assert.ok(Math.max(...silences) < sessionTimeoutMs, `no heartbeat for ${Math.max(...silences)} ms`)
    await settled(fixture.time, consumer.leave(), 1000)
  })
}

test('classic: a member whose connection dies during SyncGroup retries on a new connection', async () => {
  const fixture = await classicFixture()
  let requestCount = 0
  fixture.broker.on(SyncGroup, () => {
    return ++requestCount === 1 ? null : { errorCode: 0, assignment: encodeAssignment(partitionsOf(0, 1, 2)) }
  })
  const consumer = await fixture.join()
  await fixture.time.run(45_000)
  assert.ok(fixture.happened().includes('assigned 0,1,2'))
  await settled(fixture.time, consumer.leave(), 1000)
})
