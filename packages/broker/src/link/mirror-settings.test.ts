import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfigEntry } from '@ottla/client/admin'
import { mirrorSettings, settingChanges } from './mirror-settings.ts'

function entry(name: string, value: string | null, source: ConfigEntry['source'] = 'topic'): ConfigEntry {
  return { name, value, source, isReadOnly: false, isSensitive: false, defaultValue: null, documentation: null }
}

test('a mirror inherits the retention settings of its source topic, even if they are broker defaults in the source', () => {
  const entries = [
    entry('retention.ms', '-1', 'static-broker'),
    entry('cleanup.policy', 'delete', 'default'),
    entry('segment.bytes', '1048576'),
    entry('segment.ms', '1000', 'static-broker'),
    entry('leader.replication.throttled.replicas', '*'),
    entry('redpanda.remote.write', 'true'),
  ]
  assert.deepEqual(mirrorSettings(entries, new Map()).values, {
    'retention.ms': '-1',
    'cleanup.policy': 'delete',
    'segment.bytes': '1048576',
  })
})

test('a source setting that this cluster would reject is clamped or omitted, and the adjustment is reported', () => {
  const entries = [
    entry('segment.bytes', '100000'),
    entry('message.format.version', '2.1'),
    entry('compression.type', 'x'),
  ]
  assert.deepEqual(mirrorSettings(entries, new Map()), {
    values: { 'segment.bytes': '1048576' },
    adjustments: [
      'segment.bytes=100000 is out of range, so the mirror uses 1048576',
      'message.format.version=2.1 is not copied',
      'compression.type=x is not copied',
    ],
    missing: ['compression.type'],
    pinned: [],
  })
})

test('a mirror uses the local default min.insync.replicas unless the source topic overrides it', () => {
  const own = new Map([['min.insync.replicas', '2']])
  assert.deepEqual(settingChanges(own, {}), [])
  assert.deepEqual(settingChanges(own, { 'min.insync.replicas': '1' }), [
    { name: 'min.insync.replicas', operation: 'set', value: '1' },
  ])
})

test('applies source setting changes to the mirror, except for link-managed settings', () => {
  const own = new Map([
    ['mirror.link', 'old'],
    ['retention.ms', '1000'],
    ['segment.ms', '1000'],
    ['cleanup.policy', 'delete'],
  ])
  assert.deepEqual(settingChanges(own, { 'retention.ms': '2000', 'cleanup.policy': 'delete' }), [
    { name: 'segment.ms', operation: 'delete', value: null },
    { name: 'retention.ms', operation: 'set', value: '2000' },
  ])
})

test('the single timestamp limit of an earlier Kafka applies to each direction without a limit of its own', () => {
  const entries = [
    entry('message.timestamp.difference.max.ms', '5000', 'static-broker'),
    entry('message.timestamp.after.max.ms', '9223372036854775807', 'default'),
    entry('message.timestamp.before.max.ms', '7000'),
  ]
  assert.deepEqual(mirrorSettings(entries, new Map()), {
    values: { 'message.timestamp.after.max.ms': '5000', 'message.timestamp.before.max.ms': '7000' },
    adjustments: [],
    missing: [],
    pinned: ['message.timestamp.after.max.ms'],
  })
})

test('an inherited value is pinned unless every broker of this cluster has it as its default', () => {
  const pinnedWith = (source: ConfigEntry['source'], ...here: string[]) =>
    mirrorSettings([entry('retention.ms', '9', source)], new Map([['retention.ms', new Set(here)]])).values
  assert.deepEqual(pinnedWith('static-broker', '9'), {})
  for (const here of [['5'], ['9', '5'], []]) assert.deepEqual(pinnedWith('default', ...here), { 'retention.ms': '9' })
  assert.deepEqual(pinnedWith('topic', '9'), { 'retention.ms': '9' })
})
