/**
 * Tests which entries of a journal survive a power failure, when they are acknowledged, and when they leave the disk.
 * The logs are scripted. journal.test.ts tests the journal with real logs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError, type DiskFile } from '@ottla/base/disk'
import { incarnationPath, isIncarnationOf } from '../files/incarnation-file.ts'
import { JournalFixture, segmentOf } from '../testing/journal-fixture.ts'
import { Journal, type JournaledLog, type JournalOptions } from './journal.ts'
import { journalFilesIn } from './journal-files.ts'
import { BLOCK_BYTES, type GroupBuffer } from './journal-format.ts'
import { readGroups } from './journal-reading.ts'

const SYNC_MS = 10
const START_MS = 5_000

class ScriptedLog implements JournaledLog {
  isFlushed = true
  isOffline = false
  readonly dirtyBytes = 0
  readonly startWriteback = () => false
  /** The size of each entry. With 0, the log joins no group. */
  bytes = 1
  flushMs = 0
  flushes = 0
  /** How each round has ended. */
  readonly rounds: ('durable' | 'failed' | 'no group')[] = []
  /** Called when a group with an entry of this log is acknowledged. */
  onDurable = (): void => {}
  readonly key: string
  readonly #bench: Bench

  constructor(bench: Bench, name: string) {
    this.#bench = bench
    this.key = `${name}/abc`
  }

  joinGroup(group: GroupBuffer | null): string | null {
    if (group === null) this.rounds.push('no group')
    if (group === null || this.bytes === 0) return null
    const range = { segment: 0, position: 70, previousBytes: 70, previousCrc: 9, bytes: this.bytes }
    group.add(Buffer.from(this.key), range, () => {})
    return this.key
  }

  groupEnded(isDurable: boolean): void {
    this.rounds.push(isDurable ? 'durable' : 'failed')
    if (!isDurable) return
    this.isFlushed = false
    this.onDurable()
  }

  async flush(): Promise<void> {
    this.flushes++
    if (this.flushMs > 0) await this.#bench.time.sleep(this.flushMs)
    if (!this.isOffline) this.isFlushed = true
  }
}

/** An fsync of a journal file takes `SYNC_MS`. Only the test calls `checkFiles`. */
class Bench extends JournalFixture {
  async restart(options: Partial<JournalOptions> = {}): Promise<Journal> {
    this.syncMs = (path) => (path.includes('journal') ? SYNC_MS : 0)
    this.shared = this.newProcess()
    const all = { ...this.shared, random: this.random, directory: '/data', isOn: true, ...options }
    this.journal = await this.until(Journal.open(all))
    return this.journal
  }

  override until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise, { withinMs: 1_000 })
  }

  log(name: string, fields: Partial<Pick<ScriptedLog, 'bytes' | 'flushMs'>> = {}): ScriptedLog {
    return Object.assign(new ScriptedLog(this, name), fields)
  }

  /** Gives the log a directory, into which a replay fails. */
  makeUnreplayable(name: string): void {
    const directory = `/data/${name}`
    this.disk.makeDirectory(directory)
    for (const path of [incarnationPath(directory, 'abc'), segmentOf({ directory })])
      this.disk.replaceFile(path, Buffer.alloc(0))
    this.isUnreadable = (path) => path.startsWith(directory)
  }

  async commit(...logs: ScriptedLog[]): Promise<void> {
    for (const log of logs) this.journal.enqueue(log)
    await this.time.run(SYNC_MS)
  }

  async checkAfter(ms: number): Promise<void> {
    await this.time.run(ms)
    this.journal.checkFiles()
    await this.time.run(0)
  }

  /** The logs whose entries a replay would find after a power failure now, in order. */
  async surviving(): Promise<string[]> {
    const disk = this.disk.durableCopy()
    const groups = await Array.fromAsync(readGroups(disk, journalFilesIn(disk, '/data')))
    return groups.flatMap(({ entries }) => entries.map(({ logKey }) => logKey.split('/')[0]!))
  }

  /** Whether any file still has bytes of the log, even if no replay would use them. */
  hasBytesOf({ key }: ScriptedLog): boolean {
    return this.files.some((path) => this.disk.readFile(path).includes(key))
  }

  /** The number of files that survive as `.damaged` files. */
  get preserved(): number {
    return this.disk
      .durableCopy()
      .list('/data')
      .filter(({ name }) => name.endsWith('.damaged')).length
  }

  get events(): unknown[] {
    return this.logger.lines.map(({ fields }) => fields['event'])
  }
}

