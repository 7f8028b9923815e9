/** Tests the checkpointed offsets of logs, especially while a follower truncates its log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignOffset } from '@ottla/protocol/records'
import { LogOfflineError } from '@ottla/storage'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { PartitionsFixture } from '../testing/partitions-fixture.ts'
import type { Partition } from './partition.ts'
import { RETRY_MS_MIN } from './storage/offline-logs.ts'

/** The replica is out of sync, so its log failures are not reported to the controller. */
const FOLLOWED = { id: 'T', replicas: [2, 1], isr: [2] }

function fetched(from: number, count: number, leaderEpoch: number): Buffer {
  const batch = testBatch({ count })
  assignOffset(batch, 0, from, leaderEpoch)
  return batch
}

function offsetIn(one: PartitionsFixture, checkpoint: string): string | undefined {
  return /^t 0 (\d+)$/m.exec(one.text(`/data/${checkpoint}-offset-checkpoint`))?.[1]
}

/** The log has ten records in two batches. The second batch starts at offset 4. */
async function follower({ highWatermark }: { highWatermark: number }) {
  const one = new PartitionsFixture()
  await one.open([FOLLOWED])
  const partition = one.find('T')
  const batches = [fetched(0, 4, 0), fetched(4, 6, 0)]
  await one.until(partition.followerRole.appendFetched(batches, { highWatermark, logStartOffset: 0 }))
  return { one, partition }
}

test('a checkpoint written during a truncation does not mark the truncated records as durable', async () => {
  for (const fails of [false, true]) {
    const one = new PartitionsFixture()
    await one.open([FOLLOWED])
    const partition = one.find('T')
    const batches = [fetched(0, 4, 0), fetched(4, 6, 0)]
    await one.until(partition.followerRole.appendFetched(batches, { highWatermark: 10, logStartOffset: 0 }))
    await one.until(one.partitions.health.checkpoint())
    assert.equal(offsetIn(one, 'recovery-point'), '10')
    one.disk.holdSyncs()
    if (fails) one.disk.failNext({ operation: 'sync', path: `/data/t-0/${'0'.repeat(20)}.log`, code: 'EIO' })
    const cutting = partition.followerRole.truncateToShared({ epoch: 0, endOffset: 4 }).catch(() => {})
    await one.time.settle()
    const writing = one.partitions.health.checkpoint()
    one.disk.releaseSyncs()
    await one.until(cutting)
    await one.until(writing)
    assert.equal(partition.isOffline, fails)
    if (fails) await one.until(one.partitions.health.checkpoint())
    assert.equal(offsetIn(one, 'recovery-point'), '4')
  }
})

test('offsets truncated by recovery are not treated as durable or compacted when new records reuse them', async () => {
  const { one } = await follower({ highWatermark: 10 })
  one.partitions.checkpointsOf(one.find('T')).cleanerOffsets.set('t', 0, 10)
  await one.until(one.partitions.health.checkpoint())
  one.disk.crash()
  const path = `/data/t-0/${'0'.repeat(20)}.log`
  one.disk.replaceFile(path, one.disk.readFile(path).subarray(0, -1))
  one.cluster = { ...one.cluster, controller: { ...one.cluster.controller, reportFailedLogs: async () => null } }
  await one.open([FOLLOWED])
  await one.time.run(2 * RETRY_MS_MIN)
  assert.equal(one.find('T').logEndOffset, 4)
  for (const checkpoint of ['recovery-point', 'cleaner', 'replication']) assert.equal(offsetIn(one, checkpoint), '4')
})

test('fsynced records survive a crash after the log was reset to a lower start offset', async () => {
  const one = new PartitionsFixture()
  await one.open([FOLLOWED])
  const partition = one.find('T')
  await one.until(partition.followerRole.resetTo({ startOffset: 100, endOffset: 104 }))
  await one.until(
    partition.followerRole.appendFetched([fetched(100, 4, 0)], { highWatermark: 104, logStartOffset: 100 }),
  )
  await one.until(one.partitions.health.checkpoint())
  // The leader was elected uncleanly, and its log end offset is below this replica's log start offset.
  const next = { ...FOLLOWED, leaderEpoch: 1 }
  one.publish([next])
  await one.until(partition.followerRole.resetTo({ startOffset: 0, endOffset: 20 }))
  await one.until(partition.followerRole.appendFetched([fetched(0, 20, 1)], { highWatermark: 5, logStartOffset: 0 }))
  one.disk.crash()
  await one.open([next])
  const { logStartOffset, logEndOffset, highWatermark } = one.find('T')
  assert.deepEqual(
    { logStartOffset, logEndOffset, highWatermark },
    { logStartOffset: 0, logEndOffset: 20, highWatermark: 0 },
  )
})

