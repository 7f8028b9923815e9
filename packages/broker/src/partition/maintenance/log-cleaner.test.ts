import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventLoopThreads } from '@ottla/base/threads'
import { readRecords } from '@ottla/protocol/records'
import { TailBudget } from '@ottla/storage'
import { keyedBatch } from '@ottla/storage/testing/compaction-fixture.ts'
import { readBatches } from '@ottla/storage/testing/log-fixture.ts'
import { brokerConfig } from '../../testing/broker-fixture.ts'
import { NOW_MS, PartitionsFixture, type TestTopic } from '../../testing/partitions-fixture.ts'
import type { Partition } from '../partition.ts'
import { LogCleaner } from './log-cleaner.ts'

const BACKOFF_MS = 15_000
const COMPACTED = { 'cleanup.policy': 'compact', 'internal.segment.bytes': '400' }

function topic(name: string, configs: { readonly [name: string]: string }): TestTopic {
  return { id: name, name, configs: { ...COMPACTED, ...configs } }
}

class Fixture extends PartitionsFixture {
  /** The dynamic broker settings, which tests change while the cleaner is running. */
  dynamic: { readonly [name: string]: string } = {}
  cleaner!: LogCleaner

  constructor(settings: { readonly [name: string]: string } = {}) {
    super()
    this.config = brokerConfig(settings)
  }

  override async open(topics: readonly TestTopic[]): Promise<void> {
    await super.open(topics, {
      tail: new TailBudget(1 << 16),
      onGone: (partition) => this.cleaner.forget(partition),
      onFailure: (error) => assert.fail(String(error)),
    })
    this.cleaner = this.cleanerOf(() => this.partitions.all())
    this.cleaner.start()
  }

  cleanerOf(all: () => Iterable<Partition>): LogCleaner {
    const { disk, time, logger, partitions, config } = this
    return new LogCleaner({
      partitions: { all, isMoving: () => false, checkpointsOf: (partition) => partitions.checkpointsOf(partition) },
      clock: time,
      timers: time,
      logger,
      config: () => config.withDynamic({ cluster: new Map(Object.entries(this.dynamic)) }),
      mapBytesMax: () => 1 << 24,
      threads: new EventLoopThreads({ disk, clock: time, timers: time }),
    })
  }

  /** Stops the broker. With `isClean`, the shutdown is clean, so logs are opened lazily after the next start. */
  override async stop({ isClean = false } = {}): Promise<void> {
    await this.until(this.cleaner[Symbol.asyncDispose]())
    await super.stop()
    if (isClean) this.directories[0]!.endUse(1)
  }

  /** Writes each record as a separate batch. About four batches fill a segment. */
  async write(name: string, texts: readonly string[], timestampMs = this.time.wallMs()): Promise<void> {
    const { log } = this.find(name)
    for (const text of texts) {
      const [key, value] = text.split('=')
      log.append(keyedBatch([{ key: key!, value: value || null, timestampMs }]), 0, {
        leaderEpoch: 0,
        appendTimeMs: this.time.wallMs(),
      })
    }
    log.roll()
    await this.until(log.whenSynced())
  }

  async keys(name: string): Promise<string[]> {
    const batches = await this.until(readBatches(this.find(name).log))
    return batches.flatMap((batch) => readRecords(batch)).map(({ key }) => String(key))
  }

  /** The size of the log in bytes. */
  bytes(name: string): number {
    return this.find(name).log.bytes
  }

  checkpoint(): string {
    const path = '/data/cleaner-offset-checkpoint'
    return this.disk.exists(path) ? String(this.disk.readFile(path)) : ''
  }

  /** Advances the clock by one backoff interval, and then runs a complete cleaning round. */
  async round(): Promise<void> {
    await this.time.run(BACKOFF_MS)
    await this.until(this.cleaner.clean())
  }
}

function times(count: number, text: string): string[] {
  return Array.from({ length: count }, (_, index) => `${text}${index}`)
}

