import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { CorruptLogError, type Log, LogOfflineError, RemoteLogError } from '@ottla/storage'
import { readBatches, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { idOf, NOW_MS, PartitionsFixture, type TestTopic } from '../../testing/partitions-fixture.ts'
import type { RemoteRecords } from '../remote/remote-records.ts'
import { LogRetention, type RetainedPartition } from './log-retention.ts'

const INTERVAL_MS = 300_000
const DELAY_MS = 60_000
/** One test batch roughly fills a segment. */
/** The tests give each record its age by its timestamp. */
const SMALL_SEGMENTS = { 'retention.time.basis': 'timestamp', 'internal.segment.bytes': '200' }
const ONE_HOUR = { ...SMALL_SEGMENTS, 'retention.ms': '3600000' }

async function fill(one: PartitionsFixture, batches: number, options: { index?: number; ageMs?: number } = {}) {
  const { index = 0, ageMs = 0 } = options
  for (let i = 0; i < batches; i++) {
    const timestampMs = one.time.wallMs() - ageMs
    await one.append(one.find('T', index), { valueBytes: 100, timestampsMs: [timestampMs] })
  }
}

function segmentsOf(one: PartitionsFixture, index = 0): string[] {
  return one.disk
    .list(`/data/t-${index}`)
    .filter(({ name }) => /\.log(\.deleted)?$/.test(name))
    .map(({ name }) => name.replace(/^0+(?=\d)/, ''))
}

function deletionLines(one: PartitionsFixture): unknown[] {
  return one.logger.lines
    .filter(({ level, message }) => level === 'info' && message.startsWith('Deleted segments'))
    .map(({ message, fields }) => [message, fields['segments'], fields['firstOffset'], fields['logStartOffset']])
}

const TIERED = { ...SMALL_SEGMENTS, 'remote.storage.enable': 'true', 'local.retention.ms': '3600000' }
const REMOTE_STARTS = '/data/remote-start-offset-checkpoint'

interface Given extends Partial<TestTopic> {
  /** The age of each segment's record in hours. The default is three expired segments and a fresh one. */
  readonly hours?: readonly number[]
  /** Gives the broker an object store, which reports the end of the uploaded records. */
  readonly copied?: () => Promise<number>
}

async function filled({ hours = [2, 2, 2, 0], copied, configs = ONE_HOUR, ...rest }: Given = {}) {
  const one = new PartitionsFixture()
  const topic = { id: 'T', configs, ...rest }
  const remote = { copiedEndOffset: copied, close: () => {}, recoverSoon: () => {} } as RemoteRecords
  await one.open([topic], { remoteStorage: () => (copied ? { open: () => ({ remote, diskless: null }) } : null) })
  if (one.find('T').recovery.isActive) one.find('T').tiering.recovery.end()
  for (const age of hours) await fill(one, 1, { ageMs: age * 3_600_000 })
  const [partition, directory] = [one.find('T'), one.directories[0]!]
  const held = { partition, directory }
  const { retention } = one.partitions
  const until = <T>(promise: Promise<T>) => one.time.until(promise, { withinMs: 100 })
  one.logger.lines.length = 0
  return {
    one,
    topic,
    partition,
    directory,
    held,
    retention,
    until,
    check: () => until(retention.check([held])).then(() => one.time.settle()),
    /** The start offset of the partition, and the base offsets of its local segments. */
    kept: () => [partition.logStartOffset, partition.log.retainedSegments.map(({ baseOffset }) => baseOffset)],
    warnings: () =>
      one.logger.lines
        .filter(({ level }) => level === 'warn' || level === 'error')
        .map(({ fields }) => fields['event']),
    savedStart: () => (one.disk.exists(REMOTE_STARTS) ? one.text(REMOTE_STARTS).split('\n')[2] : undefined),
  }
}

const uploadedBelow = (offset: number) => async () => offset
const failing = (error: Error) => () => Promise.reject(error)

// biome-ignore format: a table
const TIERED_CHECKS: [name: string, given: Given, local: number[], warnings?: string[]][] = [
  ['only uploaded segments lose their local copy', { copied: uploadedBelow(2) }, [2, 3]],
  ['an uploaded segment stays until local.retention.ms', { copied: uploadedBelow(4) }, [3]],
  ['nothing is deleted before the first upload', { copied: uploadedBelow(0) }, [0, 1, 2, 3]],
  ['nothing is deleted while the object store is unavailable', { copied: failing(new RemoteLogError('down')) }, [0, 1, 2, 3]],
  ['a disk error postpones the deletion', { copied: failing(new DiskError('Cannot read', 'EIO')) }, [0, 1, 2, 3], ['retention.deletion-failed']],
  ['a corrupt log postpones the deletion', { copied: failing(new CorruptLogError('corrupt')) }, [0, 1, 2, 3], ['retention.deletion-failed']],
  ['an offline log postpones the deletion', { copied: failing(new LogOfflineError('offline')) }, [0, 1, 2, 3], ['retention.deletion-failed']],
  ['a bug is reported as one', { copied: failing(new TypeError('a bug')) }, [0, 1, 2, 3], ['retention.check-failed']],
]

for (const [name, given, local, warnings = []] of TIERED_CHECKS) {
  test(`in a tiered log, ${name}`, async () => {
    const w = await filled({ configs: TIERED, ...given })
    w.partition.tiering.remoteStartsAt(0)
    await w.check()
    const saved = local[0] === 0 ? undefined : 't 0 0'
    assert.deepEqual([w.kept(), w.warnings(), w.savedStart()], [[0, local], warnings, saved])
    assert.deepEqual(
      w.one.logger.lines.filter(({ level }) => level === 'info').map(({ message }) => message.split(' ').at(-1)),
      saved ? ['local.retention.ms'] : [],
    )
  })
}

test('a tiered log keeps its segments while its start offset is unknown, or cannot be saved', async () => {
  const w = await filled({ configs: TIERED, copied: uploadedBelow(2) })
  await w.check()
  assert.deepEqual([w.kept(), w.warnings()], [[0, [0, 1, 2, 3]], []])
  w.partition.tiering.remoteStartsAt(0)
  w.one.disk.failNext({ operation: 'create', path: `${REMOTE_STARTS}.tmp`, code: 'ENOSPC' })
  await w.check()
  assert.deepEqual([w.kept(), w.warnings()], [[0, [0, 1, 2, 3]], ['retention.deletion-failed']])
})

test('a tiered log keeps its segments while its tier cannot be saved', async () => {
  const w = await filled({ configs: TIERED, copied: uploadedBelow(2) })
  w.partition.tiering.remoteStartsAt(0)
  w.directory.checkpoints.saveTier = failing(new DiskError('Cannot write', 'ENOSPC'))
  await w.check()
  assert.deepEqual([w.kept(), w.warnings()], [[0, [0, 1, 2, 3]], ['retention.deletion-failed']])
})

test('a tiered segment ages by its timestamp again once the wall clock has passed it', async () => {
  const w = await filled({ configs: TIERED, hours: [-0.5, -0.5], copied: uploadedBelow(1) })
  w.partition.tiering.remoteStartsAt(0)
  for (const [laterMinutes, firstLocal] of [
    [89, 0],
    [2, 1],
  ] as const) {
    w.one.time.jumpWall(laterMinutes * 60_000)
    await w.check()
    assert.equal(w.partition.log.logStartOffset, firstLocal)
  }
})

test('a tiered log whose start offset is saved frees space on a full disk', async () => {
  let copiedEnd = 1
  const w = await filled({ configs: TIERED, copied: async () => copiedEnd })
  w.partition.tiering.remoteStartsAt(0)
  await w.check()
  copiedEnd = 3
  w.directory.checkpoints.remoteStarts.set('other', 0, 7)
  w.one.disk.capacityBytes = 0
  await w.check()
  assert.deepEqual([w.kept(), w.warnings()], [[0, [3]], []])
})

test('a future timestamp delays only the deletion of the last copy of a segment', async () => {
  // biome-ignore format: a table
  const rows: [name: string, given: Given, firstLocal: number][] = [
    ['tiered', { configs: { ...TIERED, 'local.retention.ms': '1000' }, copied: uploadedBelow(1) }, 1],
    ['not tiered', { configs: { ...SMALL_SEGMENTS, 'retention.ms': '1000' }, copied: uploadedBelow(1) }, 0],
    ['tiered without an object store', { configs: { ...TIERED, 'local.retention.ms': '1000', 'retention.ms': '1000' } }, 0],
  ]
  for (const [name, given, firstLocal] of rows) {
    const w = await filled({ hours: [-0.5, -0.5], ...given })
    w.partition.tiering.remoteStartsAt(0)
    await w.one.time.run(2000)
    await w.check()
    assert.equal(w.partition.log.logStartOffset, firstLocal, name)
  }
})

test('an object store that does not respond delays neither other logs nor DeleteRecords, and a stop waits for it', async () => {
  const response = deferred<number>()
  let requests = 0
  const copied = () => {
    requests++
    return response.promise
  }
  const w = await filled({ configs: TIERED, copied })
  w.partition.tiering.remoteStartsAt(0)
  w.one.publish([w.topic, { id: 'U', name: 'u', configs: { 'retention.ms': '1500' } }])
  await w.until(w.one.partitions.opened())
  await w.one.append(w.one.find('U'), { timestampsMs: [w.one.time.wallMs()] })
  w.retention.start({ initialDelayMs: 1000, intervalMs: 1000 })
  await w.one.time.run(2500)
  await w.until(w.retention.deleteBelow(w.held, 1))
  await w.one.time.settle()
  assert.deepEqual([w.one.find('U').logStartOffset, w.kept(), requests], [1, [1, [1, 2, 3]], 1])
  let isStopped = false
  void w.retention[Symbol.asyncDispose]().then(() => (isStopped = true))
  await w.one.time.settle()
  assert.equal(isStopped, false)
  const timers = w.one.time.pendingTimers
  response.resolve(3)
  await w.one.time.settle()
  assert.deepEqual([isStopped, w.kept(), w.one.time.pendingTimers], [true, [1, [1, 2, 3]], timers])
})

test('without an object store, only the leader of a tiered log deletes, by the total retention, with an hourly warning', async () => {
  const configs = { ...TIERED, 'retention.ms': '10800000', 'retention.bytes': '700' }
  const [leader, follower] = [
    await filled({ configs, hours: [4, 4, 4, 2, 0, 0] }),
    await filled({ configs, hours: [4, 0] }),
  ]
  follower.one.publish([{ ...follower.topic, replicas: [2, 1], isr: [2, 1], leaderEpoch: 1 }])
  for (const w of [leader, follower]) {
    w.partition.tiering.remoteStartsAt(0)
    await w.check()
  }
  assert.deepEqual([leader.kept(), leader.savedStart(), follower.kept()], [[3, [3, 4, 5]], 't 0 3', [0, [0, 1]]])
  for (const [laterMs, lines] of [
    [3_599_999, 1],
    [1, 2],
  ] as const) {
    leader.one.time.stall(laterMs)
    leader.one.time.jumpWall(60_000)
    await leader.check()
    assert.deepEqual(leader.warnings(), Array(lines).fill('retention.object-store-missing'))
  }
})

test('a broker with an object store saves the start offset of any log before it deletes a segment', async () => {
  type World = Awaited<ReturnType<typeof filled>>
  const fail = (error: Error) => (w: World) => {
    w.directory.checkpoints.remoteStarts.flush = failing(error)
  }
  // biome-ignore format: a table
  const rows: [name: string, given: Given, prepare: (w: World) => void, start: number, saved: string | undefined][] = [
    ['some segments expire', {}, () => {}, 3, 't 0 3'],
    ['the next segment is not expired', { hours: [2, 0, 0] }, () => {}, 1, 't 0 1'],
    ['all segments expire', { hours: [2, 2] }, () => {}, 2, 't 0 2'],
    ['a full disk does not prevent the deletion', {}, fail(new DiskError('Cannot write', 'ENOSPC')), 3, undefined],
    ['a bug does', {}, fail(new TypeError('a bug')), 0, undefined],
  ]
  for (const [name, given, prepare, start, saved] of rows) {
    const w = await filled({ copied: uploadedBelow(0), ...given })
    prepare(w)
    await w.check()
    assert.deepEqual(
      [w.partition.logStartOffset, w.savedStart(), w.warnings()],
      [start, saved, start ? [] : ['retention.check-failed']],
      name,
    )
  }
  const plain = await filled()
  await plain.check()
  assert.deepEqual([plain.partition.logStartOffset, plain.savedStart(), plain.warnings()], [3, undefined, []])
})

test('a limit that is raised while the next start offset is saved takes that offset back, but not a higher one', async () => {
  for (const [requested, noted] of [
    [null, 0],
    [2, 2],
  ] as const) {
    const w = await filled({ copied: uploadedBelow(0) })
    const { checkpoints } = w.directory
    w.one.disk.holdSyncs(`${REMOTE_STARTS}.tmp`)
    const checking = w.retention.check([w.held])
    await w.one.time.settle()
    w.one.publish([{ ...w.topic, configs: SMALL_SEGMENTS }])
    if (requested !== null) checkpoints.noteRemoteStart({ topic: 't', partition: 0 }, requested)
    w.one.disk.releaseSyncs()
    await w.until(checking)
    assert.deepEqual([w.kept(), checkpoints.remoteStarts.get('t', 0)], [[0, [0, 1, 2, 3]], noted])
  }
})

test('expired records that are durable but not committed are retained', async () => {
  const w = await filled({ hours: [2, 2] })
  w.one.publish([{ ...w.topic, replicas: [1, 2], partitionEpoch: 1 }])
  for (let count = 0; count < 2; count++) {
    const buffer = testBatch({ valueBytes: 100, timestampsMs: [NOW_MS - 2 * 3_600_000] })
    w.partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
  }
  await w.until(w.partition.log.whenSynced())
  await w.check()
  assert.deepEqual([w.partition.highWatermark, w.kept()], [2, [2, [2, 3]]])
})

test('the active segment expires only if the log may roll', async () => {
  type World = Awaited<ReturnType<typeof filled>>
  // biome-ignore format: a table
  const rows: [name: string, prepare: (w: World) => void, local: number[]][] = [
    ['it may roll', () => {}, [2]],
    ['its directory is offline', (w) => w.directory.failed(new DiskError('Cannot write', 'EIO')), [1]],
    ['it is diskless', (w) => w.partition.configure({ ...w.partition.rules, isDiskless: true }, w.partition.log.settings), [1]],
  ]
  for (const [name, prepare, local] of rows) {
    const w = await filled({ hours: [2, 2] })
    prepare(w)
    await w.check()
    assert.deepEqual(w.kept(), [local[0], local], name)
  }
})

test('a changed limit does not end the deletion of segments below the start offset', async () => {
  const w = await filled({ hours: [0, 0, 0, 0] })
  const { rename } = w.one.disk
  w.one.disk.rename = (from, to) => {
    rename.call(w.one.disk, from, to)
    if (to.endsWith('0.log.deleted')) w.one.publish([{ ...w.topic, configs: SMALL_SEGMENTS }])
  }
  await w.until(w.retention.deleteBelow(w.held, 3))
  await w.one.time.settle()
  assert.deepEqual([w.kept(), w.retention.deletedSegments['start offset'].value], [[3, [3]], 3])
})

test('the start offset moves only forward and within the log, with one checkpoint write for concurrent requests', async () => {
  // biome-ignore format: a table
  const rows: [name: string, offsets: number[], outcomes: (number | string)[], local: number[], writes: number][] = [
    ['to the present start', [0], [0], [0, 1, 2, 3], 0],
    ['to the end', [4], [4], [4], 1],
    ['beyond the end', [5], ['NOT_LEADER_OR_FOLLOWER'], [0, 1, 2, 3], 0],
    ['several times', [2, 3, 5, 1], [3, 3, 'NOT_LEADER_OR_FOLLOWER', 3], [3], 1],
  ]
  for (const [name, offsets, outcomes, local, writes] of rows) {
    const w = await filled({ hours: [0, 0, 0, 0] })
    const written = w.one.countWrites('/data/log-start-offset-checkpoint.tmp')
    const moves = offsets.map((offset) => w.retention.advanceStart(w.held, offset).catch(({ error }) => error))
    const results = await w.until(Promise.all(moves))
    await w.one.time.settle()
    assert.deepEqual([results, w.kept()[1], written()], [outcomes, local, writes], name)
  }
})

test('while a start offset is being saved, a truncation below it rejects it, and a higher start offset remains', async () => {
  type World = Awaited<ReturnType<typeof filled>>
  // biome-ignore format: a table
  const rows: [meanwhile: (w: World) => unknown, outcome: number | string][] = [
    [(w) => Object.defineProperty(w.partition, 'logEndOffset', { value: 1 }), 'NOT_LEADER_OR_FOLLOWER'],
    [(w) => w.partition.logStart.advance(3), 3],
    [(w) => w.partition.log.takeOffline(new DiskError('Cannot write', 'EIO')), 'KAFKA_STORAGE_ERROR'],
  ]
  for (const [meanwhile, outcome] of rows) {
    const w = await filled({ hours: [0, 0, 0, 0] })
    w.one.disk.holdSyncs('/data/log-start-offset-checkpoint.tmp')
    const moving = w.retention.advanceStart(w.held, 2).catch(({ error }) => error)
    await w.one.time.settle()
    meanwhile(w)
    w.one.disk.releaseSyncs()
    assert.equal(await w.until(moving), outcome)
  }
})

test('a tiered log that is truncated or fails while the object store is asked loses no segment', async () => {
  const offline = (log: Log) => log.takeOffline(new DiskError('Cannot write', 'EIO'))
  for (const meanwhile of [(log: Log) => log.changes.truncateTo(3), offline]) {
    const copied = async (): Promise<number> => {
      await meanwhile(w.partition.log)
      return 2
    }
    const w = await filled({ configs: TIERED, copied })
    w.partition.tiering.remoteStartsAt(0)
    await w.check()
    assert.deepEqual([w.partition.log.logStartOffset, w.warnings().includes('retention.deletion-failed')], [0, false])
  }
})

test('without an object store, expiry moves the start offset, and the start of the local log is not taken for it', async () => {
  const configs = { ...TIERED, 'retention.ms': '10800000' }
  const expired = await filled({ configs, hours: [4, 0] })
  await expired.check()
  assert.deepEqual([expired.kept(), expired.savedStart()], [[1, [1]], 't 0 1'])
  const fresh = await filled({ configs, hours: [0, 0, 0] })
  fresh.partition.log.changes.advanceLogStartOffset(2)
  await fresh.check()
  assert.deepEqual([fresh.partition.tiering.knownStartOffset, fresh.savedStart()], [null, undefined])
})

test('readers are notified only if the start offset moves', async () => {
  const w = await filled({ hours: [0, 0, 0] })
  let changes = 0
  w.partition.waiters.add({ wake: () => {}, changed: () => void changes++ })
  for (const offset of [2, 2, 1]) await w.until(w.retention.deleteBelow(w.held, offset))
  assert.equal(changes, 1)
})

test('on a full disk, the highest of concurrent start offsets applies, and the rest fails with its cause', async () => {
  const w = await filled({ hours: [0, 0, 0, 0] })
  w.one.disk.capacityBytes = 0
  const moves = [4, 1].map((offset) => w.retention.advanceStart(w.held, offset).catch(({ cause }) => cause.code))
  assert.deepEqual(await w.until(Promise.all(moves)), ['ENOSPC', 3])
})

test('a segment whose time is still unknown after a read is left to the next check', async () => {
  const w = await filled()
  const { log } = w.partition
  const value = log.retainedSegments.map((segment) => ({ ...segment, retentionTimeMs: null }))
  Object.defineProperty(log, 'retainedSegments', { value })
  let reads = 0
  log.learnRetentionTime = async () => assert.ok(++reads < 5)
  await w.check()
  assert.deepEqual([reads, log.logStartOffset], [1, 0])
})

test('retention that is behind the clock is reported once, until it has caught up', async () => {
  const w = await filled({ hours: [0, 0] })
  const { time, logger } = w.one
  const lines = () => logger.lines.filter(({ fields }) => fields['task'] === 'retention-behind')
  Object.assign(time, { evidence: () => ({ witnessed: [{ fromMs: 0, toMs: NOW_MS }] }) })
  await w.check()
  assert.deepEqual(lines(), [])
  time.jumpWall(25 * 3_600_000)
  await w.check()
  await w.check()
  assert.equal(w.partition.logStartOffset, 0)
  Object.assign(time, { evidence: undefined })
  await w.check()
  assert.deepEqual(
    lines().map(({ level }) => level),
    ['warn', 'info'],
  )
  assert.match(lines()[0]!.message, /behind the clock in t, because .* "ottla broker trust-clock"/)
})

test('retention that is behind names three topics, and counts the others', async () => {
  const logger = new MemoryLogger()
  const time = new FakeTime()
  const held: RetainedPartition[] = []
  const retention = new LogRetention({ clock: time, timers: time, logger, held: () => held })
  for (const topicName of ['d', 'b', 'b', 'c', 'a']) {
    held.push({ partition: { topicName, isRetentionBehind: true } } as RetainedPartition)
    await retention.check([])
  }
  assert.deepEqual(
    logger.lines.map(({ message }) => /clock in (.*), because/.exec(message)![1]),
    ['d', 'b, d', 'b, c, d', 'a, b, c, and 1 more'],
  )
})

test('segments and producers age only by witnessed time', async () => {
  const w = await filled({ hours: [2, 0] })
  const { time } = w.one
  await w.one.append(w.partition, { producerId: 7, baseSequence: 0 })
  time.jumpWall(25 * 3_600_000)
  for (const [deletionMs, expected] of [
    [NOW_MS, [1, 1]],
    [time.wallMs(), [3, 0]],
  ] as const) {
    Object.assign(time, { evidence: () => ({ witnessed: [{ fromMs: 0, toMs: deletionMs }] }) })
    await w.check()
    assert.deepEqual([w.partition.logStartOffset, w.partition.log.producers.count], expected)
  }
})

test('the interval between two checks begins when the first has ended', async () => {
  const w = await filled()
  const { time } = w.one
  const startMs = time.monotonicMs()
  const checksMs: number[] = []
  w.partition.mayDelete = async () => {
    checksMs.push(time.monotonicMs() - startMs)
    await time.sleep(700)
    return false
  }
  w.retention.start({ initialDelayMs: 500, intervalMs: 1000 })
  await time.run(4000)
  assert.deepEqual(checksMs, [500, 2200, 3900])
})

test('a slow directory does not delay the others', async () => {
  const [slow, w] = [await filled(), await filled()]
  slow.partition.mayDelete = () => deferred<boolean>().promise
  void w.retention.check([...Array(4).fill(slow.held), w.held])
  await w.one.time.run(10)
  assert.deepEqual(w.kept(), [3, [3]])
})

test('the log names the partition of a failed deletion, and of a completed one', async () => {
  const w = await filled()
  w.one.disk.failNext({ operation: 'rename', path: `/data/t-0/${'0'.repeat(20)}.log`, code: 'ENOSPC' })
  await w.check()
  await w.check()
  assert.deepEqual(
    w.one.logger.lines.map(({ fields: { event, topic, partition } }) => [event, topic, partition]),
    [
      ['retention.deletion-failed', 't', 0],
      ['retention.segments-deleted', 't', 0],
    ],
  )
})

test('a check of many logs takes no long turn, and a stop ends it', async () => {
  const w = await filled({ hours: [0] })
  let checks = 0
  w.partition.log.forgetExpiredProducers = () => {
    w.one.time.stall(1)
    if (++checks === 200) w.retention.stop()
  }
  const checking = w.retention.check(Array(250).fill(w.held))
  assert.ok((await w.one.time.longestTurnMs()) < 10)
  await w.until(checking)
  assert.equal(checks, 200)
})

test('segments older than retention.ms are renamed at the next check, and deleted after a delay', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: ONE_HOUR }])
  one.partitions.keepRetention(one.config)
  await fill(one, 3, { ageMs: 2 * 3_600_000 })
  await fill(one, 2)
  const partition = one.find('T')
  await one.time.run(29_999)
  assert.equal(partition.logStartOffset, 0, 'the first check waits half a minute')
  await one.time.run(1)
  assert.deepEqual([partition.logStartOffset, partition.logEndOffset], [3, 5])
  assert.deepEqual(segmentsOf(one), ['0.log.deleted', '1.log.deleted', '2.log.deleted', '3.log', '4.log'])
  assert.deepEqual(deletionLines(one), [['Deleted segments due to retention.ms', 3, 0, 3]])
  await one.time.run(DELAY_MS)
  assert.deepEqual(segmentsOf(one), ['3.log', '4.log'])
  // The remaining records expire after twelve more checks.
  await one.time.run(13 * INTERVAL_MS)
  assert.deepEqual([partition.logStartOffset, partition.logEndOffset, partition.log.bytes], [5, 5, 0])
  assert.deepEqual(segmentsOf(one), ['5.log'], 'the active segment was rolled, and deleted too')
  assert.equal(one.partitions.retention.deletedSegments.time.value, 5)
  assert.deepEqual(
    [one.partitions.removalCount, partition.log.leaderEpochs.entries],
    [0, [{ epoch: 0, startOffset: 5 }]],
  )
  await one.append(partition)
  assert.deepEqual([partition.logStartOffset, partition.logEndOffset], [5, 6], 'offsets continue')
  partition.log.verify()
})

