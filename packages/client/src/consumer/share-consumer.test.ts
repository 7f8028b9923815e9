/**
 * Tests a share consumer against rejected requests, lost sessions and broker failures. See also
 * tests/e2e/share-consumer.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Deferred, deferred } from '@ottla/base'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { fakeCluster, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import type { ShareRecord } from './share/share-record.ts'
import { ShareConsumer } from './share-consumer.ts'

const LOCK_MS = 3_000
const NO_LEADER = { leaderId: -1, leaderEpoch: -1 }
const NAMES = ['gap', 'accept', 'release', 'reject', 'renew']

/** A top-level error, or an error for the response's only partition. */
type Rejection = { readonly whole: ErrorName } | { readonly partition: ErrorName } | 'hang-up' | null

/** Starts a broker that delivers three records to the first session, and one more record to each later session. */
async function fixture() {
  const { broker, time, open } = await fakeCluster({ partitions: 2 })
  const coordinator = { nodeId: 1, host: 'broker', port: 9092, errorCode: 0 }
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, ...coordinator })),
  }))
  broker.on(ShareGroupHeartbeat, ({ memberId, memberEpoch }) => ({
    errorCode: 0,
    memberId,
    memberEpoch: memberEpoch < 0 ? -1 : 1,
    heartbeatIntervalMs: 5_000,
    assignment: { topicPartitions: [{ topicId: TOPIC_ID, partitions: [0] }] },
  }))
  let end = 0
  const baseResponse = { errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS, nodeEndpoints: [] }
  /** The last offset of each acknowledgement that has arrived with a fetch. */
  const withFetches: number[] = []
  broker.on(ShareFetch, async ({ shareSessionEpoch, maxRecords, maxWaitMs, topics }) => {
    for (const { acknowledgementBatches } of topics.flatMap(({ partitions }) => partitions))
      withFetches.push(...acknowledgementBatches.map(({ lastOffset }) => lastOffset))
    const isNew = shareSessionEpoch === 0 && maxRecords > 0
    if (!isNew) await time.sleep(maxWaitMs)
    const [first, count] = [end, isNew ? (end === 0 ? 3 : 1) : 0]
    end += count
    const builder = new BatchBuilder()
    for (let i = 0; i < count; i++) builder.append({ timestampMs: 1, key: null, value: 'job' })
    const records = count > 0 ? Buffer.from(builder.build({ baseOffset: first, leaderEpoch: 0 })) : Buffer.alloc(0)
    const acquiredRecords = count > 0 ? [{ firstOffset: first, lastOffset: end - 1, deliveryCount: 1 }] : []
    const row = { partitionIndex: 0, errorCode: 0, acknowledgeErrorCode: 0, currentLeader: NO_LEADER }
    return { ...baseResponse, responses: [{ topicId: TOPIC_ID, partitions: [{ ...row, records, acquiredRecords }] }] }
  })
  /** A log of the consumer's requests, one line each, and the responses that the test is delaying. */
  const requestLog: string[] = []
  const held: Deferred<Rejection>[] = []
  broker.on(ShareAcknowledge, async ({ shareSessionEpoch, topics }) => {
    const batches = topics.flatMap(({ partitions }) => partitions.flatMap((one) => one.acknowledgementBatches))
    if (shareSessionEpoch === -1) return { ...baseResponse, responses: [] }
    requestLog.push(
      batches.map((one) => `${one.firstOffset}-${one.lastOffset} ${NAMES[one.acknowledgeTypes[0]!]}`).join(),
    )
    const response = deferred<Rejection>()
    held.push(response)
    const rejection = await response.promise
    if (rejection === 'hang-up') return rejection
    const code = rejection === null || !('partition' in rejection) ? 0 : errorCode(rejection.partition)
    const partitions = [{ partitionIndex: 0, errorCode: code, currentLeader: NO_LEADER }]
    const whole = rejection !== null && 'whole' in rejection ? errorCode(rejection.whole) : 0
    return { ...baseResponse, errorCode: whole, responses: [{ topicId: TOPIC_ID, partitions }] }
  })
  const client = await open()
  const consumer = ShareConsumer.join(client, { group: 'g', topics: ['t'] })
  const records = consumer.records()
  const next = async (): Promise<ShareRecord> => (await settled(time, records.next(), 800)).value as ShareRecord
  const respond = async (rejection: Rejection): Promise<void> => {
    held.shift()!.resolve(rejection)
    await time.settle()
  }
  const leave = async (): Promise<void> => {
    for (const one of held) one.resolve(null)
    await settled(time, consumer.leave(), 6_000)
  }
  return { time, broker, client, consumer, requestLog, withFetches, next, respond, [Symbol.asyncDispose]: leave }
}

