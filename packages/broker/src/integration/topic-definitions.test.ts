/**
 * Sends the requests with which Terraform's Kafka provider applies a topic's definition, to a cluster of three
 * machines.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, openClient } from '@ottla/client'
import { adminRequest, createTopics, incrementalAlterConfigs, verifyLink } from '@ottla/client/admin'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { AlterConfigs } from '@ottla/protocol/apis/33-alter-configs.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { LocalCluster } from '../local-cluster.ts'

const TOPIC = 2
const OF_TOPIC = 1
const YEAR_MS = '31536000000'
const DEFINITION = { 'segment.ms': '3600000' }

/** Returns the settings that the provider takes for the topic's own, and the values that must not change. */
async function read(client: Client, resourceName: string) {
  const request = { resources: [{ resourceType: TOPIC, resourceName, configurationKeys: null }] }
  const { results } = await adminRequest(client, { api: DescribeConfigs, request, reads: true, versionMax: 1 }, {})
  const { configs } = results[0]!
  const own = configs.filter(({ configSource }) => configSource === OF_TOPIC)
  const effective = (setting: string) => configs.find(({ name }) => name === setting)?.value
  return {
    own: Object.fromEntries(own.map(({ name, value }) => [name, value])),
    retentionMs: effective('retention.ms'),
    minimum: effective('min.insync.replicas'),
  }
}

async function set(
  client: Client,
  resource: { type: 'link' | 'topic' | 'broker'; name: string },
  values: Record<string, string>,
) {
  const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  assert.equal((await incrementalAlterConfigs(client, [{ resource, changes }]))[0]!.error, null)
}

test('an unchanged definition leaves no plan, and changes neither the retention nor the minimum of a migrated or a new topic', async () => {
  let machines = 0
  await using source = await LocalCluster.start({
    storage: 'memory',
    port: 0,
    brokers: 1,
    settings: { 'log.retention.hours': '8760' },
  })
  await using cluster = await LocalCluster.start({
    storage: 'memory',
    port: 0,
    brokers: 3,
    ports: { bootId: () => `machine-${machines++}` },
  })
  await using there = await openClient({ bootstrap: source.bootstrap })
  await using here = await openClient({ bootstrap: cluster.bootstrap })
  await createTopics(there, [{ name: 'migrated', configs: DEFINITION }])
  await createTopics(here, [{ name: 'new', configs: DEFINITION }])
  await set(here, { type: 'link', name: 'old' }, { 'bootstrap.servers': source.bootstrap, topics: 'migrated' })
  await waitUntil('the retention is pinned', async () => (await read(here, 'migrated')).own['retention.ms'] === YEAR_MS)
  const warning = (await verifyLink(here, 'old')).differences.find(({ name }) => name === 'topic-defaults')
  assert.match(warning!.remedy, new RegExp(`--set log.retention.ms=${YEAR_MS}"$`))
  await set(here, { type: 'broker', name: '' }, { 'log.retention.ms': YEAR_MS })
  await set(here, { type: 'topic', name: 'migrated' }, { 'mirror.promote': 'caught-up' })
  await waitUntil('the mirror is promoted', async () => !('mirror.link' in (await read(here, 'migrated')).own))
  for (const resourceName of ['migrated', 'new']) {
    const configs = Object.entries(DEFINITION).map(([name, value]) => ({ name, value }))
    const request = { resources: [{ resourceType: TOPIC, resourceName, configs }], validateOnly: false }
    const { responses } = await adminRequest(here, { api: AlterConfigs, request, reads: false, versionMax: 0 }, {})
    assert.equal(responses[0]!.errorCode, 0)
    await waitUntil('the plan is empty', async () => Object.keys((await read(here, resourceName)).own).length === 1)
    assert.deepEqual(await read(here, resourceName), { own: DEFINITION, retentionMs: YEAR_MS, minimum: '2' })
  }
})
