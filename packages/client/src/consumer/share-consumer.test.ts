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
async function openFixture() {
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
  await using fixture = await openFixture()
  for (const isUnderWay of [true, false]) {
    const record = await fixture.next()
    record.accept()
    await fixture.time.settle()
    const early = isUnderWay ? fixture.consumer.commit() : null
    early?.catch(() => undefined)
    await fixture.respond({ partition: 'INVALID_RECORD_STATE' })
    await assert.rejects(settled(fixture.time, early ?? fixture.consumer.commit(), 100), {
      error: 'INVALID_RECORD_STATE',
    })
  }
  await settled(fixture.time, fixture.consumer.commit(), 100)
})

test('each commit reports the results of the preceding acknowledgements', async () => {
  await using fixture = await openFixture()
  const [first, second] = [await fixture.next(), await fixture.next()]
  first.accept()
  await fixture.time.settle()
  const commits = [fixture.consumer.commit()]
  second.accept()
  commits.push(fixture.consumer.commit())
  const outcomes = Promise.allSettled(commits)
  await fixture.respond(null)
  await fixture.respond({ partition: 'INVALID_RECORD_STATE' })
  const [one, other] = await settled(fixture.time, outcomes, 100)
  assert.deepEqual([one?.status, other?.status], ['fulfilled', 'rejected'])
})

test('acknowledgements that are retried after a lost share session do not replace newer acknowledgements', async () => {
  await using fixture = await openFixture()
  const record = await fixture.next()
  record.renew()
  await fixture.time.settle()
  record.accept()
  const commit = fixture.consumer.commit()
  await fixture.respond({ whole: 'INVALID_SHARE_SESSION_EPOCH' })
  await fixture.time.run(1_000)
  assert.deepEqual(fixture.requestLog, ['0-0 renew', '0-0 accept'])
  await fixture.respond(null)
  await settled(fixture.time, commit, 100)
})

test('does not deliver prefetched records after the connection is lost', async () => {
  await using fixture = await openFixture()
  const record = await fixture.next()
  record.accept()
  await fixture.time.settle()
  const commit = fixture.consumer.commit()
  commit.catch(() => undefined)
  await fixture.respond('hang-up')
  await assert.rejects(settled(fixture.time, commit, 100), /closed/)
  assert.equal((await fixture.next()).offset, 3, 'the first record of the new session is delivered next')
})

test('does not deliver a record whose lock expired after a failed renewal', async () => {
  await using fixture = await openFixture()
  const stop = new AbortController()
  const started: number[] = []
  const first = deferred<void>()
  const handled = fixture.consumer.forEach(
    async ({ offset }) => {
      started.push(offset)
      await first.promise
    },
    { signal: stop.signal },
  )
  handled.catch(() => undefined)
  await fixture.time.run(LOCK_MS / 2)
  assert.deepEqual([started, fixture.requestLog], [[0], ['0-2 renew']])
  await fixture.respond({ partition: 'INVALID_RECORD_STATE' })
  await fixture.time.run(LOCK_MS)
  first.resolve()
  await fixture.time.settle()
  assert.deepEqual(started, [0])
  stop.abort(new Error('enough'))
  await assert.rejects(settled(fixture.time, handled, 1_000), /enough/)
})

test('a rejected renewal aborts no handler, and their records are accepted while the locks last', async () => {
  await using fixture = await openFixture()
  const finished = deferred<void>()
  const stop = new AbortController()
  const handled = fixture.consumer.forEach(
    async (record) => {
      await finished.promise
      record.signal.throwIfAborted()
    },
    { concurrency: 3, signal: stop.signal },
  )
  await fixture.time.run(LOCK_MS / 2)
  await fixture.respond({ partition: 'INVALID_RECORD_STATE' })
  // The next renewal would be due in this time.
  await fixture.time.run(LOCK_MS / 4)
  stop.abort(new Error('enough'))
  finished.resolve()
  await assert.rejects(settled(fixture.time, handled, 1_000), /enough/)
  await fixture.time.run(1_000)
  assert.deepEqual(fixture.requestLog, ['0-2 renew', '0-2 accept'])
  await fixture.respond(null)
})

