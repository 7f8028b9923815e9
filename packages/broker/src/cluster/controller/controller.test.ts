import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  type CommitOutcome,
  type CommitRequest,
  DOCUMENT_PARTITIONS_MAX,
  emptyImage,
  encodePartitions,
  type MetadataImage,
  MetadataWatcher,
  NO_LEADER,
  partitionsKey,
  SUPPORTED_FEATURES,
} from '@ottla/metadata'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { type ControllerFixture, controllerFixture, equalLogs, plaintext } from '../../testing/controller-fixture.ts'
import type { AlterConfig, CreatePartitions, CreateTopic } from '../commands/controller-client.ts'
import { PRODUCER_ID_BLOCK, planProducerIds } from './broker-plans.ts'
import { Controller } from './controller.ts'

const NOW = { validateOnly: false }
const CHECK = { validateOnly: true }

const topic = (name: string, options: Partial<CreateTopic> = {}): CreateTopic => ({
  name,
  partitionCount: 1,
  replicationFactor: 1,
  assignments: [],
  configs: [],
  ...options,
})
const assigned = (...replicas: readonly (readonly number[])[]): Partial<CreateTopic> => ({
  partitionCount: -1,
  replicationFactor: -1,
  assignments: replicas.map((ids, index) => ({ index, replicas: ids })),
})
const errorOf = (outcome: unknown): ErrorName | null => (outcome instanceof ProtocolError ? outcome.error : null)

test('a created topic is in the metadata image when the call returns', async () => {
  await using broker = await controllerFixture({ others: [plaintext(2), plaintext(3)] })
  const [created] = await broker.client.createTopics(
    [topic('a', { partitionCount: 3, replicationFactor: 2, configs: [{ name: 'retention.ms', value: '5' }] })],
    NOW,
  )
  const image = broker.image().topicsByName.get('a')!
  assert.ok(!(created instanceof ProtocolError) && created?.id === image.id)
  assert.deepEqual([image.configs.get('retention.ms'), image.internal, image.partitions.length], ['5', false, 3])
  for (const partition of image.partitions) {
    assert.deepEqual(partition.isr, partition.replicas)
    assert.deepEqual([partition.leader, partition.leaderEpoch, partition.partitionEpoch], [partition.replicas[0], 0, 0])
  }
  assert.equal(broker.image().topicsById.get(image.id), image)
})

