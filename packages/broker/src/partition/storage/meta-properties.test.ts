/** Versions that know no journal, and Apache Kafka, do not use a log directory that may need its journal. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk/memory-disk.ts'
import { SyncQueue } from '@ottla/base/disk/sync-queue.ts'
import { MemoryLogger } from '@ottla/base/logging/memory-logger.ts'
import { seededRandom } from '@ottla/base/random.ts'
import { FakeTime } from '@ottla/base/time/fake-time.ts'
import { batchCrc } from '@ottla/protocol/records/batch.ts'
import { testBatch } from '../../log/testing.ts'
import { LogDirectory } from './log-directories.ts'

const OWNER = { clusterId: 'cluster', nodeId: 7 }
const META = '/data/meta.properties'
const SEGMENT = '/data/t-0/00000000000000000000.log'
const BATCH = testBatch()

class World {
  readonly disk = new MemoryDisk({ random: seededRandom('disk') })
  readonly time = new FakeTime()
  readonly logger = new MemoryLogger()

  async start({ isOn = true } = {}): Promise<LogDirectory> {
    const { disk, time: timers, logger } = this
    const random = seededRandom('keys')
    const directory = LogDirectory.open(disk, '/data', { random, syncs: new SyncQueue(disk) })
    directory.checkOwner(OWNER)
    directory.identify(OWNER)
    await directory.openJournal({ isOn, ownSyncsMax: 0, random, clock: timers, timers, logger })
    directory.beginUse()
    return directory
  }

  /** A batch that only the journal has. */
  async append({ journal }: LogDirectory): Promise<void> {
    this.disk.makeDirectory('/data/t-0')
    this.disk.replaceFile(SEGMENT, BATCH)
    this.disk.syncAll()
    const previous = { previousBytes: BATCH.length, previousCrc: batchCrc(BATCH, 0) }
    const range = { name: 't-0', segment: 0, position: BATCH.length, bytes: BATCH.length, ...previous }
    assert.equal(await journal!.append(range, [BATCH], async () => journal!.settled('t-0')), true)
  }

  get nodeId(): string {
    return /^node\.id=(.*)$/m.exec(this.disk.readFile(META).toString())![1]!
  }
  get files(): string[] {
    const files = this.disk.list('/data').filter(({ name }) => name.startsWith('.ottla_journal'))
    return files.map(({ name }) => name.replace(/\d+_[0-9a-f]+/, '#'))
  }
}

test('a directory has another node id for older versions from the first journaled batch until a clean stop', async () => {
  const world = new World()
  const first = await world.start()
  const plain = world.disk.readFile(META).toString()
  assert.equal(world.nodeId, '7')
  await world.append(first)
  assert.match(world.nodeId, /^7 \(first start the newer version of Ottla again/)
  world.disk.crash()
  const second = await world.start()
  assert.equal(world.disk.readFile(SEGMENT).length, 2 * BATCH.length)
  assert.match(world.nodeId, /^7 \(/, 'it may crash again')
  assert.equal(second.nodeId, 7)
  assert.equal(await second.closeJournal(), true)
  assert.equal(world.disk.readFile(META).toString(), plain)
})

test('a start without a journal restores the last one, and admits older versions at once', async () => {
  const world = new World()
  await world.append(await world.start())
  world.disk.crash()
  const { journal } = await world.start({ isOn: false })
  assert.deepEqual([journal, world.nodeId, world.files], [null, '7', []])
  assert.equal(world.disk.readFile(SEGMENT).length, 2 * BATCH.length)
})

test('a journal is put aside if an older version was made to use the logs since', async () => {
  const world = new World()
  await world.append(await world.start())
  world.disk.crash()
  const forced = world.disk.readFile(META).toString().replace(/ \(.*/, '')
  world.disk.replaceFile(META, Buffer.from(forced))
  await world.start()
  assert.equal(world.disk.readFile(SEGMENT).length, BATCH.length)
  assert.deepEqual(world.files, ['.ottla_journal_#.damaged'])
  assert.match(world.logger.lines[0]!.message, /^An older version has used the log directory/)
})
