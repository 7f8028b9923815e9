import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import type { Probes, WithProbes } from '@ottla/base/probes'
import type { ErrorName } from '@ottla/protocol'
import { batchLeaderEpoch, buildEndTransactionBatch } from '@ottla/protocol/records'
import { LogFixture, NOW_MS, readBatches, type TestBatch, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { brokerConfig } from '../../testing/broker-fixture.ts'
import { disklessAppends } from '../remote/diskless-appends.ts'
import type { DisklessRecords } from '../remote/diskless-records.ts'
import type { DiskReserve } from '../storage/disk-reserve.ts'
import { partitionRules } from '../topic-rules.ts'
import { LeaderAppends, type LeaderRules } from './leader-appends.ts'
import type { Acks, AppendOutcome, AppendRequest, TransactionMarker } from './partition-requests.ts'
import { RejectedBatches, sentBatchOf } from './rejected-batches.ts'
import { GuardTable } from './transaction-guards.ts'

const RULES = partitionRules(brokerConfig(), { configs: new Map() })
const OF_7 = { producerId: 7, producerEpoch: 5, baseSequence: 0 }
const IN_TRANSACTION = { ...OF_7, transactional: true }
const MARKER = { producerId: 7, epoch: 5, coordinatorEpoch: 3, outcome: 'commit', version: 1 } as const
const UNVERIFIED = { guard: 'none needed' } as const

const summary = (result: AppendOutcome) =>
  result.kind === 'appended' ? result.baseOffset : result.kind === 'rejected' ? result.error : result.kind

interface Context extends WithProbes {
  readonly reserve?: DiskReserve | null
}

/** The leader of epoch 4, whose log has two records. `events` lists what the appends report. */
async function leading(
  rules: Partial<LeaderRules> = {},
  diskless: DisklessRecords | null = null,
  { probes, reserve = null }: Context = {},
) {
  const parts = new LogFixture({ settings: { segmentBytes: 10_000 } })
  const log = await parts.finished(parts.open())
  parts.append(log, { count: 2 })
  const events: string[] = []
  const leader = {
    rules: { ...RULES, ...rules },
    leaderEpoch: 4,
    epochStartOffset: 2,
    isUnderMinIsr: false,
    isOver: false,
    error: null as ErrorName | null,
    appended: ({ acks }: { acks: Acks }, offset: number) => void events.push(`acks=${acks} from ${offset}`),
    awaitAppended: ({ acks }: { acks: Acks }, offset: number) => void events.push(`acks=${acks} up to ${offset}`),
  }
  const partition = {
    topicId: 'id',
    topicName: 't',
    index: 0,
    log,
    storage: { indirectAppends: diskless && disklessAppends(diskless) },
    get appendError() {
      return leader.error
    },
    transactions: { reportLostMarker: (id: number) => void events.push(`lost marker of ${id}`) },
  }
  const rejectedBatches = new RejectedBatches(parts.time)
  const appends = new LeaderAppends(leader, {
    partition,
    ports: { probes, clock: parts.time, guardTable: new GuardTable(), rejectedBatches },
    reserve,
  })
  const append = (batch: TestBatch, request: Partial<AppendRequest> = {}) => {
    const buffer = testBatch(batch)
    const waiter = { sent: sentOf(batch), expect() {}, settle() {} }
    return appends.append({ buffer, at: 0, end: buffer.length, acks: -1, timeoutMs: 1000, waiter, ...request })
  }
  const mark = (marker: Partial<TransactionMarker> = {}, acks: Acks = -1) =>
    appends.appendMarker({ ...MARKER, ...marker }, { acks, timeoutMs: 1000 })
  return { parts, log, leader, appends, rejectedBatches, events, append, mark }
}

for (const [acks, state, batch, marker] of [
  [-1, 'in sync', 2, 3],
  [-1, 'under min ISR', 'NOT_ENOUGH_REPLICAS', 'NOT_ENOUGH_REPLICAS'],
  [1, 'under min ISR', 2, 3],
  [0, 'under min ISR', 2, 3],
  ['internal', 'under min ISR', 2, 3],
  [1, 'a mirror', 'POLICY_VIOLATION', 2],
] as const) {
  test(`a batch and a marker with acks=${acks} in a partition that is ${state}`, async () => {
    const { log, leader, events, append, mark } = await leading({ isMirror: state === 'a mirror' })
    leader.isUnderMinIsr = state === 'under min ISR'
    const expected = (value: number | string) =>
      typeof value === 'string' ? value : { kind: 'appended', baseOffset: value, logAppendTimeMs: -1 }
    const results = [append({}, { acks }), mark({}, acks)].map((one) => (one.kind === 'rejected' ? one.error : one))
    assert.deepEqual(results, [batch, marker].map(expected))
    assert.deepEqual(
      [log.logEndOffset, events],
      batch === 2 ? [4, [`acks=${acks} from 2`, `acks=${acks} from 3`]] : [2, []],
    )
  })
}

const NEXT_BATCHES: [rule: string, TestBatch, expected: number | ErrorName, events: string[]][] = [
  ['the next sequence is appended', { baseSequence: 3 }, 5, ['acks=-1 from 5']],
  ['a duplicate waits for the original', { count: 3 }, 2, ['acks=-1 up to 4']],
  ['a gap is rejected', { baseSequence: 4 }, 'OUT_OF_ORDER_SEQUENCE_NUMBER', []],
  ['a fenced epoch is rejected', { producerEpoch: 4 }, 'INVALID_PRODUCER_EPOCH', []],
  ['the verification precedes the sequence check', { baseSequence: 4, transactional: true }, 'INVALID_TXN_STATE', []],
  ['the verification applies to producer 0', { producerId: 0, transactional: true }, 'INVALID_TXN_STATE', []],
  ['an invalid batch is rejected', { baseSequence: 3, valueBytes: 2000 }, 'MESSAGE_TOO_LARGE', []],
  ['a batch without a sequence is rejected', { baseSequence: -1 }, 'INVALID_RECORD', []],
]

for (const [rule, batch, expected, reported] of NEXT_BATCHES) {
  test(`after the sequences 0 to 2, ${rule}`, async () => {
    const { log, events, append } = await leading({ append: { ...RULES.append, maxMessageBytes: 1000 } })
    append({ ...OF_7, count: 3 })
    assert.deepEqual([summary(append({ ...OF_7, ...batch })), events.slice(1)], [expected, reported])
    assert.equal(log.logEndOffset, expected === 5 ? 6 : 5)
  })
}

test('a duplicate has the response of the original', async () => {
  for (const [timestampType, logAppendTimeMs] of [
    ['CreateTime', -1],
    ['LogAppendTime', NOW_MS],
  ] as const) {
    const { parts, append } = await leading({ append: { ...RULES.append, timestampType } })
    const original = append(OF_7)
    await parts.time.run(50)
    assert.deepEqual([original, append(OF_7)], Array(2).fill({ kind: 'appended', baseOffset: 2, logAppendTimeMs }))
  }
})

function sentOf(batch: TestBatch) {
  return sentBatchOf({ buffer: testBatch(batch), at: 0 }, { topic: 't', index: 0, connectionId: 1 })
}

test("a producer's second batch does not overtake its rejected first batch", async () => {
  const { rejectedBatches, append } = await leading()
  const first = { ...OF_7, producerId: 0 }
  rejectedBatches.add(sentOf(first), 'KAFKA_STORAGE_ERROR')
  const results = [1, 0, 1].map((baseSequence) => summary(append({ ...first, baseSequence })))
  assert.deepEqual(results, ['NOT_LEADER_OR_FOLLOWER', 2, 3])
})

test('a batch behind a rejected one is not called out of order, unless it is retried without that one', async () => {
  const { rejectedBatches, append } = await leading()
  const from = (baseSequence: number) => ({ ...OF_7, baseSequence })
  append(from(0))
  assert.equal(summary(append(from(2))), 'OUT_OF_ORDER_SEQUENCE_NUMBER')
  rejectedBatches.add(sentOf(from(1)), 'NOT_ENOUGH_REPLICAS')
  assert.equal(summary(append(from(2))), 'NOT_LEADER_OR_FOLLOWER')
  assert.equal(summary(append({ ...from(2), producerEpoch: 4 })), 'INVALID_PRODUCER_EPOCH')
  assert.equal(summary(append(from(4), { waiter: undefined })), 'OUT_OF_ORDER_SEQUENCE_NUMBER')
  assert.equal(summary(append({ ...from(3), transactional: true })), 'INVALID_TXN_STATE')
  assert.equal(summary(append(from(2))), 'OUT_OF_ORDER_SEQUENCE_NUMBER')
  assert.deepEqual([summary(append(from(1))), summary(append(from(2)))], [3, 4])
})

test('a transaction that pipelines its batches behind an abandoned one is only delayed', async () => {
  const { appends, rejectedBatches, append } = await leading()
  const from = (baseSequence: number) => ({ ...IN_TRANSACTION, baseSequence })
  rejectedBatches.add(sentOf(from(1)), 'UNKNOWN_TOPIC_OR_PARTITION')
  const results = [3, 4, 3, 4].map((lowestSequence) => {
    const guard = appends.guards.take({ producerId: 7, epoch: 5, raisesEpoch: false, lowestSequence })
    const result = append(from(lowestSequence), { guard })
    if (result.kind === 'rejected') rejectedBatches.add(sentOf(from(lowestSequence)), result.error)
    return summary(result)
  })
  assert.deepEqual(results, ['NOT_LEADER_OR_FOLLOWER', 'NOT_LEADER_OR_FOLLOWER', 2, 3])
})

/** Producer 7 has epoch 5, and its last marker came from coordinator epoch 3. */
const MARKERS: [rule: string, isOpen: boolean, Partial<TransactionMarker>, ErrorName | null][] = [
  ['of the current epoch ends the transaction', true, {}, null],
  ['of an older epoch is fenced', true, { epoch: 4 }, 'INVALID_PRODUCER_EPOCH'],
  ['of version 2 ends the transaction with the next epoch', true, { version: 2, epoch: 6 }, null],
  ['of version 2 is fenced if a transaction has begun with its epoch', true, { version: 2 }, 'INVALID_PRODUCER_EPOCH'],
  ['of version 2 may be retried', false, { version: 2 }, null],
  ['of version 2 and an older epoch is no retry', false, { version: 2, epoch: 4 }, 'INVALID_PRODUCER_EPOCH'],
  ['of an older coordinator is fenced', true, { coordinatorEpoch: 2 }, 'TRANSACTION_COORDINATOR_FENCED'],
  ['of an unknown producer may have epoch 0', true, { producerId: 8, epoch: 0 }, null],
  ['without an epoch is rejected', true, { producerId: 8, epoch: -1 }, 'INVALID_PRODUCER_EPOCH'],
]

for (const [rule, isOpen, marker, error] of MARKERS) {
  test(`a marker ${rule}`, async () => {
    const { log, append, mark } = await leading()
    mark()
    if (isOpen) append(IN_TRANSACTION, UNVERIFIED)
    const end = log.logEndOffset
    assert.deepEqual([summary(mark(marker)), log.logEndOffset], error === null ? [end, end + 1] : [error, end])
  })
}

test('a transaction whose marker was lost is aborted before the next one begins, which has its own outcome', async () => {
  const { parts, log, events, append, mark } = await leading()
  mark()
  for (const next of [{}, { baseSequence: 1 }, { producerEpoch: 6 }]) append({ ...IN_TRANSACTION, ...next }, UNVERIFIED)
  mark({ epoch: 6 })
  append({ ...IN_TRANSACTION, producerEpoch: 7 }, UNVERIFIED)
  const appended = (...offsets: number[]) => offsets.map((offset) => `acks=-1 from ${offset}`)
  assert.deepEqual(events, [...appended(2, 3, 4), 'acks=internal from 5', 'lost marker of 7', ...appended(6, 7, 8)])
  await parts.finished(log.whenWritten())
  const batches = await readBatches(log, 2)
  assert.deepEqual(
    batches.map((batch) => batchLeaderEpoch(batch, 0)),
    Array(7).fill(4),
  )
  const marker = (commit: boolean, producerEpoch: number) =>
    buildEndTransactionBatch({ commit, producerId: 7, producerEpoch, coordinatorEpoch: 3, timestampMs: NOW_MS })
  const withoutPosition = (batch: Buffer) => batch.subarray(16)
  assert.deepEqual(
    [batches[3]!, batches[5]!].map(withoutPosition),
    [marker(false, 5), marker(true, 6)].map(withoutPosition),
  )
})

test('a guard is used up by the first batch of its transaction and by a marker, but not by an idempotent batch', async () => {
  const { appends, append, mark } = await leading()
  const take = () => appends.guards.take({ producerId: 7, epoch: 5, raisesEpoch: false, lowestSequence: 1 })
  const guard = take()
  append(OF_7)
  assert.deepEqual(
    [summary(append({ ...IN_TRANSACTION, baseSequence: 1 }, { guard })), appends.guards.isValid(guard)],
    [3, false],
  )
  const late = take()
  mark()
  assert.equal(appends.guards.isValid(late), false)
})

test('nothing is acknowledged if the log fails during the append, or has failed before', async () => {
  const { parts, events, append, mark } = await leading()
  parts.disk.failNext({ operation: 'write', code: 'EIO' })
  const results = [append({ valueBytes: 9900 }), append({}), mark()]
  assert.deepEqual([results.map(summary), events], [Array(3).fill('KAFKA_STORAGE_ERROR'), []])
})

/** An object store whose uploads the test completes. The reference that it returns is the batch itself. */
function objectStore({ throttleMs = 0 as number | null, isTaken = true } = {}) {
  const upload = deferred<Parameters<DisklessRecords['store']>[0]>()
  const store: DisklessRecords['store'] = (batch) => {
    upload.resolve(batch)
    return isTaken
  }
  return { upload: upload.promise, records: { admit: () => throttleMs, store, whenWritable: null } as DisklessRecords }
}

for (const [when, change, expected] of [
  ['nothing has changed', {}, 2],
  ['the upload has failed', null, 'KAFKA_STORAGE_ERROR'],
  ['another broker has become the leader', { isOver: true }, 'NOT_LEADER_OR_FOLLOWER'],
  ['the log has failed', { error: 'KAFKA_STORAGE_ERROR' }, 'KAFKA_STORAGE_ERROR'],
  ['the ISR has shrunk', { isUnderMinIsr: true }, 'NOT_ENOUGH_REPLICAS'],
] as const) {
  test(`a diskless batch is checked again after its upload: ${when}`, async () => {
    const { upload, records } = objectStore()
    const { parts, log, leader, events, append } = await leading({}, records)
    const storing = append({})
    assert.ok(storing.kind === 'storing')
    const { bytes, onResult } = await parts.finished(upload)
    Object.assign(leader, change)
    onResult(change === null ? new Error('The bucket is unreachable') : bytes)
    const result = summary(await parts.finished(storing.result))
    assert.deepEqual(
      [result, log.logEndOffset, events],
      expected === 2 ? [2, 3, ['acks=-1 from 2']] : [expected, 2, []],
    )
  })
}

test('a diskless batch does not overtake one whose upload has failed just before', async () => {
  const [first, second] = [objectStore(), objectStore()]
  const stores = [first.records, second.records]
  const store: DisklessRecords['store'] = (...args) => stores.shift()!.store(...args)
  const { parts, append } = await leading({}, { ...first.records, store })
  const batches = [0, 1].map((baseSequence) => ({ ...OF_7, baseSequence }))
  const appends = batches.map((batch) => append(batch, { waiter: { sent: sentOf(batch), expect() {}, settle() {} } }))
  const [failed, stored] = await parts.finished(Promise.all([first.upload, second.upload]))
  failed.onResult(new Error('The bucket is unreachable'))
  stored.onResult(stored.bytes)
  const results = await parts.finished(Promise.all(appends.map((one) => (one.kind === 'storing' ? one.result : one))))
  assert.deepEqual(results.map(summary), ['KAFKA_STORAGE_ERROR', 'NOT_LEADER_OR_FOLLOWER'])
})

test('a diskless batch is rejected if this broker has become a follower during its upload', async () => {
  const { upload, records } = objectStore()
  const { parts, leader, append } = await leading({}, records)
  const storing = append({})
  assert.ok(storing.kind === 'storing')
  const { bytes, onResult } = await parts.finished(upload)
  leader.isOver = true
  onResult(bytes)
  assert.equal(summary(await parts.finished(storing.result)), 'NOT_LEADER_OR_FOLLOWER')
})

test('a diskless batch is rejected while merges or uploads are too far behind', async () => {
  for (const state of [{ throttleMs: null }, { isTaken: false }]) {
    const { append } = await leading({}, objectStore(state).records)
    assert.equal(summary(append({})), 'KAFKA_STORAGE_ERROR')
  }
})

test("a coordinator's batch needs no sequence", async () => {
  const { append } = await leading()
  assert.equal(summary(append({ ...IN_TRANSACTION, baseSequence: -1 }, { acks: 'internal', ...UNVERIFIED })), 2)
})

const throwing = (error: Error) => () => {
  throw error
}

for (const [failure, property, descriptor] of [
  ['the write within the append has failed', 'isOffline', { value: true }],
  ['a new segment cannot be created', 'append', { value: throwing(new DiskError('No space', 'ENOSPC')) }],
  ['the producer state cannot be read', 'producers', { get: throwing(new DiskError('Bad sector', 'EIO')) }],
] as const) {
  test(`neither a batch nor a marker is acknowledged if ${failure}`, async () => {
    const { log, events, append, mark } = await leading()
    Object.defineProperty(log, property, descriptor)
    assert.deepEqual([[append(OF_7), mark()].map(summary), events], [Array(2).fill('KAFKA_STORAGE_ERROR'), []])
  })
}

test('a bug is not reported as a storage error', async () => {
  const { leader, append } = await leading()
  leader.appended = throwing(new RangeError())
  assert.throws(() => append({}), RangeError)
})

test('a simulated rejection still appends the marker, and applies only to acks=all', async () => {
  const probes = { buggify: () => true, reach: () => {} } as unknown as Probes
  const { events, mark } = await leading({}, null, { probes })
  assert.deepEqual([mark(), mark({}, 'internal')].map(summary), ['INVALID_PRODUCER_EPOCH', 3])
  assert.deepEqual(events, ['acks=-1 from 2', 'acks=internal from 3'])
})

for (const [hasSpace, expected] of [
  [true, 2],
  [false, 'KAFKA_STORAGE_ERROR'],
] as const) {
  test(`a batch that the disk reserve ${hasSpace ? 'admits' : 'refuses'} is charged without the rest of its request`, async () => {
    const charged: number[] = []
    const reserve = { admitProduced: (bytes: number) => charged.push(bytes) > 0 && hasSpace } as DiskReserve
    const { append } = await leading({}, null, { reserve })
    const batch = testBatch()
    const buffer = Buffer.concat([Buffer.alloc(30), batch, Buffer.alloc(5)])
    const result = append({}, { buffer, at: 30, end: 30 + batch.length })
    assert.deepEqual([summary(result), charged], [expected, [batch.length]])
  })
}
