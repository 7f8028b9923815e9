import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, nextFixture, partitionsOf } from '../testing/group-fixture.ts'
import type { GroupPartition } from './group/membership.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

type Callback = 'onAssigned' | 'onRevoked' | 'onLost'

/**
 * Returns rebalance callbacks that record their calls in `events`. The callback given by `name` also awaits `leave()`.
 */
function leavingIn(
  name: Callback,
  events: string[],
  consumer: () => GroupConsumer | Promise<GroupConsumer>,
): Partial<GroupConsumerOptions> {
  const callback = (what: Callback) => async (some: readonly GroupPartition[]) => {
    events.push(`${what} ${some.map(({ partition }) => partition).join(',')}`)
    if (what === name) await (await consumer()).leave()
    events.push(`${what} ends`)
  }
  return { onAssigned: callback('onAssigned'), onRevoked: callback('onRevoked'), onLost: callback('onLost') }
}

test('classic: rebalance callbacks report each partition only once if the member leaves during a revocation', async () => {
  const fixture = await classicFixture()
  const consumer: GroupConsumer = await fixture.join(leavingIn('onRevoked', fixture.events, () => consumer))
  fixture.happened()
  fixture.script.assigned = partitionsOf(0, 1)
  fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await fixture.time.run(4000)
  const callbacks = fixture.happened().filter((event) => event.startsWith('on'))
  assert.deepEqual(callbacks, ['onRevoked 2', 'onRevoked ends', 'onRevoked 0,1', 'onRevoked ends'])
  await settled(fixture.time, consumer.leave(), 100)
  await fixture.client[Symbol.asyncDispose]()
  await fixture.time.run(60_000)
  assert.equal(fixture.time.pendingTimers, 0)
})

test('consumer protocol: a member that leaves during a revocation commits, and sends a leave heartbeat', async () => {
  const fixture = await nextFixture()
  const consumer: GroupConsumer = await fixture.join({
    ...leavingIn('onRevoked', fixture.events, () => consumer),
    autoCommit: { everyMs: 1e6 },
  })
  fixture.happened()
  fixture.assignedOnce([0, 1], 1)
  await fixture.time.run(4000)
  const events = fixture.happened()
  assert.deepEqual(events.slice(1, 3), ['onRevoked 2', 'onRevoked ends'])
  assert.deepEqual(events.slice(-1), ['beat -1'])
  await settled(fixture.time, consumer.leave(), 100)
})

test('leave() is reentrant from a rebalance callback that it triggered', async () => {
  const fixture = await classicFixture()
  const consumer: GroupConsumer = await fixture.join(leavingIn('onRevoked', fixture.events, () => consumer))
  fixture.happened()
  await settled(fixture.time, consumer.leave(), 1000)
  assert.deepEqual(fixture.happened().slice(-3), ['onRevoked 0,1,2', 'onRevoked ends', 'leave m'])
})

test('leave() completes and clears the assignment when called from onAssigned or onLost', async () => {
  for (const name of ['onAssigned', 'onLost'] as const) {
    const fixture = await classicFixture()
    const joined = deferred<GroupConsumer>()
    const consumer = await fixture.join(leavingIn(name, fixture.events, () => joined.promise))
    joined.resolve(consumer)
    fixture.script.heartbeat = 'UNKNOWN_MEMBER_ID'
    await fixture.time.run(10_000)
    assert.ok(fixture.happened().includes(`${name} ends`), name)
    assert.deepEqual(consumer.assignment, [])
    await settled(fixture.time, consumer.leave(), 100)
  }
})

test('leave() waits for a running rebalance callback, unless that callback is the caller', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({
    onRevoked: async () => {
      await fixture.time.sleep(3000)
      fixture.events.push('revoked')
    },
  })
  fixture.happened()
  fixture.script.assigned = partitionsOf(0, 1)
  fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await fixture.time.run(4000)
  const leaving = consumer.leave().then(() => fixture.events.push('left'))
  await settled(fixture.time, leaving, 20_000)
  const events = fixture.happened().filter((event) => event === 'revoked' || event === 'left' || event === 'leave m')
  assert.deepEqual(events, ['revoked', 'revoked', 'leave m', 'left'])
})