test('compacts a log above the minimum dirty ratio, and checkpoints the cleaner offset in Kafka’s format', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', {})])
  await fixture.write('t', times(20, 'a='))
  const before = fixture.bytes('t')
  await fixture.round()
  assert.ok(fixture.bytes('t') < before / 4)
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 20\n')
  assert.equal(fixture.cleaner.runs.value, 1)
  assert.equal(fixture.cleaner.recordsRead.value, 20)
  assert.equal(fixture.cleaner.recordsKept.value, 1)
  await fixture.stop()
})

test('skips a log below the minimum dirty ratio, and later resumes compaction at the checkpoint, even after a restart', async () => {
  const fixture = new Fixture()
  const topics = [topic('t', { 'min.cleanable.dirty.ratio': '0.5' })]
  await fixture.open(topics)
  await fixture.write(
    't',
    times(20, 'k=').map((text, index) => text.replace('k', `k${index}`)),
  )
  await fixture.round()
  assert.equal(fixture.cleaner.runs.value, 1)
  await fixture.stop()
  await fixture.open(topics)
  await fixture.write('t', ['k0=new'])
  await fixture.round()
  assert.equal(fixture.cleaner.runs.value, 0, 'only one twentieth of the log is dirty')
  assert.ok(fixture.cleaner.dirtyRatioMax.value > 0 && fixture.cleaner.dirtyRatioMax.value < 0.1)
  await fixture.write('t', times(30, 'k1='))
  await fixture.round()
  assert.equal(fixture.cleaner.runs.value, 1)
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 51\n')
  await fixture.stop()
})

test('cleans the dirtiest log first, and all eligible logs in one round', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('clean', {}), topic('dirty', {}), topic('deleted', { 'cleanup.policy': 'delete' })])
  await fixture.write('clean', times(8, 'a='))
  await fixture.round()
  await fixture.write('clean', times(40, 'a='))
  await fixture.write('dirty', times(8, 'a='))
  await fixture.write('deleted', times(8, 'a='))
  await fixture.round()
  const cleaned = fixture.logger.lines.filter(({ message }) => message === 'Compacted a log')
  assert.deepEqual(
    cleaned.map(({ fields }) => fields['topic']),
    ['clean', 'dirty', 'clean'],
  )
  await fixture.stop()
})

test('records younger than min.compaction.lag.ms are not compacted', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', { 'min.compaction.lag.ms': '60000', 'max.compaction.lag.ms': '70000000' })])
  await fixture.write('t', times(8, 'a='), NOW_MS - 60_000)
  await fixture.write('t', times(8, 'b='), NOW_MS)
  await fixture.round()
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 8\n')
  await fixture.time.run(60_000)
  await fixture.round()
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 16\n')
  await fixture.stop()
})

test('uses the segment’s modification time as the age of records without a timestamp', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', { 'min.compaction.lag.ms': '60000', 'max.compaction.lag.ms': '70000000' })])
  await fixture.write('t', times(8, 'a='), -1)
  await fixture.round()
  assert.equal(fixture.checkpoint(), '')
  await fixture.time.run(60_000)
  await fixture.round()
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 8\n')
  await fixture.stop()
})

test('a record with a future timestamp blocks compaction no longer than min.compaction.lag.ms', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', { 'min.compaction.lag.ms': '60000', 'max.compaction.lag.ms': '70000000' })])
  await fixture.write('t', times(8, 'a='), NOW_MS + 1e12)
  await fixture.write('t', times(8, 'b='))
  await fixture.round()
  assert.equal(fixture.checkpoint(), '')
  await fixture.time.run(60_000)
  await fixture.round()
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 16\n')
  await fixture.stop()
})