const REJECTED: readonly (readonly [ErrorName, CreateTopic])[] = [
  ['INVALID_TOPIC_EXCEPTION', topic('')],
  ['INVALID_TOPIC_EXCEPTION', topic('..')],
  ['INVALID_TOPIC_EXCEPTION', topic('a/b')],
  ['INVALID_TOPIC_EXCEPTION', topic('x'.repeat(250))],
  ['INVALID_TOPIC_EXCEPTION', topic('there_it.is')],
  ['TOPIC_ALREADY_EXISTS', topic('there.it.is')],
  ['TOPIC_ALREADY_EXISTS', topic('there.it.is', { partitionCount: 0 })],
  ['INVALID_CONFIG', topic('a', { configs: [{ name: 'retention.ms', value: null }] })],
  ['INVALID_CONFIG', topic('a', { configs: [{ name: 'no.such.key', value: '1' }] })],
  ['INVALID_CONFIG', topic('a', { configs: [{ name: 'segment.bytes', value: '1' }] })],
  ['INVALID_REQUEST', topic('a', { ...assigned([1]), replicationFactor: 1 })],
  ['INVALID_REQUEST', topic('a', { ...assigned([1]), partitionCount: 1 })],
  ['INVALID_REPLICA_ASSIGNMENT', topic('a', assigned([]))],
  ['INVALID_REPLICA_ASSIGNMENT', topic('a', assigned([9]))],
  ['INVALID_REPLICA_ASSIGNMENT', topic('a', assigned([1, 1]))],
  ['INVALID_REPLICA_ASSIGNMENT', topic('a', assigned([1, 2], [1]))],
  ['INVALID_REPLICA_ASSIGNMENT', topic('a', { ...assigned([1]), assignments: [{ index: 1, replicas: [1] }] })],
  [
    'INVALID_REPLICA_ASSIGNMENT',
    topic('a', {
      ...assigned([1]),
      assignments: [
        { index: 0, replicas: [1] },
        { index: 0, replicas: [1] },
      ],
    }),
  ],
  ['INVALID_REPLICATION_FACTOR', topic('a', { replicationFactor: 0 })],
  ['INVALID_REPLICATION_FACTOR', topic('a', { replicationFactor: -2 })],
  ['INVALID_REPLICATION_FACTOR', topic('a', { replicationFactor: 3 })],
  ['INVALID_PARTITIONS', topic('a', { partitionCount: 0 })],
  ['INVALID_PARTITIONS', topic('a', { partitionCount: -2 })],
  ['POLICY_VIOLATION', topic('a', { partitionCount: 10_001 })],
]
test('rejects each invalid topic creation request with the expected error, and writes no metadata', async () => {
  await using broker = await controllerFixture({ others: [plaintext(2)] })
  await broker.client.createTopics([topic('there.it.is')], NOW)
  const { revision } = broker.image()
  for (const [error, command] of REJECTED) {
    const [outcome] = await broker.client.createTopics([command], NOW)
    assert.equal(errorOf(outcome), error, JSON.stringify(command).slice(0, 120))
  }
  assert.equal(broker.image().revision, revision)
})

test("topic creation uses the broker's defaults, and accepts manual assignments unchanged", async () => {
  const settings = { 'num.partitions': '4', 'default.replication.factor': '1' }
  await using broker = await controllerFixture({ settings, others: [plaintext(2)] })
  const commands = [topic('a', { partitionCount: -1, replicationFactor: -1 }), topic('b', assigned([2, 1], [1, 2]))]
  const outcomes = await broker.client.createTopics(commands, NOW)
  assert.deepEqual(
    outcomes.map((one) => !(one instanceof ProtocolError) && [one.partitionCount, one.replicationFactor]),
    [
      [4, 1],
      [2, 2],
    ],
  )
  assert.deepEqual(
    broker
      .image()
      .topicsByName.get('b')!
      .partitions.map(({ replicas, leader }) => [replicas, leader]),
    [
      [[2, 1], 2],
      [[1, 2], 1],
    ],
  )
})

test('creates only the first topic if several topic names in one request collide', async () => {
  await using broker = await controllerFixture()
  const outcomes = await broker.client.createTopics([topic('a.b'), topic('a_b')], NOW)
  assert.deepEqual(outcomes.map(errorOf), [null, 'INVALID_TOPIC_EXCEPTION'])
})

test('a request with validateOnly does not change the metadata', async () => {
  await using broker = await controllerFixture()
  const { revision } = broker.image()
  assert.deepEqual((await broker.client.createTopics([topic('a')], CHECK)).map(errorOf), [null])
  assert.equal(broker.image().revision, revision)
})

test('creates, expands and deletes a topic with the maximum number of partitions, using several commits', async () => {
  await using broker = await controllerFixture()
  await broker.client.createTopics([topic('big', { partitionCount: 10_000 }), topic('small')].slice(0, 1), NOW)
  const { id, partitions } = broker.image().topicsByName.get('big')!
  assert.deepEqual([partitions.length, partitions[9_999]!.index], [10_000, 9_999])
  assert.ok(
    broker
      .image()
      .partitionsDocuments.get(id)!
      .every((document) => document.partitions.length <= DOCUMENT_PARTITIONS_MAX),
  )
  const grow: CreatePartitions = { name: 'big', count: 20_000, assignments: null }
  assert.deepEqual((await broker.client.createPartitions([grow], NOW)).map(errorOf), [null])
  assert.ok(
    broker
      .image()
      .topicsByName.get('big')!
      .partitions.every(({ index }, i) => index === i),
  )
  assert.deepEqual((await broker.client.deleteTopics([id])).map(errorOf), [null])
  const image = broker.image()
  assert.deepEqual([image.topicsById.size, image.topicsByName.size, image.partitionsDocuments.size], [0, 0, 0])
})

