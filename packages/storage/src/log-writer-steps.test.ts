/**
 * Tests what survives a power failure at the moment at which a log writer acknowledges, and what its acknowledgements
 * cost. log-writer.test.ts tests the writer within a log.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type DiskError, type MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { batchesIn } from '@ottla/protocol/records'
import { fileNamesIn, LOG_SUFFIX } from './files/file-names.ts'
import { incarnationPath, incarnationsIn } from './files/incarnation-file.ts'
import { LeaderEpochs } from './files/leader-epochs.ts'
import { PARTITION_METADATA_NAME as OWNER } from './files/partition-metadata.ts'
import { Journal } from './journal/journal.ts'
import { GroupBuffer } from './journal/journal-format.ts'
import { JournaledRounds } from './journaled-rounds.ts'
import { LogState } from './log-state.ts'
import { LogWriter, UNWRITTEN_BYTES_MAX } from './log-writer.ts'
import { LogFiles } from './segment/log-files.ts'
import { Segment } from './segment/segment.ts'
import { indexedBatch } from './segment/segment-indexes.ts'
import { DEFAULT_LOG_SETTINGS, type LogSettings } from './settings.ts'
import { Tail } from './tail/tail.ts'
import { JournalFixture } from './testing/journal-fixture.ts'
import { DIRECTORY, NOW_MS, testBatch } from './testing/log-fixture.ts'

const START = 10
const EXTRA = 'extra'
/**
 * Each test runs once for each of these, with slow fsyncs of the paths that match. So a missing wait for any fsync
 * shows.
 */
const SLOW_PATHS = [/\.log$/, /t-0$/, /epoch|metadata|extra/, /journal/]
const [FAST_MS, SLOW_MS, REST_MS] = [2, 10, 100]

/** What the log's directory holds after a power failure. */
interface Survivors {
  /** The end of the records, once the journal is replayed. */
  readonly endOffset: number
  /** The end of the records that need no journal. */
  readonly flushedOffset: number
  readonly epochs: readonly number[]
  /** Those of `EXTRA` and `OWNER` that have their name and their content. */
  readonly files: readonly string[]
  readonly incarnations: readonly string[]
}

interface Setup extends Partial<LogSettings> {
  /**
   * If given, the log has a journal, and this many batches are durable: the first in the segment, the second in the
   * journal.
   */
  readonly journaled?: number
}

/** A writer whose log is empty at offset 10. */
class Bench {
  readonly state = new LogState({ logStartOffset: START, logEndOffset: START, isRecovered: false })
  readonly fixture: JournalFixture
  readonly writer: LogWriter
  readonly epochs: LeaderEpochs
  readonly tail: Tail
  readonly segments: Segment[] = []
  /** The fsyncs that have begun since the setup. */
  fsyncs = 0
  /** The highest offset that the observer has been told is durable. */
  acknowledged = START
  writeReports = 0
  /** The operation and the error code of each reported failure. */
  readonly failures: string[] = []
  /** False if the test itself claims that a group is durable. */
  hasRealJournal = true
  readonly #logFiles: LogFiles
  readonly #claims: { synced: number; flushed: number; surviving: Promise<Survivors> }[] = []

  constructor(fixture: JournalFixture, { journaled, ...settings }: Setup) {
    const ports = { ...fixture.shared, directory: DIRECTORY }
    fixture.disk.makeDirectory(DIRECTORY)
    fixture.disk.syncAll()
    this.fixture = fixture
    this.#logFiles = new LogFiles(ports)
    this.tail = new Tail(ports.tail)
    this.epochs = LeaderEpochs.of(ports.syncs, DIRECTORY, { entries: [], isDirty: false })
    const all = { ...DEFAULT_LOG_SETTINGS, ...settings }
    this.writer = new LogWriter({ ...ports, state: this.state, leaderEpochs: this.epochs, settings: all })
    this.state.observer = {
      written: () => void this.writeReports++,
      synced: (offset) => {
        this.acknowledged = offset
        void this.#noteClaims(offset)
      },
      failed: ({ message, cause }) => void this.failures.push(`${message.split(' ')[1]} ${(cause as DiskError).code}`),
      lowerCheckpoints: async () => {},
    }
    this.roll()
    const parts = { ...ports, journal: fixture.journal, tail: this.tail, segment: this.segments[0]! }
    if (journaled !== undefined) this.writer.journaling = new JournaledRounds(parts)
  }

