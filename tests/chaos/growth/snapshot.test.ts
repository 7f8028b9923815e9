import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readCluster } from '@ottla/balance'
import { fakeCluster, metadataResponse, settled } from '@ottla/client/testing/fake-broker.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { ListPartitionReassignments } from '@ottla/protocol/apis/46-list-partition-reassignments.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'

const { signal } = new AbortController()
const SESSION_MS = 9000

/**
 * In this fixture, nothing listens at the address of the second broker. The cluster lists this broker until its session
 * expires, which may never happen.
 */
async function fixture(sessionMs: number) {
  const { time, broker, open } = await fakeCluster()
  const listed = () => [1, 2].filter((id) => id === 1 || time.monotonicMs() < sessionMs)
  const hostOf = (id: number) => ({ host: id === 1 ? 'broker' : 'dead', port: 9092 })
  broker.on(Metadata, () => ({
    ...metadataResponse({ names: ['t'], partitions: 1 }),
    brokers: listed().map((nodeId) => ({ nodeId, ...hostOf(nodeId) })),
  }))
  broker.on(DescribeCluster, () => ({
    errorCode: 0,
    clusterId: 'c',
    controllerId: 1,
    brokers: listed().map((brokerId) => ({ brokerId, ...hostOf(brokerId) })),
  }))
  broker.on(ListPartitionReassignments, () => ({ errorCode: 0, topics: [] }))
  broker.on(DescribeLogDirs, () => ({ results: [] }))
  return { time, client: await open() }
}

test('reading the cluster state succeeds once the session of a dead broker has expired', async () => {
  const { time, client } = await fixture(SESSION_MS)
  const { state } = await settled(time, readCluster(client, { signal }), 60_000)
  assert.deepEqual(state.brokers, [{ id: 1, rack: null, host: 'broker' }])
})

test('reading the cluster state fails if an unreachable broker remains in the cluster metadata', async () => {
  const { time, client } = await fixture(Number.POSITIVE_INFINITY)
  await assert.rejects(settled(time, readCluster(client, { signal }), 60_000))
})