test('creates all topics of a large request', async () => {
  await using broker = await controllerFixture()
  const outcomes = await broker.client.createTopics(
    Array.from({ length: 300 }, (_, i) => topic(`t-${i}`)),
    NOW,
  )
  assert.ok(outcomes.every((outcome) => errorOf(outcome) === null))
  assert.equal(broker.image().topicsByName.size, 300)
})

test('CreatePartitions preserves existing partitions, and rejects an invalid count, assignment or topic', async () => {
  await using broker = await controllerFixture({ others: [plaintext(2)] })
  await broker.client.createTopics([topic('a', { partitionCount: 2 })], NOW)
  const before = broker.image().topicsByName.get('a')!.partitions
  const grow = async (count: number, assignments: number[][] | null) =>
    errorOf((await broker.client.createPartitions([{ name: 'a', count, assignments }], NOW))[0])
  assert.equal(await grow(2, null), 'INVALID_PARTITIONS')
  assert.equal(await grow(1, null), 'INVALID_PARTITIONS')
  assert.equal(await grow(4, [[1]]), 'INVALID_REPLICA_ASSIGNMENT')
  assert.equal(await grow(3, [[1, 2]]), 'INVALID_REPLICA_ASSIGNMENT')
  assert.equal(await grow(3, [[7]]), 'INVALID_REPLICA_ASSIGNMENT')
  assert.equal(await grow(3, [[2]]), null)
  const { id, partitions } = broker.image().topicsByName.get('a')!
  assert.deepEqual(partitions.slice(0, 2), before)
  assert.deepEqual([partitions[2]!.replicas, broker.image().partitionsDocuments.get(id)!.length], [[2], 1])
  const unknown = await broker.client.createPartitions([{ name: 'b', count: 3, assignments: null }], NOW)
  assert.deepEqual(unknown.map(errorOf), ['UNKNOWN_TOPIC_OR_PARTITION'])
})

test('a deleted topic’s name can be reused, and its topic id is no longer recognized', async () => {
  await using broker = await controllerFixture()
  await broker.client.createTopics([topic('a')], NOW)
  const { id } = broker.image().topicsByName.get('a')!
  assert.deepEqual((await broker.client.deleteTopics([id])).map(errorOf), [null])
  assert.deepEqual((await broker.client.deleteTopics([id])).map(errorOf), ['UNKNOWN_TOPIC_ID'])
  await broker.client.createTopics([topic('a')], NOW)
  assert.notEqual(broker.image().topicsByName.get('a')!.id, id)
})

test('producer ids are unique across a restart, and increase with the metadata store revision', async () => {
  const content = memoryContent()
  let end = 0
  for (let start = 0; start < 2; start++) {
    await using broker = await controllerFixture({ store: new MemoryStore({ content }) })
    for (let i = 0; i < 3; i++) {
      const { revision } = broker.image()
      const block = await broker.client.allocateProducerIds()
      assert.ok(!(block instanceof ProtocolError))
      assert.ok(block.first >= end && block.first >= revision * 1000)
      end = block.first + block.count
    }
  }
})

test('producer ids are not reused after a metadata restore, or by another cluster with identical metadata', () => {
  const firstIds = [1_700_000_000_000, 1_700_000_001_000].map((nowMs) => {
    const plan = planProducerIds({ ...emptyImage, revision: 13 }, nowMs)
    assert.ok('success' in plan)
    return plan.success.first
  })
  assert.ok(firstIds[1]! >= firstIds[0]! + PRODUCER_ID_BLOCK, firstIds.join())
})

