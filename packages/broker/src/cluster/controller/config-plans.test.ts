import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig, VALUE_LENGTH_MAX } from '@ottla/config'
import {
  type ConfigResourceType,
  configDocumentKey,
  configKey,
  encodeConfig,
  encodeTopic,
  type MetadataImage,
  topicKey,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { clusterImage, TOPIC_ID } from '../../testing/plan-image.ts'
import type { AlterConfig, ConfigChange } from '../commands/controller-client.ts'
import { planAlterConfig } from './config-plans.ts'

type Values = { readonly [name: string]: string }
/** The settings after the change, null if nothing is written, or the error with its message. */
type Outcome = Values | null | RegExp

const CONTEXT = {
  config: loadConfig({
    overrides: {
      'log.cleanup.policy': 'compact',
      'group.streams.rack.aware.assignment.tags': 'zone',
      'remote.log.storage.system.enable': 'true',
      'object.store': 'file:///objects',
    },
  }).config,
  newTierId: () => 'new',
}
const mapOf = (values: Values) => new Map(Object.entries(values))
const set = (key: string, value: string): ConfigChange => ({ operation: 'set', key, value })
const unset = (key: string): ConfigChange => ({ operation: 'delete', key, value: null })
const append = (key: string, value: string): ConfigChange => ({ operation: 'append', key, value })

function check(image: MetadataImage, command: AlterConfig, expected: RegExp | readonly object[]): void {
  const plan = planAlterConfig(image, command, CONTEXT)
  if (expected instanceof RegExp)
    assert.match(plan instanceof ProtocolError ? `${plan.error} ${plan.message}` : '', expected)
  else assert.deepEqual(plan, { sets: expected, success: null })
}

const PROTECTED = { 'deletion.protection': 'true' }
const TIERED = { 'remote.storage.enable': 'true', 'cleanup.policy': 'delete' }
const MIRROR = { 'mirror.link': 'east', 'mirror.source.id': TOPIC_ID }
const PROMOTED = { ...MIRROR, 'mirror.promote': 'now' }
const POLICY = 'cleanup.policy'

const TOPICS: readonly [
  rule: string,
  before: Values,
  readonly ConfigChange[],
  Outcome,
  options?: Partial<AlterConfig> & { tierId?: string },
][] = [
  [
    'a change keeps the other settings, and is trimmed',
    PROTECTED,
    [set('segment.ms', ' 9 ')],
    { ...PROTECTED, 'segment.ms': '9' },
  ],
  [
    'a change of one of several values is written',
    { 'flush.ms': '8', 'segment.ms': '8' },
    [set('segment.ms', '9')],
    { 'flush.ms': '8', 'segment.ms': '9' },
  ],
  ['a replacement keeps only the mirror settings', { ...MIRROR, 'segment.ms': '9' }, [], MIRROR, { complete: true }],
  ['a setting that has its value already is not written', { 'segment.ms': '9' }, [set('segment.ms', '9')], null],
  [
    'a setting that is unset, or that Kafka has removed, can be deleted',
    {},
    [
      'segment.ms',
      'message.format.version',
      'message.downconversion.enable',
      'message.timestamp.difference.max.ms',
    ].map(unset),
    null,
  ],
  ['a stored setting that is unknown can be deleted', { future: '1' }, [unset('future')], {}],
  ['deleting an unknown setting changes nothing', {}, [unset('segmnt.ms')], null],
  [
    'an item is appended once, to the inherited list',
    {},
    [append(POLICY, 'compact,delete,delete')],
    { [POLICY]: 'compact,delete' },
  ],
  [
    'an item is subtracted',
    { [POLICY]: 'compact,delete' },
    [{ operation: 'subtract', key: POLICY, value: 'compact' }],
    { [POLICY]: 'delete' },
  ],
  [
    'the other items remain after a subtraction',
    { [POLICY]: 'compact,delete' },
    [{ operation: 'subtract', key: POLICY, value: 'other' }],
    null,
  ],
  ['only a list can be appended to', {}, [append('segment.ms', '9')], /^INVALID_CONFIG Can't APPEND/],
  ['an unknown setting is no list', {}, [append('other', '9')], /^INVALID_CONFIG Can't APPEND/],
  ['a value may have the longest length', {}, [set('segment.ms', '9'.padEnd(VALUE_LENGTH_MAX))], { 'segment.ms': '9' }],
  ['a value may not be longer', {}, [set('segment.ms', '9'.padEnd(VALUE_LENGTH_MAX + 1))], /^INVALID_CONFIG .*longer/],
  ['the name of the topic must be valid', {}, [], /^INVALID_TOPIC_EXCEPTION/, { name: 'a b' }],
  ['the topic must exist', {}, [], /^UNKNOWN_TOPIC_OR_PARTITION/, { name: 'u' }],
  ['the retention of a protected topic cannot change', PROTECTED, [set('retention.ms', '9')], /^POLICY_VIOLATION/],
  [
    'tiering is not disabled without consent to the deletion',
    TIERED,
    [unset('remote.storage.enable')],
    /^INVALID_CONFIG .*without deleting remote data/,
  ],
  [
    'enabling tiering chooses a new folder',
    { [POLICY]: 'delete' },
    [set('remote.storage.enable', 'true')],
    { [POLICY]: 'delete', 'remote.storage.enable': 'true' },
    { tierId: 'new' },
  ],
  ['a tiered topic keeps its folder', TIERED, [set('segment.ms', '9')], { ...TIERED, 'segment.ms': '9' }],
  [
    'a topic cannot become diskless',
    TIERED,
    [set('diskless.enable', 'true')],
    /^INVALID_CONFIG diskless.enable cannot be changed/,
  ],
  ['a topic cannot become a mirror', {}, [set('mirror.link', 'east')], /^INVALID_CONFIG .*only a link can/],
  [
    'a mirror keeps its source',
    MIRROR,
    [unset('mirror.source.id')],
    /^INVALID_CONFIG Cannot change mirror.source.id: use ottla link promote/,
  ],
  ['a promoted mirror loses its source', PROMOTED, Object.keys(PROMOTED).map(unset), {}],
  [
    'a promoted mirror gets no other source',
    PROMOTED,
    [set('mirror.link', 'west')],
    /^INVALID_CONFIG Cannot change mirror.link/,
  ],
]
for (const [rule, configs, changes, outcome, { tierId = 'old', ...fields } = {}] of TOPICS) {
  test(rule, () => {
    const plain = clusterImage([{}, {}], { configs })
    const topic = { ...plain.topicsById.get(TOPIC_ID)!, revision: 17, createdRevision: 6, tierId: 'old' }
    const key = topicKey(TOPIC_ID)
    const writeOf = (values: Values) => {
      const value = encodeTopic({ name: 't', configs: mapOf(values), partitionCount: 2, createdRevision: 6, tierId })
      return [{ ifRevision: [{ key, revision: 17 }], puts: [{ key, value }], deletes: [] }]
    }
    const expected = outcome instanceof RegExp ? outcome : outcome === null ? [] : writeOf(outcome)
    check(
      { ...plain, topicsByName: new Map([['t', topic]]) },
      { type: 'topic', name: 't', complete: false, changes, ...fields },
      expected,
    )
  })
}

test('an internal topic keeps its cleanup policy', () => {
  const image = clusterImage([{}])
  const name = '__consumer_offsets'
  const topicsByName = new Map([[name, { ...image.topicsById.get(TOPIC_ID)!, name }]])
  check(
    { ...image, topicsByName },
    { type: 'topic', name, complete: false, changes: [set(POLICY, 'delete')] },
    /must keep cleanup.policy=compact/,
  )
})

const LINK = { 'bootstrap.servers': 'source:9092' }
const CORDONED = 'cordoned.log.dirs'
const SESSION = 'consumer.session.timeout.ms'

/** Broker 1 has the log directories /a and /b, and the link `east` has a mirror. */
const RESOURCES: readonly [
  rule: string,
  ConfigResourceType,
  name: string,
  before: Values,
  readonly ConfigChange[],
  Outcome,
][] = [
  ['a link is created', 'link', 'west', {}, [set('bootstrap.servers', 'source:9092')], LINK],
  ['a link needs a valid name', 'link', 'a b', {}, [], /^INVALID_REQUEST Invalid link name/],
  ['a link needs valid settings', 'link', 'west', LINK, [set('other', '1')], /^INVALID_CONFIG/],
  ['a link without mirrors is deleted', 'link', 'west', LINK, [unset('bootstrap.servers')], {}],
  [
    'a link with a mirror is not deleted',
    'link',
    'east',
    LINK,
    [unset('bootstrap.servers')],
    /^INVALID_REQUEST The topic "t" is still mirrored .*promote or delete/,
  ],
  [
    'a link with a mirror gets another server',
    'link',
    'east',
    LINK,
    [set('bootstrap.servers', 'b:1')],
    { 'bootstrap.servers': 'b:1' },
  ],
  ['a group is configured', 'group', 'g', {}, [set(SESSION, '50000')], { [SESSION]: '50000' }],
  ['an unset setting of a group can be deleted', 'group', 'g', {}, [unset(SESSION)], null],
  ['a link’s list starts from its default', 'link', 'west', LINK, [append('groups', 'g')], { ...LINK, groups: '*,g' }],
  [
    'a group’s list starts from the broker’s value',
    'group',
    'g',
    {},
    [append('streams.rack.aware.assignment.tags', 'rack')],
    { 'streams.rack.aware.assignment.tags': 'zone,rack' },
  ],
  [
    'a default that would prevent a start is rejected',
    'broker',
    '',
    {},
    [set('log.retention.ms', '0')],
    /^INVALID_REQUEST Cannot use log.retention.ms=0/,
  ],
  [
    'a broker’s value that would prevent its start is rejected',
    'broker',
    '1',
    {},
    [set('log.retention.ms', '0')],
    /^INVALID_REQUEST Cannot use log.retention.ms=0/,
  ],
  [
    'a rule that is broken already blocks no other change',
    'broker',
    '1',
    { 'log.retention.ms': '0' },
    [set('log.roll.ms', '9')],
    { 'log.retention.ms': '0', 'log.roll.ms': '9' },
  ],
  ['a group needs a name', 'group', '', {}, [], /^INVALID_REQUEST Default group/],
  ['a group needs valid settings', 'group', 'g', {}, [set(SESSION, 'x')], /^INVALID_CONFIG/],
  ['a subscription is configured', 'client-metrics', 's', {}, [append('metrics', 'a')], { metrics: 'a' }],
  ['a subscription needs a name', 'client-metrics', '', {}, [], /^INVALID_REQUEST Subscription name/],
  ['a subscription needs valid settings', 'client-metrics', 's', {}, [set('interval.ms', '1')], /^INVALID_/],
  [
    'a broker’s list starts from its static value',
    'broker',
    '',
    {},
    [append('log.cleanup.policy', 'delete')],
    { 'log.cleanup.policy': 'compact,delete' },
  ],
  ['a static setting cannot be set', 'broker', '1', {}, [set('log.dirs', '/c')], /^INVALID_REQUEST/],
  ['deleting an unknown setting of a broker changes nothing', 'broker', '1', {}, [unset('plugin.option')], null],
  ['deleting an unknown setting of a group changes nothing', 'group', 'g', {}, [unset('plugin.option')], null],
  ['an unknown setting of a broker can be deleted', 'broker', '', { future: '1' }, [unset('future')], {}],
  ['an unknown setting of a broker cannot be set', 'broker', '1', {}, [set('plugin.option', '')], /^INVALID_REQUEST/],
  ['a static setting cannot be deleted', 'broker', '1', {}, [unset('log.dirs')], /^INVALID_REQUEST/],
  [
    'a stored setting that the request does not touch is not checked',
    'broker',
    '1',
    { 'log.dirs': '/c' },
    [set('log.retention.ms', '9')],
    { 'log.dirs': '/c', 'log.retention.ms': '9' },
  ],
  [
    'a stored setting that the request repeats is checked',
    'broker',
    '1',
    { 'log.dirs': '/c' },
    [set('log.retention.ms', '9'), set('log.dirs', '/c')],
    /^INVALID_REQUEST/,
  ],
  ['a setting of one broker cannot be set for all', 'broker', '', {}, [set(CORDONED, '*')], /^INVALID_REQUEST/],
  ['a broker’s directories can be cordoned', 'broker', '1', {}, [set(CORDONED, '/a,/b')], { [CORDONED]: '/a,/b' }],
  ['a broker can be cordoned whole', 'broker', '1', {}, [set(CORDONED, '*')], { [CORDONED]: '*' }],
  [
    'a directory that the broker does not have cannot be cordoned',
    'broker',
    '1',
    {},
    [set(CORDONED, '/a,/c')],
    /^INVALID_REQUEST .*"\/c": it has \/a, \/b$/,
  ],
  [
    'a broker whose directories are unknown can be cordoned',
    'broker',
    '2',
    {},
    [set(CORDONED, '/c')],
    { [CORDONED]: '/c' },
  ],
  ['a cordon can be removed', 'broker', '1', { [CORDONED]: '/c' }, [unset(CORDONED)], {}],
  [
    'the disk reserve can be lowered while a rollback is possible, beside a setting of a later release',
    'broker',
    '',
    { later: '1' },
    [set('log.disk.reserve.bytes', '0')],
    { later: '1', 'log.disk.reserve.bytes': '0' },
  ],
]
for (const [rule, type, name, before, changes, outcome] of RESOURCES) {
  test(rule, () => {
    const image = {
      ...clusterImage([{}], { configs: MIRROR }),
      configs: new Map([[configKey(type, name), { values: mapOf(before), revision: 17 }]]),
      brokerData: new Map([[1, { generation: 1, directories: mapOf({ a: '/a', b: '/b' }), revision: 3 }]]),
    }
    const key = configDocumentKey(type, name)
    const writeOf = (values: Values) => {
      const write =
        Object.keys(values).length === 0
          ? { puts: [], deletes: [key] }
          : { puts: [{ key, value: encodeConfig(mapOf(values)) }], deletes: [] }
      return [{ ifRevision: [{ key, revision: 17 }], ...write }]
    }
    check(
      image,
      { type, name, complete: false, changes },
      outcome instanceof RegExp ? outcome : outcome === null ? [] : writeOf(outcome),
    )
  })
}

test('a replacement of a broker’s settings checks those that it removes', () => {
  const configs = new Map([[configKey('broker', '1'), { values: mapOf({ 'log.dirs': '/c' }), revision: 17 }]])
  check(
    { ...clusterImage([]), configs },
    { type: 'broker', name: '1', complete: true, changes: [] },
    /^INVALID_REQUEST .*log.dirs/,
  )
})
