import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { TOPIC_KEYS } from '@ottla/config'
import type { AlteredResourceType } from '../cluster/commands/controller-client.ts'
import { call, type Denied, errorsOf } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture } from '../testing/controller-fixture.ts'
import { describeConfigs } from './32-describe-configs.ts'

/** The settings that a topic lists even if they are not set. */
const LISTED = [...TOPIC_KEYS.values()].filter(({ internal }) => !internal).map(({ name }) => name)

async function withTopic(settings: { [key: string]: string } = {}): Promise<ControllerFixture> {
  const broker = await controllerFixture({ settings })
  const configs = [{ name: 'cleanup.policy', value: 'delete' }]
  await broker.client.createTopics([{ name: 'a', partitionCount: 1, replicationFactor: 1, assignments: [], configs }], {
    validateOnly: false,
  })
  return broker
}

const resource = (resourceType: number, resourceName: string, ...configurationKeys: string[]) => ({
  resourceType,
  resourceName,
  configurationKeys: configurationKeys.length === 0 ? null : configurationKeys,
})

function send(
  broker: ControllerFixture,
  resources: ReturnType<typeof resource>[],
  options: { version?: number; denied?: Denied; request?: object } = {},
) {
  const { version = 4, denied = [], request = {} } = options
  return call(describeConfigs({ ...broker, logger: new MemoryLogger() }), {
    version,
    request: { resources, ...request },
    denied,
  })
}

async function set(
  broker: ControllerFixture,
  type: AlteredResourceType,
  name: string,
  [key, value]: [string, string],
): Promise<void> {
  const command = { type, name, complete: false, changes: [{ operation: 'set', key, value } as const] }
  assert.deepEqual(await broker.client.alterConfigs([command], { validateOnly: false }), [null])
}

for (const version of [1, 2, 3, 4]) {
  test(`version ${version} returns a topic's settings with their sources`, async () => {
    await using broker = await withTopic()
    const { results } = await send(broker, [resource(2, 'a')], { version })
    const configs = new Map(results[0]!.configs.map((config) => [config.name, config]))
    assert.deepEqual([[...configs.keys()], configs.has('internal.segment.bytes')], [LISTED, false])
    assert.deepEqual([configs.get('cleanup.policy')!.value, configs.get('cleanup.policy')!.configSource], ['delete', 1])
    const segment = configs.get('segment.bytes')!
    assert.deepEqual(
      [segment.value, segment.configSource, segment.readOnly, segment.synonyms],
      ['1073741824', 5, false, []],
    )
    assert.equal(segment.configType, version >= 3 ? 3 : 0)
  })
}

test('returns listener-specific settings, but hides their secret values', async () => {
  const settings = {
    'listener.name.front.ssl.client.auth': 'required',
    'listener.name.front.plain.sasl.jaas.config': 'PlainLoginModule required user_a="hush";',
    'listener.name.front.com.acme.key': 'hush',
    'listener.name.front.plain.connections.max.reauth.ms': '5',
  }
  await using broker = await withTopic(settings)
  const { results } = await send(broker, [resource(4, '1')], { request: { includeSynonyms: true } })
  const shown = results[0]!.configs.filter(({ name }) => name.startsWith('listener.name.'))
  assert.deepEqual(
    shown.map(({ name, value, isSensitive, readOnly }) => [name.slice(20), value, isSensitive, readOnly]),
    [
      ['ssl.client.auth', 'required', false, true],
      ['plain.sasl.jaas.config', null, true, true],
      ['com.acme.key', null, true, true],
      ['plain.connections.max.reauth.ms', '5', false, true],
    ],
  )
  assert.deepEqual(
    shown[0]!.synonyms.map(({ name, value, source }) => [name, value, source]),
    [
      ['listener.name.front.ssl.client.auth', 'required', 4],
      ['ssl.client.auth', 'none', 5],
    ],
  )
  assert.doesNotMatch(JSON.stringify(results), /hush/)
})

test('only requested settings are returned, and unknown ones are omitted', async () => {
  await using broker = await withTopic()
  const { results } = await send(broker, [resource(2, 'a', 'retention.ms', 'nonsense')])
  assert.deepEqual(
    results[0]!.configs.map(({ name }) => name),
    ['retention.ms'],
  )
})

