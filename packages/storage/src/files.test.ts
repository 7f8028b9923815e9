/** Tests the metadata files of a log and of a log directory, and the files that interrupted operations leave behind. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { batchLastOffset, buildEndTransactionBatch } from '@ottla/protocol/records'
import {
  CheckpointError,
  LogDirectoryCheckpoints,
  OffsetCheckpoint,
  RECOVERY_POINT_NAME,
} from './files/checkpoint-file.ts'
import { fileName } from './files/file-names.ts'
import { beginPartitionMetadata, PartitionMetadataError, readPartitionMetadata } from './files/partition-metadata.ts'
import { ProducerSnapshots } from './producers/producer-snapshots.ts'
import { ProducerStates } from './producers/producer-state.ts'
import { formatAbortedTransactions, parseAbortedTransactions } from './segment/transaction-index.ts'
import { DIRECTORY, LogFixture, testBatch } from './testing/log-fixture.ts'

const path = (offset: number, suffix: string) => `${DIRECTORY}/${fileName(offset, suffix)}`

function fixtureWith(files: Record<string, Buffer>): LogFixture {
  const fixture = new LogFixture()
  fixture.disk.makeDirectory(DIRECTORY)
  for (const [name, content] of Object.entries(files)) fixture.disk.replaceFile(name, content)
  return fixture
}

function batches(...baseOffsets: number[]): Buffer {
  return Buffer.concat(baseOffsets.map((baseOffset) => testBatch({ baseOffset })))
}

function namesIn({ disk }: LogFixture): string[] {
  return disk
    .list(DIRECTORY)
    .map(({ name }) => name)
    .sort()
}

test('offset checkpoints use Kafka’s text format and retain flushed entries', async () => {
  const ports = new LogFixture()
  const { disk } = ports
  const checkpoints = new LogDirectoryCheckpoints(ports, '/data')
  checkpoints.recoveryPoints.set('orders', 3, 42)
  checkpoints.recoveryPoints.set('a.b', 0, 9007199254740991)
  checkpoints.logStarts.set('orders', 3, 7)
  await checkpoints.flush()
  const file = `/data/${RECOVERY_POINT_NAME}`
  assert.equal(disk.readFile(file).toString(), '0\n2\norders 3 42\na.b 0 9007199254740991\n')
  disk.crash()
  const again = new LogDirectoryCheckpoints(ports, '/data')
  assert.deepEqual([again.recoveryPoints.get('orders', 3), again.logStarts.get('orders', 3)], [42, 7])
  again.remove('orders', 3)
  await again.flush()
  assert.equal(OffsetCheckpoint.load(ports, '/data', RECOVERY_POINT_NAME).get('orders', 3), undefined)
  for (const text of ['0\n1\norders 3\n', '0\n1\norders 3 x\n', '0\n1\na b 3 4\n', '7\n0\n']) {
    disk.replaceFile(file, Buffer.from(text))
    const damaged = OffsetCheckpoint.load(ports, '/data', RECOVERY_POINT_NAME)
    assert.ok(damaged.damage instanceof CheckpointError)
    assert.equal(damaged.get('orders', 3) ?? damaged.get('a', 0), undefined, 'no entry of a corrupt file is trusted')
    await damaged.flush()
    assert.equal(disk.readFile(file).toString(), '0\n0\n', 'the corrupt file is rewritten')
  }
})

test('partition.metadata uses Kafka’s text format', () => {
  const { disk } = fixtureWith({})
  assert.equal(readPartitionMetadata(disk, DIRECTORY), null)
  beginPartitionMetadata(disk, DIRECTORY, 'vPeOCWypqUOSepEvx0cbog')
  const file = `${DIRECTORY}/partition.metadata`
  assert.equal(disk.readFile(file).toString(), 'version: 0\ntopic_id: vPeOCWypqUOSepEvx0cbog')
  assert.equal(readPartitionMetadata(disk, DIRECTORY), 'vPeOCWypqUOSepEvx0cbog')
  disk.replaceFile(file, Buffer.from('version: 1\ntopic_id: vPeOCWypqUOSepEvx0cbog'))
  assert.throws(() => readPartitionMetadata(disk, DIRECTORY), PartitionMetadataError)
})

test('retains the two newest producer snapshots and the snapshot of each existing segment', async () => {
  const { disk } = fixtureWith({})
  const snapshots = new ProducerSnapshots(disk, DIRECTORY)
  for (const offset of [10, 20, 30, 40, 50]) snapshots.take(new ProducerStates(1), offset).close()
  snapshots.prune((offset) => offset === 10)
  assert.deepEqual(new ProducerSnapshots(disk, DIRECTORY).offsets, [10, 40, 50])
  disk.replaceFile(path(50, '.snapshot'), Buffer.from('torn'))
  assert.equal(await snapshots.load(new ProducerStates(1), 60), 40, 'the newest valid snapshot is loaded')
})

test('deleting the oldest segments deletes their producer snapshots, except for the two newest snapshots', () => {
  const { disk } = fixtureWith({})
  const snapshots = new ProducerSnapshots(disk, DIRECTORY)
  for (const offset of [10, 20, 30, 40]) snapshots.take(new ProducerStates(1), offset).close()
  const left = (start: number) => {
    snapshots.pruneBelow(start)
    return new ProducerSnapshots(disk, DIRECTORY).offsets
  }
  assert.deepEqual(left(20), [20, 30, 40])
  assert.deepEqual(left(50), [30, 40])
})

test('opening a log completes or rolls back interrupted file operations, and retains unknown files', async () => {
  const fixture = fixtureWith({
    [path(0, '.log')]: batches(0, 1),
    [path(0, '.log.cleaned')]: batches(0),
    [path(90, '.log.deleted')]: batches(90),
    [path(70, '.index')]: Buffer.alloc(8),
    [path(70, '.txnindex')]: Buffer.alloc(34),
    [path(0, '.txnindex')]: Buffer.alloc(34),
    [`${DIRECTORY}/leader-epoch-checkpoint.tmp`]: Buffer.from('0'),
    [`${DIRECTORY}/notes.txt`]: Buffer.from('mine'),
  })
  const log = await fixture.finished(fixture.open())
  assert.equal(log.logEndOffset, 2)
  assert.deepEqual(namesIn(fixture), [fileName(0, '.log'), fileName(0, '.txnindex'), 'notes.txt'])
})

test('opening a log does not wait for the removal of segments that an earlier process deleted', async () => {
  const fixture = fixtureWith({ [path(2, '.log')]: batches(2), [path(0, '.log.deleted')]: batches(0, 1) })
  const removal = deferred<void>()
  const removeTree = fixture.disk.removeTree.bind(fixture.disk)
  fixture.disk.removeTree = (name) => removal.promise.then(() => removeTree(name))
  const log = await fixture.finished(fixture.open())
  assert.deepEqual([log.logStartOffset, log.logEndOffset], [2, 3])
  assert.ok(namesIn(fixture).includes(fileName(0, '.log.deleted')))
  removal.resolve()
  await fixture.removals.idle()
  assert.ok(!namesIn(fixture).includes(fileName(0, '.log.deleted')))
})

test('startup completes the segment swap of a compaction that had finished writing', async () => {
  const fixture = fixtureWith({
    [path(0, '.log')]: batches(0, 1),
    [path(2, '.log')]: batches(2, 3),
    [path(4, '.log')]: batches(4),
    [path(0, '.log.swap')]: batches(1, 3),
  })
  const log = await fixture.finished(fixture.open({ recoveryPoint: 5 }))
  assert.deepEqual([log.segmentCount, log.logEndOffset], [2, 5])
  const lease = await log.read({ offset: 0, maxOffset: 5, maxBytes: 1000, minOneBatch: true })
  assert.equal(batchLastOffset(lease.parts[0]!, 0), 1)
  lease.release()
})

test('startup removes the files of an unfinished segment split', async () => {
  const fixture = fixtureWith({
    [path(0, '.log')]: batches(0, 1, 2, 3),
    [path(0, '.log.cleaned')]: batches(0, 1),
    [path(2, '.log.swap')]: batches(2, 3),
    [path(2, '.index.swap')]: Buffer.alloc(0),
  })
  const log = await fixture.finished(fixture.open({ recoveryPoint: 4 }))
  assert.deepEqual([log.segmentCount, log.logEndOffset], [1, 4])
  assert.deepEqual(namesIn(fixture), [fileName(0, '.log')])
})

test('startup completes a segment swap whose source segments are deleted, even if a later compaction left files behind', async () => {
  const fixture = fixtureWith({
    [path(0, '.log')]: batches(0, 1),
    [path(0, '.log.cleaned')]: batches(1),
    [path(2, '.log.swap')]: batches(2, 5),
    [path(2, '.log.deleted')]: batches(2, 3),
    [path(4, '.log.deleted')]: batches(4, 5),
    [path(6, '.log')]: batches(6, 7),
    [path(6, '.txnindex.swap')]: Buffer.alloc(34),
    [path(8, '.log')]: batches(8),
  })
  const log = await fixture.finished(fixture.open({ recoveryPoint: 9 }))
  assert.deepEqual([log.segmentCount, log.logEndOffset], [4, 9])
  assert.deepEqual(namesIn(fixture), [
    ...['.ottla_segment_0_2', '.ottla_segment_2_6', '.ottla_segment_6_8'],
    ...['.ottla_start_0', fileName(0, '.log'), fileName(0, '.txnindex'), fileName(2, '.log')],
    ...[
      fileName(2, '.txnindex'),
      fileName(6, '.log'),
      fileName(6, '.txnindex'),
      fileName(8, '.log'),
      fileName(8, '.snapshot'),
    ],
  ])
})

test('an index that is torn, missing or wrong is rebuilt from its segment when it is read', async () => {
  const settings = { segmentBytes: 2000, indexIntervalBytes: 100 }
  const fixture = new LogFixture({ settings })
  const log = await fixture.open()
  for (let i = 0; i < 60; i++) fixture.append(log, { timestampsMs: [1000 + i] })
  await fixture.finished(log[Symbol.asyncDispose]())
  const good = fixture.disk.readFile(path(0, '.index'))
  const swapped = Buffer.concat([good.subarray(8, 16), good.subarray(0, 8), good.subarray(16)])
  const preallocated = Buffer.concat([good, Buffer.alloc(80)])
  for (const bytes of [swapped, good.subarray(0, -3), Buffer.alloc(0), preallocated, null]) {
    if (bytes === null) fixture.disk.remove(path(0, '.index'))
    else fixture.disk.replaceFile(path(0, '.index'), bytes)
    const again = await fixture.finished(fixture.open({ cleanShutdown: true, recoveryPoint: 60 }))
    assert.equal(again.logEndOffset, 60)
    const lease = await again.read({ offset: 15, maxOffset: 60, maxBytes: 10, minOneBatch: true })
    assert.equal(Number(lease.parts[0]!.readBigInt64BE(0)), 15)
    lease.release()
    assert.deepEqual(await fixture.finished(again.offsetForTimestamp(1020)), { offset: 20, timestamp: 1020 })
    await fixture.finished(again[Symbol.asyncDispose]())
  }
})

test('recovery and truncation remove transaction index entries beyond the log end offset', async () => {
  const index = path(0, '.txnindex')
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const producer = { producerId: 1, producerEpoch: 0 }
  for (let transactions = 0; transactions < 2; transactions++) {
    fixture.append(log, { ...producer, baseSequence: 0, transactional: true })
    const marker = buildEndTransactionBatch({ ...producer, commit: false, coordinatorEpoch: 0, timestampMs: 1 })
    log.append(marker, 0, { leaderEpoch: 0, appendTimeMs: 1 })
  }
  await fixture.finished(log.whenSynced())
  const lastOffsets = () => parseAbortedTransactions(fixture.disk.readFile(index), index).map((one) => one.lastOffset)
  assert.deepEqual(lastOffsets(), [1, 3])
  const lost = formatAbortedTransactions([{ producerId: 1, firstOffset: 4, lastOffset: 5, lastStableOffset: 6 }])
  fixture.disk.replaceFile(index, Buffer.concat([fixture.disk.readFile(index), lost]))
  const recovered = await fixture.finished(fixture.open())
  assert.deepEqual(lastOffsets(), [1, 3])
  await fixture.finished(recovered.changes.truncateTo(3))
  assert.deepEqual(lastOffsets(), [1])
})
