/**
 * Tests a leader whose broker session is presumed expired because the metadata store is unreachable. As long as all
 * in-sync followers still fetch from this leader, no other broker has been elected, so it keeps serving. Once the
 * followers stop fetching, clients must not block on this leader for records that will never be committed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { DeletedTopics, type PartitionImage } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { call } from '../testing/admin-fixture.ts'
import { broker, FetchFixture } from '../testing/fetch-fixture.ts'
import { LEADER } from '../testing/partition-fixture.ts'
import { produce } from './00-produce.ts'
import { metadata } from './03-metadata.ts'

const REPLICATED: PartitionImage = { ...LEADER, replicas: [1, 2], isr: [1, 2] }
const BROKERS = [broker(1), broker(2)]

const open = (image = REPLICATED) => FetchFixture.open({ image, brokers: BROKERS })

/** Starts a produce with acks=all, and exposes its error once the response has arrived. */
function producing(fixture: FetchFixture) {
  const topicData = [{ name: 't', partitionData: [{ index: 0, records: testBatch() }] }]
  const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData }
  const pending = call(produce(fixture.parts), { version: 10, request })
  return pending.then(({ responses, nodeEndpoints }) => {
    const { errorCode, currentLeader } = responses[0]!.partitionResponses[0]!
    return { error: errorName(errorCode), hinted: currentLeader.leaderId, endpoints: nodeEndpoints.length }
  })
}

const ELSEWHERE = { error: 'NOT_LEADER_OR_FOLLOWER', hinted: -1, endpoints: 0 }

test('a leader whose broker session has expired keeps committing records while its in-sync followers keep fetching', async () => {
  const fixture = await open()
  fixture.hasSession = false
  const waiting = producing(fixture)
  await fixture.log.time.run(900)
  fixture.partition.leaderRole?.sessionExpired()
  await fixture.fetch({ version: 18, follower: 2, offset: 1 })
  assert.equal((await fixture.log.finished(waiting)).error, 'NONE')
  assert.equal(fixture.partition.highWatermark, 1)
})

test('a leader whose broker session has expired rejects writes if it is the only in-sync replica', async () => {
  const fixture = await open({ ...REPLICATED, isr: [1] })
  const waiting = producing(fixture)
  assert.equal((await fixture.log.finished(waiting)).error, 'NONE')
  fixture.hasSession = false
  assert.deepEqual(await fixture.log.finished(producing(fixture)), ELSEWHERE)
})

test('the only in-sync replica commits its pending records once its broker session is restored', async () => {
  const fixture = await open({ ...REPLICATED, isr: [1] })
  await fixture.append(10)
  assert.equal(fixture.partition.highWatermark, 1)
  fixture.hasSession = false
  await fixture.append(10)
  assert.deepEqual([fixture.partition.logEndOffset, fixture.partition.highWatermark], [2, 1])
  fixture.hasSession = true
  fixture.partition.update(fixture.partition.image)
  assert.equal(fixture.partition.highWatermark, 2)
})

test('a leader whose broker session has expired returns NOT_LEADER_OR_FOLLOWER to producers once its followers stop fetching', async () => {
  const fixture = await open()
  const waiting = producing(fixture)
  await fixture.abandon()
  assert.deepEqual(await fixture.log.finished(waiting), ELSEWHERE)
  assert.deepEqual(await fixture.log.finished(producing(fixture)), ELSEWHERE)
  assert.equal(fixture.partition.logEndOffset, 1, 'nothing more is appended')
})

test('a leader serves requests normally again once its broker has a new session', async () => {
  const fixture = await open()
  await fixture.abandon()
  await fixture.log.finished(producing(fixture))
  fixture.hasSession = true
  const waiting = producing(fixture)
  await fixture.log.time.settle()
  await fixture.fetch({ version: 18, follower: 2, offset: fixture.partition.logEndOffset })
  assert.equal((await fixture.log.finished(waiting)).error, 'NONE')
})