  /** Lets the requested writes happen, and the requested fsyncs begin. */
  async begin(): Promise<void> {
    await this.fixture.time.run(0)
  }

  /** Lets all fsyncs end, and returns what would survive then. */
  async rest(): Promise<Survivors> {
    await this.fixture.time.run(REST_MS)
    return await this.survivors()
  }

  /** Returns what would survive at the moment at which the promise resolves. */
  when(promise: Promise<unknown>): Promise<Survivors> {
    const surviving = promise.then(() => this.survivors())
    return this.fixture.time.until(surviving, { withinMs: REST_MS })
  }

  /** Whether the promise resolves without waiting for any fsync. */
  async isImmediate(promise: Promise<unknown>): Promise<boolean> {
    let isResolved = false
    void promise.then(() => (isResolved = true))
    await this.fixture.time.run(FAST_MS - 1)
    return isResolved
  }

  survivors(): Promise<Survivors> {
    return this.#noteClaims(this.writer.syncedOffset)
  }

  /** Checks that each offset that the writer has called synced or flushed would have survived from that moment on. */
  async verifyClaims(): Promise<void> {
    for (const { synced, flushed, surviving } of this.#claims) {
      const { endOffset, flushedOffset } = await surviving
      assert.ok(endOffset >= synced || !this.hasRealJournal, `${synced} was acknowledged, but ${endOffset} survives`)
      assert.ok(flushedOffset >= flushed, `${flushed} counted as flushed, but the segments end at ${flushedOffset}`)
    }
  }

  /** Adds a segment whose name is durable. */
  roll(): void {
    this.segments.push(Segment.create(this.#logFiles, { baseOffset: this.state.logEndOffset, nowMs: NOW_MS }))
    this.fixture.disk.syncDirectory(DIRECTORY)
  }

  /** Appends a batch of one record, as a log does. */
  append(batch = testBatch({ baseOffset: this.state.logEndOffset })): void {
    const [segment, chunk] = [this.segments.at(-1)!, this.tail.chunkFor(batch.length)]
    const [from, baseOffset] = [chunk.usedBytes, this.state.logEndOffset]
    batch.copy(chunk.buffer, from)
    this.state.extendTo(baseOffset + 1)
    segment.add({ ...indexedBatch(batch, 0), lastOffset: baseOffset }, 4096)
    chunk.publish(baseOffset, batch.length)
    this.writer.appended(segment, chunk, from)
    this.writer.verify()
  }

  /** Appends a batch, and requests a round. */
  send(): void {
    this.append()
    this.writer.startSync()
  }

  /** Appends a batch, and returns what survives once it is acknowledged. */
  produce(): Promise<Survivors> {
    this.append()
    return this.when(this.writer.whenSynced())
  }

  /** Creates a file. Neither its name nor its content is durable. */
  create(name: string, { isNamed = false } = {}) {
    const file = this.#logFiles.open(`${DIRECTORY}/${name}`, { create: true })
    if (isNamed) this.fixture.disk.syncDirectory(DIRECTORY)
    file.write(Buffer.from(name), 0)
    return file
  }

  /** Adds `EXTRA`, whose name is durable, to the next round. */
  addFile(): void {
    const file = this.create(EXTRA, { isNamed: true })
    this.writer.syncWithNextRound(file)
  }

  /** Adds `EXTRA`, of which only the name is not durable. */
  addName(): void {
    this.create(EXTRA).close()
    this.fixture.disk.open(`${DIRECTORY}/${EXTRA}`).syncNow()
    this.writer.unsynced.namesChanged()
  }

  /** Takes the journal's part, so that a test can act between the start and the end of a group. */
  joinGroup(): boolean {
    return this.writer.joinGroup(new GroupBuffer()) !== null
  }

  fail(): void {
    this.writer.fail('use', { code: 'EIO' })
  }

  failNext(operation: Parameters<MemoryDisk['failNext']>[0]['operation'], code: string): void {
    this.fixture.disk.failNext({ operation, code })
  }

  removeIncarnation(): void {
    const { disk } = this.fixture
    disk.remove(incarnationPath(DIRECTORY, incarnationsIn(fileNamesIn(disk, DIRECTORY))[0]!))
  }

  get fallbacks(): number {
    return this.fixture.journal.fallbacks.error.value
  }

  #noteClaims(synced: number): Promise<Survivors> {
    const surviving = this.#recover(this.fixture.disk.durableCopy())
    this.#claims.push({ synced, flushed: this.writer.flushedOffset, surviving })
    return surviving
  }

  async #recover(disk: MemoryDisk): Promise<Survivors> {
    const { shared, random } = this.fixture
    const names = fileNamesIn(disk, DIRECTORY)
    const read = (name: string): Buffer => disk.readFile(`${DIRECTORY}/${name}`)
    const endOffset = (): number =>
      names
        .filter((name) => name.endsWith(LOG_SUFFIX))
        .reduce((end, name) => (parseInt(name, 10) === end ? end + [...batchesIn(read(name))].length : end), START)
    const flushedOffset = endOffset()
    const ports = { disk, syncs: new SyncQueue(disk) }
    await Journal.open({ ...shared, ...ports, random, directory: '/data', isOn: false })
    return {
      endOffset: endOffset(),
      flushedOffset,
      epochs: LeaderEpochs.load(ports, DIRECTORY).entries.map(({ epoch }) => epoch),
      files: [EXTRA, OWNER].filter((name) => names.includes(name) && `${read(name)}` === name),
      incarnations: incarnationsIn(names),
    }
  }
}

