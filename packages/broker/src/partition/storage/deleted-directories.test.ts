/**
 * Tests that deleted partitions free their disk space, despite disk errors or manual changes to one of their
 * directories.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { idOf, PartitionsFixture } from '../../testing/partitions-fixture.ts'
import { DeletedDirectories } from './deleted-directories.ts'
import { LogDirectory } from './log-directories.ts'
import { RETRY_MS_MIN } from './offline-logs.ts'

const DELETE_DELAY_MS = 60_000
const T = { id: 'T', partitions: 6 }
const U = { id: 'U', name: 'u' }

/** Adds a rule of Windows to the disk: a directory that contains an open file cannot be renamed. */
function actLikeWindows({ disk }: PartitionsFixture): void {
  const [open, rename] = [disk.open.bind(disk), disk.rename.bind(disk)]
  const files = new Set<{ readonly path: string }>()
  disk.open = (path, options) => {
    const file = open(path, options)
    const close = file.close.bind(file)
    files.add(file)
    file.close = () => {
      files.delete(file)
      close()
    }
    return file
  }
  disk.rename = (from, to) => {
    if ([...files].some(({ path }) => path.startsWith(`${from}/`))) throw new DiskError('A file is open', 'EPERM')
    rename(from, to)
  }
}

test('on Windows, a topic that is deleted during an fsync and recreated leaves no files, and logs no error', async () => {
  const one = new PartitionsFixture()
  actLikeWindows(one)
  await one.open([{ id: 'T' }])
  await one.append(one.find('T'))
  one.disk.holdSyncs('/data/t-0/00000000000000000000.log')
  void one.append(one.find('T')).catch(() => {})
  await one.time.settle()
  one.publish([])
  one.publish([{ id: 'V' }])
  await one.time.settle()
  one.disk.releaseSyncs()
  await one.until(one.partitions.opened())
  assert.equal(one.find('V').logEndOffset, 0)
  await one.time.run(DELETE_DELAY_MS)
  assert.deepEqual([one.names(), one.logger.lines.filter(({ level }) => level === 'error')], [['t-0'], []])
})

test('on Windows, a recreated topic goes online once another program has closed the old files', async () => {
  const one = new PartitionsFixture()
  actLikeWindows(one)
  await one.open([{ id: 'T' }])
  await one.append(one.find('T'))
  const scanned = one.disk.open('/data/t-0/00000000000000000000.log', { readOnly: true })
  one.publish([])
  one.publish([{ id: 'V' }])
  await one.until(one.partitions.opened())
  assert.equal(one.partitions.isOffline(idOf('V'), 0), true)
  scanned.close()
  await one.time.run(RETRY_MS_MIN + 2 * DELETE_DELAY_MS)
  assert.deepEqual([one.names(), one.find('V').logEndOffset], [['t-0'], 0])
})

test('a directory that cannot be renamed does not block the removal of other directories, and is removed later', async () => {
  const one = new PartitionsFixture({ paths: ['/bad', '/good'] })
  await one.open([T])
  one.disk.failNext({ operation: 'rename', path: '/bad/t-0', code: 'EIO' })
  one.disk.failNext({ operation: 'rename', path: '/bad/t-0', code: 'EIO' })
  one.publish([])
  await one.time.settle()
  assert.deepEqual(
    [one.names('/bad').filter((name) => !name.endsWith('-delete')), one.names('/good').length],
    [['t-0'], 3],
  )
  await one.time.run(DELETE_DELAY_MS)
  assert.deepEqual([one.names('/bad'), one.names('/good')], [['t-0'], []])
  await one.time.run(DELETE_DELAY_MS)
  assert.deepEqual(one.names('/bad'), [])
  await one.stop()
  assert.equal(one.time.pendingTimers, 0)
})

test('a directory that was removed manually is not an error, and does not block the removal of other directories', async () => {
  const one = new PartitionsFixture()
  await one.open([T])
  await one.disk.removeTree('/data/t-0')
  one.publish([])
  await one.time.run(DELETE_DELAY_MS)
  assert.deepEqual(one.names(), [])
  assert.deepEqual(
    one.logger.lines.filter(({ level }) => level === 'error'),
    [],
  )
})

test('a recreated topic completes the failed rename of its predecessor’s directory, which is then removed', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  one.disk.failNext({ operation: 'rename', path: '/data/t-0', code: 'EIO' })
  one.publish([])
  one.publish([{ id: 'V' }])
  await one.until(one.partitions.opened())
  await one.append(one.find('V'))
  await one.time.run(2 * DELETE_DELAY_MS)
  assert.deepEqual(one.names(), ['t-0'])
  await one.append(one.find('V'))
})

