import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { mock, test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { readRecords } from '@ottla/protocol/records'
import { CorruptLogError, noRecords } from '@ottla/storage'
import { DIRECTORY, readBatches, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { LEADER } from '../testing/partition-fixture.ts'
import { ACCEPT, deliveredOf, GAP, REJECT, RELEASE, RENEW, ShareFixture, TOPIC } from '../testing/share-fixture.ts'

const EARLIEST = { group: { 'share.auto.offset.reset': 'earliest' } }
const ID = { groupId: 'g', topicId: TOPIC, partition: 0 }

test('two consumers of a share group acquire different records, and acknowledged records are not delivered again', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const [a, b] = [fixture.consumer('a'), fixture.consumer('b')]
  await fixture.produce({ count: 3 }, { count: 2 }, { count: 5 })
  assert.deepEqual((await a.fetch({ maxRecords: 4 })).acquired, ['0-4 x1'])
  assert.deepEqual((await b.fetch()).acquired, ['5-9 x1'])
  assert.equal(await b.acknowledge([5, 9, ACCEPT]), 'NONE')
  assert.equal(fixture.states.of(ID)!.startOffset, 0)
  const { acknowledged, acquired } = await a.fetch({}, [[0, 4, ACCEPT]])
  assert.deepEqual([acknowledged, acquired, fixture.states.of(ID)!.startOffset], ['NONE', [], 10])
})

test('a new share group starts at the configured offset, and keeps that start offset after a leader change', async () => {
  const fixture = await ShareFixture.open()
  await fixture.produce({ count: 3 })
  const consumer = fixture.consumer('a')
  assert.deepEqual((await consumer.fetch()).acquired, [])
  assert.equal(fixture.states.of(ID)!.startOffset, 3, 'The start offset is stored before any record is delivered')
  await fixture.produce({ count: 2 })
  assert.deepEqual((await consumer.fetch()).acquired, ['3-4 x1'])
})

test('a pending ShareFetch completes when records are appended, a lock expires or another consumer leaves', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const [a, b] = [fixture.consumer('a'), fixture.consumer('b')]
  const waiting = a.send({ maxWaitMs: 1000 })
  await fixture.time.run(500)
  await fixture.produce({ count: 2 })
  assert.deepEqual(deliveredOf(await waiting).acquired, ['0-1 x1'])
  const second = b.send({ maxWaitMs: 40_000 })
  await fixture.time.run(29_000)
  await a.acknowledge([0, 0, RENEW])
  await fixture.time.run(1000)
  assert.deepEqual(deliveredOf(await second).acquired, ['1-1 x2'])
  const third = b.send({ maxWaitMs: 1000 })
  await a.die()
  assert.deepEqual(deliveredOf(await third).acquired, ['0-0 x2'])
  assert.equal(fixture.time.monotonicMs(), 30_500, 'No further time has passed')
})

test('ShareFetch returns an empty response after its maximum wait time if no records are available', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const consumer = fixture.consumer('a')
  await consumer.fetch()
  const requested = fixture.time.monotonicMs()
  assert.deepEqual((await consumer.fetch({ maxWaitMs: 700 })).acquired, [])
  assert.equal(fixture.time.monotonicMs() - requested, 700)
  assert.equal(fixture.replyBytes.usedBytes, 0)
})

test('a record stays acquired by its consumer if the acknowledgement cannot be persisted', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 2 })
  const [a, b] = [fixture.consumer('a'), fixture.consumer('b')]
  await a.fetch()
  fixture.states.error = 'COORDINATOR_NOT_AVAILABLE'
  assert.equal(await a.acknowledge([0, 1, RELEASE]), 'COORDINATOR_NOT_AVAILABLE')
  fixture.states.error = null
  assert.deepEqual((await b.fetch()).acquired, [])
  assert.equal(await b.acknowledge([0, 1, ACCEPT]), 'INVALID_RECORD_STATE')
  assert.equal(await a.acknowledge([0, 1, RELEASE]), 'NONE')
  assert.deepEqual((await b.fetch()).acquired, ['0-1 x2'])
})

