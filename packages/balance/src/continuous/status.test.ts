import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster } from '@ottla/client/testing/fake-broker.ts'
import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { DescribeBalancer } from '@ottla/protocol/apis/10040-describe-balancer.ts'
import type { ClusterState } from '../cluster-state.ts'
import { NO_CAPACITY } from '../snapshot.ts'
import { cordonDrained } from './cordon.ts'
import { describeBalancer, idleStatus } from './status.ts'

type Response = Partial<ResponseInputOf<typeof DescribeBalancer>>

/** Without a response, the broker lacks the API, as Apache Kafka does. */
async function clusterWith(response: Response | null, controllerId = 1) {
  const { time, broker, open } = await fakeCluster()
  const changes: unknown[] = []
  if (response !== null) broker.on(DescribeBalancer, () => ({ errorCode: 0, ...response }))
  broker.on(DescribeCluster, () => ({ errorCode: 0, clusterId: 'c', controllerId, brokers: [] }))
  broker.on(IncrementalAlterConfigs, ({ resources }) => {
    changes.push(...resources.map(({ resourceName, configs }) => [resourceName, ...configs]))
    return { responses: resources.map((resource) => ({ ...resource, errorCode: 0, errorMessage: null })) }
  })
  return { time, client: await open(), changes }
}

test('the status is the controller’s, or says why there is none', async () => {
  const statusOf = async (response: Response | null, controllerId?: number) => {
    const { time, client } = await clusterWith(response, controllerId)
    return await time.until(describeBalancer(client))
  }
  const moving = { ...idleStatus('moving', 'Moving'), pendingMoves: 2 }
  assert.deepEqual(await statusOf({ status: Buffer.from(JSON.stringify(moving)) }), moving)
  assert.equal(await statusOf(null), null)
  const idle = [await statusOf({}), await statusOf({ isEnabled: true }), await statusOf({}, -1)]
  assert.deepEqual(
    idle.map((status) => status!.state),
    ['off', 'waiting', 'waiting'],
  )
  await assert.rejects(statusOf({ errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }), {
    error: 'CLUSTER_AUTHORIZATION_FAILED',
  })
})

test('a drained broker is cordoned once, and only if the balancer is on', async () => {
  for (const [response, freeBytes, drained, isCordoned] of [
    [{ isEnabled: true }, 5, [1, 3], true],
    [{ isEnabled: true }, NO_CAPACITY, [1], false],
    [{ isEnabled: true }, 5, [3], false],
    [{ isEnabled: false }, 5, [1], false],
    [null, 5, [1], false],
  ] as const) {
    const { time, client, changes } = await clusterWith(response)
    const state: ClusterState = { brokers: [1, 2].map((id) => ({ id, rack: null, freeBytes })), partitions: [] }
    assert.deepEqual(await time.until(cordonDrained(client, state, drained)), isCordoned ? [1] : [])
    assert.deepEqual(changes, isCordoned ? [['1', { name: 'cordoned.log.dirs', configOperation: 0, value: '*' }]] : [])
  }
})