test('does not retry a rename while a recreated topic’s directory is being created on a slow disk', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }, U])
  one.disk.failNext({ operation: 'rename', path: '/data/t-0', code: 'EIO' })
  one.publish([U])
  await one.time.run(DELETE_DELAY_MS - 1)
  await one.append(one.find('U'))
  one.disk.holdSyncs()
  void one.partitions.health.checkpoint()
  one.publish([U, { id: 'V' }])
  await one.time.run(1)
  one.disk.releaseSyncs()
  await one.until(one.partitions.opened())
  assert.equal(one.partitions.isOffline(idOf('V'), 0), false)
  assert.deepEqual(one.names(), ['t-0', 't-0.#-delete', 'u-0'])
})

test('a topic whose log could not be opened frees its disk space when it is deleted or reassigned', async () => {
  for (const next of [[U], [{ id: 'T', replicas: [2] }, U]]) {
    const one = new PartitionsFixture()
    await one.open([{ id: 'T' }, U])
    await one.append(one.find('T'), { count: 3 })
    one.start()
    one.disk.failNext({ operation: 'open', path: '/data/t-0/00000000000000000000.log', code: 'EIO' })
    one.publish([{ id: 'T' }, U])
    await one.until(one.partitions.opened())
    await one.until(one.partitions.renameStrays())
    assert.equal(one.partitions.isOffline(idOf('T'), 0), true)
    one.publish(next)
    await one.time.run(DELETE_DELAY_MS)
    assert.deepEqual(one.names(), ['u-0'])
    assert.equal(one.partitions.offlineCount, 0)
  }
})

test('deleting a topic whose log could not be opened releases its journal entries', async () => {
  const one = new PartitionsFixture()
  const start = async () => {
    one.start()
    await one.openJournals()
    one.publish([{ id: 'T' }])
    await one.until(one.partitions.opened())
  }
  await start()
  for (let i = 0; i < 2; i++) await one.append(one.find('T'))
  const path = '/data/t-0/00000000000000000000.log'
  for (let i = 0; i < 3; i++) one.disk.failNext({ operation: 'open', path, code: 'EIO' })
  await start()
  const { journal } = one.directories[0]!
  assert.deepEqual([one.partitions.isOffline(idOf('T'), 0), journal?.offlineCount], [true, 1])
  one.publish([])
  for (let i = 0; i < 2; i++) {
    await one.time.run(30_000)
    journal?.checkFiles()
  }
  await one.time.settle()
  assert.deepEqual([journal?.offlineCount, journal?.isEmpty], [0, true])
})

test('a topic that is deleted before its log could be opened leaves no files', async () => {
  for (const settles of [false, true]) {
    const one = new PartitionsFixture()
    const many = { id: 'T', partitions: 40 }
    await one.open([many])
    for (let index = 0; index < 40; index++) await one.append(one.find('T', index))
    one.start()
    for (let index = 0; index < 40; index++) {
      one.disk.failNext({ operation: 'open', path: `/data/t-${index}/00000000000000000000.log`, code: 'EIO' })
    }
    one.publish([many])
    if (settles) await one.time.settle()
    one.publish([])
    await one.until(one.partitions.opened())
    await one.until(one.partitions.renameStrays())
    await one.time.run(RETRY_MS_MIN + DELETE_DELAY_MS)
    assert.deepEqual(one.names(), [], `${settles}`)
  }
})

test('a broker starts on a full disk that contains a stray partition', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }, U])
  await one.append(one.find('T'), { count: 3 })
  await one.stop()
  one.disk.capacityBytes = 0
  await one.open([U])
  assert.deepEqual(one.names(), ['t-0.#-stray', 'u-0'])
  one.disk.capacityBytes = Number.MAX_SAFE_INTEGER
  one.publish([U, { id: 'V' }])
  await one.until(one.partitions.opened())
  assert.equal(one.find('V').logEndOffset, 0)
})

test('a broker starts even if a stray partition’s directory cannot be renamed', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }, U])
  one.disk.failNext({ operation: 'rename', path: '/data/t-0', code: 'EIO' })
  await one.open([U])
  await one.append(one.find('U'))
  assert.deepEqual(one.names(), ['t-0', 'u-0'])
})

test('removes a deleted partition from the checkpoints before renaming its directory or recreating the topic', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  await one.append(one.find('T'), { count: 3 })
  await one.until(one.partitions.health.checkpoint())
  one.disk.holdSyncs('/data/recovery-point-offset-checkpoint.tmp')
  one.publish([])
  one.publish([{ id: 'V' }])
  await one.time.settle()
  assert.deepEqual(one.names(), ['t-0'])
  one.disk.releaseSyncs()
  await one.until(one.partitions.opened())
  assert.deepEqual(one.names(), ['t-0', 't-0.#-delete'])
  assert.equal(one.text('/data/recovery-point-offset-checkpoint'), '0\n0\n')
  assert.equal(one.find('V').logEndOffset, 0)
})

