import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base/deferred.ts'
import { DiskError, type DiskFile } from '@ottla/base/disk/disk.ts'
import { MemoryDisk } from '@ottla/base/disk/memory-disk.ts'
import { SyncQueue } from '@ottla/base/disk/sync-queue.ts'
import { MemoryLogger } from '@ottla/base/logging/memory-logger.ts'
import { seededRandom } from '@ottla/base/random.ts'
import { FakeTime } from '@ottla/base/time/fake-time.ts'
import { assignOffset, batchCrc } from '@ottla/protocol/records/batch.ts'
import { BatchBuilder } from '@ottla/protocol/records/batch-builder.ts'
import { ProcessDisk } from '../../testing/process-disk.ts'
import { Journal, type JournalOptions } from './journal.ts'

const FILE_BYTES_MAX = 8192

function batchOf(text: string): Buffer {
  const builder = new BatchBuilder({ codec: 'none' })
  builder.append({ timestampMs: 1, key: null, value: Buffer.from(text) })
  return Buffer.from(builder.build({}))
}

/** A machine with a log directory. */
class World {
  readonly time = new FakeTime({ wallMs: 1 })
  readonly disk: MemoryDisk
  readonly logger = new MemoryLogger()
  readonly random
  /** The disk, as the process uses it. */
  process: ProcessDisk
  syncs: SyncQueue

  constructor(seed: number | string = 1) {
    this.random = seededRandom(`world ${seed}`)
    this.disk = new MemoryDisk({ random: seededRandom(`disk ${seed}`) })
    this.process = new ProcessDisk(this.disk)
    this.syncs = new SyncQueue(this.process)
    this.disk.makeDirectory('/data')
    this.disk.syncAll()
  }

  open(options: Partial<JournalOptions> = {}): Promise<Journal> {
    const { process: disk, syncs, random, logger, time: timers } = this
    const defaults = { directory: '/data', isOn: true, isNeedless: false, fileBytesMax: FILE_BYTES_MAX, ownSyncsMax: 0 }
    return Journal.open({ disk, syncs, random, logger, clock: timers, timers, ...defaults, ...options })
  }

  get files(): string[] {
    return this.disk.list('/data').flatMap(({ name }) => (name.startsWith('.ottla_journal') ? [name] : []))
  }

  /** The machine loses its power, and the next process begins. */
  restart(): void {
    this.process.end()
    this.disk.crash()
    this.process = new ProcessDisk(this.disk)
    this.syncs = new SyncQueue(this.process)
  }
}

/** A log with one segment, whose first batch is durable. */
class TestLog {
  readonly name: string
  readonly #world: World
  readonly #process: ProcessDisk
  batches = [batchOf('first')]
  settledCount = 0

  constructor(world: World, name: string) {
    this.#world = world
    this.#process = world.process
    this.name = name
    world.disk.makeDirectory(`/data/${name}`)
    this.#write(this.batches[0]!, 0)
    world.disk.open(this.path).syncNow()
    world.disk.syncDirectory(`/data/${name}`)
    world.disk.syncDirectory('/data')
  }

  get path(): string {
    return `/data/${this.name}/00000000000000000000.log`
  }
  get content(): Buffer {
    return this.#world.disk.readFile(this.path)
  }
  get expected(): Buffer {
    return Buffer.concat(this.batches)
  }

  /** Writes a batch to its file, and asks the journal to make it durable. */
  append(journal: Journal, text: string): Promise<boolean> | null {
    const [batch, last] = [batchOf(text), this.batches.at(-1)!]
    const position = this.expected.length
    this.#write(batch, position)
    this.batches.push(batch)
    const previous = { previousBytes: last.length, previousCrc: batchCrc(last, 0) }
    const range = { name: this.name, segment: 0, position, bytes: batch.length, ...previous }
    return journal.append(range, [batch], async () => this.settle(journal))
  }

  settle(journal: Journal): void {
    this.settledCount++
    this.#process.open(this.path).syncNow()
    journal.settled(this.name)
  }

  #write(bytes: Buffer, position: number): void {
    const file = this.#world.disk.open(this.path, { create: true })
    file.write(bytes, position)
    file.close()
  }
}

function logsOf(world: World, count: number): TestLog[] {
  return Array.from({ length: count }, (_, index) => new TestLog(world, `t-${index}`))
}

