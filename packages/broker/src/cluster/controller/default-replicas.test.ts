import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig, TopicConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { decodeTopic } from '@ottla/metadata/testing/internals.ts'
import { ProtocolError } from '@ottla/protocol'
import { clusterImage } from '../../testing/plan-image.ts'
import type { CreateTopic } from '../commands/controller-client.ts'
import { planAlterConfig } from './config-plans.ts'
import { planCreateTopics } from './topic-plans.ts'

interface Machines {
  /** The machine of each broker, in order of broker id starting at 1, or null for a broker that reports no machine. */
  readonly machines: readonly (string | null)[]
  readonly hosts?: readonly string[]
  readonly stopped?: readonly number[]
}

function clusterOf({ machines, hosts = [], stopped = [] }: Machines): MetadataImage {
  const brokers = machines.map((_, i) => i + 1)
  const image = clusterImage([{ replicas: [1], isr: [1] }], { brokers, fenced: stopped })
  const withHosts = Array.from(image.brokers.values(), (broker) => {
    const host = hosts[broker.id - 1] ?? broker.listeners[0]!.host
    return [broker.id, { ...broker, listeners: [{ ...broker.listeners[0]!, host }] }] as const
  })
  const supports = withHosts.map(([id, { incarnation }]) => {
    const machine = machines[id - 1]
    return [id, { incarnation, ranges: new Map(), ...(machine !== null && { machine: machine! }) }] as const
  })
  return { ...image, brokers: new Map(withHosts), supports: new Map(supports) }
}

/** The replicas and the `min.insync.replicas` of a new topic. */
function created(
  image: MetadataImage,
  { settings = {}, command = {} }: { settings?: { [key: string]: string }; command?: Partial<CreateTopic> } = {},
): [replicas: number, minInSync: string | undefined] {
  const whole = { name: 'new', partitionCount: 1, replicationFactor: -1, assignments: [], configs: [], ...command }
  const context = {
    config: loadConfig({ overrides: settings }).config,
    newTopicId: () => 'BBBBBBBBBBBBBBBBBBBBBQ',
    random: () => 0,
  }
  const [plan] = planCreateTopics(image, [whole], context)
  if (plan === undefined || plan instanceof ProtocolError) throw plan
  const { replicationFactor, configs, defaults } = plan.success
  assert.equal(configs.size, whole.configs.length, 'the topic has only the overrides of its request')
  return [replicationFactor, configs.get('min.insync.replicas') ?? defaults?.get('min.insync.replicas')]
}

const THREE = clusterOf({ machines: ['a', 'b', 'c'] })

test('the default replication factor is the number of machines, at most 3, and a factor of 3 sets min.insync.replicas=2', () => {
  assert.deepEqual(created(clusterOf({ machines: ['a'] })), [1, undefined])
  assert.deepEqual(created(clusterOf({ machines: ['a', 'b'] })), [2, undefined])
  assert.deepEqual(created(THREE), [3, '2'])
  assert.deepEqual(created(clusterOf({ machines: ['a', 'b', 'c', 'd', 'e'] })), [3, '2'])
})

test('brokers on the same machine are counted once for the default replication factor', () => {
  assert.deepEqual(created(clusterOf({ machines: ['a', 'a', 'a'] })), [1, undefined])
  assert.deepEqual(created(clusterOf({ machines: ['a', 'a', 'b', 'b'] })), [2, undefined])
  const hosts = ['10.0.0.1', '10.0.0.1', '10.0.0.1']
  assert.deepEqual(
    created(clusterOf({ machines: [null, null, null], hosts })),
    [1, undefined],
    'the brokers report no machine',
  )
})

test('three replicas get a minimum of 2, wherever the factor comes from', () => {
  assert.deepEqual(created(THREE, { settings: { 'default.replication.factor': '3' } }), [3, '2'])
  assert.deepEqual(created(THREE, { command: { replicationFactor: 3 } }), [3, '2'])
  assert.deepEqual(created(THREE, { command: { replicationFactor: 2 } }), [2, undefined])
  const assignments = [{ index: 0, replicas: [1, 2, 3] }]
  assert.deepEqual(created(THREE, { command: { partitionCount: -1, assignments } }), [3, '2'])
})

test('an explicitly configured value takes precedence over the computed default', () => {
  assert.deepEqual(created(THREE, { settings: { 'default.replication.factor': '1' } }), [1, undefined])
  assert.deepEqual(created(THREE, { settings: { 'min.insync.replicas': '1' } }), [3, undefined])
  assert.deepEqual(created(THREE, { command: { replicationFactor: 1 } }), [1, undefined])
  const configs = [{ name: 'min.insync.replicas', value: '1' }]
  assert.deepEqual(created(THREE, { command: { configs } }), [3, '1'])
})