test('commit rejects if any acknowledgement since the last commit failed, including an in-flight one', async () => {
  await using it = await fixture()
  for (const isUnderWay of [true, false]) {
    const record = await it.next()
    record.accept()
    await it.time.settle()
    const early = isUnderWay ? it.consumer.commit() : null
    early?.catch(() => undefined)
    await it.respond({ partition: 'INVALID_RECORD_STATE' })
    await assert.rejects(settled(it.time, early ?? it.consumer.commit(), 100), {
      error: 'INVALID_RECORD_STATE',
    })
  }
  await settled(it.time, it.consumer.commit(), 100)
})

test('each commit reports the results of the preceding acknowledgements', async () => {
  await using it = await fixture()
  const [first, second] = [await it.next(), await it.next()]
  first.accept()
  await it.time.settle()
  const commits = [it.consumer.commit()]
  second.accept()
  commits.push(it.consumer.commit())
  const outcomes = Promise.allSettled(commits)
  await it.respond(null)
  await it.respond({ partition: 'INVALID_RECORD_STATE' })
  const [one, other] = await settled(it.time, outcomes, 100)
  assert.deepEqual([one?.status, other?.status], ['fulfilled', 'rejected'])
})

test('acknowledgements that are retried after a lost share session do not replace newer acknowledgements', async () => {
  await using it = await fixture()
  const record = await it.next()
  record.renew()
  await it.time.settle()
  record.accept()
  const commit = it.consumer.commit()
  await it.respond({ whole: 'INVALID_SHARE_SESSION_EPOCH' })
  await it.time.run(1_000)
  assert.deepEqual(it.requestLog, ['0-0 renew', '0-0 accept'])
  await it.respond(null)
  await settled(it.time, commit, 100)
})

test('does not deliver prefetched records after the connection is lost', async () => {
  await using it = await fixture()
  const record = await it.next()
  record.accept()
  await it.time.settle()
  const commit = it.consumer.commit()
  commit.catch(() => undefined)
  await it.respond('hang-up')
  await assert.rejects(settled(it.time, commit, 100), /closed/)
  assert.equal((await it.next()).offset, 3, 'the first record of the new session is delivered next')
})

test('does not deliver a record whose lock expired after a failed renewal', async () => {
  await using it = await fixture()
  const stop = new AbortController()
  const started: number[] = []
  const first = deferred<void>()
  const handled = it.consumer.forEach(
    async ({ offset }) => {
      started.push(offset)
      await first.promise
    },
    { signal: stop.signal },
  )
  handled.catch(() => undefined)
  await it.time.run(LOCK_MS / 2)
  assert.deepEqual([started, it.requestLog], [[0], ['0-2 renew']])
  await it.respond({ partition: 'INVALID_RECORD_STATE' })
  await it.time.run(LOCK_MS)
  first.resolve()
  await it.time.settle()
  assert.deepEqual(started, [0])
  stop.abort(new Error('enough'))
  await assert.rejects(settled(it.time, handled, 1_000), /enough/)
})

