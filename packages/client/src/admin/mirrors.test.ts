import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { fakeCluster, settled } from '../testing/fake-broker.ts'
import { type MirrorDescription, totalLag, withUnreportedMirrors } from './mirrors.ts'

test('mirror partitions that no broker reports are listed with an unknown lag', async () => {
  const { time, broker, open } = await fakeCluster()
  const links = new Map(Object.entries({ offline: 'old', foreign: 'other' }))
  broker.on(DescribeConfigs, ({ resources }) => ({
    throttleTimeMs: 0,
    results: resources.map(({ resourceType, resourceName }) => {
      const config = {
        name: 'mirror.link',
        value: links.get(resourceName) ?? null,
        readOnly: false,
        configSource: 1,
        isSensitive: false,
        synonyms: [],
        configType: 2,
        documentation: null,
      }
      return { errorCode: 0, errorMessage: null, resourceType, resourceName, configs: [config] }
    }),
  }))
  const leaders = { partial: [1, -1, 1], offline: [-1], foreign: [-1], ordinary: [-1], healthy: [1] }
  const topics = Object.entries(leaders).map(([name, ids]) => {
    return { name, partitions: ids.map((leader, partition) => ({ partition, leader })) }
  })
  const progress = { endOffset: 5, sourceOffset: 7, behindMs: 0, error: null }
  const reported: MirrorDescription[] = [{ link: 'old', topic: 'partial', partition: 0, state: 'copying', ...progress }]
  const all = await settled(time, withUnreportedMirrors(await open(), { reported, topics }, { link: 'old' }), 1000)
  assert.deepEqual(
    all.map((one) => [one.topic, one.partition, one.state, totalLag([one]), one.error]),
    [
      ['offline', 0, 'waiting', null, 'offline-0 has no leader'],
      ['partial', 0, 'copying', 2, null],
      ['partial', 1, 'waiting', null, 'partial-1 has no leader'],
      ['partial', 2, 'starting', null, null],
    ],
  )
})

test('if every partition has a leader, no settings are requested', async () => {
  const { time, open } = await fakeCluster()
  const topics = [{ name: 'healthy', partitions: [{ partition: 0, leader: 1 }] }]
  assert.deepEqual(await settled(time, withUnreportedMirrors(await open(), { reported: [], topics }, {})), [])
})