async function open(setup: Setup, slowPaths = /$^/): Promise<Bench> {
  const fixture = new JournalFixture()
  // Small journal files are quicker to copy.
  await fixture.start({ fileBytesMax: 512 * 1024 })
  const bench = new Bench(fixture, setup)
  fixture.syncMs = (path) => {
    bench.fsyncs++
    return slowPaths.test(path) ? SLOW_MS : FAST_MS
  }
  for (let count = 0; count < (setup.journaled ?? 0); count++) await bench.produce()
  bench.fsyncs = 0
  return bench
}

/**
 * Returns a `test` for logs with this setup. It also checks every acknowledgement, and that closing leaves no file
 * open.
 */
function testsWith(setup: Setup) {
  return (name: string, body: (bench: Bench, writer: LogWriter) => Promise<void>): void => {
    test(name, async () => {
      for (const slowPaths of SLOW_PATHS) {
        const bench = await open(setup, slowPaths)
        const { writer, fixture, segments } = bench
        await body(bench, writer)
        await bench.rest()
        writer.verify()
        await bench.verifyClaims()
        if (!writer.isOffline) assert.ok(segments.every(({ bytes, writtenBytes }) => bytes === writtenBytes))
        await fixture.time.until(Promise.all([writer.close(), fixture.journal.close()]), { withinMs: REST_MS })
        for (const segment of segments) segment.close()
        assert.equal(fixture.shared.disk.openFiles, 0)
      }
    })
  }
}

const caching = (writeCaching: boolean) => ({ ...DEFAULT_LOG_SETTINGS, writeCaching })
const plain = testsWith({})

plain('a batch is written but not durable, and nobody is told, unless somebody asks', async (b, w) => {
  b.append()
  w.configure(caching(false))
  assert.deepEqual([(await b.rest()).endOffset, w.writtenOffset, b.writeReports, b.fsyncs], [10, 11, 0, 0])
})

plain('each request for a write report gets one, even without a batch', async (b, w) => {
  w.reportWrite()
  await b.begin()
  b.append()
  await b.rest()
  assert.equal(b.writeReports, 1)
})

plain('a log works without an observer', async (b, w) => {
  b.state.observer = null
  w.reportWrite()
  assert.equal((await b.produce()).endOffset, 11)
})

for (const code of ['EIO', 'ENOSPC']) {
  plain(`a batch whose write fails with ${code} is neither reported nor acknowledged`, async (b, w) => {
    assert.equal(w.isFull, false)
    b.failNext('write', code)
    w.reportWrite()
    await assert.rejects(b.produce(), { name: 'LogOfflineError' })
    assert.deepEqual([b.failures, b.writeReports, b.acknowledged], [[`write ${code}`], 0, 10])
    assert.deepEqual([w.writtenOffset, w.isFull], [10, code === 'ENOSPC'])
  })
}