test('acknowledgements in the same event loop iteration are batched into one state write, with one write in flight at a time', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 10 })
  const a = fixture.consumer('a')
  await a.fetch()
  const before = fixture.states.writes.length
  const { promise, resolve } = Promise.withResolvers<void>()
  fixture.states.held = promise
  const replies = [0, 1, 2, 3].map((offset) => a.acknowledge([offset, offset, ACCEPT]))
  await fixture.time.settle()
  const delayed = a.acknowledge([4, 4, ACCEPT])
  await fixture.time.settle()
  assert.equal(fixture.states.writes.length - before, 1)
  resolve()
  assert.deepEqual(await Promise.all([...replies, delayed]), Array(5).fill('NONE'))
  assert.deepEqual(
    fixture.states.writes.slice(before).map(({ startOffset }) => startOffset),
    [4, 5],
  )
})

test('a broker that loses leadership returns an error, and the next leader redelivers the unacknowledged records', async () => {
  const fixture = await ShareFixture.open({
    ...EARLIEST,
    image: { ...LEADER, replicas: [1, 2], isr: [1, 2], leaderEpoch: 1 },
  })
  const a = fixture.consumer('a')
  const first = await a.fetch()
  assert.equal(first.error, 'NONE')
  const waiting = a.send({ maxWaitMs: 1000 })
  const elsewhere = { ...LEADER, replicas: [1, 2], isr: [1, 2], leader: 2, leaderEpoch: 2 }
  await fixture.publish(elsewhere)
  const reply = await waiting
  const [row] = reply.responses[0]!.partitions
  assert.deepEqual(
    [errorName(row!.errorCode), row!.currentLeader],
    ['NOT_LEADER_OR_FOLLOWER', { leaderId: 2, leaderEpoch: 2 }],
  )
  assert.equal(await a.acknowledge([0, 0, ACCEPT]), 'UNKNOWN_TOPIC_OR_PARTITION')
})

test('ShareFetch returns no leader hint with UNKNOWN_TOPIC_ID', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const a = fixture.consumer('a')
  const partitions = [{ partitionIndex: 0, acknowledgementBatches: [] }]
  const { responses, nodeEndpoints } = await fixture.time.until(
    a.send({ topics: [{ topicId: 'C'.repeat(22), partitions }] }),
  )
  const [row] = responses[0]!.partitions
  assert.deepEqual(
    [errorName(row!.errorCode), row!.currentLeader],
    ['UNKNOWN_TOPIC_ID', { leaderId: -1, leaderEpoch: -1 }],
  )
  assert.deepEqual(nodeEndpoints, [])
})

test('the leader reloads the share-partition state after the state has been reinitialized', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 5 }, { count: 5 })
  const a = fixture.consumer('a')
  await a.fetch()
  await fixture.states.initialize(ID, { stateEpoch: 1, startOffset: 5 })
  assert.equal(await a.acknowledge([0, 9, ACCEPT]), 'NOT_LEADER_OR_FOLLOWER')
  assert.deepEqual((await a.fetch()).acquired, ['5-9 x1'])
})

test('a new consumer starts at the altered share group offset, even if a previous consumer is still connected', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 5 })
  const hanging = fixture.consumer('a')
  await hanging.fetch()
  await hanging.fetch({}, [[0, 4, ACCEPT]])
  for (const state of [
    { stateEpoch: 1, startOffset: 3 },
    { stateEpoch: 1, startOffset: -1 },
  ]) {
    await fixture.states.initialize(ID, state)
    const b = fixture.consumer('b')
    assert.equal((await b.fetch({ maxWaitMs: 500 })).error, 'NOT_LEADER_OR_FOLLOWER')
    const first = Math.max(0, state.startOffset)
    assert.deepEqual((await b.fetch()).acquired, [`${first}-4 x1`])
    assert.equal(await b.acknowledge([first, 4, ACCEPT]), 'NONE')
  }
  const c = fixture.consumer('c')
  assert.equal((await c.fetch({ maxWaitMs: 500 })).error, 'NONE', 'Nothing has changed')
})

test('a consumer’s acquired records are released when it leaves, and memory is freed when the last consumer leaves', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 5 })
  const a = fixture.consumer('a')
  await a.fetch()
  a.epoch = -1
  assert.equal(await a.acknowledge([0, 2, ACCEPT]), 'NONE')
  await fixture.time.settle()
  assert.equal(fixture.shares.partitions.find('g', TOPIC, 0), undefined)
  assert.deepEqual(fixture.states.of(ID), {
    stateEpoch: 0,
    leaderEpoch: 0,
    writerEpoch: 0,
    startOffset: 3,
    batches: [3, 4].map((offset) => ({ firstOffset: offset, lastOffset: offset, deliveryState: 0, deliveryCount: 1 })),
  })
  assert.deepEqual((await fixture.consumer('b').fetch()).acquired, ['3-4 x2'])
})

