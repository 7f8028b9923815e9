import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { loadConfig } from '@ottla/config'
import {
  configDocumentKey,
  decodePartitions,
  encodeConfig,
  type MetadataImage,
  type PartitionImage,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { clusterImage, written } from '../../testing/plan-image.ts'
import type { CreatePartitions, CreateTopic } from '../commands/controller-client.ts'
import { type PlanningContext, planCreatePartitions, planCreateTopics } from './topic-plans.ts'

const CONTEXT: PlanningContext = {
  config: loadConfig({ overrides: {} }).config,
  newTopicId: () => 'BBBBBBBBBBBBBBBBBBBBBQ',
  random: () => 0,
}

/** Returns an image of three brokers, in which broker 1 is in controlled shutdown and still leads partitions. */
function whileOneStops(): MetadataImage {
  const alive = [1, 2, 3].map((id) => [id, { incarnation: `i${id}`, stopping: id === 1, revision: 15 }] as const)
  return { ...clusterImage([{ leader: 2, isr: [2, 3] }]), sessions: new Map(alive) }
}

function created(image: MetadataImage, command: Partial<CreateTopic>): readonly PartitionImage[] {
  const whole = { name: 'new', partitionCount: -1, replicationFactor: -1, assignments: [], configs: [], ...command }
  const [plan] = planCreateTopics(image, [whole], CONTEXT)
  if (plan === undefined || plan instanceof ProtocolError) throw plan
  return written(image, plan.sets).topicsByName.get('new')!.partitions
}

/** The partitions that are added to topic `t`, which has one partition. */
function added(image: MetadataImage, command: Omit<CreatePartitions, 'name'>): readonly PartitionImage[] {
  const [plan] = planCreatePartitions(image, [{ name: 't', ...command }], CONTEXT)
  if (plan === undefined || plan instanceof ProtocolError) throw plan
  return written(image, plan.sets).topicsByName.get('t')!.partitions.slice(1)
}

function assertNotLedByWhoStops(partitions: readonly PartitionImage[]): void {
  for (const { leader, isr } of partitions) {
    assert.ok(leader > 1, `led by ${leader}`)
    assert.deepEqual(isr.toSorted(), [2, 3])
  }
}

test('rejects topic names that differ only in case if the file system is case-insensitive', () => {
  const image = clusterImage([{}])
  const commands = ['T', 'new', 'New'].map((name) => ({
    name,
    partitionCount: 1,
    replicationFactor: 1,
    assignments: [],
    configs: [],
  }))
  const rejected = (ignoresCase: boolean): string[] =>
    planCreateTopics(image, commands, { ...CONTEXT, ignoresCase })
      .filter((plan) => plan instanceof ProtocolError)
      .map(({ message }) => message.match(/'.*existing topic \w+/)![0])
  assert.deepEqual(rejected(false), [])
  assert.deepEqual(rejected(true), ["'T' collides with existing topic t", "'New' collides with existing topic new"])
})

test('a topic that is created while a broker is stopping is led by the remaining brokers', () => {
  const partitions = created(whileOneStops(), { partitionCount: 6, replicationFactor: 3 })
  assertNotLedByWhoStops(partitions)
  assert.deepEqual(partitions[0]!.replicas.toSorted(), [1, 2, 3], 'the stopping broker is still assigned replicas')
  assertNotLedByWhoStops(created(whileOneStops(), { assignments: [{ index: 0, replicas: [1, 2, 3] }] }))
})

test('partitions that are added while a broker is stopping are led by the remaining brokers', () => {
  assertNotLedByWhoStops(added(whileOneStops(), { count: 7, assignments: null }))
})

test('rejects a new partition whose replicas are all on stopping brokers', () => {
  const assignments = [{ index: 0, replicas: [1] }]
  assert.throws(() => created(whileOneStops(), { assignments }), { error: 'INVALID_REPLICA_ASSIGNMENT' })
})

test('offline replicas of a new partition join the ELR, unless the ISR is large enough to commit records', () => {
  const assignments = [{ index: 0, replicas: [1, 2, 3] }]
  const withMinimum = (value: string) => {
    const [partition] = created(whileOneStops(), { assignments, configs: [{ name: 'min.insync.replicas', value }] })
    return [partition!.isr, partition!.elr]
  }
  assert.deepEqual(withMinimum('2'), [[2, 3], undefined])
  assert.deepEqual(withMinimum('3'), [[2, 3], [1]])
})

test('partitions added while partition 0 is being reassigned use the target replication factor', () => {
  const moving = { replicas: [3, 4, 1, 2], isr: [1, 2], addingReplicas: [3, 4], removingReplicas: [1, 2] }
  const image = clusterImage([moving], { brokers: [1, 2, 3, 4] })
  const factors = added(image, { count: 4, assignments: null }).map(({ replicas }) => replicas.length)
  assert.deepEqual(factors, [2, 2, 2])
  assert.deepEqual(added(image, { count: 2, assignments: [[4, 1]] })[0]!.replicas, [4, 1])
})

test('single-partition topics spread their leaders and first followers over all brokers', () => {
  const image = clusterImage([{}], { brokers: [1, 2, 3, 4, 5] })
  const random = seededRandom('topics of one partition')
  const commands = Array.from({ length: 2000 }, (_, i) => {
    return { name: `topic-${i}`, partitionCount: 1, replicationFactor: 3, assignments: [], configs: [] }
  })
  const counts = new Map<string, number>()
  for (const plan of planCreateTopics(image, commands, { ...CONTEXT, random: (below) => random.below(below) })) {
    assert.ok(!(plan instanceof ProtocolError))
    const document = plan.sets[0]!.puts.find(({ key }) => key.startsWith('partitions/'))!
    const [{ replicas }] = decodePartitions(document.key, document.value, 0) as [PartitionImage]
    const pair = `${replicas[0]} then ${replicas[1]}`
    counts.set(pair, (counts.get(pair) ?? 0) + 1)
  }
  assert.equal(counts.size, 20, 'each broker fails over to every other broker')
  for (const [pair, count] of counts) assert.ok(count > 60 && count < 150, `${pair}: ${count} of 100`)
})

test('limits the number of new partitions in one request', () => {
  const image = clusterImage([{}])
  const grown = (...counts: readonly number[]) =>
    planCreatePartitions(
      image,
      counts.map((count) => ({ name: 't', count, assignments: null })),
      CONTEXT,
    ).map((plan) => (plan instanceof ProtocolError ? plan.error : 'NONE'))
  assert.deepEqual(grown(10_001), ['NONE'])
  assert.deepEqual(grown(10_002), ['POLICY_VIOLATION'])
  assert.deepEqual(grown(5_001, 5_002), ['POLICY_VIOLATION', 'POLICY_VIOLATION'])
})

/** Brokers with one log directory each, some of which are cordoned by dynamic settings or by configuration files. */
function cordoned(options: { dynamic?: { [broker: number]: string }; inFile?: readonly number[] }): MetadataImage {
  const { dynamic = {}, inFile = [] } = options
  const image = clusterImage([{}])
  const incarnations = inFile.map((id) => [id, { incarnation: `i${id}`, ranges: new Map(), cordoned: ['*'] }] as const)
  const data = [1, 2, 3].map(
    (id) => [id, { generation: 1, directories: new Map([['d', '/data']]), revision: 1 }] as const,
  )
  const puts = Object.entries(dynamic).map(([id, value]) => ({
    key: configDocumentKey('broker', id),
    value: encodeConfig(new Map([['cordoned.log.dirs', value]])),
  }))
  const changed = written(image, [{ ifRevision: [], puts, deletes: [] }])
  return { ...changed, supports: new Map(incarnations), brokerData: new Map(data) }
}

test('a broker whose log directories are all cordoned gets no new replicas', () => {
  const image = cordoned({ dynamic: { 1: '/data' }, inFile: [2] })
  assert.deepEqual(
    created(image, { partitionCount: 3, replicationFactor: 1 }).map(({ replicas }) => replicas),
    [[3], [3], [3]],
  )
  assert.throws(() => created(image, { replicationFactor: 2 }), { error: 'INVALID_REPLICATION_FACTOR' })
  assert.throws(() => created(image, { assignments: [{ index: 0, replicas: [3, 2] }] }), {
    error: 'INVALID_REPLICA_ASSIGNMENT',
  })
  const none = cordoned({ dynamic: { 1: '*', 2: '/data', 3: '*' } })
  assert.throws(() => created(none, {}), { error: 'INVALID_REPLICATION_FACTOR', message: /cordoned/ })
  const openAgain = cordoned({ dynamic: { 2: '' }, inFile: [2] })
  assert.equal(created(openAgain, { replicationFactor: 3 })[0]!.replicas.length, 3)
})
