/**
 * Tests the execution of a reassignment plan while the cluster changes. The brokers run in this process, and the tests
 * supply the plans.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Execution, type Move, planBalance, readCluster, Throttle } from '@ottla/balance'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { type Client, openClient } from '@ottla/client'
import {
  alterPartitionReassignments,
  createTopics,
  deleteTopics,
  describeCluster,
  describeConfigs,
} from '@ottla/client/admin'
import type { BrokerConnection } from '@ottla/client/connection'
import { ConnectionClosedError } from '@ottla/client/errors'
import { FAST_TIMERS } from '../../support/instant-timers.ts'
import { waitUntil } from '../../support/wait-until.ts'

const { signal } = new AbortController()

const ignore = (): void => {}
const SILENT = {
  isOfUser: false,
  onProgress: ignore,
  onLeftoverThrottle: ignore,
  onRetry: ignore,
  onThrottleLeft: ignore,
}

/** Starts three brokers. Each topic has a single partition, which is on the first broker. */
async function openFixture(topics: readonly string[]) {
  const stack = new AsyncDisposableStack()
  const cluster = stack.use(await LocalCluster.start({ brokers: 3, storage: 'memory', port: 0 }))
  const connect = async () => await openClient({ bootstrap: cluster.bootstrap, ports: { timers: FAST_TIMERS } })
  const client = stack.use(await connect())
  await createTopics(
    client,
    topics.map((name) => ({ name, assignments: [[1]] })),
  )
  const stopThird = async (): Promise<void> => {
    await cluster.brokers[2]![Symbol.asyncDispose]()
    await waitUntil('the broker to leave', async () => (await describeCluster(client)).brokers.length <= 2)
  }
  return { client, connect, stopThird, [Symbol.asyncDispose]: () => stack.disposeAsync() }
}

function moveTo(broker: number, topic: string): Move {
  return { topic, partition: 0, from: [1], to: [broker], bytes: 0 }
}

async function execution(
  client: Client,
  moves: readonly Move[],
  bytesPerSecond: number | null = null,
): Promise<Execution> {
  const snapshot = await readCluster(client, { signal })
  const plan = { ...planBalance(snapshot.state), moves }
  return new Execution(client, { snapshot, plan }, { ...SILENT, signal, bytesPerSecond })
}

async function replicasOf(client: Client): Promise<Record<string, readonly number[]>> {
  const { state } = await readCluster(client, { signal })
  return Object.fromEntries(state.partitions.map(({ topic, replicas }) => [topic, replicas]))
}

test('skips planned reassignments that a replication factor increase or a topic deletion made obsolete', async () => {
  await using fixture = await openFixture(['deleted', 'raised', 'same'])
  const stale = await execution(
    fixture.client,
    ['deleted', 'raised', 'same'].map((topic) => moveTo(2, topic)),
  )
  await deleteTopics(fixture.client, ['deleted'])
  await alterPartitionReassignments(fixture.client, [{ topic: 'raised', partition: 0, replicas: [1, 3] }])
  assert.deepEqual(await stale.run(), [])
  assert.deepEqual(await replicasOf(fixture.client), { raised: [1, 3], same: [2] })
  assert.deepEqual([stale.progress.movesDone, stale.progress.moves], [1, 1])
})

test('completes the unblocked reassignments, then fails with the id of the offline broker that blocks the others', async () => {
  await using fixture = await openFixture(['to-the-living', 'to-the-gone'])
  const running = await execution(fixture.client, [moveTo(2, 'to-the-living'), moveTo(3, 'to-the-gone')])
  await fixture.stopThird()
  await assert.rejects(running.run(), /moves are waiting for brokers that are not running: 3\n/)
  assert.deepEqual([running.progress.movesDone, running.runningMoves], [1, 1])
})

test('fails if a reassignment is blocked by an offline broker in the target replica set', async () => {
  await using fixture = await openFixture([])
  await createTopics(fixture.client, [{ name: 'kept-by-the-gone', assignments: [[1, 3]] }])
  const move = { topic: 'kept-by-the-gone', partition: 0, from: [1, 3], to: [2, 3], bytes: 0 }
  const running = await execution(fixture.client, [move])
  await fixture.stopThird()
  await assert.rejects(running.run(), /moves are waiting for brokers that are not running: 3\n/)
})

test('does not report an externally cancelled reassignment as complete, and starts no further reassignments', async () => {
  await using fixture = await openFixture(['cancelled'])
  const running = await execution(fixture.client, [moveTo(3, 'cancelled')])
  await fixture.stopThird()
  const ended = assert.rejects(running.run(), /moves were cancelled, or replaced by another reassignment: cancelled-0/)
  const cancel = async () =>
    await alterPartitionReassignments(fixture.client, [{ topic: 'cancelled', partition: 0, replicas: null }])
  // Retry the cancellation until the reassignment has started.
  while ((await cancel())[0]!.error !== null);
  await ended
  assert.equal(running.progress.movesDone, 0)
})