test('logs a single message when a record with a future timestamp blocks retention', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: ONE_HOUR }])
  one.partitions.keepRetention(one.config)
  await fill(one, 1, { ageMs: -3_500_000 })
  await fill(one, 1, { ageMs: 2 * 3_600_000 })
  one.logger.lines.length = 0
  const warnings = () => one.logger.lines.filter(({ level }) => level === 'warn').map(({ fields }) => fields)
  await one.time.run(3 * INTERVAL_MS)
  const newestMs = NOW_MS + 3_500_000
  assert.deepEqual(warnings(), [
    { event: 'retention.blocked-by-future-timestamp', topic: 't', partition: 0, firstOffset: 0, newestMs },
  ])
  assert.equal(one.find('T').logStartOffset, 0)
})

test('the oldest segments are deleted if the log size exceeds retention.bytes', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.bytes': '400' } }])
  one.partitions.keepRetention(one.config)
  await fill(one, 6)
  const partition = one.find('T')
  const segmentBytes = partition.log.bytes / 6
  await one.time.run(30_000)
  assert.equal(
    partition.log.bytes,
    3 * segmentBytes,
    'the log retains the fewest newest segments that total at least 400 bytes',
  )
  assert.equal(partition.logStartOffset, 3)
  assert.equal(one.partitions.retention.deletedSegments.size.value, 3)
  assert.equal(one.partitions.retention.deletedBytes.value, 3 * segmentBytes)
})