async function started(options: Partial<JournalOptions> = {}) {
  const bench = new Bench()
  await bench.time.run(START_MS)
  return { bench, journal: await bench.restart(options), a: bench.log('a-0'), b: bench.log('b-0') }
}

test('an entry survives from the moment at which it is acknowledged, and logs that ask together share a group', async () => {
  const { bench, journal, a, b } = await started()
  const c = bench.log('c-0')
  const seen: Promise<unknown>[] = []
  for (const log of [a, b, c]) {
    log.onDurable = () => {
      const atMs = bench.time.monotonicMs() - START_MS
      seen.push(bench.surviving().then((names) => [atMs, ...names]))
    }
  }
  for (const log of [a, b]) journal.enqueue(log)
  await bench.time.run(SYNC_MS - 1)
  journal.enqueue(c)
  await bench.time.run(2 * SYNC_MS)
  assert.deepEqual(await Promise.all(seen), [
    [SYNC_MS, 'a-0', 'b-0'],
    [SYNC_MS, 'a-0', 'b-0'],
    [2 * SYNC_MS, 'a-0', 'b-0', 'c-0'],
  ])
  const groups = await Array.fromAsync(readGroups(bench.disk, journalFilesIn(bench.disk, '/data')))
  assert.deepEqual(
    groups.map(({ number }) => number),
    [0, 1],
    'a replay takes a gap in the numbers for damage',
  )
})

test('the logs of one turn share one callback', async (t) => {
  const { bench, a, b } = await started()
  const soon = t.mock.method(bench.shared.timers, 'soon')
  await bench.commit(a, b)
  assert.equal(soon.mock.callCount(), 1)
})

test('through checkpoints and reuses, an acknowledged entry survives at every moment until its log is flushed', async () => {
  for (const directoryMs of [1, 3 * SYNC_MS]) {
    const { bench, journal } = await started({ fileBytesMax: 2 * BLOCK_BYTES })
    bench.syncMs = (path) => (path === '/data' ? directoryMs : SYNC_MS)
    const logs: ScriptedLog[] = []
    for (let ms = 0; ms < 30 * SYNC_MS; ms++) {
      if (ms % 7 === 0) journal.enqueue(logs[logs.push(bench.log(`t-${ms}`, { flushMs: ms % 40 })) - 1]!)
      await bench.time.run(1)
      const surviving = await bench.surviving()
      const lost = logs.filter(({ isFlushed, key }) => !isFlushed && !surviving.includes(key.split('/')[0]!))
      assert.deepEqual(lost, [], `after ${ms} ms`)
    }
    assert.ok(logs.filter(({ flushes }) => flushes > 0).length > 10, 'several checkpoints have run')
  }
})

test('an empty journal reads and reserves nothing, and writes no group without entries', async () => {
  const reserved: boolean[] = []
  const { bench, journal } = await started({ reserve: async (is) => void reserved.push(is) })
  assert.deepEqual([journal.isRead, journal.isEmpty, journal.isOn, reserved], [true, true, true, []])
  assert.ok(isIncarnationOf(journal.newIncarnation(), '/data'))
  await bench.commit(bench.log('a-0', { bytes: 0 }))
  const { files } = bench
  await bench.checkAfter(60_000)
  assert.deepEqual([journal.bytes, bench.files], [0, files], 'an empty file does not age')
})

