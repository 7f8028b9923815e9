import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventLoopThreads, type RunOptions, type ThreadJob } from '@ottla/base/threads'
import {
  BATCH_OVERHEAD,
  BatchBuilder,
  batchesIn,
  batchProducerId,
  buildEndTransactionBatch,
  type Codec,
  RecordCursor,
  readBatchHeader,
  readRecords,
  readVarlong64,
  sealCrc,
} from '@ottla/protocol/records'
import type { Log } from '../log.ts'
import { formatAbortedTransactions, parseAbortedTransactions } from '../segment/transaction-index.ts'
import {
  batchLines,
  compacted,
  compactionFixture,
  contents,
  forgetTails,
  type KeyedBatch,
  type KeyedRecord,
  keyedBatch,
  storedBatches,
  TEST_LIMITS,
} from '../testing/compaction-fixture.ts'
import { DIRECTORY, type LogFixture, NOW_MS } from '../testing/log-fixture.ts'
import { compactLog } from './compact-log.ts'

const FRESH = { leaderEpoch: 0, appendTimeMs: NOW_MS }
/** Compaction options that retain tombstones even though all delete horizons have passed. */
const RETAINING_TOMBSTONES = { nowMs: NOW_MS + 10_000, tombstonesDueMs: Number.NEGATIVE_INFINITY }

function put(log: Log, batch: Buffer): number {
  return log.append(batch, 0, FRESH)
}

function record(text: string): KeyedRecord {
  const [key, value] = text.split('=')
  return { key: key === '' ? null : key!, value: value === '' || value === undefined ? null : value }
}

/** Creates a log from batches written as `k=v k=v`, with each batch in its own sealed segment. */
async function logOf(fixture: LogFixture, batches: readonly string[], fields: KeyedBatch = {}): Promise<Log> {
  const log = await fixture.finished(fixture.open())
  for (const records of batches) {
    put(log, keyedBatch(records.split(' ').map(record), fields))
    log.roll()
  }
  await fixture.finished(log.whenSynced())
  return log
}

test('retains the latest record of each key, with its offset, in order', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1 b=1', 'a=2 c=1', 'b=2 d=1'])
  const outcome = await compacted(log, fixture)
  assert.equal(outcome.kind === 'compacted' && outcome.nextDirtyOffset, 6)
  assert.deepEqual(await contents(log, fixture), ['2 a=2', '3 c=1', '4 b=2', '5 d=1'])
  assert.equal(log.segmentCount, 2, 'the sealed segments were merged into one')
  assert.equal(log.logEndOffset, 6)
  log.verify()
})

/** Calls `onCleaned` right before a cleaned segment is swapped in. */
class NotifyingThreads extends EventLoopThreads {
  onCleaned = (): void => {}

  override run<Input, Report, Result>(
    job: ThreadJob<Input, Report, Result>,
    input: Input,
    options: RunOptions<Report>,
  ): Promise<Result> {
    const onReport = (report: Report): void => {
      this.onCleaned()
      options.onReport(report)
    }
    return super.run(job, input, { ...options, onReport })
  }
}

test('a read after a large gap returns the next batches, even while the earlier segments are being replaced', async () => {
  const fixture = compactionFixture()
  const { disk, time } = fixture
  const log = await logOf(fixture, ['a=1', 'a=2'])
  // Append the batch as a follower would receive it from a leader that has already compacted its log.
  const offset = 1_000_000
  log.appendAsFollower(keyedBatch([record('b=1')], { baseOffset: offset }), 0)
  await fixture.finished(log.whenSynced())
  forgetTails(fixture)
  const threads = new NotifyingThreads({ disk, clock: time, timers: time })
  const reads: Promise<number>[] = []
  threads.onCleaned = () => {
    const request = { offset, maxOffset: log.logEndOffset, maxBytes: 1 << 20, minOneBatch: true }
    const reading = Promise.resolve(log.read(request))
    reads.push(reading.then(({ parts }) => parts.length))
  }
  await compacted(log, fixture, { threads, belowOffset: 2 })
  assert.deepEqual(await fixture.finished(Promise.all(reads)), [1])
})

test('the active segment is not compacted, and its records do not supersede older records', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1', 'a=2'])
  put(log, keyedBatch([record('a=3')]))
  await fixture.finished(log.whenSynced())
  await compacted(log, fixture)
  assert.deepEqual(await contents(log, fixture), ['1 a=2', '2 a=3'])
})