test('the next retention check applies changed topic and broker settings', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: SMALL_SEGMENTS }])
  one.partitions.keepRetention(one.config)
  await fill(one, 5)
  await one.time.run(30_000)
  assert.equal(one.find('T').logStartOffset, 0)
  one.publish([{ id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.bytes': '400' } }])
  await one.time.run(INTERVAL_MS)
  assert.equal(one.find('T').logStartOffset, 2)
  const { broker, dynamic } = { broker: new Map(), dynamic: new Map([['log.retention.ms', '1000']]) }
  one.config = one.config.withDynamic({ broker, cluster: dynamic })
  one.publish([{ id: 'T', configs: SMALL_SEGMENTS }], new Map())
  await one.time.run(INTERVAL_MS)
  assert.equal(one.find('T').logStartOffset, 5)
})

test('reverting a lowered retention limit cancels the pending segment deletions', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.ms': '1' } }])
  await fill(one, 6, { ageMs: 1000 })
  const { rename } = one.disk
  one.disk.rename = (from, to) => {
    rename.call(one.disk, from, to)
    if (to.endsWith('1.log.deleted')) one.publish([{ id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.ms': '-1' } }])
  }
  one.partitions.keepRetention(one.config)
  await one.time.run(30_000)
  assert.equal(one.find('T').logStartOffset, 2)
  await one.stop()
})

test('without the delete policy, only segments below the log start offset are deleted', async () => {
  for (const policy of ['compact', '']) {
    const one = new PartitionsFixture()
    const configs = { ...SMALL_SEGMENTS, 'retention.ms': '1', 'retention.bytes': '1', 'cleanup.policy': policy }
    await one.open([{ id: 'T', configs: { ...configs, 'cleanup.policy': 'delete' } }])
    await fill(one, 5)
    one.publish([{ id: 'T', configs }])
    await one.until(one.partitions.deleteRecords(one.find('T'), 2))
    one.partitions.keepRetention(one.config)
    await one.time.run(INTERVAL_MS)
    assert.deepEqual([one.find('T').logStartOffset, one.find('T').log.segmentCount], [2, 3], policy)
  }
})

test('DeleteRecords advances the log start offset immediately, and the segments below that offset are deleted later', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: SMALL_SEGMENTS }])
  await fill(one, 60)
  assert.equal(await one.until(one.partitions.deleteRecords(one.find('T'), 55)), 55)
  await one.time.settle()
  assert.equal(one.find('T').log.segmentCount, 5, 'the segments are not deleted immediately, however many there are')
  assert.deepEqual(deletionLines(one), [['Deleted segments below the log start offset', 55, 0, 55]])
  await one.time.run(DELAY_MS)
  assert.deepEqual(segmentsOf(one), ['55.log', '56.log', '57.log', '58.log', '59.log'])
})