test('preserves all records of the replicas that are missing from reloaded metadata', async () => {
  const one = new PartitionsFixture()
  one.start()
  await one.openJournals()
  one.publish([{ id: 'T' }, U])
  await one.until(one.partitions.opened())
  for (let round = 0; round < 3; round++) await Promise.all(['T', 'U'].map((id) => one.append(one.find(id))))
  const { bytes } = one.find('T').log.retainedSegments[0]!
  one.publish([{ id: 'T2' }], new Map(), { isReloaded: true })
  await one.time.run(2 * DELETE_DELAY_MS)
  assert.deepEqual(one.names(), ['t-0', 't-0.#-stray', 'u-0.#-stray'])
  assert.equal(one.find('T2').logEndOffset, 0)
  one.disk.crash()
  const strays = one.disk.list('/data').filter(({ name }) => name.endsWith('-stray'))
  const sizes = strays.map(({ name }) => one.disk.stat(`/data/${name}/00000000000000000000.log`)!.size)
  assert.deepEqual(sizes, [bytes, bytes])
  assert.deepEqual(
    one.logger.lines.filter(({ level }) => level === 'error'),
    [],
  )
})

test('preserves a log that is being opened during a reload, even if another image follows', async () => {
  const one = new PartitionsFixture()
  one.start()
  one.publish([{ id: 'T' }])
  one.publish([], new Map(), { isReloaded: true })
  one.publish([])
  await one.time.run(2 * DELETE_DELAY_MS)
  assert.deepEqual(one.names(), ['t-0.#-stray'])
})

test('closes and preserves the logs of partitions that a reloaded topic lacks', async () => {
  const one = new PartitionsFixture()
  one.start()
  one.publish([{ id: 'T', partitions: 2 }])
  await one.until(one.partitions.opened())
  one.publish([{ id: 'T' }], new Map(), { isReloaded: true })
  await one.time.run(2 * DELETE_DELAY_MS)
  assert.deepEqual(one.names(), ['t-0', 't-1.#-stray'])
})

/** A log directory with the open log t-0, which has one record that is not fsynced. */
async function withOpenLog(isNameUsed = false) {
  const parts = new LogFixture()
  const { disk, time, syncs, removals, logger } = parts
  const directory = LogDirectory.open(disk, '/data', { random: seededRandom(1), syncs })
  const log = await parts.finished(parts.open())
  disk.syncAll()
  parts.append(log)
  const deleted = new DeletedDirectories({ disk, removals, logger, timers: time, isUsed: () => isNameUsed })
  const gone = { directory, name: 't-0', renamedTo: '/data/renamed', isStray: false, log }
  return { parts, disk, time, logger, log, directory, deleted, gone }
}

type Then = 'nothing' | 'the name is reused' | 'the name is needed' | 'the broker stops'

/**
 * `failures` is the number of renames that fail. The names are those after the removal, and after one and two delays.
 */
const REMOVALS: [isStray: boolean, failures: number, Then, names: string[]][] = [
  [false, 0, 'nothing', ['renamed', '', '']],
  [false, 0, 'the name is needed', ['renamed', '', '']],
  [false, 1, 'nothing', ['t-0', '', '']],
  [false, 2, 'nothing', ['t-0', 't-0', '']],
  [false, 1, 'the name is reused', ['t-0', 't-0', 't-0']],
  [false, 1, 'the name is needed', ['renamed', '', '']],
  [false, 2, 'the broker stops', ['t-0', 't-0', 't-0']],
  [true, 0, 'nothing', ['renamed', 'renamed', 'renamed']],
  [true, 1, 'nothing', ['t-0', 'renamed', 'renamed']],
  [true, 1, 'the name is needed', ['renamed', 'renamed', 'renamed']],
]

for (const [isStray, failures, then, expected] of REMOVALS) {
  test(`a ${isStray ? 'stray' : 'deleted'} directory after ${failures} failed renames, and then ${then}`, async () => {
    const { parts, disk, time, logger, log, directory, deleted, gone } = await withOpenLog(then.startsWith('the name'))
    for (let count = 0; count < failures; count++)
      disk.failNext({ operation: 'rename', path: '/data/t-0', code: 'EIO' })
    const removed = deleted.remove([{ ...gone, isStray }], DELETE_DELAY_MS)
    await parts.finished(deleted.left(directory, 't-0'))
    assert.deepEqual([deleted.holds(directory, 't-0'), disk.exists('/data/t-0')], [failures > 0, failures > 0])
    assert.deepEqual([log.isUsable, log.syncedOffset], [false, isStray ? 1 : 0], 'only preserved records are fsynced')
    await parts.finished(removed)
    if (then === 'the name is needed') await parts.finished(deleted.vacate(directory, 't-0', DELETE_DELAY_MS))
    if (then === 'the broker stops') await parts.finished(deleted.close())
    const names = []
    for (const ms of [DELETE_DELAY_MS - 1, 1, DELETE_DELAY_MS]) {
      await time.run(ms)
      names.push(['t-0', 'renamed'].filter((name) => disk.exists(`/data/${name}`)).join())
    }
    assert.deepEqual([names, time.pendingTimers, logger.lines.length], [expected, 0, failures])
  })
}