test('plan execution continues after lost responses and failed connections, and removes its throttle', async () => {
  await using fixture = await openFixture(['one', 'two'])
  const { connections } = fixture.client
  const { any, to } = connections
  let calls = 0
  /** Wraps a connector so that one in seven requests is dropped or loses its response. */
  const unsteady = (connect: typeof any | typeof to) =>
    async function (this: typeof connections, ...args: unknown[]): Promise<BrokerConnection> {
      const call = calls++ % 14
      if (call === 6) throw new ConnectionClosedError('Cannot connect')
      const connection = await (connect as (...values: unknown[]) => Promise<BrokerConnection>).apply(this, args)
      if (call !== 13) return connection
      const request = async (...values: unknown[]): Promise<never> => {
        await (connection.request as (...given: unknown[]) => Promise<unknown>)(...values)
        throw new ConnectionClosedError('The response was lost')
      }
      return new Proxy(connection, {
        get: (target, name) => (name === 'request' ? request : Reflect.get(target, name)),
      })
    }
  const moves = [moveTo(2, 'one'), { ...moveTo(3, 'two'), bytes: 1000 }]
  const running = await execution(fixture.client, moves, 1_000_000)
  Object.assign(connections, { any: unsteady(any), to: unsteady(to) })
  assert.deepEqual(await running.run(), [])
  Object.assign(connections, { any, to })
  assert.deepEqual(await replicasOf(fixture.client), { one: [2], two: [3] })
  const resources = [
    ...['1', '2', '3'].map((name) => ({ type: 'broker', name }) as const),
    { type: 'topic', name: 'two' } as const,
  ]
  const described = await describeConfigs(fixture.client, resources)
  const left = described.flatMap(({ entries }) =>
    entries.filter(({ name, source }) => /throttled/.test(name) && /topic|dynamic/.test(source)),
  )
  assert.deepEqual([left, running.isThrottled], [[], false])
})

test('plan execution succeeds if a broker joins after the plan was computed', async () => {
  await using fixture = await openFixture(['moved'])
  const { state, running } = await readCluster(fixture.client, { signal })
  const brokers = state.brokers.filter(({ id }) => id !== 3)
  const { connections } = fixture.client
  connections.setBrokers(new Map([...connections.brokers].filter(([id]) => id !== 3)))
  const work = {
    snapshot: { state: { ...state, brokers }, running },
    plan: { ...planBalance(state), moves: [moveTo(2, 'moved')] },
  }
  const options = { ...SILENT, signal, bytesPerSecond: 1_000_000 }
  assert.deepEqual(await new Execution(fixture.client, work, options).run(), [])
})

test('the throttle is removed from the running brokers even if one broker is offline', async () => {
  await using fixture = await openFixture([])
  const names = ['leader.replication.throttled.rate', 'follower.replication.throttled.rate']
  const resources = ['1', '2'].map((name) => ({ type: 'broker', name }) as const)
  const rates = async () =>
    (await describeConfigs(fixture.client, resources, { names })).flatMap(({ entries }) =>
      entries.map(({ value }) => value),
    )
  const throttle = new Throttle(fixture.client)
  await throttle.setRates([1, 2, 3], 1000)
  assert.deepEqual(await rates(), ['1000', '1000', '1000', '1000'])
  await fixture.stopThird()
  assert.deepEqual(await throttle.removeAll(), [3])
  assert.deepEqual(await rates(), [])
})

/** Runs a command. After each output, the command waits for `onOutput` to resolve. */
async function run(connect: () => Promise<Client>, args: readonly string[], onOutput: () => Promise<void>) {
  let printed = ''
  const writeError = (text: string): void => {
    printed += text
  }
  const streams = fakeStreams({ write: onOutput, writeError })
  const context = { streams, clock: systemClock, disk: new MemoryDisk(), signal, openClient: connect }
  return { exitCode: await runCommand(args, context), printed }
}

test('a broker can be drained if internal topics have a replica on every broker', async () => {
  await using fixture = await openFixture([])
  await createTopics(fixture.client, [
    { name: '__consumer_offsets', assignments: [[3, 1, 2]] },
    { name: 'moved', assignments: [[3]] },
  ])
  const { exitCode, printed } = await run(fixture.connect, ['cluster', 'drain', '3', '--execute'], async () => {})
  assert.equal(exitCode, 0, printed)
  const { moved, __consumer_offsets: offsets } = await replicasOf(fixture.client)
  assert.equal(moved!.includes(3), false)
  assert.equal(offsets!.length, 3)
})

test('draining a broker fails if new partitions keep being assigned to it', async () => {
  await using fixture = await openFixture(['first'])
  let topics = 0
  const { exitCode, printed } = await run(fixture.connect, ['cluster', 'drain', '1', '--execute'], async () => {
    await createTopics(fixture.client, [{ name: `later-${topics++}`, assignments: [[1]] }])
  })
  assert.equal(exitCode, 1)
  assert.match(printed, /Broker 1 still has replicas of [1-9]\d* partitions.*ottla cluster drain 1 --execute/)
})
