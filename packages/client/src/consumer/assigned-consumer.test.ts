import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import {
  assignOffset,
  BatchBuilder,
  type BatchFields,
  batchLastOffset,
  buildEndTransactionBatch,
} from '@ottla/protocol/records'
import { CorruptBatchError } from '../errors.ts'
import { fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { AssignedConsumer, type AssignedConsumerOptions } from './assigned-consumer.ts'
import type { ConsumerRecord } from './fetched-batch.ts'

const FAILURE = new Error('the database is unavailable')

type FetchRequest = RequestOf<typeof Fetch>
type FetchPartition = ResponseInputOf<typeof Fetch>['responses'][number]['partitions'][number]

function batch(baseOffset: number, values: readonly string[], fields: BatchFields = {}): Buffer {
  const builder = new BatchBuilder()
  for (const value of values) builder.append({ timestampMs: 1000 + baseOffset, key: null, value })
  const bytes = Buffer.from(builder.build(fields))
  assignOffset(bytes, 0, baseOffset, 0)
  return bytes
}

/** Starts a broker with these batches in partition 0. `respond` may modify a fetch response. */
async function fixture(batches: readonly Buffer[], logStart = 0) {
  const cluster = await fakeCluster()
  const end = batches.length === 0 ? logStart : batchLastOffset(batches.at(-1)!, 0) + 1
  const plain = (request: FetchRequest): Partial<FetchPartition> => {
    const { fetchOffset } = request.topics[0]!.partitions[0]!
    if (fetchOffset < logStart || fetchOffset > end) return { errorCode: errorCode('OFFSET_OUT_OF_RANGE') }
    return { records: Buffer.concat(batches.filter((bytes) => batchLastOffset(bytes, 0) >= fetchOffset)) }
  }
  const script: { respond: (request: FetchRequest, plain: () => Partial<FetchPartition>) => Partial<FetchPartition> } =
    {
      respond: (_request, ordinary) => ordinary(),
    }
  cluster.broker.on(Fetch, async (request) => {
    const row = script.respond(request, () => plain(request))
    if ((row.records?.length ?? 0) === 0 && row.errorCode === undefined) await cluster.time.sleep(request.maxWaitMs)
    const partition: FetchPartition = {
      partitionIndex: 0,
      errorCode: 0,
      highWatermark: end,
      abortedTransactions: null,
      records: null,
      ...row,
    }
    return { responses: [{ topic: 't', topicId: TOPIC_ID, partitions: [partition] }] }
  })
  cluster.broker.on(ListOffsets, ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, timestamp }) => {
        const byTime = batches.find((bytes) => bytes.readBigInt64BE(27) >= BigInt(timestamp))
        const offset =
          timestamp === -1
            ? end
            : timestamp === -2
              ? logStart
              : byTime === undefined
                ? -1
                : Number(byTime.readBigInt64BE(0))
        return { partitionIndex, errorCode: 0, offset }
      }),
    })),
  }))
  const client = await cluster.open()
  const read = async (
    assignment: Partial<AssignedConsumerOptions['assignments'][number]>,
    options: Partial<AssignedConsumerOptions> = {},
  ) => {
    const assignments = [{ topic: 't', partition: 0, from: 'beginning', until: 'end', ...assignment }] as const
    const opening = AssignedConsumer.open(client, { assignments, ...options })
    const consumer = await settled(cluster.time, opening, 1000)
    return { consumer, all: () => settled(cluster.time, gather(consumer), 60_000) }
  }
  return { ...cluster, client, script, read, end }
}

async function gather(consumer: AssignedConsumer): Promise<string[]> {
  const records: ConsumerRecord[] = []
  for await (const record of consumer.records()) records.push(record)
  return records.map(({ offset, value }) => `${offset}:${value}`)
}

const log = [batch(0, ['a', 'b', 'c']), batch(3, ['d']), batch(4, ['e', 'f'])]

test('starts at the log end for offset −1, which listOffsets returns if all records are older than the timestamp', async () => {
  const { read, end } = await fixture(log)
  assert.deepEqual(await (await read({ from: -1 })).all(), [])
  const { consumer } = await read({ from: -1, until: end + 1 })
  assert.equal(consumer.positions[0]!.offset, end)
  await consumer[Symbol.asyncDispose]()
})

test('reads each record exactly once and in order, and stops at the end offset', async () => {
  const { read } = await fixture(log)
  const { all } = await read({})
  assert.deepEqual(await all(), ['0:a', '1:b', '2:c', '3:d', '4:e', '5:f'])
})

test('omits records before the start offset, and records at or after the until offset', async () => {
  const { read } = await fixture(log)
  assert.deepEqual(await (await read({ from: 1, until: 5 })).all(), ['1:b', '2:c', '3:d', '4:e'])
})