test('applies the highest offset among concurrent DeleteRecords requests, and retains that offset after a crash', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  for (let batch = 0; batch < 10; batch++) await one.append(one.find('T'))
  const all = [4, 9, 2].map((offset) => one.partitions.deleteRecords(one.find('T'), offset))
  assert.deepEqual((await one.until(Promise.all(all))).at(-1), 9)
  one.disk.crash()
  await one.open([{ id: 'T' }])
  assert.equal(one.find('T').logStartOffset, 9)
})

test('DeleteRecords does not delete expired segments above the requested offset', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: ONE_HOUR }])
  one.partitions.keepRetention(one.config)
  await fill(one, 4, { ageMs: 2 * 3_600_000 })
  await one.until(one.partitions.deleteRecords(one.find('T'), 2))
  await one.time.settle()
  assert.deepEqual([one.find('T').logStartOffset, one.find('T').log.segmentCount], [2, 2])
  await one.time.run(30_000)
  assert.equal(one.find('T').logStartOffset, 4)
})

test('retention does not delete records above the high watermark', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.ms': '0' } }])
  await fill(one, 2, { ageMs: 5 })
  one.disk.holdSyncs(`/data/t-0/${'0'.repeat(19)}2.log`)
  const partition = one.find('T')
  const buffer = testBatch({ valueBytes: 100, timestampsMs: [NOW_MS - 5] })
  partition.append({ buffer, at: 0, end: buffer.length, acks: -1, timeoutMs: INTERVAL_MS })
  await one.time.settle()
  assert.deepEqual([partition.highWatermark, partition.logEndOffset], [2, 3])
  one.partitions.keepRetention(one.config)
  await one.time.run(30_000)
  assert.equal(partition.logStartOffset, 1, 'the segment after the second one is not durable')
  one.disk.releaseSyncs()
  await one.time.run(INTERVAL_MS)
  assert.equal(partition.logStartOffset, 3)
})