test('a leader accepts all produce requests while its broker session is valid', async () => {
  const fixture = await open()
  const waiting = producing(fixture)
  await fixture.log.time.settle()
  fixture.partition.leaderRole?.sessionExpired()
  await fixture.log.time.run(1000)
  await fixture.fetch({ version: 18, follower: 2, offset: 1 })
  assert.equal((await fixture.log.finished(waiting)).error, 'NONE')
})

test('a leader whose broker session has expired serves committed records, and then redirects the consumer to another broker', async () => {
  const fixture = await open()
  await fixture.append(10)
  await fixture.fetch({ version: 18, follower: 2, offset: 1 })
  const waiting = fixture.begin({ version: 16, offset: 1, maxWaitMs: 30_000 })
  await fixture.log.time.settle()
  fixture.hasSession = false
  fixture.partition.leaderRole?.sessionExpired()
  await fixture.log.time.settle()
  assert.equal(waiting.response, undefined, 'more records may still arrive here')
  await fixture.abandon()
  await fixture.log.time.settle()
  const result = waiting.response!.responses[0]!.partitions[0]!
  assert.deepEqual([errorName(result.errorCode), result.currentLeader], ['NOT_LEADER_OR_FOLLOWER', undefined])
  assert.equal(await fixture.errorOf({ offset: 0 }), 'NONE')
  assert.equal(await fixture.errorOf({ version: 18, follower: 2, offset: 1 }), 'NONE', 'a follower can still fetch')
})

test('a leader whose broker session has expired returns NOT_LEADER_OR_FOLLOWER, not OFFSET_OUT_OF_RANGE, for an offset beyond its log end', async () => {
  const fixture = await open()
  assert.equal(await fixture.errorOf({ offset: 1 }), 'OFFSET_OUT_OF_RANGE')
  fixture.hasSession = false
  assert.equal(await fixture.errorOf({ offset: 1 }), 'NOT_LEADER_OR_FOLLOWER')
  await fixture.append(10, 2)
  assert.equal(await fixture.errorOf({ offset: 1, lastFetchedEpoch: 7 }), 'NOT_LEADER_OR_FOLLOWER')
})

test('a leader whose broker session has expired still serves a partition that has no followers', async () => {
  const fixture = await open(LEADER)
  fixture.hasSession = false
  const waiting = producing(fixture)
  fixture.partition.leaderRole?.sessionExpired()
  assert.equal((await fixture.log.finished(waiting)).error, 'NONE')
  assert.equal(await fixture.errorOf({ offset: 1 }), 'NONE')
  assert.deepEqual(await leadersOf(fixture), [1])
})

test('a leader whose broker session has expired advertises the next in-sync replica as leader once its followers stop fetching', async () => {
  const fixture = await open({ ...REPLICATED, replicas: [1, 3, 2] })
  fixture.hasSession = false
  await fixture.log.time.run(900)
  await fixture.fetch({ version: 18, follower: 2, offset: 0 })
  await fixture.log.time.run(900)
  assert.deepEqual(await leadersOf(fixture), [1])
  await fixture.log.time.run(200)
  assert.deepEqual(await leadersOf(fixture), [2])
  const alone = await open({ ...REPLICATED, isr: [1] })
  alone.hasSession = false
  assert.deepEqual(await leadersOf(alone), [-1])
})

async function leadersOf({ parts, log }: FetchFixture): Promise<number[]> {
  const of = metadata({
    ...parts,
    timers: log.time,
    logger: new MemoryLogger(),
    deletedTopics: new DeletedTopics(),
    brokerId: 1,
    config: () => ({}) as never,
    creatorAs: () => ({}) as never,
  })
  const { topics } = await call(of, { version: 12, request: { topics: [{ name: 't' }] } })
  return topics[0]!.partitions.map(({ leaderId }) => leaderId)
}
