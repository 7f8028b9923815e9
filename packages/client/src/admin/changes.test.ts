import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { UpdateFeatures } from '@ottla/protocol/apis/57-update-features.ts'
import * as admin from '../admin.ts'
import type { Client } from '../client.ts'
import { aclOf, onTwoBrokers } from '../testing/two-brokers.ts'
import { AdminError } from './admin-error.ts'

const place = (topic: string, partition = 0) => ({ topic, partition })
const retention = (name: string, value: string) =>
  ({ resource: { type: 'topic', name }, changes: [{ name: 'retention.ms', operation: 'set', value }] }) as const

/** Each change has one item that succeeds, and one that fails with the given error. */
// biome-ignore format: one row for each change
const HALF_FAILING: Record<string, readonly [string, (client: Client) => Promise<unknown>]> = {
  createTopics: ['INVALID_REPLICATION_FACTOR', (client) => admin.createTopics(client, [{ name: 'c' }, { name: 'd', replicationFactor: 3 }])],
  deleteTopics: ['UNKNOWN_TOPIC_OR_PARTITION', (client) => admin.deleteTopics(client, ['a', 'missing'])],
  createPartitions: ['INVALID_PARTITIONS', (client) => admin.createPartitions(client, [{ name: 'a', total: 3 }, { name: 'b', total: 1 }])],
  deleteRecords: ['OFFSET_OUT_OF_RANGE', (client) => admin.deleteRecords(client, [{ ...place('a'), beforeOffset: 0 }, { ...place('b'), beforeOffset: 9 }])],
  incrementalAlterConfigs: ['INVALID_CONFIG', (client) => admin.incrementalAlterConfigs(client, [retention('a', '1'), retention('b', 'long')])],
  createAcls: ['INVALID_REQUEST', (client) => admin.createAcls(client, ['User:ada', 'max'].map((principal) => ({ ...aclOf('ada allow read topic a'), principal })))],
  alterQuotas: ['INVALID_REQUEST', (client) => admin.alterQuotas(client, [1, -1].map((rate) => ({ entity: { user: `u${rate}` }, values: { producer_byte_rate: rate } })))],
  deleteGroups: ['GROUP_ID_NOT_FOUND', (client) => admin.deleteGroups(client, ['g', 'missing'])],
  alterGroupOffsets: ['UNKNOWN_TOPIC_OR_PARTITION', (client) => admin.alterGroupOffsets(client, 'g', { offsets: ['a', 'missing'].map((topic) => ({ ...place(topic), offset: 0 })) })],
  deleteGroupOffsets: ['UNKNOWN_TOPIC_OR_PARTITION', (client) => admin.deleteGroupOffsets(client, 'g', { partitions: [place('a'), place('missing')] })],
  alterPartitionReassignments: ['INVALID_REPLICA_ASSIGNMENT', (client) => admin.alterPartitionReassignments(client, [{ ...place('a'), replicas: [1] }, { ...place('b'), replicas: [9] }])],
}

async function setUp(client: Client): Promise<void> {
  await admin.createTopics(
    client,
    ['a', 'b'].map((name) => ({ name, partitions: 2 })),
  )
  await admin.resetGroupOffsets(client, 'g', { topics: ['a', 'b'], to: 'end' })
}

async function failureOf(change: Promise<unknown>): Promise<AdminError> {
  const error = await change.then(
    () => assert.fail('The change resolved'),
    (thrown: unknown) => thrown,
  )
  assert.ok(error instanceof AdminError && error instanceof ProtocolError, String(error))
  return error
}

for (const [name, [expected, change]] of Object.entries(HALF_FAILING)) {
  test(
    `${name} rejects if one item fails, with the outcome of each`,
    onTwoBrokers(async ({ client }) => {
      await setUp(client)
      const { error, outcomes } = await failureOf(change(client))
      assert.equal(error, expected)
      assert.deepEqual(outcomes.map((outcome) => outcome.error?.error ?? 'NONE').sort(), [expected, 'NONE'].sort())
    }),
  )
}

test(
  'a group with members cannot be reset, and an unknown member cannot be removed',
  onTwoBrokers(async ({ client, join }) => {
    await setUp(client)
    await join('g', 'a')
    const reset = await failureOf(admin.resetGroupOffsets(client, 'g', { topics: ['a'], to: 'beginning' }))
    assert.match(reset.message, /"a-0".*active members.*\n.*"a-1".*active members/)
    const removal = await failureOf(admin.removeMembers(client, 'g', { members: [{ memberId: 'stranger' }] }))
    assert.equal(removal.error, 'UNKNOWN_MEMBER_ID')
  }),
)

test(
  'a topic that exists and a leader that is in place are no failures, and hide none',
  onTwoBrokers(async ({ client }) => {
    await setUp(client)
    const [existing] = await admin.createTopics(client, [{ name: 'a' }])
    assert.equal(existing!.error?.error, 'TOPIC_ALREADY_EXISTS')
    const [elected] = await admin.electLeaders(client, 'preferred', { partitions: [place('a')] })
    assert.equal(elected!.error?.error, 'ELECTION_NOT_NEEDED')
    const creation = await failureOf(admin.createTopics(client, [{ name: 'a' }, { name: 'no name' }]))
    assert.equal(creation.error, 'INVALID_TOPIC_EXCEPTION')
    const election = await failureOf(
      admin.electLeaders(client, 'preferred', { partitions: [place('a'), place('a', 7)] }),
    )
    assert.equal(election.error, 'UNKNOWN_TOPIC_OR_PARTITION')
  }),
)

test(
  'the message names the first five failures, and counts the others',
  onTwoBrokers(async ({ client }) => {
    const linesFor = async (names: string) =>
      (await failureOf(admin.deleteTopics(client, [...names]))).message.split('\n')
    assert.equal((await linesFor('abcde')).length, 5)
    assert.match((await linesFor('abcdefg')).slice(4).join('\n'), /^.*"e".* \(and 2 more\)$/)
  }),
)

test(
  'a failed change of quotas is found by its entity, in whatever order the broker responds',
  onTwoBrokers(async ({ client, faults }) => {
    faults.on(AlterClientQuotas, async (_request, send) => {
      const response = await send()
      const entries = response.entries.map((entry) => ({ ...entry, entity: entry.entity.toReversed() }))
      return { ...response, entries: entries.toReversed() }
    })
    const changes = [1, -1].map((rate) => ({
      entity: { user: 'ann', 'client-id': `c${rate}` },
      values: { producer_byte_rate: rate },
    }))
    const { outcomes } = await failureOf(admin.alterQuotas(client, changes))
    assert.deepEqual(
      outcomes.map(({ entity, error }) => `${entity!['client-id']} ${error?.error}`),
      ['c1 undefined', 'c-1 INVALID_REQUEST'],
    )
  }),
)

test(
  'updateFeatures rejects if a broker reports a failure only for the feature',
  onTwoBrokers(async ({ client, faults }) => {
    faults.on(UpdateFeatures, async (_request, send) => {
      const { errorCode, errorMessage, ...rest } = await send()
      return { ...rest, errorCode: 0, errorMessage: null, results: [{ feature: 'unknown', errorCode, errorMessage }] }
    })
    await assert.rejects(admin.updateFeatures(client, [{ name: 'unknown', level: 1 }]), {
      error: 'INVALID_UPDATE_VERSION',
    })
  }),
)
