import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { clusterImage, TOPIC_ID } from '../../testing/plan-image.ts'
import { ReplicaLogQueries, type ReplicaQuery } from './replica-log-queries.ts'
import { type KnownReplicas, partitionKey, type ReplicaLog } from './replica-logs.ts'

const EPOCH = 4
const QUERY: ReplicaQuery = {
  topicId: TOPIC_ID,
  topic: 't',
  index: 0,
  leaderEpoch: EPOCH,
  brokerIds: [1, 2],
  brokerEpochs: [11, 12],
}
const OWN: ReplicaLog = { startOffset: 0, endOffset: 7, lastEpoch: 3 }

type ScriptedResponse =
  { readonly start: number; readonly end: number; readonly epoch: number } | ErrorName | 'hang-up' | null

/**
 * Sets up broker 1 to query itself and broker 2. Broker 2 returns the given responses in order, and then repeats the
 * last one.
 */
async function fixture(...responses: ScriptedResponse[]) {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const other = await FakeBroker.start(network.join('host-2'), 9092)
  other.on(ListOffsets, ({ replicaId, topics }) => {
    assert.equal(replicaId, -2)
    const isLast = topics[0]!.partitions[0]!.timestamp === -1
    const scripted = responses[0]!
    if (responses.length > 1 && (isLast || typeof scripted !== 'object' || scripted === null)) responses.shift()
    if (scripted === null || scripted === 'hang-up') return scripted
    const reported =
      typeof scripted === 'string'
        ? { errorCode: errorCode(scripted) }
        : { errorCode: 0, offset: isLast ? scripted.end : scripted.start, leaderEpoch: isLast ? scripted.epoch : 0 }
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...reported })),
      })),
    }
  })
  const state = { image: clusterImage([{ leader: -1, isr: [] }]) }
  const logQueries = new ReplicaLogQueries({
    brokerId: 1,
    own: () => OWN,
    image: () => state.image,
    listener: () => 'PLAINTEXT',
    network: network.join('host-1'),
    clock: time,
    timers: time,
  })
  return {
    time,
    state,
    other,
    /** The reported log state of broker 2, and the time at which it was received. */
    async query(runMs: number): Promise<unknown> {
      const [known, ...more] = await this.answers([QUERY], runMs)
      assert.ok(known !== undefined, `no response within ${runMs} ms`)
      assert.equal(more.length, 0)
      const { leaderEpoch, states } = known.get(partitionKey(TOPIC_ID, 0))!
      assert.deepEqual([leaderEpoch, states.get(1)], [EPOCH, OWN])
      return states.get(2)
    },
    /** The results that have arrived once the given time has elapsed. */
    async answers(queries: readonly ReplicaQuery[], runMs: number): Promise<KnownReplicas[]> {
      const { signal } = new AbortController()
      const all: KnownReplicas[] = []
      const gathering = async (): Promise<void> => {
        for await (const known of logQueries.query(queries, { deadlineMs: time.monotonicMs() + 9000, signal }))
          all.push(known)
      }
      void gathering()
      await time.run(runMs)
      return all.slice()
    },
  }
}

test('a broker reports the start and end offsets of its replica, and the epoch of the last record', async () => {
  const w = await fixture({ start: 3, end: 9, epoch: 2 })
  assert.deepEqual(await w.query(50), { startOffset: 3, endOffset: 9, lastEpoch: 2 })
})

test('the epoch of the last record is unknown if the broker reports none', async () => {
  const w = await fixture({ start: 9, end: 9, epoch: -1 })
  assert.deepEqual(await w.query(50), { startOffset: 9, endOffset: 9, lastEpoch: null })
})

for (const [what, first] of [
  ['a lost response', null],
  ['a broken connection', 'hang-up'],
  ['an error from a replica whose log is being truncated', 'NOT_LEADER_OR_FOLLOWER'],
  ['an error from a broker that has not received the leader epoch yet', 'UNKNOWN_LEADER_EPOCH'],
  ['an error from a replica whose failed log is being reopened', 'KAFKA_STORAGE_ERROR'],
] as const) {
  test(`retries the query after ${what}`, async () => {
    const w = await fixture(first, { start: 0, end: 9, epoch: 2 })
    assert.deepEqual(await w.query(2500), { startOffset: 0, endOffset: 9, lastEpoch: 2 })
  })
}

test('the query waits until its deadline if a broker is unresponsive or keeps reporting a failed log', async () => {
  assert.equal(await (await fixture(null)).query(12_000), 'silent')
  assert.equal(await (await fixture('KAFKA_STORAGE_ERROR')).query(9000), 'failed')
})

test('stops querying a broker once it is fenced', async () => {
  const w = await fixture('NOT_LEADER_OR_FOLLOWER')
  w.time.after(500, () => {
    w.state.image = clusterImage([{ leader: -1, isr: [] }], { fenced: [2] })
  })
  assert.equal(await w.query(700), 'silent')
})

test('the query for a partition does not wait for a broker that has no replica of that partition', async () => {
  const w = await fixture(null)
  const own = { ...QUERY, index: 1, brokerIds: [1], brokerEpochs: [11] }
  const all = await w.answers([QUERY, own], 50)
  assert.deepEqual(
    all.map((known) => [...known.keys()]),
    [[partitionKey(TOPIC_ID, 1)]],
  )
})

test('a broker with a failed log is queried with increasing backoff, on one connection', async () => {
  const w = await fixture('KAFKA_STORAGE_ERROR')
  assert.equal(await w.query(9000), 'failed')
  const count = (api: string) => w.other.requests.filter(({ name }) => name === api).length
  assert.equal(count('ApiVersions'), 1)
  assert.ok(count('ListOffsets') < 30, `${count('ListOffsets')} requests`)
})

test('reconnects and retries the query if the connection was not authorized as an inter-broker connection', async () => {
  const w = await fixture('TOPIC_AUTHORIZATION_FAILED', { start: 0, end: 9, epoch: 2 })
  assert.deepEqual(await w.query(2500), { startOffset: 0, endOffset: 9, lastEpoch: 2 })
  assert.equal(w.other.requests.filter(({ name }) => name === 'ApiVersions').length, 2)
})
