/** Interrupts a move at each of its disk operations, and changes the log while it is being copied. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { DiskError, SyncQueue } from '@ottla/base/disk'
import { endOffsetOf } from '@ottla/protocol/records'
import type { Log } from '@ottla/storage'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { PartitionsFixture } from '../../testing/partitions-fixture.ts'
import { LogCopy } from '../storage/log-copy.ts'

const ID = 'A'.repeat(22)
const TOPICS = [{ id: ID, configs: { 'internal.segment.bytes': '400' } }]
const [ONE, TWO] = ['/one', '/two']

async function open(fixture: PartitionsFixture): Promise<void> {
  fixture.start()
  await fixture.openJournals()
  fixture.publish(TOPICS)
  await fixture.until(fixture.partitions.opened())
  await fixture.until(fixture.partitions.renameStrays())
}

/**
 * A log of several segments whose start offset is inside a segment, and whose newest records are durable only in the
 * journal.
 */
async function filled(seed: string) {
  const fixture = new PartitionsFixture({ paths: [ONE, TWO], seed })
  await open(fixture)
  for (let count = 0; count < 9; count++) await fixture.append(fixture.find(ID))
  await fixture.until(fixture.partitions.deleteRecords(fixture.find(ID), 1))
  await fixture.time.run(100)
  assert.ok(fixture.find(ID).log.segmentCount > 1)
  return fixture
}

async function contentOf(fixture: PartitionsFixture, log: Log = fixture.find(ID).log): Promise<string> {
  let content = `${log.logStartOffset}: `
  for (let offset = log.logStartOffset; offset < log.logEndOffset;) {
    const request = { offset, maxOffset: log.logEndOffset, maxBytes: 1, minOneBatch: true }
    const lease = await fixture.until(Promise.resolve(log.read(request)))
    content += Buffer.concat(lease.parts).toString('hex')
    offset = endOffsetOf(lease.parts.at(-1)!)
    lease.release()
  }
  return content
}

/** Starts the move, and lets it run. Returns whether the request was acknowledged. */
async function move(fixture: PartitionsFixture): Promise<boolean> {
  const request = fixture.partitions.move(fixture.find(ID), fixture.directories[1]!).then(
    () => true,
    (error) => {
      if (error instanceof DiskError) return false
      throw error
    },
  )
  const isAcknowledged = await fixture.until(request)
  await fixture.time.run(100)
  return isAcknowledged
}

const liveNames = (fixture: PartitionsFixture) =>
  [ONE, TWO].map((path) => fixture.names(path).filter((name) => !name.endsWith('-delete')))

for (const end of ['crash', 'killProcess'] as const) {
  test(`a move that is interrupted at any disk operation loses nothing, and completes after the restart (${end})`, async () => {
    for (let step = 1, isInterrupted = true; isInterrupted; step++) {
      const fixture = await filled(`${end} ${step}`)
      const before = await contentOf(fixture)
      isInterrupted = false
      fixture.disk.crashAtOperation(fixture.disk.operations + step, () => (isInterrupted = true))
      const isAcknowledged = await move(fixture)
      if (!isInterrupted) assert.ok(step > 30, `${step} steps`)
      if (!isInterrupted) break
      await fixture.stop()
      fixture.disk[end]()
      await open(fixture)
      await fixture.time.run(100)
      assert.equal(await contentOf(fixture), before, `step ${step}`)
      if (isAcknowledged) assert.deepEqual(liveNames(fixture), [[], ['t-0']], `step ${step}`)
      // Whatever the interruption has left behind must not supersede records that are appended afterwards.
      await fixture.append(fixture.find(ID))
      const after = await contentOf(fixture)
      fixture.disk.crashAtOperation(fixture.disk.operations + 1)
      await fixture.stop()
      fixture.disk.crash()
      await open(fixture)
      await fixture.time.run(100)
      assert.equal(await contentOf(fixture), after, `step ${step}`)
      await fixture.stop()
    }
  })
}

test('a move in which any one disk operation fails leaves the complete replica online in one directory', async () => {
  const outcomes = new Set<string>()
  for (let step = 1, hasFailed = true; hasFailed; step++) {
    const fixture = await filled(`failure ${step}`)
    const before = await contentOf(fixture)
    hasFailed = false
    let steps = 0
    for (const name of ['open', 'rename', 'remove', 'makeDirectory', 'syncNames', 'list'] as const) {
      const act = fixture.disk[name].bind(fixture.disk) as (...values: unknown[]) => never
      fixture.disk[name] = (...values: unknown[]) => {
        if (++steps !== step) return act(...values)
        hasFailed = true
        const error = new DiskError(`Cannot ${name}`, 'EIO')
        if (name === 'syncNames') return Promise.reject(error) as never
        throw error
      }
    }
    await move(fixture)
    await fixture.time.run(5000)
    steps = step
    assert.equal(await contentOf(fixture), before, `step ${step}`)
    await fixture.append(fixture.find(ID))
    outcomes.add(JSON.stringify(liveNames(fixture)))
    await fixture.stop()
  }
  assert.deepEqual([...outcomes].sort(), ['[["t-0"],[]]', '[[],["t-0"]]'])
})

