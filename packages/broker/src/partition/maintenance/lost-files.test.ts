/** Tests how a broker handles files that are removed while it is running, both immediately and at its next start. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Disk, DiskError } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { PartitionImage } from '@ottla/metadata'
import { LogFixture, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import type { FailedLog, FailedLogs } from '../../cluster/commands/partition-commands.ts'
import { idOf, PartitionsFixture, type TestTopic } from '../../testing/partitions-fixture.ts'
import type { Held } from '../held-partitions.ts'
import type { LogDirectory } from '../storage/log-directories.ts'
import { RETRY_MS_MAX } from '../storage/offline-logs.ts'
import { LostFiles, lostFileOf, mayStartEmpty } from './lost-files.ts'

const SEGMENT = '00000000000000000000.log'
const SOON_MS = 3000

/** The scenarios in which partition t-0 loses its files. */
const LOSSES: Readonly<Record<string, (one: PartitionsFixture) => Promise<void> | void>> = {
  'directory is deleted': (one) => one.disk.removeTree('/data/t-0'),
  'directory is replaced by an empty one': async (one) => {
    await one.disk.removeTree('/data/t-0')
    one.disk.makeDirectory('/data/t-0')
  },
  'directory is renamed': (one) => one.disk.rename('/data/t-0', '/data/old'),
  'segment file is deleted': (one) => one.disk.remove(`/data/t-0/${SEGMENT}`),
  'segment file is emptied': (one) => one.disk.open(`/data/t-0/${SEGMENT}`).truncate(0),
}

/** Opens the topics, with a fake controller that records every log failure report in `reported`. */
async function open(topics: readonly TestTopic[], reported: FailedLog[] = []): Promise<PartitionsFixture> {
  const one = new PartitionsFixture()
  const { controller, ...cluster } = one.cluster
  const reportFailedLogs = async ({ logs }: FailedLogs): Promise<null> => {
    reported.push(...logs)
    return null
  }
  const noone = { onRefused: () => {}, onUnresponsive: () => {}, onResponsive: () => {} }
  one.cluster = { ...cluster, ...noone, controller: { ...controller, reportFailedLogs } }
  await one.open(topics)
  one.partitions.lostFiles.start()
  return one
}

/** The logged errors, with the paths that they mention. */
function errors(one: PartitionsFixture): string[] {
  const causes = (error: unknown): string => (error instanceof Error ? `${error.message} ${causes(error.cause)}` : '')
  return one.logger.lines
    .filter(({ level }) => level === 'error')
    .map(({ message, fields }) => `${message} ${causes(fields['error'])} ${JSON.stringify(fields)}`)
}

test('a replica without files starts empty only if it is the sole replica, or is reported and cannot be elected', () => {
  // The replica is on broker 1.
  // biome-ignore format: a table
  const rows: [name: string, partition: Partial<PartitionImage>, isReported: boolean, expected: boolean][] = [
    ['the sole replica', { replicas: [1], leader: 1, isr: [1] }, false, true],
    ['out of sync and reported', {}, true, true],
    ['out of sync, but not reported yet', {}, false, false],
    ['the leader', { leader: 1 }, true, false],
    ['in the ISR', { isr: [2, 1] }, true, false],
    ['an eligible leader replica', { elr: [1] }, true, false],
    ['a last known eligible leader replica', { lastKnownElr: [1] }, true, false],
  ]
  for (const [name, fields, isReported, expected] of rows) {
    const partition = { index: 0, replicas: [1, 2], leader: 2, isr: [2], leaderEpoch: 4, partitionEpoch: 7, ...fields }
    assert.equal(mayStartEmpty(partition, { brokerId: 1, isReported }), expected, name)
  }
})

test('the newest segment is lost if it is missing, or empty after a write, but not if it cannot be examined', async (t) => {
  const fixture = new LogFixture()
  const { disk } = fixture
  const log = await fixture.finished(fixture.open())
  const path = `/data/t-0/${SEGMENT}`
  fixture.append(log)
  assert.equal(lostFileOf(log, disk), null, 'nothing is written yet')
  await fixture.finished(log.whenWritten())
  assert.equal(lostFileOf(log, disk), null)
  disk.open(path).truncate(0)
  assert.equal(lostFileOf(log, disk), path)
  disk.remove(path)
  assert.equal(lostFileOf(log, disk), path)
  let failure: Error = new DiskError('Cannot stat', 'EIO')
  t.mock.method(disk, 'stat', () => {
    throw failure
  })
  assert.equal(lostFileOf(log, disk), null)
  failure = new TypeError('a bug')
  assert.throws(() => lostFileOf(log, disk), TypeError)
})