test('a batch from which no record is removed is copied byte for byte', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1 b=1', 'c=1 d=1'], { codec: 'gzip' })
  const before = await storedBatches(log, fixture)
  await compacted(log, fixture)
  assert.deepEqual(await storedBatches(log, fixture), before)
})

for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] satisfies Codec[]) {
  test(`compaction preserves the codec, offsets, timestamps and producer of a filtered ${codec} batch`, async () => {
    const fixture = compactionFixture()
    const log = await fixture.finished(fixture.open())
    const records = ['a=old', 'b=stays', 'c=old'].map((text, index) => ({
      ...record(text),
      timestampMs: NOW_MS + 10 * index,
    }))
    put(log, keyedBatch(records, { codec, producerId: 7, producerEpoch: 2, baseSequence: 5 }))
    put(log, keyedBatch([record('a=new'), record('c=new')]))
    log.roll()
    await fixture.finished(log.whenSynced())
    const [before] = await storedBatches(log, fixture)
    await compacted(log, fixture)
    const [batch] = await storedBatches(log, fixture)
    const { sizeBytes: _, crc: __, recordCount, maxTimestampMs, ...retained } = readBatchHeader(batch!, 0)
    const { sizeBytes: _s, crc: _c, recordCount: _r, maxTimestampMs: _m, ...expected } = readBatchHeader(before!, 0)
    assert.deepEqual(retained, expected)
    assert.equal(recordCount, 1)
    assert.equal(maxTimestampMs, NOW_MS + 10)
    const [only] = readRecords(batch!)
    assert.deepEqual([only!.offset, only!.timestamp, String(only!.value)], [1, NOW_MS + 10, 'stays'])
  })
}

test('compaction removes records without a key and reports their count', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['=lost a=1', 'b=1'])
  const outcome = await compacted(log, fixture)
  assert.deepEqual(await contents(log, fixture), ['1 a=1', '2 b=1'])
  assert.equal(outcome.kind === 'compacted' && outcome.stats.recordsWithoutKey, 1)
})

test('a tombstone removes older records of its key immediately, and is itself removed after its delete horizon', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1 b=1', 'a= c=1', 'd=1'])
  await compacted(log, fixture)
  assert.deepEqual(await contents(log, fixture), ['1 b=1', '2 a=', '3 c=1', '4 d=1'])
  assert.deepEqual(await batchLines(log, fixture), ['0-1: 1', '2-3: 2 horizon', '4-4: 1'])
  const stamped = (await storedBatches(log, fixture))[1]!
  assert.equal(readBatchHeader(stamped, 0).baseTimestampMs, NOW_MS + 1000)
  assert.deepEqual(
    readRecords(stamped).map(({ timestamp }) => timestamp),
    [NOW_MS, NOW_MS],
    'the records keep their timestamps',
  )
  await compacted(log, fixture, { firstDirtyOffset: 5, nowMs: NOW_MS + 999 })
  assert.deepEqual(
    await contents(log, fixture),
    ['1 b=1', '2 a=', '3 c=1', '4 d=1'],
    'the delete horizon has not passed',
  )
  await compacted(log, fixture, { ...RETAINING_TOMBSTONES, firstDirtyOffset: 5 })
  assert.deepEqual(
    await contents(log, fixture),
    ['1 b=1', '2 a=', '3 c=1', '4 d=1'],
    'a replica still needs the tombstone',
  )
  await compacted(log, fixture, { firstDirtyOffset: 5, nowMs: NOW_MS + 1000 })
  assert.deepEqual(await contents(log, fixture), ['1 b=1', '3 c=1', '4 d=1'])
  assert.equal(readRecords((await storedBatches(log, fixture))[1]!)[0]!.timestamp, NOW_MS)
})

test('setting a delete horizon does not change the timestamps of a LogAppendTime batch', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a= b=1', 'c=1'], { logAppendTimeMs: NOW_MS + 5 })
  await compacted(log, fixture)
  const [batch] = await storedBatches(log, fixture)
  assert.ok(readBatchHeader(batch!, 0).baseTimestampMs === NOW_MS + 1000)
  assert.deepEqual(
    readRecords(batch!).map(({ timestamp }) => timestamp),
    [NOW_MS + 5, NOW_MS + 5],
  )
})