test('a restarted broker keeps the cluster id, and gets a new broker epoch and leader epoch', async () => {
  const content = memoryContent()
  const first = await controllerFixture({ store: new MemoryStore({ content }) })
  await first.client.createTopics([topic('a')], NOW)
  const before = first.image()
  await first[Symbol.asyncDispose]()
  await using second = await controllerFixture({ store: new MemoryStore({ content }) })
  const after = second.image()
  assert.equal(after.clusterId, before.clusterId)
  assert.notEqual(after.clusterId, '')
  assert.ok(after.brokers.get(1)!.epoch > before.brokers.get(1)!.epoch)
  const [partition] = after.topicsByName.get('a')!.partitions
  assert.deepEqual([partition!.leader, partition!.leaderEpoch, partition!.partitionEpoch], [1, 1, 1])
})

/** Creates a topic with replicas on brokers 1 and 2. Broker 2 is the leader, and broker 1 is the preferred leader. */
async function ledByTheSecond(settings: { [key: string]: string }): Promise<ControllerFixture> {
  const broker = await controllerFixture({ others: [plaintext(2)], settings })
  await broker.client.createTopics([topic('a', assigned([1, 2]))], NOW)
  const { id, partitions } = broker.image().topicsByName.get('a')!
  const value = encodePartitions([{ ...partitions[0]!, leader: 2, leaderEpoch: 1 }])
  await broker.store.commit({ ifRevision: [], puts: [{ key: partitionsKey(id, 0), value }], deletes: [] })
  await broker.timers.settle()
  return broker
}

test('preferred leaders are elected after the rebalance interval, unless automatic rebalancing is disabled', async () => {
  for (const [enabled, expected] of [
    ['true', 1],
    ['false', 2],
  ] as const) {
    const settings = { 'auto.leader.rebalance.enable': enabled, 'leader.imbalance.check.interval.seconds': '5' }
    await using broker = await ledByTheSecond(settings)
    const leader = () => broker.image().topicsByName.get('a')!.partitions[0]!.leader
    await broker.timers.run(4000)
    assert.equal(leader(), 2)
    await broker.timers.run(2000)
    assert.equal(leader(), expected, enabled)
  }
})

const alter = (name: string, changes: AlterConfig['changes'], options: Partial<AlterConfig> = {}): AlterConfig => ({
  type: 'topic',
  name,
  complete: false,
  changes,
  ...options,
})
const set = (key: string, value: string) => ({ operation: 'set', key, value }) as const