test('compacts a record older than max.compaction.lag.ms, even in the active segment', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', { 'max.compaction.lag.ms': '60000', 'min.cleanable.dirty.ratio': '1' })])
  const { log } = fixture.find('t')
  const batch = keyedBatch([{ key: 'a', value: '1' }])
  log.append(batch, 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
  log.append(batch, 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
  await fixture.until(log.whenSynced())
  await fixture.round()
  assert.equal(log.segmentCount, 1)
  await fixture.time.run(60_000)
  await fixture.round()
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 2\n')
  await fixture.stop()
})

const KEEPING = { 'delete.retention.ms': '1000', 'min.cleanable.dirty.ratio': '0' }

function replicated(isr: number[], partitionEpoch: number): TestTopic {
  return { ...topic('t', KEEPING), replicas: [1, 2], isr, partitionEpoch }
}

test('removes an expired tombstone only while all replicas are in sync, including those being added by a reassignment', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', KEEPING)])
  await fixture.write('t', ['a=1', 'a='])
  await fixture.round()
  fixture.publish([replicated([1], 1)])
  await fixture.write('t', ['b=1'])
  await fixture.round()
  assert.deepEqual(await fixture.keys('t'), ['a', 'b'])
  assert.equal(fixture.cleaner.keepingDeletionsCount, 1)
  assert.ok(fixture.logger.lines.some(({ level, fields }) => level === 'warn' && String(fields['replicas']) === '2'))
  await fixture.write('t', ['c=1'])
  fixture.publish([replicated([1, 2], 2)])
  await fixture.round()
  assert.deepEqual(await fixture.keys('t'), ['b', 'c'])
  assert.equal(fixture.cleaner.keepingDeletionsCount, 0)
  await fixture.stop()
})

test('retains a tombstone for an offline replica for at most three days, and writes a checkpoint before removing the tombstone', async () => {
  const fixture = new Fixture({ 'log.cleaner.backoff.ms': '7200000' })
  await fixture.open([topic('t', KEEPING)])
  const cleanAfter = async (record: string) => {
    await fixture.write('t', [record])
    const cleaning = fixture.cleaner.clean()
    await fixture.time.run(100)
    await fixture.until(cleaning)
    return fixture.keys('t')
  }
  await fixture.write('t', ['a=1'])
  await cleanAfter('a=')
  fixture.publish([replicated([1], 1)])
  await fixture.time.run(60 * 60 * 1000)
  fixture.time.jumpWall((3 * 24 - 1) * 60 * 60 * 1000)
  assert.deepEqual(await cleanAfter('b=1'), ['a', 'b'])
  await fixture.time.run(1000)
  const note = '/data/removed-deletions-offset-checkpoint'
  fixture.disk.failNext({ operation: 'create', path: `${note}.tmp`, code: 'ENOSPC' })
  assert.deepEqual(await cleanAfter('c=1'), ['a', 'b', 'c'])
  assert.deepEqual(await cleanAfter('d=1'), ['b', 'c', 'd'])
  assert.equal(String(fixture.disk.readFile(note)), '0\n1\nt 0 2\n')
  await fixture.stop()
})

test('an uncleanable log is reported and skipped, and other logs are still compacted', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('broken', {}), topic('whole', {})])
  await fixture.write('broken', times(8, 'a='))
  await fixture.write('whole', times(8, 'a='))
  const file = fixture.disk.open('/data/broken-0/00000000000000000000.log')
  file.write(Buffer.from('?'), 65)
  file.close()
  await fixture.round()
  await fixture.round()
  assert.equal(fixture.cleaner.uncleanableCount, 1)
  assert.equal(fixture.cleaner.failures.value, 1, 'the compaction is not retried')
  assert.equal(fixture.checkpoint(), '0\n1\nwhole 0 8\n')
  assert.ok(fixture.logger.lines.some(({ level, fields }) => level === 'error' && fields['topic'] === 'broken'))
  await fixture.stop()
})

test('a compaction that failed on a full disk is retried', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', {})])
  await fixture.write('t', times(8, 'a='))
  fixture.disk.failNext({ operation: 'write', path: '/data/t-0/00000000000000000000.log.cleaned', code: 'ENOSPC' })
  await fixture.round()
  assert.equal(fixture.cleaner.failures.value, 1)
  assert.equal(fixture.cleaner.uncleanableCount, 0)
  await fixture.round()
  assert.equal(fixture.cleaner.runs.value, 1)
  assert.ok(!fixture.disk.list('/data/t-0').some(({ name }) => name.endsWith('.cleaned')))
  await fixture.stop()
})

