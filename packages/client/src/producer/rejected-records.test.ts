/**
 * Tests that a broker's rejection of a batch reaches only the calls at fault, and that the others are stored once and
 * in order.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { readRecords } from '@ottla/protocol/records'
import { DeliveryTimeoutError, OverloadError } from '../errors.ts'
import { FakeLog, fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { Producer } from './producer.ts'
import type { ProducerOptions } from './producer-options.ts'
import { RejectedBatchError } from './rejection.ts'

const BYTES_MAX = 2000

/** Like Apache Kafka, the broker validates a batch's records before it checks the sequence. */
async function fixture(options: ProducerOptions = {}) {
  const cluster = await fakeCluster()
  const log = new FakeLog()
  const script = {
    error: 'INVALID_RECORD' as ErrorName,
    namesRecords: true,
    isInvalid: (value: string) => value.startsWith('bad'),
    losesResponse: () => false,
  }
  const append = (records: Buffer) => {
    if (records.length > BYTES_MAX) return { errorCode: errorCode('MESSAGE_TOO_LARGE') }
    const recordErrors = [...readRecords(records)].flatMap(({ value }, batchIndex) =>
      script.isInvalid(String(value)) ? [{ batchIndex, batchIndexErrorMessage: `Invalid: ${value}` }] : [],
    )
    if (recordErrors.length > 0)
      return { errorCode: errorCode(script.error), ...(script.namesRecords && { recordErrors }) }
    const { error, baseOffset } = log.append(records)
    return { errorCode: errorCode(error), baseOffset }
  }
  cluster.broker.on(Produce, ({ topicData }) => {
    const partitionResponses = [{ index: 0, baseOffset: -1, ...append(topicData[0]!.partitionData[0]!.records!) }]
    return script.losesResponse() ? 'hang-up' : { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
  const producer = new Producer(await cluster.open(), options)
  await settled(cluster.time, producer.send('t', { value: 'first' }))
  const sendEach = (values: readonly string[]) => values.map((value) => producer.send('t', { value }))
  const sendAtomic = (values: readonly string[]) =>
    producer.sendAtomic(
      't',
      values.map((value) => ({ partition: 0, value })),
    )
  /** Returns the offset or the error of each call. */
  const outcomes = (sends: Promise<{ offset: number }>[], withinMs = 50): Promise<unknown[]> =>
    settled(
      cluster.time,
      Promise.all(
        sends.map((send) =>
          send.then(
            ({ offset }) => offset,
            (error) => error,
          ),
        ),
      ),
      withinMs,
    )
  return { ...cluster, log, script, producer, sendEach, sendAtomic, outcomes }
}

for (const acks of ['all', 1] as const) {
  for (const [error, namesRecords] of [
    ['INVALID_RECORD', true],
    ['INVALID_TIMESTAMP', false],
  ] as const) {
    test(`${error} fails only the calls at fault, without a backoff (acks ${acks})`, async () => {
      const { log, script, sendEach, outcomes, producer } = await fixture({
        acks,
        batchBytesMax: 300,
        isSingleAttempt: true,
      })
      Object.assign(script, { error, namesRecords })
      const values = Array.from({ length: 200 }, (_, index) => `${index % 7 < 2 ? 'bad' : 'good'} ${index}`)
      const results = await outcomes(sendEach(values))
      assert.deepEqual(log.values, ['first', ...values.filter((value) => value.startsWith('good'))])
      for (const [index, result] of results.entries()) {
        if (values[index]!.startsWith('good')) assert.equal(log.values[result as number], values[index])
        else assert.ok(result instanceof RejectedBatchError && result.error === error)
      }
      assert.equal(producer.bufferedBytes, 0)
    })
  }
}

test('the calls that the response names fail at once, each with its own reason, and the others stay in one batch', async () => {
  const { broker, sendEach, outcomes } = await fixture()
  const results = await outcomes(sendEach(['bad 1', 'a', 'bad 2', 'b', 'bad 3']))
  assert.deepEqual(
    results.map((result) => (result instanceof Error ? /bad \d/.exec(result.message)?.[0] : result)),
    ['bad 1', 1, 'bad 2', 2, 'bad 3'],
  )
  assert.equal(broker.count(Produce), 3)
})

test('a call with an invalid record is not divided', async () => {
  const { time, producer, log, sendEach } = await fixture()
  const sends = [...sendEach(['a']), producer.sendBatch('t', [{ value: 'b' }, { value: 'bad' }]), ...sendEach(['c'])]
  await settled(time, Promise.allSettled(sends))
  assert.deepEqual(log.values, ['first', 'a', 'c'])
})

test('an atomic call is stored whole or not at all, whatever its size', async () => {
  const { log, sendAtomic, outcomes, producer } = await fixture({ batchBytesMax: 500 })
  const many = Array.from({ length: 100 }, (_, index) => `${index}`)
  const calls = [
    ['a', 'b'],
    ['c', 'x'.repeat(BYTES_MAX), 'd'],
    many,
    ['e', 'bad'],
    [...many, ...many, ...many],
    ['f', 'g'],
  ]
  const late = [
    { partition: 0, value: 'h' },
    { partition: 0, value: 'i', timestampMs: -5 },
  ]
  const results = await outcomes([...calls.map(sendAtomic), producer.sendAtomic('t', late)])
  assert.deepEqual(
    results.map((result) =>
      result instanceof RejectedBatchError ? result.error : result instanceof RangeError || result,
    ),
    [1, 'MESSAGE_TOO_LARGE', 3, 'INVALID_RECORD', 'MESSAGE_TOO_LARGE', 103, true],
  )
  assert.deepEqual(log.values, ['first', 'a', 'b', ...many, 'f', 'g'])
  assert.equal(producer.bufferedBytes, 0)
})

test('after a lost response, valid calls are stored once and in order', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = seededRandom(seed)
    const { log, script, sendAtomic, outcomes } = await fixture()
    script.namesRecords = seed % 2 === 0
    let responsesLeft = random.below(script.namesRecords ? 2 : 12)
    script.losesResponse = () => responsesLeft-- === 0
    const calls = Array.from({ length: 20 }, (_, call) =>
      Array.from(
        { length: 1 + random.below(3) },
        (_, index) => `${random.below(6) === 0 ? 'bad' : 'good'} ${call} ${index}`,
      ),
    )
    const results = await outcomes(calls.map(sendAtomic), 5000)
    const stored = calls.filter((_, index) => typeof results[index] === 'number')
    assert.deepEqual(log.values, ['first', ...stored.flat()], `seed ${seed}`)
    assert.deepEqual(
      stored,
      calls.filter((values) => !values.some(script.isInvalid)),
      `seed ${seed}`,
    )
  }
})

for (const [aged, namesRecords] of [
  ['a', false],
  ['c', false],
  ['b', true],
] as const) {
  test(`a stored batch is not stored again if its retry is rejected for record "${aged}"`, async () => {
    const { log, script, sendEach, outcomes } = await fixture()
    script.losesResponse = () => {
      Object.assign(script, { namesRecords, isInvalid: (value: string) => value === aged, losesResponse: () => false })
      return true
    }
    const results = await outcomes(sendEach(['a', 'b', 'c', 'd']), 5000)
    assert.ok(results.every((result) => result instanceof Error && !(result instanceof RejectedBatchError)))
    assert.deepEqual(await outcomes(sendEach(['e', 'f', 'g', 'h']), 5000), [5, 6, 7, 8])
    assert.deepEqual(log.values, ['first', ...'abcdefgh'])
  })
}

test('valid calls stay in order if the broker has forgotten the idle producer', async () => {
  const { time, log, sendEach, outcomes } = await fixture({ batchBytesMax: 100 })
  await time.run(120_000)
  log.expire()
  const values = [...'abcdefghijkl']
  await outcomes(sendEach(['bad', ...values]), 5000)
  assert.deepEqual(log.values, ['first', ...values])
})

test('valid calls are stored if a lost connection has carried two batches with invalid records', async (t) => {
  const { log, script, producer, sendEach, outcomes } = await fixture({ batchBytesMax: 200 })
  let lossesLeft = 1
  script.losesResponse = () => lossesLeft-- > 0
  const sends = sendEach([`bad ${'x'.repeat(300)}`, 'bad', 'a'])
  void producer.flush().catch(() => {})
  await outcomes(sends, 5000)
  t.todo('A lost connection and two invalid records can fail valid sends')
  assert.deepEqual(log.values, ['first', 'a'])
})

test('a single attempt ends with a lost connection, and the next call has its own attempt', async () => {
  const { script, sendEach, outcomes } = await fixture({ isSingleAttempt: true })
  script.losesResponse = () => true
  assert.ok((await outcomes(sendEach(['bad'])))[0] instanceof DeliveryTimeoutError)
  script.losesResponse = () => false
  assert.deepEqual(await outcomes(sendEach(['a']), 1000), [1])
})

test('a single attempt ends when the leader cannot be connected to', async () => {
  const { time, network, sendEach, outcomes } = await fixture({ isSingleAttempt: true })
  network.crash('broker')
  await time.run(10)
  assert.ok((await outcomes(sendEach(['a']), 1000))[0] instanceof DeliveryTimeoutError)
})

test('a single attempt ends only for the partition that has no leader', async () => {
  const { time, broker, open } = await fakeCluster({ partitions: 2 })
  const metadata = metadataResponse({ names: ['t'], partitions: 2 })
  metadata.topics[0]!.partitions[1]!.leaderId = -1
  broker.on(Metadata, () => metadata)
  broker.on(Produce, () => ({
    responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses: [{ index: 0, errorCode: 0, baseOffset: 0 }] }],
  }))
  const producer = new Producer(await open(), { isSingleAttempt: true, lingerMs: 0 })
  const sends = [0, 1].map((partition) => producer.send('t', { partition, value: 'v' }))
  const outcomes = await settled(time, Promise.allSettled(sends), 1000)
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  )
})