test('a journal that is off or closed takes no entries', async () => {
  for (const isOn of [false, true]) {
    const { bench, journal, a } = await started({ isOn })
    if (isOn) await bench.until(journal.close())
    await bench.commit(a)
    assert.deepEqual([journal.isOn, a.rounds, bench.files], [false, ['no group'], []])
  }
})

test('a stale journal is never replayed, and its files are preserved unless they are empty', async () => {
  for (const [bytes, events] of [[1, ['journal.stale']] as const, [0, []] as const]) {
    const { bench } = await started()
    await bench.commit(bench.log('a-0', { bytes }))
    bench.makeUnreplayable('a-0')
    const journal = await bench.restart({ isStale: true })
    assert.deepEqual([await bench.surviving(), journal.isEmpty], [[], true])
    assert.deepEqual([bench.preserved, bench.files.length, bench.events], [bytes, bytes, events])
  }
})

test('a journal opens only when the files of the previous process are durably replayed or set aside', async () => {
  for (const isStale of [false, true]) {
    const { bench, a } = await started()
    await bench.commit(a)
    bench.syncMs = () => SYNC_MS
    const options = { ...bench.newProcess(), random: bench.random, directory: '/data', isOn: true, isStale }
    const opening = Journal.open(options).then(async ({ isRead, isEmpty }) => [
      isRead,
      isEmpty,
      await bench.surviving(),
    ])
    assert.deepEqual(await bench.until(opening), [true, true, []])
    assert.deepEqual(bench.events, isStale ? ['journal.stale'] : [])
  }
})

test('a stale journal that cannot be set aside does not open', async () => {
  const { bench, a } = await started()
  await bench.commit(a)
  bench.disk.failNext({ operation: 'rename', code: 'EIO' })
  await assert.rejects(bench.restart({ isStale: true }), { code: 'EIO' })
  assert.deepEqual(await bench.surviving(), ['a-0'])
})

test('entries leave the journal when the first of them is a minute old, but only once all their logs are flushed', async () => {
  const { bench, journal, b } = await started()
  const a = bench.log('a-0', { flushMs: 300 })
  for (const log of [a, b]) await bench.commit(log)
  await bench.checkAfter(60_000 - 2 * SYNC_MS - 1)
  assert.equal(b.isFlushed, false)
  await bench.checkAfter(1)
  await bench.checkAfter(299)
  assert.deepEqual([a.isFlushed, b.isFlushed, await bench.surviving()], [false, true, ['a-0', 'b-0']])
  await bench.checkAfter(1)
  assert.deepEqual([a.flushes, await bench.surviving(), bench.hasBytesOf(a), journal.checkpointMs], [1, [], false, 300])
})

test('a full file is checkpointed even if the files were checked during its last write', async () => {
  const { bench, journal, a } = await started({ fileBytesMax: BLOCK_BYTES })
  journal.enqueue(a)
  await bench.checkAfter(1)
  assert.equal(bench.disk.stat(bench.files[0]!)!.size, 3 * BLOCK_BYTES, 'at least two blocks are preallocated')
  await bench.time.run(SYNC_MS)
  assert.deepEqual([a.rounds, a.isFlushed, await bench.surviving()], [['durable'], true, []])
})

test('a full file is kept for reuse until its first group is ten seconds old, but its entries are never replayed', async () => {
  for (const [ageMs, isKept] of [[9_999, true] as const, [10_000, false] as const]) {
    const { bench, a } = await started({ fileBytesMax: 2 * BLOCK_BYTES })
    await bench.commit(a)
    await bench.time.run(ageMs - 2 * SYNC_MS)
    await bench.commit(a)
    assert.deepEqual([bench.hasBytesOf(a), await bench.surviving()], [isKept, []])
  }
})

