import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { call } from '../testing/admin-fixture.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import { alterReplicaLogDirs } from './34-alter-replica-log-dirs.ts'

test('AlterReplicaLogDirs succeeds only if the replica is already in the requested log directory', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'log.dirs': 'one,two' } })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  const { results } = await client.request(DescribeLogDirs, 4, { topics: null })
  const [own, other] = results.toSorted((a, b) => b.topics.length - a.topics.length).map(({ logDir }) => logDir)
  const assign = async (path: string, name = 't', index = 0) => {
    const request = { dirs: [{ path, topics: [{ name, partitions: [index] }] }] }
    const errors: string[] = []
    for (const version of [1, 2]) {
      const { results } = await client.request(AlterReplicaLogDirs, version, request)
      errors.push(errorName(results[0]!.partitions[0]!.errorCode))
    }
    assert.equal(errors[0], errors[1])
    return errors[0]
  }
  assert.deepEqual(
    [
      await assign(own!),
      await assign(other!),
      await assign(resolve('three')),
      await assign(own!, 'u'),
      await assign(own!, 't', 1),
    ],
    ['NONE', 'UNSUPPORTED_VERSION', 'LOG_DIR_NOT_FOUND', 'UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_OR_PARTITION'],
  )
})

test('AlterReplicaLogDirs requires Alter on the cluster', async () => {
  const handler = alterReplicaLogDirs({} as Parameters<typeof alterReplicaLogDirs>[0])
  const request = { dirs: [{ path: '/one', topics: [{ name: 't', partitions: [0] }] }] }
  await assert.rejects(
    async () => await call(handler, { version: 2, request, denied: [['alter', 'cluster', 'kafka-cluster']] }),
    {
      error: 'CLUSTER_AUTHORIZATION_FAILED',
    },
  )
})