test('an atomic call is sent and times out like any other', async () => {
  const { broker, sendAtomic, outcomes } = await fixture({ deliveryTimeoutMs: 40_000 })
  assert.deepEqual(await outcomes([sendAtomic(['a', 'b'])], 100), [1])
  broker.hang()
  assert.ok((await outcomes([sendAtomic(['c', 'd'])], 45_000))[0] instanceof DeliveryTimeoutError)
})

test('the batches after a large atomic call keep to their size limit', async () => {
  const { sendAtomic, sendEach, outcomes, broker } = await fixture({ batchBytesMax: 300 })
  const values = Array<string>(10).fill('x'.repeat(100))
  for (const round of [1, 2]) {
    await outcomes([sendAtomic(values), ...sendEach(values)])
    assert.equal(broker.count(Produce), 1 + round * 6)
  }
})

for (const values of [['a'], ['a', 'b', 'c']]) {
  test(`a stored batch is not stored again if the retry of the batch [${values}] before it is rejected`, async () => {
    const { log, script, sendEach, sendAtomic, outcomes } = await fixture({ batchBytesMax: 200 })
    let responses = 0
    script.losesResponse = () => {
      script.isInvalid = (value) => value === 'a'
      return ++responses <= 2
    }
    const later = ['x', 'y'].map((letter) => letter.repeat(100))
    const results = await outcomes([...sendEach(values), sendAtomic(later)], 5000)
    assert.deepEqual([log.values, results.at(-1)], [['first', ...values, ...later], 1 + values.length])
  })
}

