import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ACCESS_CHECKS_MAX, ExplainAccess } from '@ottla/protocol/apis/10030-explain-access.ts'
import { explainAccess } from './admin/access.ts'
import { openClient } from './client.ts'
import { FakeBroker, fakeCluster, metadataResponse } from './testing/fake-broker.ts'

test('the requests that explain many checks share one time limit', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(ExplainAccess, async () => {
    await time.sleep(20_000)
    return { errorCode: 0, errorMessage: null, principal: '', groups: [], host: '', decisions: [] }
  })
  const client = await open()
  await time.run(5_000)
  const checks = Array(ACCESS_CHECKS_MAX + 1).fill({ resourceType: 'topic', resourceName: 't', operation: 'read' })
  await time.until(explainAccess(client, { checks }, { timeoutMs: 41_000 }))
  await assert.rejects(time.until(explainAccess(client, { checks }, { timeoutMs: 21_000 })), {
    name: 'RequestTimeoutError',
  })
})

test('a broker that has just been sent a request is not taken for unresponsive', async () => {
  const { time, network, broker, ports } = await fakeCluster()
  const other = await FakeBroker.start(network.join('other'), 9092)
  other.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }))
  const client = await time.until(openClient({ bootstrap: 'broker:9092,other:9092', ports }))
  const connection = await time.until(client.connections.any())
  for (const one of [broker, other]) one.hang()
  connection.request(Metadata, { topics: [] }).catch(() => {})
  await time.run(1)
  assert.equal(await time.until(client.connections.any()), connection)
})
