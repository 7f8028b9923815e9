/** Tests a production-like cluster of three broker processes that share a real etcd. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Client, openClient } from '@ottla/client'
import { createAcls, createTopics, listAcls } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerCluster, stateOf, untilIsr } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { Load } from './load.ts'

const options = await needs('etcd-server')
const TOPIC = 'kept'
const ALL = [1, 2, 3]

interface Fixture {
  readonly t: TestContext
  readonly cluster: BrokerCluster
  readonly client: Client
  readonly load: Load
}

/** Stops the leader. Resolves when records are acknowledged again, and the old leader has rejoined the ISR. */
async function replaceLeader({ t, cluster, client, load }: Fixture, how: 'kill' | 'stop'): Promise<void> {
  const { leader, leaderEpoch } = await stateOf(client, TOPIC)
  load.takeLongestGapMs()
  const exit = await cluster.broker(leader)[how]()
  if (how === 'stop') assert.equal(exit.exitCode, 0)
  await load.more(20)
  t.diagnostic(`${how} of broker ${leader}: no acknowledgement for ${load.takeLongestGapMs()} ms`)
  const after = await stateOf(client, TOPIC)
  assert.notEqual(after.leader, leader)
  assert.ok(after.leaderEpoch > leaderEpoch)
  await cluster.restart(leader)
  const whole = await untilIsr(client, TOPIC, ALL)
  assert.equal(whole.leader, after.leader, 'A restarted broker does not immediately regain leadership')
  await load.more(20)
}

test(
  'acknowledged records survive successive leader failures by kill -9 and SIGTERM, and producers continue',
  options,
  async (t) => {
    await using cluster = await BrokerCluster.start({ brokers: 3 })
    try {
      await using client = await openClient({ bootstrap: cluster.bootstrap })
      const controller = await cluster.controllerId()
      const replicas = [controller, ...ALL.filter((id) => id !== controller)]
      const configs = { 'min.insync.replicas': '2' }
      const [created] = await createTopics(client, [{ name: TOPIC, assignments: [replicas], configs }])
      assert.equal(created?.error, null)
      await using load = new Load(client, TOPIC)
      await load.more(20)
      // The first leader is also the controller.
      for (const how of ['kill', 'stop', 'kill'] as const) await replaceLeader({ t, cluster, client, load }, how)
      await load.stop()
      assert.deepEqual(await readValues(client, TOPIC), load.acknowledged)
    } catch (error) {
      throw new Error(`The brokers' logs are\n${cluster.logs}`, { cause: error })
    }
  },
)

test(
  'with ACLs that restrict clients to one topic, brokers that start concurrently or restart still replicate',
  options,
  async (t) => {
    const settings = [
      'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found=true',
    ]
    await using cluster = await BrokerCluster.start({ brokers: 3, settings })
    try {
      await using client = await openClient({ bootstrap: cluster.bootstrap })
      const [created] = await createTopics(client, [
        { name: TOPIC, assignments: [ALL], configs: { 'min.insync.replicas': '2' } },
      ])
      assert.equal(created?.error, null)
      const anybody = { principal: 'User:ANONYMOUS', host: '*', operation: 'all', patternType: 'literal' } as const
      const outcomes = await createAcls(client, [
        { ...anybody, resourceType: 'topic', resourceName: TOPIC, permission: 'allow' },
        { ...anybody, resourceType: 'cluster', resourceName: 'kafka-cluster', permission: 'deny' },
      ])
      assert.deepEqual(
        outcomes.map(({ error }) => error),
        [null, null],
      )
      await using load = new Load(client, TOPIC)
      await load.more(20)
      await replaceLeader({ t, cluster, client, load }, 'kill')
      await load.stop()
      assert.deepEqual(await readValues(client, TOPIC), load.acknowledged)
      await assert.rejects(listAcls(client), { error: 'CLUSTER_AUTHORIZATION_FAILED' })
    } catch (error) {
      throw new Error(`The brokers' logs are\n${cluster.logs}`, { cause: error })
    }
  },
)