test('after a lost response, a call is known not to be stored once another part of its batch is', async () => {
  const { script, sendEach, outcomes } = await fixture()
  let responses = 0
  Object.assign(script, { namesRecords: false, losesResponse: () => ++responses === 1 })
  const [valid, invalid] = await outcomes(sendEach(['a', 'bad']), 5000)
  assert.deepEqual([valid, invalid instanceof RejectedBatchError], [1, true])
})

test('a record that an INVALID_TIMESTAMP response lists for another reason fails with its own error', async () => {
  const { broker, sendEach, outcomes } = await fixture()
  const reasons: Record<string, string> = { old: 'Timestamp 5 is out of range', keyless: 'The record has no key' }
  broker.on(Produce, ({ topicData }) => {
    const values = Array.from(readRecords(topicData[0]!.partitionData[0]!.records!), ({ value }) => String(value))
    const recordErrors = values.map((value, batchIndex) => ({ batchIndex, batchIndexErrorMessage: reasons[value]! }))
    const code = errorCode(values.includes('old') ? 'INVALID_TIMESTAMP' : 'INVALID_RECORD')
    const partitionResponses = [{ index: 0, baseOffset: -1, errorCode: code, recordErrors }]
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
  const results = await outcomes(sendEach(['keyless', 'old']))
  assert.deepEqual(
    results.map((result) => (result as RejectedBatchError).error),
    ['INVALID_RECORD', 'INVALID_TIMESTAMP'],
  )
})

const STORED = {
  responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses: [{ index: 0, errorCode: 0, baseOffset: 0 }] }],
}

