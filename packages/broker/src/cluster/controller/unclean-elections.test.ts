import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import { encodePartitions, NO_LEADER, type PartitionImage, partitionsKey } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { type ControllerFixture, controllerFixture, equalLogs, plaintext } from '../../testing/controller-fixture.ts'
import { clusterImage, TOPIC_ID, written } from '../../testing/plan-image.ts'
import type { ControllerOptions } from './controller.ts'
import type { Recovery } from './leader-election-plans.ts'
import { MetadataWriter } from './metadata-writer.ts'
import { PartitionChangeCounters } from './partition-change-counters.ts'
import { Reconciler } from './reconciler.ts'
import type { ReplicaQuery } from './replica-log-queries.ts'
import { type KnownReplicas, partitionKey, type ReplicaState } from './replica-logs.ts'
import { electUncleanly } from './unclean-elections.ts'

type ReplicaLogs = ControllerOptions['replicaLogs']
const PARTITIONS = [{ topic: 't', index: 0 }]

/**
 * Sets up a leaderless topic whose only complete replica, on broker 3, is lost. Broker 2 has a longer log than
 * broker 1.
 */
async function withoutLeader(
  replicaLogs: ReplicaLogs,
  configs: { [name: string]: string } = {},
): Promise<ControllerFixture> {
  const broker = await controllerFixture({ others: [plaintext(2)], replicaLogs })
  const assignments = [{ index: 0, replicas: [1, 2] }]
  const entries = Object.entries(configs).map(([name, value]) => ({ name, value }))
  const topic = { name: 't', partitionCount: -1, replicationFactor: -1, assignments, configs: entries }
  await broker.client.createTopics([topic], { validateOnly: false })
  await setPartition(broker, { isr: [], leader: NO_LEADER, leaderEpoch: 5 })
  return broker
}

async function setPartition(broker: ControllerFixture, fields: Partial<PartitionImage>): Promise<void> {
  const { id, partitions } = broker.image().topicsByName.get('t')!
  const value = encodePartitions([{ ...partitions[0]!, ...fields }])
  await broker.store.commit({ ifRevision: [], puts: [{ key: partitionsKey(id, 0), value }], deletes: [] })
  await broker.timers.settle()
}

function responsesTo(queries: readonly ReplicaQuery[]): KnownReplicas {
  return new Map(
    queries.map(({ topicId, index, leaderEpoch, brokerIds }) => {
      const states = new Map(brokerIds.map((id) => [id, { startOffset: 0, endOffset: 10 * id, lastEpoch: 4 }]))
      return [partitionKey(topicId, index), { leaderEpoch, states }]
    }),
  )
}

const responsive: ReplicaLogs = {
  query: async function* (queries) {
    yield responsesTo(queries)
  },
}

const leaderOf = (broker: ControllerFixture) => broker.image().topicsByName.get('t')!.partitions[0]!.leader
const elect = (broker: ControllerFixture) => broker.client.electLeaders({ election: 'unclean', partitions: PARTITIONS })

test('a requested unclean election chooses the most complete replica without blocking other controller operations', async () => {
  const queried = deferred<void>()
  await using broker = await withoutLeader({
    query: async function* (queries) {
      await queried.promise
      yield responsesTo(queries)
    },
  })
  const electing = elect(broker)
  await broker.client.allocateProducerIds()
  assert.equal(leaderOf(broker), NO_LEADER)
  queried.resolve()
  const outcome = await electing
  assert.ok(Array.isArray(outcome) && outcome[0]!.error === null)
  assert.match(outcome[0]!.replicas!, /broker 1 has offsets 0 to 9.*broker 2 \(elected\) has offsets 0 to 19/)
  assert.equal(leaderOf(broker), 2)
})

test('an unclean election starts automatically if unclean.leader.election.enable is set', async () => {
  await using broker = await withoutLeader(responsive, { 'unclean.leader.election.enable': 'true' })
  assert.equal(leaderOf(broker), 2)
})

