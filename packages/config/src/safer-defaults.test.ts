import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configKey, emptyImage, type MetadataImage } from '@ottla/metadata'
import type { BrokerConfig } from './broker-config.ts'
import { dynamicOverrides } from './dynamic-config.ts'
import { loadConfig } from './load.ts'
import { defaultText, differingDefaults, GUARDED_DEFAULTS, publishedDefaults } from './safer-defaults.ts'
import { BROKER_KEYS } from './tables.ts'
import { TopicConfig } from './topic-config.ts'

/** Settings are separated by spaces. */
const pairsOf = (line: string) =>
  new Map(line.split(' ').flatMap((one) => (one ? [one.split('=') as [string, string]] : [])))

function written(nodeId: number, line: string): BrokerConfig {
  const text = `node.id=${nodeId}\n${line.replaceAll(' ', '\n')}`
  return loadConfig({ files: [{ name: 'file', text }] }).config
}

/** The first file is that of broker 1. `dynamic` is by the broker's id, or by '' for all. */
function imageOf(files: readonly (string | null)[], dynamic: Readonly<Record<string, string>> = {}): MetadataImage {
  const supports = files.map((line, index) => {
    const defaults = line !== null && { defaults: publishedDefaults(written(index + 1, line)) }
    return [index + 1, { incarnation: 'a', ranges: new Map(), ...defaults }] as const
  })
  const configs = Object.entries(dynamic).map(
    ([name, line]) => [configKey('broker', name), { values: pairsOf(line), revision: 1 }] as const,
  )
  return { ...emptyImage, supports: new Map(supports), configs: new Map(configs) }
}

/** Returns the settings that hold on each broker. */
function effective(files: readonly string[], dynamic?: Readonly<Record<string, string>>): BrokerConfig[] {
  const image = imageOf(files, dynamic)
  return files.map((line, index) => {
    const own = written(index + 1, line).withDynamic(dynamicOverrides(image, index + 1))
    return own.withSaferDefaults(differingDefaults(own, image))
  })
}

const topicOf = (broker: BrokerConfig, own = '') => new TopicConfig(broker, pairsOf(own))

test('of two values of a default, the safer one holds on both brokers', () => {
  // The values of each row are ordered from the least safe. Null means that the setting is absent.
  // biome-ignore format: a table
  const rows: [name: string, ...values: (string | null)[]][] = [
    ['log.retention.ms', '1', '8000', null, '604800001', '-1'],
    ['log.retention.hours', '1', null, '169', '-1'],
    ['log.retention.bytes', '0', '5', null],
    ['log.retention.time.basis', 'timestamp', null],
    ['log.local.retention.ms', '0', '9000', null, '-1'],
    ['log.local.retention.bytes', '0', '9000', null, '-1'],
    ['log.cleanup.policy', 'compact,delete', 'compact', ''],
    ['log.cleanup.policy', 'compact,delete', null, ''],
    ['log.cleaner.delete.retention.ms', '0', null, '86400001'],
    ['log.cleaner.min.compaction.lag.ms', null, '1'],
    ['log.cleaner.max.compaction.lag.ms', '1', '2', null],
    ['log.cleaner.min.cleanable.ratio', '0.1', null, '0.9'],
    ['offsets.retention.minutes', '1', '10080', '20000', null],
    ['producer.id.expiration.ms', '1', null, '86400001'],
    ['transactional.id.expiration.ms', '1', null, '604800001'],
    ['group.share.delivery.count.limit', '2', '5', '6', null],
    ['delete.topic.enable', null, 'false'],
    ['min.insync.replicas', '1', null, '2', '3'],
    ['transaction.state.log.min.isr', '1', null, '3'],
    ['share.coordinator.state.topic.min.isr', '1', null, '3'],
    ['default.replication.factor', '1', '2', null, '4'],
    ['offsets.topic.replication.factor', '2', null, '4'],
    ['transaction.state.log.replication.factor', '2', null, '4'],
    ['share.coordinator.state.topic.replication.factor', '2', null, '4'],
    ['unclean.leader.election.enable', 'true', null],
    ['unclean.recovery.timeout.ms', '0', null, '300001'],
    ['log.write.caching', 'true', null],
    ['log.flush.interval.messages', null, '2', '1'],
    ['log.flush.interval.ms', null, '2', '1'],
  ]
  for (const [name, ...values] of rows) {
    const lineOf = (value: string | null) => (value === null ? '' : `${name}=${value}`)
    const stateOf = (config: BrokerConfig) => (config.isSet(name) ? config.list(name).join() : null)
    for (const [index, safer] of values.entries()) {
      // The intersection of two policies is always written out.
      const expected = name === 'log.cleanup.policy' ? (safer ?? 'delete') : safer
      for (const other of values.slice(0, index)) {
        const files = [lineOf(other), lineOf(safer)]
        const all = [...effective(files), ...effective(files.toReversed())]
        assert.deepEqual(all.map(stateOf), Array(4).fill(expected), `${name}: ${other} and ${safer}`)
      }
    }
  }
  assert.deepEqual(
    GUARDED_DEFAULTS.filter((name) => !BROKER_KEYS.has(name)),
    [],
  )
})