test('one sync makes the batches of all logs durable', async () => {
  const world = new World()
  const logs = logsOf(world, 20)
  const journal = await world.open()
  const before = world.syncs.syncs.value
  assert.deepEqual(new Set(await Promise.all(logs.map((log) => log.append(journal, 'one')))), new Set([true]))
  // The other one is for the name of the journal’s file.
  assert.equal(world.syncs.syncs.value - before, 2)
  await Promise.all(logs.map((log) => log.append(journal, 'two')))
  assert.equal(world.syncs.syncs.value - before, 3)
  world.restart()
  await world.open()
  for (const log of logs) assert.ok(log.content.equals(log.expected), log.name)
  assert.deepEqual(world.files, [])
})

test('after a power failure at any operation the files have all batches that the journal took, in order', async () => {
  for (let seed = 0; seed < 400; seed++) {
    const world = new World(seed)
    const logs = logsOf(world, 3)
    const durable = new Map(logs.map((log) => [log, 1]))
    world.disk.crashAtOperation(world.disk.operations + 1 + (seed % 80))
    try {
      const journal = await world.open()
      for (let round = 0; round < 30; round++) {
        const due = logs.filter(() => world.random.below(2) === 0)
        const taken = due.map((log) => ({
          log,
          count: log.batches.length + 1,
          isTaken: log.append(journal, `${round}`),
        }))
        for (const { log, count, isTaken } of taken) {
          if (!(await isTaken)) log.settle(journal)
          durable.set(log, count)
        }
      }
    } catch (error) {
      assert.ok(error instanceof DiskError, String(error))
    }
    world.restart()
    // The machine may crash again while it restores them.
    world.disk.crashAtOperation(world.disk.operations + 1 + world.random.below(12))
    await world.open().catch(() => {})
    world.restart()
    await world.open()
    for (const log of logs) {
      const expected = Buffer.concat(log.batches.slice(0, durable.get(log)))
      assert.ok(log.content.subarray(0, expected.length).equals(expected), `seed ${seed}: ${log.name}`)
    }
    assert.deepEqual(world.files, [], `seed ${seed}`)
  }
})

test('batches of many groups are written at once, up to where the log has synced its own file', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open({ fileBytesMax: 1 << 20 })
  for (const text of ['one', 'two', 'three']) await log!.append(journal, text)
  world.disk.failNext({ operation: 'write', path: `/data/${world.files[0]}`, code: 'ENOSPC' })
  assert.equal(await log!.append(journal, 'in its own file'), false)
  world.process.open(log!.path).syncNow()
  for (const text of ['five', 'six']) await log!.append(journal, text)
  world.restart()
  const written: number[] = []
  const { process } = world
  const open = process.open.bind(process)
  process.open = (path, options) => {
    const file = open(path, options)
    const write = file.write.bind(file)
    file.write = (bytes, position) => {
      written.push(bytes.length)
      write(bytes, position)
    }
    return file
  }
  await world.open()
  assert.ok(log!.content.equals(log!.expected))
  const sizes = log!.batches.map((batch) => batch.length)
  const sum = (...which: number[]): number => which.reduce((total, index) => total + sizes[index]!, 0)
  assert.deepEqual(written, [sum(1, 2, 3), sum(5, 6)])
})

test('a full file is followed by the next one, its logs settle, and it is removed', async () => {
  const world = new World()
  const [busy, idle] = logsOf(world, 2)
  const journal = await world.open()
  await idle!.append(journal, 'once')
  for (let i = 0; i < 3; i++) await busy!.append(journal, `${i}`)
  await world.time.settle()
  assert.deepEqual([idle!.settledCount, busy!.settledCount], [1, 1])
  assert.equal(world.files.length, 1)
  assert.match(world.files[0]!, /^\.ottla_journal_2_/)
})

test('a file is removed after a minute, so that an idle broker keeps no copies of records', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open({ fileBytesMax: 1 << 20 })
  const filesAfter = async (ms: number): Promise<number> => {
    world.time.advance(ms)
    journal.checkFiles()
    await world.time.until(world.time.sleep(1))
    return world.files.length
  }
  await log!.append(journal, 'one')
  assert.deepEqual([await filesAfter(59_000), await filesAfter(1_000), log!.settledCount], [1, 0, 1])
  assert.equal(await log!.append(journal, 'two'), true)
  world.restart()
  await world.open()
  assert.ok(log!.content.equals(log!.expected))
})