test('the replicas are queried again if the leader epoch changes during the query', async () => {
  let rounds = 0
  await using broker = await withoutLeader({
    query: async function* (queries) {
      if (++rounds === 1) await setPartition(broker, { leaderEpoch: 7, partitionEpoch: 9 })
      yield responsesTo(queries)
    },
  })
  await elect(broker)
  assert.deepEqual([rounds, leaderOf(broker)], [2, 2])
})

test('no leader is elected if the controller’s term ends while it queries the replicas', async () => {
  let signal: AbortSignal | null = null
  const replicaLogs: ReplicaLogs = {
    query: async function* (queries, options) {
      signal = options.signal
      await broker.controller[Symbol.asyncDispose]()
      yield* equalLogs.query(queries, options)
    },
  }
  await using broker = await withoutLeader(replicaLogs)
  await elect(broker)
  assert.ok(signal!.aborted)
  assert.equal(leaderOf(broker), NO_LEADER)
})

test('queries the replicas only once for a partition that is duplicated in the request', async () => {
  const queried: number[] = []
  await using broker = await withoutLeader({
    query: async function* (queries) {
      queried.push(queries.length)
      yield responsesTo(queries)
    },
  })
  const outcome = await broker.client.electLeaders({ election: 'unclean', partitions: [...PARTITIONS, ...PARTITIONS] })
  assert.deepEqual(queried, [1])
  assert.ok(Array.isArray(outcome))
  assert.deepEqual(
    outcome.map(({ error }) => error),
    [null, 'ELECTION_NOT_NEEDED'],
  )
})

test('an election with unresponsive replicas does not block later elections', async () => {
  const never = deferred<void>()
  const replicaLogs: ReplicaLogs = {
    query: async function* (queries) {
      if (queries[0]!.leaderEpoch === 5) await never.promise
      yield responsesTo(queries)
    },
  }
  await using broker = await withoutLeader(replicaLogs, { 'unclean.leader.election.enable': 'true' })
  assert.equal(leaderOf(broker), NO_LEADER)
  await setPartition(broker, { leader: 1, isr: [1], leaderEpoch: 6, partitionEpoch: 9 })
  await setPartition(broker, { leader: NO_LEADER, isr: [], leaderEpoch: 7, partitionEpoch: 10 })
  assert.equal(leaderOf(broker), 2)
  never.resolve()
})

test('an exception during an election ends the controller’s term, and the election is not retried', async () => {
  const ended = new AbortController()
  const never = deferred<void>()
  const waiting: ReplicaLogs = {
    query: async function* (queries) {
      await never.promise
      yield responsesTo(queries)
    },
  }
  await using broker = await withoutLeader(waiting, { 'unclean.leader.election.enable': 'true' })
  const known = { ...broker, stopping: ended.signal }
  const failures: unknown[] = []
  const term = new Reconciler({
    ...known,
    clock: broker.timers,
    logger: new MemoryLogger(),
    epoch: 1,
    ended: ended.signal,
    writer: new MetadataWriter({ ...known, random: seededRandom('terms') }),
    serialized: (operation) => operation(),
    transfers: { prepare: () => null },
    electUncleanly: async () => assert.fail('broken'),
    onFailure: (error) => failures.push(error),
  })
  const running = term.run()
  await broker.timers.settle()
  assert.equal(failures.length, 1)
  ended.abort()
  await running
  never.resolve()
})

const CONFIG = loadConfig({ overrides: { 'broker.session.timeout.ms': '9000' } }).config
const STRANDED = { replicas: [1, 2], isr: [], leader: NO_LEADER }
const IN_DOUBT = { ...STRANDED, lastKnownElr: [1, 2] }

/** One batch of responses, in which broker 2 has the longer log, and what happens before it arrives. */
interface Batch {
  /** The partitions that it covers. Default: all that were queried. */
  readonly only?: readonly number[]
  readonly afterMs?: number
  readonly event?: 'broker 2 is silent' | 'broker 2 restarts' | 'broker 1 is elected' | 'the term ends'
}

/**
 * Runs an election for all partitions. Each query gets the next list of batches, and a further query fails the test.
 */