test('the earlier content of a reused file leaves the disk after ten seconds, or after a minute if the file is in use', async () => {
  const { bench, a, b } = await started({ fileBytesMax: BLOCK_BYTES })
  // The file of `a` becomes the current file again. That of `b`, whose group is one fsync younger, becomes the spare.
  for (const log of [a, b]) await bench.commit(log)
  const rows: [laterMs: number, hasA: boolean, hasB: boolean][] = [
    [10_000 - SYNC_MS - 1, true, true],
    [1, true, false],
    [50_000 - SYNC_MS - 1, true, false],
    [1, false, false],
  ]
  for (const [laterMs, ...expected] of rows) {
    await bench.checkAfter(laterMs)
    assert.deepEqual([bench.hasBytesOf(a), bench.hasBytesOf(b)], expected, `${laterMs}`)
  }
})

test('files that fill quickly are reused for fifty seconds, because freeing one stalls the disk', async (t) => {
  const { bench, a } = await started({ fileBytesMax: BLOCK_BYTES })
  const [startMs, removeTree] = [bench.time.monotonicMs(), bench.disk.removeTree.bind(bench.disk)]
  const removedAtSeconds: number[] = []
  t.mock.method(bench.disk, 'removeTree', (path: string) => {
    removedAtSeconds.push(Math.floor((bench.time.monotonicMs() - startMs) / 1000))
    return removeTree(path)
  })
  while (bench.time.monotonicMs() - startMs < 70_000) {
    await bench.commit(a)
    await bench.checkAfter(1000 - SYNC_MS)
  }
  assert.equal(removedAtSeconds.length, 2)
  for (const seconds of removedAtSeconds) assert.ok(seconds >= 50 && seconds <= 52, `${removedAtSeconds}`)
})

test('a group and its end mark take one write', async (t) => {
  const { bench, a } = await started({ fileBytesMax: 3 * BLOCK_BYTES })
  for (let count = 0; count < 7; count++) await bench.commit(a)
  const file = bench.disk.open(bench.files[0]!)
  const write = t.mock.method(Object.getPrototypeOf(file) as DiskFile, 'write')
  await bench.commit(a)
  assert.deepEqual(
    write.mock.calls.map(({ arguments: [bytes, position] }) => [position / BLOCK_BYTES, bytes.length / BLOCK_BYTES]),
    [[1, 2]],
  )
})

test('groups overwrite a reused file without preallocation', async () => {
  const { bench, a } = await started({ fileBytesMax: BLOCK_BYTES })
  for (let count = 0; count < 2; count++) await bench.commit(a)
  const { disk } = bench
  // The group and its end mark take two blocks, and a preallocation would take the third.
  disk.open(bench.files[0]!).write(Buffer.from('earlier'), 2 * BLOCK_BYTES)
  await bench.commit(a)
  assert.deepEqual(a.rounds, Array(3).fill('durable'))
  assert.ok(bench.files.some((path) => disk.readFile(path).includes('earlier')))
})

test('a file is removed instead of reused if its fsync or its rename has failed', async () => {
  for (const operation of ['sync', 'rename'] as const) {
    const { bench, a } = await started({ fileBytesMax: 2 * BLOCK_BYTES })
    await bench.commit(a)
    bench.disk.failNext({ operation, code: 'EIO' })
    await bench.commit(a)
    await bench.checkAfter(1_000)
    assert.deepEqual(
      [bench.hasBytesOf(a), bench.events, a.isFlushed],
      [false, ['journal.write-failed'], true],
      operation,
    )
  }
})

test('the end of a checkpoint starts no second write', async () => {
  const { bench, journal, b } = await started({ fileBytesMax: BLOCK_BYTES })
  const [a, c] = [bench.log('a-0', { flushMs: 5 }), bench.log('c-0')]
  await bench.commit(a)
  journal.enqueue(b)
  await bench.time.run(1)
  await bench.commit(c)
  await bench.time.run(SYNC_MS - 2)
  assert.deepEqual([b.rounds, c.rounds], [['durable'], []])
})