test('nanosecond timestamps are preserved exactly, with and without a delete horizon', async () => {
  const nanoseconds = 1_700_000_000_123_456_789n
  for (const [text, left] of [
    ['a=1 b=1', [1n]],
    ['a=1 b= c=1', [1n, 2n]],
  ] as const) {
    const fixture = compactionFixture()
    const log = await fixture.finished(fixture.open())
    const batch = keyedBatch(text.split(' ').map((one, timestampMs) => ({ ...record(one), timestampMs })))
    for (const at of [27, 35]) batch.writeBigInt64BE(nanoseconds + batch.readBigInt64BE(at), at)
    sealCrc(batch, 0)
    put(log, batch)
    put(log, keyedBatch([record('a=2')]))
    log.roll()
    await fixture.finished(log.whenSynced())
    await compacted(log, fixture)
    const [retained] = await storedBatches(log, fixture)
    const cursor = new RecordCursor(retained!, BATCH_OVERHEAD, retained!.length)
    const times: bigint[] = []
    // The timestamp delta follows the length and the attributes, which take one byte each.
    while (cursor.next())
      times.push(retained!.readBigInt64BE(27) + readVarlong64(retained!, cursor.startAt + 2) - nanoseconds)
    assert.deepEqual([times, retained!.readBigInt64BE(35) - nanoseconds], [left, left.at(-1)])
  }
})

test('retains a producer’s last batch as an empty batch to preserve its sequence number', async () => {
  const fixture = compactionFixture()
  const log = await fixture.finished(fixture.open())
  const producer = { producerId: 9, producerEpoch: 0 }
  put(log, keyedBatch([record('a=1')], { ...producer, baseSequence: 0 }))
  put(log, keyedBatch([record('a=2'), record('b=1')], { ...producer, baseSequence: 1 }))
  put(log, keyedBatch([record('a=3'), record('b=2')]))
  log.roll()
  await fixture.finished(log.whenSynced())
  await compacted(log, fixture)
  assert.deepEqual(await batchLines(log, fixture), ['1-2: 0', '3-4: 2'])
  const again = await fixture.finished(reopened(log, fixture))
  const next = keyedBatch([record('c=1')], { ...producer, baseSequence: 3 })
  assert.equal(again.producers.check(next, 0).kind, 'append')
  const retry = keyedBatch([record('a=2'), record('b=1')], { ...producer, baseSequence: 1 })
  assert.equal(again.producers.check(retry, 0).kind, 'duplicate')
})

async function reopened(log: Log, fixture: LogFixture): Promise<Log> {
  await log[Symbol.asyncDispose]()
  for (const { name } of fixture.disk.list(DIRECTORY)) {
    if (name.endsWith('.snapshot')) fixture.disk.remove(`${DIRECTORY}/${name}`)
  }
  return fixture.open()
}

test('retains the last batch of a fully compacted segment to avoid an offset gap before the next segment', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1', 'a=2 b=1', 'a=3 b=2'])
  await compacted(log, fixture, { limits: { segmentBytes: 1 } })
  assert.deepEqual(await batchLines(log, fixture), ['0-0: 0', '1-2: 0', '3-4: 2'])
  const again = await fixture.finished(reopened(log, fixture))
  assert.deepEqual(await contents(again, fixture), ['3 a=3', '4 b=2'])
})

test('the next compaction pass resumes at the first key that did not fit into the offset map', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1 b=1 c=1', 'd=1 a=2 e=1', 'c=2 f=1'])
  const limits = { mapBytesMax: 24 * 4, mapLoadFactor: 0.5 }
  const first = await compacted(log, fixture, { limits })
  assert.equal(first.kind === 'compacted' && first.nextDirtyOffset, 2)
  assert.deepEqual((await contents(log, fixture)).length, 8, 'a and b are mapped only up to offset 1')
  let firstDirtyOffset = 2
  for (let passes = 0; firstDirtyOffset < 8; passes++) {
    assert.ok(passes < 4, 'each pass makes progress')
    const next = await compacted(log, fixture, { limits, firstDirtyOffset })
    assert.equal(next.kind, 'compacted')
    firstDirtyOffset = next.kind === 'compacted' ? next.nextDirtyOffset : 8
  }
  assert.deepEqual(await contents(log, fixture), ['1 b=1', '3 d=1', '4 a=2', '5 e=1', '6 c=2', '7 f=1'])
})