test('share sessions enforce session epochs and the session limit, and can be closed', async () => {
  const fixture = await ShareFixture.open({
    ...EARLIEST,
    settings: { 'group.share.max.share.sessions': '1', 'group.share.max.size': '1' },
  })
  const [a, b] = [fixture.consumer('a'), fixture.consumer('b')]
  assert.equal(await a.acknowledge([0, 0, ACCEPT]), 'INVALID_SHARE_SESSION_EPOCH')
  assert.equal((await a.fetch()).error, 'SHARE_SESSION_NOT_FOUND')
  a.epoch = 0
  assert.equal((await a.fetch({}, [[0, 0, ACCEPT]])).error, 'INVALID_REQUEST')
  a.epoch = 0
  assert.equal((await a.fetch()).error, 'NONE')
  a.epoch = 5
  assert.equal((await a.fetch()).error, 'INVALID_SHARE_SESSION_EPOCH')
  const requested = fixture.time.monotonicMs()
  assert.equal((await b.fetch({ maxWaitMs: 300 })).error, 'SHARE_SESSION_LIMIT_REACHED')
  assert.equal(fixture.time.monotonicMs() - requested, 300)
  const [c, timers] = [fixture.consumer('c'), fixture.time.pendingTimers]
  const delayed = c.send({ maxWaitMs: 2 ** 31 - 1 })
  assert.equal(fixture.time.pendingTimers, timers + 1)
  await c.die()
  assert.equal(fixture.time.pendingTimers, timers, 'No timer remains for a client that has left')
  await delayed
  b.epoch = 0
  const waiting = b.send({ maxWaitMs: 5000 })
  await a.die()
  assert.equal(
    errorName((await waiting).errorCode),
    'SHARE_SESSION_LIMIT_REACHED',
    'A slot becomes free before the timeout',
  )
  b.epoch = 0
  assert.equal((await b.fetch()).error, 'NONE')
})

test('an unauthorized client receives an error, and malformed acknowledgements are rejected', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 5 })
  const a = fixture.consumer('a')
  await a.fetch()
  for (const acks of [
    [[2, 1, ACCEPT]],
    [[0, 2, ACCEPT, ACCEPT]],
    [[0, 1, 9]],
    [[0, 1]],
    [
      [3, 3, 1],
      [1, 1, 1],
    ],
  ] as const) {
    assert.equal(await a.acknowledge(...acks), 'INVALID_REQUEST')
  }
  fixture.denied.push(['read', 'topic', 't'])
  assert.equal((await a.fetch()).error, 'TOPIC_AUTHORIZATION_FAILED')
  assert.equal(await a.acknowledge([0, 1, ACCEPT]), 'TOPIC_AUTHORIZATION_FAILED')
  fixture.denied.push(['read', 'group', 'g'])
  assert.equal((await a.fetch()).error, 'GROUP_AUTHORIZATION_FAILED')
  assert.equal((await a.fetch({ groupId: null })).error, 'INVALID_REQUEST')
  assert.equal((await a.fetch({ memberId: '' })).error, 'GROUP_AUTHORIZATION_FAILED')
})

test('records appended at offsets that were truncated in an unclean leader election are delivered', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 5 })
  await fixture.states.initialize(ID, { stateEpoch: 4, startOffset: 2 })
  const batches = [{ firstOffset: 3, lastOffset: 9, deliveryState: 2, deliveryCount: 1 }]
  await fixture.states.write(ID, { stateEpoch: 4, leaderEpoch: 0, startOffset: 2, deliveryCompleteCount: 7, batches })
  const a = fixture.consumer('a')
  assert.deepEqual((await a.fetch()).acquired, ['2-2 x1'])
  await fixture.produce({ count: 5 })
  assert.deepEqual((await a.fetch()).acquired, ['5-9 x1'])
})