test('a log that cannot settle does not let the age of files fill the journal', async () => {
  const world = new World()
  const [stuck, other] = logsOf(world, 2)
  const journal = await world.open({ fileBytesMax: 1 << 20 })
  stuck!.settle = () => assert.fail('The disk has failed')
  await stuck!.append(journal, 'needs the first file')
  for (let minute = 0; minute < 10; minute++) {
    await world.time.run(60_000)
    journal.checkFiles()
    assert.equal(await other!.append(journal, `minute ${minute}`), true)
  }
  assert.equal(world.files.length, 2)
})

test('a journal that may not begin another file takes no more batches, until a log settles', async () => {
  const world = new World()
  const [stuck, other] = logsOf(world, 2)
  stuck!.settle = () => {
    throw new DiskError('It does not settle', 'EIO')
  }
  const journal = await world.open()
  await stuck!.append(journal, 'needs the journal')
  let taken = 0
  while (other!.append(journal, `${taken}`) !== null && taken < 100) {
    await world.time.settle()
    taken++
  }
  assert.ok(taken > 4 && taken < 10, `${taken}`)
  assert.equal(world.files.length, 4)
  assert.equal(journal.stuckCount, 1)
  assert.deepEqual(
    world.logger.lines.map(({ level, fields }) => [level, fields]),
    [['warn', { directory: '/data', count: 1, partitions: ['t-0'] }]],
  )
  await journal.forget(other!.name)
  assert.equal(world.files.length, 4, 'what is forgotten is noted in the last file')
  other!.settle(journal)
  journal.settled(stuck!.name)
  await world.time.settle()
  assert.equal(world.files.length, 1)
  assert.equal(await other!.append(journal, 'again'), true)
  assert.equal(journal.stuckCount, 0)
})

test('what was forgotten does not come back, and batches that follow do', async () => {
  const world = new World()
  const [cut, whole] = logsOf(world, 2)
  const journal = await world.open()
  await Promise.all([cut!.append(journal, 'to be cut'), whole!.append(journal, 'stays')])
  cut!.settle(journal)
  await journal.forget(cut!.name)
  cut!.batches.pop()
  const file = world.disk.open(cut!.path)
  file.truncate(cut!.expected.length)
  file.syncNow()
  world.restart()
  await world.open()
  assert.ok(cut!.content.equals(cut!.expected))
  assert.ok(whole!.content.equals(whole!.expected))
})

test('a file that was restored from a copy keeps what it has', async () => {
  const world = new World()
  const logs = logsOf(world, 4)
  const [copied, shorter, gone, repeated] = logs
  const journal = await world.open()
  await Promise.all(logs.map((log) => log.append(journal, 'of this history')))
  await Promise.all(logs.map((log) => log.append(journal, 'and more')))
  world.disk.syncAll()
  const first = copied!.batches[0]!
  const other = Buffer.concat([first, batchOf('of another')])
  const sentAgain = batchOf('of this history')
  assignOffset(sentAgain, 0, 0, 7)
  const later = Buffer.concat([first, sentAgain])
  for (const [log, content] of [
    [copied!, other],
    [repeated!, later],
    [shorter!, batchOf('another first batch')],
  ] as const)
    world.disk.replaceFile(log.path, content)
  world.disk.remove(gone!.path)
  world.disk.syncAll()
  world.restart()
  await world.open()
  assert.ok(copied!.content.equals(other))
  assert.ok(repeated!.content.equals(later), 'a producer had sent its batch to a later leader, too')
  assert.ok(shorter!.content.equals(batchOf('another first batch')))
  assert.equal(world.disk.exists(gone!.path), false)
})

test('after an orderly stop nothing is restored, even if files of a journal are left', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open()
  await log!.append(journal, 'of a version that crashed')
  const file = world.disk.open(log!.path)
  file.truncate(log!.batches[0]!.length)
  file.syncNow()
  world.restart()
  await world.open({ isNeedless: true })
  assert.ok(log!.content.equals(log!.batches[0]!))
  assert.deepEqual(world.files, [])
})

