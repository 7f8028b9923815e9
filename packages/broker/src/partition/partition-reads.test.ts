import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchBaseOffset, batchesIn, buildEndTransactionBatch } from '@ottla/protocol/records'
import { noRecords, type ReadLease, type ReadRequest } from '@ottla/storage'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { FetchWaiters } from './leader/fetch-waiters.ts'
import { PartitionReads } from './partition-reads.ts'
import { LogOnlyStorage, type PartitionStorage } from './partition-storage.ts'

const ALL = { offset: 2, maxBytes: 10_000, minOneBatch: true }
const offsetsOf = ({ parts }: ReadLease) =>
  parts.flatMap((part) => [...batchesIn(part)].map((batch) => batchBaseOffset(batch, 0)))

/**
 * The log has batches at 0, 2, 4 and 6. The partition starts at 2, its last stable offset is 4, and its high
 * watermark 6.
 */
async function readable(overrides: Partial<PartitionStorage> = {}) {
  const parts = new LogFixture()
  const log = await parts.finished(parts.open())
  for (let count = 0; count < 3; count++) parts.append(log, { count: 2 })
  parts.append(log, { count: 2, producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true })
  await parts.finished(log.whenSynced())
  const offsets = { logStartOffset: 2, lastStableOffset: 4, highWatermark: 6 }
  const waiters = new FetchWaiters()
  const partition = {
    topicName: 't',
    index: 0,
    image: { replicas: [1] },
    log,
    ...offsets,
    waiters,
    storage: Object.assign(new LogOnlyStorage(log), overrides),
  }
  return { parts, log, waiters, reads: new PartitionReads(partition, { clock: parts.time, logger: parts.logger }) }
}

for (const [reader, end, batches] of [
  ['committed consumer', 4, [2]],
  ['consumer', 6, [2, 4]],
  [undefined, 6, [2, 4]],
  ['follower', 8, [2, 4, 6]],
] as const) {
  test(`a ${reader ?? 'reader by default'} sees the records below offset ${end}`, async () => {
    const { reads } = await readable()
    assert.deepEqual(offsetsOf(await reads.read(ALL, reader)), batches)
    assert.deepEqual(offsetsOf(await reads.read({ ...ALL, maxOffset: 100 }, reader)), batches)
    assert.deepEqual(offsetsOf(await reads.read({ ...ALL, maxOffset: 4 }, reader)), [2])
    assert.equal(batchBaseOffset((await reads.batchAt(end - 2, reader))!, 0), end - 2)
    assert.equal(await reads.batchAt(1, reader), null)
    await assert.rejects(reads.batchAt(end, reader), /not readable yet/)
  })
}

const ONE = { offset: 2, maxBytes: 1, minOneBatch: true }

for (const [reader, method, expected] of [
  ['consumer', 'read', [{ ...ALL, maxOffset: 6 }]],
  ['committed consumer', 'read', [{ ...ALL, maxOffset: 4, needsAborted: true }]],
  ['follower', 'read', []],
  ['consumer', 'batchAt', [{ ...ONE, maxOffset: 6, exceedsQuota: false }]],
  ['follower', 'batchAt', [{ ...ONE, maxOffset: Infinity, exceedsQuota: true }]],
] as const) {
  test(`what ${method} of a ${reader} requests from the storage`, async () => {
    const requests: ReadRequest[] = []
    const read = (request: ReadRequest) => {
      requests.push(request)
      return noRecords('end')
    }
    const { reads } = await readable({ read })
    await (method === 'read' ? reads.read(ALL, reader) : reads.batchAt(2, reader))
    assert.deepEqual(requests, expected)
  })
}

test('batchAt repeats a pending read whenever the partition changes, for up to ten seconds', async () => {
  let count = 0
  const { parts, waiters, reads } = await readable({ read: () => noRecords(++count < 5 ? 'pending' : 'end') })
  const reading = assert.rejects(reads.batchAt(2), /timed out/)
  for (const ms of [9999, 1]) {
    await parts.time.run(ms)
    waiters.wake()
  }
  await parts.finished(reading)
  assert.deepEqual([count, waiters.count], [2, 0])
})

test('batchAt returns a copy, charges it, and releases the memory', async () => {
  const calls: unknown[] = []
  const read = async (request: ReadRequest): Promise<ReadLease> => ({
    ...(await log.read(request)),
    served: (offset) => void calls.push(offset),
    release: () => void calls.push('released'),
  })
  const { log, reads } = await readable({ read })
  ;(await reads.batchAt(3))!.fill(0)
  assert.deepEqual([calls, offsetsOf(await reads.read(ONE))], [[4, 'released'], [2]])
})

for (const [kind, fails, outcome] of [
  ['moved', false, 'fulfilled'],
  ['moved', true, 'rejected'],
  ['end', true, 'fulfilled'],
] as const) {
  test(`batchAt is ${outcome} if the read reports "${kind}" and the deletion of a segment ${fails ? 'fails' : 'succeeds'}`, async () => {
    const { parts, log, reads } = await readable({ read: () => ({ ...noRecords(kind), served: () => assert.fail() }) })
    const removal = parts.time.sleep(10).then(() => {
      if (fails) parts.disk.failNext({ operation: 'write', code: 'EIO' })
      parts.append(log)
      return Promise.allSettled([log.whenWritten()])
    })
    Object.defineProperty(log.changes, 'removal', { value: removal })
    const readTwice = Promise.allSettled([reads.batchAt(2), removal.then(() => reads.batchAt(2))])
    const results = (await parts.finished(readTwice)).map((one) =>
      one.status === 'fulfilled' ? one.value : one.reason.message,
    )
    assert.deepEqual(results, Array(2).fill(outcome === 'fulfilled' ? null : 'The log is offline'))
  })
}

test('batchAt does not wait for the deletion of another segment', async () => {
  const { log, reads } = await readable()
  Object.defineProperty(log.changes, 'removal', { get: () => assert.fail() })
  assert.equal(batchBaseOffset((await reads.batchAt(4))!, 0), 4)
})

const ABORTED = [{ producerId: 7, firstOffset: 6 }]

for (const [what, offset, expected] of [
  ['the log lists those among the records', 6, ABORTED],
  ['the log omits those after the records', 4, []],
] as const) {
  test(`aborted transactions: ${what}`, async () => {
    const { parts, log, reads } = await readable()
    const marker = { commit: false, producerId: 7, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 1 }
    log.append(buildEndTransactionBatch(marker), 0, { leaderEpoch: 0, appendTimeMs: 1 })
    await parts.finished(log.whenSynced())
    const lease = await log.read({ ...ONE, offset, maxOffset: 9 })
    const aborted = await reads.abortedTransactions(lease, offset)
    assert.deepEqual(aborted?.map(({ producerId, firstOffset }) => ({ producerId, firstOffset })) ?? null, expected)
    assert.deepEqual(
      reads.abortedTransactions({ ...lease, aborted: [] }, offset),
      [],
      'a remote read brings its own list',
    )
  })
}

test('failed reads are logged once a minute, even if the wall clock jumps', async () => {
  const { parts, reads } = await readable()
  const counts = [5000, 59_999, 1].map((ms) => {
    parts.time.advance(ms)
    parts.time.jumpWall(3_600_000)
    reads.failed(new Error('EIO'))
    return parts.logger.lines.filter(({ fields }) => fields.event === 'partition.read-failed').length
  })
  assert.deepEqual(counts, [1, 1, 2])
})