plain('a failed log fails once, writes nothing more, and rejects each wait', async (b, w) => {
  b.send()
  b.fail()
  b.fail()
  // Nobody has to handle a rejection.
  void w.whenSynced()
  await assert.rejects(b.when(w.whenFlushed()))
  await b.rest()
  assert.deepEqual([b.failures, w.writtenOffset, b.fsyncs], [['use EIO'], 10, 0])
})

plain('an acknowledgement covers the batches of earlier segments', async (b) => {
  b.append()
  b.roll()
  assert.equal((await b.produce()).endOffset, 12)
})

plain('a deleted segment costs no fsync', async (b, w) => {
  await b.produce()
  b.roll()
  b.append()
  w.writeNow()
  b.roll()
  // The test keeps the deleted records, so that the log that survives has no gap.
  b.fixture.disk.syncAll()
  b.segments[1]!.retire()
  b.fsyncs = 0
  assert.deepEqual([(await b.produce()).endOffset, b.fsyncs], [13, 1])
})

plain('a durable log costs no fsync and no wait, even with an epoch that has no batch', async (b, w) => {
  for (const wait of [w.whenSynced(), w.whenFlushed(), w.leaveJournal()]) assert.ok(await b.isImmediate(wait))
  b.epochs.assign(3, 10)
  w.startSync()
  await b.rest()
  assert.equal(b.fsyncs, 0)
})

for (const add of ['addName', 'addFile'] as const) {
  for (const isInFlight of [false, true]) {
    const what = `${add === 'addName' ? 'name' : 'file'}${isInFlight ? ' whose fsync is in flight' : ''}`
    plain(`an acknowledgement without a batch covers a new ${what}`, async (b, w) => {
      b[add]()
      b.fsyncs = 0
      if (isInFlight) w.startSync()
      await b.begin()
      assert.deepEqual([(await b.when(w.whenSynced())).files, b.fsyncs], [[EXTRA], 1])
    })
  }
}

plain('an added file is closed even without a round', async (b) => b.addFile())

plain('a new owner file survives with the first batch, and costs later batches nothing', async (b, w) => {
  b.create(OWNER).close()
  w.unsynced.ownerChanged()
  assert.deepEqual((await b.produce()).files, [OWNER])
  b.fsyncs = 0
  assert.deepEqual([(await b.produce()).endOffset, b.fsyncs], [12, 1])
})

plain('a log may have no owner file', async (b, w) => {
  w.unsynced.ownerChanged()
  assert.equal((await b.produce()).endOffset, 11)
})

plain('each new epoch survives with its first batch', async (b) => {
  for (const epoch of [3, 4]) {
    b.epochs.assign(epoch, b.state.logEndOffset)
    assert.equal((await b.produce()).epochs.at(-1), epoch)
  }
})

/** Makes the write of a new epoch fail, after the batch of that epoch has been written. */
function failEpoch(bench: Bench, code: string): Promise<Survivors> {
  bench.epochs.assign(3, bench.state.logEndOffset)
  bench.append()
  bench.writer.writeNow()
  bench.failNext('write', code)
  return bench.when(bench.writer.whenSynced())
}

plain('a full disk postpones an epoch to the next round, unless it is required for this one', async (b, w) => {
  w.unsynced.requireLeaderEpochs()
  await b.when(w.whenSynced())
  b.fsyncs = 0
  const { endOffset, epochs } = await failEpoch(b, 'ENOSPC')
  assert.deepEqual([endOffset, epochs, b.fsyncs], [11, [], 1])
  assert.deepEqual((await b.produce()).epochs, [3])
})

plain('any other error in saving an epoch fails the log', async (b) => {
  await assert.rejects(failEpoch(b, 'EIO'))
  assert.deepEqual([b.failures, b.acknowledged, b.fixture.disk.waitingSyncs], [['sync EIO'], 10, 0])
})

plain('a required epoch fails the log on a full disk, even without a batch', async (b, w) => {
  b.epochs.assign(3, 10)
  w.unsynced.requireLeaderEpochs()
  b.failNext('write', 'ENOSPC')
  await assert.rejects(b.when(w.whenSynced()))
  assert.deepEqual(b.failures, ['sync ENOSPC'])
})