test('a journal that is closed leaves no file, unless a log needs it', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const first = await world.open()
  await log!.append(first, 'settles')
  await first.close()
  assert.deepEqual([first.isEmpty, world.files], [true, []])
  log!.settle = () => {
    throw new DiskError('It does not settle', 'EIO')
  }
  const second = await world.open()
  await log!.append(second, 'does not')
  await second.close()
  assert.equal(second.isEmpty, false)
  world.restart()
  await world.open()
  assert.ok(log!.content.equals(log!.expected))
})

test('after a failed sync the journal takes nothing more, and all logs settle', async () => {
  const world = new World()
  const logs = logsOf(world, 2)
  const journal = await world.open()
  await Promise.all(logs.map((log) => log.append(journal, 'durable')))
  world.disk.failNext({ operation: 'sync', path: `/data/${world.files[0]}`, code: 'EIO' })
  assert.equal(await logs[0]!.append(journal, 'unsure'), false)
  await world.time.settle()
  assert.deepEqual(
    logs.map((log) => log.settledCount),
    [1, 1],
  )
  assert.equal(logs[0]!.append(journal, 'later'), null)
  assert.deepEqual(world.files, [])
  await journal.forget('t-0')
  assert.match(world.logger.lines[0]!.message, /^The journal of a log directory has failed/)
})

test('on a full disk the logs sync their own files, and later the journal takes batches again', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open()
  await log!.append(journal, 'there is room')
  world.disk.failNext({ operation: 'write', path: `/data/${world.files[0]}`, code: 'ENOSPC' })
  assert.equal(await log!.append(journal, 'none'), false)
  log!.settle(journal)
  assert.equal(await log!.append(journal, 'room again'), true)
  world.restart()
  await world.open()
  assert.ok(log!.content.equals(log!.expected))
})

test('most small groups leave the size of the file as it is, and a large group writes no zeros', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open({ fileBytesMax: 16 << 20 })
  const size = (): number => world.disk.stat(`/data/${world.files[0]}`)!.size
  await log!.append(journal, 'x'.repeat(100_000))
  assert.equal(size(), 25 * 4096)
  const sizes = new Set<number>()
  for (let i = 0; i < 128; i++) {
    await log!.append(journal, `small ${i}`)
    sizes.add(size())
  }
  assert.equal(sizes.size, 2)
  world.restart()
  await world.open()
  assert.ok(log!.content.equals(log!.expected))
  assert.deepEqual([world.files, world.logger.lines], [[], []])
})

test('a disk that has room for a group but not for zeros takes the group', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open({ fileBytesMax: 16 << 20 })
  world.disk.capacityBytes = 64 * 1024
  assert.equal(await log!.append(journal, 'fits'), true)
  world.restart()
  world.disk.capacityBytes = 1 << 20
  await world.open()
  assert.ok(log!.content.equals(log!.expected))
})

test('a log that failed gets from the journal what its file has lost since', async () => {
  const world = new World()
  const logs = logsOf(world, 2)
  const journal = await world.open()
  await Promise.all(logs.map((log) => log.append(journal, 'acknowledged')))
  for (const log of logs) world.disk.open(log.path).truncate(log.batches[0]!.length)
  await Promise.all(logs.map((log) => journal.restore(log.name)))
  for (const log of logs) assert.ok(log.content.equals(log.expected))
  await journal.restore('t-0')
  await journal.restore('unknown-0')
})

test('a log that failed gets everything back, also if files that it does not need are removed meanwhile', async () => {
  for (let steps = 0; steps < 60; steps++) {
    const world = new World()
    const [other, failed] = logsOf(world, 2)
    // They do not settle when the journal asks for it.
    const settle = other!.settle.bind(other)
    for (const log of [other!, failed!]) log.settle = () => {}
    const journal = await world.open()
    for (const text of ['fills', 'the first file']) await other!.append(journal, text)
    for (const text of ['acknowledged', 'in the second one', 'and in the third']) await failed!.append(journal, text)
    assert.equal(world.files.length, 3)
    world.disk.open(failed!.path).truncate(failed!.batches[0]!.length)
    const restored = journal.restore(failed!.name)
    for (let step = 0; step < steps; step++) await null
    settle(journal)
    await restored
    assert.ok(failed!.content.equals(failed!.expected), `${steps} steps`)
    assert.deepEqual(world.logger.lines, [])
  }
})

