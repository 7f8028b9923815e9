/** Tests reads from the object store while the partition changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { segmentsBelow } from '@ottla/storage/remote'
import { editManifest, leader } from '../../testing/tiered-leader.ts'

test('a read is directed to the local log if retention advances the log start offset while the manifest is being read', async () => {
  const { fixture, remote, read } = await leader(new MemoryObjectStore(), { leaderEpoch: 1, segments: 3 })
  const startAt = (offset: number): void => {
    remote.partition.log.changes.advanceLogStartOffset(offset)
    Object.assign(remote.partition, { logStartOffset: offset, knownStartOffset: offset })
  }
  startAt(1)
  const reading = read(0)
  startAt(2)
  const lease = await fixture.finished(reading)
  assert.deepEqual([lease.kind, lease.nextOffset], ['moved', 2])
})

test('a download includes the aborted transactions of its records, even if their markers are in later objects', async () => {
  const { fixture, remote, run } = await leader(new MemoryObjectStore(), { leaderEpoch: 1, segments: 0 })
  const { log } = remote.partition
  for (const producerId of [1, 2, 3]) {
    fixture.append(log, { producerId, producerEpoch: 0, baseSequence: 0, transactional: true })
    const marker = { commit: false, producerId, producerEpoch: 0, coordinatorEpoch: 3, timestampMs: 1 }
    log.append(buildEndTransactionBatch(marker), 0, { leaderEpoch: 1, appendTimeMs: 1 })
  }
  await fixture.finished(log.whenSynced())
  Object.assign(remote.partition, { lastStableOffset: 7, highWatermark: 7 })
  await run()
  await fixture.finished(log.changes.removeOldest(1))
  while (log.logStartOffset < 5) await fixture.finished(log.changes.removeOldest(5))
  const aborted = async (offset: number) => {
    const request = { offset, maxOffset: 7, maxBytes: 1, minOneBatch: true, needsAborted: true }
    assert.equal((await remote.reader.read(request)).kind, 'pending')
    await fixture.time.run(1)
    const lease = await remote.reader.read(request)
    lease.release()
    return lease.aborted?.map(({ producerId }) => producerId)
  }
  assert.deepEqual([await aborted(0), await aborted(1), await aborted(3)], [[], [1], [2]])
})

test('the maximum timestamp is recomputed after a rebuild discards the newest record, and after DeleteRecords', async () => {
  const objects = new MemoryObjectStore()
  const segmentBytes = 200
  const first = await leader(objects, { leaderEpoch: 3, segments: -1, segmentBytes })
  const next = await leader(objects, { leaderEpoch: 4, segments: -1, segmentBytes })
  const append = async ({ fixture, remote: { partition } }: typeof first, timestamps: readonly number[], epoch = 1) => {
    for (const timestampMs of timestamps)
      fixture.append(partition.log, { leaderEpoch: epoch, timestampsMs: [timestampMs] })
    await fixture.finished(partition.log.whenSynced())
    const { logEndOffset: end } = partition.log
    Object.assign(partition, { lastStableOffset: end, highWatermark: end })
  }
  await append(first, [100, 500, 300, 900, 100])
  await first.run()
  await editManifest(objects, ({ segments }) => ({ segments: segmentsBelow(segments, 3) }))
  await append(next, [100, 500, 300])
  await append(next, [200, 100, 100], 4)
  await next.run()
  const { log } = next.remote.partition
  while (log.logStartOffset < 4) await next.fixture.finished(log.changes.removeOldest(4))
  const newest = () => next.fixture.finished(next.remote.reader.maxTimestampOffset())
  assert.deepEqual(await newest(), { offset: 1, timestamp: 500 })
  Object.assign(next.remote.partition, { logStartOffset: 2 })
  assert.deepEqual(await newest(), { offset: 2, timestamp: 300 })
  Object.assign(next.remote.partition, { logStartOffset: 3 })
  assert.deepEqual(await newest(), { offset: 3, timestamp: 200 })
})