for (const path of [`${DIRECTORY}/${'10'.padStart(20, '0')}.log`, `${DIRECTORY}/${EXTRA}`, DIRECTORY]) {
  plain(`nothing is acknowledged if only the fsync of ${path} fails`, async (b, w) => {
    b.addFile()
    w.unsynced.namesChanged()
    b.fixture.disk.failNext({ operation: path === DIRECTORY ? 'syncDirectory' : 'sync', path, code: 'EIO' })
    await assert.rejects(b.produce())
    assert.deepEqual([b.failures, b.acknowledged, w.flushedOffset], [['sync EIO'], 10, 10])
  })
}

plain('a recovery checkpoint and each callback run once, when the batches before them survive', async (b, w) => {
  const seen: Promise<Survivors>[] = []
  const look = (): void => void seen.push(b.survivors())
  w.checkpointer = { begin: () => look }
  w.afterNextRound(look)
  w.afterNextRound(look)
  await b.produce()
  w.checkpointer = null
  await b.produce()
  assert.deepEqual(
    (await Promise.all(seen)).map(({ flushedOffset }) => flushedOffset),
    [11, 11, 11],
  )
})

plain('a log that fails during an fsync acknowledges nothing, and writes no recovery checkpoint', async (b, w) => {
  let isCheckpointed = false
  w.checkpointer = { begin: () => () => (isCheckpointed = true) }
  b.send()
  await b.begin()
  b.fail()
  await b.rest()
  assert.deepEqual([isCheckpointed, b.acknowledged, w.syncedOffset, w.flushedOffset], [false, 10, 10, 10])
})

plain('a recovery checkpoint that cannot begin fails the log', async (b, w) => {
  w.checkpointer = { begin: () => b.fixture.disk.open('/missing').close }
  await assert.rejects(b.produce())
  assert.deepEqual([b.failures, b.fsyncs], [['write ENOENT'], 0])
})

for (const [end, acknowledged] of [['idle', 11] as const, ['close', 10] as const]) {
  plain(`${end} waits for the fsync in flight`, async (b, w) => {
    b.send()
    await b.begin()
    assert.deepEqual([(await b.when(w[end]())).endOffset, b.acknowledged], [11, acknowledged])
  })
}

plain('after a truncation, nothing beyond the new end counts as durable', async (b, w) => {
  b.state.enter('truncating')
  b.state.truncated({ logStartOffset: 4, logEndOffset: 4 })
  w.truncated()
  assert.deepEqual([w.flushedOffset, w.syncedOffset, w.writtenOffset], [4, 4, 4])
})

testsWith({ writeCaching: true })('cached batches become durable when write caching ends', async (b, w) => {
  b.append()
  w.configure(caching(true))
  assert.equal((await b.rest()).endOffset, 10)
  w.configure(caching(false))
  assert.equal((await b.rest()).endOffset, 11)
  w.configure(caching(true))
  w.unsynced.namesChanged()
  w.configure(caching(false))
  await b.rest()
  assert.equal(b.fsyncs, 1, 'a log without cached batches costs no fsync')
})

testsWith({ flushMessages: 2 })(
  'with flush.messages=2, every second write is released only once it survives',
  async (b, w) => {
    const surviving = []
    for (let count = 0; count < 4; count++) {
      b.append()
      surviving.push((await b.when(w.whenWritten())).endOffset)
      assert.equal(w.releasedOffset, b.state.logEndOffset)
    }
    assert.deepEqual(surviving, [10, 12, 12, 14])
  },
)

const timed = testsWith({ flushMs: 50 })

/** Checks that the next fsync begins after exactly this time, and makes every batch durable. */
async function assertFlushesIn(bench: Bench, ms: number): Promise<void> {
  const { fsyncs, fixture } = bench
  await fixture.time.run(ms - 1)
  assert.equal(bench.fsyncs, fsyncs)
  await fixture.time.run(1 + SLOW_MS)
  assert.equal((await bench.survivors()).endOffset, bench.state.logEndOffset)
}

