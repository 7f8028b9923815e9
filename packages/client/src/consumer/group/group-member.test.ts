import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { errorCode } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { classicFixture, END, nextFixture, partitionsOf } from '../../testing/group-fixture.ts'
import { JOIN_QUIET_MS } from './predecessor.ts'

test('the rebalance timeout is the processing timeout, but gives a classic member two heartbeats within its session', async () => {
  for (const [fixture, options, expected] of [
    [nextFixture, { processingTimeoutMs: 1_000 }, 1_000],
    [classicFixture, { processingTimeoutMs: 1_000, heartbeatIntervalMs: 2_000 }, 4_000],
    [classicFixture, { processingTimeoutMs: 1_000, heartbeatIntervalMs: 4_000, sessionTimeoutMs: 6_000 }, 6_000],
    [classicFixture, { processingTimeoutMs: 90_000 }, 90_000],
    [classicFixture, { rebalanceTimeoutMs: 500 }, 500],
  ] as const) {
    const { broker, join } = await fixture()
    await join(options)
    const { value } = broker.requests.find(
      ({ name }) => name === JoinGroup.name || name === ConsumerGroupHeartbeat.name,
    )!
    assert.equal((value as { rebalanceTimeoutMs: number }).rebalanceTimeoutMs, expected)
  }
})

test('a slow join is reported for a new member, but not in a later rebalance', async (t) => {
  for (const [isNew, warningCount] of [
    [true, 1],
    [false, 0],
  ] as const) {
    const { time, broker, client, script, join } = await classicFixture()
    const warn = t.mock.method(client.events, 'warn', () => {})
    if (!isNew) await join()
    broker.on(JoinGroup, () => null)
    script.heartbeat = 'REBALANCE_IN_PROGRESS'
    if (isNew) void join().catch(() => {})
    await time.run(2 * JOIN_QUIET_MS)
    assert.equal(warn.mock.callCount(), warningCount)
  }
})

for (const [between, count, outcome] of [
  [[0], 2 * END, 'forgets its progress in a lost partition that it gets back at once'],
  [[1], 2 * END, 'forgets its progress in a lost partition that another member had in between'],
] as const) {
  test(`a member ${outcome}`, async () => {
    const { time, script, join } = await classicFixture()
    script.assigned = partitionsOf(0)
    const consumer = await join({ onLost: undefined as never, autoCommit: { everyMs: 600_000 } })
    let handled = 0
    void consumer.forEach(({ partition }) => void (partition === 0 && handled++))
    await time.run(100)
    time.stall(60_000)
    for (const [heartbeat, assigned] of [
      ['UNKNOWN_MEMBER_ID', between],
      ['REBALANCE_IN_PROGRESS', [0, 1]],
    ] as const) {
      Object.assign(script, { heartbeat, assigned: partitionsOf(...assigned) })
      await time.run(10_000)
    }
    assert.equal(handled, count)
  })
}

test('a classic member whose coordinator has moved looks it up, and keeps its generation', async () => {
  const { time, broker, script, join, happened } = await classicFixture()
  const consumer = await join({ autoCommit: false })
  happened()
  script.heartbeat = 'NOT_COORDINATOR'
  broker.on(FindCoordinator, () => {
    script.heartbeat = 'NONE'
    return { coordinators: [{ key: 'g', nodeId: 1, host: 'broker', port: 9092, errorCode: 0 }] }
  })
  await time.run(60_000)
  assert.deepEqual([happened(), consumer.isAssignmentCurrent], [[], true])
})

test('a late response to a heartbeat does not renew the session of a member that the group has removed', async () => {
  const { time, broker, script, join } = await classicFixture()
  const consumer = await join({ autoCommit: false, heartbeatIntervalMs: 1_000 })
  const [joined, beaten] = [deferred<void>(), deferred<void>()]
  const removed = { errorCode: errorCode('UNKNOWN_MEMBER_ID'), protocolName: '', leader: '', memberId: '', members: [] }
  broker.on(JoinGroup, () => joined.promise.then(() => removed))
  script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await time.run(2_000)
  broker.on(Heartbeat, async ({ memberId }) => {
    await beaten.promise
    return { errorCode: errorCode(memberId === '' ? 'UNKNOWN_MEMBER_ID' : 'REBALANCE_IN_PROGRESS') }
  })
  await time.run(2_000)
  const states = [consumer.isAssignmentCurrent]
  for (const response of [joined, beaten]) {
    response.resolve()
    await time.settle()
    states.push(consumer.isAssignmentCurrent)
  }
  assert.deepEqual(states, [true, false, false])
})

for (const [why, options, stallMs] of [
  ['the application commits its offsets itself', { onLost: undefined as never, autoCommit: false }, 60_000],
  ['onLost may have discarded the results', {}, 60_000],
  ['it was removed before its session had run out', { onLost: undefined as never }, 0],
] as const) {
  test(`a member that gets a lost partition back redelivers its uncommitted records if ${why}`, async () => {
    const { time, script, join } = await classicFixture()
    script.assigned = partitionsOf(0)
    const consumer = await join({ autoCommit: { everyMs: 600_000 }, ...options })
    let handled = 0
    void consumer.forEach(() => void handled++)
    await time.run(100)
    time.stall(stallMs)
    script.heartbeat = 'UNKNOWN_MEMBER_ID'
    await time.run(10_000)
    assert.equal(handled, 2 * END)
  })
}

test('the assignment of a fenced member is not current while it waits to rejoin', async () => {
  const { time, broker, join } = await nextFixture()
  const consumer = await join()
  assert.equal(consumer.isAssignmentCurrent, true)
  const fenced = {
    errorCode: errorCode('FENCED_MEMBER_EPOCH'),
    memberId: null,
    memberEpoch: 0,
    heartbeatIntervalMs: 0,
    assignment: null,
  }
  broker.on(ConsumerGroupHeartbeat, ({ memberEpoch }) => (memberEpoch === 0 ? null : fenced))
  await time.run(2_000)
  assert.equal(consumer.isAssignmentCurrent, false)
})

test('autoCommit sets the interval of commits, which is five seconds unless it is given', async () => {
  for (const [autoCommit, everyMs] of [
    [undefined, 5000],
    [null, 5000],
    [true, 5000],
    [{}, 5000],
    [{ everyMs: 8000 }, 8000],
  ] as const) {
    const { time, join, committed } = await classicFixture()
    const consumer = await join({ autoCommit: autoCommit as never })
    void consumer.forEach(() => {})
    await time.run(everyMs - 1500)
    assert.notEqual(committed.get(0), END)
    await time.run(1000)
    assert.equal(committed.get(0), END)
  }
})

test('an invalid autoCommit is rejected with its name', async () => {
  const { join } = await classicFixture()
  await assert.rejects(join({ autoCommit: 'false' as never }), /^TypeError: Invalid autoCommit of GroupConsumer.join/)
  await assert.rejects(
    join({ autoCommit: { everyMs: -1 } }),
    /Invalid everyMs -1 in "autoCommit" of GroupConsumer.join/,
  )
})