test('reading an empty offset range completes immediately', async () => {
  const { read, broker } = await fixture(log)
  assert.deepEqual(await (await read({ from: 'end' })).all(), [])
  assert.equal(broker.count(Fetch), 0)
})

test('resolves a timestamp, and uses the end offset if all records are older', async () => {
  const { read } = await fixture(log)
  assert.deepEqual(await (await read({ from: { timestampMs: 1004 } })).all(), ['4:e', '5:f'])
  assert.deepEqual(await (await read({ from: { timestampMs: 9999 } })).all(), [])
})

test('refetches a batch that is truncated at the end of a response', async () => {
  const { read, script } = await fixture(log)
  let cuts = 0
  script.respond = (_request, plain) => {
    const { records } = plain()
    return { records: cuts++ === 0 ? (records as Buffer).subarray(0, log[0]!.length + 20) : (records as Buffer) }
  }
  assert.deepEqual(await (await read({})).all(), ['0:a', '1:b', '2:c', '3:d', '4:e', '5:f'])
  assert.equal(cuts, 2)
})

test('an out-of-range offset fails with a helpful message, or is reset according to the reset policy', async () => {
  const { read } = await fixture(log.slice(1), 3)
  await assert.rejects(
    (await read({ from: 1 })).all(),
    (error) =>
      error instanceof ProtocolError &&
      error.error === 'OFFSET_OUT_OF_RANGE' &&
      /offset 1.*read from beginning/.test(error.message),
  )
  assert.deepEqual(await (await read({ from: 1 }, { onOutOfRange: 'beginning' })).all(), ['3:d', '4:e', '5:f'])
  assert.deepEqual(await (await read({ from: 1 }, { onOutOfRange: 'end' })).all(), [])
})

test('does not reread records when a new leader has a lower log start offset', async () => {
  const { read, script } = await fixture(log)
  const responses = [
    (plain: () => Partial<FetchPartition>) => ({ records: (plain().records as Buffer).subarray(0, log[0]!.length) }),
    () => ({ errorCode: errorCode('OFFSET_OUT_OF_RANGE') }),
  ]
  script.respond = (_request, plain) => (responses.shift() ?? ((ordinary) => ordinary()))(plain)
  const { all } = await read({}, { onOutOfRange: 'beginning' })
  assert.deepEqual(await all(), ['0:a', '1:b', '2:c', '3:d', '4:e', '5:f'])
})

test('skips control batches, and stops reading if only control batches remain', async () => {
  const marker = { commit: true, producerId: 9, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 0 }
  const { read } = await fixture([...log, buildEndTransactionBatch({ ...marker, baseOffset: 6 })])
  assert.deepEqual((await (await read({})).all()).length, 6)
})

test('read_committed omits exactly the records of aborted transactions', async () => {
  const transactional = { transactional: true, producerId: 9, producerEpoch: 0, baseSequence: 0 }
  const marker = { commit: false, producerId: 9, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 0 }
  const batches = [
    batch(0, ['aborted'], transactional),
    batch(1, ['plain']),
    buildEndTransactionBatch({ ...marker, baseOffset: 2 }),
    batch(3, ['committed'], transactional),
    buildEndTransactionBatch({ ...marker, commit: true, baseOffset: 4 }),
  ]
  const { read, script } = await fixture(batches)
  script.respond = (_request, plain) => ({ ...plain(), abortedTransactions: [{ producerId: 9, firstOffset: 0 }] })
  assert.deepEqual(await (await read({}, { isolation: 'read_committed' })).all(), ['1:plain', '3:committed'])
})

test('retries transient errors and refreshes the metadata', async () => {
  const { read, script, broker } = await fixture(log)
  let left = 3
  script.respond = (_request, plain) => (left-- > 0 ? { errorCode: errorCode('NOT_LEADER_OR_FOLLOWER') } : plain())
  const before = broker.count(Metadata)
  assert.equal((await (await read({})).all()).length, 6)
  assert.ok(broker.count(Metadata) > before)
})

test('reconnects after a lost connection without skipping or duplicating records', async () => {
  const { read, script, broker, time } = await fixture(log)
  let left = 1
  script.respond = (_request, plain) => {
    if (left-- > 0) broker.hangUp()
    return plain()
  }
  const { consumer } = await read({})
  assert.equal((await settled(time, gather(consumer), 5000)).length, 6)
})

test('stops reading on a non-retriable error', async () => {
  const { read, script } = await fixture(log)
  script.respond = () => ({ errorCode: errorCode('TOPIC_AUTHORIZATION_FAILED' satisfies ErrorName) })
  await assert.rejects((await read({})).all(), /TOPIC_AUTHORIZATION_FAILED/)
})