test('a topic that is created while a machine is restarting gets the full replication factor', () => {
  assert.deepEqual(created(clusterOf({ machines: ['a', 'b', 'c'], stopped: [2] })), [3, '2'])
  assert.deepEqual(created(clusterOf({ machines: ['a', 'b'], stopped: [1] })), [2, undefined])
})

test('a new topic is writable even if the brokers on most machines are stopped', () => {
  assert.deepEqual(created(clusterOf({ machines: ['a', 'b', 'c'], stopped: [2, 3] })), [2, undefined])
})

test('a rebooted machine is counted once, even if only one of its brokers has restarted', () => {
  const hosts = ['10.0.0.1', '10.0.0.1', '10.0.0.1']
  const machines = ['second boot', 'first boot', 'first boot']
  assert.deepEqual(created(clusterOf({ machines, hosts, stopped: [2, 3] })), [1, undefined])
})

const MIN = 'min.insync.replicas'

/**
 * Applies AlterConfigs requests, each of which replaces all overrides, to a topic with three replicas. Returns the
 * stored document.
 */
function replaced(stored: object, ...requests: Record<string, string>[]): string {
  let text = JSON.stringify({ v: 1, name: 't', partitions: 1, ...stored })
  const [plain] = clusterImage([{}]).topicsById.values()
  for (const values of requests) {
    const { configs, defaults } = decodeTopic('t', text)
    const image = { ...THREE, topicsByName: new Map([['t', { ...plain!, configs, defaults }]]) }
    const changes = Object.entries(values).map(([key, value]) => ({ key, operation: 'set', value }) as const)
    const context = { config: loadConfig({}).config, newTierId: () => '' }
    const plan = planAlterConfig(image, { type: 'topic', name: 't', complete: true, changes }, context)
    if (plan instanceof ProtocolError) throw plan
    text = plan.sets[0]?.puts[0]?.value ?? text
  }
  return text
}

const AUTOMATIC = { configs: { [MIN]: '2' }, defaults: { [MIN]: '2' }, inherited: [MIN] }
const RETENTION = { 'retention.ms': '9' }
const REPLACEMENTS: [
  rule: string,
  stored: object,
  requests: Record<string, string>[],
  minimum: number,
  isOverride: boolean,
][] = [
  ['the automatic minimum survives a request that omits it', AUTOMATIC, [RETENTION], 2, false],
  ['an override takes precedence over the automatic minimum', AUTOMATIC, [{ [MIN]: '1' }], 1, true],
  ['an override with the automatic value is an override', AUTOMATIC, [{ [MIN]: '2' }], 2, true],
  ['the automatic minimum returns when an override is removed', AUTOMATIC, [{ [MIN]: '1' }, RETENTION], 2, false],
  ['the minimum that 0.6.0 added survives a request that omits it', { configs: { [MIN]: '2' } }, [RETENTION], 2, false],
  ['a topic without an automatic minimum gets none', { configs: {} }, [RETENTION], 1, false],
  ['a minimum that a client has written can be removed', { configs: {} }, [{ [MIN]: '2' }, RETENTION], 1, false],
]
for (const [rule, stored, requests, minimum, isOverride] of REPLACEMENTS) {
  test(rule, () => {
    const text = replaced(stored, ...requests)
    const { configs, defaults } = decodeTopic('t', text)
    assert.equal(new TopicConfig(loadConfig({}).config, configs, defaults).number(MIN), minimum)
    assert.equal(configs.has(MIN), isOverride)
    assert.equal(Number(JSON.parse(text).configs[MIN] ?? 1), minimum, 'earlier releases read the same minimum')
  })
}

test('a broker setting replaces the automatic minimum, but not the safeguards of a topic', () => {
  const { configs, defaults } = decodeTopic('t', replaced(AUTOMATIC, { 'default.write.caching': 'false' }))
  const broker = loadConfig({ overrides: { [MIN]: '3', 'log.write.caching': 'true' } }).config
  const topic = new TopicConfig(broker, configs, defaults)
  assert.deepEqual([configs.size, topic.number(MIN), topic.boolean('write.caching')], [0, 3, false])
  assert.throws(() => replaced(AUTOMATIC, { 'default.write.caching': 'true' }), { error: 'INVALID_CONFIG' })
})