test('a resource that is listed twice is returned once, with all requested settings', async () => {
  await using broker = await withTopic()
  const keysOf = async (...resources: ReturnType<typeof resource>[]) =>
    (await send(broker, resources)).results.map(({ configs }) => configs.map(({ name }) => name).toSorted())
  const [policy, segment] = [resource(2, 'a', 'cleanup.policy'), resource(2, 'a', 'segment.bytes')]
  assert.deepEqual(await keysOf(policy, segment, policy), [['cleanup.policy', 'segment.bytes']])
  assert.deepEqual(await keysOf(policy, resource(2, 'a')), [LISTED])
})

test('synonyms are listed in order of precedence', async () => {
  await using broker = await withTopic({ 'log.segment.bytes': '2000000' })
  await set(broker, 'broker', '', ['log.segment.bytes', '3000000'])
  const request = { includeSynonyms: true }
  const { results } = await send(broker, [resource(2, 'a', 'segment.bytes'), resource(4, '1', 'log.segment.bytes')], {
    request,
  })
  for (const { configs } of results) {
    assert.deepEqual([configs[0]!.value, configs[0]!.configSource], ['3000000', 3])
    assert.deepEqual(
      configs[0]!.synonyms.map(({ value, source }) => [value, source]),
      [
        ['3000000', 3],
        ['2000000', 4],
        ['1073741824', 5],
      ],
    )
  }
})

test('returns the static and read-only settings of a broker, and never returns a secret value', async () => {
  await using broker = await withTopic({ 'num.partitions': '3', 'ssl.key.password': 'hush-hush' })
  const request = { includeSynonyms: true }
  const { results } = await send(broker, [resource(4, '1')], { request })
  const configs = new Map(results[0]!.configs.map((config) => [config.name, config]))
  assert.deepEqual(
    [
      configs.get('num.partitions')!.value,
      configs.get('num.partitions')!.configSource,
      configs.get('num.partitions')!.readOnly,
    ],
    ['3', 4, true],
  )
  assert.equal(configs.get('log.retention.ms')!.readOnly, false)
  const password = configs.get('ssl.key.password')!
  assert.deepEqual([password.value, password.isSensitive, password.synonyms[0]!.value], [null, true, null])
  assert.ok(!JSON.stringify(results).includes('hush-hush'))
  assert.equal(configs.has('group.share.enable'), false)
})

test('describing the cluster-wide broker defaults returns only dynamic settings', async () => {
  await using broker = await withTopic()
  assert.deepEqual((await send(broker, [resource(4, '')])).results[0]!.configs, [])
  await set(broker, 'broker', '', ['message.max.bytes', '5'])
  const [result] = (await send(broker, [resource(4, '')])).results
  assert.deepEqual(
    result!.configs.map(({ name, value, configSource }) => [name, value, configSource]),
    [['message.max.bytes', '5', 3]],
  )
})

test('returns the configured values of groups and client metrics, and the defaults for unset settings', async () => {
  await using broker = await withTopic({ 'group.share.record.lock.duration.ms': '31000' })
  await set(broker, 'group', 'g', ['consumer.session.timeout.ms', '50000'])
  const { results } = await send(broker, [
    resource(32, 'g', 'consumer.session.timeout.ms', 'share.record.lock.duration.ms'),
    resource(16, 's', 'interval.ms'),
  ])
  assert.deepEqual(
    results.flatMap(({ configs }) => configs.map(({ value, configSource }) => [value, configSource])),
    [
      ['50000', 8],
      ['31000', 4],
      ['300000', 5],
    ],
  )
})

test('a group setting lists the corresponding broker setting as a synonym', async () => {
  await using broker = await withTopic({ 'group.share.heartbeat.interval.ms': '6000' })
  await set(broker, 'group', 'g', ['share.delivery.count.limit', '4'])
  const names = ['share.delivery.count.limit', 'share.heartbeat.interval.ms', 'share.isolation.level']
  const { results } = await send(broker, [resource(32, 'g', ...names)], { request: { includeSynonyms: true } })
  const synonyms = results[0]!.configs.map((config) =>
    config.synonyms.map(({ name, value, source }) => `${source} ${name}=${value}`),
  )
  assert.deepEqual(synonyms, [
    ['8 share.delivery.count.limit=4', '5 group.share.delivery.count.limit=5'],
    ['4 group.share.heartbeat.interval.ms=6000', '5 group.share.heartbeat.interval.ms=5000'],
    ['5 share.isolation.level=read_committed'],
  ])
})

