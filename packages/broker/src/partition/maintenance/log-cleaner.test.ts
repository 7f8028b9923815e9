import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { EventLoopThreads, JobError } from '@ottla/base/threads'
import { readRecords } from '@ottla/protocol/records'
import { LogOfflineError, TailBudget } from '@ottla/storage'
import { keyedBatch } from '@ottla/storage/testing/compaction-fixture.ts'
import { readBatches } from '@ottla/storage/testing/log-fixture.ts'
import { brokerConfig } from '../../testing/broker-fixture.ts'
import { NOW_MS, PartitionsFixture, type TestTopic } from '../../testing/partitions-fixture.ts'
import type { Partition } from '../partition.ts'
import { LogCleaner, limitsOf } from './log-cleaner.ts'

const BACKOFF_MS = 15_000
const SCANS_MAX = 50
const COMPACTED = { 'cleanup.policy': 'compact', 'internal.segment.bytes': '400' }

function topic(name: string, configs: { readonly [name: string]: string }): TestTopic {
  return { id: name, name, configs: { ...COMPACTED, ...configs } }
}

class Fixture extends PartitionsFixture {
  /** The dynamic broker settings, which tests change while the cleaner is running. */
  dynamic: { readonly [name: string]: string } = {}
  cleaner!: LogCleaner
  isMoving = false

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