test('uses the segment file’s modification time for records without timestamps', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: ONE_HOUR }])
  const partition = one.find('T')
  const batch = { valueBytes: 100, timestampsMs: [-1] }
  for (let i = 0; i < 2; i++) await one.append(partition, batch)
  await one.time.run(3_600_000)
  for (let i = 0; i < 2; i++) await one.append(partition, batch)
  one.partitions.keepRetention(one.config)
  await one.time.run(30_000)
  assert.equal(partition.logStartOffset, 2)
  await one.time.run(3_600_000 + INTERVAL_MS)
  assert.deepEqual([partition.logStartOffset, partition.logEndOffset], [4, 4])
})

test('after a restart, reads a segment’s largest timestamp from the index, or from the batches if the index is missing', async () => {
  const one = new PartitionsFixture()
  const topics = [{ id: 'T', configs: ONE_HOUR }]
  await one.open(topics)
  await fill(one, 2, { ageMs: 2 * 3_600_000 })
  await fill(one, 2)
  await one.stop()
  const { directories } = one
  one.disk.remove(`/data/t-0/${'0'.repeat(19)}1.timeindex`)
  one.start()
  assert.ok(directories.length > 0)
  one.publish(topics)
  await one.until(one.partitions.opened())
  await one.until(one.partitions.renameStrays())
  one.partitions.keepRetention(one.config)
  await one.time.run(30_000)
  assert.deepEqual([one.find('T').logStartOffset, one.find('T').log.segmentCount], [2, 2])
})

