import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LinkedClusters } from '@ottla/broker/testing/linked-clusters.ts'
import { createTopics, describeConfigs } from '@ottla/client/admin'
import { settingWarnings } from './setting-warnings.ts'

const CHANGES: [name: string, before: string, after: string | null, warning: RegExp | null][] = [
  [
    'retention.ms',
    '-1',
    null,
    /from -1 to the default, 7200000, which shortens the retention.*add "retention\.ms: -1"/,
  ],
  ['retention.ms', '7200001', null, /shortens/],
  ['retention.ms', '7200000', null, null],
  ['retention.ms', '9', '8', /from 9 to 8, which shortens the retention and deletes older records\.\n$/],
  ['retention.ms', '9', '-1', null],
  ['retention.bytes', '9', null, null],
  ['retention.bytes', '-1', '9', /shortens/],
  ['cleanup.policy', 'compact', null, /to the default, delete, which deletes records/],
  ['cleanup.policy', 'compact,delete', 'delete', null],
  ['min.insync.replicas', '3', null, /to the default, 1, which acknowledges records with fewer copies/],
  ['segment.ms', '9', '8', null],
]

test('apply warns of exactly those changes that delete records sooner or keep fewer copies', async () => {
  await using clusters = await LinkedClusters.start({ 'log.retention.hours': '2' })
  const planning = { client: clusters.here, signal: new AbortController().signal, prune: new Set<never>() }
  for (const [index, [name, before, value, expected]] of CHANGES.entries()) {
    const topic = `t${index}`
    await clusters.until(createTopics(clusters.here, [{ name: topic, configs: { [name]: before } }]))
    const { entries } = (await clusters.until(describeConfigs(clusters.here, [{ type: 'topic', name: topic }])))[0]!
    const changes = [{ name, operation: value === null ? 'delete' : 'set', value }] as const
    const warnings = await clusters.until(settingWarnings({ topic, entries, changes }, planning))
    assert.match(warnings.join(''), expected ?? /^$/, `${name}: ${before} -> ${value}`)
  }
})
