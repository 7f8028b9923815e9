/**
 * Tests a leader that has a live session but a possibly stale image, for example after a network partition from the
 * metadata store.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { call } from '../testing/admin-fixture.ts'
import { broker, FetchFixture } from '../testing/fetch-fixture.ts'
import { LEADER } from '../testing/partition-fixture.ts'
import { listOffsets } from './02-list-offsets.ts'

const REPLICATED: PartitionImage = { ...LEADER, replicas: [1, 2], isr: [1, 2] }

async function open(image = REPLICATED) {
  const fixture = await FetchFixture.open({ image, brokers: [broker(1), broker(2)] })
  fixture.imageCurrentAtMs = Number.NEGATIVE_INFINITY
  return { fixture, time: fixture.log.time }
}

/** Requests the end offset. `error` is null until the response arrives. */
function listEnd({ parts }: FetchFixture) {
  const request = { replicaId: -1, topics: [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: -1 }] }] }
  const outcome = { error: null as string | null }
  void call(listOffsets(parts), { version: 7, request }).then(({ topics }) => {
    outcome.error = errorName(topics[0]!.partitions[0]!.errorCode)
  })
  return outcome
}

test('ListOffsets completes the waiting follower fetch, and responds when the follower fetches again', async () => {
  const { fixture, time } = await open()
  const follower = { version: 18, follower: 2, offset: 0 }
  const sessionId = (await fixture.fetch({ ...follower, sessionEpoch: 0 })).response!.sessionId!
  const next = (sessionEpoch: number) =>
    fixture.begin({ ...follower, sessionId, sessionEpoch, namesNone: true, maxWaitMs: 500 })
  const waiting = next(1)
  await time.run(100)
  assert.equal(waiting.response, undefined)
  const listed = listEnd(fixture)
  await time.settle()
  assert.ok(waiting.response)
  assert.equal(listed.error, null, 'the follower sent that fetch before the request arrived')
  const confirming = next(2)
  await time.settle()
  assert.equal(listed.error, 'NONE')
  await time.run(100)
  assert.equal(confirming.response, undefined, 'the follower does not fetch in a tight loop')
  assert.equal(fixture.imageRefreshes, 0)
})

test('a sessionless follower fetch does not confirm leadership, and is not completed early', async () => {
  const { fixture, time } = await open()
  const listed = listEnd(fixture)
  await time.run(1)
  const waiting = fixture.begin({ version: 18, follower: 2, offset: 0, maxWaitMs: 500 })
  await time.run(100)
  assert.deepEqual([listed.error, waiting.response], [null, undefined])
})

test('the metadata store confirms leadership if a follower is unavailable', async () => {
  const { fixture, time } = await open()
  const startMs = time.monotonicMs()
  fixture.imageCurrentAtMs = startMs - 1
  const listed = listEnd(fixture)
  await time.run(20)
  assert.deepEqual([listed.error, fixture.imageRefreshes], [null, 1])
  fixture.imageCurrentAtMs = startMs + 20
  await time.run(20)
  assert.equal(listed.error, 'NONE')
})

test('ListOffsets fails after a second if neither the followers nor the metadata store confirm leadership', async () => {
  const { fixture, time } = await open()
  const listed = listEnd(fixture)
  await time.run(999)
  assert.equal(listed.error, null)
  await time.run(1)
  assert.equal(listed.error, 'NOT_LEADER_OR_FOLLOWER')
  const refreshes = fixture.imageRefreshes
  await time.run(1_000)
  assert.equal(fixture.imageRefreshes, refreshes)
})

test('a waiting ListOffsets fails as soon as the broker learns of a new leader', async () => {
  const { fixture, time } = await open()
  const listed = listEnd(fixture)
  await time.run(10)
  await fixture.publish({ ...REPLICATED, leader: 2, leaderEpoch: REPLICATED.leaderEpoch + 1 })
  assert.equal(listed.error, 'NOT_LEADER_OR_FOLLOWER')
})

test('a leader needs no confirmation if no other replica is electable', async () => {
  const { fixture, time } = await open({ ...REPLICATED, isr: [1] })
  const listed = listEnd(fixture)
  await time.settle()
  assert.deepEqual([listed.error, fixture.imageRefreshes], ['NONE', 0])
})
