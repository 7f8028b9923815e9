import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage, encodePartitions, partitionsKey } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import type { ControllerClient } from '../cluster/commands/controller-client.ts'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture, plaintext } from '../testing/controller-fixture.ts'
import { electLeaders } from './43-elect-leaders.ts'

type Partitions = readonly { readonly topic: string; readonly partitions: number[] }[] | null

const NOW = { validateOnly: false }

/** Topic `a` has two partitions whose preferred leader is broker 1. Broker 2 currently leads the first partition. */
async function moved(settings: { [key: string]: string } = {}): Promise<ControllerFixture> {
  const broker = await controllerFixture({ others: [plaintext(2)], settings })
  const replicas = { replicas: [1, 2] }
  const assignments = [0, 1].map((index) => ({ index, ...replicas }))
  await broker.client.createTopics(
    [{ name: 'a', partitionCount: -1, replicationFactor: -1, assignments, configs: [] }],
    NOW,
  )
  const { id, partitions } = broker.image().topicsByName.get('a')!
  const [first, second] = partitions
  const value = encodePartitions([{ ...first!, leader: 2, leaderEpoch: 1, partitionEpoch: 1 }, second!])
  const puts = [{ key: partitionsKey(id, 0), value }]
  const outcome = await broker.store.commit({ ifRevision: [], puts, deletes: [] })
  assert.ok(outcome.type === 'committed')
  await broker.watcher.reached(outcome.revision)
  return broker
}

async function send(
  broker: ControllerFixture,
  topicPartitions: Partitions,
  { version = 2, electionType = 0, denied = [] }: { version?: number; electionType?: number; denied?: Denied } = {},
) {
  const request = {
    ...(version === 0 ? {} : { electionType }),
    topicPartitions: topicPartitions === null ? null : [...topicPartitions],
  }
  const parts = { controllerAs: () => broker.client, image: broker.image }
  const reply = await call(electLeaders(parts), { version, request, denied })
  const results = reply.replicaElectionResults.map(({ topic, partitionResult }) => [
    topic,
    ...partitionResult.map(({ partitionId, errorCode }) => [partitionId, errorName(errorCode)]),
  ])
  return [errorName(reply.errorCode), ...results]
}

const leaders = (broker: ControllerFixture) =>
  broker
    .image()
    .topicsByName.get('a')!
    .partitions.map(({ leader }) => leader)

for (const version of [0, 1, 2]) {
  test(`version ${version} responds after the preferred leader has been elected`, async () => {
    await using broker = await moved()
    const requested = [
      { topic: 'a', partitions: [1, 0, 7] },
      { topic: 'b', partitions: [0] },
    ]
    assert.deepEqual(await send(broker, requested, { version }), [
      'NONE',
      ['a', [1, 'ELECTION_NOT_NEEDED'], [0, 'NONE'], [7, 'UNKNOWN_TOPIC_OR_PARTITION']],
      ['b', [0, 'UNKNOWN_TOPIC_OR_PARTITION']],
    ])
    assert.deepEqual(leaders(broker), [1, 1])
  })
}

test('a request for all partitions returns only the partitions that needed an election', async () => {
  await using broker = await moved()
  assert.deepEqual(await send(broker, []), ['NONE'])
  assert.deepEqual(await send(broker, null), ['NONE', ['a', [0, 'NONE']]])
  assert.deepEqual(await send(broker, null), ['NONE', ['a']])
})

test('a request with an unknown election type or from an unauthorized client elects no leader', async () => {
  await using broker = await moved()
  const requested = [{ topic: 'a', partitions: [0] }]
  const denied: Denied = [['alter', 'cluster', 'kafka-cluster']]
  for (const [options, error] of [
    [{ electionType: 2 }, 'INVALID_REQUEST'],
    [{ denied }, 'CLUSTER_AUTHORIZATION_FAILED'],
  ] as const) {
    assert.deepEqual(await send(broker, requested, options), [error, ['a', [0, error]]])
  }
  assert.deepEqual(leaders(broker), [2, 1])
})

test('an unclean election is skipped for a partition that already has a leader', async () => {
  await using broker = await moved()
  const requested = [{ topic: 'a', partitions: [0] }]
  assert.deepEqual(await send(broker, requested, { electionType: 1 }), ['NONE', ['a', [0, 'ELECTION_NOT_NEEDED']]])
})

test('the result message of an unclean election describes each replica’s log, on success and on failure', async () => {
  const replicas = 'broker 1 has no records'
  const partitions = [{ topic: 'a', partitions: [0, 1] }]
  const controller = {
    electLeaders: async () => [
      { topic: 'a', index: 0, error: null, replicas },
      { topic: 'a', index: 1, error: 'ELIGIBLE_LEADERS_NOT_AVAILABLE', replicas },
    ],
  } as unknown as ControllerClient
  const parts = { controllerAs: () => controller, image: () => emptyImage }
  const reply = await call(electLeaders(parts), {
    version: 2,
    request: { electionType: 1, topicPartitions: partitions },
    denied: [],
  })
  const [elected, failed] = reply.replicaElectionResults[0]!.partitionResult
  assert.deepEqual([elected!.errorCode, elected!.errorMessage], [0, replicas])
  assert.match(failed!.errorMessage!, /\(broker 1 has no records\)$/)
})