test('a partially written index does not cause a segment to expire early', async () => {
  const one = new PartitionsFixture()
  const topics = [{ id: 'T', configs: { 'retention.ms': '3600000', 'index.interval.bytes': '0' } }]
  await one.open(topics)
  await fill(one, 2, { ageMs: 2 * 3_600_000 })
  await fill(one, 2)
  one.find('T').log.roll()
  await fill(one, 1)
  await one.stop()
  one.disk.remove(`/data/t-0/${'0'.repeat(20)}.timeindex`)
  await one.open(topics)
  one.partitions.keepRetention(one.config)
  const { totalBytes, usableBytes } = one.disk.space('/data')
  // Leave space for the first index entry.
  one.disk.capacityBytes = totalBytes - usableBytes + 12
  await one.time.run(30_000)
  one.disk.capacityBytes = totalBytes
  await one.time.run(INTERVAL_MS)
  assert.equal(one.find('T').logStartOffset, 0)
})

test('retries failed file deletions at the next startup, even after a clean shutdown', async () => {
  const one = new PartitionsFixture()
  const topics = [{ id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.ms': '0' } }]
  await one.open(topics)
  await fill(one, 2, { ageMs: 5 })
  one.partitions.keepRetention(one.config)
  await one.time.run(30_000)
  one.disk.failNext({ operation: 'remove', path: `/data/t-0/${'0'.repeat(20)}.log.deleted`, code: 'EIO' })
  await one.stop()
  assert.ok(one.partitions.closedCleanly)
  one.directories[0]!.endUse(1)
  const left = () => one.disk.list('/data/t-0').filter(({ name }) => name.endsWith('.deleted')).length
  assert.equal(left(), 1)
  await one.open(topics)
  assert.equal(left(), 0)
  await one.stop()
})

test('on a full disk, deletes old segments and keeps the log online, but defers deleting the active segment', async () => {
  const one = new PartitionsFixture()
  const topics = [{ id: 'T', configs: { ...SMALL_SEGMENTS, 'retention.ms': '0' } }]
  await one.open(topics)
  await fill(one, 4, { ageMs: 5 })
  one.partitions.keepRetention(one.config)
  one.disk.capacityBytes = 0
  await one.time.run(30_000 + DELAY_MS)
  const partition = one.find('T')
  assert.deepEqual([partition.isOffline, partition.logStartOffset, segmentsOf(one)], [false, 3, ['3.log']])
  one.disk.crash()
  await one.open(topics)
  assert.equal(one.find('T').logStartOffset, 3, 'the log start offset has advanced although no checkpoint records it')
  one.partitions.keepRetention(one.config)
  one.disk.capacityBytes = Number.MAX_SAFE_INTEGER
  await one.time.run(30_000)
  assert.deepEqual([one.find('T').logStartOffset, one.find('T').log.bytes], [4, 0])
})

test('a log that is offline because the disk is full comes back online after retention frees space', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: { 'internal.segment.bytes': '300000', 'retention.ms': '3600000' } }])
  const partition = one.find('T')
  for (let i = 0; i < 4; i++) {
    await one.append(partition, { valueBytes: 250_000, timestampsMs: [one.time.wallMs()] })
    await one.time.run(1_200_000)
  }
  one.partitions.keepRetention(one.config)
  const { totalBytes, usableBytes } = one.disk.space('/data')
  one.disk.capacityBytes = totalBytes - usableBytes
  await one.appendFailing(partition, { valueBytes: 250_000 })
  assert.deepEqual([partition.isOffline, partition.log.segmentCount], [true, 4])
  await one.time.run(30_000 + DELAY_MS + 60_000)
  const opened = one.find('T')
  assert.deepEqual([opened.isOffline, opened.logStartOffset, opened.logEndOffset], [false, 2, 4])
  await one.append(opened)
  opened.log.verify()
})