test('a batch with a wrong checksum is reported with its position and not delivered', async () => {
  const damaged = Buffer.from(log[1]!)
  damaged[damaged.length - 1]! ^= 1
  const { read } = await fixture([log[0]!, damaged])
  await assert.rejects(
    (await read({})).all(),
    (error) => error instanceof CorruptBatchError && /offset 3 of "t-0"/.test(error.message),
  )
})

test('sends the last fetched epoch to a new leader, and reports log truncation', async () => {
  const { read, script, broker, time, client } = await fixture(log)
  const epochs: number[] = []
  script.respond = (request, plain) => {
    const { currentLeaderEpoch, lastFetchedEpoch } = request.topics[0]!.partitions[0]!
    epochs.push(lastFetchedEpoch)
    return currentLeaderEpoch === 0
      ? plain()
      : { divergingEpoch: { epoch: 0, endOffset: 2 }, records: null, errorCode: 0 }
  }
  const { consumer } = await read({ until: 100 })
  const failure = assert.rejects(gather(consumer), /truncated to 2/)
  await time.run(100)
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  broker.on(Metadata, () => ({
    ...response,
    topics: response.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((row) => ({ ...row, leaderEpoch: 1 })),
    })),
  }))
  await settled(time, client.metadata.refresh(), 1000)
  await time.run(2000)
  await failure
  assert.equal(epochs[0], -1)
  assert.ok(epochs.includes(0))
})

test('fetching pauses at bufferBytesMax, and resumes when buffered records are consumed', async () => {
  const { read, time, broker } = await fixture(log)
  const { consumer } = await read({ until: 100 }, { bufferBytesMax: 100 })
  const batches = consumer.batches()
  await settled(time, batches.next())
  await time.run(2000)
  assert.equal(broker.count(Fetch), 1)
  await batches.next()
  await batches.next()
  await time.run(2000)
  assert.ok(broker.count(Fetch) > 1)
  await consumer[Symbol.asyncDispose]()
})

test('aborting a pending read rejects with the abort reason, and disposing the reader leaks no timer', async () => {
  const { read, time, client } = await fixture(log)
  const { consumer } = await read({ from: 'end', until: 100 })
  const abort = new AbortController()
  const waiting = assert.rejects(consumer.batches({ signal: abort.signal }).next(), /enough/)
  await time.run(100)
  abort.abort(new Error('enough'))
  await waiting
  await consumer[Symbol.asyncDispose]()
  await assert.rejects(consumer.batches().next(), /disposed/)
  await client[Symbol.asyncDispose]()
  await time.run(1000)
  assert.equal(time.pendingTimers, 0)
})

test('a reader that stops or fails mid-batch skips no records when it resumes', async () => {
  const { read, time } = await fixture(log)
  const { consumer, all } = await read({})
  const first = consumer.records()
  assert.equal((await settled(time, first.next())).value?.offset, 0)
  await first.return()
  const failing = async (): Promise<void> => {
    for await (const { offset } of consumer.records()) throw new Error(`failed at ${offset}`)
  }
  await assert.rejects(settled(time, failing()), /failed at 1/)
  assert.deepEqual(await all(), ['2:c', '3:d', '4:e', '5:f'])
})

test('a record or batch whose handler fails is redelivered first to the next reader', async () => {
  const { read, time } = await fixture(log)
  const { consumer, all } = await read({})
  const seen: (number | string)[] = []
  const failAt = async (failing: number): Promise<void> => {
    const reading = consumer.forEach(async ({ offset }) => {
      seen.push(offset)
      await time.sleep(10)
      if (offset === failing) throw FAILURE
    })
    await assert.rejects(settled(time, reading, 1000), (error) => error === FAILURE)
  }
  await failAt(1)
  await failAt(1)
  await failAt(5)
  const failing = consumer.forEachBatch((batch) => {
    seen.push(`batch from ${batch.records()[0]?.offset}`)
    throw FAILURE
  })
  await assert.rejects(settled(time, failing, 1000), (error) => error === FAILURE)
  assert.deepEqual(seen, [0, 1, 1, 1, 2, 3, 4, 5, 'batch from 5'])
  assert.deepEqual(await all(), ['5:f'])
})

test('forEach stops at the end offset, or after the current record when aborted', async () => {
  const { read, time } = await fixture(log)
  const { consumer } = await read({})
  const stop = new AbortController()
  const seen: number[] = []
  const handle = async ({ offset }: ConsumerRecord): Promise<void> => {
    seen.push(offset)
    if (offset === 1) stop.abort(FAILURE)
    await time.sleep(10)
  }
  const stopped = settled(time, consumer.forEach(handle, { signal: stop.signal }), 1000)
  await assert.rejects(stopped, (error) => error === FAILURE)
  await settled(time, consumer.forEach(handle), 1000)
  assert.deepEqual(seen, [0, 1, 2, 3, 4, 5])
})

