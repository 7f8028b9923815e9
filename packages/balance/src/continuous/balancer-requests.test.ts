/** The requests with which a step carries out a scripted decision. */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { fakeCluster } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { ElectLeaders } from '@ottla/protocol/apis/43-elect-leaders.ts'
import { AlterPartitionReassignments } from '@ottla/protocol/apis/45-alter-partition-reassignments.ts'
import { ListPartitionReassignments } from '@ottla/protocol/apis/46-list-partition-reassignments.ts'
import { TrafficMeter } from '../traffic.ts'
import { Balancer } from './balancer.ts'
import { MarkedThrottle, type WantedThrottle } from './marked-throttle.ts'
import { type Decision, Policy } from './policy.ts'
import { idleStatus } from './status.ts'

const SETTINGS = { isEnabled: true, brokerFailureMs: 1, bytesPerSecond: 1_000, excludedTopics: [], excludedBrokers: [] }
const REJECTED = 7
/** This topic rejects its throttle. */
const INVALID = 'invalid'
const moveOf = (partition: number, to = [2]) => ({
  topic: 't',
  partition,
  from: [1],
  to,
  adding: [2],
  bytes: 1,
  reason: '',
})

/**
 * Takes one step with this decision. The broker rejects whatever concerns the partition REJECTED. Partition 9, and
 * those that are to be cancelled, are moving to broker 1.
 */
async function stepWith(decision: Partial<Decision>, settings = SETTINGS) {
  const { time, broker, open } = await fakeCluster()
  const requests: string[] = []
  const resultOf = (partition: number) => ({
    errorCode: partition === REJECTED ? errorCode('POLICY_VIOLATION') : 0,
    errorMessage: null,
  })
  broker.on(DescribeLogDirs, () => ({ errorCode: 0, results: [] }))
  broker.on(ListPartitionReassignments, () => {
    const partitions = [moveOf(9), ...(decision.cancel ?? [])].map(({ partition: partitionIndex }) => {
      return { partitionIndex, replicas: [1], addingReplicas: [], removingReplicas: [] }
    })
    return { errorCode: 0, errorMessage: null, topics: [{ name: 't', partitions }] }
  })
  broker.on(AlterPartitionReassignments, ({ topics, allowReplicationFactorChange }) => {
    const partitions = topics[0]!.partitions.map(({ partitionIndex, replicas }) => {
      assert.ok(replicas === null || !allowReplicationFactorChange)
      requests.push(`${replicas === null ? 'cancel' : 'start'} ${partitionIndex}`)
      return { partitionIndex, ...resultOf(partitionIndex) }
    })
    return { errorCode: 0, errorMessage: null, responses: [{ name: 't', partitions }] }
  })
  broker.on(ElectLeaders, ({ topicPartitions }) => {
    const partitions = topicPartitions?.[0]?.partitions ?? []
    requests.push(`elect ${partitions}`)
    const partitionResult = partitions.map((partitionId) => ({ partitionId, ...resultOf(partitionId) }))
    return { errorCode: 0, replicaElectionResults: [{ topic: 't', partitionResult }] }
  })
  const balancer = new Balancer(await open())
  const throttles: unknown[] = []
  mock.method(TrafficMeter.prototype, 'read', async () => new Map())
  mock.method(MarkedThrottle.prototype, 'read', async () => {})
  mock.method(MarkedThrottle.prototype, 'apply', async ({ copies, rateOf }: WantedThrottle) => {
    throttles.push(
      copies.map(({ partition }) => partition),
      rateOf && [rateOf(2), rateOf(3)],
    )
    return new Map(copies.filter(({ topic }) => topic === INVALID).map(({ topic }) => [topic, new Error('Invalid')]))
  })
  mock.method(Policy.prototype, 'bytesInOf', () => 10)
  mock.method(
    Policy.prototype,
    'putBack',
    (moves: Decision['start']) => void requests.push(...moves.map(({ partition }) => `put back ${partition}`)),
  )
  mock.method(Policy.prototype, 'noteOutcome', (key: string, why: string | null) => why && requests.push(`skip ${key}`))
  mock.method(Policy.prototype, 'decide', () => ({
    start: [],
    cancel: [],
    elect: [],
    status: idleStatus('idle', ''),
    ...decision,
  }))
  const step = await time.until(balancer.step(settings, new AbortController().signal)).finally(() => mock.reset())
  return { requests: requests.join(', '), step, throttles }
}

for (const [decision, requests, started, state] of [
  [{}, '', [], 'idle'],
  [
    { start: [moveOf(0), moveOf(9)], cancel: [moveOf(1, [1])], elect: [moveOf(2)] },
    'start 0, cancel 1, put back 9, elect 2',
    [0],
    'idle',
  ],
  [{ start: [moveOf(REJECTED), moveOf(0)], elect: [moveOf(2)] }, 'start 7, start 0, skip t-7, elect 2', [0], 'idle'],
  [{ cancel: [moveOf(REJECTED, [1])] }, 'cancel 7, skip t-7', [], 'idle'],
  // An operator has replaced the move of partition 0 since the decision.
  [{ cancel: [moveOf(0, [2]), moveOf(1, [1])] }, 'cancel 1', [], 'idle'],
  [{ start: [{ ...moveOf(9), replaces: [1] }] }, 'start 9', [9], 'idle'],
  [
    { start: [{ ...moveOf(9), replaces: [3] }, { ...moveOf(0), replaces: [3] }, moveOf(1)] },
    'start 1, put back 9, put back 0',
    [1],
    'idle',
  ],
  [{ elect: [moveOf(REJECTED)] }, 'elect 7', [], 'waiting'],
] as const) {
  test(`a step that ends as ${state} sends and takes back: ${requests || 'nothing'}`, async () => {
    const outcome = await stepWith(decision)
    assert.deepEqual(
      [outcome.requests, outcome.step.started.map(({ partition }) => partition), outcome.step.status.state],
      [requests, started, state],
    )
  })
}

test('a topic that rejects its throttle keeps no other from moving, and is reported also without a move to start', async () => {
  const start = [{ ...moveOf(0), topic: INVALID }, moveOf(1)]
  const status = { ...idleStatus('moving', ''), running: start }
  assert.equal((await stepWith({ start, status })).requests, 'skip invalid-0, start 1')
  const { state, message } = (await stepWith({ status })).step.status
  assert.deepEqual([state, message], ['blocked', 'The throttle cannot be updated: Invalid'])
})

test('only copies are throttled, at the setting plus their traffic, and a balancer that is off changes no rate', async () => {
  const status = { ...idleStatus('moving', ''), running: [moveOf(0), moveOf(1, [1])] }
  assert.deepEqual((await stepWith({ status })).throttles, [[0], [1_020, 1_000]])
  assert.deepEqual((await stepWith({ status }, { ...SETTINGS, isEnabled: false })).throttles, [[0], null])
})
