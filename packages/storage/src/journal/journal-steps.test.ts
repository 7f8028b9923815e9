/** Tests when a journal commits, waits, rolls and retries, with scripted logs. journal.test.ts tests the journal with real logs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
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
  /** The size of each entry. With 0, the log joins no group. */
  bytes = 1
  flushMs = 0
  flushes = 0
  /** How each round has ended. */
  readonly rounds: ('durable' | 'failed' | 'no group')[] = []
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
    if (isDurable) this.isFlushed = false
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

  /** The numbers of the journal files. A `!` marks a `.damaged` file. */
  get numbers(): string {
    return this.files.map((path) => `${/_(\d+)_/.exec(path)![1]}${path.endsWith('.damaged') ? '!' : ''}`).join(' ')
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

test('a log is notified only after the fsync of its group, and groups are numbered consecutively', async (t) => {
  const { bench, journal, a, b } = await started()
  const c = bench.log('c-0')
  const soon = t.mock.method(bench.shared.timers, 'soon')
  for (const log of [a, b]) journal.enqueue(log)
  await bench.time.run(SYNC_MS - 1)
  journal.enqueue(c)
  for (const [laterMs, ...expected] of [
    [0, 0, 0, 0],
    [1, 1, 1, 0],
    [SYNC_MS - 1, 1, 1, 0],
    [1, 1, 1, 1],
  ]) {
    await bench.time.run(laterMs!)
    assert.deepEqual(
      [a, b, c].map(({ rounds }) => rounds.length),
      expected,
    )
  }
  const groups = await Array.fromAsync(readGroups(bench.disk, journalFilesIn(bench.disk, '/data')))
  assert.deepEqual(
    groups.map(({ number, entries }) => `${number} ${entries.map(({ logKey }) => logKey)}`),
    ['0 a-0/abc,b-0/abc', '1 c-0/abc'],
  )
  assert.equal(soon.mock.callCount(), 1, 'the logs share one callback')
})

test('an empty journal reads and reserves nothing, and writes no group without entries', async () => {
  const reserved: boolean[] = []
  const { bench, journal } = await started({ reserve: async (is) => void reserved.push(is) })
  assert.deepEqual([journal.isRead, journal.isEmpty, journal.isOn, reserved], [true, true, true, []])
  assert.ok(isIncarnationOf(journal.newIncarnation(), '/data'))
  await bench.commit(bench.log('a-0', { bytes: 0 }))
  await bench.checkAfter(60_000)
  assert.deepEqual([journal.bytes, bench.numbers], [0, '1'], 'an empty file does not age')
})

test('a journal that is off or closed takes no entries', async () => {
  for (const isOn of [false, true]) {
    const { bench, journal, a } = await started({ isOn })
    if (isOn) await bench.until(journal.close())
    await bench.commit(a)
    assert.deepEqual([journal.isOn, a.rounds, bench.numbers], [false, ['no group'], ''])
  }
})

test('a stale journal is not replayed, and its files are preserved unless they are empty', async () => {
  for (const [bytes, numbers, events] of [
    [1, '1!', ['journal.stale']],
    [0, '', []],
  ] as const) {
    const { bench } = await started()
    await bench.commit(bench.log('a-0', { bytes }))
    bench.makeUnreplayable('a-0')
    const journal = await bench.restart({ isStale: true })
    assert.deepEqual([bench.numbers, bench.events, journal.isEmpty], [numbers, events, true])
  }
})

test('a journal opens only when the files of the previous process are durably replayed or set aside', async () => {
  for (const isStale of [false, true]) {
    const { bench, a } = await started()
    await bench.commit(a)
    bench.syncMs = () => SYNC_MS
    const options = { ...bench.newProcess(), random: bench.random, directory: '/data', isOn: true, isStale }
    const opening = Journal.open(options).then(({ isRead, isEmpty }) => [isRead, isEmpty, bench.events])
    assert.deepEqual(await bench.until(opening), [true, true, isStale ? ['journal.stale'] : []])
  }
})

test('a stale journal that cannot be set aside does not open', async () => {
  const { bench, a } = await started()
  await bench.commit(a)
  bench.disk.failNext({ operation: 'rename', code: 'EIO' })
  await assert.rejects(bench.restart({ isStale: true }), { code: 'EIO' })
  assert.equal(bench.numbers, '1')
})

test('a file is checkpointed when its first group is a minute old', async () => {
  const { bench, journal, b } = await started()
  const a = bench.log('a-0', { flushMs: 300 })
  for (const log of [a, b]) await bench.commit(log)
  // biome-ignore format: a table
  const rows: [laterMs: number, numbers: string, flushes: number, checkpointMs: number][] = [
    [60_000 - 2 * SYNC_MS - 1, '1', 0, 0], [1, '1 2', 1, 0], [299, '1 2', 1, 0], [1, '2', 1, 300],
  ]
  for (const [laterMs, ...expected] of rows) {
    await bench.checkAfter(laterMs)
    assert.deepEqual([bench.numbers, a.flushes, journal.checkpointMs], expected)
  }
})

test('a full file is checkpointed even if the files were checked during its last write', async () => {
  const { bench, journal, a } = await started({ fileBytesMax: BLOCK_BYTES })
  journal.enqueue(a)
  await bench.checkAfter(1)
  assert.equal(bench.disk.stat(bench.files[0]!)!.size, 3 * BLOCK_BYTES, 'at least two blocks are preallocated')
  await bench.time.run(SYNC_MS)
  assert.equal(bench.numbers, '03 2')
})

test('a full file is reused until its first group is ten seconds old', async () => {
  for (const [ageMs, numbers] of [
    [9_999, '03 2'],
    [10_000, '2'],
  ] as const) {
    const { bench, a } = await started({ fileBytesMax: 2 * BLOCK_BYTES })
    await bench.commit(a)
    await bench.time.run(ageMs - 2 * SYNC_MS)
    await bench.commit(a)
    assert.equal(bench.numbers, numbers)
  }
})

test('a reused file keeps its age, so its earlier content is removed after ten seconds, or a minute if it is in use', async () => {
  const { bench, a } = await started({ fileBytesMax: BLOCK_BYTES })
  for (let count = 0; count < 2; count++) await bench.commit(a)
  // File 1 has become the current file 03. File 2, whose first group is one fsync younger, has become the spare 04.
  // biome-ignore format: a table
  const rows: [laterMs: number, numbers: string][] = [
    [10_000 - SYNC_MS - 1, '03 04'], [1, '03'], [50_000 - SYNC_MS - 1, '03'], [1, '5'],
  ]
  for (const [laterMs, numbers] of rows) {
    await bench.checkAfter(laterMs)
    assert.equal(bench.numbers, numbers, `${laterMs}`)
  }
})

test('groups overwrite a reused file without preallocation', async () => {
  const { bench, a } = await started({ fileBytesMax: BLOCK_BYTES })
  for (let count = 0; count < 2; count++) await bench.commit(a)
  const { disk } = bench
  // The group and its end mark take two blocks, and a preallocation would take the third.
  disk.open(bench.files[0]!).write(Buffer.from('earlier'), 2 * BLOCK_BYTES)
  await bench.commit(a)
  assert.deepEqual([bench.numbers, disk.readFile(bench.files[1]!).indexOf('earlier')], ['04 05', 2 * BLOCK_BYTES])
})

test('a file is removed instead of reused if its fsync or its rename has failed', async () => {
  for (const [operation, numbers] of [
    ['sync', ''],
    ['rename', '2'],
  ] as const) {
    const { bench, a } = await started({ fileBytesMax: 2 * BLOCK_BYTES })
    await bench.commit(a)
    bench.disk.failNext({ operation, code: 'EIO' })
    await bench.commit(a)
    await bench.checkAfter(1_000)
    assert.deepEqual([bench.numbers, bench.events, a.isFlushed], [numbers, ['journal.write-failed'], true], operation)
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
    assert.deepEqual([bench.events.length, bench.numbers, journal.checkpointMs], [replays, '1', 0])
  }
  await bench.disk.removeTree('/data/a-0')
  await bench.until(journal.close())
  assert.equal(bench.numbers, '')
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
      [a.isFlushed, b.isFlushed, b.rounds, bench.numbers, bench.shared.disk.openFiles],
      [true, true, ['durable'], '', 0],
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
  assert.deepEqual([b.rounds, b.isFlushed, bench.numbers], [['durable'], true, '2'])
})

test('a file that cannot be removed is reported, and a closed journal does not retry', async () => {
  const { bench, journal, a } = await started()
  await bench.commit(a)
  bench.disk.failNext({ operation: 'remove', code: 'EIO' })
  await bench.until(journal.close())
  await bench.checkAfter(1_000)
  assert.deepEqual([bench.numbers, bench.events], ['1', ['journal.write-failed']])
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
  await bench.commit(a)
  assert.deepEqual([a.rounds, bench.numbers], [['durable', 'failed', 'durable'], '2'])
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
    for (let step = 0; step < 64 && bench.numbers === '1'; step++) {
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