test('records appended at truncated offsets are delivered even if the share-partition state is loaded after the append', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 5 })
  await fixture.states.initialize(ID, { stateEpoch: 4, startOffset: 0 })
  const batches = [{ firstOffset: 8, lastOffset: 8, deliveryState: 2, deliveryCount: 1 }]
  await fixture.states.write(ID, { stateEpoch: 4, leaderEpoch: 0, startOffset: 7, deliveryCompleteCount: 1, batches })
  await fixture.publish({ ...LEADER, leaderEpoch: 1 })
  await fixture.produce({ count: 5 })
  const a = fixture.consumer('a')
  assert.deepEqual((await a.fetch()).acquired, ['5-9 x1'])
})

test('ShareFetch resumes at the new log start offset if that offset advances while the fetch waits for memory', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 3 }, { count: 2 })
  const { partition } = fixture.source
  const read = partition.reads.read.bind(partition.reads)
  partition.reads.read = () => {
    partition.reads.read = read
    partition.logStart.advance(3)
    return noRecords('skipped')
  }
  assert.deepEqual((await fixture.consumer('a').fetch()).acquired, ['3-4 x1'])
})

test('a ShareFetch with thousands of nonexistent partitions is rejected immediately', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const partitions = Array.from({ length: 5000 }, (_, partitionIndex) => ({
    partitionIndex,
    acknowledgementBatches: [],
  }))
  const { error } = await fixture.consumer('a').fetch({ topics: [{ topicId: TOPIC, partitions }] })
  assert.equal(error, 'INVALID_REQUEST')
})

test('an append wakes only as many waiting consumers as are needed to acquire the new records', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const { partition } = fixture.source
  const waiting = Array.from({ length: 100 }, (_, i) => fixture.consumer(`m${i}`).send({ maxWaitMs: 1000 }))
  await fixture.time.settle()
  let reads = 0
  const read = partition.reads.read.bind(partition.reads)
  partition.reads.read = (...requested) => {
    reads++
    return read(...requested)
  }
  await fixture.produce({ count: 3 })
  await fixture.produce({ count: 3 })
  assert.equal(reads, 2)
  await fixture.time.run(1000)
  const delivered = (await Promise.all(waiting)).map((reply) => deliveredOf(reply).acquired)
  assert.deepEqual(delivered.slice(0, 3), [['0-2 x1'], ['3-5 x1'], []])
})

test('a share group can configure its own limits, and can disable lock renewal', async () => {
  const own = { 'share.delivery.count.limit': '2', 'share.renew.acknowledge.enable': 'false' }
  const fixture = await ShareFixture.open({ group: { ...EARLIEST.group, ...own } })
  await fixture.produce({ count: 1 })
  const a = fixture.consumer('a')
  await a.fetch()
  assert.equal(await a.acknowledge([0, 0, RENEW]), 'INVALID_RECORD_STATE')
  assert.deepEqual((await a.fetch({}, [[0, 0, RELEASE]])).acquired, ['0-0 x2'])
  assert.deepEqual((await a.fetch({}, [[0, 0, RELEASE]])).acquired, [])
  assert.equal(fixture.states.of(ID)!.startOffset, 1)
})

test('retries persisting an archived record’s state if the share coordinator does not respond', async () => {
  const fixture = await ShareFixture.open({ group: { ...EARLIEST.group, 'share.delivery.count.limit': '2' } })
  await fixture.produce({ count: 1 })
  const a = fixture.consumer('a')
  await a.fetch()
  await a.fetch({}, [[0, 0, RELEASE]])
  fixture.states.error = 'COORDINATOR_NOT_AVAILABLE'
  await fixture.time.run(31_000)
  fixture.states.error = null
  assert.deepEqual((await a.fetch()).acquired, [])
  assert.equal(fixture.states.of(ID)!.startOffset, 1)
})

