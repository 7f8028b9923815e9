import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { encodePartitions, NO_LEADER, type PartitionImage, partitionsKey } from '@ottla/metadata'
import { type ControllerFixture, controllerFixture, equalLogs, plaintext } from '../../testing/controller-fixture.ts'
import type { ControllerOptions } from './controller.ts'
import { MetadataWriter } from './metadata-writer.ts'
import { Reconciler } from './reconciler.ts'
import type { ReplicaQuery } from './replica-log-queries.ts'
import { type KnownReplicas, partitionKey } from './replica-logs.ts'

type ReplicaLogs = ControllerOptions['replicaLogs']
const PARTITIONS = [{ topic: 't', index: 0 }]

/** Sets up a leaderless topic whose only complete replica, on broker 3, is lost. Broker 2 has a longer log than broker 1. */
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