test('no file is removed, and the broker does not stop, before the new name is durable', async () => {
  const { parts, disk, time, deleted, gone } = await withOpenLog()
  disk.holdSyncs('/data')
  void deleted.remove([gone], 0)
  const closed = deleted.close().then(() => 'closed')
  assert.equal(await parts.finished(Promise.race([closed, time.sleep(DELETE_DELAY_MS)])), undefined)
  assert.equal(disk.exists('/data/renamed/00000000000000000000.log'), true)
  disk.releaseSyncs()
  assert.equal(await parts.finished(closed), 'closed')
})

test('a name is vacated, and its files are removed, only after the repeated rename is durable', async () => {
  const { parts, disk, time, directory, deleted, gone } = await withOpenLog(true)
  disk.failNext({ operation: 'rename', path: '/data/t-0', code: 'EIO' })
  await parts.finished(deleted.remove([gone], DELETE_DELAY_MS))
  disk.holdSyncs('/data')
  const vacated = deleted.vacate(directory, 't-0', 0).then(() => 'vacated')
  assert.equal(await parts.finished(Promise.race([vacated, time.sleep(1000)])), undefined)
  assert.equal(disk.exists('/data/renamed/00000000000000000000.log'), true)
  disk.releaseSyncs()
  assert.equal(await parts.finished(vacated), 'vacated')
})

test('a log that cannot be closed is logged once, and its directory is still removed', async () => {
  const { disk, time, logger, log, deleted, gone } = await withOpenLog()
  log.abandon = () => Promise.reject(new DiskError('Cannot close', 'EIO'))
  disk.failNext({ operation: 'rename', path: '/data/t-0', code: 'EIO' })
  void deleted.remove([gone], DELETE_DELAY_MS)
  await time.run(DELETE_DELAY_MS)
  const events = logger.lines.map(({ fields }) => fields.event)
  assert.deepEqual(
    [disk.exists('/data/t-0'), events],
    [false, ['log.close-failed', 'partition-directory.removal-failed']],
  )
})

test('an error that does not come from the disk is not retried', async () => {
  const { parts, disk, deleted, gone } = await withOpenLog()
  disk.rename = () => assert.fail('a bug')
  await assert.rejects(parts.finished(Promise.all([deleted.remove([gone], 0), deleted.close()])), /a bug/)
})

test('a log is closed at once, and its files remain for as long as the fsync of the new name fails', async () => {
  const { disk, time, log, directory, deleted, gone } = await withOpenLog()
  let failures = 2
  directory.syncNames = async () => {
    if (failures-- > 0) throw new DiskError('Cannot fsync', 'EIO')
  }
  void deleted.remove([gone], DELETE_DELAY_MS)
  assert.equal(log.isUsable, false)
  await time.run(2 * DELETE_DELAY_MS - 1)
  assert.equal(disk.exists('/data/renamed'), true)
  await time.run(1)
  assert.equal(disk.exists('/data/renamed'), false)
})

test('a name is free only when the latest of its removals has ended', async () => {
  const { parts, time, log, directory, deleted, gone } = await withOpenLog()
  log[Symbol.asyncDispose] = () => time.sleep(2000)
  const earlier = deleted.remove([{ ...gone, isStray: true, log: null }], DELETE_DELAY_MS)
  void deleted.remove([{ ...gone, isStray: true }], DELETE_DELAY_MS)
  await parts.finished(earlier)
  const left = deleted.left(directory, 't-0').then(() => 'free')
  assert.equal(await parts.finished(Promise.race([left, time.sleep(1000)])), undefined)
})

test('the directories of many partitions are renamed over several event loop iterations', async () => {
  const one = new PartitionsFixture()
  await one.open([
    { id: 'T', partitions: 150 },
    { ...U, partitions: 50 },
  ])
  const { disk, time } = one
  const rename = disk.rename.bind(disk)
  disk.rename = (from, to) => {
    time.stall(1)
    rename(from, to)
  }
  one.publish([])
  const startMs = time.monotonicMs()
  assert.ok((await time.longestTurnMs()) < 10)
  assert.ok(time.monotonicMs() - startMs >= 200)
  await time.run(DELETE_DELAY_MS + 1000)
  assert.deepEqual(one.names(), [])
})
