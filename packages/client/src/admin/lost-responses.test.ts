import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { fakeCluster, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { createPartitions, createTopics, deleteTopics } from './topics.ts'

/** Whether the first request is executed. Either way, the connection closes before the response arrives. */
const FATES = ['carried out', 'lost'] as const

/** A cluster with the topic `old`, which has one partition. */
async function fixture(firstAttempt: (typeof FATES)[number]) {
  const { broker, open, time } = await fakeCluster()
  const topics = new Map([['old', 1]])
  let attempts = 0
  const respondTo = <Row>(rows: readonly Row[], act: (row: Row) => ErrorName) => {
    const isFirst = attempts++ === 0
    if (isFirst && firstAttempt === 'lost') return null
    const codes = rows.map((row) => errorCode(act(row)))
    return isFirst ? null : codes
  }
  broker.on(Metadata, ({ topics: requested }) => ({
    brokers: [{ nodeId: 1, host: 'broker', port: 9092 }],
    controllerId: 1,
    clusterId: 'c',
    topics: (requested?.map(({ name }) => name!) ?? [...topics.keys()]).map((name) => ({
      errorCode: errorCode(topics.has(name) ? 'NONE' : 'UNKNOWN_TOPIC_OR_PARTITION'),
      name,
      topicId: TOPIC_ID,
      partitions: Array.from({ length: topics.get(name) ?? 0 }, (_, partitionIndex) => {
        return { errorCode: 0, partitionIndex, leaderId: 1, leaderEpoch: 0, replicaNodes: [1], isrNodes: [1] }
      }),
    })),
  }))
  broker.on(CreateTopics, ({ topics: rows }) => {
    const codes = respondTo(rows, ({ name, numPartitions }) => {
      if (topics.has(name)) return 'TOPIC_ALREADY_EXISTS'
      topics.set(name, numPartitions)
      return 'NONE'
    })
    return codes === null ? 'hang-up' : { topics: rows.map(({ name }, i) => ({ name, errorCode: codes[i]! })) }
  })
  broker.on(CreatePartitions, ({ topics: rows }) => {
    const codes = respondTo(rows, ({ name, count }) => {
      if (topics.get(name) === count) return 'INVALID_PARTITIONS'
      topics.set(name, count)
      return 'NONE'
    })
    return codes === null ? 'hang-up' : { results: rows.map(({ name }, i) => ({ name, errorCode: codes[i]! })) }
  })
  broker.on(DeleteTopics, ({ topics: rows }) => {
    const codes = respondTo(rows, ({ name }) => (topics.delete(name!) ? 'NONE' : 'UNKNOWN_TOPIC_OR_PARTITION'))
    return codes === null ? 'hang-up' : { responses: rows.map(({ name }, i) => ({ name, errorCode: codes[i]! })) }
  })
  return { client: await open(), time, topics, broker }
}

for (const firstAttempt of FATES) {
  test(`creating a topic and adding partitions succeed if the connection closes before the response (request ${firstAttempt})`, async () => {
    const { client, time } = await fixture(firstAttempt)
    const creating = createTopics(client, [{ name: 'new', partitions: 3, replicationFactor: 1 }])
    const [created] = await settled(time, creating, 2000)
    assert.deepEqual([created?.error, created?.topicId === ''], [null, false])
    const { client: other, time: otherTime } = await fixture(firstAttempt)
    const [grown] = await settled(otherTime, createPartitions(other, [{ name: 'old', total: 5 }]), 2000)
    assert.equal(grown?.error, null)
  })
}

test('reports a conflict with an existing topic that has a different partition count, even after a lost response', async () => {
  const { client, time } = await fixture('carried out')
  const creating = createTopics(client, [{ name: 'old', partitions: 3, replicationFactor: 1 }])
  const [created] = await settled(time, creating, 2000)
  assert.equal(created?.error?.error, 'TOPIC_ALREADY_EXISTS')
})

test('after a lost response, checks whether the topic was deleted instead of retrying the deletion', async () => {
  const { client, time, topics, broker } = await fixture('carried out')
  const [deleted] = await settled(time, deleteTopics(client, ['old']), 2000)
  assert.deepEqual([deleted?.error, topics.size, broker.count(DeleteTopics)], [null, 0, 1])
  const other = await fixture('lost')
  await assert.rejects(settled(other.time, deleteTopics(other.client, ['old']), 10_000), {
    name: 'ConnectionClosedError',
  })
  assert.deepEqual([other.topics.size, other.broker.count(DeleteTopics)], [1, 1])
})
