import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Settings, TopicDefinition } from './manifest.ts'
import { restoredSettings, servedSettings, tieringSettings } from './topic-settings.ts'

const TIERED = { 'remote.storage.enable': 'true', 'local.retention.ms': '5' }
const QUEUE = { 'retention.share.group': 'workers' }
const DEFAULTS = new Map([
  ['cleanup.policy', 'delete'],
  ['retention.ms', '1000'],
])

function topicWith(settings: Settings, inherited: Settings = {}): TopicDefinition {
  return { name: 'a', topicId: 'a', replicationFactor: 1, settings, inherited }
}

test('a served topic accepts what the original did, and its retention deletes nothing', () => {
  const own = { 'max.message.bytes': '5000000', 'retention.ms': '1', 'segment.ms': '7', ...TIERED }
  assert.deepEqual(servedSettings(topicWith(own, { 'cleanup.policy': 'compact', 'retention.bytes': '1' })), {
    'max.message.bytes': '5000000',
    'cleanup.policy': 'compact',
    'retention.ms': '-1',
    'retention.bytes': '-1',
  })
})

const KEPT = { 'retention.ms': '1000', 'segment.ms': '7', 'deletion.protection': 'true', ...TIERED }

for (const [name, topic, settings, adjustments, isRenamed = false] of [
  ['has its overrides, also those that equal a default', topicWith(KEPT), KEPT, []],
  ['remains the queue of its group', topicWith(QUEUE), QUEUE, []],
  ['under another name is no queue', topicWith(QUEUE), {}, ['retention.share.group=workers is not copied'], true],
  [
    'is no mirror, and is not throttled',
    topicWith({ 'mirror.link': 'x', 'leader.replication.throttled.replicas': '*' }),
    {},
    [],
  ],
  [
    'lacks the settings that this cluster does not know',
    topicWith({ 'x.remote.y': '1', 'x.mirror.y': '2', 'throttled.replicas.x': '3' }),
    {},
    ['x.remote.y=1 is not copied', 'x.mirror.y=2 is not copied', 'throttled.replicas.x=3 is not copied'],
  ],
  [
    'has the nearest valid value',
    topicWith({ 'segment.bytes': '14' }),
    { 'segment.bytes': '1048576' },
    ['segment.bytes=14 is out of range, so the restored topic uses 1048576'],
  ],
  [
    "has an inherited value as an override only if this cluster's default differs",
    topicWith({}, { 'cleanup.policy': 'delete', 'retention.ms': '2000' }),
    { 'retention.ms': '2000' },
    ['retention.ms=2000 becomes a setting of the topic, because this cluster has another default'],
  ],
  [
    'inherits a timestamp limit of a Kafka before 4.0 for both directions',
    topicWith({ 'message.timestamp.difference.max.ms': '5' }, { 'message.timestamp.after.max.ms': '9' }),
    { 'message.timestamp.after.max.ms': '5', 'message.timestamp.before.max.ms': '5' },
    [],
  ],
] as const) {
  test(`a restored topic ${name}`, () => {
    assert.deepEqual(restoredSettings(topic, { defaults: DEFAULTS, isRenamed }), { settings, adjustments })
  })
}

test('the settings of tiering apply during the copy already', () => {
  assert.deepEqual(tieringSettings(KEPT), TIERED)
})