test('after a rejected renewal, only the record of a handler that has accessed its signal and not accepted is released', async () => {
  await using it = await fixture()
  const finished = deferred<void>()
  const stop = new AbortController()
  const handled = it.consumer.forEach(
    async (record) => {
      await finished.promise
      if (record.offset > 0 && record.signal.aborted && record.offset === 2) record.accept()
    },
    { concurrency: 3, signal: stop.signal },
  )
  await it.time.run(LOCK_MS / 2)
  await it.respond({ partition: 'INVALID_RECORD_STATE' })
  stop.abort(new Error('enough'))
  finished.resolve()
  await assert.rejects(settled(it.time, handled, 1_000), /enough/)
  await it.time.run(1_000)
  assert.match(it.requestLog.join(' '), /0-0 accept.*1-1 release.*2-2 accept/)
  await it.respond(null)
})

test('a member fetches from all assigned partitions, and requests one record per idle handler', async () => {
  await using it = await fixture()
  const requested: unknown[] = []
  it.broker.on(ShareFetch, async ({ topics, maxRecords, shareAcquireMode, maxWaitMs }) => {
    requested.push([maxRecords, shareAcquireMode, topics[0]?.partitions.map(({ partitionIndex }) => partitionIndex)])
    await it.time.sleep(maxWaitMs)
    return { errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS, nodeEndpoints: [], responses: [] }
  })
  it.consumer.forEach(() => {}, { concurrency: 3 }).catch(() => undefined)
  await it.time.run(1_000)
  assert.deepEqual([requested[0], it.consumer.assignment.length], [[3, 1, [0, 1]], 1])
})

test('a waiting fetch delays an acknowledgement by at most half the time of its handler', async () => {
  for (const handlerMs of [30, 200, 600]) {
    await using it = await fixture()
    const started = deferred<void>()
    const handler = (): Promise<void> => {
      started.resolve()
      return it.time.sleep(handlerMs)
    }
    it.consumer.forEach(handler, { concurrency: 10 }).catch(() => undefined)
    await it.time.until(started.promise)
    await it.time.run(1.5 * handlerMs)
    assert.deepEqual(it.withFetches, [2], `after ${handlerMs} ms`)
  }
})

test("a lost lock aborts the record's handler, and the record is no longer acknowledged or renewed", async () => {
  await using it = await fixture()
  const [lost, settledOne] = [await it.next(), await it.next()]
  settledOne.accept()
  await it.time.settle()
  await it.respond('hang-up')
  const healthy = await it.next()
  assert.deepEqual([lost.signal.aborted, healthy.signal.aborted], [true, false])
  for (const record of [lost, healthy]) record.renew()
  await it.time.settle()
  assert.deepEqual(it.requestLog, ['1-1 accept', '3-3 renew'])
})

test('retries the remaining acknowledgements when one lost lock causes the request to be rejected', async () => {
  await using it = await fixture()
  const [renewed, expired] = [await it.next(), await it.next()]
  renewed.renew()
  await it.time.settle()
  for (const record of [expired, renewed]) record.accept()
  await it.respond(null)
  await it.respond({ partition: 'INVALID_RECORD_STATE' })
  await it.respond({ partition: 'INVALID_RECORD_STATE' })
  await it.respond(null)
  assert.deepEqual(it.requestLog, ['0-0 renew', '0-1 accept', '1-1 accept', '0-0 accept'])
})

test('a commit after leaving the group does not hang', async () => {
  await using it = await fixture()
  await it.next()
  await settled(it.time, it.consumer.leave(), 6_000)
  await settled(it.time, it.consumer.commit(), 100)
})

test('disposing the client stops an active share consumer', async () => {
  await using it = await fixture()
  const handled = it.consumer.forEach(() => {})
  handled.catch(() => undefined)
  await it.time.run(500)
  await settled(it.time, it.client[Symbol.asyncDispose](), 1_000)
  await settled(it.time, handled, 1_000)
  assert.equal(it.client.parts.size, 0)
})

