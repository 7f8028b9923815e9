/** Versions that know no journal, and Apache Kafka, do not use a log directory that may need its journal. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { batchCrc } from '@ottla/protocol/records'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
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
    await directory.openJournal({ isOn, random, clock: timers, timers, logger })
    directory.beginUse()
    return directory
  }

  /** A batch that only the journal has. */
  async append({ journal }: LogDirectory): Promise<void> {
    this.disk.makeDirectory('/data/t-0')
    this.disk.replaceFile(SEGMENT, BATCH)
    this.disk.replaceFile('/data/t-0/id.incarnation', Buffer.alloc(0))
    this.disk.syncAll()
    const bytes = BATCH.length
    const range = { segment: 0, position: bytes, bytes, previousBytes: bytes, previousCrc: batchCrc(BATCH, 0) }
    const ended = deferred<boolean>()
    journal!.enqueue({
      isFlushed: false,
      isOffline: false,
      flush: async () => {},
      groupEnded: ended.resolve,
      joinGroup: (group) => {
        group!.add(Buffer.from('t-0/id'), range, (into, at) => BATCH.copy(into, at))
        return 't-0/id'
      },
    })
    assert.equal(await this.time.until(ended.promise), true)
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
  assert.match(world.nodeId, /^7 \(has a journal: first start the newer version of Ottla again/)
  world.disk.crash()
  const second = await world.start()
  assert.equal(world.disk.readFile(SEGMENT).length, 2 * BATCH.length)
  await world.append(second)
  assert.match(world.nodeId, /^7 \(/)
  assert.equal(second.nodeId, 7)
  assert.equal(await second.closeJournal(), true)
  assert.equal(world.disk.readFile(META).toString(), plain)
})

test('a start without a journal restores the last one, and admits older versions at once', async () => {
  const world = new World()
  await world.append(await world.start())
  world.disk.crash()
  await world.start({ isOn: false })
  assert.deepEqual([world.nodeId, world.files], ['7', []])
  assert.equal(world.disk.readFile(SEGMENT).length, 2 * BATCH.length)
})

for (const how of ['crash', 'clean shutdown']) {
  test(`a journal is set aside if an older release was made to use the logs since, until its ${how}`, async () => {
    const world = new World()
    await world.append(await world.start())
    world.disk.crash()
    world.disk.replaceFile(META, Buffer.from(world.disk.readFile(META).toString().replace(/ \(.*/, '')))
    if (how === 'clean shutdown') world.disk.replaceFile('/data/.kafka_cleanshutdown', Buffer.alloc(0))
    await world.start()
    assert.equal(world.disk.readFile(SEGMENT).length, BATCH.length)
    assert.deepEqual(world.files, ['.ottla_journal_#.damaged'])
    assert.match(world.logger.lines[0]!.message, /^An older release has used the log directory/)
  })
}

test('a journal with the reservation of an earlier release is replayed', async () => {
  const world = new World()
  await world.append(await world.start())
  world.disk.crash()
  world.disk.replaceFile(META, Buffer.from(world.disk.readFile(META).toString().replace('has a journal: ', '')))
  await world.start()
  assert.deepEqual([world.disk.readFile(SEGMENT).length, world.nodeId], [2 * BATCH.length, '7'])
})

test('a journal that was copied over a cleanly stopped directory is replayed', async () => {
  const world = new World()
  await world.append(await world.start())
  world.disk.crash()
  world.disk.replaceFile('/data/.kafka_cleanshutdown', Buffer.alloc(0))
  const { wasCleanlyStopped } = await world.start()
  assert.deepEqual([wasCleanlyStopped, world.disk.readFile(SEGMENT).length], [false, 2 * BATCH.length])
})

test('a missing journal is logged', async () => {
  const world = new World()
  await world.append(await world.start())
  world.disk.crash()
  world.disk.remove(`/data/${world.disk.list('/data').find(({ name }) => name.includes('journal'))!.name}`)
  await world.start()
  assert.match(world.logger.lines[0]!.message, /^The journal of the log directory is missing/)
})