test('compaction and retention can reach the checkpoints of a sole replica while it waits for its last fsync', async () => {
  const fixture = await filled('last fsync')
  const partition = fixture.find(ID)
  const checkpoints = fixture.partitions.checkpointsOf(partition)
  const synced = deferred<void>()
  partition.log.whenSynced = () => synced.promise
  await move(fixture)
  assert.equal(fixture.partitions.find(ID, 0), undefined)
  assert.equal(fixture.partitions.checkpointsOf(partition), checkpoints)
  await fixture.until(fixture.partitions.deleteRecords(partition, 2))
  synced.resolve()
  await fixture.time.run(100)
  assert.deepEqual([liveNames(fixture), fixture.find(ID).logStartOffset], [[[], ['t-0']], 2])
  await fixture.stop()
})

test('a segment that compaction replaces is copied again, even if its files keep their size and modification time', async () => {
  const { disk, time } = new PartitionsFixture()
  const stat = disk.stat.bind(disk)
  disk.stat = (path) => stat(path) && { ...stat(path)!, modifiedNs: 0n }
  const names = ['log', 'index'].map((kind) => `${'0'.repeat(20)}.${kind}`)
  for (const path of [ONE, TWO]) disk.makeDirectory(path)
  const copy = new LogCopy({ disk, syncs: new SyncQueue(disk), timers: time, path: TWO })
  const options = { signal: new AbortController().signal, beforeWrite: async () => {} }
  for (const content of ['old', 'new']) {
    for (const name of names) disk.replaceFile(`${ONE}/${name}`, Buffer.from(content))
    const retainedSegments = [{ baseOffset: 0, bytes: content.length }]
    const log = { directory: ONE, activeBaseOffset: 5, retainedSegments, truncations: 0, changes: {} }
    await time.until(copy.finish(log as unknown as Log, options))
    for (const name of names) assert.equal(disk.readFile(`${TWO}/${name}`).toString(), content)
  }
})

test('a copy fsyncs each mebibyte, so that the fsyncs of producers never wait for more', async () => {
  const { disk, time } = new PartitionsFixture({ paths: [ONE, TWO] })
  const [bytes, syncs] = [4 * 1024 * 1024, new SyncQueue(disk)]
  for (const path of [ONE, TWO]) disk.makeDirectory(path)
  disk.replaceFile(`${ONE}/00000000000000000000.log`, Buffer.alloc(bytes))
  const retainedSegments = [{ baseOffset: 0, bytes }]
  const log = { directory: ONE, activeBaseOffset: 0, retainedSegments, truncations: 0, changes: {} }
  const syncedBefore: number[] = []
  const beforeWrite = async () => void syncedBefore.push(syncs.syncs.value)
  const copy = new LogCopy({ disk, syncs, timers: time, path: TWO })
  await time.until(copy.catchUp(log as unknown as Log, { signal: new AbortController().signal, beforeWrite }))
  assert.deepEqual([...syncedBefore, syncs.syncs.value], [0, 1, 2, 3, 4])
})

test('a copy equals its log even if the log was truncated and refilled, or lost segments, between two passes', async () => {
  const fixture = await filled('changes')
  const { disk, time } = fixture
  const partition = fixture.find(ID)
  const { log } = partition
  disk.makeDirectory('/copy')
  const syncs = new SyncQueue(disk)
  const copy = new LogCopy({ disk, syncs, timers: time, path: '/copy' })
  let written = 0
  const options = {
    signal: new AbortController().signal,
    beforeWrite: async (bytes: number) => {
      written += bytes
    },
  }
  const pass = async (): Promise<number> => {
    written = 0
    await fixture.until(copy.catchUp(log, options))
    assert.equal(copy.remainingBytes(log), 0)
    return written
  }
  assert.ok((await pass()) >= log.bytes)
  assert.equal(await pass(), 0)
  await fixture.until(log.changes.truncateTo(log.logEndOffset - 1))
  log.append(testBatch({ timestampsMs: [1] }), 0, { leaderEpoch: 1, appendTimeMs: time.wallMs() })
  await fixture.until(log.whenSynced())
  await fixture.until(log.changes.removeOldest(log.activeBaseOffset))
  await fixture.time.run(5000)
  await pass()
  await fixture.stop()
  await fixture.until(copy.finish(log, options))
  const filesIn = (path: string) =>
    disk
      .list(path)
      .filter(({ name }) => !/\.incarnation$|^\.ottla_created/.test(name))
      .map(({ name }) => [name, disk.readFile(`${path}/${name}`), disk.stat(`${path}/${name}`)!.modifiedMs])
  assert.deepEqual(filesIn('/copy'), filesIn(log.directory))
})