test('a topic authorization failure is reported once, and is fatal only for a queue worker', async () => {
  await using it = await fixture()
  const denied = { errorCode: errorCode('TOPIC_AUTHORIZATION_FAILED'), acknowledgeErrorCode: 0 }
  const row = { ...denied, partitionIndex: 0, currentLeader: NO_LEADER, records: Buffer.alloc(0), acquiredRecords: [] }
  it.broker.on(ShareFetch, async ({ maxWaitMs }) => {
    await it.time.sleep(maxWaitMs)
    const responses = [{ topicId: TOPIC_ID, partitions: [row] }]
    return { errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS, nodeEndpoints: [], responses }
  })
  const handled = it.consumer.forEach(() => {})
  const worker = ShareConsumer.joinAsWorker(it.client, { group: 'g', topics: ['t'] })
  const worked = worker.forEach(() => {})
  await assert.rejects(settled(it.time, worked, 3_000), /Cannot use topic "t": TOPIC_AUTHORIZATION_FAILED/)
  assert.equal(it.client.metrics().eventCounts['topic-denied'], 1)
  await settled(it.time, Promise.all([handled, it.consumer.leave(), worker.leave()]), 6_000)
})

test('releases the record regardless of the value that the handler throws', async () => {
  await using it = await fixture()
  const handler = (): never => {
    throw Object.create(null)
  }
  it.consumer.forEach(handler, { concurrency: 3, backoffMs: () => 0 }).catch(() => undefined)
  await it.time.run(300)
  assert.equal(it.client.metrics().eventCounts['record-released'], 3)
})

test('a record that has waited for the event loop reaches no handler after the signal has aborted', async () => {
  await using it = await fixture()
  const stop = new AbortController()
  const started: number[] = []
  const handler = ({ offset }: ShareRecord): void => {
    started.push(offset)
    it.time.stall(30)
    it.time.endOfTurn(() => stop.abort(new Error('enough')))
  }
  await assert.rejects(settled(it.time, it.consumer.forEach(handler, { signal: stop.signal }), 1_000), /enough/)
  assert.deepEqual(started, [0])
})

test('a record reaches no handler if its lock expires while the consumer catches up after a stall', async () => {
  await using it = await fixture()
  const started: number[] = []
  const stalled = deferred<void>()
  const handler = ({ offset }: ShareRecord): void => {
    if (started.push(offset) === 1) it.time.stall(LOCK_MS - 50)
    stalled.resolve()
  }
  it.consumer.forEach(handler).catch(() => undefined)
  await it.time.until(stalled.promise)
  // The responses arrive after the locks have expired, and before the next periodic check.
  await it.time.run(100)
  for (let count = 0; count < it.requestLog.length; count++) await it.respond({ partition: 'INVALID_RECORD_STATE' })
  await it.time.run(10)
  assert.deepEqual(started, [0])
})

test('a record that has waited for the event loop reaches no handler after the consumer has begun to leave', async () => {
  await using it = await fixture()
  const started: number[] = []
  const handler = ({ offset }: ShareRecord): void => {
    started.push(offset)
    it.time.stall(30)
    it.time.endOfTurn(() => void it.consumer.leave())
  }
  await settled(it.time, it.consumer.forEach(handler), 7_000)
  assert.deepEqual(started, [0])
})

test('after a stall, the next handler waits until the locks of the remaining records are renewed', async () => {
  await using it = await fixture()
  const started: number[] = []
  const stalled = deferred<void>()
  const handler = ({ offset }: ShareRecord): void => {
    if (started.push(offset) === 1) it.time.stall(LOCK_MS / 2)
    stalled.resolve()
  }
  it.consumer.forEach(handler).catch(() => undefined)
  await it.time.until(stalled.promise)
  for (const request of ['0-0 accept', '1-2 renew']) {
    await it.time.run(10)
    assert.deepEqual([started, it.requestLog.at(-1)], [[0], request])
    await it.respond(null)
  }
  await it.time.run(10)
  assert.deepEqual(started, [0, 1, 2])
})
