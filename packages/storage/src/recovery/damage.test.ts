/**
 * Tests that recovery detects corrupt log files, rebuilds derived data, and never silently drops acknowledged records.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileName } from '../files/file-names.ts'
import type { Log } from '../log.ts'
import { CorruptLogError } from '../log-errors.ts'
import type { LogOptions } from '../log-opening.ts'
import { SCAN_BYTES_MAX } from '../segment/batch-scan.ts'
import { DIRECTORY, LogFixture, readBatches, testBatch } from '../testing/log-fixture.ts'

const FIRST = `${DIRECTORY}/00000000000000000000.log`
const BATCH_BYTES = testBatch().length

/** A log of ten single-record batches, optionally two per segment. */
class DamagedLog {
  readonly fixture: LogFixture
  endOffset = 10

  private constructor(segmentBytes: number) {
    this.fixture = new LogFixture({ settings: { segmentBytes, indexIntervalBytes: 0 } })
  }

  static async make(options: { segmentBytes?: number } = {}): Promise<DamagedLog> {
    const made = new DamagedLog(options.segmentBytes ?? 1_000_000)
    const { fixture } = made
    const log = await fixture.finished(fixture.open())
    for (let i = 0; i < made.endOffset; i++) fixture.append(log, { producerId: 7, producerEpoch: 0, baseSequence: i })
    await fixture.finished(log.whenSynced())
    await fixture.finished(log[Symbol.asyncDispose]())
    fixture.logger.lines.length = 0
    return made
  }

  damage(path: string, change: (bytes: Buffer) => unknown): void {
    const { disk } = this.fixture
    const bytes = disk.readFile(path)
    const changed = change(bytes)
    disk.replaceFile(path, Buffer.isBuffer(changed) ? changed : bytes)
  }

  open(options: Partial<LogOptions> = {}): Promise<Log> {
    return this.fixture.finished(this.fixture.open(options))
  }

  async offsets(log: Log, from?: number): Promise<number[]> {
    const batches = await this.fixture.finished(readBatches(log, from))
    return batches.map((batch) => Number(batch.readBigInt64BE(0)))
  }

  get savedFiles(): string[] {
    const names = this.fixture.disk.list(DIRECTORY).map(({ name }) => name)
    return names.filter((name) => name.endsWith('.damaged'))
  }

  savedBytes(name: string): Buffer {
    return this.fixture.disk.readFile(`${DIRECTORY}/${name}`)
  }

  logged(level: string): string[] {
    return this.fixture.logger.lines.filter((line) => line.level === level).map(({ message }) => message)
  }
}

function flip(bytes: Buffer, at: number): void {
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
}

const upTo = (end: number) => Array.from({ length: end }, (_, offset) => offset)

test('a torn write at the log end that was never fsynced is truncated without saving a copy', async () => {
  const one = await DamagedLog.make()
  one.damage(FIRST, (bytes) => bytes.subarray(0, bytes.length - 1))
  const log = await one.open({ recoveryPoint: 5 })
  assert.deepEqual([await one.offsets(log), one.savedFiles], [upTo(9), []])
  assert.match(one.logged('warn').join(), /Truncated an incomplete write/)
})

test('trailing zeros that the file system left after a crash are truncated', async () => {
  const one = await DamagedLog.make()
  one.damage(FIRST, (bytes) => Buffer.concat([bytes, Buffer.alloc(4096)]))
  const log = await one.open({ recoveryPoint: 10 })
  assert.deepEqual([await one.offsets(log), one.savedFiles.length], [upTo(10), 0])
})