timed('flush.ms counts from the oldest write that is not durable', async (b) => {
  for (let round = 0; round < 2; round++) {
    b.append()
    await b.fixture.time.run(20)
    b.append()
    await assertFlushesIn(b, 30)
  }
})

timed('flush.ms counts neither from an acknowledged write nor from a turn without a write', async (b, w) => {
  await b.produce()
  w.reportWrite()
  await b.fixture.time.run(20)
  b.append()
  await assertFlushesIn(b, 50)
})

timed('flush.ms applies to a write during a round', async (b) => {
  b.send()
  await b.begin()
  b.append()
  assert.equal((await b.rest()).endOffset, 12)
})

timed('an idle writer starts no fsync by itself', async (b, w) => {
  b.append()
  await b.begin()
  await w.idle()
  assert.equal((await b.rest()).endOffset, 10)
})

test('a flush.ms beyond the longest delay of a timer is never reached', async () => {
  for (const [flushMs, endOffset] of [[2 ** 31 - 1, 11] as const, [2 ** 31, 10] as const]) {
    const bench = await open({ flushMs })
    bench.append()
    await bench.begin()
    bench.fixture.time.stall(flushMs)
    assert.equal((await bench.rest()).endOffset, endOffset)
  }
})

const unused = testsWith({ journaled: 0 })

unused('a log uses the journal only once its incarnation survives', async (b, w) => {
  w.journaling!.checkIncarnation()
  assert.ok(await b.isImmediate(w.leaveJournal()))
  b.failNext('create', 'EMFILE')
  const steps = [await b.produce(), await b.produce(), await b.produce()]
  assert.deepEqual(
    steps.map(({ endOffset, flushedOffset, incarnations }) => [endOffset, flushedOffset, incarnations.length]),
    [
      [11, 11, 0],
      [12, 12, 1],
      [13, 12, 1],
    ],
  )
})

const incarnated = testsWith({ journaled: 1 })

incarnated('an incarnation without journal entries continues', async (b, w) => {
  const { incarnations } = await b.survivors()
  assert.ok(await b.isImmediate(w.leaveJournal()))
  assert.deepEqual(await b.produce(), { endOffset: 12, flushedOffset: 11, epochs: [], files: [], incarnations })
})

incarnated('a flush with nothing to do does not wait for a round', async (b, w) => {
  b.addFile()
  b.send()
  await b.begin()
  assert.ok(await b.isImmediate(w.flush()))
})

const journaled = testsWith({ journaled: 2 })

/** What may accompany a batch, and what must survive with it. */
const COMPANIONS: Readonly<Record<string, readonly [(bench: Bench) => unknown, Partial<Survivors>]>> = {
  nothing: [() => {}, { flushedOffset: 11 }],
  'an epoch of the active segment': [(b) => b.epochs.assign(3, 12), { flushedOffset: 11 }],
  'an epoch before the active segment': [(b) => b.epochs.assign(3, 9), { flushedOffset: 13, epochs: [3] }],
  'an added file': [(b) => b.addFile(), { flushedOffset: 13, files: [EXTRA] }],
  'a new name': [(b) => b.addName(), { flushedOffset: 13, files: [EXTRA] }],
  'a new segment': [(b) => b.roll(), { flushedOffset: 13 }],
}

for (const [what, [add, expected]] of Object.entries(COMPANIONS)) {
  const where = expected.flushedOffset === 11 ? 'the journal' : 'its segment'
  journaled(`a batch that comes with ${what} survives in ${where}`, async (b) => {
    const before = await b.survivors()
    add(b)
    assert.deepEqual(await b.produce(), { ...before, endOffset: 13, ...expected })
  })
}

journaled('batches in two segments survive in their segments', async (b) => {
  b.append()
  b.roll()
  assert.equal((await b.produce()).flushedOffset, 14)
})

journaled('a journaled batch is synced without a further fsync, but is not flushed', async (b, w) => {
  assert.deepEqual([await b.isImmediate(w.whenSynced()), w.isFlushed, b.fsyncs], [true, false, 0])
})

journaled('a caller without a new batch waits for the group in flight, and shares its fsync', async (b, w) => {
  b.send()
  await b.begin()
  assert.deepEqual([(await b.when(w.whenSynced())).endOffset, b.fsyncs], [13, 1])
})

