/** Tests logs and log directories that fail and recover while the broker is running. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { assignOffset } from '@ottla/protocol/records'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { idOf, PartitionsFixture } from '../testing/partitions-fixture.ts'
import { RETRY_MS_MAX, RETRY_MS_MIN } from './storage/offline-logs.ts'

/** The delay before a deleted topic's directory is removed. */
const DELETE_DELAY_MS = 60_000

test('reopens a failed log with all acknowledged records once the disk works again', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', partitions: 2 }])
  await one.append(one.find('T'), { count: 3 })
  const failed = one.find('T')
  one.disk.capacityBytes = 0
  await one.appendFailing(failed)
  await one.appendFailing(failed)
  assert.equal(one.partitions.isOffline(idOf('T'), 0), true)
  await one.time.run(10 * RETRY_MS_MAX)
  assert.equal(one.find('T'), failed, 'the disk is still full')
  one.disk.capacityBytes = Number.MAX_SAFE_INTEGER
  await one.time.run(RETRY_MS_MAX + RETRY_MS_MIN)
  const again = one.find('T')
  assert.equal(one.partitions.isOffline(idOf('T'), 0), false)
  assert.ok(again !== failed && again.logEndOffset >= 3 && again.highWatermark === again.logEndOffset)
  await one.append(again)
  assert.deepEqual(one.failures, [], 'a full disk is a transient error')
  await one.stop()
  assert.equal(one.partitions.closedCleanly, true)
  assert.equal(one.time.pendingTimers, 0)
})

test('a sole replica whose log failed can lead again after more replicas are added', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  await one.append(one.find('T'), { count: 3 })
  one.disk.failNext({ operation: 'write', code: 'ENOSPC' })
  await one.appendFailing(one.find('T'))
  await one.time.run(2 * RETRY_MS_MIN)
  await one.append(one.find('T'))
  // Adding a replica does not start a new leader epoch.
  one.publish([{ id: 'T', replicas: [1, 2] }])
  assert.equal(one.find('T').isLeader, true)
})

test('a replica whose log failed to open at startup does not lead in its previous leader epoch', async () => {
  const one = new PartitionsFixture()
  const { controller } = one.cluster
  one.cluster = { ...one.cluster, controller: { ...controller, reportFailedLogs: async () => null } }
  const topic = { id: 'T', replicas: [1, 2], isr: [1], leaderEpoch: 3 }
  await one.open([topic])
  one.disk.crash()
  one.disk.failNext({ operation: 'open', path: '/data/t-0/00000000000000000000.log', code: 'EMFILE' })
  await one.open([topic])
  assert.equal(one.partitions.isOffline(idOf('T'), 0), true)
  const { message } = one.logger.lines.find(({ fields }) => fields['event'] === 'log.open-failed')!
  assert.match(message, /retrying\. The broker has run out of file descriptors: raise its open file limit/)
  await one.time.run(2 * RETRY_MS_MIN)
  assert.deepEqual([one.find('T').isLeader, one.find('T').epochs.awaitsBump], [false, true])
  one.publish([{ ...topic, leaderEpoch: 4 }])
  assert.equal(one.find('T').isLeader, true)
})

test('committed records are readable when a failed log is reopened, even if the ISR is smaller than min.insync.replicas', async () => {
  const one = new PartitionsFixture()
  const configs = { 'min.insync.replicas': '2' }
  await one.open([{ id: 'T', replicas: [2, 1], isr: [2], configs }])
  const [batch, next] = [testBatch({ count: 4 }), testBatch()]
  const leader = { highWatermark: 4, logStartOffset: 0 }
  await one.until(one.find('T').followerRole.appendFetched([batch], leader))
  assignOffset(next, 0, 4, 0)
  one.disk.failNext({ operation: 'write', code: 'ENOSPC' })
  await assert.rejects(one.until(one.find('T').followerRole.appendFetched([next], leader)))
  await one.time.run(2 * RETRY_MS_MIN)
  one.publish([{ id: 'T', replicas: [1, 2], isr: [1], leaderEpoch: 1, configs }])
  const { isLeader, isOffline, highWatermark } = one.find('T')
  assert.deepEqual({ isLeader, isOffline, highWatermark }, { isLeader: true, isOffline: false, highWatermark: 4 })
})