test('compacts batches that are larger than the read size', async () => {
  const fixture = compactionFixture()
  const log = await fixture.finished(fixture.open())
  for (const round of [1, 2]) {
    const value = String(round).repeat(9000)
    put(
      log,
      keyedBatch([
        { key: 'a', value },
        { key: `b${round}`, value },
      ]),
    )
  }
  log.roll()
  await fixture.finished(log.whenSynced())
  await compacted(log, fixture)
  const keys = (await contents(log, fixture)).map((line) => line.slice(0, 4))
  assert.deepEqual(keys, ['1 b1', '2 a=', '3 b2'])
})

test('a batch with an invalid checksum fails the compaction, and leaves the log unchanged', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1 b=1', 'a=2'])
  const file = fixture.disk.open(`${DIRECTORY}/00000000000000000000.log`)
  file.write(Buffer.from('?'), 70)
  file.close()
  await assert.rejects(compacted(log, fixture), /00000000000000000000.log.*batch at position 0.*checksum/)
  assert.equal(fixture.disk.list(DIRECTORY).filter(({ name }) => name.endsWith('.cleaned')).length, 0)
  assert.equal(log.segmentCount, 3)
})

const PRODUCER = { producerId: 4, producerEpoch: 0, transactional: true }

function marker(commit: boolean): Buffer {
  return buildEndTransactionBatch({ ...PRODUCER, commit, coordinatorEpoch: 0, timestampMs: NOW_MS })
}

/** Writes a=1 without a producer id, and then a transaction with a=2 and x=1 that has the given outcome. */
async function transactionLog(fixture: LogFixture, options: { commit: boolean }): Promise<Log> {
  const log = await fixture.finished(fixture.open())
  put(log, keyedBatch([record('a=1')]))
  put(log, keyedBatch([record('a=2'), record('x=1')], { ...PRODUCER, baseSequence: 0 }))
  put(log, marker(options.commit))
  if (!options.commit) {
    const file = fixture.disk.open(`${DIRECTORY}/00000000000000000000.txnindex`, { create: true })
    const aborted = { producerId: 4, firstOffset: 1, lastOffset: 3, lastStableOffset: 4 }
    file.write(formatAbortedTransactions([aborted]), 0)
    file.close()
  }
  log.roll()
  put(log, keyedBatch([record('y=1')]))
  log.roll()
  await fixture.finished(log.whenSynced())
  return log
}

test('compacts committed transactions, and retains each marker while its transaction has batches', async () => {
  const fixture = compactionFixture()
  const log = await transactionLog(fixture, { commit: true })
  await compacted(log, fixture)
  assert.deepEqual(await batchLines(log, fixture), ['1-2: 2', '3-3: 1', '4-4: 1'])
})

test('removes aborted records, retains older values of their keys, and retains the abort marker until its delete horizon', async () => {
  const fixture = compactionFixture()
  const log = await transactionLog(fixture, { commit: false })
  await compacted(log, fixture)
  assert.deepEqual(await batchLines(log, fixture), ['0-0: 1', '1-2: 0', '3-3: 1', '4-4: 1'])
  const path = `${DIRECTORY}/00000000000000000000.txnindex`
  assert.equal(parseAbortedTransactions(fixture.disk.readFile(path), path).length, 1)
  // The producer has since expired, so no part of the transaction needs to be retained.
  log.producers.clear()
  await compacted(log, fixture, { firstDirtyOffset: 5 })
  await compacted(log, fixture, { firstDirtyOffset: 5, nowMs: NOW_MS + 500 })
  await compacted(log, fixture, { ...RETAINING_TOMBSTONES, firstDirtyOffset: 5 })
  assert.deepEqual(await batchLines(log, fixture), ['0-0: 1', '3-3: 1 horizon', '4-4: 1'])
  await compacted(log, fixture, { firstDirtyOffset: 5, nowMs: NOW_MS + 2000 })
  assert.deepEqual(await batchLines(log, fixture), ['0-0: 1', '4-4: 1'])
  assert.ok(!fixture.disk.exists(path), 'the transaction index is deleted with its last entry')
})