test('an aborted reader rejects before the next record, and the next reader receives the remaining records', async () => {
  const { read, time } = await fixture(log)
  const { consumer, all } = await read({})
  const timeout = new AbortController()
  const records = consumer.records({ signal: timeout.signal })
  assert.equal((await settled(time, records.next())).value?.offset, 0)
  timeout.abort(new Error('enough'))
  await assert.rejects(records.next(), /enough/)
  assert.deepEqual(await all(), ['1:b', '2:c', '3:d', '4:e', '5:f'])
})

test('an idle reader does not block another reader of the same client, and no connections are leaked', async () => {
  const { time, network, read } = await fixture(log)
  const idle = (await read({ from: 'end', until: 100 })).consumer
  const waiting = assert.rejects(idle.batches().next(), /disposed/)
  await time.settle()
  const before = network.openEnds
  const { consumer } = await read({})
  assert.deepEqual(await settled(time, gather(consumer)), ['0:a', '1:b', '2:c', '3:d', '4:e', '5:f'])
  await consumer[Symbol.asyncDispose]()
  await time.settle()
  assert.equal(network.openEnds, before)
  await idle[Symbol.asyncDispose]()
  await waiting
})

test('a reader with explicit offsets continues while one of its partitions has no leader', async () => {
  const { time, broker, client } = await fixture(log)
  const response = metadataResponse({ names: ['t'], partitions: 2 })
  const topics = response.topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((row) => ({ ...row, leaderId: row.partitionIndex === 0 ? 1 : -1 })),
  }))
  broker.on(Metadata, () => ({ ...response, topics }))
  const assignments = [0, 1].map((partition) => ({ topic: 't', partition, from: 3 }))
  await using consumer = await settled(time, AssignedConsumer.open(client, { assignments }))
  assert.equal((await settled(time, consumer.records().next())).value?.offset, 3)
  const beyond = AssignedConsumer.open(client, { assignments: [{ topic: 't', partition: 2, from: 3 }] })
  await assert.rejects(settled(time, beyond, 1000), /has no partition 2: it has 2/)
})

test('a bounded reader closes its connections at the end offset, even if it is not disposed', async () => {
  const { time, network, read } = await fixture(log)
  const before = network.openEnds
  for (let count = 0; count < 3; count++) {
    const { consumer } = await read({})
    assert.equal((await settled(time, gather(consumer))).length, 6)
  }
  await time.settle()
  assert.equal(network.openEnds, before)
})

test('a reader assigned whole topics also consumes partitions that are added later', async () => {
  const { time, broker, client } = await fixture(log)
  const requested = new Set<number>()
  broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const partitions = topics[0]!.partitions.map(({ partition: partitionIndex, fetchOffset }) => {
      requested.add(partitionIndex)
      const records = partitionIndex === 1 && fetchOffset === 0 ? log[0]! : null
      return { partitionIndex, errorCode: 0, highWatermark: 3, abortedTransactions: null, records }
    })
    if (partitions.every(({ records }) => records === null)) await time.sleep(maxWaitMs)
    return { responses: [{ topic: 't', topicId: TOPIC_ID, partitions }] }
  })
  const assignments = [{ topic: 't', partition: 0, from: 'end' }] as const
  for (const addedPartitionsOf of [[], ['t']]) {
    broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }))
    await settled(time, client.metadata.refresh(), 1000)
    const opening = AssignedConsumer.open(client, { assignments, addedPartitionsOf })
    await using consumer = await settled(time, opening, 1000)
    const next = consumer.records().next()
    broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 2 }))
    if (addedPartitionsOf.length === 0) {
      next.catch(() => {})
      await time.run(20_000)
      assert.deepEqual([...requested], [0])
      continue
    }
    const { value } = await settled(time, next, 20_000)
    assert.deepEqual([value?.partition, value?.offset, `${value?.value}`], [1, 0, 'a'])
  }
})

test('forEach of an unbounded reader resolves when the reader is closed, and a later call rejects', async () => {
  const { time, read } = await fixture(log)
  const { consumer } = await read({ until: Number.POSITIVE_INFINITY })
  const reading = consumer.forEach(() => {})
  await time.run(100)
  await settled(time, Promise.all([consumer[Symbol.asyncDispose](), reading]), 1000)
  await assert.rejects(
    consumer.forEach(() => {}),
    /disposed/,
  )
})

for (const way of ['records', 'batches'] as const) {
  test(`a loop over the ${way} of an unbounded reader ends when its client is closed`, async () => {
    const { time, read, client } = await fixture(log)
    const { consumer } = await read({ from: 'end', until: Number.POSITIVE_INFINITY })
    const next = consumer[way]().next()
    await time.run(100)
    const [{ done }] = await settled(time, Promise.all([next, client[Symbol.asyncDispose]()]), 1000)
    assert.equal(done, true)
  })
}