test('if a file of the journal is removed, the logs settle, and the next batches go to another file', async () => {
  const world = new World()
  const [idle, busy] = logsOf(world, 2)
  const journal = await world.open({ fileBytesMax: 1 << 20 })
  journal.checkFiles()
  await Promise.all([idle!, busy!].map((log) => log.append(journal, 'in the lost file')))
  journal.checkFiles()
  world.disk.remove(`/data/${world.files[0]}`)
  const late = busy!.append(journal, 'on its way')
  for (let i = 0; i < 2; i++) journal.checkFiles()
  assert.equal(await late, true)
  await world.time.settle()
  assert.deepEqual([idle!.settledCount, busy!.settledCount], [1, 1])
  assert.match(world.logger.lines[0]!.message, /^A file of the journal was removed/)
  assert.equal(await busy!.append(journal, 'in the next file'), true)
  journal.checkFiles()
  assert.equal(world.logger.lines.length, 1, 'It is told once')
  world.restart()
  await world.open()
  for (const log of [idle!, busy!]) assert.ok(log.content.equals(log.expected))
})

test('a log that failed is opened with its own files if those of the journal are lost', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open()
  log!.settle = () => {
    throw new DiskError('It does not settle', 'EIO')
  }
  await log!.append(journal, 'acknowledged')
  world.disk.remove(`/data/${world.files[0]}`)
  for (let i = 0; i < 3; i++) {
    journal.checkFiles()
    await world.time.settle()
  }
  assert.deepEqual([journal.stuckCount, world.logger.lines.length], [1, 1])
  await journal.restore(log!.name)
  assert.equal(journal.stuckCount, 0)
})

test('a disk that has lost a group of the journal is told, with the log that lacks batches, and the file is kept', async () => {
  const world = new World()
  const [log, other] = logsOf(world, 2)
  const journal = await world.open({ fileBytesMax: 1 << 20 })
  await log!.append(journal, 'lost')
  await log!.append(journal, 'left without the one before')
  await other!.append(journal, 'behind the damage')
  world.disk.syncAll()
  world.disk.open(log!.path).truncate(log!.batches[0]!.length)
  world.disk.open(other!.path).truncate(other!.batches[0]!.length)
  const [name] = world.files
  world.disk.open(`/data/${name}`).write(Buffer.alloc(512), 0)
  world.disk.syncAll()
  world.disk.killProcess()
  await world.open()
  assert.ok(log!.content.equals(log!.batches[0]!))
  assert.ok(other!.content.equals(other!.expected))
  assert.deepEqual(world.files, [`${name}.damaged`])
  assert.deepEqual(
    world.logger.lines.map(({ message }) => message.slice(0, 40)),
    ['The disk has lost a part of the journal:', 'A log lacks records that the journal doe'],
  )
})

test('a log that went on with another history gets back what it has appended since, even if an old file is still there', async () => {
  const world = new World()
  const [copied, stuck] = logsOf(world, 2)
  const first = await world.open()
  await Promise.all([copied!, stuck!].map((log) => log.append(first, 'of the first process')))
  copied!.batches = [copied!.batches[0]!, batchOf('of a copy')]
  world.disk.replaceFile(copied!.path, copied!.expected)
  world.restart()
  world.disk.failNext({ operation: 'open', path: stuck!.path, code: 'EACCES' })
  const second = await world.open()
  assert.equal(world.files.length, 1)
  await second.restore(copied!.name)
  assert.equal(await copied!.append(second, 'acknowledged'), true)
  const file = world.disk.open(copied!.path)
  file.truncate(Buffer.concat(copied!.batches.slice(0, 2)).length)
  file.syncNow()
  world.restart()
  await world.open()
  assert.ok(copied!.content.equals(copied!.expected))
  assert.ok(stuck!.content.equals(stuck!.expected))
})

test('a log that cannot be restored does not keep the others from being cut, also where the journal takes no batches', async () => {
  const world = new World()
  const [cut, stuck] = logsOf(world, 2)
  const first = await world.open()
  await Promise.all([cut!, stuck!].map((log) => log.append(first, 'acknowledged')))
  world.restart()
  world.disk.failNext({ operation: 'open', path: stuck!.path, code: 'EACCES' })
  const second = await world.open({ isOn: false })
  for (let i = 0; i < 10; i++) await second.forget(cut!.name)
  assert.equal(world.files.length, 2)
  cut!.batches.pop()
  const file = world.disk.open(cut!.path)
  file.truncate(cut!.expected.length)
  file.syncNow()
  world.restart()
  await world.open()
  assert.ok(cut!.content.equals(cut!.expected))
  assert.ok(stuck!.content.equals(stuck!.expected))
  assert.deepEqual(world.files, [])
})