journaled('a caller can ask for the segment itself, and the next batch uses the journal again', async (b, w) => {
  assert.equal((await b.when(w.whenFlushed())).flushedOffset, 12)
  const { endOffset, flushedOffset } = await b.produce()
  assert.deepEqual([endOffset, flushedOffset], [13, 12])
})

journaled('a log joins a group only with a due round, and with the batches that are not written yet', async (b, w) => {
  b.hasRealJournal = false
  assert.equal(b.joinGroup(), false)
  b.send()
  // The batches come from the tail.
  b.fixture.isUnreadable = () => true
  assert.deepEqual([b.joinGroup(), b.segments[0]!.isInJournal, b.acknowledged], [true, true, 12])
  w.groupEnded(true)
  assert.deepEqual([b.acknowledged, b.fsyncs], [13, 0])
})

journaled('a log that has changed while it waited for a group fsyncs its own files', async (b) => {
  b.send()
  b.addFile()
  assert.deepEqual([b.joinGroup(), b.fallbacks], [false, 0])
  const { flushedOffset, files } = await b.rest()
  assert.deepEqual([flushedOffset, files, b.acknowledged], [13, [EXTRA], 13])
})

journaled('without a group, a batch survives in its segment', async (b, w) => {
  b.send()
  w.joinGroup(null)
  assert.deepEqual([(await b.rest()).flushedOffset, b.acknowledged, b.fallbacks], [13, 13, 1])
})

journaled('after a failed group, its batches and later ones survive in their segment', async (b, w) => {
  b.send()
  b.joinGroup()
  b.append()
  w.groupEnded(false)
  assert.deepEqual([(await b.rest()).flushedOffset, b.acknowledged, b.fallbacks], [14, 14, 1])
})

journaled('a request for the segment outlasts a failed group', async (b, w) => {
  b.send()
  b.joinGroup()
  const flushing = w.whenFlushed()
  w.groupEnded(false)
  b.append()
  assert.equal((await b.when(flushing)).flushedOffset, 14)
})

/** Requests a round for a batch that is no longer in the tail. */
function sendEvicted(bench: Bench): void {
  bench.send()
  bench.writer.writeNow()
  bench.tail.clear()
}

journaled('a batch that has left the tail survives in the journal', async (b) => {
  sendEvicted(b)
  const { endOffset, flushedOffset } = await b.rest()
  assert.deepEqual([endOffset, flushedOffset], [13, 11])
})

journaled('a batch that another process has cut from the segment is not acknowledged', async (b) => {
  sendEvicted(b)
  b.segments[0]!.file.truncate(0)
  await b.rest()
  assert.deepEqual([b.failures, b.acknowledged], [['read EIO'], 12])
})

journaled('a batch that cannot be read for its group is not acknowledged', async (b) => {
  sendEvicted(b)
  b.fixture.isUnreadable = () => true
  assert.equal(b.joinGroup(), false)
  await b.rest()
  assert.deepEqual([b.failures, b.acknowledged, b.fsyncs], [['read EIO'], 12, 0])
})

journaled('a flush ends when the journal is no longer needed, and needs at most one fsync for that', async (b, w) => {
  for (const endOffset of [12, 13]) {
    b.fsyncs = 0
    const both = await Promise.all([w.flush().then(() => b.survivors()), b.when(w.flush())])
    assert.deepEqual(
      both.map(({ flushedOffset }) => flushedOffset),
      [endOffset, endOffset],
    )
    assert.deepEqual([w.isFlushed, b.segments[0]!.isInJournal, await b.isImmediate(w.flush())], [true, false, true])
    assert.equal(b.fsyncs, 1)
    await b.produce()
  }
})

journaled('a log that is being removed needs no flush', async (b, w) => {
  w.isAbandoned = true
  assert.deepEqual([w.isFlushed, await b.isImmediate(w.flush()), b.fsyncs], [true, true, 0])
})

for (const moment of ['before', 'during']) {
  journaled(`a log that fails ${moment} a flush still needs the journal`, async (b, w) => {
    if (moment === 'before') b.fail()
    const flushing = w.flush()
    b.fail()
    await b.when(flushing)
    assert.deepEqual([w.isFlushed, b.fsyncs], [false, moment === 'before' ? 0 : 1])
  })
}