test('returns a separate error for each resource', async () => {
  await using broker = await withTopic()
  const resources = [
    resource(2, 'b'),
    resource(2, 'b b'),
    resource(4, '2'),
    resource(4, 'x'),
    resource(32, ''),
    resource(16, ''),
    resource(8, '1'),
    resource(8, ''),
  ]
  const { results } = await send(broker, resources)
  assert.deepEqual(errorsOf(results), [
    ...[
      'UNKNOWN_TOPIC_OR_PARTITION',
      'INVALID_TOPIC_EXCEPTION',
      'INVALID_REQUEST',
      'INVALID_REQUEST',
      'INVALID_REQUEST',
    ],
    ...['INVALID_REQUEST', 'NONE', 'INVALID_REQUEST'],
  ])
})

test('an unknown resource type fails the whole request', async () => {
  await using broker = await withTopic()
  assert.deepEqual(errorsOf((await send(broker, [resource(2, 'a'), resource(7, 'x')])).results), [
    'INVALID_REQUEST',
    'INVALID_REQUEST',
  ])
})

test('DescribeConfigs requires authorization for each resource', async () => {
  await using broker = await withTopic()
  const denied: Denied = [
    ['describeConfigs', 'topic', 'a'],
    ['describeConfigs', 'cluster', 'kafka-cluster'],
    ['describeConfigs', 'group', 'g'],
  ]
  const { results } = await send(broker, [resource(2, 'a'), resource(4, '1'), resource(32, 'g'), resource(16, 's')], {
    denied,
  })
  assert.deepEqual(errorsOf(results), [
    'TOPIC_AUTHORIZATION_FAILED',
    'CLUSTER_AUTHORIZATION_FAILED',
    'GROUP_AUTHORIZATION_FAILED',
    'CLUSTER_AUTHORIZATION_FAILED',
  ])
})

test('documentation is returned if requested', async () => {
  await using broker = await withTopic()
  const documented = async (request: object) =>
    (await send(broker, [resource(2, 'a', 'retention.ms')], { request })).results[0]!.configs[0]!.documentation
  assert.match((await documented({ includeDocumentation: true })) ?? '', /after its last append/)
  assert.equal(await documented({}), null)
  const threads = await send(broker, [resource(4, '1', 'num.io.threads')], { request: { includeDocumentation: true } })
  assert.match(
    threads.results[0]!.configs[0]!.documentation ?? '',
    /^Has no effect: a broker runs on a single event loop/,
  )
})

test('a URL setting that contains a password is marked as sensitive', async () => {
  await using broker = await controllerFixture({
    settings: { 'console.schema.registry.url': 'http://u:secret@registry:8081' },
  })
  const requested = resource(4, String(broker.brokerId), 'console.schema.registry.url')
  const { results } = await send(broker, [requested], { request: { includeSynonyms: true } })
  const [found] = results[0]!.configs
  assert.deepEqual([found!.value, found!.isSensitive], [null, true])
  assert.equal(JSON.stringify(results).includes('secret'), false)
})

for (const [settings, source] of [
  [{ 'node.id': '1' }, 4],
  [{ 'broker.id': '1' }, 4],
  [{}, 5],
] as const) {
  test(`broker.id and node.id both report the id of a broker with ${JSON.stringify(settings)}`, async () => {
    await using broker = await controllerFixture({ settings })
    const { results } = await send(broker, [resource(4, '1', 'broker.id', 'node.id')])
    const described = results[0]!.configs.map(({ value, configSource }) => `${value} from ${configSource}`)
    assert.deepEqual(described, [`1 from ${source}`, `1 from ${source}`])
  })
}

test('version 0 marks every value of a topic as a default, except its overrides', async () => {
  await using broker = await withTopic({ 'log.retention.ms': '9' })
  const { results } = await send(broker, [resource(2, 'a')], { version: 0 })
  assert.deepEqual(
    results[0]!.configs.filter(({ isDefault }) => !isDefault).map(({ name }) => name),
    ['cleanup.policy'],
  )
})