test('removing an abort marker does not cause the producer’s later transactions to be discarded', async () => {
  const fixture = compactionFixture()
  const log = await fixture.finished(fixture.open())
  put(log, keyedBatch([record('a=1')]))
  const path = `${DIRECTORY}/00000000000000000000.txnindex`
  const aborted = { producerId: 4, firstOffset: 1, lastOffset: 3, lastStableOffset: 4 }
  fixture.disk.replaceFile(path, formatAbortedTransactions([aborted]))
  log.appendAsFollower(keyedBatch([record('a=2')], { ...PRODUCER, baseSequence: 2, baseOffset: 4 }), 0)
  put(log, marker(true))
  log.roll()
  await fixture.finished(log.whenSynced())
  await compacted(log, fixture)
  assert.deepEqual(await batchLines(log, fixture), ['4-4: 1', '5-5: 1'])
})

test('an open transaction and everything after it are not compacted', async () => {
  const fixture = compactionFixture()
  const log = await fixture.finished(fixture.open())
  for (const text of ['a=1', 'a=2']) {
    put(log, keyedBatch([record(text)]))
    log.roll()
  }
  put(log, keyedBatch([record('a=3')], { ...PRODUCER, baseSequence: 0 }))
  log.roll()
  put(log, keyedBatch([record('a=4')]))
  log.roll()
  await fixture.finished(log.whenSynced())
  const outcome = await compacted(log, fixture)
  assert.equal(outcome.kind === 'compacted' && outcome.nextDirtyOffset, 2)
  assert.deepEqual(await contents(log, fixture), ['1 a=2', '2 a=3', '3 a=4'])
})

test('a compacted log can be read from any offset: a read in a gap returns the next batch', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1', 'b=1', 'a=2', 'c=1', 'a=3 b=2'])
  await compacted(log, fixture, { limits: { indexIntervalBytes: 1 } })
  for (const [offset, expected] of [
    [0, 3],
    [1, 3],
    [3, 3],
    [4, 4],
    [5, 4],
  ] as const) {
    const [first] = await storedBatches(log, fixture, offset)
    assert.equal(readBatchHeader(first!, 0).baseOffset, expected)
  }
  assert.deepEqual(await fixture.finished(log.offsetForTimestamp(NOW_MS)), { offset: 3, timestamp: NOW_MS })
  assert.deepEqual(await fixture.finished(log.maxTimestampOffset()), { offset: 3, timestamp: NOW_MS })
})

test('the record with the largest timestamp is found after compaction has emptied the batch that had a larger one', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, [])
  const append = (key: string, timestampMs: number, fields = {}) => {
    const builder = new BatchBuilder({})
    builder.append({ key, value: 'v', timestampMs })
    log.append(Buffer.from(builder.build(fields)), 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
  }
  append('b', NOW_MS + 5)
  // The last batch of an idempotent producer is kept even if it is empty.
  append('a', NOW_MS + 9, { producerId: 7, producerEpoch: 0, baseSequence: 0 })
  append('a', NOW_MS + 1)
  await fixture.finished(log.whenSynced())
  log.roll()
  append('c', NOW_MS + 5)
  await fixture.finished(log.whenSynced())
  await compacted(log, fixture)
  assert.deepEqual(await fixture.finished(log.maxTimestampOffset()), { offset: 0, timestamp: NOW_MS + 5 })
})

test('a consumer that is reading a replaced segment continues in the compacted segment', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1 b=1', 'a=2', 'c=1'])
  forgetTails(fixture)
  const lease = log.read({ offset: 0, maxOffset: 4, maxBytes: 1 << 20, minOneBatch: true })
  assert.ok(lease instanceof Promise, 'the read is served from the file')
  await compacted(log, fixture)
  const { parts, release } = await fixture.finished(lease)
  assert.ok([...batchesIn(Buffer.concat(parts))].every((batch) => batchProducerId(batch, 0) === -1))
  release.call(await lease)
  assert.deepEqual(await contents(log, fixture), ['1 b=1', '2 a=2', '3 c=1'])
})