test('a disk failure at any step of a follower’s truncation leaves no gap in its log', async () => {
  // The leader was elected uncleanly, so the follower must truncate to 6, or reset its log to 2, which is below its
  // start offset.
  for (const endOffset of [6, 2]) {
    let hasFailed = true
    for (let step = 1; hasFailed; step++) {
      const one = new PartitionsFixture()
      await one.open([{ id: 'T', replicas: [2, 1], isr: [2] }])
      for (const from of [0, 2, 4, 6]) {
        const batch = testBatch({ count: 2 })
        assignOffset(batch, 0, from, 0)
        const logStartOffset = Math.min(from, 4)
        await one.until(one.find('T').followerRole.appendFetched([batch], { highWatermark: from, logStartOffset }))
      }
      hasFailed = false
      one.failAtStep(step, () => {
        hasFailed = true
      })
      await one.until(one.find('T').followerRole.truncateToShared({ epoch: 0, endOffset })).catch(() => {})
      await one.time.run(2 * RETRY_MS_MIN)
      const { logStartOffset, logEndOffset } = one.find('T')
      const range = `${logStartOffset} to ${logEndOffset}`
      // If the follower kept all its records, its log is truncated again. Otherwise the log must not be reset beyond
      // the last offset that it shares with the leader.
      assert.ok(logEndOffset === 8 || logStartOffset <= endOffset, `${range} after a failure in step ${step}`)
      if (!hasFailed) assert.equal(range, endOffset === 6 ? '4 to 6' : '2 to 2')
    }
  }
})

test('deleting a topic on a full disk frees the topic’s disk space', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }, { id: 'U', name: 'u' }])
  for (const id of ['T', 'U']) await one.append(one.find(id), { count: 3 })
  one.disk.capacityBytes = 0
  one.publish([{ id: 'U', name: 'u' }])
  await one.time.run(DELETE_DELAY_MS)
  assert.deepEqual(
    one.disk.list('/data').filter(({ name }) => name.startsWith('t-')),
    [],
  )
})

test('places new partitions in a healthy log directory, but does not recreate the partitions of a failed directory', async () => {
  const one = new PartitionsFixture({ paths: ['/data', '/more'] })
  await one.open([{ id: 'T' }, { id: 'U', name: 'u' }])
  const exists = one.disk.exists.bind(one.disk)
  const dead = one.disk.exists('/data/t-0') ? '/data' : '/more'
  one.disk.exists = (path) => {
    if (path.startsWith(dead)) throw new DiskError('Cannot look for it', 'EIO')
    return exists(path)
  }
  const topics = [{ id: 'T' }, { id: 'U', name: 'u' }, { id: 'V', name: 'v' }, { id: 'W', name: 'w' }]
  one.directories.find(({ path }) => path === dead)!.failed(new DiskError('Cannot write', 'EIO'))
  one.publish(topics)
  await one.until(one.partitions.opened())
  for (const id of ['V', 'W']) await one.append(one.find(id))
  one.disk.exists = exists
  assert.equal(exists(`${dead}/t-0`), true)
  assert.equal(['/data', '/more'].filter((path) => exists(`${path}/t-0`)).length, 1)
})

test('probes a full disk by writing one small file instead of recovering every log', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', partitions: 5 }])
  one.disk.capacityBytes = 0
  for (let index = 0; index < 5; index++) await one.appendFailing(one.find('T', index))
  await one.time.run(RETRY_MS_MAX)
  const read = one.countReads()
  await one.time.run(10 * RETRY_MS_MAX)
  assert.equal(read(), 0, 'no log was opened')
  assert.equal(one.directories[0]!.isOffline, true)
})

test('after a failed fsync, rewrites the affected data before treating it as durable', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  await one.append(one.find('T'), { count: 2 })
  one.disk.failNext({ operation: 'sync', code: 'EIO' })
  await one.appendFailing(one.find('T'), { count: 2 })
  const path = '/data/t-0/00000000000000000000.log'
  const writes = one.countWrites(path)
  await one.time.run(2 * RETRY_MS_MIN)
  assert.equal(one.find('T').logEndOffset, 4)
  assert.ok(writes() >= 1, 'pages that the kernel may have dropped were rewritten')
})

test('records acknowledged by a restarted broker after a failed fsync survive a power failure', async () => {
  for (const ends of ['stopped', 'killed']) {
    const one = new PartitionsFixture()
    await one.open([{ id: 'T' }])
    await one.append(one.find('T'), { count: 2 })
    one.disk.failNext({ operation: 'sync', code: 'EIO' })
    // The batch spans more than the disk sector that it shares with the next batch.
    await one.appendFailing(one.find('T'), { count: 200 })
    if (ends === 'stopped') await one.stop()
    await one.open([{ id: 'T' }])
    await one.append(one.find('T'))
    one.disk.crash()
    await one.open([{ id: 'T' }])
    assert.equal(one.find('T').logEndOffset, 203, ends)
    assert.deepEqual(
      one.disk.list('/data/t-0').filter(({ name }) => name.endsWith('.unsure')),
      [],
    )
  }
})

