import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster, metadataResponse } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { AlterPartitionReassignments } from '@ottla/protocol/apis/45-alter-partition-reassignments.ts'
import { ListPartitionReassignments } from '@ottla/protocol/apis/46-list-partition-reassignments.ts'
import { Execution, ExecutionError, type ExecutionOptions, MOVES_IN_FLIGHT_MAX } from './execution.ts'
import { Throttle } from './throttle.ts'

/**
 * Moves partitions of `t` from broker 1 to `target` on a scripted broker, in fake time. A move ends only when the test
 * ends it.
 */
async function start(
  count: number,
  { target = 1, rejected = -1, ...options }: Partial<ExecutionOptions> & { target?: number; rejected?: number } = {},
) {
  const { time, broker, open } = await fakeCluster()
  const running = new Set<number>()
  const cancelled = new Set<number>()
  const events: string[] = []
  broker.on(Metadata, ({ topics }) => {
    const response = metadataResponse({ names: topics?.map(({ name }) => name!) ?? ['t'], partitions: count })
    for (const row of response.topics.flatMap(({ partitions }) => partitions))
      row.replicaNodes = cancelled.has(row.partitionIndex) ? [9] : [target]
    return response
  })
  broker.on(AlterPartitionReassignments, ({ topics }) => {
    const partitions = topics[0]!.partitions.map(({ partitionIndex }) => {
      if (partitionIndex !== rejected) running.add(partitionIndex)
      return {
        partitionIndex,
        errorCode: partitionIndex === rejected ? errorCode('POLICY_VIOLATION') : 0,
        errorMessage: null,
      }
    })
    events.push(`start ${partitions.length}`)
    return { errorCode: 0, errorMessage: null, responses: [{ name: 't', partitions }] }
  })
  broker.on(ListPartitionReassignments, () => {
    const partitions = Array.from(running, (partitionIndex) => ({
      partitionIndex,
      replicas: [target],
      addingReplicas: [],
      removingReplicas: [],
    }))
    return { errorCode: 0, errorMessage: null, topics: [{ name: 't', partitions }] }
  })
  const moves = Array.from({ length: count }, (_, partition) => ({
    topic: 't',
    partition,
    from: [1],
    to: [target],
    bytes: 1,
  }))
  const snapshot = { state: { brokers: [], partitions: [] }, running: [] }
  const execution = new Execution(
    await open(),
    { snapshot, plan: { moves } },
    {
      signal: new AbortController().signal,
      bytesPerSecond: null,
      isOfUser: true,
      onProgress: () => {},
      onThrottleLeft: () => {},
      onRetry: (error) => events.push(error instanceof ExecutionError ? 'stalled' : error.message),
      onStarted: (errors) => events.push(`started with ${errors.length} errors`),
      ...options,
    },
  )
  const ended = execution.run().catch((error: Error) => error)
  await time.run(0)
  return { time, execution, running, cancelled, events, ended }
}

test('twenty moves run at a time, and each that ends makes room for another', async () => {
  const { time, execution, running, events, ended } = await start(MOVES_IN_FLIGHT_MAX + 3)
  assert.deepEqual(
    execution.waitingMoves.map(({ partition }) => partition),
    [20, 21, 22],
  )
  for (const partition of [3, 4]) running.delete(partition)
  await time.run(2_000)
  running.clear()
  await time.run(2_000)
  running.clear()
  assert.deepEqual(await time.until(ended), [])
  assert.deepEqual(events, ['start 20', 'started with 0 errors', 'start 2', 'start 1'])
})

test('all moves can start at once, and the caller learns which were rejected', async () => {
  const { execution, events } = await start(25, { isAllAtOnce: true, rejected: 7 })
  assert.deepEqual([events, execution.waitingMoves], [['start 25', 'started with 1 errors'], []])
})

test('a topic that rejects the throttle is reported once, and does not end the run', async (t) => {
  const error = new Error('Invalid')
  const answers = [new Map([['t', error]]), new Map([['t', error]])]
  t.mock.method(Throttle.prototype, 'addReplicas', async () => answers.shift() ?? new Map())
  const { time, running, events, ended } = await start(2 * MOVES_IN_FLIGHT_MAX + 1)
  await time.run(2_000)
  running.clear()
  assert.deepEqual([await time.until(ended), events], [[error], ['started with 1 errors', 'start 1']])
})

test('an aborted run starts nothing', async () => {
  const { events, ended } = await start(1, { signal: AbortSignal.abort(new Error('Cancelled')) })
  assert.deepEqual([events, String(await ended)], [[], 'Error: Cancelled'])
})

test('a move that another client has cancelled ends the run, and no further one starts', async () => {
  const { time, running, cancelled, events, ended } = await start(MOVES_IN_FLIGHT_MAX + 1)
  cancelled.add(3)
  for (const partition of [3, 4]) running.delete(partition)
  assert.match(String(await time.until(ended)), /were cancelled.*: t-3$/)
  assert.deepEqual(events, ['start 20', 'started with 0 errors'])
})

test('moves that wait for a stopped broker are reported, whether or not others wait behind them', async () => {
  for (const count of [1, MOVES_IN_FLIGHT_MAX + 1]) {
    const { time, events } = await start(count, { target: 2 })
    await time.run(120_000)
    assert.deepEqual(events.slice(2), ['stalled'])
  }
})

test('a throttle that an earlier run has left is removed and reported only for a caller that asks for that', async (t) => {
  const answers = [true, false]
  const removal = t.mock.method(Throttle.prototype, 'removeLeftovers', async () => answers.shift())
  let reports = 0
  const asking = { onLeftoverThrottle: () => reports++ }
  for (const options of [asking, asking, {}]) await (await start(1, options)).time.run(1_000)
  assert.deepEqual([removal.mock.callCount(), reports], [2, 1])
})