test('while a checkpoint runs, an eighth of the capacity is available at first, and half of it at the end', async () => {
  const { bench, journal } = await started({ capacityBytes: 16 * BLOCK_BYTES })
  for (const flushMs of [200, 400]) await bench.commit(bench.log(`t-${flushMs}`, { flushMs }))
  // The checkpoint ends when the removal of the file is durable, 200 ms after the last flush.
  bench.syncMs = (path) => (path === '/data' ? 200 : SYNC_MS)
  const busy = bench.log('busy-0')
  const groups = []
  for (let step = 1, sent = 0; step <= 60; step++) {
    if (busy.rounds.length === sent) {
      journal.enqueue(busy)
      sent++
    }
    await bench.time.run(SYNC_MS)
    if (step % 20 === 19) groups.push(busy.rounds.length)
  }
  await bench.time.run(SYNC_MS)
  assert.deepEqual([groups, busy.rounds.length, journal.fullMs.value], [[2, 5, 8], 9, 600 - 8 * SYNC_MS])
})

test('a file is retained for a log that could not be replayed, which is retried every 30 seconds and on close', async () => {
  const { bench, a } = await started()
  await bench.commit(a)
  bench.makeUnreplayable('a-0')
  const journal = await bench.restart()
  await assert.rejects(journal.restore('/data/a-0'), { code: 'EIO' })
  for (const [laterMs, replays] of [
    [29_000, 1],
    [1_000, 2],
  ] as const) {
    await bench.checkAfter(laterMs)
    assert.deepEqual([bench.events.length, await bench.surviving(), journal.checkpointMs], [replays, ['a-0'], 0])
  }
  await bench.disk.removeTree('/data/a-0')
  await bench.until(journal.close())
  assert.deepEqual([bench.files, await bench.surviving()], [[], []])
})

test('a failed log is replayed only when its file is sealed, and no checkpoint is running', async () => {
  const { bench, journal, a } = await started()
  const slow = bench.log('slow-0', { flushMs: 100 })
  await bench.commit(a, slow)
  bench.disk.makeDirectory('/data/a-0')
  a.isOffline = true
  for (const [laterMs, offlineCount] of [
    [1_000, 1],
    [59_000, 1],
    [50, 1],
    [100, 0],
  ] as const) {
    await bench.checkAfter(laterMs)
    assert.equal(journal.offlineCount, offlineCount, `${laterMs}`)
  }
  assert.equal(journal.checkpointMs, 100, 'only a checkpoint that has rolled the file is measured')
})

test('closing waits for the write and the checkpoint in flight, and then flushes all logs', async () => {
  for (const fileBytesMax of [BLOCK_BYTES, 100 * BLOCK_BYTES]) {
    const { bench, journal, b } = await started({ fileBytesMax })
    const a = bench.log('a-0', { flushMs: 100 })
    await bench.commit(a)
    journal.enqueue(b)
    await bench.time.run(1)
    await bench.until(journal.close())
    assert.deepEqual(
      [a.isFlushed, b.isFlushed, b.rounds, bench.files, bench.shared.disk.openFiles],
      [true, true, ['durable'], [], 0],
    )
  }
})

test('a checkpoint flushes a log whose group is still being written to the sealed file', async () => {
  const { bench, journal, a, b } = await started()
  await bench.commit(a)
  await bench.time.run(60_000)
  journal.enqueue(b)
  await bench.checkAfter(1)
  await bench.time.run(SYNC_MS)
  assert.deepEqual([b.rounds, b.isFlushed, await bench.surviving()], [['durable'], true, []])
})

test('a file that cannot be removed is reported, and a closed journal does not retry', async () => {
  const { bench, journal, a } = await started()
  await bench.commit(a)
  bench.disk.failNext({ operation: 'remove', code: 'EIO' })
  await bench.until(journal.close())
  await bench.checkAfter(1_000)
  assert.deepEqual([bench.hasBytesOf(a), bench.events], [true, ['journal.write-failed']])
})

