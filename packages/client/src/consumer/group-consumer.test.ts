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
  const it = await classicFixture()
  it.committed.set(1, 4)
  const consumer = await it.join({ autoCommit: { everyMs: 1e6 } })
  assert.deepEqual(it.happened(), ['join new with ', 'join m with ', 'sync 1', 'assigned 0,1,2'])
  const records = consumer.records()
  const seen: string[] = []
  for (let count = 0; count < 14; count++) seen.push(await take(it, records))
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
  await settled(it.time, consumer.leave(), 1000)
  await waiting
  assert.deepEqual(it.happened(), ['commit 0@6 1@6 2@6 as 1', 'revoked 0,1,2', 'leave m'])
  await it.client[Symbol.asyncDispose]()
  await it.time.run(60_000)
  assert.equal(it.time.pendingTimers, 0)
})

test('classic, eager: a member finishes processing and commits before rejoining', async () => {
  const it = await classicFixture()
  const consumer = await it.join({ assignors: ['range'], autoCommit: { everyMs: 1e6 } })
  it.happened()
  const records = consumer.records()
  assert.equal(await take(it, records), '0:0')
  it.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await it.time.run(10_000)
  assert.deepEqual(it.happened(), [], 'the application is still processing a record')
  assert.ok(it.broker.count(Heartbeat) >= 4, 'heartbeats continue during the wait')
  const next = take(it, records)
  await it.time.run(1000)
  const [commit, revoked, ...rest] = it.happened()
  assert.equal(commit, 'commit 0@1 1@0 2@0 as 1')
  assert.equal(revoked, 'revoked 0,1,2')
  assert.deepEqual(rest, ['join m with 0,1,2', 'sync 1', 'assigned 0,1,2'])
  assert.equal(await next, '0:1', 'no record is duplicated or skipped')
  await settled(it.time, consumer.leave(), 1000)
})

test('classic, cooperative: a member commits and revokes only the removed partitions, and then rejoins', async () => {
  const it = await classicFixture()
  const consumer = await it.join({ autoCommit: { everyMs: 1e6 } })
  it.happened()
  it.script.assigned = partitionsOf(0, 1)
  it.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await it.time.run(4000)
  assert.deepEqual(it.happened(), [
    'join m with 0,1,2',
    'sync 1',
    'commit 2@0 as 2',
    'revoked 2',
    'join m with 0,1',
    'sync 1',
  ])
  const seen = []
  const records = consumer.records()
  for (let count = 0; count < 12; count++) seen.push(await take(it, records))
  assert.ok(seen.every((text) => !text.startsWith('2:')))
  await settled(it.time, consumer.leave(), 1000)
})

test('classic: a removed member loses its partitions without a commit, and rejoins with a new id', async () => {
  const it = await classicFixture()
  const consumer = await it.join({ autoCommit: { everyMs: 1e6 } })
  it.happened()
  it.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await it.time.run(5000)
  assert.deepEqual(it.happened(), ['lost 0,1,2', 'join new with ', 'join m with ', 'sync 1', 'assigned 0,1,2'])
  await settled(it.time, consumer.leave(), 1000)
})

test('classic: the consumer rediscovers a moved coordinator, and fails with a descriptive error if its instance id is fenced', async () => {
  const it = await classicFixture()
  const consumer = await it.join()
  const found = it.broker.count(FindCoordinator)
  it.script.heartbeat = 'NOT_COORDINATOR'
  await it.time.run(4000)
  assert.ok(it.broker.count(FindCoordinator) > found)
  it.script.heartbeat = 'NONE'
  await it.time.run(4000)
  assert.ok(!it.happened().includes('lost 0,1,2'))
  it.script.heartbeat = 'FENCED_INSTANCE_ID'
  await it.time.run(10_000)
  await assert.rejects(
    consumer.records().next(),
    /Cannot send a heartbeat to group "g": another member has taken over.*FENCED_INSTANCE_ID/,
  )
})

