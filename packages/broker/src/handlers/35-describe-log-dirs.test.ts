import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { call } from '../testing/admin-fixture.ts'
import { BrokerFixture, batchOf, produceOne } from '../testing/broker-fixture.ts'
import { describeLogDirs } from './35-describe-log-dirs.ts'

async function open(settings: { [name: string]: string } = {}) {
  const fixture = await BrokerFixture.start({ settings })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 2 })
  await fixture.createTopic(client, 'u')
  return { fixture, client, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

type Topics = { topic: string; partitions: number[] }[] | null

test('DescribeLogDirs returns the partitions of a log directory and their sizes, in every version', async () => {
  await using opened = await open()
  const batch = batchOf()
  await produceOne(opened.client, batch, { partition: 1 })
  for (let version = 1; version <= 4; version++) {
    const { errorCode, results } = await opened.client.request(DescribeLogDirs, version, { topics: null })
    assert.deepEqual([errorCode, results.length, results[0]!.errorCode], [0, 1, 0])
    const { logDir, topics, totalBytes, usableBytes } = results[0]!
    assert.equal(logDir, resolve('data'))
    assert.deepEqual(
      topics.map(({ name, partitions }) => [name, partitions.length]),
      [
        ['t', 2],
        ['u', 1],
      ],
    )
    const [empty, full] = topics[0]!.partitions
    assert.deepEqual(empty, { partitionIndex: 0, partitionSize: 0, offsetLag: 0, isFutureKey: false })
    assert.deepEqual(full, { partitionIndex: 1, partitionSize: batch.length, offsetLag: 0, isFutureKey: false })
    assert.equal(totalBytes > 0 && usableBytes > 0 && usableBytes <= totalBytes, version >= 4)
    if (version < 4) assert.deepEqual([totalBytes, usableBytes], [-1, -1])
  }
})

test('only requested partitions are described, and nonexistent partitions are omitted', async () => {
  await using opened = await open()
  const send = async (topics: Topics) => {
    const { results } = await opened.client.request(DescribeLogDirs, 4, { topics })
    return results.flatMap((one) =>
      one.topics.map(({ name, partitions }) => [name, partitions.map(({ partitionIndex }) => partitionIndex)]),
    )
  }
  assert.deepEqual(
    await send([
      { topic: 't', partitions: [1, 7] },
      { topic: 'none', partitions: [0] },
    ]),
    [['t', [1]]],
  )
  assert.deepEqual(
    await send([
      { topic: 't', partitions: [0] },
      { topic: 't', partitions: [1] },
    ]),
    [['t', [0, 1]]],
  )
  assert.deepEqual(await send([]), [])
})

test('each log directory is described separately and identified by its absolute path, as in Kafka', async () => {
  await using opened = await open({ 'log.dirs': './one,./two' })
  const { results } = await opened.client.request(DescribeLogDirs, 4, { topics: null })
  assert.deepEqual(
    results.map(({ logDir }) => logDir),
    [resolve('one'), resolve('two')],
  )
  const counts = results.map(({ topics }) => topics.reduce((sum, { partitions }) => sum + partitions.length, 0))
  assert.deepEqual([counts[0]! + counts[1]!, Math.min(...counts)], [3, 1])
})

test('new partitions are not placed in cordoned directories, and version 5 reports which directories are cordoned', async () => {
  await using opened = await open({ 'log.dirs': './one,./two', 'cordoned.log.dirs': './one' })
  const { results } = await opened.client.request(DescribeLogDirs, 5, { topics: null })
  assert.deepEqual(
    results.map(({ isCordoned, topics }) => [isCordoned, topics.length]),
    [
      [true, 0],
      [false, 2],
    ],
  )
})

test('an unauthorized client receives an error, or an empty response in versions without an error field', async () => {
  const handler = describeLogDirs({} as Parameters<typeof describeLogDirs>[0])
  for (let version = 1; version <= 4; version++) {
    const denied = [['describe', 'cluster', 'kafka-cluster']] as const
    const reply = await call(handler, { version, request: { topics: null }, denied })
    assert.equal(errorName(reply.errorCode), version >= 3 ? 'CLUSTER_AUTHORIZATION_FAILED' : 'NONE')
    assert.deepEqual(reply.results, [])
  }
})
