/**
 * Tests that Apache Kafka and versions without journal support cannot use a log directory whose journal may need to be
 * replayed.
 */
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

class Fixture {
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

  /** Appends a batch to the journal without writing it to a log. */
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
      dirtyBytes: 0,
      startWriteback: () => false,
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

test('modifies the node id in meta.properties to lock out older versions while the journal is in use', async () => {
  const fixture = new Fixture()
  const first = await fixture.start()
  const plain = fixture.disk.readFile(META).toString()
  assert.equal(fixture.nodeId, '7')
  await fixture.append(first)
  assert.match(fixture.nodeId, /^7 \(has a journal: first start the newer version of Ottla again/)
  fixture.disk.crash()
  const second = await fixture.start()
  assert.equal(fixture.disk.readFile(SEGMENT).length, 2 * BATCH.length)
  await fixture.append(second)
  assert.match(fixture.nodeId, /^7 \(/)
  assert.equal(second.nodeId, 7)
  assert.equal(await second.closeJournal(), true)
  assert.equal(fixture.disk.readFile(META).toString(), plain)
})

test('starting with the journal disabled replays the existing journal and allows a downgrade', async () => {
  const fixture = new Fixture()
  await fixture.append(await fixture.start())
  fixture.disk.crash()
  await fixture.start({ isOn: false })
  assert.deepEqual([fixture.nodeId, fixture.files], ['7', []])
  assert.equal(fixture.disk.readFile(SEGMENT).length, 2 * BATCH.length)
})

for (const how of ['crash', 'clean shutdown']) {
  test(`renames the journal instead of replaying it if an older release has since used the logs and ended with a ${how}`, async () => {
    const fixture = new Fixture()
    await fixture.append(await fixture.start())
    fixture.disk.crash()
    fixture.disk.replaceFile(META, Buffer.from(fixture.disk.readFile(META).toString().replace(/ \(.*/, '')))
    if (how === 'clean shutdown') fixture.disk.replaceFile('/data/.kafka_cleanshutdown', Buffer.alloc(0))
    await fixture.start()
    assert.equal(fixture.disk.readFile(SEGMENT).length, BATCH.length)
    assert.deepEqual(fixture.files, ['.ottla_journal_#.damaged'])
    assert.match(fixture.logger.lines[0]!.message, /^An older release has used the log directory/)
  })
}

test('replays the journal if meta.properties has the legacy node id suffix', async () => {
  const fixture = new Fixture()
  await fixture.append(await fixture.start())
  fixture.disk.crash()
  fixture.disk.replaceFile(META, Buffer.from(fixture.disk.readFile(META).toString().replace('has a journal: ', '')))
  await fixture.start()
  assert.deepEqual([fixture.disk.readFile(SEGMENT).length, fixture.nodeId], [2 * BATCH.length, '7'])
})

test('replays a journal that was copied into a cleanly shut down directory', async () => {
  const fixture = new Fixture()
  await fixture.append(await fixture.start())
  fixture.disk.crash()
  fixture.disk.replaceFile('/data/.kafka_cleanshutdown', Buffer.alloc(0))
  const { wasCleanlyStopped } = await fixture.start()
  assert.deepEqual([wasCleanlyStopped, fixture.disk.readFile(SEGMENT).length], [false, 2 * BATCH.length])
})

test('logs a warning if the journal is missing', async () => {
  const fixture = new Fixture()
  await fixture.append(await fixture.start())
  fixture.disk.crash()
  fixture.disk.remove(`/data/${fixture.disk.list('/data').find(({ name }) => name.includes('journal'))!.name}`)
  await fixture.start()
  assert.match(fixture.logger.lines[0]!.message, /^The log directory's journal is missing/)
})
