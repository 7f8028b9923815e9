/**
 * Tests a queue against a broker with lagging metadata. For tests with a real broker, see tests/e2e/job-queue.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { formats } from '../formats.ts'
import { Kafka } from '../kafka.ts'
import { fakeCluster, settled } from '../testing/fake-broker.ts'

const GROUP_SOURCE = 8

test('the first worker joins only after the partition leaders have applied the group configuration', async () => {
  const { broker, time, ports } = await fakeCluster()
  let applied: Readonly<Record<string, string>> = {}
  broker.on(DescribeConfigs, ({ resources }) => {
    const flags = { readOnly: false, isSensitive: false, configSource: GROUP_SOURCE, synonyms: [], documentation: null }
    const configs = Object.entries(applied).map(([name, value]) => ({ name, value, ...flags }))
    return { results: resources.map((resource) => ({ ...resource, errorCode: 0, errorMessage: null, configs })) }
  })
  broker.on(IncrementalAlterConfigs, ({ resources }) => ({
    throttleTimeMs: 0,
    responses: resources.map((resource) => ({ ...resource, errorCode: 0, errorMessage: null })),
  }))
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'broker', port: 9092, errorCode: 0 })),
  }))
  broker.on(DescribeShareGroupOffsets, () => ({ groups: [{ groupId: 't', topics: [], errorCode: 0 }] }))
  broker.on(ShareGroupHeartbeat, () => ({
    errorCode: 0,
    throttleTimeMs: 0,
    errorMessage: null,
    memberId: 'm',
    memberEpoch: 1,
    heartbeatIntervalMs: 5_000,
    assignment: null,
  }))
  const kafka = new Kafka({ brokers: 'broker:9092', ports })
  const working = kafka.queue('t', { value: formats.text }).work(() => {})
  await time.run(5_000)
  assert.equal(broker.count(ShareGroupHeartbeat), 0)
  applied = { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' }
  await time.run(2_000)
  assert.equal(broker.count(ShareGroupHeartbeat), 1)
  await settled(time, Promise.all([working, kafka.close()]), 10_000)
})
