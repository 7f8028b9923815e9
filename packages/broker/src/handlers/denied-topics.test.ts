import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget, seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { emptyImage, type TopicImage } from '@ottla/metadata'
import { errorName, type RequestInputOf } from '@ottla/protocol'
import type { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { ClientActivity } from '../clients/client-activity.ts'
import { RejectedBatches } from '../partition/leader/rejected-batches.ts'
import { ClientQuotas } from '../quotas/client-quotas.ts'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { agreeingTransactions } from '../testing/agreeing-transactions.ts'
import { batchOf, brokerConfig, fetchRequest, produceRequest } from '../testing/broker-fixture.ts'
import { memoryInspector } from '../testing/memory-inspector.ts'
import { produce } from './00-produce.ts'
import { fetch } from './01-fetch.ts'
import { deleteRecords } from './21-delete-records.ts'
import { FetchSessions } from './fetch-session/fetch-sessions.ts'

const KNOWN_ID = 'AAAAAAAAAAAAAAAAAAAABQ'
const UNKNOWN_ID = 'AAAAAAAAAAAAAAAAAAAABg'
const TRANSACTIONAL = { transactional: true, producerId: 7, producerEpoch: 0, baseSequence: 0 }

/** The topic `t`, which is in the broker's metadata but has no replica on the broker. */
const TOPIC: TopicImage = { id: KNOWN_ID, name: 't', internal: false, configs: new Map(), partitions: [], revision: 1 }
const image = () => ({ ...emptyImage, topicsByName: new Map([['t', TOPIC]]), topicsById: new Map([[KNOWN_ID, TOPIC]]) })
const rejectedBatches = new RejectedBatches(new FakeTime())
const partitions = { find: () => undefined, isOffline: () => false, rejectedBatches } as unknown as Parameters<
  typeof produce
>[0]['partitions']

async function produced(
  version: number,
  topic: { name?: string; topicId?: string },
  denied: Denied,
  request: Partial<RequestInputOf<typeof Produce>> = {},
) {
  const plain = produceRequest(batchOf())
  const topicData = [{ ...topic, partitionData: plain.topicData[0]!.partitionData }]
  const requested = { version, request: { ...plain, topicData, ...request }, denied }
  const time = new FakeTime()
  const leaderTransactions = agreeingTransactions(time)
  const clocks = { clock: time, timers: time }
  const parts = { brokerId: 1, image, newestImage: async () => image(), partitions, ...clocks, leaderTransactions }
  const reply = await call(
    produce({ ...parts, inspector: memoryInspector(time), clients: new ClientActivity({ clock: time, image }) }),
    requested,
  )
  return errorName(reply.responses[0]!.partitionResponses[0]!.errorCode)
}

async function fetched(version: number, topic: { topic?: string; topicId?: string }, denied: Denied, replicaId = -1) {
  const time = new FakeTime()
  const handler = fetch({
    image,
    partitions,
    clock: time,
    timers: time,
    config: () => brokerConfig(),
    clients: new ClientActivity({ clock: time, image }),
    replyBytes: new ByteBudget('r', 1),
    quotas: new ClientQuotas({ windows: () => ({ windows: 11, windowMs: 1000 }) }),
    fetchSessions: new FetchSessions({ clock: time, random: seededRandom(1), slotsMax: 0, clusterPartitions: () => 0 }),
  })
  const request = fetchRequest(version >= 15 ? { replicaState: { replicaId, replicaEpoch: -1 } } : { replicaId })
  const topics = [{ ...topic, partitions: request.topics[0]!.partitions }]
  const reply = await call(handler, { version, request: { ...request, topics }, denied })
  return errorName(reply.responses[0]!.partitions[0]!.errorCode)
}

test('Produce by topic name does not reveal to an unauthorized client whether the topic exists', async () => {
  for (const name of ['t', 'none']) {
    assert.equal(await produced(12, { name }, [['write', 'topic', name]]), 'TOPIC_AUTHORIZATION_FAILED')
    assert.equal(await produced(12, { name }, []), 'UNKNOWN_TOPIC_OR_PARTITION')
  }
})

test('Produce and Fetch return UNKNOWN_TOPIC_ID for an unknown topic id, even to an unauthorized client', async () => {
  const denied: Denied = [
    ['write', 'topic', 't'],
    ['read', 'topic', 't'],
    ['write', 'topic', ''],
    ['read', 'topic', ''],
  ]
  assert.equal(await produced(13, { topicId: UNKNOWN_ID }, denied), 'UNKNOWN_TOPIC_ID')
  assert.equal(await produced(13, { topicId: KNOWN_ID }, denied), 'TOPIC_AUTHORIZATION_FAILED')
  assert.equal(await fetched(13, { topicId: UNKNOWN_ID }, denied), 'UNKNOWN_TOPIC_ID')
  assert.equal(await fetched(13, { topicId: KNOWN_ID }, denied), 'TOPIC_AUTHORIZATION_FAILED')
})

test('a transactional id requires authorization only if the records are transactional', async () => {
  const denied: Denied = [['write', 'transactionalId', 'x']]
  const plain = { transactionalId: 'x' }
  assert.equal(await produced(12, { name: 't' }, denied, plain), 'UNKNOWN_TOPIC_OR_PARTITION')
  const partitionData = [{ index: 0, records: batchOf(TRANSACTIONAL) }]
  const transactional = { ...plain, topicData: [{ name: 't', partitionData }] }
  assert.equal(await produced(12, {}, denied, transactional), 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  assert.equal(await produced(12, {}, [], transactional), 'UNKNOWN_TOPIC_OR_PARTITION')
})

test('Fetch by topic name does not reveal to an unauthorized client whether the topic exists', async () => {
  for (const topic of ['t', 'none']) {
    assert.equal(await fetched(12, { topic }, [['read', 'topic', topic]]), 'TOPIC_AUTHORIZATION_FAILED')
    assert.equal(await fetched(12, { topic }, []), 'UNKNOWN_TOPIC_OR_PARTITION')
  }
})

test('a follower fetch requires only the ClusterAction permission', async () => {
  const read: Denied = [['read', 'topic', 't']]
  const follow: Denied = [['clusterAction', 'cluster', 'kafka-cluster']]
  for (const version of [12, 18]) {
    const topic = version >= 13 ? { topicId: KNOWN_ID } : { topic: 't' }
    assert.equal(await fetched(version, topic, follow, 3), 'TOPIC_AUTHORIZATION_FAILED')
    assert.equal(await fetched(version, topic, read, 3), 'UNKNOWN_TOPIC_OR_PARTITION')
    assert.equal(await fetched(version, topic, follow), 'UNKNOWN_TOPIC_OR_PARTITION')
  }
})

test('DeleteRecords does not reveal to an unauthorized client whether the topic exists', async () => {
  for (const name of ['t', 'none']) {
    const request = { timeoutMs: 1000, topics: [{ name, partitions: [{ partitionIndex: 0, offset: 0 }] }] }
    const handler = deleteRecords({ image, partitions, timers: new FakeTime() })
    const errors = await Promise.all(
      [[['delete', 'topic', name]] as Denied, []].map(async (denied) => {
        const reply = await call(handler, { version: 2, request, denied })
        return errorName(reply.topics[0]!.partitions[0]!.errorCode)
      }),
    )
    assert.deepEqual(errors, ['TOPIC_AUTHORIZATION_FAILED', 'UNKNOWN_TOPIC_OR_PARTITION'])
  }
})