  /** No test needs longer, and a cleaner that never ends then fails the test quickly. */
  override until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise, { withinMs: 6000 })
  }

  events(level: string): unknown[] {
    return this.logger.lines.filter((line) => line.level === level).map(({ fields }) => fields['event'])
  }

  cleanerOf(all: () => Iterable<Partition>): LogCleaner {
    const { disk, time, logger, partitions, config } = this
    let scans = 0
    const bounded = () => (++scans > SCANS_MAX ? assert.fail('The cleaner does not come to rest') : all())
    return new LogCleaner({
      partitions: {
        all: bounded,
        isMoving: () => this.isMoving,
        checkpointsOf: (partition) => partitions.checkpointsOf(partition),
      },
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

/** A topic with six values of one key, which a compaction reduces to one. */
async function dirty(settings: { readonly [name: string]: string } = {}): Promise<Fixture> {
  const fixture = new Fixture(settings)
  await fixture.open([topic('t', {})])
  await fixture.write('t', times(6, 'a='))
  fixture.logger.lines.length = 0
  return fixture
}

test('the cleaner threads share the key map and the read buffer, and the load factor is a fraction or a percentage', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', { 'delete.retention.ms': '5000' })])
  // biome-ignore format: a table
  const rows: [threads: number, bufferBytes: number, factor: string, mapBytesMax: number, readBytes: number, mapLoadFactor: number][] = [
    [1, 524_288, '0.5', 9000, 262_144, 0.5],
    [0, 524_288, '1', 9000, 262_144, 1],
    [4, 524_288, '75', 2250, 65_536, 0.75],
    [2, 1000, '100', 4500, 16_384, 1],
    [1, 1000, '101', 9000, 16_384, 0.9],
    [1, 1000, '0', 9000, 16_384, 0.9],
  ]
  for (const [threads, bufferBytes, factor, ...expected] of rows) {
    const config = brokerConfig({
      'log.cleaner.threads': `${threads}`,
      'log.cleaner.io.buffer.size': `${bufferBytes}`,
      'log.cleaner.io.buffer.load.factor': factor,
    })
    const { mapBytesMax, readBytes, mapLoadFactor, deleteRetentionMs, segmentBytes } = limitsOf(
      fixture.find('t'),
      config,
      9000,
    )
    assert.deepEqual([mapBytesMax, readBytes, mapLoadFactor, deleteRetentionMs, segmentBytes], [...expected, 5000, 400])
  }
})

test('a shortage postpones a compaction, an offline log is skipped, and any other failure makes the log uncleanable', async () => {
  const shortages = ['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE', 'ENOMEM'].map(
    (code) => new DiskError('Cannot write', code),
  )
  // biome-ignore format: a table
  const rows: (readonly [error: Error, failures: number, uncleanable: number])[] = [
    ...shortages.map((error) => [error, 1, 0] as const),
    [new JobError('Cannot write', { code: 'ENOSPC' }), 1, 0],
    [new DiskError('Cannot write', 'EIO'), 1, 1],
    [Object.assign(new TypeError('a bug'), { code: 'ENOSPC' }), 1, 1],
    [new LogOfflineError('offline'), 0, 0],
  ]
  const fixture = await dirty()
  const partition = fixture.find('t')
  const { compactableBelow } = partition.log
  // The first call examines the log, and the second begins its compaction.
  for (const failingCall of [1, 2]) {
    for (const [error, failures, uncleanable] of rows) {
      const cleaner = fixture.cleanerOf(() => [partition])
      let calls = 0
      partition.log.compactableBelow = (offset) => {
        if (++calls === failingCall) throw error
        return compactableBelow.call(partition.log, offset)
      }
      await fixture.until(cleaner.clean())
      assert.deepEqual(
        [cleaner.failures.value, cleaner.uncleanableCount, cleaner.runs.value],
        [failures, uncleanable, 0],
      )
      fixture.logger.lines.length = 0
      cleaner.forget(partition)
      const subjects = fixture.logger.lines.map(({ fields }) => fields['subject'])
      assert.deepEqual([cleaner.uncleanableCount, subjects], [0, Array(uncleanable).fill('t-0')])
    }
  }
})

test('a log that is moving, offline, truncated or no longer wanted is not compacted, whenever that happens', async () => {
  const offline = (one: Fixture) => one.find('t').log.takeOffline(new DiskError('Cannot write', 'EIO'))
  const failed = (one: Fixture) => Object.defineProperty(one.find('t'), 'isOffline', { value: true })
  type Moment = 'before' | 'after its examination' | 'during its compaction'
  // biome-ignore format: a table
  const rows: [name: string, moment: Moment, act: (one: Fixture, cleaner: LogCleaner) => unknown, runs: number][] = [
    ['nothing happens', 'before', () => {}, 1],
    ['it moves', 'before', (one) => (one.isMoving = true), 0],
    ['it goes offline', 'before', offline, 0],
    ['it goes offline', 'after its examination', offline, 0],
    ['its partition fails', 'after its examination', failed, 0],
    ['it is truncated', 'after its examination', (one) => (one.find('t').log.isTruncatedSince = () => true), 0],
    ['the cleaner stops', 'after its examination', (_, cleaner) => cleaner[Symbol.asyncDispose](), 0],
    ['the cleaner stops', 'during its compaction', (_, cleaner) => cleaner[Symbol.asyncDispose](), 0],
    ['it leaves the broker', 'during its compaction', (one, cleaner) => cleaner.forget(one.find('t')), 0],
    ['another partition leaves the broker', 'during its compaction', (_, cleaner) => cleaner.forget({} as Partition), 1],
  ]
  for (const [name, moment, act, runs] of rows) {
    const one = await dirty()
    const partition = one.find('t')
    const { log } = partition
    const bytes = log.bytes
    const at = (reached: Moment) => void (reached === moment && act(one, cleaner))
    const cleaner = one.cleanerOf(function* () {
      at('before')
      yield partition
      at('after its examination')
    })
    let began = 0
    log.changes.removeCleanedFiles = () => void (began++ === 0 && at('during its compaction'))
    await one.until(cleaner.clean())
    const expected = [runs, runs === 1, runs === 1 || moment === 'during its compaction', 0]
    assert.deepEqual(
      [cleaner.runs.value, log.bytes < bytes, began > 0, cleaner.failures.value],
      expected,
      `${name} ${moment}`,
    )
  }
})

test('an overdue active segment is rolled, unless its partition is offline', async () => {
  for (const isOffline of [false, true]) {
    const fixture = new Fixture()
    await fixture.open([topic('t', { 'max.compaction.lag.ms': '1000' })])
    const partition = fixture.find('t')
    const { log } = partition
    log.append(keyedBatch([{ key: 'a', value: '1', timestampMs: NOW_MS - 2000 }]), 0, {
      leaderEpoch: 0,
      appendTimeMs: NOW_MS,
    })
    await fixture.until(log.whenSynced())
    Object.defineProperty(partition, 'isOffline', { value: isOffline })
    await fixture.until(fixture.cleaner.clean())
    assert.equal(log.segmentCount, isOffline ? 1 : 2)
  }
})

test('a log that is still dirty after its compaction is compacted again in the same round', async () => {
  const fixture = await dirty()
  let scans = 0
  const cleaner = fixture.cleanerOf(() => {
    if (++scans === 2) fixture.directories[0]!.checkpoints.cleanerOffsets.set('t', 0, 0)
    return [fixture.find('t')]
  })
  await fixture.until(cleaner.clean())
  assert.equal(cleaner.runs.value, 2)
})

test('a scan of many logs takes no long turn', async () => {
  const fixture = await dirty()
  const { time } = fixture
  await time.run(100)
  let examined = 0
  const mayDelete = async () => {
    examined++
    time.stall(1)
    return false
  }
  const all = Array.from({ length: 50 }, () => ({ rules: { compacted: true }, mayDelete }) as unknown as Partition)
  const cleaning = fixture.cleanerOf(() => all).clean()
  assert.ok((await time.longestTurnMs()) < 5)
  await fixture.until(cleaning)
  assert.equal(examined, 50)
})

test('tombstones that are retained briefly while all replicas are in sync are not logged', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('t', KEEPING)])
  await fixture.write('t', ['a='])
  await fixture.round()
  await fixture.write('t', ['b=1'])
  fixture.publish([replicated([1, 2], 1)])
  await fixture.time.run(2000)
  await fixture.until(fixture.cleaner.clean())
  assert.deepEqual(
    [
      await fixture.keys('t'),
      fixture.cleaner.runs.value,
      fixture.events('info').includes('cleaner.tombstones-retained'),
    ],
    [['a', 'b'], 2, false],
  )
})

