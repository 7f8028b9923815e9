import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { call } from '../testing/admin-fixture.ts'
import { BrokerFixture, batchOf, fetchOne, produceOne } from '../testing/broker-fixture.ts'
import { alterReplicaLogDirs } from './34-alter-replica-log-dirs.ts'

const [ONE, TWO] = ['/one', '/two']
const THROTTLE = 'replica.alter.log.dirs.io.max.bytes.per.second'

async function start(settings = {}) {
  return await connected(await BrokerFixture.start({ settings: { 'log.dirs': `${ONE},${TWO}`, ...settings } }))
}

async function connected(fixture: BrokerFixture) {
  const client = await fixture.connect({ firesDueTimers: true })
  return {
    fixture,
    client,
    async assign(path: string, name = 't', index = 0) {
      const request = { dirs: [{ path, topics: [{ name, partitions: [index] }] }] }
      const { results } = await client.request(AlterReplicaLogDirs, 2, request)
      return errorName(results[0]!.partitions[0]!.errorCode)
    },
    async throttle(bytesPerSecond: number) {
      const configs = [{ name: THROTTLE, configOperation: 0, value: `${bytesPerSecond}` }]
      await client.request(IncrementalAlterConfigs, 1, {
        resources: [{ resourceType: 4, resourceName: '1', configs }],
        validateOnly: false,
      })
    },
    /** The directories of partition 0, with the lag of a future replica. */
    async places(topic = 't') {
      const { results } = await client.request(DescribeLogDirs, 4, { topics: [{ topic, partitions: [0] }] })
      return results.flatMap(({ logDir, topics }) =>
        (topics[0]?.partitions ?? []).map((one) =>
          one.isFutureKey ? `${logDir} future, lag ${one.offsetLag}` : logDir,
        ),
      )
    },
    directories: (path: string) =>
      fixture.disk
        .list(path)
        .filter(({ isDirectory }) => isDirectory)
        .map(({ name }) => name),
    [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose](),
  }
}

const large = () => batchOf({ records: [{ value: 'x'.repeat(500_000) }] })

test('AlterReplicaLogDirs moves a replica, and its old directory is deleted after the delay', async () => {
  await using w = await start()
  await w.fixture.createTopic(w.client, 't')
  const batch = batchOf({ producerId: 7, producerEpoch: 0, baseSequence: 0 })
  await produceOne(w.client, batch)
  const before = (await fetchOne(w.client)).records!.toString('hex')
  assert.deepEqual([await w.assign(ONE), await w.assign(TWO)], ['NONE', 'NONE'])
  await w.fixture.time.run(100)
  assert.deepEqual(await w.places(), [TWO])
  assert.equal((await produceOne(w.client, batch)).baseOffset, 0, 'The producer state has moved too')
  assert.equal((await fetchOne(w.client)).records!.toString('hex'), before)
  await w.fixture.time.run(60_000)
  assert.deepEqual([w.directories(ONE), w.directories(TWO)], [[], ['t-0']])
  assert.deepEqual(
    w.fixture.logger.lines.filter(({ level }) => level === 'warn' || level === 'error'),
    [],
  )
})

test('AlterReplicaLogDirs rejects an unknown, cordoned or full directory, an unknown partition, and a name that is too long', async () => {
  await using w = await start({ 'log.dirs': `${ONE},${TWO},/three`, 'cordoned.log.dirs': '/three' })
  const long = 'l'.repeat(249)
  await w.fixture.createTopic(w.client, 't')
  await w.fixture.createTopic(w.client, long)
  const errors = [
    await w.assign('/four'),
    await w.assign('/three'),
    await w.assign(ONE, 't', 1),
    await w.assign(ONE, long),
  ]
  assert.deepEqual(errors, [
    'LOG_DIR_NOT_FOUND',
    'INVALID_REPLICA_ASSIGNMENT',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC_EXCEPTION',
  ])
  for (let count = 0; count < 4; count++) await produceOne(w.client, large())
  w.fixture.disk.capacityBytes = 5_000_000
  await w.fixture.time.run(1000)
  assert.deepEqual([await w.assign(TWO), await w.places()], ['KAFKA_STORAGE_ERROR', [ONE]])
})