test('a replica elected during a truncation does not advance the log start offset into the range being truncated', async () => {
  const { one, partition } = await follower({ highWatermark: 10 })
  const cutting = partition.followerRole.truncateToShared({ epoch: 0, endOffset: 4 })
  // The committed records are saved first. The truncation then starts by lowering the checkpoints.
  const checkpoints = one.partitions.checkpointsOf(partition)
  const lower = checkpoints.lower.bind(checkpoints)
  checkpoints.lower = (...args) => {
    one.disk.holdSyncs()
    checkpoints.lower = lower
    return lower(...args)
  }
  await one.time.untilTrue(() => partition.log.changes.isTruncating)
  one.publish([{ id: 'T', replicas: [1], leaderEpoch: 1 }])
  assert.equal(partition.isLeader, true)
  await assert.rejects(one.until(one.partitions.deleteRecords(partition, 10)), { error: 'NOT_LEADER_OR_FOLLOWER' })
  one.disk.releaseSyncs()
  await one.until(cutting)
  await one.append(partition, { count: 5 })
  one.disk.crash()
  await one.open([{ id: 'T', leaderEpoch: 1 }])
  assert.deepEqual([one.find('T').logStartOffset, one.find('T').logEndOffset], [0, 9])
})

test('a replica elected during a truncation does not commit the records being truncated', async () => {
  const { one, partition } = await follower({ highWatermark: 4 })
  one.disk.holdSyncs()
  const cutting = partition.followerRole.truncateToShared({ epoch: 0, endOffset: 4 })
  one.publish([{ id: 'T', replicas: [1], leaderEpoch: 1 }])
  assert.equal(partition.highWatermark, 4)
  one.disk.releaseSyncs()
  await one.until(cutting)
  assert.deepEqual([partition.highWatermark, partition.logEndOffset], [4, 4])
})

test('after a truncation inside a batch, no offset beyond the new log end is treated as durable', async () => {
  const { one, partition } = await follower({ highWatermark: 10 })
  await one.until(one.partitions.health.checkpoint())
  // The leader was elected uncleanly, and has different batches.
  await one.until(partition.followerRole.resetTo({ startOffset: 0, endOffset: 7 }))
  assert.equal(partition.logEndOffset, 4)
  assert.equal(offsetIn(one, 'recovery-point'), '4')
})

test('truncates a log only after its recovery point has been lowered, even if the first checkpoint write fails', async () => {
  const { one, partition } = await follower({ highWatermark: 4 })
  await one.until(one.partitions.health.checkpoint())
  one.disk.failNext({ operation: 'write', path: '/data/recovery-point-offset-checkpoint.tmp', code: 'ENOSPC' })
  await assert.rejects(one.until(partition.followerRole.truncateToShared({ epoch: 0, endOffset: 4 })), {
    code: 'ENOSPC',
  })
  assert.equal(partition.logEndOffset, 10)
  await one.until(partition.followerRole.truncateToShared({ epoch: 0, endOffset: 4 }))
  assert.equal(partition.logEndOffset, 4)
  assert.equal(offsetIn(one, 'recovery-point'), '4')
})

test('deleting a topic succeeds while its log is being truncated', async () => {
  const one = new PartitionsFixture()
  await one.open([FOLLOWED])
  const partition = one.find('T')
  await one.until(partition.followerRole.appendFetched([fetched(0, 10, 0)], { highWatermark: 0, logStartOffset: 0 }))
  one.disk.holdSyncs()
  const cutting = partition.followerRole.truncateToShared({ epoch: 0, endOffset: 4 }).catch((error: unknown) => error)
  await one.time.settle()
  one.publish([])
  one.disk.releaseSyncs()
  const error = await one.until(cutting)
  assert.ok(error === undefined || error instanceof LogOfflineError, `${error}`)
})