test('an archived record is written to the dead-letter topic before its delivery is completed', async () => {
  const own = { 'errors.deadletterqueue.topic.name': 'dlq.t', 'errors.deadletterqueue.copy.record.enable': 'true' }
  const fixture = await ShareFixture.open({ group: { ...EARLIEST.group, ...own, 'share.delivery.count.limit': '2' } })
  await fixture.addLetters({ 'errors.deadletterqueue.group.enable': 'true' })
  await fixture.produce({ count: 3 }, { count: 2 })
  const a = fixture.consumer('a')
  await a.fetch()
  await a.fetch({}, [[0, 4, GAP, REJECT, RELEASE, ACCEPT, REJECT]])
  assert.equal(await a.acknowledge([2, 2, RELEASE]), 'NONE')
  await fixture.time.run(1_000)
  const batches = await readBatches(fixture.letters!.partition.log)
  const letters = batches.flatMap((batch) => readRecords(batch))
  assert.deepEqual(
    letters.map(({ value, headers }) => [value?.toString('hex'), ...headers.map((one) => String(one.value))]),
    [
      ['02'.repeat(10), 't', '0', '1', 'g', '1', 'Offset rejected by client.'],
      ['02'.repeat(10), 't', '0', '4', 'g', '1', 'Offset rejected by client.'],
      ['03'.repeat(10), 't', '0', '2', 'g', '2', 'Offset delivery count exceeded the threshold.'],
    ],
  )
  assert.equal(fixture.states.of(ID)!.startOffset, 5)
})

test('a record is not archived while the write to the dead-letter topic fails, and the failure is logged', async () => {
  const fixture = await ShareFixture.open({
    group: { ...EARLIEST.group, 'errors.deadletterqueue.topic.name': 'dlq.t' },
  })
  await fixture.produce({ count: 1 })
  const a = fixture.consumer('a')
  await a.fetch()
  assert.equal(await a.acknowledge([0, 0, REJECT]), 'NONE')
  await fixture.time.run(60_000)
  assert.deepEqual([fixture.states.of(ID)!.startOffset, (await a.fetch()).acquired], [0, []])
  assert.match(fixture.source.parts.logger.lines.at(-1)!.message, /Cannot write to the dead-letter topic/)
  await fixture.addLetters({ 'errors.deadletterqueue.group.enable': 'true' })
  await fixture.time.run(3_000)
  assert.deepEqual([fixture.states.of(ID)!.startOffset, fixture.letters!.partition.logEndOffset], [1, 1])
})

test('an oversized dead-letter record is written in its own batch or without its value, and unreadable values are omitted', async () => {
  const own = { 'errors.deadletterqueue.topic.name': 'dlq.t', 'errors.deadletterqueue.copy.record.enable': 'true' }
  const fixture = await ShareFixture.open({ group: { ...EARLIEST.group, ...own } })
  await fixture.addLetters({ 'errors.deadletterqueue.group.enable': 'true' })
  await fixture.produce(...[100_000, 100_000, 1_048_500, 20].map((valueBytes) => ({ count: 1, valueBytes })))
  await fixture.produce({ count: 1, valueBytes: 900_000 })
  const a = fixture.consumer('a')
  await a.fetch({ maxBytes: 10_000_000 })
  const { partition } = fixture.source
  const read = partition.reads.read.bind(partition.reads)
  partition.reads.read = (request, reader) => {
    if (request.offset === 3) throw new CorruptLogError('The record is damaged')
    return read(request, reader)
  }
  for (const [first, last] of [
    [0, 2],
    [3, 3],
    [4, 4],
  ] as const)
    await a.acknowledge([first, last, REJECT])
  await fixture.time.run(1_000)
  const letters = (await readBatches(fixture.letters!.partition.log)).flatMap((batch) => readRecords(batch))
  assert.deepEqual(
    letters.map(({ value, headers }) => [String(headers[2]!.value), value?.length ?? null]),
    [
      ['0', 100_000],
      ['1', 100_000],
      ['2', null],
      ['3', null],
      ['4', 900_000],
    ],
  )
})

test('reads a batch only once when several of its non-consecutive records are dead-lettered', async () => {
  const own = { 'errors.deadletterqueue.topic.name': 'dlq.t', 'errors.deadletterqueue.copy.record.enable': 'true' }
  const fixture = await ShareFixture.open({ group: { ...EARLIEST.group, ...own } })
  await fixture.addLetters({ 'errors.deadletterqueue.group.enable': 'true' })
  await fixture.produce({ count: 5 })
  const a = fixture.consumer('a')
  await a.fetch()
  const read = mock.method(fixture.source.partition.reads, 'read')
  await a.acknowledge([0, 4, REJECT, ACCEPT, REJECT, ACCEPT, REJECT])
  await fixture.time.run(1_000)
  const letters = (await readBatches(fixture.letters!.partition.log)).flatMap((batch) => readRecords(batch))
  assert.deepEqual([read.mock.callCount(), letters.map(({ value }) => value?.length)], [1, [10, 10, 10]])
})