async function electionOf(
  recovery: Recovery,
  partitions: readonly Partial<PartitionImage>[],
  { responses, isStoreDown = false }: { responses: readonly (readonly Batch[])[]; isStoreDown?: boolean },
) {
  const [clock, logger, counters, term] = [
    new FakeTime(),
    new MemoryLogger(),
    new PartitionChangeCounters(),
    new AbortController(),
  ]
  clock.advance(500)
  const startMs = clock.monotonicMs()
  const steps: string[] = []
  const left = [...responses]
  let image = clusterImage(partitions)
  const query: ReplicaLogs['query'] = async function* (queries, { deadlineMs }) {
    steps.push(`query ${queries.map(({ index }) => index)} for ${deadlineMs - startMs} ms`)
    for (const { only, afterMs = 0, event } of left.shift() ?? assert.fail('One query too many')) {
      clock.advance(afterMs)
      if (event === 'broker 2 restarts') image = clusterImage(partitions, { registrations: { 2: { epoch: 99 } } })
      if (event === 'broker 1 is elected') image = clusterImage([{}])
      if (event === 'the term ends') term.abort()
      const log = (endOffset: number): ReplicaState => ({ startOffset: 0, endOffset, lastEpoch: 3 })
      const states = new Map([
        [1, log(10)],
        [2, event === 'broker 2 is silent' ? 'silent' : log(20)],
      ] as const)
      yield new Map(
        (only ?? queries.map(({ index }) => index)).map((index) => [
          partitionKey(TOPIC_ID, index),
          { leaderEpoch: 4, states },
        ]),
      )
    }
  }
  const outcome = await electUncleanly(null, {
    recovery,
    counters,
    clock,
    logger,
    replicaLogs: { query },
    image: () => image,
    config: () => CONFIG,
    ended: term.signal,
    operate: async (plan) => {
      if (isStoreDown) return new ProtocolError('REQUEST_TIMED_OUT')
      const { sets, success } = plan(image)
      image = written(image, sets)
      steps.push(`leaders ${image.topicsById.get(TOPIC_ID)!.partitions.map(({ leader }) => leader)}`)
      return success
    },
  })
  const {
    uncleanElections,
    uncleanRecoveries: { complete, timeout },
  } = counters
  return {
    steps,
    errors: outcome instanceof ProtocolError ? outcome.error : outcome.map(({ error }) => error),
    counts: { complete: complete.value, timeout: timeout.value, unclean: uncleanElections.value },
    lines: logger.lines.map(({ fields }) => fields),
  }
}

const UNAVAILABLE = 'ELIGIBLE_LEADERS_NOT_AVAILABLE'
const SILENT: Batch = { event: 'broker 2 is silent' }
const RESTART: Batch = { event: 'broker 2 restarts' }
const [AT_ONCE, WITH_TIMEOUT] = ['query 0 for 0 ms', 'query 0 for 9000 ms']