for (const [what, change] of [
  ['a flipped bit in a batch body', (bytes: Buffer) => flip(bytes, 4 * BATCH_BYTES + 65)],
  ['a flipped bit in a batch length', (bytes: Buffer) => flip(bytes, 4 * BATCH_BYTES + 9)],
  ['a zeroed batch', (bytes: Buffer) => bytes.fill(0, 4 * BATCH_BYTES, 5 * BATCH_BYTES)],
] as const) {
  test(`recovery backs up and reports valid batches found after ${what} beyond the recovery point`, async () => {
    const one = await DamagedLog.make()
    one.damage(FIRST, change)
    const before = one.fixture.disk.readFile(FIRST)
    const log = await one.open({ recoveryPoint: 2 })
    assert.deepEqual(await one.offsets(log), upTo(4))
    assert.deepEqual(one.savedFiles, [`00000000000000000000-at-${4 * BATCH_BYTES}.damaged`])
    assert.deepEqual(one.savedBytes(one.savedFiles[0]!), before.subarray(4 * BATCH_BYTES))
    const [line] = one.fixture.logger.lines.filter(({ message }) => message.includes('preserved in a .damaged file'))
    const { file, position, keptIn, logEndOffset } = line!.fields
    assert.deepEqual([file, position, logEndOffset], [FIRST, 4 * BATCH_BYTES, 4])
    assert.equal(keptIn, `${DIRECTORY}/${one.savedFiles[0]}`)
    await one.fixture.finished(log[Symbol.asyncDispose]())
    const again = await one.open({ cleanShutdown: true })
    assert.deepEqual(
      [again.logEndOffset, one.savedFiles.length],
      [4, 1],
      'the copy remains until an operator removes it',
    )
  })
}

test('recovery saves a copy of any bytes that it truncates below the recovery point, and logs the truncation', async () => {
  const one = await DamagedLog.make()
  one.damage(FIRST, (bytes) => bytes.subarray(0, bytes.length - 1))
  const log = await one.open({ recoveryPoint: 10 })
  assert.deepEqual(await one.offsets(log), upTo(9))
  assert.equal(one.savedBytes(one.savedFiles[0]!).length, BATCH_BYTES - 1)
  assert.equal(one.logged('error').length, 1)
})

test('an invalid checksum below the recovery point causes truncation only if the log has other replicas', async () => {
  const PRODUCER_ID_AT = 50
  for (const isReplicated of [true, false]) {
    const one = await DamagedLog.make()
    one.damage(FIRST, (bytes) => flip(bytes, 4 * BATCH_BYTES + PRODUCER_ID_AT))
    const log = await one.open({ recoveryPoint: 10, isReplicated })
    assert.deepEqual([log.logEndOffset, one.savedFiles.length], isReplicated ? [4, 1] : [10, 0])
    const producerIds = log.producers.described().map(({ producerId }) => producerId)
    if (isReplicated) assert.deepEqual(producerIds, [7])
  }
})

test('a corrupt base offset does not advance the log end offset, even in the last batch of a segment', async () => {
  for (const segmentBytes of [1_000_000, 4 * BATCH_BYTES]) {
    const one = await DamagedLog.make({ segmentBytes })
    one.damage(FIRST, (bytes) => bytes.writeBigInt64BE(35n, 3 * BATCH_BYTES))
    const log = await one.open({ recoveryPoint: 0 })
    assert.deepEqual([await one.offsets(log), log.logEndOffset], [upTo(3), 3])
  }
})

test('a corrupt base offset does not advance the log end offset when its batch fills the read buffer', async () => {
  const fixture = new LogFixture()
  const written = await fixture.finished(fixture.open())
  for (const valueBytes of [10, SCAN_BYTES_MAX, 10]) fixture.append(written, { valueBytes })
  await fixture.finished(written[Symbol.asyncDispose]())
  const bytes = fixture.disk.readFile(FIRST)
  bytes.writeBigInt64BE(257n, BATCH_BYTES)
  fixture.disk.replaceFile(FIRST, bytes)
  const log = await fixture.finished(fixture.open({ recoveryPoint: 0 }))
  assert.equal(log.logEndOffset, 1)
})