test('files that could not be begun do not fill the journal', async () => {
  const world = new World()
  const [log] = logsOf(world, 1)
  const journal = await world.open()
  for (let i = 0; i < 6; i++) {
    world.disk.failNext({ operation: 'syncDirectory', path: '/data', code: 'ENOSPC' })
    await log!.append(journal, 'no room')
    log!.settle(journal)
  }
  world.disk.syncAll()
  await log!.append(journal, 'perhaps')
  await world.time.settle()
  assert.equal(await log!.append(journal, 'room again'), true)
})

test('a sync that finds no room leaves no damage behind', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const world = new World(seed)
    const [log] = logsOf(world, 1)
    const journal = await world.open({ fileBytesMax: 1 << 20 })
    await log!.append(journal, 'there is room')
    world.disk.failNext({ operation: 'sync', path: `/data/${world.files[0]}`, code: 'ENOSPC' })
    assert.equal(await log!.append(journal, 'none'), false)
    log!.settle(journal)
    assert.equal(await log!.append(journal, 'room again'), true)
    world.restart()
    await world.open()
    assert.ok(log!.content.equals(log!.expected))
    assert.deepEqual([world.files, world.logger.lines], [[], []])
  }
})

test('a few logs sync their own files while the disk is not busy', async () => {
  const world = new World()
  const logs = logsOf(world, 5)
  const journal = await world.open({ ownSyncsMax: 4 })
  const few = logs.slice(0, 4).map((log) => log.append(journal, 'few'))
  assert.deepEqual(await Promise.all(few), [false, false, false, false])
  assert.deepEqual(world.files, [])
  for (const log of logs) log.settle(journal)
  assert.deepEqual(new Set(await Promise.all(logs.map((log) => log.append(journal, 'many')))), new Set([true]))
  await journal.forget(logs[0]!.name)
  assert.equal(world.files.length, 1)
})

test('logs with large batches share a few turns of their own syncs, rather than write them twice', async () => {
  const world = new World()
  world.syncs = new SyncQueue(world.process, { concurrency: 2 })
  const journal = await world.open({ ownSyncsMax: Number.POSITIVE_INFINITY, fileBytesMax: 1 << 20 })
  const logs = logsOf(world, 6)
  const taken = async (count: number, text: string): Promise<boolean> => {
    const answers = new Set(await Promise.all(logs.slice(0, count).map((log) => log.append(journal, text))))
    assert.equal(answers.size, 1)
    for (const log of logs) log.settle(journal)
    return answers.has(true)
  }
  const large = 'large '.repeat(1500)
  assert.deepEqual([await taken(4, large), await taken(6, large), await taken(4, 'small')], [false, true, true])
})

test('a log with many new bytes syncs its own file, unless many files wait for a sync', async () => {
  const world = new World()
  world.syncs = new SyncQueue(world.process, { concurrency: 1 })
  const journal = await world.open()
  const sizes = [20, 21, 64, 65].map((kilobytes) => kilobytes * 1024)
  const areWorth = (): boolean[] => sizes.map((bytes) => journal.isWorth(bytes))
  assert.deepEqual(areWorth(), [true, false, false, false])
  const busy = deferred<void>()
  const files = Array.from({ length: 8 }, (_, index) => ({ path: `/${index}`, sync: () => busy.promise }) as DiskFile)
  const synced = Promise.all(files.map((file) => world.syncs.sync(file)))
  assert.deepEqual(areWorth(), [true, true, true, false])
  busy.resolve()
  await synced
  assert.deepEqual(areWorth(), [true, false, false, false])
})

