/** Tests which of the source's defaults a link pins, and what it says about them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '@ottla/client'
import {
  createTopics,
  describeConfigs,
  incrementalAlterConfigs,
  type VerifyOptions,
  verifyLink,
} from '@ottla/client/admin'
import { isCaughtUp, LinkedClusters } from '../testing/linked-clusters.ts'

const YEAR_MS = '31536000000'

async function note(clusters: LinkedClusters, options: VerifyOptions = {}) {
  const { differences } = await clusters.until(verifyLink(clusters.here, 'old', options))
  return differences.find(({ name }) => name === 'topic-defaults')
}

async function overrides({ here, time }: LinkedClusters): Promise<string[]> {
  const [described] = await time.until(describeConfigs(here, [{ type: 'topic', name: 'orders' }]))
  const own = described!.entries.filter(({ name, source }) => source === 'topic' && !name.startsWith('mirror.'))
  return own.map(({ name, value }) => `${name}=${value}`)
}

async function retention({ here, time }: LinkedClusters): Promise<string | null> {
  const options = { names: ['retention.ms'] }
  const [described] = await time.until(describeConfigs(here, [{ type: 'topic', name: 'orders' }], options))
  return described!.entries[0]!.value
}

/** Sets the default retention of the client's cluster, and lets the link compare the settings. */
async function setDefault({ time }: LinkedClusters, client: Client, value: string): Promise<void> {
  const changes = [{ name: 'log.retention.ms', operation: 'set', value }] as const
  await time.until(incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: '' }, changes }]))
  await time.run(31_000)
}

async function withLongerRetention(): Promise<LinkedClusters> {
  const clusters = await LinkedClusters.start(
    { 'log.retention.hours': '8760', 'log.cleanup.policy': 'compact,delete' },
    { 'log.retention.hours': '168' },
  )
  await clusters.until(createTopics(clusters.there, [{ name: 'orders' }]))
  return clusters
}

test('only a default that differs is pinned, and it is reported before the link exists and after the promotion', async () => {
  await using clusters = await withLongerRetention()
  const planned = await note(clusters, { proposed: { 'bootstrap.servers': 'source:9092', topics: 'orders' } })
  assert.match(planned!.reason, /: retention\.ms is 31536000000 in the source and 604800000 in this cluster\. /)
  assert.match(planned!.remedy, /ottla broker alter --set log\.retention\.ms=31536000000"$/)
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(0))
  await clusters.set({ type: 'topic', name: 'orders' }, { 'mirror.promote': 'caught-up' })
  await clusters.reach((mirrors) => mirrors.length === 0)
  assert.deepEqual(await overrides(clusters), [`retention.ms=${YEAR_MS}`])
  assert.deepEqual(await note(clusters), planned)
})

test('the remedy ends the note and the pinning, and taking it back pins the value again', async () => {
  await using clusters = await withLongerRetention()
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(0))
  await setDefault(clusters, clusters.here, YEAR_MS)
  assert.deepEqual([await overrides(clusters), await note(clusters)], [[], undefined])
  await setDefault(clusters, clusters.here, '1000')
  assert.deepEqual(await overrides(clusters), [`retention.ms=${YEAR_MS}`])
})

test('a mirror keeps the retention of its source if this cluster lowers its default while the source is unavailable', async () => {
  await using clusters = await LinkedClusters.start({ 'log.retention.hours': '8760' })
  await clusters.until(createTopics(clusters.there, [{ name: 'orders' }]))
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(0))
  await clusters.set({ type: 'link', name: 'old' }, { 'bootstrap.servers': 'gone:9092' })
  await setDefault(clusters, clusters.here, '1000')
  assert.deepEqual([await retention(clusters), await overrides(clusters)], [YEAR_MS, []])
  await clusters.set({ type: 'topic', name: 'orders' }, { 'mirror.promote': 'now' })
  await clusters.reach((mirrors) => mirrors.length === 0)
  assert.deepEqual(await overrides(clusters), [`retention.ms=${YEAR_MS}`])
})

test('a mirror follows the default of its source, and after the promotion that of this cluster', async () => {
  await using clusters = await withLongerRetention()
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(0))
  const changes = [{ name: 'retention.ms', operation: 'delete', value: null }] as const
  await clusters.until(
    incrementalAlterConfigs(clusters.here, [{ resource: { type: 'topic', name: 'orders' }, changes }]),
  )
  assert.equal(await retention(clusters), YEAR_MS, 'a tool that removes the pinned value deletes no records')
  for (const client of [clusters.here, clusters.there]) await setDefault(clusters, client, '-1')
  assert.deepEqual([await retention(clusters), await overrides(clusters)], ['-1', []])
  await clusters.set({ type: 'topic', name: 'orders' }, { 'mirror.promote': 'caught-up' })
  await clusters.reach((mirrors) => mirrors.length === 0)
  await setDefault(clusters, clusters.here, '1000')
  assert.deepEqual([await retention(clusters), await overrides(clusters)], ['1000', []])
  await assert.rejects(clusters.set({ type: 'topic', name: 'orders' }, { 'default.retention.ms': '5' }))
})