test('recovery distinguishes a corrupt base offset from a torn write when the next batch header spans two sectors', async () => {
  const boundary = 1024
  const valueBytes = 500 + boundary - 7 - BATCH_BYTES - testBatch({ valueBytes: 500 }).length
  const cases = [
    { gap: 1000, end: 1002, damage: (bytes: Buffer) => bytes.fill(0, boundary) },
    { gap: 1000, end: 1002, damage: (bytes: Buffer) => bytes.fill(0, boundary - 7, boundary) },
    { gap: 0, end: 1, damage: (bytes: Buffer) => bytes.writeBigInt64BE(33n, BATCH_BYTES) },
  ]
  for (const { gap, end, damage } of cases) {
    const fixture = new LogFixture()
    const written = await fixture.finished(fixture.open())
    fixture.append(written)
    for (const [index, batch] of [testBatch({ valueBytes }), testBatch()].entries()) {
      batch.writeBigInt64BE(BigInt(1 + gap + index), 0)
      written.appendAsFollower(batch, 0)
    }
    await fixture.finished(written[Symbol.asyncDispose]())
    const bytes = fixture.disk.readFile(FIRST)
    assert.equal(bytes.length - BATCH_BYTES, boundary - 7)
    damage(bytes)
    fixture.disk.replaceFile(FIRST, bytes)
    assert.equal((await fixture.finished(fixture.open())).logEndOffset, end)
  }
})

test('recovery backs up a corrupt batch and all later segments unchanged', async () => {
  const one = await DamagedLog.make({ segmentBytes: 2 * BATCH_BYTES })
  const path = `${DIRECTORY}/00000000000000000004.log`
  const later = one.fixture.disk.readFile(`${DIRECTORY}/00000000000000000006.log`)
  one.damage(path, (bytes) => flip(bytes, BATCH_BYTES + 70))
  const log = await one.open()
  assert.deepEqual(await one.offsets(log), upTo(5))
  assert.deepEqual(one.savedFiles, ['00000000000000000006-at-0.damaged', '00000000000000000008-at-0.damaged'])
  assert.deepEqual(one.savedBytes(one.savedFiles[0]!), later)
})

test('a crash at any point while saving a copy of corrupt data loses no bytes', async () => {
  for (let operation = 1; operation <= 25; operation++) {
    const one = await DamagedLog.make({ segmentBytes: 5 * BATCH_BYTES })
    one.damage(FIRST, (bytes) => flip(bytes, 2 * BATCH_BYTES + 70))
    const { disk } = one.fixture
    disk.syncAll()
    const truncated = disk.readFile(FIRST).subarray(2 * BATCH_BYTES)
    const later = disk.readFile(`${DIRECTORY}/00000000000000000005.log`)
    disk.crashAtOperation(disk.operations + operation)
    await one.open().catch(() => {})
    disk.crash()
    const log = await one.open()
    assert.equal(log.logEndOffset, 2, `operation ${operation}`)
    const contents = one.savedFiles.map((name) => one.savedBytes(name))
    for (const bytes of [truncated, later])
      assert.ok(
        contents.some((one) => one.equals(bytes)),
        `operation ${operation}`,
      )
  }
})

test('reports a cleanly closed log that ends below its recovery point', async () => {
  const one = await DamagedLog.make()
  one.damage(FIRST, (bytes) => bytes.subarray(0, 8 * BATCH_BYTES))
  const log = await one.open({ cleanShutdown: true, recoveryPoint: 10 })
  assert.equal(log.logEndOffset, 8)
  assert.match(one.logged('warn').join(), /lost fsynced records at its end/)
})

/** A log compacted by Kafka, with gaps between segments. The last batch may be torn. */
async function openCompacted(options: Partial<LogOptions> & { readonly isTorn: boolean }): Promise<number[]> {
  const fixture = new LogFixture()
  fixture.disk.makeDirectory(DIRECTORY)
  for (const offsets of [
    [0, 1],
    [5, 6],
    [10, 11, 12, 13],
  ]) {
    const bytes = Buffer.concat(offsets.map((baseOffset) => testBatch({ baseOffset })))
    const isTruncated = options.isTorn && offsets[0] === 10
    const path = `${DIRECTORY}/${fileName(offsets[0]!, '.log')}`
    fixture.disk.replaceFile(path, isTruncated ? bytes.subarray(0, bytes.length - 1) : bytes)
  }
  const log = await fixture.finished(fixture.open(options))
  return (await fixture.finished(readBatches(log))).map((batch) => Number(batch.readBigInt64BE(0)))
}

test('recovery truncates only the corrupt tail of a log compacted by Kafka', async () => {
  for (const cleanShutdown of [true, false]) {
    const found = await openCompacted({ cleanShutdown, recoveryPoint: 14, isTorn: true })
    assert.deepEqual(found, [0, 1, 5, 6, 10, 11, 12])
  }
})