test('a member fetches from all assigned partitions, and requests one record per idle handler', async () => {
  await using fixture = await openFixture()
  const requested: unknown[] = []
  fixture.broker.on(ShareFetch, async ({ topics, maxRecords, shareAcquireMode, maxWaitMs }) => {
    requested.push([maxRecords, shareAcquireMode, topics[0]?.partitions.map(({ partitionIndex }) => partitionIndex)])
    await fixture.time.sleep(maxWaitMs)
    return { errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS, nodeEndpoints: [], responses: [] }
  })
  fixture.consumer.forEach(() => {}, { concurrency: 3 }).catch(() => undefined)
  await fixture.time.run(1_000)
  assert.deepEqual([requested[0], fixture.consumer.assignment.length], [[3, 1, [0, 1]], 1])
})

test('a waiting fetch delays an acknowledgement by at most half the time of its handler', async () => {
  for (const handlerMs of [30, 200, 600]) {
    await using fixture = await openFixture()
    const started = deferred<void>()
    const handler = (): Promise<void> => {
      started.resolve()
      return fixture.time.sleep(handlerMs)
    }
    fixture.consumer.forEach(handler, { concurrency: 10 }).catch(() => undefined)
    await fixture.time.until(started.promise)
    await fixture.time.run(1.5 * handlerMs)
    assert.deepEqual(fixture.withFetches, [2], `after ${handlerMs} ms`)
  }
})

test("a lost lock aborts the record's handler, and the record is no longer acknowledged or renewed", async () => {
  await using fixture = await openFixture()
  const [lost, settledOne] = [await fixture.next(), await fixture.next()]
  settledOne.accept()
  await fixture.time.settle()
  await fixture.respond('hang-up')
  const healthy = await fixture.next()
  assert.deepEqual([lost.signal.aborted, healthy.signal.aborted], [true, false])
  for (const record of [lost, healthy]) record.renew()
  await fixture.time.settle()
  assert.deepEqual(fixture.requestLog, ['1-1 accept', '3-3 renew'])
})

test('retries the remaining acknowledgements when one lost lock causes the request to be rejected', async () => {
  await using fixture = await openFixture()
  const [renewed, expired] = [await fixture.next(), await fixture.next()]
  renewed.renew()
  await fixture.time.settle()
  for (const record of [expired, renewed]) record.accept()
  await fixture.respond(null)
  await fixture.respond({ partition: 'INVALID_RECORD_STATE' })
  await fixture.respond({ partition: 'INVALID_RECORD_STATE' })
  await fixture.respond(null)
  assert.deepEqual(fixture.requestLog, ['0-0 renew', '0-1 accept', '1-1 accept', '0-0 accept'])
})

test('a commit after leaving the group does not hang', async () => {
  await using fixture = await openFixture()
  await fixture.next()
  await settled(fixture.time, fixture.consumer.leave(), 6_000)
  // The broker has never responded to the release of the loop's record.
  await assert.rejects(settled(fixture.time, fixture.consumer.commit(), 100), { name: 'DisposedError' })
})

test('disposing the client stops an active share consumer', async () => {
  await using fixture = await openFixture()
  const handled = fixture.consumer.forEach(() => {})
  handled.catch(() => undefined)
  await fixture.time.run(500)
  await settled(fixture.time, fixture.client[Symbol.asyncDispose](), 1_000)
  await settled(fixture.time, handled, 1_000)
  assert.equal(fixture.client.parts.size, 0)
})

test('a topic authorization failure is reported once, and is fatal only for a queue worker', async () => {
  await using fixture = await openFixture()
  const denied = { errorCode: errorCode('TOPIC_AUTHORIZATION_FAILED'), acknowledgeErrorCode: 0 }
  const row = { ...denied, partitionIndex: 0, currentLeader: NO_LEADER, records: Buffer.alloc(0), acquiredRecords: [] }
  fixture.broker.on(ShareFetch, async ({ maxWaitMs }) => {
    await fixture.time.sleep(maxWaitMs)
    const responses = [{ topicId: TOPIC_ID, partitions: [row] }]
    return { errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS, nodeEndpoints: [], responses }
  })
  const handled = fixture.consumer.forEach(() => {})
  const worker = ShareConsumer.joinAsWorker(fixture.client, { group: 'g', topics: ['t'] })
  const worked = worker.forEach(() => {})
  await assert.rejects(settled(fixture.time, worked, 3_000), /Cannot use topic "t": TOPIC_AUTHORIZATION_FAILED/)
  assert.equal(fixture.client.metrics().eventCounts['topic-denied'], 1)
  await settled(fixture.time, Promise.all([handled, fixture.consumer.leave(), worker.leave()]), 6_000)
})