test('on a full disk, DeleteRecords deletes whole segments, and deletes the remaining records once disk space is available', async () => {
  const one = new PartitionsFixture()
  const configs = { 'internal.segment.bytes': '1000' }
  await one.open([{ id: 'T', configs }])
  await fill(one, 20)
  const partition = one.find('T')
  const [, second, third] = partition.log.retainedSegments.map(({ baseOffset }) => baseOffset)
  one.disk.capacityBytes = 0
  assert.equal(
    await one.until(one.partitions.deleteRecords(partition, second!)),
    second,
    'deleting whole segments needs no checkpoint',
  )
  await assert.rejects(one.until(one.partitions.deleteRecords(partition, third! + 1)), { error: 'KAFKA_STORAGE_ERROR' })
  assert.deepEqual([partition.isOffline, partition.logStartOffset], [false, third])
  one.disk.capacityBytes = Number.MAX_SAFE_INTEGER
  assert.equal(await one.until(one.partitions.deleteRecords(partition, third! + 1)), third! + 1)
})

test('rejects advancing the log start offset while a follower is truncating its log', async () => {
  const one = new PartitionsFixture({ syncDelayMs: () => 0 })
  const U = { id: 'U', name: 'u' }
  await one.open([{ id: 'T', replicas: [2, 1], isr: [2] }, U])
  const [followed, led] = [one.find('T'), one.find('U')]
  const batches = [testBatch({ count: 4 }), testBatch({ count: 6, baseOffset: 4 })]
  await one.until(followed.followerRole.appendFetched(batches, { highWatermark: 4, logStartOffset: 0 }))
  await one.append(led, { count: 5 })
  one.disk.holdSyncs('/data/log-start-offset-checkpoint.tmp')
  const truncated = followed.followerRole.truncateToShared({ epoch: 0, endOffset: 4 })
  const [directory] = one.directories
  const { retention } = one.partitions
  const rejected = assert.rejects(retention.deleteBelow({ partition: followed, directory: directory! }, 3), {
    error: 'NOT_LEADER_OR_FOLLOWER',
  })
  const moved = retention.deleteBelow({ partition: led, directory: directory! }, 2)
  await one.until(truncated)
  one.disk.releaseSyncs()
  await one.until(Promise.all([rejected, moved]))
  assert.deepEqual([followed.logStartOffset, led.logStartOffset], [0, 2])
})

test('a retention check continues past logs that are offline or fail to delete a segment', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', partitions: 4, configs: { ...SMALL_SEGMENTS, 'retention.ms': '0' } }])
  for (let index = 0; index < 4; index++) await fill(one, 2, { index, ageMs: 5 })
  one.disk.failNext({ operation: 'sync', path: `/data/t-0/${'0'.repeat(19)}1.log`, code: 'EIO' })
  await one
    .find('T', 0)
    .log.whenSynced()
    .catch(() => {})
  one.disk.failNext({ operation: 'rename', path: `/data/t-1/${'0'.repeat(20)}.log`, code: 'ENOSPC' })
  one.disk.failNext({ operation: 'rename', path: `/data/t-2/${'0'.repeat(20)}.timeindex`, code: 'ENOSPC' })
  one.partitions.keepRetention(one.config)
  await one.time.run(30_000)
  for (const index of [1, 2]) {
    const { isOffline, logStartOffset, log } = one.find('T', index)
    assert.deepEqual([isOffline, logStartOffset, log.segmentCount], [false, 0, 3])
    assert.equal((await readBatches(log)).length, 2, 'all batches are still readable')
  }
  assert.deepEqual([one.find('T', 3).logStartOffset, one.find('T', 3).log.segmentCount], [2, 1])
  await one.time.run(INTERVAL_MS)
  for (const index of [1, 2]) assert.equal(one.find('T', index).logStartOffset, 2)
})

test('deleting a topic with segments pending removal leaves no files, and does not affect a new topic of the same name', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', configs: SMALL_SEGMENTS }])
  await fill(one, 4)
  await one.until(one.partitions.deleteRecords(one.find('T'), 3))
  await one.time.run(10_000)
  one.publish([])
  one.publish([{ id: 'T2', configs: SMALL_SEGMENTS }])
  await one.until(one.partitions.opened())
  const successor = one.partitions.find(idOf('T2'), 0)!
  for (let i = 0; i < 4; i++) await one.append(successor, { valueBytes: 100 })
  await one.until(one.partitions.deleteRecords(successor, 2))
  assert.deepEqual(one.names(), ['t-0', 't-0.#-delete'])
  await one.time.run(50_000)
  assert.deepEqual(
    segmentsOf(one),
    ['0.log.deleted', '1.log.deleted', '2.log', '3.log'],
    'the deletion delay of the new topic’s segments has not elapsed',
  )
  await one.time.run(10_000)
  assert.deepEqual(one.names(), ['t-0'])
  assert.deepEqual(segmentsOf(one), ['2.log', '3.log'])
  assert.equal(one.partitions.removalCount, 0)
})

