import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { LinkedClusters } from '@ottla/broker/testing/linked-clusters.ts'
import { openClient } from '@ottla/client'
import {
  type ConfigEntry,
  createTopics,
  describeCluster,
  describeConfigs,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { settingWarnings } from './setting-warnings.ts'

const CHANGES: [name: string, before: string, after: string | null, warning: RegExp | null][] = [
  ['retention.ms', '-1', null, /from -1 to the default, 7200000, which shortens the retention.*Keep retention\.ms=-1/],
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

const remedyOf = (name: string, value: string) => `Keep ${name}=${value}`

test('warns of exactly those changes that delete records sooner or keep fewer copies', async () => {
  await using clusters = await LinkedClusters.start({ 'log.retention.hours': '2' })
  const cluster = { client: clusters.here, signal: new AbortController().signal }
  for (const [index, [name, before, value, expected]] of CHANGES.entries()) {
    const topic = `t${index}`
    await clusters.until(createTopics(clusters.here, [{ name: topic, configs: { [name]: before } }]))
    const { entries } = (await clusters.until(describeConfigs(clusters.here, [{ type: 'topic', name: topic }])))[0]!
    const changes = [{ name, operation: value === null ? 'delete' : 'set', value }] as const
    const warnings = await clusters.until(settingWarnings({ topic, entries, changes, remedyOf }, cluster))
    assert.match(warnings.join(''), expected ?? /^$/, `${name}: ${before} -> ${value}`)
  }
})

test('warns if any broker has a shorter default', async () => {
  await using cluster = await LocalCluster.start({ storage: 'memory', port: 0, brokers: 2 })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  const entries = [{ name: 'retention.ms', value: '5000', source: 'topic' }] as ConfigEntry[]
  const changes = [{ name: 'retention.ms', operation: 'delete', value: null }] as const
  const { brokers } = await describeCluster(client)
  const resource = { type: 'broker', name: String(brokers.at(-1)!.nodeId) } as const
  await incrementalAlterConfigs(client, [
    { resource, changes: [{ name: 'log.retention.ms', operation: 'set', value: '9' }] },
  ])
  const { signal } = new AbortController()
  const warnings = await settingWarnings({ topic: 't', entries, changes, remedyOf }, { client, signal })
  assert.match(warnings.join(''), /to the default, 9, which shortens/)
})