test('deleting a topic during its compaction succeeds, and does not affect a new topic with the same name', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', {})])
  await fixture.write('t', times(40, 'a='))
  const cleaning = fixture.cleaner.clean()
  for (let turns = 0; turns < 3; turns++) fixture.time.turn()
  fixture.publish([])
  fixture.publish([{ ...topic('t', {}), id: 'second' }])
  await fixture.until(cleaning)
  await fixture.until(fixture.partitions.opened())
  const second = fixture.find('second')
  assert.equal(second.log.logEndOffset, 0)
  assert.equal(fixture.cleaner.runs.value, 0)
  assert.equal(fixture.cleaner.uncleanableCount, 0)
  await fixture.stop()
})

test('retains all records if compaction is disabled for a topic while its log is being compacted', async () => {
  const fixture = new Fixture({ 'log.cleaner.io.max.bytes.per.second': '1000' })
  await fixture.open([topic('t', {})])
  await fixture.write('t', times(40, 'a='))
  const bytes = fixture.bytes('t')
  const cleaning = fixture.cleaner.clean()
  await fixture.time.run(bytes - 500)
  fixture.publish([topic('t', { 'cleanup.policy': 'delete', 'retention.ms': '-1' })])
  await fixture.time.run(bytes * 2)
  await fixture.until(cleaning)
  assert.deepEqual([fixture.bytes('t'), fixture.cleaner.runs.value, fixture.checkpoint()], [bytes, 0, ''])
  await fixture.stop()
})

test('the cleaner does not compact when disabled, and leaks no files or timers when stopped', async () => {
  const off = new Fixture({ 'log.cleaner.enable': 'false' })
  await off.open([topic('t', {})])
  await off.write('t', times(8, 'a='))
  await off.time.run(BACKOFF_MS * 3)
  assert.equal(off.cleaner.runs.value, 0)
  await off.stop()
  const stopped = new Fixture()
  await stopped.open([topic('t', {})])
  await stopped.write('t', times(40, 'a='))
  stopped.time.advance(BACKOFF_MS)
  stopped.time.turn()
  await stopped.stop()
  assert.equal(stopped.time.pendingTimers, 0)
  assert.ok(!stopped.disk.list('/data/t-0').some(({ name }) => name.endsWith('.cleaned')))
})

test('compaction reads no faster than log.cleaner.io.max.bytes.per.second', async () => {
  const fixture = new Fixture({ 'log.cleaner.io.max.bytes.per.second': '1000' })
  await fixture.open([topic('t', {})])
  await fixture.write('t', times(40, 'a='))
  const bytes = fixture.bytes('t')
  const cleaning = fixture.cleaner.clean()
  await fixture.time.run(bytes - 500)
  assert.equal(fixture.cleaner.runs.value, 0, 'building the key map alone takes one second per thousand bytes')
  await fixture.time.run(bytes * 2)
  await fixture.until(cleaning)
  assert.equal(fixture.cleaner.runs.value, 1)
  await fixture.stop()
})

for (const factor of ['90', '1', '0', '-1', '1000']) {
  test(`log.cleaner.io.buffer.load.factor=${factor} does not break compaction`, async () => {
    const fixture = new Fixture({ 'log.cleaner.io.buffer.load.factor': factor })
    await fixture.open([topic('t', {})])
    await fixture.write('t', times(40, 'a='))
    await fixture.round()
    assert.deepEqual([fixture.cleaner.runs.value, fixture.cleaner.uncleanableCount], [1, 0])
    await fixture.stop()
  })
}

test('log.cleaner.io.max.bytes.per.second=0 means no limit', async () => {
  const fixture = new Fixture({ 'log.cleaner.io.max.bytes.per.second': '0' })
  await fixture.open([topic('t', {})])
  await fixture.write('t', times(40, 'a='))
  await fixture.round()
  assert.equal(fixture.cleaner.runs.value, 1)
  await fixture.stop()
})

test('log.cleaner.threads=0 pauses a running cleaner, and log.cleaner.threads=1 resumes it', async () => {
  const fixture = new Fixture({ 'log.cleaner.threads': '0' })
  await fixture.open([topic('t', {})])
  for (const [threads, runs] of [
    ['0', 0],
    ['1', 1],
    ['0', 1],
  ] as const) {
    fixture.dynamic = { 'log.cleaner.threads': threads }
    await fixture.write('t', times(40, 'a='))
    await fixture.time.run(BACKOFF_MS * 2)
    assert.equal(fixture.cleaner.runs.value, runs)
  }
  await fixture.stop()
})

