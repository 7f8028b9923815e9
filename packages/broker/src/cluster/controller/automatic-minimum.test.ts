/** Tests that the controller lets the automatic `min.insync.replicas` follow the number of a topic's replicas. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { encodePartitions, encodeTopic, type PartitionImage, partitionsKey, topicKey } from '@ottla/metadata'
import { clusterImage, livenessPlan, TOPIC_ID, written } from '../../testing/plan-image.ts'
import { needsReconciling } from './liveness-plans.ts'

type Settings = Record<string, string>
type Replicas = Pick<PartitionImage, 'replicas' | 'isr' | 'addingReplicas' | 'removingReplicas'>

const MINIMUM = 'min.insync.replicas'
const TWO = { replicas: [1, 2], isr: [1, 2] }
const THREE = { replicas: [1, 2, 3], isr: [1, 2, 3] }

function setUp({ name = 't', ofBrokers = {} as Settings, ofTopic = {} as Settings }) {
  const { config } = loadConfig({ overrides: ofBrokers })
  let image = clusterImage([TWO, TWO])
  const put = (key: string, value: string): void => {
    image = written(image, [{ ifRevision: [], puts: [{ key, value }], deletes: [] }])
  }
  const configs = new Map(Object.entries({ 'cleanup.policy': 'compact', ...ofTopic }))
  const defaults = new Map([['write.caching', 'false']])
  put(topicKey(TOPIC_ID), encodeTopic({ name, partitionCount: 2, configs, defaults }))
  /** Replaces the partitions, reconciles if the controller would, and returns the topic's default. */
  return (...partitions: readonly Replicas[]): string | undefined => {
    const before = image
    const states = partitions.map((one, index) => ({ index, leader: 1, leaderEpoch: 0, partitionEpoch: 0, ...one }))
    put(partitionsKey(TOPIC_ID, 0), encodePartitions(states))
    const options = { config, isGraceOver: true, seenSessions: new Map() }
    const plan = livenessPlan(image, options)
    assert.equal(needsReconciling(before, image, config), plan.length > 0)
    image = written(image, plan)
    assert.deepEqual(livenessPlan(image, options), [])
    const topic = image.topicsById.get(TOPIC_ID)!
    assert.deepEqual([topic.configs, topic.defaults!.get('write.caching')], [configs, 'false'])
    return topic.defaults!.get(MINIMUM)
  }
}

test('a topic needs two in-sync replicas from its third on, unless it or the brokers have a value', () => {
  const one = { [MINIMUM]: '1' }
  for (const name of ['t', '__consumer_offsets']) {
    const minimums = [{}, { ofBrokers: one }, { ofTopic: one }].map((given) => setUp({ name, ...given })(THREE, THREE))
    assert.deepEqual(minimums, ['2', undefined, undefined])
  }
})

test('the minimum changes when the last partition has completed its move, in both directions', () => {
  const minimumWith = setUp({})
  const growing = { ...THREE, isr: [1, 2], addingReplicas: [3] }
  const shrinking = { ...THREE, isr: [1, 3], removingReplicas: [3] }
  const moving = { replicas: [1, 2, 4, 3], isr: [1, 2, 3], addingReplicas: [4], removingReplicas: [3] }
  const steps: [Replicas, Replicas, string | undefined][] = [
    [THREE, TWO, undefined],
    [THREE, growing, undefined],
    [THREE, shrinking, undefined],
    [THREE, moving, '2'],
    [TWO, THREE, '2'],
    [TWO, shrinking, '2'],
    [TWO, TWO, undefined],
    [THREE, THREE, '2'],
  ]
  for (const [step, [first, second, expected]] of steps.entries())
    assert.equal(minimumWith(first, second), expected, `step ${step}`)
})