test('a failed write to a sealed file leaves the next file in use', async (t) => {
  const { bench, journal, a } = await started()
  const open = t.mock.method(bench.disk, 'open')
  await bench.commit(a)
  await bench.time.run(60_000)
  t.mock.method(open.mock.calls.at(-1)!.result!, 'sync', async () => {
    await bench.time.sleep(SYNC_MS)
    throw new DiskError('Cannot fsync', 'EIO')
  })
  journal.enqueue(a)
  await bench.checkAfter(0)
  await bench.time.run(SYNC_MS)
  const { files } = bench
  await bench.commit(a)
  assert.deepEqual([a.rounds, await bench.surviving(), bench.files], [['durable', 'failed', 'durable'], ['a-0'], files])
})

test('two failures within a second pause the journal for a second, and failures are logged once a minute', async () => {
  // biome-ignore format: a table
  const rows: [apartMs: number, laterMs: number, round: string, lines: number][] = [
    [1_000, 999, 'no group', 1], [1_000, 1_000, 'durable', 1], [1_001, 0, 'durable', 1], [59_999, 0, 'durable', 1], [60_000, 0, 'durable', 2],
  ]
  for (const [apartMs, laterMs, ...expected] of rows) {
    const { bench, journal, a } = await started()
    for (const ms of [apartMs, laterMs]) {
      bench.disk.failNext({ operation: 'create', code: 'EMFILE' })
      journal.enqueue(a)
      await bench.time.run(ms)
      bench.time.jumpWall(3_600_000)
    }
    await bench.commit(a)
    assert.deepEqual([a.rounds.at(-1), bench.events.length], expected, `${apartMs} ${laterMs}`)
  }
})

test('a removed file is reported as missing', async () => {
  const { bench, a } = await started()
  await bench.commit(a)
  bench.disk.remove(bench.files[0]!)
  await bench.checkAfter(0)
  assert.deepEqual(
    [a.isFlushed, bench.logger.lines.map(({ fields }) => (fields['error'] as DiskError).code)],
    [true, ['ENOENT']],
  )
})

test('only a disk error is tolerated', async (t) => {
  const { bench, a } = await started()
  let error: Error = new DiskError('Cannot read the size', 'ENOSYS')
  const space = t.mock.method(bench.disk, 'space', () => {
    throw error
  })
  assert.equal((await bench.restart()).limits.capacityBytes, 4 * 2 ** 30)
  error = new TypeError('A bug')
  await assert.rejects(bench.restart(), error)
  space.mock.restore()
  const journal = await bench.restart({ reserve: (is) => (is ? Promise.resolve() : Promise.reject(error)) })
  await bench.commit(a)
  await assert.rejects(bench.until(journal.close()), error)
})

test('the size of a file grows with its logs beyond 256, up to eight times', async () => {
  for (const [count, blocks] of [
    [256, 8],
    [512, 16],
    [2560, 64],
  ] as const) {
    const { bench, journal } = await started({ fileBytesMax: 8 * BLOCK_BYTES })
    const logs = Array.from({ length: count }, (_, index) => bench.log(`t-${index}`))
    await bench.commit(...logs)
    let bytes = 0
    for (let step = 0; step < 64 && logs[0]!.flushes === 0; step++) {
      bytes = journal.bytes + BLOCK_BYTES
      await bench.commit(logs[0]!)
    }
    assert.equal(bytes, blocks * BLOCK_BYTES)
  }
})

test('a group of 4 MiB takes no further log', async () => {
  const headerBytes = 28 + 28 + 'a-0/abc'.length
  for (const [bytes, rounds] of [
    [4 * 2 ** 20 - 1, 1],
    [4 * 2 ** 20, 0],
  ] as const) {
    const { bench, b } = await started()
    await bench.commit(bench.log('a-0', { bytes: bytes - headerBytes }), b)
    assert.equal(b.rounds.length, rounds)
  }
})