/** Checks `count` logs. `second()` fires the next timer, and returns the numbers of the checked logs. */
function visiting(count: number, directories: readonly object[] = []) {
  const time = new FakeTime()
  const logs = Array.from({ length: count }, (_, index) => {
    const changes = { isPartlyTruncated: false }
    return {
      directory: `${index}`,
      activeBaseOffset: 0,
      segmentCount: 1,
      missing: [],
      logEndOffset: 5,
      isUsable: true,
      changes,
    }
  })
  const [checked, emptied] = [[] as number[], [] as unknown[]]
  const stat = (path: string) => {
    time.stall(0.1)
    return { size: checked.push(Number.parseInt(path, 10)) }
  }
  const lostFiles = new LostFiles({
    disk: { stat } as unknown as Disk,
    directories: directories as LogDirectory[],
    held: () => logs.map((log) => ({ partition: { log } }) as unknown as Held),
    timers: time,
    onEmptied: (directory) => void emptied.push(directory),
  })
  const second = async (): Promise<number[]> => {
    time.advance(1000)
    assert.ok((await time.longestTurnMs()) < 11)
    return checked.splice(0)
  }
  return { time, logs, checked, emptied, lostFiles, second }
}

test('a second visits up to 500 logs in short turns, and checks about 50 idle logs', async () => {
  // biome-ignore format: a table
  const rows: [logs: number, checksOfSeconds: number[]][] = [
    [3, [3, 3, 3]],
    [99, [99, 99, 99]],
    [120, [120, 60, 60]],
    [620, [500, 120, 50, 12]],
  ]
  for (const [count, expected] of rows) {
    const { lostFiles, second } = visiting(count)
    lostFiles.start()
    for (const checks of expected) assert.equal((await second()).length, checks, `${count} logs`)
  }
})

test('idle logs take turns, a log that has grown is checked out of turn, and an unusable log is skipped', async () => {
  const { logs, lostFiles, second } = visiting(150)
  lostFiles.start()
  await second()
  const firstChecked = async () => (await second()).slice(0, 3)
  assert.deepEqual(await firstChecked(), [2, 5, 8])
  logs[0]!.logEndOffset++
  assert.deepEqual(await firstChecked(), [0, 1, 4])
  logs[3]!.isUsable = false
  assert.deepEqual(await firstChecked(), [0, 6, 9])
  logs[2]!.changes.isPartlyTruncated = true
  assert.deepEqual(await firstChecked(), [5, 8, 11])
})

test('each second checks the journals and reports the emptied directories, and a stop ends the checks at once', async () => {
  let journalChecks = 0
  const directories = [
    { isEmptied: false, journal: { checkFiles: () => journalChecks++ } },
    { isEmptied: true, journal: null },
  ]
  const { time, checked, emptied, lostFiles } = visiting(60, directories)
  lostFiles.start()
  time.advance(1000)
  time.turn()
  assert.ok(checked.splice(0).length < 60)
  lostFiles[Symbol.dispose]()
  await time.settle()
  assert.deepEqual([journalChecks, emptied, checked.length, time.pendingTimers], [1, [directories[1]], 0, 0])
  visiting(0).lostFiles[Symbol.dispose]()
})

