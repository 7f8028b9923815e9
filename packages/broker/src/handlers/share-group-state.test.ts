/** Tests the share coordinator's inter-broker APIs (83 to 87). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyApi, errorName, type ResponseInputOf } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { InitializeShareGroupState } from '@ottla/protocol/apis/83-initialize-share-group-state.ts'
import { ReadShareGroupState } from '@ottla/protocol/apis/84-read-share-group-state.ts'
import { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import { DeleteShareGroupState } from '@ottla/protocol/apis/86-delete-share-group-state.ts'
import { ReadShareGroupStateSummary } from '@ottla/protocol/apis/87-read-share-group-state-summary.ts'
import { call } from '../testing/admin-fixture.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { writeShareGroupState } from './85-write-share-group-state.ts'

const BATCH = { firstOffset: 10, lastOffset: 12, deliveryState: 2, deliveryCount: 1 }

/** A fixture with a two-partition topic, whose share coordinators have been discovered. */
async function started() {
  const fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const topicId = await fixture.createTopic(client, 't', { partitions: 2 })
  const coordinatorKeys = [`g:${topicId}:0`, `g:${topicId}:1`]
  const { coordinators } = await client.request(FindCoordinator, 6, { keyType: 2, coordinatorKeys })
  assert.deepEqual(
    coordinators.map(({ nodeId, errorCode }) => [nodeId, errorCode]),
    [
      [1, 0],
      [1, 0],
    ],
  )
  return { fixture, client, topicId }
}

/** The results of the two partitions, without error messages. */
async function send(client: RawClient, { api, topicId }: { api: AnyApi; topicId: string }, fields: object = {}) {
  const partitions = [0, 1].map((partition) => ({ partition, ...fields }))
  const reply = await client.request(api, api.versions[1], { groupId: 'g', topics: [{ topicId, partitions }] })
  const { results } = reply as ResponseInputOf<AnyApi> & { results: { partitions: { errorCode: number }[] }[] }
  return results[0]!.partitions.map(({ errorCode, ...rest }) => ({ ...rest, error: errorName(errorCode) }))
}

test('share group state can be initialized, written, read and deleted, and survives a broker restart', async () => {
  const { fixture, client, topicId } = await started()
  const both = (fields: object) =>
    [0, 1].map((partition) => ({ partition, errorMessage: null, ...fields, error: 'NONE' }))
  const start = { stateEpoch: 3, startOffset: 7 }
  assert.deepEqual(await send(client, { api: InitializeShareGroupState, topicId }, start), both({}))
  const change = { stateEpoch: 3, leaderEpoch: 0, startOffset: 9, deliveryCompleteCount: 3, stateBatches: [BATCH] }
  assert.deepEqual(await send(client, { api: WriteShareGroupState, topicId }, change), both({}))
  await using later = await fixture.restart()
  const next = await later.connect()
  const stored = {
    stateEpoch: 3,
    startOffset: 9,
    writerEpoch: 0,
    dueIndex: null,
    finished: null,
    stateBatches: [BATCH],
  }
  assert.deepEqual(await send(next, { api: ReadShareGroupState, topicId }, { leaderEpoch: 5 }), both(stored))
  const summary = { stateEpoch: 3, leaderEpoch: 5, startOffset: 9, deliveryCompleteCount: 3, finished: null }
  assert.deepEqual(await send(next, { api: ReadShareGroupStateSummary, topicId }, { leaderEpoch: -1 }), both(summary))
  assert.deepEqual(await send(next, { api: DeleteShareGroupState, topicId }), both({}))
  const [result] = await send(next, { api: ReadShareGroupState, topicId }, { leaderEpoch: 5 })
  assert.equal(result!.error, 'INVALID_REQUEST')
})

test('a share group state request with an empty group id returns no results', async () => {
  const { fixture, client, topicId } = await started()
  await using _ = fixture
  const topics = [{ topicId, partitions: [{ partition: 0 }] }]
  assert.deepEqual((await client.request(DeleteShareGroupState, 0, { groupId: '', topics })).results, [])
})

test('only brokers may write share group state', async () => {
  const partition = { partition: 4, stateEpoch: 0, leaderEpoch: 0, startOffset: 0, stateBatches: [] }
  const request = { groupId: 'g', topics: [{ topicId: 'A'.repeat(22), partitions: [partition] }] }
  const handler = writeShareGroupState({} as Parameters<typeof writeShareGroupState>[0])
  const denied = [['clusterAction', 'cluster', 'kafka-cluster']] as const
  await assert.rejects(async () => await call(handler, { version: 1, request, denied }), {
    error: 'CLUSTER_AUTHORIZATION_FAILED',
  })
})