test('a partition with a corrupt batch is named in one warning, and the consumer keeps fetching', async (t) => {
  const { mock } = t.mock.method(process, 'emitWarning', () => {})
  await using fixture = await openFixture()
  const corrupt = { errorCode: errorCode('CORRUPT_MESSAGE'), acknowledgeErrorCode: 0 }
  const row = { ...corrupt, partitionIndex: 0, currentLeader: NO_LEADER, records: Buffer.alloc(0), acquiredRecords: [] }
  let fetches = 0
  fixture.broker.on(ShareFetch, async ({ maxWaitMs }) => {
    fetches++
    await fixture.time.sleep(maxWaitMs)
    const responses = [{ topicId: TOPIC_ID, partitions: [row] }]
    return { errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS, nodeEndpoints: [], responses }
  })
  const handled = fixture.consumer.forEach(() => {})
  await fixture.time.run(5_000)
  assert.ok(fetches > 2, `${fetches} fetches`)
  assert.equal(mock.callCount(), 1)
  assert.match(`${mock.calls[0]!.arguments}`, /"t-0" has a corrupt batch.*OTTLA_RETRYING/)
  await settled(fixture.time, Promise.all([handled, fixture.consumer.leave()]), 6_000)
})

test('releases the record regardless of the value that the handler throws', async () => {
  await using fixture = await openFixture()
  const handler = (): never => {
    throw Object.create(null)
  }
  fixture.consumer.forEach(handler, { concurrency: 3, backoffMs: () => 0 }).catch(() => undefined)
  await fixture.time.run(300)
  assert.equal(fixture.client.metrics().eventCounts['record-released'], 3)
})

test('a record that has waited for the event loop reaches no handler after the signal has aborted', async () => {
  await using fixture = await openFixture()
  const stop = new AbortController()
  const started: number[] = []
  const handler = ({ offset }: ShareRecord): void => {
    started.push(offset)
    fixture.time.stall(30)
    fixture.time.endOfTurn(() => stop.abort(new Error('enough')))
  }
  await assert.rejects(
    settled(fixture.time, fixture.consumer.forEach(handler, { signal: stop.signal }), 1_000),
    /enough/,
  )
  assert.deepEqual(started, [0])
})

test('a record reaches no handler if its lock expires while the consumer catches up after a stall', async () => {
  await using fixture = await openFixture()
  const started: number[] = []
  const stalled = deferred<void>()
  const handler = ({ offset }: ShareRecord): void => {
    if (started.push(offset) === 1) fixture.time.stall(LOCK_MS - 50)
    stalled.resolve()
  }
  fixture.consumer.forEach(handler).catch(() => undefined)
  await fixture.time.until(stalled.promise)
  // The responses arrive after the locks have expired, and before the next periodic check.
  await fixture.time.run(100)
  for (let count = 0; count < fixture.requestLog.length; count++)
    await fixture.respond({ partition: 'INVALID_RECORD_STATE' })
  await fixture.time.run(10)
  assert.deepEqual(started, [0])
})

test('a record that has waited for the event loop reaches no handler after the consumer has begun to leave', async () => {
  await using fixture = await openFixture()
  const started: number[] = []
  const handler = ({ offset }: ShareRecord): void => {
    started.push(offset)
    fixture.time.stall(30)
    fixture.time.endOfTurn(() => void fixture.consumer.leave())
  }
  await settled(fixture.time, fixture.consumer.forEach(handler), 7_000)
  assert.deepEqual(started, [0])
})

test('after a stall, the next handler waits until the locks of the remaining records are renewed', async () => {
  await using fixture = await openFixture()
  const started: number[] = []
  const stalled = deferred<void>()
  const handler = ({ offset }: ShareRecord): void => {
    if (started.push(offset) === 1) fixture.time.stall(LOCK_MS / 2)
    stalled.resolve()
  }
  fixture.consumer.forEach(handler).catch(() => undefined)
  await fixture.time.until(stalled.promise)
  for (const request of ['0-0 accept', '1-2 renew']) {
    await fixture.time.run(10)
    assert.deepEqual([started, fixture.requestLog.at(-1)], [[0], request])
    await fixture.respond(null)
  }
  await fixture.time.run(10)
  assert.deepEqual(started, [0, 1, 2])
})