test('records recovered at startup survive a power failure, even if their fsync failed before the restart', async () => {
  for (const hasJournal of [false, true]) {
    const one = new PartitionsFixture()
    const open = async (): Promise<void> => {
      one.start()
      if (hasJournal) await one.openJournals()
      one.publish([{ id: 'T' }])
      await one.until(one.partitions.opened())
    }
    await open()
    for (let i = 0; i < 2; i++) await one.append(one.find('T'))
    const buffer = testBatch({ count: 200 })
    one.find('T').append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
    one.time.turn()
    one.disk.killProcess()
    one.disk.failNext({ operation: 'sync', path: '/data/t-0/00000000000000000000.log', code: 'EIO' })
    await open()
    await one.time.run(2 * RETRY_MS_MIN)
    assert.equal(one.find('T').log.syncedOffset, 202)
    one.disk.crash()
    await open()
    assert.equal(one.find('T').logEndOffset, 202, hasJournal ? 'the journal restored the log' : 'without a journal')
  }
})

test('a partition whose creation was retried after a disk error survives a power failure, even after a clean shutdown', async () => {
  const path = '/data/t-0/00000000000000000000.log'
  for (let seed = 0; seed < 10; seed++) {
    const one = new PartitionsFixture({ seed: `${seed}` })
    await one.open([])
    await one.stop()
    one.directories[0]!.endUse(1)
    one.start()
    assert.equal(one.directories[0]!.wasCleanlyStopped, true)
    one.directories[0]!.beginUse()
    await one.until(one.directories[0]!.noteGeneration(1))
    one.publish([])
    one.disk.failNext({ operation: 'create', path, code: 'EMFILE' })
    one.publish([{ id: 'T' }])
    await one.time.run(2 * RETRY_MS_MIN)
    await one.append(one.find('T'))
    one.disk.crash()
    await one.open([{ id: 'T' }])
    assert.equal(one.find('T').logEndOffset, 1, `seed ${seed}`)
  }
})

test('retries a repeatedly failing log with increasing backoff, and resets the backoff once the log has been stable', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  // The log's file stays open from here on, so only the attempts to reopen the log are counted below.
  await one.append(one.find('T'))
  const attempts: number[] = []
  const open = one.disk.open.bind(one.disk)
  one.disk.open = (path, options) => {
    if (!path.endsWith('.log')) return open(path, options)
    attempts.push(one.time.monotonicMs())
    throw new DiskError('broken', 'EIO')
  }
  one.disk.failNext({ operation: 'write', code: 'EIO' })
  await one.appendFailing(one.find('T'))
  await one.time.run(10 * RETRY_MS_MAX)
  const waits = attempts.slice(1).map((ms, at) => ms - attempts[at]!)
  assert.ok(waits[0]! <= 2 * RETRY_MS_MIN && waits.at(-1)! >= RETRY_MS_MAX, `${waits}`)
  assert.ok(attempts.length < 20, `${attempts.length}`)
  one.disk.open = open
  await one.time.run(RETRY_MS_MAX + RETRY_MS_MIN)
  await one.append(one.find('T'))
  await one.time.run(60_000)
  one.disk.failNext({ operation: 'write', code: 'EIO' })
  await one.appendFailing(one.find('T'))
  await one.time.run(2 * RETRY_MS_MIN)
  await one.append(one.find('T'))
})

test('a log reopened by a topic change during a directory probe stays online', async () => {
  const syncDelaysMs: number[] = []
  const one = new PartitionsFixture({ syncDelayMs: () => syncDelaysMs.shift() ?? 0 })
  one.start()
  one.disk.failNext({ operation: 'makeDirectory', path: '/data/t-0', code: 'ENOSPC' })
  one.publish([{ id: 'T' }])
  await one.until(one.partitions.opened())
  assert.equal(one.partitions.isOffline(idOf('T'), 0), true)
  const probeMs = 20
  syncDelaysMs.push(probeMs)
  await one.time.run(RETRY_MS_MIN + probeMs / 2)
  one.publish([{ id: 'T' }])
  await one.until(one.partitions.opened())
  const opened = one.find('T')
  await one.time.run(RETRY_MS_MAX)
  assert.equal(one.partitions.isOffline(idOf('T'), 0), false)
  assert.equal(one.find('T'), opened)
  await one.append(opened)
})