test('removes segments whose deletion delay has not elapsed when the broker stops', async () => {
  const one = new PartitionsFixture()
  const topics = [{ id: 'T', configs: SMALL_SEGMENTS }]
  await one.open([...topics, { id: 'U', name: 'u' }])
  one.partitions.keepRetention(one.config)
  await fill(one, 4)
  await one.until(one.partitions.deleteRecords(one.find('T'), 3))
  one.publish(topics)
  await one.stop()
  assert.deepEqual([one.names(), segmentsOf(one)], [['t-0'], ['3.log']])
  assert.equal(one.time.pendingTimers, 0)
  assert.equal(one.partitions.closedCleanly, true)
})

test('the segment jitter of a log stays the same when other settings change', async () => {
  const one = new PartitionsFixture()
  const jitter = { 'segment.jitter.ms': '1000000' }
  await one.open([{ id: 'T', partitions: 2, configs: jitter }])
  const drawn = () => [0, 1].map((index) => one.find('T', index).log.settings.segmentJitterMs)
  const before = drawn()
  assert.ok(before[0] !== before[1] && before.every((ms) => ms >= 0 && ms < 1_000_000), String(before))
  one.publish([{ id: 'T', partitions: 2, configs: { ...jitter, 'retention.ms': '5' } }])
  assert.deepEqual(drawn(), before)
  one.publish([{ id: 'T', partitions: 2, configs: { ...jitter, 'segment.ms': '1000' } }])
  assert.ok(
    drawn().every((ms) => ms < 1000),
    'the jitter never exceeds the time span of a segment',
  )
})

test('the limits apply only with confirmed settings, and DeleteRecords applies regardless', async () => {
  // biome-ignore format: a table
  const rows: [name: string, isConfirmed: boolean, changed: Record<string, string>, segments: number[]][] = [
    ['the settings are confirmed', true, {}, [3]],
    ['the metadata store is unreachable', false, {}, [1, 2, 3]],
    ['the confirmation brings a higher limit', true, { 'retention.ms': '-1' }, [1, 2, 3]],
  ]
  for (const [name, isConfirmed, changed, segments] of rows) {
    const one = new PartitionsFixture()
    const confirm = async () => {
      await one.time.sleep(10)
      one.publish([{ id: 'T', configs: { ...ONE_HOUR, ...changed } }])
      return isConfirmed
    }
    one.cluster = { ...one.cluster, confirm }
    await one.open([{ id: 'T', configs: ONE_HOUR }])
    await fill(one, 3, { ageMs: 2 * 3_600_000 })
    await fill(one, 1)
    await one.until(one.partitions.deleteRecords(one.find('T'), 1))
    one.partitions.keepRetention(one.config)
    await one.time.run(40_000)
    assert.deepEqual(
      one.find('T').log.retainedSegments.map(({ baseOffset }) => baseOffset),
      segments,
      name,
    )
  }
})

test('a stop or a truncation ends the deletions that were already decided', async () => {
  // biome-ignore format: a table
  const rows: [name: string, interrupt: (one: PartitionsFixture) => unknown, logStartOffset: number][] = [
    ['nothing interrupts', () => {}, 4],
    ['retention stops', (one) => one.partitions.retention.stop(), 1],
    ['the log is truncated', (one) => one.find('T').log.changes.truncateTo(5), 1],
  ]
  for (const [name, interrupt, logStartOffset] of rows) {
    const one = new PartitionsFixture({ syncDelayMs: () => 10 })
    await one.open([{ id: 'T', configs: ONE_HOUR }])
    await fill(one, 4, { ageMs: 2 * 3_600_000 })
    await fill(one, 2)
    const { log } = one.find('T')
    one.partitions.keepRetention(one.config)
    await one.time.run(30_015)
    assert.notEqual(log.changes.removal, null, name)
    interrupt(one)
    await one.time.run(1000)
    assert.equal(log.logStartOffset, logStartOffset, name)
  }
})

test('expires producer state after one day of inactivity', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  one.partitions.keepRetention(one.config)
  await one.append(one.find('T'), { producerId: 7, baseSequence: 0 })
  await one.time.run(24 * 3_600_000 - INTERVAL_MS)
  assert.equal(one.find('T').log.producers.count, 1)
  await one.time.run(2 * INTERVAL_MS)
  assert.equal(one.find('T').log.producers.count, 0)
})

test('a retention check examines only a few logs per event loop iteration, and limits the number of log lines', async () => {
  const one = new PartitionsFixture({ paths: ['/one', '/two'] })
  const partitions = 220
  await one.open([{ id: 'T', partitions, configs: { ...SMALL_SEGMENTS, 'retention.ms': '0' } }])
  for (let index = 0; index < partitions; index++) await fill(one, 2, { index, ageMs: 5 })
  let removedInTurn = 0
  let removedInTurnMost = 0
  const { rename } = one.disk
  one.disk.rename = (from, to) => {
    if (to.endsWith('.log.deleted')) removedInTurnMost = Math.max(removedInTurnMost, ++removedInTurn)
    rename.call(one.disk, from, to)
  }
  const { endOfTurn } = one.time
  one.time.endOfTurn = (callback) =>
    endOfTurn.call(one.time, () => {
      removedInTurn = 0
      callback()
    })
  one.disk.syncNames = (path) => {
    one.disk.syncDirectory(path)
    const synced = deferred<void>()
    one.time.endOfTurn(synced.resolve)
    return synced.promise
  }
  one.partitions.keepRetention(one.config)
  await one.time.run(30_000)
  assert.equal(one.partitions.retention.deletedSegments.time.value, 2 * partitions)
  assert.ok(removedInTurnMost <= 8, `${removedInTurnMost} in one turn`)
  const lines = deletionLines(one)
  assert.equal(lines.length, 101)
  assert.deepEqual(
    lines.at(-1)![0 as never],
    'Deleted segments from additional partitions; the per-partition log messages were suppressed',
  )
  await one.stop()
})