test('consumer protocol: a member revokes partitions and acknowledges the assignment before reading new partitions', async () => {
  const it = await nextFixture()
  it.script.assigned = partitionsOf(0, 1)
  const consumer = await it.join({ autoCommit: { everyMs: 1e6 } })
  assert.deepEqual(it.happened(), ['beat 0 with [] full', 'assigned 0,1', 'beat 1 with [0,1]'])
  const records = consumer.records()
  assert.equal(await take(it, records), '0:0')
  it.assignedOnce([1], 1)
  const beats = it.broker.count(ConsumerGroupHeartbeat)
  await it.time.run(10_000)
  assert.deepEqual(it.happened(), [], 'the assignment is not acknowledged while the application is processing a record')
  assert.ok(it.broker.count(ConsumerGroupHeartbeat) >= beats + 9)
  assert.equal(await take(it, records), '1:0')
  assert.deepEqual(it.happened(), ['commit 0@1 as 1', 'revoked 0', 'beat 1 with [1]'])
  it.assignedOnce([1, 2], 2)
  await it.time.run(2000)
  assert.deepEqual(it.happened().sort(), ['assigned 2', 'beat 2 with [1,2]'])
  await settled(it.time, consumer.leave(), 1000)
  assert.deepEqual(it.happened().at(-1), 'beat -1')
})

test('consumer protocol: a fenced member loses its partitions and rejoins from epoch 0', async () => {
  const it = await nextFixture()
  const consumer = await it.join({ autoCommit: { everyMs: 1e6 } })
  it.happened()
  it.script.next = () => {
    it.script.next = () => ({})
    return { errorCode: errorCode('FENCED_MEMBER_EPOCH'), memberEpoch: -1 }
  }
  await it.time.run(3000)
  const events = it.happened()
  assert.deepEqual(events.slice(0, 2), ['lost 0,1,2', 'beat 0 with [] full'])
  assert.ok(events.includes('assigned 0,1,2'))
  await settled(it.time, consumer.leave(), 1000)
})

test('consumer protocol: sends a full heartbeat after a lost connection', async () => {
  const it = await nextFixture()
  const consumer = await it.join({ autoCommit: { everyMs: 1e6 } })
  it.happened()
  it.script.next = () => {
    it.script.next = () => ({})
    it.broker.hangUp()
    return {}
  }
  await it.time.run(3000)
  assert.deepEqual(it.happened(), ['beat 1 with [0,1,2] full'])
  await settled(it.time, consumer.leave(), 1000)
})

test('consumer protocol: an instance id that is already in use fails with an actionable error', async () => {
  const it = await nextFixture()
  it.script.next = () => ({ errorCode: errorCode('UNRELEASED_INSTANCE_ID') })
  const consumer = await it.join({ groupInstanceId: 'i' })
  await it.time.run(10_000)
  await assert.rejects(consumer.records().next(), /live member holds this group.instance.id.*UNRELEASED_INSTANCE_ID/)
})

test('a commit waits for a rebalance to end, and is rejected if the member was removed', async () => {
  const it = await nextFixture()
  const consumer = await it.join({ autoCommit: false })
  const offsets = [{ topic: 't', partition: 0, offset: 3 }]
  it.happened()
  const errors: ErrorName[] = ['STALE_MEMBER_EPOCH', 'COORDINATOR_LOAD_IN_PROGRESS', 'REBALANCE_IN_PROGRESS', 'NONE']
  it.script.commit = () => errors.shift()!
  await settled(it.time, consumer.commit(offsets), 5000)
  assert.equal(errors.length, 0)
  await assert.rejects(consumer.commit([{ topic: 't', partition: 0, offset: -1 }]), RangeError)
  it.script.commit = () => 'UNKNOWN_MEMBER_ID'
  const rejected = assert.rejects(consumer.commit(offsets), /member was removed from the group.*UNKNOWN_MEMBER_ID/)
  await it.time.run(1000)
  await rejected
  await settled(it.time, consumer.leave(), 1000)
  assert.ok(!it.happened().some((event) => event.includes('@6')), 'nothing is committed without an explicit commit')
})

test("delays revocation while a commit is retried, so that the commit cannot overwrite the next owner's offsets", async () => {
  const it = await nextFixture()
  it.script.assigned = partitionsOf(0, 1)
  const consumer = await it.join({ autoCommit: false })
  it.happened()
  it.script.commit = () => 'COORDINATOR_LOAD_IN_PROGRESS'
  const committing = consumer.commit([{ topic: 't', partition: 0, offset: 3 }])
  it.assignedOnce([1], 1)
  await it.time.run(5000)
  assert.ok(!it.happened().some((event) => event.startsWith('revoked') || event === 'beat 1 with [1]'))
  it.script.commit = () => 'NONE'
  await settled(it.time, committing, 5000)
  await it.time.run(2000)
  const events = it.happened()
  assert.ok(events.indexOf('revoked 0') > events.indexOf('commit 0@3 as 1'), `${events}`)
  assert.ok(events.includes('beat 1 with [1]'))
  await settled(it.time, consumer.leave(), 1000)
})