test('a shutdown is unclean if a log that failed to open is still offline or being retried', async () => {
  for (const meets of ['the probe', 'the opening']) {
    const syncDelaysMs: number[] = []
    const one = new PartitionsFixture({ syncDelayMs: () => syncDelaysMs.shift() ?? 0 })
    one.start()
    one.disk.failNext({ operation: 'makeDirectory', path: '/data/t-0', code: 'ENOSPC' })
    one.publish([{ id: 'T' }, { id: 'U', name: 'u' }])
    await one.until(one.partitions.opened())
    await one.until(one.partitions.renameStrays())
    await one.append(one.find('U'))
    if (meets === 'the probe') {
      // The attempt to open the log is in progress when the broker stops, and completes before the shutdown finishes.
      syncDelaysMs.push(20, 200)
      await one.time.run(RETRY_MS_MIN + 10)
    } else {
      one.disk.failNext({ operation: 'makeDirectory', path: '/data/t-0', code: 'ENOSPC' })
      one.publish([{ id: 'T' }, { id: 'U', name: 'u' }])
    }
    await one.stop()
    assert.equal(one.partitions.closedCleanly, false, meets)
    assert.equal(one.time.pendingTimers, 0, meets)
  }
})

test('a topic may be deleted while its failed log is being reopened', async () => {
  for (const delayMs of [0, 5]) {
    const syncDelaysMs: number[] = []
    const one = new PartitionsFixture({ syncDelayMs: () => syncDelaysMs.shift() ?? 0 })
    await one.open([{ id: 'T' }, { id: 'U', name: 'u' }])
    await one.append(one.find('T'), { count: 2 })
    one.disk.failNext({ operation: 'write', code: 'ENOSPC' })
    await one.appendFailing(one.find('T'))
    // The directory probe completes quickly, and the recovery's fsync is in flight when the topic is deleted.
    syncDelaysMs.push(0, delayMs, delayMs, delayMs)
    await one.time.run(RETRY_MS_MIN)
    one.publish([{ id: 'U', name: 'u' }])
    await one.time.run(RETRY_MS_MAX + DELETE_DELAY_MS)
    assert.deepEqual(one.names(), ['u-0'], `${delayMs}`)
    assert.deepEqual(
      one.logger.lines.filter(({ message }) => message.startsWith('Cannot remove')),
      [],
    )
    await one.stop()
    assert.equal(one.partitions.closedCleanly, true)
  }
})

test('a broker shuts down if all log directories have failed, but keeps running if they are full', async () => {
  for (const [code, failures] of [
    ['ENOSPC', 0],
    ['EROFS', 0],
    ['EMFILE', 0],
    ['EIO', 1],
  ] as const) {
    const one = new PartitionsFixture({ paths: ['/one', '/two'] })
    await one.open([{ id: 'T', partitions: 2 }])
    one.partitions.health.keepCheckpoints(100)
    await one.append(one.find('T'))
    one.disk.failNext({ operation: 'create', path: '/one/recovery-point-offset-checkpoint.tmp', code })
    one.disk.failNext({ operation: 'create', path: '/one/.ottla-probe', code })
    await one.time.run(100)
    assert.deepEqual(
      one.directories.map(({ isOffline }) => isOffline),
      [true, false],
      code,
    )
    assert.equal(one.failures.length, 0, 'one directory is left')
    await one.append(one.find('T', 1))
    for (const path of one.paths) {
      one.disk.failNext({ operation: 'create', path: `${path}/recovery-point-offset-checkpoint.tmp`, code })
      one.disk.failNext({ operation: 'create', path: `${path}/.ottla-probe`, code })
    }
    await one.time.run(100)
    assert.equal(one.failures.length > 0, failures > 0, code)
  }
})

test('places a new partition in another log directory if the selected directory has failed', async () => {
  const one = new PartitionsFixture({ paths: ['/bad', '/good'] })
  await one.open([])
  const { exists, makeDirectory, open } = one.disk
  const unlessBad = <A extends unknown[], R>(act: (path: string, ...rest: A) => R) => {
    return (path: string, ...rest: A): R => {
      if (path.startsWith('/bad')) throw new DiskError(`Cannot use ${path}`, 'EIO')
      return act.call(one.disk, path, ...rest)
    }
  }
  one.disk.exists = unlessBad(exists)
  one.disk.makeDirectory = unlessBad(makeDirectory)
  one.disk.open = unlessBad(open)
  one.publish([{ id: 'T' }])
  await one.time.run(RETRY_MS_MAX)
  await one.append(one.find('T'))
})