test('recovery retains all records of a Kafka log that was compacted beyond its recovery point', async () => {
  const found = await openCompacted({ recoveryPoint: 1, compactedOffset: 10, isTorn: false })
  assert.deepEqual(found, [0, 1, 5, 6, 10, 11, 12, 13])
})

test('a segment missing from the middle of a log is reported after a clean or unclean shutdown, and the other segments stay readable', async () => {
  const gone = '00000000000000000004'
  for (const cleanShutdown of [true, false]) {
    for (const traces of [['index', 'timeindex', 'snapshot'], ['snapshot'], ['index'], []]) {
      const one = await DamagedLog.make({ segmentBytes: 2 * BATCH_BYTES })
      const { disk } = one.fixture
      for (const suffix of ['log', 'index', 'timeindex', 'snapshot']) {
        if (!traces.includes(suffix)) disk.remove(`${DIRECTORY}/${gone}.${suffix}`)
      }
      const log = await one.open({ cleanShutdown, recoveryPoint: 10 })
      assert.deepEqual(log.missing, [{ from: 4, to: 6 }])
      assert.deepEqual(await one.offsets(log, 0), [0, 1, 2, 3, 6, 7, 8, 9])
    }
  }
})

test('files left by a clean shutdown or an interrupted deletion are not treated as a lost segment', async () => {
  const one = await DamagedLog.make({ segmentBytes: 5 * BATCH_BYTES })
  const { disk } = one.fixture
  const snapshot = disk.readFile(`${DIRECTORY}/00000000000000000010.snapshot`)
  disk.replaceFile(`${DIRECTORY}/00000000000000000003.snapshot`, snapshot)
  disk.replaceFile(`${DIRECTORY}/00000000000000000002.index`, Buffer.alloc(0))
  const log = await one.open({ recoveryPoint: 10 })
  assert.deepEqual([await one.offsets(log), one.logged('error')], [upTo(10), []])
})

test('a sealed segment whose last batch is torn is not treated as lost', async () => {
  const one = await DamagedLog.make({ segmentBytes: 5 * BATCH_BYTES })
  const { disk } = one.fixture
  disk.replaceFile(`${DIRECTORY}/00000000000000000003.snapshot`, Buffer.alloc(0))
  one.damage(FIRST, (bytes) => bytes.subarray(0, -1))
  const log = await one.open({ recoveryPoint: 3 })
  assert.deepEqual([await one.offsets(log), one.logged('error')], [upTo(4), []])
})

test('a stale recovery point lengthens the recovery scan but is otherwise harmless', async () => {
  const one = await DamagedLog.make()
  const log = await one.open({ recoveryPoint: 0 })
  assert.deepEqual([await one.offsets(log), one.savedFiles, one.fixture.logger.lines], [upTo(10), [], []])
})

for (const [what, change] of [
  ['missing', null],
  ['truncated inside an entry', (bytes: Buffer) => bytes.subarray(0, bytes.length - 3)],
  ['out of order', (bytes: Buffer) => bytes.fill(0xff, 0, 4)],
  ['empty', () => Buffer.alloc(0)],
] as const) {
  test(`an index that is ${what} is rebuilt when it is needed`, async () => {
    const one = await DamagedLog.make({ segmentBytes: 5 * BATCH_BYTES })
    for (const suffix of ['index', 'timeindex']) {
      const path = FIRST.replace('log', suffix)
      if (change === null) one.fixture.disk.remove(path)
      else one.damage(path, change)
    }
    const log = await one.open({ cleanShutdown: true })
    assert.deepEqual(await one.offsets(log), upTo(10))
    assert.deepEqual(await one.offsets(log, 3), upTo(10).slice(3))
  })
}