test('delays revocation while a manual commit is queued behind an auto-commit', async () => {
  const it = await nextFixture()
  it.script.assigned = partitionsOf(0, 1)
  const consumer = await it.join({ autoCommit: { everyMs: 1e6 } })
  const responses: ErrorName[] = ['COORDINATOR_LOAD_IN_PROGRESS', 'NONE']
  it.script.commit = () => responses.shift() ?? 'COORDINATOR_LOAD_IN_PROGRESS'
  it.assignedOnce([1], 1)
  while (responses.length === 2) await it.time.run(10)
  const committing = consumer.commit([{ topic: 't', partition: 0, offset: 3 }])
  await it.time.run(5000)
  assert.ok(!it.happened().some((event) => event.startsWith('revoked') || event === 'beat 1 with [1]'))
  it.script.commit = () => 'NONE'
  await settled(it.time, committing, 5000)
  await it.time.run(2000)
  const events = it.happened()
  assert.ok(events.indexOf('revoked 0') > events.indexOf('commit 0@3 as 1'), `${events}`)
  await settled(it.time, consumer.leave(), 1000)
})

test('a commit for lost partitions is not retried, even if they are reassigned to the member', async () => {
  const it = await nextFixture()
  const consumer = await it.join({ autoCommit: false })
  it.script.commit = () => 'COORDINATOR_LOAD_IN_PROGRESS'
  const rejected = assert.rejects(
    consumer.commit([{ topic: 't', partition: 0, offset: 3 }]),
    /member was removed from the group/,
  )
  it.script.next = () => {
    it.script.next = () => ({})
    return { errorCode: errorCode('FENCED_MEMBER_EPOCH'), memberEpoch: -1 }
  }
  await it.time.run(1500)
  it.script.commit = () => 'NONE'
  await it.time.run(10_000)
  await rejected
  assert.ok(it.happened().filter((event) => event.startsWith('assigned')).length >= 2)
  assert.equal(it.committed.get(0), undefined)
  await settled(it.time, consumer.leave(), 1000)
})

test('a member rejoins if an offset commit reveals that its group was deleted during a network partition', async () => {
  const it = await classicFixture()
  const consumer = await it.join({ autoCommit: { everyMs: 500 } })
  it.script.commit = () => 'GROUP_ID_NOT_FOUND'
  const records = consumer.records()
  for (let count = 0; count < END; count++) await take(it, records)
  it.happened()
  it.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await it.time.run(5000)
  it.script.commit = () => 'NONE'
  assert.deepEqual(it.happened().slice(-4), ['join new with ', 'join m with ', 'sync 1', 'assigned 0,1,2'])
  assert.match(await take(it, records), /^\d:\d$/)
  await settled(it.time, consumer.leave(), 1000)
})

test('exceeding the processing timeout makes the member leave the group and reports an error', async () => {
  const it = await classicFixture()
  const consumer = await it.join({ processingTimeoutMs: 8000 })
  const records = consumer.records()
  await take(it, records)
  await it.time.run(5000)
  assert.ok(!it.happened().includes('leave m'))
  await it.time.run(5000)
  assert.ok(it.happened().includes('leave m'))
  await assert.rejects(async () => {
    for (;;) await records.next()
  }, /the application did not poll for records within 8000 ms.*processingTimeoutMs/)
})

test('a reader that stops mid-batch skips no records when it resumes', async () => {
  const it = await classicFixture()
  it.script.assigned = partitionsOf(0)
  const consumer = await it.join()
  const first = consumer.records()
  const seen = [await take(it, first), await take(it, first)]
  await first.return()
  const second = consumer.records()
  for (let count = 0; count < 4; count++) seen.push(await take(it, second))
  assert.deepEqual(seen, ['0:0', '0:1', '0:2', '0:3', '0:4', '0:5'])
  await settled(it.time, consumer.leave(), 1000)
})