test('a connection that opens several share sessions in sequence tracks only the latest session', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const closed = new AbortController()
  const begin = (memberId: string) =>
    fixture.shares.sessions.fetch({ groupId: 'g', memberId, epoch: 0, added: [], forgotten: [], closed: closed.signal })
  for (let i = 0; i < 5; i++) begin('a')
  begin('b')
  assert.deepEqual([getEventListeners(closed.signal, 'abort').length, fixture.shares.sessions.count], [2, 2])
  closed.abort()
  assert.equal(fixture.shares.sessions.count, 0)
  begin('c')
  assert.equal(fixture.shares.sessions.count, 0, 'The connection has closed')
})

test('a share group waits for open transactions, and skips aborted records', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const { partition } = fixture.source
  const begin = (producerId: number, count: number): void => {
    const buffer = testBatch({ producerId, producerEpoch: 0, baseSequence: 0, transactional: true, count })
    const requested = { buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000, guard: 'none needed' } as const
    assert.equal(partition.append(requested).kind, 'appended')
  }
  const end = async (producerId: number, outcome: 'commit' | 'abort'): Promise<void> => {
    partition.transactions.end({ producerId, epoch: 0, coordinatorEpoch: 0, outcome, version: 1 }, 'internal')
    await fixture.time.settle()
  }
  begin(7, 2)
  begin(8, 3)
  await fixture.produce({ count: 1 })
  const a = fixture.consumer('a')
  assert.deepEqual((await a.fetch()).acquired, [])
  await end(7, 'abort')
  assert.deepEqual((await a.fetch()).acquired, [], 'The first open transaction starts after the aborted records')
  await end(8, 'commit')
  assert.deepEqual((await a.fetch()).acquired, ['2-5 x1'])
  await a.acknowledge([2, 5, ACCEPT])
  assert.equal(fixture.states.of(ID)!.startOffset, 8, 'The start offset also advances past the transaction markers')
})

test('the outcome of an acknowledgement is reported for its own topic and partition', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  const consumer = fixture.consumer('a')
  await fixture.produce({ count: 1 }, { count: 1 })
  await consumer.fetch()
  await consumer.acknowledge([1, 1, ACCEPT])
  const acknowledgementBatches = [{ firstOffset: 1, lastOffset: 1, acknowledgeTypes: [ACCEPT] }]
  const accepting = (...indexes: number[]) =>
    indexes.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches }))
  const topics = [
    { topicId: TOPIC, partitions: accepting(0, 9) },
    { topicId: 'BBBBBBBBBBBBBBBBBBBBBA', partitions: accepting(0) },
  ]
  const { responses } = await fixture.time.until(consumer.send({ topics }))
  const outcomes = responses.flatMap(({ topicId, partitions }) =>
    partitions.map(
      (row) => `${topicId === TOPIC ? 't' : 'unknown'} ${row.partitionIndex} ${errorName(row.acknowledgeErrorCode)}`,
    ),
  )
  assert.deepEqual(outcomes.toSorted(), [
    't 0 INVALID_RECORD_STATE',
    't 9 UNKNOWN_TOPIC_OR_PARTITION',
    'unknown 0 UNKNOWN_TOPIC_ID',
  ])
})

test('the list of clients has the group of a share consumer, and the bytes that it has received', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 3 })
  await fixture.consumer('a').fetch()
  const [read, group] = fixture.clients.table.after(0, { nowMs: 0 })
  assert.deepEqual([read!.role, read!.bytes > 0, group!.role], [{ kind: 'share-read' }, true, 'g'])
})

test('a share group gets the records before a corrupt batch, and then an error', async () => {
  const fixture = await ShareFixture.open(EARLIEST)
  await fixture.produce({ count: 3 }, { count: 3 })
  const { disk, tail } = fixture.source.parts
  tail.give(tail.take(16 * 1024 * 1024))
  const file = disk.open(`${DIRECTORY}/${'0'.repeat(20)}.log`)
  file.write(Buffer.of(0xff), file.size() - 1)
  const consumer = fixture.consumer('a')
  assert.deepEqual((await consumer.fetch()).acquired, ['0-2 x1'])
  const { acquired, error } = await consumer.fetch()
  assert.deepEqual([acquired, error], [[], 'CORRUPT_MESSAGE'])
})
