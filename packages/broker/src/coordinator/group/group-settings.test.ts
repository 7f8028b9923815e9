import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configKey, emptyImage, type MetadataImage } from '@ottla/metadata'
import { brokerConfig } from '../../testing/broker-fixture.ts'
import { GroupSettingsReader } from './group-settings.ts'
import { DEFAULTS } from './testing/transcript.ts'

const withFeature = (level: number): MetadataImage => ({
  ...emptyImage,
  features: {
    levels: new Map([
      ['group.version', level],
      ['share.version', level],
      ['streams.version', level],
    ]),
    epoch: 1,
  },
})

function reader(settings: { readonly [name: string]: string } = {}, image: MetadataImage = withFeature(1)) {
  const config = brokerConfig(settings)
  return new GroupSettingsReader({ config: () => config, image: () => image })
}

test('the default group settings match Kafka’s defaults', () => {
  assert.deepEqual(reader().of('g'), DEFAULTS)
})

test('a group-level setting overrides the broker’s setting only for that group', () => {
  const values = new Map([
    ['consumer.session.timeout.ms', '50000'],
    ['share.heartbeat.interval.ms', '7000'],
    ['streams.num.standby.replicas', '1'],
    ['streams.rack.aware.assignment.tags', 'zone, host'],
  ])
  const own = { values, revision: 2 }
  const image = { ...withFeature(1), configs: new Map([[configKey('group', 'g'), own]]) }
  const settings = reader({ 'group.consumer.heartbeat.interval.ms': '6000' }, image)
  const { consumerSessionTimeoutMs, consumerHeartbeatIntervalMs } = settings.of('g')
  assert.deepEqual([consumerSessionTimeoutMs, consumerHeartbeatIntervalMs], [50_000, 6000])
  assert.equal(settings.of('other').consumerSessionTimeoutMs, 45_000)
  assert.deepEqual(
    [settings.of('g'), settings.of('other')].map((of) => of.shareHeartbeatIntervalMs),
    [7000, 5000],
  )
  const { standbyReplicas, rackAwareTags } = settings.of('g').streams
  assert.deepEqual([standbyReplicas, rackAwareTags], [1, ['zone', 'host']])
})

test('a new metadata image or broker configuration takes effect immediately', () => {
  let [config, image] = [brokerConfig(), withFeature(0)]
  const settings = new GroupSettingsReader({ config: () => config, image: () => image })
  assert.equal(settings.of('g').consumerProtocolEnabled, false)
  image = withFeature(1)
  assert.equal(settings.of('g').consumerProtocolEnabled, true)
  config = brokerConfig({ 'group.max.size': '7' })
  assert.equal(settings.of('g').maxSize, 7)
  config = brokerConfig({ 'group.coordinator.rebalance.protocols': 'classic' })
  assert.equal(settings.of('g').consumerProtocolEnabled, false)
})

test('assignors are identified by short name, even if the setting lists Kafka’s class names', () => {
  const prefix = 'org.apache.kafka.coordinator.group.assignor'
  const settings = reader({ 'group.consumer.assignors': `${prefix}.RangeAssignor,uniform` })
  assert.deepEqual(settings.of('g').consumerAssignors, ['range', 'uniform'])
  assert.throws(() => brokerConfig({ 'group.consumer.assignors': 'uniform,magic' }), /magic/)
})