test('synonyms are compared by their effect, and the safer broker provides all of them', () => {
  const retentions = (...files: string[]) => effective(files).map((broker) => topicOf(broker).retentionMs)
  assert.deepEqual(
    retentions('log.retention.ms=8000', 'log.retention.hours=1', 'log.retention.minutes=2'),
    Array(3).fill(3_600_000),
  )
  assert.deepEqual(
    retentions('log.retention.ms=8000 log.retention.hours=9', 'log.retention.minutes=1'),
    [60_000, 60_000],
  )
  const files = ['log.retention.ms=604800000 log.write.caching=false', 'log.retention.hours=168 num.partitions=2', '']
  assert.deepEqual(differingDefaults(written(1, files[0]!), imageOf(files)), [])
})

test('if one broker deletes and another compacts, neither happens', () => {
  for (const broker of effective(['log.cleanup.policy=compact', '', 'log.cleanup.policy=delete,compact']))
    assert.deepEqual(topicOf(broker).list('cleanup.policy'), [])
})

test("a topic's own setting and a dynamic one for all brokers end a difference, and one for a single broker starts it", () => {
  const files = ['log.retention.ms=-1', 'log.retention.ms=8000']
  const retentions = (brokers: BrokerConfig[], own = '') => brokers.map((one) => topicOf(one, own).retentionMs)
  assert.deepEqual(retentions(effective(files), 'retention.ms=5'), [5, 5])
  assert.deepEqual(retentions(effective(files, { '': 'log.retention.ms=6' })), [6, 6])
  assert.deepEqual(retentions(effective(files, { '': 'log.retention.ms=6', 1: 'log.retention.ms=5' })), [6, 6])
  assert.deepEqual(retentions(effective(files, { '': 'log.retention.ms=6', 2: 'log.retention.ms=7' })), [7, 7])
})

test('a topic keeps its automatic min.insync.replicas while only one broker sets 1', () => {
  const automatic = pairsOf('min.insync.replicas=2')
  for (const broker of effective(['min.insync.replicas=1', '']))
    assert.equal(new TopicConfig(broker, new Map(), automatic).number('min.insync.replicas'), 2)
})

test('a topic is described with the source of the safer value, and a broker can describe its own', () => {
  const [stale] = effective(['log.retention.ms=8000 num.partitions=2', 'log.retention.ms=-1']) as [BrokerConfig]
  assert.deepEqual(topicOf(stale).settings('retention.ms')[0], { name: 'log.retention.ms', value: '-1', source: 4 })
  assert.deepEqual([stale.own.text('log.retention.ms'), stale.numPartitions], ['8000', 2])
  const altered = stale.withDynamic({ broker: pairsOf('log.retention.bytes=1') })
  assert.deepEqual(publishedDefaults(altered), pairsOf('log.retention.ms=8000'))
})

test('neither the previous process of this broker counts, nor a broker that has published nothing', () => {
  assert.deepEqual(differingDefaults(written(1, 'log.retention.ms=5'), imageOf(['log.retention.ms=-1', null])), [])
})

test('the brokers of a difference are grouped by their values, the safest first', () => {
  const files = ['log.retention.hours=1', '', 'log.retention.ms=3600000']
  const [{ name, groups }] = differingDefaults(written(3, files[2]!), imageOf(files)) as [
    ReturnType<typeof differingDefaults>[0],
  ]
  assert.deepEqual(
    groups.map((group) => group.map((broker) => `${broker.nodeId}: ${defaultText(broker, name)}`)),
    [['2: no log.retention.ms'], ['1: log.retention.hours=1', '3: log.retention.ms=3600000']],
  )
})