test('a compaction completes even if retention deletes segments while the compaction is running', async () => {
  const kinds: string[] = []
  for (let waitMs = 0; waitMs < 60; waitMs += 2) {
    const fixture = compactionFixture()
    const value = 'x'.repeat(500)
    const log = await logOf(fixture, [`a=${value}`, `b=${value}`, `a=2${value}`, `c=${value}`, `c=3${value}`])
    // Throttle the compaction so that it takes simulated time, and prevent segments from being merged.
    const running = compacted(log, fixture, { bytesPerSecondMax: 100_000, limits: { segmentBytes: 1 } })
    await fixture.time.run(waitMs)
    log.changes.advanceLogStartOffset(1)
    await log.changes.removeOldest(1)
    await fixture.time.run(1000)
    kinds.push((await running).kind)
    const offsets = (await contents(log, fixture)).map((line) => line.split(' ')[0])
    if (kinds.at(-1) === 'compacted') assert.deepEqual(offsets, ['1', '2', '4'], `removed after ${waitMs} ms`)
    assert.ok(!fixture.disk.list(DIRECTORY).some(({ name }) => name.endsWith('.cleaned')))
  }
  const overtaken = kinds.filter((kind) => kind === 'overtaken').length
  assert.ok(
    overtaken <= 6,
    `${overtaken} of ${kinds.length} compactions were aborted: expected only if the deleted segment was being rewritten`,
  )
})

test('a cancelled compaction removes its temporary files and leaves the log unchanged', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1', 'a=2'])
  const stop = new AbortController()
  const running = compacted(log, fixture, { signal: stop.signal })
  fixture.time.turn()
  stop.abort()
  assert.equal((await running).kind, 'stopped')
  assert.deepEqual(await contents(log, fixture), ['0 a=1', '1 a=2'])
  assert.ok(!fixture.disk.list(DIRECTORY).some(({ name }) => name.endsWith('.cleaned')))
})

test('a compaction is aborted if the segment that it is reading is truncated, and the next compaction succeeds', async () => {
  for (const waitMs of [0, 3, 12, 30]) {
    const fixture = compactionFixture()
    const { disk, time } = fixture
    const log = await fixture.finished(fixture.open())
    for (let i = 0; i < 40; i++) {
      put(log, keyedBatch([{ key: `k${i}`, value: 'x'.repeat(400) }]))
      if (i % 20 === 19) log.roll()
    }
    await fixture.finished(log.whenSynced())
    const running = compactLog(log, {
      threads: new EventLoopThreads({ disk, clock: time, timers: time }),
      firstDirtyOffset: 0,
      belowOffset: 40,
      nowMs: time.wallMs(),
      tombstonesDueMs: time.wallMs(),
      bytesPerSecondMax: 1_000_000,
      signal: new AbortController().signal,
      onTombstonesRemoved: async () => {},
      limits: { ...TEST_LIMITS, readBytes: 1000 },
    })
    running.catch(() => {})
    await time.run(waitMs)
    await fixture.finished(log.changes.truncateTo(25))
    await time.run(1000)
    assert.equal((await fixture.finished(running)).kind, 'overtaken', `truncated after ${waitMs} ms`)
    log.roll()
    assert.equal((await compacted(log, fixture)).kind, 'compacted')
  }
})

/** Runs a test hook after a job finishes, but before the job's caller receives the result. */
class EndingThreads extends EventLoopThreads {
  onEnded = (): void => {}

  override async run<Input, Report, Result>(
    job: ThreadJob<Input, Report, Result>,
    input: Input,
    options: RunOptions<Report>,
  ): Promise<Result> {
    const result = await super.run(job, input, options)
    this.onEnded()
    return result
  }
}

test('a compaction is aborted and marks no offsets as clean if the log is truncated just before it completes', async () => {
  const fixture = compactionFixture()
  const { disk, time } = fixture
  const log = await logOf(fixture, ['a=1', 'a=2', 'a=3'])
  const threads = new EndingThreads({ disk, clock: time, timers: time })
  threads.onEnded = () => void log.changes.truncateTo(2)
  assert.equal((await compacted(log, fixture, { threads })).kind, 'overtaken')
})

test('a compacted segment has the modification time of its last source, and header checksums', async () => {
  const fixture = compactionFixture()
  const log = await logOf(fixture, ['a=1', 'a=2', 'b=1'])
  const pathOf = (offset: number): string => `${DIRECTORY}/${String(offset).padStart(20, '0')}.log`
  fixture.disk.setModified(pathOf(2), NOW_MS - 5000)
  await compacted(log, fixture)
  assert.equal(fixture.disk.stat(pathOf(0))!.modifiedMs, NOW_MS - 5000)
  const file = fixture.disk.open(pathOf(0))
  file.write(Buffer.of(1), 15)
  file.close()
  await assert.rejects(contents(log, fixture), /does not match its checksum/)
  await assert.rejects(compacted(log, fixture), /does not match its checksum/)
})