journaled('a failed flush fails the log, which still needs the journal', async (b, w) => {
  b.failNext('sync', 'EIO')
  const { endOffset } = await b.when(w.flush())
  assert.deepEqual([endOffset, w.isFlushed, b.failures], [12, false, ['sync EIO']])
})

journaled('a flush does not wait for a group', async (b, w) => {
  b.fixture.syncMs = (path) => (path.includes('journal') ? SLOW_MS : FAST_MS)
  b.send()
  await b.begin()
  await b.when(w.flush())
  assert.deepEqual([w.flushedOffset, b.acknowledged], [12, 12])
})

journaled('a flush shares the fsync of the segment that is in flight', async (b, w) => {
  void w.whenFlushed()
  await b.begin()
  assert.deepEqual([(await b.when(w.flush())).flushedOffset, b.fsyncs], [12, 1])
})

journaled(
  'a round is not acknowledged if the flush before it fails, although a second fsync would succeed',
  async (b, w) => {
    const { file } = b.segments[0]!
    const sync = file.sync.bind(file)
    file.sync = async () => {
      file.sync = sync
      await b.fixture.time.sleep(SLOW_MS)
      b.failNext('sync', 'EIO')
      await sync()
    }
    void w.flush()
    b.addFile()
    await assert.rejects(b.produce())
    assert.deepEqual([b.acknowledged, (await b.rest()).files], [12, []])
  },
)

journaled('idle waits for a flush', async (b, w) => {
  void w.flush()
  assert.equal((await b.when(w.idle())).flushedOffset, 12)
})

journaled('after a flush has missed the incarnation file, the next batch survives with a new one', async (b, w) => {
  b.removeIncarnation()
  await b.when(w.flush())
  const { flushedOffset, incarnations } = await b.produce()
  assert.deepEqual([flushedOffset, incarnations.length], [13, 1])
})

for (const isGone of [false, true]) {
  journaled(
    `after leaving, no replay can change the log${isGone ? ', even if the incarnation file is gone' : ''}`,
    async (b, w) => {
      const [old] = (await b.survivors()).incarnations
      if (isGone) b.removeIncarnation()
      const { flushedOffset, incarnations } = await b.when(w.leaveJournal())
      assert.deepEqual([flushedOffset, incarnations.includes(old!)], [12, false])
    },
  )
}

journaled('a log that cannot remove its incarnation file fails', async (b, w) => {
  b.failNext('remove', 'EIO')
  await assert.rejects(b.when(w.leaveJournal()))
  assert.deepEqual(b.failures, ['change EIO'])
})

for (const moment of ['before', 'after']) {
  journaled(
    `a log that fails ${moment} its last flush retains the incarnation file that a replay needs`,
    async (b, w) => {
      const [old] = (await b.survivors()).incarnations
      if (moment === 'before') b.failNext('sync', 'EIO')
      else b.state.observer!.synced = () => b.fail()
      await assert.rejects(b.when(w.leaveJournal()))
      b.fixture.disk.syncDirectory(DIRECTORY)
      const { endOffset, incarnations } = await b.survivors()
      assert.deepEqual([endOffset, incarnations.includes(old!)], [12, true])
    },
  )
}

test('the batches of one turn share one callback and one write', async () => {
  const bench = await open({})
  const { time, disk } = bench.fixture
  const [callbacks, operations] = [time.callbacks, disk.operations]
  for (let count = 0; count < 3; count++) bench.append()
  await time.settle()
  assert.deepEqual([time.callbacks - callbacks, disk.operations - operations], [1, 1])
})

test('more than 512 KiB are written before the turn ends', async () => {
  const bench = await open({})
  const overheadBytes = testBatch({ valueBytes: 16_000 }).length - 16_000
  const batch = testBatch({ valueBytes: UNWRITTEN_BYTES_MAX / 32 - overheadBytes })
  for (let count = 0; count < 32; count++) bench.append(batch)
  assert.equal(bench.writer.writtenOffset, 10)
  bench.append()
  assert.deepEqual([bench.writer.writtenOffset, bench.segments[0]!.writtenBytes], [43, bench.segments[0]!.bytes])
})