for (const [what, leaderId] of [
  ['no leader', -1],
  ['an unreachable leader', 2],
] as const) {
  test(`a single attempt that lingers does not end because another partition has ${what}`, async () => {
    const { time, broker, open } = await fakeCluster({ partitions: 2 })
    const metadata = metadataResponse({ names: ['t'], partitions: 2 })
    metadata.brokers.push({ nodeId: 2, host: 'broker', port: 9093 })
    metadata.topics[0]!.partitions[1]!.leaderId = leaderId
    broker.on(Metadata, () => metadata)
    broker.on(Produce, () => STORED)
    const producer = new Producer(await open(), { isSingleAttempt: true, lingerMs: 2000 })
    const [lingering, failing] = [0, 1].map((partition) => producer.send('t', { partition, value: 'v' }))
    lingering!.catch(() => {})
    await assert.rejects(settled(time, failing!, 1000), DeliveryTimeoutError)
    await settled(time, lingering!, 2000)
  })
}

test('a single attempt that is in flight gets its response, even if the partition loses its leader meanwhile', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(Produce, () => time.sleep(5000).then(() => STORED))
  const client = await open()
  const sending = new Producer(client, { isSingleAttempt: true }).send('t', { value: 'v' })
  await time.run(100)
  const metadata = metadataResponse({ names: ['t'], partitions: 1 })
  Object.assign(metadata.topics[0]!.partitions[0]!, { leaderId: -1, leaderEpoch: 1 })
  broker.on(Metadata, () => metadata)
  await settled(time, client.metadata.refresh({}))
  assert.equal((await settled(time, sending, 5000)).offset, 0)
})

for (const api of [Metadata, InitProducerId]) {
  test(`a single attempt ends if ${api.name} gets no response`, async () => {
    const { time, broker, open } = await fakeCluster()
    broker.on(Produce, () => STORED)
    const producer = new Producer(await open(), { isSingleAttempt: true })
    broker.on(api, () => 'hang-up')
    const sending = Promise.allSettled([producer.send('t', { value: 'v' })])
    assert.equal((await settled(time, sending, 10_000))[0].status, 'rejected')
  })
}

test('atomic calls wait for a full buffer, and their number is bounded', async () => {
  const { log, sendAtomic, outcomes } = await fixture({ bufferBytesMax: 500, waitingSendsMax: 2 })
  const results = await outcomes([1, 2, 3, 4].map(() => sendAtomic(['x'.repeat(300), 'y'.repeat(300)])))
  assert.deepEqual(
    results.map((result) => result instanceof OverloadError || result),
    [1, 3, 5, true],
  )
  assert.equal(log.values.length, 7)
})