test('the first of equally dirty logs is compacted first, and its progress is durable when the round ends', async () => {
  const fixture = new Fixture()
  await fixture.open([topic('a', {}), topic('b', {})])
  for (const name of ['a', 'b']) await fixture.write(name, times(6, 'k='))
  await fixture.until(fixture.cleaner.clean())
  assert.equal(fixture.checkpoint(), '0\n2\na 0 6\nb 0 6\n')
  assert.equal(fixture.text('/data/removed-deletions-offset-checkpoint'), '0\n2\na 0 0\nb 0 0\n')
})

for (const name of ['removed-deletions-offset-checkpoint', 'cleaner-offset-checkpoint']) {
  test(`a stop waits until ${name} is durable, and the cleaner offset is not saved earlier`, async () => {
    const fixture = await dirty()
    const { cleaner, disk, time } = fixture
    disk.holdSyncs(`/data/${name}.tmp`)
    void cleaner.clean()
    await time.untilTrue(() => cleaner.runs.value === 1, 6000)
    let isStopped = false
    const stopping = cleaner[Symbol.asyncDispose]().then(() => (isStopped = true))
    await time.run(1000)
    assert.deepEqual([isStopped, fixture.checkpoint()], [false, ''])
    disk.releaseSyncs()
    await fixture.until(stopping)
    assert.equal(fixture.checkpoint(), '0\n1\nt 0 6\n')
  })
}

test('only the first partition that retains tombstones for an out-of-sync replica is logged, and all are counted', async () => {
  const fixture = new Fixture()
  const names = ['none', 'first', 'second', 'third']
  const topics = (replicas: number[], partitionEpoch: number) =>
    names.map((name) => ({ ...topic(name, KEEPING), replicas, isr: [1], partitionEpoch }))
  await fixture.open(topics([1], 0))
  for (const name of names) await fixture.write(name, [name === 'none' ? 'a=1' : 'a='])
  await fixture.round()
  fixture.publish(topics([1, 2], 1))
  await fixture.time.run(2000)
  const counts = () => [
    fixture.cleaner.keepingDeletionsCount,
    fixture.events('info').filter((event) => event === 'cleaner.tombstones-retained').length,
  ]
  for (const [name, expected] of [
    ['none', [0, 0]],
    ['first', [1, 1]],
    ['second', [2, 1]],
    ['third', [3, 1]],
  ] as const) {
    await fixture.write(name, ['b=1'])
    await fixture.until(fixture.cleaner.clean())
    assert.deepEqual(counts(), expected, name)
  }
  await fixture.write('third', ['a=2'])
  await fixture.until(fixture.cleaner.clean())
  assert.deepEqual(counts(), [2, 1])
  fixture.cleaner.forget(fixture.find('first'))
  assert.deepEqual(counts(), [1, 1])
  fixture.publish(topics([1], 2))
  assert.deepEqual(counts(), [0, 1])
})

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
  assert.deepEqual(
    [fixture.cleaner.bytesRead.value, fixture.cleaner.bytesWritten.value],
    [2 * before, fixture.bytes('t')],
  )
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
  assert.ok(fixture.logger.lines.some(({ level, fields }) => level === 'info' && String(fields['replicas']) === '2'))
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