test('a few logs do not wait until the journal has synced the batches of others', async () => {
  const world = new World()
  const [late, ...logs] = logsOf(world, 4)
  const journal = await world.open({ ownSyncsMax: 2 })
  await Promise.all(logs.map((log) => log.append(journal, 'so that there is a file')))
  world.disk.holdSyncs()
  const others = Promise.all(logs.map((log) => log.append(journal, 'under way')))
  await world.time.settle()
  assert.equal(await late!.append(journal, 'alone'), false)
  world.disk.releaseSyncs()
  assert.deepEqual(await others, [true, true, true])
})

test('a log that was moved to another log directory after a crash gets its batches there, and only once', async () => {
  const world = new World()
  const [moved, stuck] = logsOf(world, 2)
  const first = await world.open()
  await Promise.all([moved!, stuck!].map((log) => log.append(first, 'acknowledged')))
  world.restart()
  world.disk.makeDirectory('/other')
  world.disk.rename('/data/t-0', '/other/t-0')
  world.disk.syncAll()
  // It keeps the file of the journal.
  world.disk.failNext({ operation: 'open', path: stuck!.path, code: 'EACCES' })
  const otherDirectories = ['/other']
  await world.open({ otherDirectories })
  const path = '/other/t-0/00000000000000000000.log'
  assert.ok(world.disk.readFile(path).equals(moved!.expected))
  const file = world.disk.open(path)
  file.truncate(moved!.batches[0]!.length)
  file.syncNow()
  world.restart()
  await world.open({ otherDirectories })
  assert.equal(world.disk.readFile(path).length, moved!.batches[0]!.length, 'what was cut since does not come back')
  assert.ok(stuck!.content.equals(stuck!.expected))
})

test('the journal stays if a log that was moved cannot be written', async () => {
  const world = new World()
  const logs = logsOf(world, 20)
  const first = await world.open({ fileBytesMax: 1 << 20 })
  await Promise.all(logs.map((log) => log.append(first, 'acknowledged')))
  world.restart()
  world.disk.makeDirectory('/other')
  world.disk.rename('/data/t-0', '/other/t-0')
  world.disk.syncAll()
  const path = '/other/t-0/00000000000000000000.log'
  const otherDirectories = ['/other']
  world.disk.failNext({ operation: 'open', path, code: 'EACCES' })
  await assert.rejects(world.open({ otherDirectories }), { code: 'EACCES' })
  world.restart()
  await world.open({ otherDirectories })
  assert.ok(world.disk.readFile(path).equals(logs[0]!.expected))
  for (const log of logs.slice(1)) assert.ok(log.content.equals(log.expected), log.name)
})

test('a log gets its answer also if others leave the journal while it begins a file', async () => {
  for (let steps = 0; steps < 30; steps++) {
    const world = new World()
    world.syncs = new SyncQueue(world.process, { concurrency: 2 })
    const [log, ...others] = logsOf(world, 3)
    const journal = await world.open({ ownSyncsMax: 1, fileBytesMax: 4097 })
    const answers: unknown[] = [log!, ...others].map((one) => one.append(journal, 'first'))
    await world.time.settle()
    // Other files keep the disk busy, so that the journal is worth it.
    const busy = deferred<void>()
    const files = ['/a', '/b'].map((path) => world.syncs.sync({ path, sync: () => busy.promise } as DiskFile))
    world.disk.holdSyncs()
    const last = log!.append(journal, 'while the disk is busy')
    const next = last!.then(() => log!.append(journal, 'next'))
    await world.time.settle()
    world.disk.releaseSyncs()
    world.disk.holdSyncs()
    for (let step = 0; step < steps; step++) await null
    busy.resolve()
    await world.time.settle()
    answers.push(last, next, ...others.map((one) => one.append(journal, 'later')))
    await world.time.settle()
    world.disk.releaseSyncs()
    await world.time.settle()
    await Promise.all(files)
    let count = 0
    for (const answer of answers) void Promise.resolve(answer).then(() => count++)
    await world.time.settle()
    assert.equal(count, answers.length, `${steps} steps`)
  }
})

test('batches are not even copied while the disk can sync the files of all logs that are due', async () => {
  const world = new World()
  world.syncs = new SyncQueue(world.process, { concurrency: 2 })
  const journal = await world.open({ ownSyncsMax: Number.POSITIVE_INFINITY })
  const areWorth = [true, true, false].map((isDue) => {
    journal.choice.noteDue(isDue)
    return journal.isWorth(100)
  })
  assert.deepEqual(areWorth, [false, true, false])
})