test('leaving the group times out if the coordinator is unresponsive', async () => {
  const it = await classicFixture()
  const consumer = await it.join()
  it.broker.on(OffsetCommit, () => null)
  it.broker.on(LeaveGroup, () => null)
  await settled(it.time, consumer.leave(), 15_000)
})

test('a partition that is lost during onAssigned is not consumed', async () => {
  const it = await classicFixture()
  const prepared = deferred<void>()
  let calls = 0
  const consumer = await it.join({ onAssigned: async () => await (calls++ === 0 ? prepared.promise : undefined) })
  it.script.assigned = partitionsOf(1)
  it.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await it.time.run(5000)
  prepared.resolve()
  await it.time.run(5000)
  assert.deepEqual(
    consumer.assignment.map(({ partition, offset }) => [partition, offset]),
    [[1, 0]],
  )
  const records = consumer.records()
  for (let count = 0; count < END; count++) assert.match(await take(it, records), /^1:/)
  await settled(it.time, consumer.leave(), 1000)
})

test('aborting a pending read does not make the consumer leave the group', async () => {
  const it = await classicFixture()
  it.script.assigned = partitionsOf(0)
  const consumer = await it.join()
  const first = consumer.records()
  for (let count = 0; count < END; count++) await take(it, first)
  const timeout = new AbortController()
  await first.return()
  const rejected = assert.rejects(consumer.records({ signal: timeout.signal }).next(), /no longer/)
  await it.time.run(1000)
  timeout.abort(new Error('no longer'))
  await rejected
  await it.time.run(10_000)
  assert.ok(!it.happened().includes('leave m'))
  await settled(it.time, consumer.leave(), 1000)
})

test('aborting records() stops before the next record, and the next read returns the remaining records', async () => {
  const it = await classicFixture()
  it.script.assigned = partitionsOf(0)
  const consumer = await it.join()
  const timeout = new AbortController()
  const first = consumer.records({ signal: timeout.signal })
  assert.equal(await take(it, first), '0:0')
  timeout.abort(new Error('enough'))
  await assert.rejects(first.next(), /enough/)
  assert.equal(await take(it, consumer.records()), '0:1')
  await settled(it.time, consumer.leave(), 1000)
})

test('classic: a member can leave the group on a broker that supports only an old LeaveGroup version', async () => {
  const it = await classicFixture()
  const left: string[] = []
  const farewell = ({ memberId }: { memberId: string }) => {
    left.push(memberId)
    return { errorCode: 0 }
  }
  it.broker.on(LeaveGroup, farewell, [0, 2])
  it.broker.hangUp()
  const consumer = await it.join()
  await settled(it.time, consumer.leave(), 1000)
  assert.deepEqual(left, ['m'])
})

for (const sessionTimeoutMs of [6_000, 45_000]) {
  test(`classic: a member replaces a dead connection within its session timeout of ${sessionTimeoutMs} ms`, async () => {
    const it = await classicFixture()
    const consumer = await it.join({ sessionTimeoutMs })
    const heartbeatMs: number[] = []
    let lost = 0
    it.broker.on(Heartbeat, () => {
      // Data sent on a dead connection is dropped without an error.
      if (heartbeatMs.length === 2 && lost++ === 0) return null
      heartbeatMs.push(it.time.monotonicMs())
      return { errorCode: 0 }
    })
    await it.time.run(3 * sessionTimeoutMs)
    assert.equal(lost > 0, true)
    const silences = heartbeatMs.slice(1).map((atMs, index) => atMs - heartbeatMs[index]!)
    assert.ok(Math.max(...silences) < sessionTimeoutMs, `no heartbeat for ${Math.max(...silences)} ms`)
    await settled(it.time, consumer.leave(), 1000)
  })
}

test('classic: a member whose connection dies during SyncGroup retries on a new connection', async () => {
  const it = await classicFixture()
  let requestCount = 0
  it.broker.on(SyncGroup, () => {
    return ++requestCount === 1 ? null : { errorCode: 0, assignment: encodeAssignment(partitionsOf(0, 1, 2)) }
  })
  const consumer = await it.join()
  await it.time.run(45_000)
  assert.ok(it.happened().includes('assigned 0,1,2'))
  await settled(it.time, consumer.leave(), 1000)
})