test('min.compaction.lag.ms and tombstones age by the deletion time, but the wall clock dates a tombstone', async () => {
  const fixture = new Fixture()
  await fixture.open([
    topic('t', KEEPING),
    topic('young', { 'min.compaction.lag.ms': '60000', 'max.compaction.lag.ms': '70000000' }),
  ])
  await fixture.write('t', ['a='])
  await fixture.write('young', ['a=1', 'a=2'])
  const kept = async (key: string, deletionMs: number) => {
    Object.assign(fixture.time, { evidence: () => ({ witnessed: [{ fromMs: 0, toMs: NOW_MS + deletionMs }] }) })
    await fixture.write('t', [`${key}=1`])
    await fixture.until(fixture.cleaner.clean())
    fixture.time.jumpWall(7_200_000)
    return [(await fixture.keys('t')).includes('a'), (await fixture.keys('young')).length]
  }
  fixture.time.jumpWall(7_200_000)
  assert.deepEqual(
    [await kept('b', 0), await kept('c', 50_000), await kept('d', 21_600_000)],
    [
      [true, 2],
      [true, 2],
      [false, 1],
    ],
  )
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

test('a pass scans the logs and writes each checkpoint once, however many logs it cleans', async () => {
  const fixture = new Fixture()
  const names = times(30, 't')
  await fixture.open(names.map((name) => topic(name, {})))
  for (const name of names) await fixture.write(name, times(6, 'k='))
  const { disk } = fixture
  const replaced: string[] = []
  const replaceName = disk.replaceName.bind(disk)
  disk.replaceName = (from, to) => {
    if (to.endsWith('offset-checkpoint')) replaced.push(to)
    return replaceName(from, to)
  }
  let scans = 0
  const cleaner = fixture.cleanerOf(() => {
    scans++
    return fixture.partitions.all()
  })
  await fixture.until(cleaner.clean())
  assert.deepEqual([cleaner.runs.value, scans], [30, 2])
  assert.deepEqual(replaced, ['/data/removed-deletions-offset-checkpoint', '/data/cleaner-offset-checkpoint'])
})

test('a log that begins to move, or whose policy changes, while it waits for its turn is not compacted', async () => {
  const changes = [
    (one: Fixture) => (one.isMoving = true),
    (one: Fixture) => one.publish([topic('a', {}), topic('b', { 'cleanup.policy': 'delete' })]),
    (one: Fixture) => one.publish([topic('a', {}), topic('b', { 'min.compaction.lag.ms': '60000' })]),
    (one: Fixture) => one.publish([topic('a', {})]),
  ]
  for (const change of changes) {
    const fixture = new Fixture()
    await fixture.open([topic('a', {}), topic('b', {})])
    for (const name of ['a', 'b']) await fixture.write(name, times(6, 'k='))
    let calls = 0
    fixture.find('a').log.changes.removeCleanedFiles = () => void (calls++ === 0 && change(fixture))
    await fixture.until(fixture.cleaner.clean())
    assert.deepEqual([fixture.checkpoint(), fixture.cleaner.failures.value], ['0\n1\na 0 6\n', 0])
  }
})

test('a failed write of the progress is reported, and makes no log uncleanable', async () => {
  const fixture = await dirty()
  fixture.disk.failNext({ operation: 'create', path: '/data/cleaner-offset-checkpoint.tmp', code: 'EIO' })
  await fixture.until(fixture.cleaner.clean())
  assert.deepEqual([fixture.events('warn'), fixture.cleaner.uncleanableCount], [['cleaner.checkpoint-failed'], 0])
  await fixture.until(fixture.partitions.health.checkpoint())
  assert.equal(fixture.checkpoint(), '0\n1\nt 0 6\n')
})