for (const [what, take] of Object.entries(LOSSES)) {
  test(`a partition whose ${what} goes offline within seconds, is reported once, and is not recreated empty`, async () => {
    const one = await open([{ id: 'T' }, { id: 'U', name: 'u' }])
    for (const id of ['T', 'U']) await one.append(one.find(id), { count: 3 })
    await take(one)
    await one.time.run(SOON_MS)
    await one.appendFailing(one.find('T'))
    await one.time.run(3 * RETRY_MS_MAX)
    await one.appendFailing(one.find('T'))
    assert.equal(one.partitions.isOffline(idOf('T'), 0), true)
    const reported = errors(one)
    assert.equal(reported.length, 1, `${reported}`)
    assert.match(reported[0]!, /\/data\/t-0\/0{20}\.log" was removed/)
    await one.append(one.find('U'))
    await one.stop()
    assert.equal(one.time.pendingTimers, 0)
  })
}

test('detects deleted log files even if the partition is idle', async () => {
  const one = await open([{ id: 'T' }])
  await one.time.run(10 * SOON_MS)
  await one.disk.removeTree('/data/t-0')
  await one.time.run(SOON_MS)
  assert.equal(one.partitions.isOffline(idOf('T'), 0), true)
  const failure = one.logger.lines.find(({ level }) => level === 'error')!.fields['error'] as DiskError
  assert.equal(((failure.cause ?? failure) as DiskError).code, 'ENOENT')
})

test('a partition whose files are restored is served again, with all acknowledged records', async () => {
  const one = await open([{ id: 'T' }])
  await one.append(one.find('T'), { count: 3 })
  one.disk.rename('/data/t-0', '/data/old')
  await one.time.run(2 * RETRY_MS_MAX)
  await one.appendFailing(one.find('T'))
  one.disk.rename('/data/old', '/data/t-0')
  await one.time.run(2 * RETRY_MS_MAX)
  assert.equal(one.find('T').logEndOffset, 3)
  await one.append(one.find('T'))
})

for (const path of ['/data/t-0', `/data/t-0/${SEGMENT}`]) {
  const startedWithout = async (): Promise<PartitionsFixture> => {
    const one = await open([{ id: 'T' }])
    await one.append(one.find('T'), { count: 3 })
    await one.stop()
    one.disk.rename(path, '/data/aside')
    await one.open([{ id: 'T' }])
    await one.time.run(2 * RETRY_MS_MAX)
    assert.equal(one.partitions.find(idOf('T'), 0), undefined)
    const reported = errors(one)
    assert.equal(reported.length, 1, `${reported}`)
    assert.match(reported[0]!, /no other replica.*put them back.*unclean\.leader\.election\.enable=true.*\/data\/t-0/)
    return one
  }

  test(`a sole replica without ${path} at startup stays offline, and has its records once that is put back`, async () => {
    const one = await startedWithout()
    await one.stop()
    await one.open([{ id: 'T' }])
    assert.equal(one.partitions.find(idOf('T'), 0), undefined)
    await one.stop()
    one.disk.rename('/data/aside', path)
    await one.open([{ id: 'T' }])
    assert.equal(one.find('T').logEndOffset, 3)
  })

  test(`a sole replica without ${path} at startup continues with an empty log if its topic may lose records`, async () => {
    const one = await startedWithout()
    one.publish([{ id: 'T', configs: { 'unclean.leader.election.enable': 'true' } }])
    await one.time.run(RETRY_MS_MAX)
    assert.equal(one.find('T').logEndOffset, 0)
    await one.append(one.find('T'))
    assert.match(errors(one).at(-1)!, /recreating it .* empty log.*t-0/)
  })
}

test('a replica that lost its files is recreated empty once it has left the ISR', async () => {
  const reported: FailedLog[] = []
  const one = await open([{ id: 'T', replicas: [2, 1] }], reported)
  await one.disk.removeTree('/data/t-0')
  await one.time.run(2 * RETRY_MS_MAX)
  assert.equal(one.partitions.isOffline(idOf('T'), 0), true, 'the replica may be elected')
  assert.deepEqual(reported[0], { topicId: idOf('T'), index: 0, failedEpoch: 0, isLost: true, knownEpoch: 0 })
  one.publish([{ id: 'T', replicas: [2, 1], isr: [2] }])
  await one.time.run(2 * RETRY_MS_MAX)
  assert.equal(one.partitions.isOffline(idOf('T'), 0), false)
  assert.equal(one.find('T').logEndOffset, 0)
})

test('an in-sync replica whose files are missing at startup is not recreated empty', async () => {
  const reported: FailedLog[] = []
  const one = await open([{ id: 'T' }], reported)
  await one.append(one.find('T'), { count: 3 })
  await one.until(one.partitions.health.checkpoint())
  await one.stop()
  await one.disk.removeTree('/data/t-0')
  await one.open([{ id: 'T', replicas: [1, 2] }])
  assert.equal(one.partitions.find(idOf('T'), 0), undefined)
  await one.time.run(RETRY_MS_MAX)
  assert.deepEqual(reported[0], { topicId: idOf('T'), index: 0, failedEpoch: -1, isLost: true, knownEpoch: 0 })
  assert.equal(errors(one).length, 1, 'the error is logged once')
  assert.match(errors(one)[0]!, /files were removed .* from another replica/)
  one.publish([{ id: 'T', replicas: [2, 1], isr: [2], leaderEpoch: 1 }])
  await one.time.run(RETRY_MS_MAX)
  assert.equal(one.find('T').logEndOffset, 0)
})

test('a replica that has lost fsynced records stays offline after a restart while it is eligible for leadership', async () => {
  const path = `/data/t-0/${SEGMENT}`
  for (const isEmpty of [true, false]) {
    const reported: FailedLog[] = []
    const one = await open([{ id: 'T' }], reported)
    for (let i = 0; i < 2; i++) await one.append(one.find('T'), { count: 2 })
    await one.until(one.partitions.health.checkpoint())
    one.disk.crash()
    if (isEmpty) one.disk.remove(path)
    else one.disk.replaceFile(path, one.disk.readFile(path).subarray(0, -1))
    await one.open([{ id: 'T', replicas: [1, 2] }])
    assert.equal(one.partitions.find(idOf('T'), 0), undefined)
    await one.time.run(RETRY_MS_MAX)
    const lost = { topicId: idOf('T'), index: 0, failedEpoch: -1, isLost: true, knownEpoch: 0 }
    assert.deepEqual(reported[0], isEmpty ? lost : { ...lost, isDamaged: true })
    one.publish([{ id: 'T', replicas: [2, 1], isr: [2], leaderEpoch: 1 }])
    await one.time.run(RETRY_MS_MAX)
    assert.equal(one.find('T').logEndOffset, isEmpty ? 0 : 2)
  }
})

test('a log that recovery truncated because of corruption comes online immediately only if there is no other replica', async () => {
  const one = await open([{ id: 'T' }])
  for (let i = 0; i < 2; i++) await one.append(one.find('T'), { count: 2 })
  await one.until(one.partitions.health.checkpoint())
  one.disk.crash()
  const path = `/data/t-0/${SEGMENT}`
  one.disk.replaceFile(path, one.disk.readFile(path).subarray(0, -1))
  await one.open([{ id: 'T', replicas: [1, 2], isr: [1] }])
  assert.equal(one.partitions.isDamaged(idOf('T'), 0), true)
  await one.stop()
  await one.open([{ id: 'T' }])
  assert.equal(one.find('T').logEndOffset, 2)
})

test('stale checkpoints left by a full disk do not cause a data loss report for a recreated topic', async () => {
  const reported: FailedLog[] = []
  const one = await open([{ id: 'T' }], reported)
  await one.append(one.find('T'), { count: 3 })
  await one.until(one.partitions.health.checkpoint())
  await one.stop()
  one.disk.rename('/data/t-0', `/data/t-0.${'a'.repeat(32)}-delete`)
  await one.open([{ id: 'U', replicas: [1, 2] }])
  await one.time.run(RETRY_MS_MAX)
  assert.deepEqual(reported, [])
  assert.equal(one.find('U').logEndOffset, 0)
})

test('a broker stops within seconds after all its log directories were emptied', async () => {
  for (const what of ['the directory', 'all in it']) {
    const one = await open([{ id: 'T' }])
    one.directories[0]!.identify({ clusterId: 'c', nodeId: 1 })
    await one.append(one.find('T'))
    await one.disk.removeTree('/data')
    if (what === 'all in it') one.disk.makeDirectory('/data')
    await one.time.run(SOON_MS)
    assert.match(`${one.failures[0]}`, /"\/data" were removed/, what)
    await one.stop()
    assert.equal(one.partitions.closedCleanly, false)
  }
})

test('a broker stops if its metadata was removed, even if other log directories still work', async () => {
  const one = new PartitionsFixture({ paths: ['/first', '/second'] })
  await one.open([{ id: 'T' }])
  for (const directory of one.directories) directory.identify({ clusterId: 'c', nodeId: 1 })
  one.partitions.lostFiles.start()
  await one.disk.removeTree('/second')
  await one.time.run(SOON_MS)
  assert.deepEqual(one.failures, [])
  await one.disk.removeTree('/first')
  one.disk.makeDirectory('/first')
  one.disk.makeDirectory('/second')
  one.directories[1]!.clearFailure()
  await one.time.run(SOON_MS)
  assert.match(`${one.failures[0]}`, /"\/first" were removed/)
})

test('the check for missing files finds a growing log at its next visit, and takes turns among idle logs', async () => {
  const one = await open([{ id: 'T', partitions: 1200 }])
  await one.time.run(SOON_MS)
  const stat = one.disk.stat.bind(one.disk)
  let checks = 0
  one.disk.stat = (path) => {
    checks++
    return stat(path)
  }
  await one.time.run(10_000)
  assert.ok(checks >= 300 && checks <= 500, `${checks} in ten seconds`)
  const buffer = testBatch()
  one.partitions.find(idOf('T'), 1198)!.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
  await one.time.settle()
  for (const index of [1198, 1199]) await one.disk.removeTree(`/data/t-${index}`)
  await one.time.run(SOON_MS)
  assert.equal(one.partitions.isOffline(idOf('T'), 1198), true)
  await one.time.run(10 * SOON_MS)
  assert.equal(one.partitions.isOffline(idOf('T'), 1199), true)
})