test('skips a log that is truncated while the cleaner is selecting logs to compact', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', {})])
  await fixture.write('t', ['a=1', 'b=1', 'c=1', 'd=1', 'e=1', 'f=1', 'g=1', 'h=1'])
  await fixture.round()
  await fixture.write('t', times(12, 'z='))
  const partition = fixture.find('t')
  const { log } = partition
  const truncateMeanwhile = async () => {
    fixture.directories[0]!.checkpoints.cleanerOffsets.set('t', 0, 4)
    await log.changes.truncateTo(4)
    for (const key of ['a', 'b', 'c', 'd', ...times(8, 'x')]) {
      log.append(keyedBatch([{ key, value: '2' }]), 0, { leaderEpoch: 1, appendTimeMs: NOW_MS })
    }
    log.roll()
    await log.whenSynced()
    return { firstMs: -1, largestMs: -1 }
  }
  const other = {
    rules: { compacted: true, compaction: { maxLagMs: 1 } },
    isOffline: false,
    mayDelete: async () => true,
    log: { isUsable: true, segmentCount: 1, activeBaseOffset: 0, segmentTimestamps: truncateMeanwhile },
  } as unknown as Partition
  const all = [partition, other]
  await fixture.until(fixture.cleanerOf(() => all.splice(0)).clean())
  await fixture.round()
  const offsets = (await fixture.until(readBatches(log))).filter((batch) => batch.readInt32BE(57) > 0)
  assert.equal(Number(offsets[0]!.readBigInt64BE(0)), 4, 'only the newest record of key a is left')
  await fixture.stop()
})

test('reads producer state only for logs with a sealed segment, and yields to the event loop between reads', async () => {
  const fixture = new Fixture()
  const names = times(4, 'long').concat(times(4, 'short'))
  const topics = names.map((name) => topic(name, { 'min.cleanable.dirty.ratio': '1' }))
  await fixture.open(topics)
  for (const name of names) {
    const batch = keyedBatch([{ key: 'a', value: '1' }], { producerId: 7, producerEpoch: 0, baseSequence: 0 })
    const { log } = fixture.find(name)
    log.append(batch, 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
    if (name.startsWith('long')) log.roll()
    await fixture.until(log.whenSynced())
  }
  await fixture.stop({ isClean: true })
  await fixture.open(topics)
  const { disk, time } = fixture
  const readFile = disk.readFile.bind(disk)
  let readInTurn = 0
  const reads: string[] = []
  disk.readFile = (path) => {
    if (path.endsWith('.snapshot')) {
      reads.push(path)
      assert.ok(++readInTurn <= 2, 'at most two slow reads run in one event loop iteration')
      time.endOfTurn(() => {
        readInTurn = 0
      })
      time.stall(6)
    }
    return readFile(path)
  }
  await fixture.until(fixture.cleaner.clean())
  assert.equal(reads.length, 4)
  assert.ok(reads.every((path) => path.includes('long')))
  await fixture.stop()
})

test('a log is compacted only with confirmed settings that still ask for it', async () => {
  // biome-ignore format: a table
  const rows: [name: string, isConfirmed: boolean, policy: string, records: number][] = [
    ['the settings are confirmed', true, 'compact', 1],
    ['the metadata store is unreachable', false, 'compact', 6],
    ['the confirmation disables compaction', true, 'delete', 6],
  ]
  for (const [name, isConfirmed, policy, records] of rows) {
    const one = new Fixture()
    const confirm = async () => {
      await one.time.sleep(10)
      one.publish([topic('a', { 'cleanup.policy': policy })])
      return isConfirmed
    }
    one.cluster = { ...one.cluster, confirm }
    await one.open([topic('a', {})])
    await one.write('a', times(6, 'k='))
    await one.round()
    assert.equal((await one.keys('a')).length, records, name)
    await one.stop()
  }
})