/** The last step of an election that is not interrupted handles the partitions that needed no comparison. */
const ELECTIONS: readonly [
  rule: string,
  Recovery,
  readonly Partial<PartitionImage>[],
  responses: Batch[][],
  steps: string[],
  errors: unknown,
][] = [
  [
    'a silent candidate ends the attempt',
    'complete',
    [IN_DOUBT],
    [[SILENT]],
    [AT_ONCE, 'leaders -1', 'leaders -1'],
    [UNAVAILABLE],
  ],
  [
    'a silent candidate is given up',
    'timeout',
    [IN_DOUBT],
    [[SILENT]],
    [WITH_TIMEOUT, 'leaders 1', 'leaders 1'],
    [null],
  ],
  [
    'each partition is elected when its replicas have responded',
    'complete',
    [IN_DOUBT, IN_DOUBT],
    [[{ only: [1] }, { only: [0] }]],
    ['query 0,1 for 0 ms', 'leaders -1,2', 'leaders 2,2', 'leaders 2,2'],
    [null, null],
  ],
  [
    'a restart repeats the query at once',
    'complete',
    [IN_DOUBT],
    [[RESTART, {}], [{}]],
    [AT_ONCE, 'leaders -1', AT_ONCE, 'leaders 2', 'leaders 2'],
    [null],
  ],
  [
    'a restart ends the attempt',
    'timeout',
    [IN_DOUBT],
    [[{ ...RESTART, afterMs: 9000 }]],
    [WITH_TIMEOUT, 'leaders -1', 'leaders -1'],
    [UNAVAILABLE],
  ],
  [
    'a restart before the deadline repeats the query',
    'unclean',
    [STRANDED],
    [[{ ...RESTART, afterMs: 8999 }], [{}]],
    [WITH_TIMEOUT, 'leaders -1', WITH_TIMEOUT, 'leaders 2', 'leaders 2'],
    [null],
  ],
  [
    'a restart at the deadline delays the election no further',
    'unclean',
    [STRANDED],
    [[{ ...RESTART, afterMs: 9000 }]],
    [WITH_TIMEOUT, 'leaders 2', 'leaders 2'],
    [null],
  ],
  [
    'a leader that was elected meanwhile stays',
    'unclean',
    [STRANDED],
    [[{ event: 'broker 1 is elected' }]],
    [WITH_TIMEOUT, 'leaders 1', 'leaders 1'],
    ['ELECTION_NOT_NEEDED'],
  ],
  ['a live ELR member is elected without a query', 'unclean', [{ ...STRANDED, elr: [1] }], [], ['leaders 1'], [null]],
  [
    'responses after the end of the term are ignored',
    'unclean',
    [STRANDED],
    [[{ event: 'the term ends' }]],
    [WITH_TIMEOUT],
    'NOT_CONTROLLER',
  ],
]
for (const [rule, recovery, partitions, responses, steps, errors] of ELECTIONS) {
  test(`${recovery} recovery: ${rule}`, async () => {
    const found = await electionOf(recovery, partitions, { responses })
    assert.deepEqual([found.steps, found.errors], [steps, errors])
  })
}

test('an election that cannot be committed returns that error', async () => {
  for (const partition of [STRANDED, {}]) {
    assert.equal(
      (await electionOf('unclean', [partition], { responses: [[{}]], isStoreDown: true })).errors,
      'REQUEST_TIMED_OUT',
    )
  }
})

const FIRST = 'broker 1 has offsets 0 to 9, the last in leader epoch 3'
const UNCLEAN_LOGS = `${FIRST}; broker 2 (elected) has offsets 0 to 19, the last in leader epoch 3`
const REPORTS: readonly [
  rule: string,
  Recovery,
  readonly Partial<PartitionImage>[],
  Batch,
  counts: object,
  lines: object[],
][] = [
  ['a failed election is not counted', 'complete', [IN_DOUBT], SILENT, {}, []],
  [
    'a complete recovery is counted',
    'complete',
    [IN_DOUBT],
    {},
    { complete: 1 },
    [{ event: 'election.recovery-completed', partitions: 1 }],
  ],
  [
    'a recovery after the timeout is also counted as unclean',
    'timeout',
    [IN_DOUBT],
    SILENT,
    { timeout: 1, unclean: 1 },
    [
      {
        event: 'election.recovery-timed-out',
        partitions: 1,
        replicas: `t-0: ${FIRST.replace('1', '1 (elected)')}; broker 2 did not respond`,
      },
    ],
  ],
  [
    'unclean elections are counted, and the first ten are described',
    'unclean',
    Array(11).fill(STRANDED),
    {},
    { unclean: 11 },
    [
      {
        event: 'election.unclean',
        partitions: 11,
        replicas: Array.from({ length: 10 }, (_, i) => `t-${i}: ${UNCLEAN_LOGS}`).join('; '),
      },
    ],
  ],
]
for (const [rule, recovery, partitions, batch, counts, lines] of REPORTS) {
  test(rule, async () => {
    const found = await electionOf(recovery, partitions, { responses: [[batch]] })
    assert.deepEqual([found.counts, found.lines], [{ complete: 0, timeout: 0, unclean: 0, ...counts }, lines])
  })
}
