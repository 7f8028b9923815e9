import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BrokerConfig } from './broker-config.ts'
import { loadConfig } from './load.ts'
import { tieringChangeProblem } from './tiered-topics.ts'
import { TopicConfig, topicConfigProblem } from './topic-config.ts'

type Values = { readonly [name: string]: string }

const broker = (overrides: Values = {}): BrokerConfig => {
  const tiered = { 'remote.log.storage.system.enable': 'true', 'object.store': 'file:///objects' }
  return loadConfig({ overrides: { ...tiered, ...overrides } }).config
}
const problemOf = (own: Values, config = broker()): string | null => {
  return topicConfigProblem(new Map(Object.entries({ 'remote.storage.enable': 'true', ...own })), config)
}

const RULES: readonly (readonly [own: Values, told: RegExp | null])[] = [
  [{}, null],
  [{ 'cleanup.policy': '' }, null],
  [{ 'cleanup.policy': 'compact' }, /^Remote log storage only supports topics with cleanup\.policy=delete/],
  [{ 'cleanup.policy': 'compact,delete' }, /^Remote log storage only supports/],
  [{ 'retention.ms': '1000', 'local.retention.ms': '1000' }, null],
  [{ 'retention.ms': '1000', 'local.retention.ms': '2000' }, /more than retention\.ms property value: 1000$/],
  [{ 'retention.bytes': '1000', 'local.retention.bytes': '-1' }, /must not be -1 as retention\.bytes value is set as/],
  [{ 'retention.ms': '-1', 'local.retention.ms': '-1' }, null],
  [{ 'remote.log.copy.disable': 'true' }, null],
  [{ 'remote.log.copy.disable': 'true', 'local.retention.bytes': '7' }, /`local\.retention\.bytes` and `retention/],
  [{ 'remote.log.copy.disable': 'true', 'retention.ms': '7', 'local.retention.ms': '7' }, null],
  [{ 'local.retention.ms': '1000', 'remote.copy.lag.ms': '1000' }, null],
  [{ 'local.retention.ms': '1000', 'remote.copy.lag.ms': '1001' }, /remote\.copy\.lag\.ms: Value must not be more/],
  [{ 'remote.storage.enable': 'false', 'retention.ms': '1000', 'local.retention.ms': '2000' }, null],
  [{ 'diskless.enable': 'true' }, null],
  [
    { 'diskless.enable': 'true', 'remote.storage.enable': 'false' },
    /^diskless\.enable=true requires remote\.storage\.enable/,
  ],
  [{ 'diskless.enable': 'true', 'cleanup.policy': 'compact' }, /^Remote log storage only supports/],
  [
    { 'diskless.enable': 'true', 'remote.log.copy.disable': 'true' },
    /^remote\.log\.copy\.disable=true is not possible/,
  ],
  [{ 'diskless.enable': 'true', 'mirror.link': 'l', 'mirror.source.id': 'x' }, /^A mirror topic cannot be diskless$/],
]
for (const [own, expected] of RULES) {
  test(`a tiered topic may ${expected === null ? '' : 'not '}be configured with ${JSON.stringify(own)}`, () => {
    const problem = problemOf(own)
    if (expected === null) assert.equal(problem, null)
    else assert.match(problem ?? '', expected)
  })
}

test('brokers without tiered storage reject tiered and diskless topics', () => {
  const { config } = loadConfig({ overrides: {} })
  for (const own of [{}, { 'diskless.enable': 'true' }] as Values[]) {
    assert.match(problemOf(own, config) ?? '', /set remote\.log\.storage\.system\.enable=true and object\.store on all/)
  }
})

test('the broker’s local retention settings apply to topics that do not override them', () => {
  const config = broker({ 'log.local.retention.ms': '5000' })
  assert.equal(new TopicConfig(config, new Map()).localRetentionMs, 5000)
  assert.match(problemOf({ 'retention.ms': '1000' }, config) ?? '', /Invalid value 5000 for configuration local\./)
  assert.equal(new TopicConfig(broker(), new Map([['retention.ms', '7']])).localRetentionMs, 7)
})

test('tiered storage can be disabled for a topic only if its remote records are deleted too', () => {
  const topic = (values: Values) => new TopicConfig(broker(), new Map(Object.entries(values)))
  const tiered = topic({ 'remote.storage.enable': 'true' })
  assert.match(tieringChangeProblem(tiered, topic({})) ?? '', /without deleting remote data/)
  assert.equal(tieringChangeProblem(tiered, topic({ 'remote.log.delete.on.disable': 'true' })), null)
  assert.equal(tieringChangeProblem(topic({}), tiered), null)
})