test('the length of a topic name is checked before the directory', async () => {
  await using w = await start()
  assert.equal(await w.assign('/unknown', 'l'.repeat(249)), 'INVALID_TOPIC_EXCEPTION')
})

test('the response lists each topic and partition once, and the last directory of a partition applies', async () => {
  await using w = await start()
  await w.fixture.createTopic(w.client, 't', { partitions: 2 })
  const { results } = await w.client.request(AlterReplicaLogDirs, 2, {
    dirs: [
      {
        path: '/unknown',
        topics: [
          { name: 't', partitions: [0, 1] },
          { name: 'u', partitions: [0] },
        ],
      },
      { path: TWO, topics: [{ name: 't', partitions: [0] }] },
    ],
  })
  assert.deepEqual(
    results.map(({ topicName, partitions }) => [
      topicName,
      ...partitions.map(({ partitionIndex, errorCode }) => `${partitionIndex} ${errorName(errorCode)}`),
    ]),
    [
      ['t', '0 NONE', '1 LOG_DIR_NOT_FOUND'],
      ['u', '0 LOG_DIR_NOT_FOUND'],
    ],
  )
})

test('a replica that does not exist yet is later created in the requested directory', async () => {
  await using w = await start()
  assert.equal(await w.assign(TWO), 'UNKNOWN_TOPIC_OR_PARTITION')
  await w.fixture.createTopic(w.client, 't')
  assert.deepEqual(await w.places(), [TWO])
})

test('a move is throttled, shows its progress, and continues after a restart', async () => {
  const first = await start()
  await first.throttle(500_000)
  await first.fixture.createTopic(first.client, 't', { configs: { 'segment.bytes': '1048576' } })
  for (let count = 0; count < 10; count++) await produceOne(first.client, large())
  await first.assign(TWO)
  await first.fixture.time.run(4000)
  assert.deepEqual(await first.places(), [ONE, `${TWO} future, lag 4`])
  await using w = await connected(await first.fixture.restart())
  assert.match((await w.places())[1]!, /future/)
  await w.fixture.time.run(11_000)
  assert.deepEqual(await w.places(), [TWO])
  assert.equal((await fetchOne(w.client)).highWatermark, 10)
})

test('a move ends without a trace when it is cancelled, or when its topic is deleted', async () => {
  await using w = await start()
  await w.throttle(1000)
  await w.fixture.createTopic(w.client, 't')
  for (let count = 0; count < 4; count++) await produceOne(w.client, large())
  const ends = [() => w.assign(ONE), () => w.client.request(DeleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 })]
  for (const end of ends) {
    assert.deepEqual(await w.places(), [ONE])
    await w.assign(TWO)
    await w.fixture.time.run(1000)
    assert.equal(w.directories(TWO).length, 1)
    await end()
    await w.fixture.time.run(1000)
    assert.deepEqual(w.directories(TWO), [])
  }
})

test('a group coordinator keeps its offsets, and accepts commits, after its partition has moved', async () => {
  await using w = await start({ 'offsets.topic.num.partitions': '1' })
  await w.fixture.createTopic(w.client, 't')
  await w.client.request(FindCoordinator, 3, { key: 'g', keyType: 0 })
  await w.fixture.time.run(100)
  const commit = async (committedOffset: number) => {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset }] }]
    const reply = await w.client.request(OffsetCommit, 8, {
      groupId: 'g',
      generationIdOrMemberEpoch: -1,
      memberId: '',
      topics,
    })
    return errorName(reply.topics[0]!.partitions[0]!.errorCode)
  }
  assert.equal(await commit(5), 'NONE')
  await w.assign(ONE, '__consumer_offsets')
  await w.fixture.time.run(100)
  assert.equal(w.fixture.logger.lines.filter(({ fields }) => fields.event === 'replica.moved').length, 1)
  const { topics } = await w.client.request(OffsetFetch, 7, { groupId: 'g', topics: null })
  assert.equal(topics[0]!.partitions[0]!.committedOffset, 5)
  assert.equal(await commit(6), 'NONE')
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
