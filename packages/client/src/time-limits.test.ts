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

test('the search for a topic waits for it until the timeout', async () => {
  const { time, broker, open } = await fakeCluster()
  const client = await open()
  const createdMs = time.monotonicMs() + 2_000
  broker.on(Metadata, () => {
    const error = time.monotonicMs() < createdMs ? 'UNKNOWN_TOPIC_OR_PARTITION' : 'NONE'
    return metadataResponse({ names: ['t'], partitions: 1, error })
  })
  const find = (timeoutMs: number) => time.until(client.metadata.find('t', { timeoutMs, autoCreate: false }))
  await assert.rejects(find(1_000), { error: 'UNKNOWN_TOPIC_OR_PARTITION' })
  assert.equal((await find(1_500)).partitions.length, 1)
})

test('the timeout of a connection attempt runs on the clock that leaves out stalls', async () => {
  const { ports, open } = await fakeCluster()
  const { connect } = ports.network
  const clocks = new Set<unknown>()
  ports.network.connect = (options) => {
    clocks.add(options.time)
    return connect.call(ports.network, options)
  }
  const { activeTime } = await open()
  assert.ok(clocks.size === 1 && clocks.has(activeTime))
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