test('topic settings support the SET, DELETE, APPEND and SUBTRACT operations', async () => {
  await using broker = await controllerFixture()
  await broker.client.createTopics([topic('a')], NOW)
  const configs = () => Object.fromEntries(broker.image().topicsByName.get('a')!.configs)
  const change = async (...changes: AlterConfig['changes'][number][]) =>
    errorOf((await broker.client.alterConfigs([alter('a', changes)], NOW))[0])
  assert.equal(await change(set('retention.ms', '5'), set('segment.ms', '6')), null)
  assert.equal(await change({ operation: 'append', key: 'cleanup.policy', value: 'compact' }), null)
  assert.deepEqual(configs(), { 'retention.ms': '5', 'segment.ms': '6', 'cleanup.policy': 'delete,compact' })
  assert.equal(await change({ operation: 'append', key: 'cleanup.policy', value: 'compact' }), null)
  assert.equal(await change({ operation: 'subtract', key: 'cleanup.policy', value: 'delete,compact' }), null)
  assert.equal(await change({ operation: 'delete', key: 'segment.ms', value: null }), null)
  assert.equal(await change({ operation: 'delete', key: 'flush.ms', value: null }), null)
  assert.deepEqual(configs(), { 'retention.ms': '5', 'cleanup.policy': '' })
  assert.equal(await change({ operation: 'append', key: 'retention.ms', value: '1' }), 'INVALID_CONFIG')
  assert.equal(await change(set('retention.ms', 'x')), 'INVALID_CONFIG')
  assert.equal(await change(set('nonsense', '1')), 'INVALID_CONFIG')
  await broker.client.alterConfigs([alter('a', [set('flush.ms', '1')], { complete: true })], NOW)
  assert.deepEqual(configs(), { 'flush.ms': '1' })
  assert.equal(errorOf((await broker.client.alterConfigs([alter('b', [])], NOW))[0]), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(errorOf((await broker.client.alterConfigs([alter('b!', [])], NOW))[0]), 'INVALID_TOPIC_EXCEPTION')
  const both = alter('b', [set('nonsense', '1')])
  assert.equal(errorOf((await broker.client.alterConfigs([both], NOW))[0]), 'INVALID_CONFIG')
})

test('deleting an unknown or unset setting succeeds', async () => {
  await using broker = await controllerFixture()
  await broker.client.createTopics([topic('a')], NOW)
  const unset = async (key: string) => {
    const changes = [{ operation: 'delete', key, value: null }] as const
    const [outcome] = await broker.client.alterConfigs([alter('a', changes)], NOW)
    return outcome instanceof ProtocolError ? outcome.message : null
  }
  assert.equal(await unset('retention.msec'), null)
  assert.equal(await unset('retention.ms'), null)
  assert.equal(await unset('message.format.version'), null, 'older scripts delete this setting')
})

test('rejects changes to the partition count or cleanup policy of an internal topic', async () => {
  await using broker = await controllerFixture()
  const offsets = '__consumer_offsets'
  const create = (configs: { name: string; value: string }[] = []) =>
    broker.client.createTopics([{ ...topic(offsets), configs }], NOW)
  assert.equal(errorOf((await create([{ name: 'cleanup.policy', value: 'delete' }]))[0]), 'INVALID_CONFIG')
  assert.equal(errorOf((await create())[0]), null)
  const policy = () => broker.image().topicsByName.get(offsets)!.configs.get('cleanup.policy')
  assert.equal(policy(), 'compact', 'the topic is compacted even if it was created manually')
  const growth = { name: offsets, count: 2, assignments: null }
  const [grown] = await broker.client.createPartitions([growth], NOW)
  assert.match(String(grown), /must have exactly 1 partitions: .* most of the stored groups and offsets/)
  const change = async (changes: AlterConfig['changes'], complete = false) =>
    errorOf((await broker.client.alterConfigs([alter(offsets, changes, { complete })], NOW))[0])
  assert.equal(await change([set('cleanup.policy', 'compact,delete')]), 'INVALID_CONFIG')
  assert.equal(await change([{ operation: 'delete', key: 'cleanup.policy', value: null }]), 'INVALID_CONFIG')
  assert.equal(await change([set('retention.ms', '1000')], true), 'INVALID_CONFIG', 'the request omits the policy')
  assert.equal(await change([set('retention.ms', '1000'), set('segment.ms', '9000')]), null)
  assert.equal(policy(), 'compact')
})

test('dynamic broker settings change the defaults that topics inherit', async () => {
  await using broker = await controllerFixture()
  const change = async (name: string, key: string, value: string) =>
    errorOf((await broker.client.alterConfigs([alter(name, [set(key, value)], { type: 'broker' })], NOW))[0])
  assert.equal(await change('', 'log.retention.ms', '1000'), null)
  assert.equal(broker.config().text('log.retention.ms'), '1000')
  assert.equal(await change('1', 'log.retention.ms', '2000'), null)
  assert.equal(broker.config().text('log.retention.ms'), '2000')
  assert.equal(await change('1', 'num.partitions', '2'), 'INVALID_REQUEST')
  assert.equal(await change('', 'log.retention.ms', 'x'), 'INVALID_REQUEST')
})

/** Creates a leaderless topic on brokers 1 and 2. Its only in-sync replica is on broker 2, which has failed. */
async function withoutLeader(): Promise<ControllerFixture> {
  const broker = await controllerFixture({ others: [plaintext(2)] })
  await broker.client.createTopics([topic('a', assigned([2, 1]))], NOW)
  const { id, partitions } = broker.image().topicsByName.get('a')!
  const value = encodePartitions([{ ...partitions[0]!, isr: [2] }])
  await broker.store.commit({ ifRevision: [], puts: [{ key: partitionsKey(id, 0), value }], deletes: [] })
  await broker.registrations[1]![Symbol.asyncDispose]()
  // A newly elected controller waits for one session timeout before it fences brokers, because the brokers may be
  // restarting.
  await broker.timers.run(10_000)
  assert.equal(broker.image().topicsByName.get('a')!.partitions[0]!.leader, NO_LEADER)
  return broker
}

test('only the active controller reports what a leaderless partition is waiting for', async () => {
  await using broker = await withoutLeader()
  assert.deepEqual(broker.controller.electionOutlooks(), [{ topic: 'a', partition: 0, awaited: [2], dueInMs: -1 }])
  const second = await secondController(broker)
  await using _watcher = second.watcher
  await using standby = second.controller
  assert.deepEqual(standby.electionOutlooks(), [])
})

test('a leaderless partition gets a leader as soon as its topic or the cluster allows unclean elections', async () => {
  const changes = [set('unclean.leader.election.enable', 'true')]
  for (const command of [alter('a', changes), alter('', changes, { type: 'broker' })]) {
    await using broker = await withoutLeader()
    assert.deepEqual((await broker.client.alterConfigs([command], NOW)).map(errorOf), [null])
    await broker.timers.settle()
    const [partition] = broker.image().topicsByName.get('a')!.partitions
    assert.deepEqual([partition!.leader, partition!.isr], [1, [1]], command.type)
  }
})

test('group and client metrics settings can be configured before the group or subscription exists', async () => {
  await using broker = await controllerFixture()
  const change = async (type: AlterConfig['type'], name: string, key: string, value: string) =>
    errorOf((await broker.client.alterConfigs([alter(name, [set(key, value)], { type })], NOW))[0])
  assert.equal(await change('group', 'g/1', 'share.record.lock.duration.ms', '20000'), null)
  assert.equal(broker.image().configs.get('group/g/1')!.values.get('share.record.lock.duration.ms'), '20000')
  assert.equal(await change('group', '', 'share.record.lock.duration.ms', '20000'), 'INVALID_REQUEST')
  assert.equal(await change('group', 'g', 'share.record.lock.duration.ms', '2000'), 'INVALID_CONFIG')
  assert.equal(await change('client-metrics', 's', 'interval.ms', '1'), 'INVALID_REQUEST')
  assert.equal(await change('client-metrics', 's', 'match', 'x=y'), 'INVALID_CONFIG')
})

test('a commit with an unknown outcome is reported as a timeout, is not retried, and does not affect later operations', async () => {
  await using broker = await controllerFixture()
  for (const fault of ['unknown, lost', 'unknown, applied'] as const) {
    broker.faults.nextCommit = fault
    const [outcome] = await broker.client.createTopics([topic(fault.slice(9))], NOW)
    assert.equal(errorOf(outcome), 'REQUEST_TIMED_OUT')
  }
  const outcomes = await broker.client.createTopics([topic('lost'), topic('applied')], NOW)
  assert.deepEqual(outcomes.map(errorOf), [null, 'TOPIC_ALREADY_EXISTS'])
})

test('a partially written topic creation or expansion stays invisible, and is cleaned up by the next controller', async () => {
  const content = memoryContent()
  const first = await controllerFixture({ store: new MemoryStore({ content }) })
  await first.client.createTopics([topic('a', { partitionCount: 2 })], NOW)
  const { id } = first.image().topicsByName.get('a')!
  const document = '{"v":1,"partitions":[[[1],[1],1,0,0]]}'
  const puts = [`partitions/${id}/000064`, 'partitions/AAAAAAAAAAAAAAAAAAAAAQ/000000'].map((key) => ({
    key,
    value: document,
  }))
  await first.store.commit({ ifRevision: [], puts, deletes: [] })
  await first[Symbol.asyncDispose]()
  await using second = await controllerFixture({ store: new MemoryStore({ content }) })
  assert.equal(second.image().topicsByName.get('a')!.partitions.length, 2)
  assert.deepEqual(
    [...second.image().partitionsDocuments].map(([topicId, documents]) => [topicId, documents.length]),
    [[id, 1]],
  )
})

test('the controller elects a new leader for a failed broker’s partition before it runs queued operations', async () => {
  await using broker = await controllerFixture({ others: [plaintext(2)] })
  await broker.client.createTopics([topic('led', assigned([2, 1]))], NOW)
  const creating = Array.from({ length: 100 }, (_, i) => broker.client.createTopics([topic(`t${i}`)], NOW))
  await broker.registrations[1]![Symbol.asyncDispose]()
  const isReplaced = ({ topicsByName }: MetadataImage) => topicsByName.get('led')!.partitions[0]!.leader === 1
  const image = await broker.watcher.until(isReplaced)
  assert.ok(image.topicsByName.size < 20, `${image.topicsByName.size} topics were created first`)
  assert.deepEqual(new Set((await Promise.all(creating)).flat().map(errorOf)), new Set([null]))
})

test('a controller that lost its lease rejects commands until it is re-elected', async () => {
  await using broker = await controllerFixture()
  const epoch = broker.image().controllerEpoch
  broker.store.loseLease(1)
  const [rejected] = await broker.client.createTopics([topic('a')], NOW)
  assert.equal(errorOf(rejected), 'NOT_CONTROLLER')
  await broker.controller.elected()
  assert.ok(broker.image().controllerEpoch > epoch)
  assert.deepEqual((await broker.client.createTopics([topic('a')], NOW)).map(errorOf), [null])
})

/**
 * When the test enables it, this store delays the response to the next commit, although the commit has already
 * succeeded.
 */
class SlowStore extends MemoryStore {
  readonly response = deferred<void>()
  isSlow = false

  override async commit(request: CommitRequest): Promise<CommitOutcome> {
    const outcome = await super.commit(request)
    if (this.isSlow) {
      this.isSlow = false
      await this.response.promise
    }
    return outcome
  }
}

test('an operation that began in an earlier controller epoch cannot commit in a later epoch', async () => {
  const store = new SlowStore()
  await using broker = await controllerFixture({ store })
  const epoch = broker.image().controllerEpoch
  await broker.timers.settle()
  store.isSlow = true
  const creating = broker.client.createTopics([topic('big', { partitionCount: 10_000 })], NOW)
  await broker.timers.settle()
  store.loseLease(1)
  await broker.watcher.until(({ controllerEpoch }) => controllerEpoch > epoch)
  await broker.controller.elected()
  assert.equal(broker.image().partitionsDocuments.size, 0, 'the partial topic was removed')
  store.response.resolve()
  assert.deepEqual((await creating).map(errorOf), ['NOT_CONTROLLER'])
  assert.deepEqual((await broker.client.createTopics([topic('big')], NOW)).map(errorOf), [null])
})

/** A store that can delay a commit: it reports an unknown outcome, and applies the commit when `arrive` is called. */
class DelayingStore extends MemoryStore {
  isDelayed: (request: CommitRequest) => boolean = () => false
  #delayed: CommitRequest | null = null

  override async commit(request: CommitRequest): Promise<CommitOutcome> {
    if (this.#delayed !== null || !this.isDelayed(request)) return super.commit(request)
    this.#delayed = request
    return { type: 'unknown' }
  }

  arrive(): Promise<CommitOutcome> {
    return super.commit(this.#delayed!)
  }
}

test('a delayed garbage collection commit does not delete documents that were written in the meantime', async () => {
  const store = new DelayingStore()
  await using broker = await controllerFixture({ store })
  await broker.client.createTopics([topic('a', { partitionCount: DOCUMENT_PARTITIONS_MAX })], NOW)
  const { id, partitions } = broker.image().topicsByName.get('a')!
  const garbage = { key: partitionsKey(id, DOCUMENT_PARTITIONS_MAX), value: encodePartitions(partitions) }
  await store.commit({ ifRevision: [], puts: [garbage], deletes: [] })
  store.isDelayed = ({ deletes }) => deletes.includes(garbage.key)
  const epoch = broker.image().controllerEpoch
  store.loseLease(1)
  await broker.watcher.until(({ controllerEpoch }) => controllerEpoch > epoch)
  await broker.controller.elected()
  const grow: CreatePartitions = { name: 'a', count: 2 * DOCUMENT_PARTITIONS_MAX, assignments: null }
  assert.deepEqual((await broker.client.createPartitions([grow], NOW)).map(errorOf), [null])
  assert.deepEqual(await store.arrive(), { type: 'conflict' })
})

test('a delayed commit that adds partitions does not overwrite partitions that were added in the meantime', async () => {
  const store = new DelayingStore()
  await using broker = await controllerFixture({ store })
  await broker.client.createTopics([topic('a')], NOW)
  const { id } = broker.image().topicsByName.get('a')!
  const lastDocument = partitionsKey(id, Math.floor(9_999 / DOCUMENT_PARTITIONS_MAX) * DOCUMENT_PARTITIONS_MAX)
  store.isDelayed = ({ puts }) => puts.some(({ key }) => key === lastDocument)
  const grow: CreatePartitions = { name: 'a', count: 10_000, assignments: null }
  assert.deepEqual((await broker.client.createPartitions([grow], NOW)).map(errorOf), ['REQUEST_TIMED_OUT'])
  assert.deepEqual((await broker.client.createPartitions([grow], NOW)).map(errorOf), [null])
  assert.deepEqual(await store.arrive(), { type: 'conflict' })
})

test('only one of two controllers is active, and the standby takes over when the active one stops', async () => {
  await using first = await controllerFixture()
  const second = await secondController(first)
  await first.client.createTopics([topic('a')], NOW)
  await second.watcher.reached(first.image().revision)
  assert.deepEqual([first.controller.isActive, second.controller.isActive], [true, false])
  assert.deepEqual((await second.controller.createTopics([topic('b')], NOW)).map(errorOf), ['NOT_CONTROLLER'])
  await first.controller[Symbol.asyncDispose]()
  await second.controller.elected()
  assert.deepEqual((await second.controller.createTopics([topic('b')], NOW)).map(errorOf), [null])
  assert.equal(second.watcher.image.controllerId, 2)
  await second.controller[Symbol.asyncDispose]()
  await second.watcher[Symbol.asyncDispose]()
})

test('a broker can shut down while it is waiting to be elected controller', async () => {
  await using first = await controllerFixture()
  const second = await secondController(first)
  await first.client.createTopics([topic('a')], NOW)
  await second.controller[Symbol.asyncDispose]()
  await second.watcher[Symbol.asyncDispose]()
})

async function secondController({ store, config, timers }: ControllerFixture) {
  const onFailure = (error: unknown): void => assert.fail(String(error))
  const watcher = await MetadataWatcher.open({ store, onImage: () => undefined, onFailure })
  const [random, logger] = [seededRandom('second'), new MemoryLogger()]
  const features = SUPPORTED_FEATURES
  const shared = { store, watcher, features, config, random, clock: timers, timers, logger, onFailure }
  const options = { ...shared, brokerId: 2, replicaLogs: equalLogs, transfers: { prepare: () => null } }
  const controller = new Controller(options)
  controller.joinElection()
  return { watcher, controller }
}