test('restores the tombstone bounds of a compacted replica from the checkpoint after a restart', async () => {
  const one = new PartitionsFixture()
  const topic = { ...FOLLOWED, configs: { 'cleanup.policy': 'compact' } }
  const append = (from: number) => {
    const marks = { highWatermark: 20, logStartOffset: 0, compactedOffset: 9 }
    return one.until(one.find('T').followerRole.appendFetched([fetched(from, 4, 0)], marks))
  }
  const restart = () => {
    one.disk.crash()
    return one.open([topic])
  }
  await one.open([topic])
  await append(0)
  await restart()
  assert.equal(one.find('T').removedTombstones.endOffset, 4, 'without a checkpoint, the log may lack any tombstone')
  assert.equal(one.find('T').followerRole.fetchPosition.cleanOffset, 0)
  await one.until(one.find('T').followerRole.resetTo({ startOffset: 0, endOffset: 20 }))
  await append(0)
  await one.until(one.partitions.health.checkpoint())
  await restart()
  assert.equal(one.find('T').removedTombstones.endOffset, 9)
  assert.equal(one.find('T').followerRole.fetchPosition.cleanOffset, 9)
  one.publish([{ ...topic, replicas: [1, 2], isr: [1], leaderEpoch: 1 }])
  assert.equal(
    one.find('T').removedTombstones.endOffset,
    4,
    'the replica became the leader before it had replicated the whole log',
  )
})

test('truncation lowers the tombstone bounds to the log end', async () => {
  const { one } = await follower({ highWatermark: 10 })
  one.find('T').removedTombstones.removedBelow(10)
  await one.until(one.find('T').followerRole.truncateToShared({ epoch: 0, endOffset: 4 }))
  assert.equal(one.find('T').removedTombstones.endOffset, 4)
  await one.until(one.partitions.health.checkpoint())
  one.disk.crash()
  await one.open([FOLLOWED])
  assert.equal(one.find('T').removedTombstones.endOffset, 4)
})

test('after an upgrade, assumes that tombstones below the cleaner offset may have been removed', async () => {
  const { one } = await follower({ highWatermark: 10 })
  one.partitions.checkpointsOf(one.find('T')).cleanerOffsets.set('t', 0, 7)
  await one.until(one.partitions.health.checkpoint())
  one.disk.crash()
  await one.open([FOLLOWED])
  assert.equal(one.find('T').removedTombstones.endOffset, 7)
})

test('truncations in the same event loop iteration batch their checkpoint writes', async () => {
  const partitions = 50
  const one = new PartitionsFixture()
  await one.open([{ ...FOLLOWED, partitions }])
  const all = Array.from({ length: partitions }, (_, index) => one.find('T', index))
  await one.until(Promise.all(all.map((partition) => append(partition))))
  await one.until(one.partitions.health.checkpoint())
  const writes = one.countWrites('/data/recovery-point-offset-checkpoint.tmp')
  await one.until(
    Promise.all(all.map((partition) => partition.followerRole.truncateToShared({ epoch: 0, endOffset: 4 }))),
  )
  assert.ok(all.every(({ logEndOffset }) => logEndOffset === 4))
  assert.equal(writes(), 1)
})

function append(partition: Partition): Promise<void> {
  return partition.followerRole.appendFetched([fetched(0, 4, 0), fetched(4, 6, 0)], {
    highWatermark: 4,
    logStartOffset: 0,
  })
}

test('a slow log directory does not delay checkpoints or log start offset changes in other directories', async () => {
  const one = new PartitionsFixture({ paths: ['/fast', '/slow'] })
  await one.open([{ id: 'T', partitions: 2 }])
  const [quick, slow] = [0, 1].map((index) => one.find('T', index)) as [Partition, Partition]
  assert.ok(quick.log.directory.startsWith('/fast/') && slow.log.directory.startsWith('/slow/'))
  for (const partition of [quick, slow]) await one.append(partition, { count: 5 })
  one.disk.holdSyncs('/slow')
  const writing = one.partitions.health.checkpoint()
  const deleting = one.partitions.deleteRecords(slow, 3)
  assert.equal(await one.until(one.partitions.deleteRecords(quick, 3)), 3)
  await one.append(quick)
  assert.equal(one.text('/fast/recovery-point-offset-checkpoint'), '0\n1\nt 0 5\n')
  assert.equal(slow.logStartOffset, 0)
  one.disk.releaseSyncs()
  await one.until(writing)
  assert.equal(await one.until(deleting), 3)
})