test('a stale index, such as one restored from a backup, is rebuilt without any record being skipped or truncated', async () => {
  const one = await DamagedLog.make({ segmentBytes: 8 * BATCH_BYTES })
  one.damage(FIRST.replace('log', 'index'), () => {
    const bytes = Buffer.alloc(16)
    for (const [at, value] of [1, 3 * BATCH_BYTES, 2, 6 * BATCH_BYTES].entries()) bytes.writeInt32BE(value, 4 * at)
    return bytes
  })
  const log = await one.open({ cleanShutdown: true })
  for (let offset = 0; offset < 10; offset++) assert.deepEqual(await one.offsets(log, offset), upTo(10).slice(offset))
  await one.fixture.finished(log.changes.truncateTo(4))
  assert.deepEqual([log.logEndOffset, await one.offsets(log)], [4, upTo(4)])
})

test('missing or corrupt leader epochs are rebuilt from the batches', async () => {
  for (const text of [null, 'garbage', '0\n2\n3 0\n1 5\n']) {
    const one = await DamagedLog.make({ segmentBytes: 3 * BATCH_BYTES })
    const path = `${DIRECTORY}/leader-epoch-checkpoint`
    const before = one.fixture.disk.readFile(path)
    if (text === null) one.fixture.disk.remove(path)
    else one.fixture.disk.replaceFile(path, Buffer.from(text))
    const log = await one.open({ cleanShutdown: true })
    assert.deepEqual(log.leaderEpochs.entries, [{ epoch: 0, startOffset: 0 }])
    assert.deepEqual(one.fixture.disk.readFile(path), before, 'and written')
    assert.match(one.logged('warn').join(), /leader epoch checkpoint is missing or corrupt/)
  }
})

test('an empty log without a leader epoch checkpoint opens without a warning', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  await fixture.finished(log[Symbol.asyncDispose]())
  assert.equal(fixture.disk.exists(`${DIRECTORY}/leader-epoch-checkpoint`), false)
  await fixture.finished(fixture.open({ cleanShutdown: true }))
  assert.deepEqual(
    fixture.logger.lines.filter(({ level }) => level === 'warn'),
    [],
  )
})

test('if all snapshots are lost, the producer state is rebuilt from the batches', async () => {
  for (const cleanShutdown of [true, false]) {
    const one = await DamagedLog.make({ segmentBytes: 3 * BATCH_BYTES })
    const { disk } = one.fixture
    const snapshots = disk.list(DIRECTORY).filter(({ name }) => name.endsWith('.snapshot'))
    assert.ok(snapshots.length > 0)
    for (const { name } of snapshots) disk.remove(`${DIRECTORY}/${name}`)
    const log = await one.open({ cleanShutdown, recoveryPoint: 10 })
    const retry = testBatch({ producerId: 7, producerEpoch: 0, baseSequence: 9 })
    assert.equal(log.producers.check(retry, 0).kind, 'duplicate')
  }
})

test('a read of a corrupt batch header fails with the file and position, and the batches before it are still served', async () => {
  const at = 2 * BATCH_BYTES
  for (const change of [
    (bytes: Buffer) => bytes.fill(0, at, at + BATCH_BYTES),
    (bytes: Buffer) => bytes.writeInt32BE(7, at + 8),
    (bytes: Buffer) => bytes.writeInt32BE(0x7fff_0000, at + 8),
    (bytes: Buffer) => bytes.writeUInt8(0x7f, at),
    (bytes: Buffer) => bytes.writeUInt8(9, at + 16),
    (bytes: Buffer) => bytes.writeInt32BE(-1, at + 23),
  ]) {
    for (const hasIndex of [true, false]) {
      const one = await DamagedLog.make({ segmentBytes: 5 * BATCH_BYTES })
      one.damage(FIRST, change)
      if (!hasIndex) one.fixture.disk.remove(FIRST.replace('log', 'index'))
      const log = await one.open({ cleanShutdown: true })
      const read = (offset: number) =>
        one.fixture.finished(Promise.resolve(log.read({ offset, maxOffset: 10, maxBytes: 1000, minOneBatch: true })))
      const lease = await read(0)
      assert.equal(lease.bytes, at)
      lease.release()
      await assert.rejects(read(2), (error) => {
        assert.ok(error instanceof CorruptLogError, String(error))
        assert.match(error.message, new RegExp(`${FIRST}" at position ${at}`))
        return true
      })
      assert.deepEqual(await one.offsets(log, 5), upTo(10).slice(5), 'the other segments are served')
    }
  }
})
