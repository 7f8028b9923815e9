/** Tests successive leaders of one partition that share an object store, including stale leaders that were already replaced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { bytesSource, ObjectSourceError, type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { systemTimers } from '@ottla/base/time'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import {
  MANIFEST_NAME,
  ManifestObjects,
  ObjectChunks,
  objectName,
  segmentsBelow,
  segmentsFrom,
  TimedStore,
} from '@ottla/storage/remote'
import { DIRECTORY, LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { ReplicationQuota } from '../throttle/replication-quota.ts'
import { RemoteLog } from './remote-log.ts'
import { OpenedSegments, type RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'
import { RemoteWriter } from './remote-writer.ts'

const PREFIX = 'cluster/topic/0/'
const ENDLESS = { deletes: true, retentionMs: -1, retentionBytes: -1 }
const RULES = {
  isDiskless: false,
  remote: { local: ENDLESS, copies: true, copyLagMs: 0, copyLagBytes: 0 },
  deletesRemote: false,
  mayLoseRecords: false,
  retention: ENDLESS,
}

/** A broker that considers itself the partition's leader, with its own log. */
async function leader(
  objects: ObjectStore,
  { leaderEpoch, segments, segmentBytes = 100 }: { leaderEpoch: number; segments: number; segmentBytes?: number },
) {
  const fixture = new LogFixture({ settings: { segmentBytes, segmentMs: Number.MAX_SAFE_INTEGER, isTiered: true } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i <= segments; i++) fixture.append(log, { leaderEpoch: Math.min(leaderEpoch, 1) })
  await fixture.finished(log.whenSynced())
  const { time: clock, time: timers, logger, openSegments: readBlocks } = fixture
  const store = new TimedStore(objects, { clock, timers })
  const chunks = new ObjectChunks({ store, bytesMax: 8_000_000, readsMax: () => 4, waitingMax: 4 })
  const parts: RemoteParts = {
    ...{ store, clock, timers, logger, readBlocks, chunks },
    random: seededRandom(leaderEpoch),
    clusterId: () => 'cluster',
    segmentsPerPage: () => 2,
    opened: new OpenedSegments(chunks),
    mergeIntervalMs: () => 600_000,
    readShared: async () => assert.fail('no topic is diskless'),
    isSharedCached: () => assert.fail('no topic is diskless'),
    distrustShared: () => assert.fail('no topic is diskless'),
    deletedShared: { emptied: async () => assert.fail('no topic is diskless') },
    copyQuota: new ReplicationQuota(),
    fetchQuota: new ReplicationQuota(),
    fetchWaitMs: () => 500,
    runSoon: () => {},
    advanceLogStart: async () => assert.fail('nothing expires'),
  }
  const partition: TieredPartition = {
    ...{ topicId: 'topic', topicName: 't', index: 0, log, leaderEpoch, rules: RULES, isLeader: true },
    highWatermark: log.logEndOffset,
    lastStableOffset: log.logEndOffset,
    recoveredEndOffset: log.logEndOffset,
    logStartOffset: 0,
    knownStartOffset: 0,
    lowWatermark: Number.POSITIVE_INFINITY,
    leaderRole: null,
    logStart: { remoteStartsAt: () => {} },
    truncatedRecords: { save: async () => null },
    reads: { failed: () => {} },
    needsEpochAbove: () => {},
    restartAfter: async () => assert.fail('the log must not be restarted'),
  }
  const remote = new RemoteLog(partition, parts, { readOwn: (request) => log.read(request) })
  const writer = new RemoteWriter(remote)
  return {
    fixture,
    remote,
    run: () => fixture.finished(writer.run()),
    read: (offset: number) => remote.reader.read({ offset, maxOffset: 99, maxBytes: 1000, minOneBatch: true }),
  }
}

async function manifestIn(store: ObjectStore) {
  const keyOf = (name: string): string => `${PREFIX}${name}`
  const ports = { random: seededRandom('reader'), timers: systemTimers, segmentsPerPage: () => 2 }
  return (await new ManifestObjects({ store, keyOf, ...ports }).read([]))!.manifest
}

async function namesIn(objects: ObjectStore): Promise<string[]> {
  return (await objects.list(PREFIX)).map(({ key }) => key.slice(PREFIX.length))
}

test('a deposed leader cannot modify the object store, even if it has already read the manifest', async () => {
  const objects = new MemoryObjectStore()
  const [old, late, current] = [
    await leader(objects, { leaderEpoch: 3, segments: 2 }),
    await leader(objects, { leaderEpoch: 2, segments: 1 }),
    await leader(objects, { leaderEpoch: 5, segments: 4 }),
  ]
  await old.run()
  await current.run()
  const [manifest, names] = [await manifestIn(objects), await namesIn(objects)]
  old.fixture.append(old.remote.partition.log, { leaderEpoch: 1 })
  await old.fixture.finished(old.remote.partition.log.whenSynced())
  Object.assign(old.remote.partition, { lastStableOffset: 4, highWatermark: 4 })
  for (const replaced of [old, late]) await assert.rejects(replaced.run(), RemoteLogError)
  assert.equal((await manifestIn(objects)).write, manifest.write)
  assert.ok((await namesIn(objects)).length >= names.length)
  await current.run()
})

test('orphaned objects of earlier leaders are quarantined for three days, and objects of later leaders are kept', async () => {
  const objects = new MemoryObjectStore()
  const [early, later] = [3, 9].map((leaderEpoch) =>
    objectName({ firstOffset: 7, leaderEpoch, random: 'x', kind: 'segment' }),
  )
  const current = await leader(objects, { leaderEpoch: 5, segments: 2 })
  const { fixture, remote } = current
  await fixture.finished(remote.segments())
  for (const name of [early!, later!]) await objects.put(`${PREFIX}${name}`, bytesSource(Buffer.from('x')))
  for (const hours of [0, 71]) {
    await fixture.time.run(hours * 3_600_000)
    await current.run()
    assert.ok((await namesIn(objects)).includes(early!))
    assert.deepEqual([remote.stats.quarantinedObjects, remote.stats.quarantinedBytes], [1, 1])
  }
  const logged = fixture.logger.lines.filter(({ message }) => message.startsWith('Quarantined'))
  assert.deepEqual(
    logged.map(({ fields }) => fields['firstOffset']),
    [7],
  )
  await fixture.time.run(3_600_000)
  await current.run()
  assert.equal(remote.stats.quarantinedObjects, 0)
  const names = await namesIn(objects)
  assert.deepEqual([names.includes(early!), names.includes(later!), names.length], [false, true, 4])
})

test('quarantined segments are deleted by retention.ms, but not by a start offset inherited from an earlier leader', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 2 })).run()
  await objects.delete([`${PREFIX}${MANIFEST_NAME}`])
  const left: number[] = []
  for (const retentionMs of [-1, 1000]) {
    const next = await leader(objects, { leaderEpoch: 2, segments: 2 })
    const rules = { ...RULES, retention: { ...ENDLESS, retentionMs } }
    Object.assign(next.remote.partition, { logStartOffset: 2, knownStartOffset: 2, highWatermark: 2, rules })
    next.fixture.time.jumpWall(2 ** 41)
    await next.run()
    left.push((await namesIn(objects)).filter((name) => name.endsWith('.segment')).length)
  }
  assert.deepEqual(left, [2, 0])
})

test('a read continues in the local log if retention advances the log start offset while the manifest is being read', async () => {
  const { fixture, remote, read } = await leader(new MemoryObjectStore(), { leaderEpoch: 1, segments: 3 })
  const startAt = (offset: number): void => {
    remote.partition.log.changes.advanceLogStartOffset(offset)
    Object.assign(remote.partition, { logStartOffset: offset, knownStartOffset: offset })
  }
  startAt(1)
  const reading = read(0)
  startAt(2)
  const lease = await fixture.finished(reading)
  assert.equal(Buffer.concat(lease.parts).readBigInt64BE(), 2n)
  lease.release()
})

test('after a lost response to a manifest write, does not retry the write and retains the listed objects', async () => {
  const objects = new MemoryObjectStore()
  let isLost = true
  const put: ObjectStore['put'] = async (key, source, options) => {
    const version = await objects.put(key, source, options)
    if (!key.endsWith(MANIFEST_NAME) || !isLost) return version
    isLost = false
    throw new ObjectStoreError('The response was lost', 'unavailable')
  }
  const rest = ['get', 'list', 'delete', 'removeUploads'] as const
  const others = Object.fromEntries(rest.map((name) => [name, objects[name].bind(objects)]))
  const current = await leader({ ...others, put } as unknown as ObjectStore, { leaderEpoch: 5, segments: 3 })
  await current.run()
  const { segments } = await manifestIn(objects)
  assert.deepEqual(
    segments.map(({ startOffset, endOffset }) => [startOffset, endOffset]),
    [
      [0, 1],
      [1, 2],
      [2, 3],
    ],
  )
  assert.equal((await namesIn(objects)).length, 4)
})

test('a leader with an empty log drops manifest entries of segments that were deleted while the store was full', async () => {
  const objects = new MemoryObjectStore()
  const earlier = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await earlier.run()
  const segments = (await namesIn(objects)).filter((name) => name.endsWith('.segment'))
  await objects.delete(segments.map((name) => `${PREFIX}${name}`))
  const empty = await leader(objects, { leaderEpoch: 2, segments: -1 })
  assert.equal(empty.remote.partition.log.logEndOffset, 0)
  await empty.run()
  assert.deepEqual((await manifestIn(objects)).segments, [])
})

/** Appends and commits a record, which closes a segment. */
async function appendOne({ fixture, remote: { partition } }: Awaited<ReturnType<typeof leader>>): Promise<void> {
  fixture.append(partition.log, { leaderEpoch: 1 })
  await fixture.finished(partition.log.whenSynced())
  const { logEndOffset } = partition.log
  Object.assign(partition, { lastStableOffset: logEndOffset, highWatermark: logEndOffset })
}

/**
 * Creates a leader with three uploaded segments that are no longer in its log. `older` is the manifest that listed only the first segment.
 */
async function uploaded(objects: ObjectStore) {
  const current = await leader(objects, { leaderEpoch: 1, segments: 1 })
  await current.run()
  const { content: older } = await objects.get(PREFIX + MANIFEST_NAME, { position: 0, bytesMax: 10_000 })
  for (let count = 0; count < 2; count++) await appendOne(current)
  await current.run()
  const { log } = current.remote.partition
  while (log.logStartOffset < 3) await current.fixture.finished(log.changes.removeOldest(3))
  return { ...current, older }
}

for (const damage of ['lost', 'outdated'] as const) {
  for (const occasion of ['its next upload', 'its periodic check', 'a takeover'] as const) {
    test(`a leader rebuilds a manifest that is ${damage} at ${occasion}`, async () => {
      const objects = new MemoryObjectStore()
      const current = await uploaded(objects)
      const { segments } = await manifestIn(objects)
      if (damage === 'lost') await objects.delete([PREFIX + MANIFEST_NAME])
      else await objects.put(PREFIX + MANIFEST_NAME, bytesSource(current.older))
      if (occasion === 'its next upload') await appendOne(current)
      if (occasion === 'its periodic check') await current.fixture.time.run(600_000)
      if (occasion === 'a takeover') Object.assign(current.remote.partition, { leaderEpoch: 2 })
      await current.run()
      assert.deepEqual((await manifestIn(objects)).segments.slice(0, 3), segments)
    })
  }
}

test('a gap between the tiers is reported to readers and operators, and suspends uploads and deletions', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run, read, older } = await uploaded(objects)
  await objects.put(PREFIX + MANIFEST_NAME, bytesSource(older))
  await objects.delete([PREFIX + (await namesIn(objects))[1]])
  const names = await namesIn(objects)
  Object.assign(remote.partition, { leaderEpoch: 2 })
  for (const days of [0, 4]) {
    await fixture.time.run(days * 86_400_000)
    await assert.rejects(run(), /covers offsets 1 to 2/)
  }
  assert.deepEqual([await namesIn(objects), remote.stats.missingOffsets], [names, 2])
  assert.ok(fixture.logger.lines.some(({ level, fields }) => level === 'error' && fields['firstOffset'] === 1))
  ;(await fixture.finished(read(0))).release()
  await assert.rejects(fixture.finished(read(1)), RemoteLogError)
  Object.assign(remote.partition, { logStartOffset: 3, knownStartOffset: 3 })
  await run()
  assert.deepEqual([await namesIn(objects), remote.stats.missingOffsets], [[MANIFEST_NAME], 0])
})

test('retries a failed manifest write with backoff, without uploading the segment again', async () => {
  const objects = new MemoryObjectStore()
  const { run } = await leader(objects, { leaderEpoch: 1, segments: 1 })
  const put = objects.put.bind(objects)
  const puts = { segments: 0, manifests: 0 }
  let isDenied = true
  objects.put = async (key, source, options) => {
    const kind = key.endsWith(MANIFEST_NAME) ? 'manifests' : 'segments'
    puts[kind]++
    if (kind === 'manifests' && isDenied) throw new ObjectStoreError('Access denied', 'denied')
    return await put(key, source, options)
  }
  for (let count = 0; count < 21; count++) await assert.rejects(run(), { failure: 'denied' })
  assert.deepEqual(puts, { segments: 1, manifests: 7 })
  isDenied = false
  await run()
  assert.deepEqual([puts.segments, (await manifestIn(objects)).segments.length], [1, 1])
})

test('reuses the same object key when it retries an upload that timed out but succeeded', async () => {
  const objects = new MemoryObjectStore()
  const { run } = await leader(objects, { leaderEpoch: 1, segments: 1 })
  const put = objects.put.bind(objects)
  objects.put = async (key, source) => {
    await put(key, source)
    throw new ObjectStoreError('No response', 'unavailable')
  }
  for (let count = 0; count < 3; count++) await assert.rejects(run(), ObjectStoreError)
  assert.equal((await namesIn(objects)).length, 1)
})

test('an upload after DeleteRecords leaves no gap in the manifest', async () => {
  const objects = new MemoryObjectStore()
  const current = await leader(objects, { leaderEpoch: 1, segments: 1 })
  await current.run()
  for (let count = 0; count < 3; count++) await appendOne(current)
  Object.assign(current.remote.partition, { logStartOffset: 3, knownStartOffset: 3 })
  const put = objects.put.bind(objects)
  const listed: number[][] = []
  objects.put = async (key, source, options) => {
    const version = await put(key, source, options)
    if (key.endsWith(MANIFEST_NAME)) listed.push((await manifestIn(objects)).segments.map((one) => one.startOffset))
    return version
  }
  await current.run()
  assert.deepEqual([listed[0], (await namesIn(objects)).length], [[3], 2])
})

test('a fetch does not wait for a slow object store, and the next fetch returns the records', async () => {
  const objects = new MemoryObjectStore()
  const copying = await leader(objects, { leaderEpoch: 1, segments: 2 })
  await copying.run()
  const { fixture, remote, read } = copying
  const { time } = fixture
  const get = objects.get.bind(objects)
  objects.get = async (key, range) => {
    await time.sleep(800)
    return get(key, range)
  }
  const { log } = remote.partition
  await fixture.finished(log.changes.removeOldest(1))
  const startMs = time.monotonicMs()
  const first = await fixture.finished(read(0))
  assert.deepEqual([first.bytes, time.monotonicMs() - startMs], [0, 500])
  await time.run(2000)
  const second = await fixture.finished(read(0))
  assert.ok(second.bytes > 0)
  second.release()
})

test('does not add a segment uploaded in an earlier epoch to the manifest, because another leader may have deleted it', async () => {
  const objects = new MemoryObjectStore()
  const answer = deferred<void>()
  const late = new Proxy(objects, {
    get: (target, name) => {
      const method = Reflect.get(target, name).bind(target)
      if (name !== 'put') return method
      return async (key: string, ...rest: unknown[]) => {
        const version = await method(key, ...rest)
        if (key.endsWith('.segment')) await answer.promise
        return version
      }
    },
  })
  const first = await leader(late, { leaderEpoch: 5, segments: 1 })
  const other = await leader(objects, { leaderEpoch: 6, segments: 1 })
  Object.assign(other.remote.partition, { lastStableOffset: 0, highWatermark: 0 })
  const running = first.run()
  await first.fixture.time.run(10)
  assert.equal((await namesIn(objects)).length, 1)
  await other.run()
  Object.assign(first.remote.partition, { leaderEpoch: 7 })
  await first.fixture.finished(first.remote.segments())
  answer.resolve()
  await assert.rejects(running, RemoteLogError)
  const names = await namesIn(objects)
  assert.ok(!names.includes(MANIFEST_NAME), 'no manifest lists the uploaded segment')
})

test('aborted transactions are found for records that span several objects and the log', async () => {
  const { fixture, remote, run } = await leader(new MemoryObjectStore(), { leaderEpoch: 1, segments: 0 })
  const { log } = remote.partition
  for (const producerId of [1, 2, 3]) {
    fixture.append(log, { producerId, producerEpoch: 0, baseSequence: 0, transactional: true })
    const marker = { commit: false, producerId, producerEpoch: 0, coordinatorEpoch: 3, timestampMs: 1 }
    log.append(buildEndTransactionBatch(marker), 0, { leaderEpoch: 1, appendTimeMs: 1 })
  }
  await fixture.finished(log.whenSynced())
  Object.assign(remote.partition, { lastStableOffset: 7, highWatermark: 7 })
  await run()
  await fixture.finished(log.changes.removeOldest(1))
  while (log.logStartOffset < 5) await fixture.finished(log.changes.removeOldest(5))
  const aborted = async (from: number, to: number) =>
    (await fixture.finished(remote.reader.abortedTransactions(from, to)))!.map(({ producerId }) => producerId)
  assert.deepEqual(await aborted(0, 7), [1, 2, 3])
  assert.deepEqual(await aborted(2, 5), [1, 2])
  assert.deepEqual(await aborted(0, 1), [])
})

test('retention.bytes counts records once even if two leaders uploaded them in different segments', async () => {
  const objects = new MemoryObjectStore()
  const first = await leader(objects, { leaderEpoch: 3, segments: 3 })
  await first.run()
  const next = await leader(objects, { leaderEpoch: 4, segments: 4, segmentBytes: 200 })
  const { log } = next.remote.partition
  const sizes = log.retainedSegments.map(({ bytes }) => bytes)
  assert.deepEqual(
    log.retainedSegments.map(({ baseOffset }) => baseOffset),
    [0, 2, 4],
  )
  const retentionBytes = sizes.reduce((sum, bytes) => sum + bytes, 0)
  Object.assign(next.remote.partition, { rules: { ...RULES, retention: { ...ENDLESS, retentionBytes } } })
  await next.run()
  assert.deepEqual(
    (await manifestIn(objects)).segments.map(({ startOffset, endOffset }) => [startOffset, endOffset]),
    [
      [0, 1],
      [1, 2],
      [2, 3],
      [3, 4],
    ],
  )
})

test('while the manifest is unreadable, time-based retention keeps expired local segments, because earlier remote segments may not have expired', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 3, segments: 3 })
  await run()
  const { partition } = remote
  await fixture.finished(partition.log.changes.removeOldest(1))
  objects.get = async () => {
    throw new ObjectStoreError('The store is unavailable', 'unavailable')
  }
  const retention = { ...ENDLESS, retentionMs: 1 }
  Object.assign(partition, { leaderEpoch: 4, rules: { ...RULES, retention } })
  await fixture.time.run(10)
  await assert.rejects(run(), ObjectStoreError)
})

test('a segment that is corrupt on the leader’s disk is not uploaded in place of the intact replicas', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, run } = await leader(objects, { leaderEpoch: 3, segments: 3 })
  const file = fixture.disk.open(`${DIRECTORY}/${'1'.padStart(20, '0')}.log`)
  file.write(Buffer.from([0xff]), file.size() - 1)
  file.close()
  await assert.rejects(run(), CorruptLogError)
  const { segments } = await manifestIn(objects)
  assert.deepEqual(
    segments.map(({ endOffset }) => endOffset),
    [1],
  )
})

/** Rejects objects once the store has reached this size. */
function smallStore(bytesMax: number) {
  const objects = new MemoryObjectStore()
  const room = { bytesMax }
  const put = objects.put.bind(objects)
  objects.put = async (key, source, options) => {
    const all = await objects.list('')
    const replaced = all.find((one) => one.key === key)?.size ?? 0
    const bytes = all.reduce((sum, { size }) => sum + size, source.size - replaced)
    if (bytes > room.bytesMax) throw new ObjectStoreError(`There is no space for "${key}"`, 'full')
    return await put(key, source, options)
  }
  return { objects, room }
}

test('a full object store stays readable, even for a new leader, and uploads resume once space is freed', async () => {
  const { objects, room } = smallStore(1000)
  const { fixture, remote, run, read } = await leader(objects, { leaderEpoch: 1, segments: 6 })
  const full = { name: 'ObjectStoreError', failure: 'full' }
  await assert.rejects(run(), full)
  const copied = (await manifestIn(objects)).segments.length
  assert.ok(copied > 0 && copied < 6, `${copied} are copied`)
  const { log } = remote.partition
  await fixture.finished(log.changes.removeOldest(1))
  room.bytesMax = 0
  Object.assign(remote.partition, { leaderEpoch: 2 })
  for (let run = 0; run < 2; run++) {
    const lease = await fixture.finished(read(0))
    assert.ok(lease.bytes > 0)
    lease.release()
  }
  await assert.rejects(run(), full)
  room.bytesMax = 10_000
  await run()
  const { leaderEpoch, segments } = await manifestIn(objects)
  assert.deepEqual([leaderEpoch, segments.length], [2, 6])
})

test('retention frees space even if the object store is too full to write a new manifest', async () => {
  const { objects, room } = smallStore(10_000)
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 4 })
  await run()
  fixture.append(remote.partition.log, { leaderEpoch: 1 })
  await fixture.finished(remote.partition.log.whenSynced())
  Object.assign(remote.partition, { lastStableOffset: 6, highWatermark: 6, logStartOffset: 2 })
  room.bytesMax = (await objects.list('')).reduce((sum, { size }) => sum + size, 0) - 100
  const names = await namesIn(objects)
  Object.assign(remote.partition, { lowWatermark: 0 })
  await assert.rejects(run(), { failure: 'full' })
  const whileNeeded = await namesIn(objects)
  assert.ok(
    names.every((name) => whileNeeded.includes(name)),
    'another replica may be elected, and start with these records',
  )
  Object.assign(remote.partition, { lowWatermark: 2 })
  await assert.rejects(run(), { failure: 'full' })
  assert.deepEqual(
    (await manifestIn(objects)).segments.map(({ startOffset }) => startOffset),
    [2, 3],
  )
  await run()
  assert.deepEqual(
    (await manifestIn(objects)).segments.map(({ startOffset }) => startOffset),
    [2, 3, 4],
  )
})

test('a new leader frees space for its manifest by deleting segments that have expired by size or by time', async () => {
  for (const expires of [{ retentionBytes: 200 }, { retentionMs: 1000 }]) {
    const { objects, room } = smallStore(10_000)
    const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 4 })
    await run()
    while (remote.partition.log.logStartOffset < 4) await fixture.finished(remote.partition.log.changes.removeOldest(4))
    room.bytesMax = (await objects.list('')).reduce((sum, { size }) => sum + size, 0) - 100
    Object.assign(remote.partition, { leaderEpoch: 2, rules: { ...RULES, retention: { ...ENDLESS, ...expires } } })
    fixture.time.jumpWall(2000)
    const advanceLogStart: RemoteParts['advanceLogStart'] = async (_, logStartOffset) => {
      Object.assign(remote.partition, { logStartOffset })
    }
    Object.assign(remote.parts, { advanceLogStart })
    await assert.rejects(run(), { failure: 'full' })
    await run()
    const { leaderEpoch, segments } = await manifestIn(objects)
    const { logStartOffset } = remote.partition
    assert.deepEqual([leaderEpoch, segments[0]?.startOffset ?? logStartOffset], [2, logStartOffset])
    assert.ok(logStartOffset > 0)
    assert.equal((await namesIn(objects)).length, segments.length + 1)
  }
})

test('the maximum timestamp is recomputed after an unclean election truncates the newest record, and after DeleteRecords', async () => {
  const objects = new MemoryObjectStore()
  const segmentBytes = 200
  const first = await leader(objects, { leaderEpoch: 3, segments: -1, segmentBytes })
  const next = await leader(objects, { leaderEpoch: 4, segments: -1, segmentBytes })
  const append = async ({ fixture, remote: { partition } }: typeof first, timestamps: readonly number[], epoch = 1) => {
    for (const timestampMs of timestamps)
      fixture.append(partition.log, { leaderEpoch: epoch, timestampsMs: [timestampMs] })
    await fixture.finished(partition.log.whenSynced())
    const { logEndOffset: end } = partition.log
    Object.assign(partition, { lastStableOffset: end, highWatermark: end })
  }
  await append(first, [100, 500, 300, 900, 100])
  await first.run()
  await append(next, [100, 500, 300])
  await append(next, [200, 100, 100], 4)
  await next.run()
  const { log } = next.remote.partition
  while (log.logStartOffset < 4) await next.fixture.finished(log.changes.removeOldest(4))
  const newest = () => next.fixture.finished(next.remote.reader.maxTimestampOffset())
  assert.deepEqual(await newest(), { offset: 1, timestamp: 500 })
  Object.assign(next.remote.partition, { logStartOffset: 2 })
  assert.deepEqual(await newest(), { offset: 2, timestamp: 300 })
  Object.assign(next.remote.partition, { logStartOffset: 3 })
  assert.deepEqual(await newest(), { offset: 3, timestamp: 200 })
})

test('no segment is lost when the manifest is rolled back to any earlier version', async () => {
  await eachSeed({ file: import.meta.url, count: 10 }, async (seed) => {
    const random = seededRandom(seed)
    const objects = new MemoryObjectStore()
    const current = await leader(objects, { leaderEpoch: 1, segments: 0 })
    const { partition } = current.remote
    const count = 2 + random.below(8)
    const versions: Buffer[] = []
    while (versions.length < count) {
      await appendOne(current)
      await current.run()
      versions.push((await objects.get(PREFIX + MANIFEST_NAME, { position: 0, bytesMax: 100_000 })).content)
    }
    const { segments } = await manifestIn(objects)
    while (partition.log.logStartOffset < count)
      await current.fixture.finished(partition.log.changes.removeOldest(count))
    await objects.put(PREFIX + MANIFEST_NAME, bytesSource(versions[random.below(count - 1)]!))
    if (random.below(2) === 0) Object.assign(partition, { leaderEpoch: 2 })
    else await current.fixture.time.run(600_000)
    await current.run()
    assert.deepEqual((await manifestIn(objects)).segments, segments)
  })
})

test('re-uploads segments that were deleted when tiering was disabled, even if a stale manifest still lists them', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 3 })).run()
  await objects.delete((await manifestIn(objects)).segments.map(({ name }) => PREFIX + name))
  const current = await leader(objects, { leaderEpoch: 2, segments: 3 })
  assert.equal(await current.fixture.finished(current.remote.copiedEndOffset()), 0)
  await current.run()
  const listed = (await manifestIn(objects)).segments.map(({ name }) => name)
  assert.deepEqual([listed.length, await namesIn(objects)], [3, [...listed, MANIFEST_NAME]])
})

test('a leader with an unknown start offset retains an intact segment that lies between two missing segments', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 4 })).run()
  const names = (await namesIn(objects)).filter((name) => name.endsWith('.segment'))
  await objects.delete([PREFIX + names[0], PREFIX + names[2]])
  const { fixture, remote } = await leader(objects, { leaderEpoch: 2, segments: 4 })
  Object.assign(remote.partition, { knownStartOffset: null })
  assert.equal((await fixture.finished(remote.segments()))[0]!.startOffset, 1)
})

test('a leader needs a higher epoch than all objects, even if the manifest is lost', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 3, segments: 2 })).run()
  await objects.delete([PREFIX + MANIFEST_NAME])
  const names = await namesIn(objects)
  const { remote, run } = await leader(objects, { leaderEpoch: 3, segments: 2 })
  const needed: number[] = []
  Object.assign(remote.partition, { needsEpochAbove: (epoch: number) => needed.push(epoch) })
  await assert.rejects(run(), RemoteLogError)
  assert.deepEqual([needed, await namesIn(objects)], [[3], names])
})

for (const fault of ['an object is missing', 'the object names use a legacy format'] as const) {
  test(`a leader stays unavailable if its log is behind the object store, the manifest is lost, and ${fault}`, async () => {
    const objects = new MemoryObjectStore()
    await (await leader(objects, { leaderEpoch: 1, segments: 4 })).run()
    const names = (await namesIn(objects)).filter((name) => name.endsWith('.segment'))
    await objects.delete([PREFIX + MANIFEST_NAME, PREFIX + names[2]])
    if (fault !== 'an object is missing') {
      const name = objectName({ firstOffset: 2, leaderEpoch: 1, random: 'x', kind: 'segment' })
      await objects.put(PREFIX + name, bytesSource(Buffer.from('x')))
      await objects.delete([PREFIX + names[3]])
    }
    const { fixture, remote, run } = await leader(objects, { leaderEpoch: 2, segments: 0 })
    remote.comparison.markUnverified()
    remote.comparison.elected()
    await assert.rejects(run(), /starting at offset 2: run "ottla bucket rebuild"/)
    await fixture.time.run(60_000)
    assert.ok(remote.comparison.blocksAppends())
    assert.ok(fixture.logger.lines.some(({ level, fields }) => level === 'error' && fields['firstOffset'] === 2))
  })
}

test('a takeover lists only the newest objects of a long partition, even after an interrupted upload', async (t) => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 520 })
  while ((await run()) !== null);
  await remote.update((all) => all.slice(0, -1), remote.partition.leaderEpoch)
  const { segments } = await manifestIn(objects)
  const list = t.mock.method(objects, 'list')
  Object.assign(remote.partition, { leaderEpoch: 2 })
  await fixture.finished(remote.segments())
  const starts = list.mock.calls.map(({ arguments: [, options] }) => options?.after)
  assert.deepEqual(starts, [PREFIX + segments[19]!.name, PREFIX + MANIFEST_NAME])
})

test('a leader whose log is behind the manifest blocks appends while it cannot list the objects', async (t) => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 4 })).run()
  t.mock.method(objects, 'list', () => Promise.reject(new ObjectStoreError('Slow down', 'unavailable')))
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 2, segments: 1 })
  remote.comparison.markUnverified()
  remote.comparison.elected()
  await assert.rejects(run(), { failure: 'unavailable' })
  await fixture.time.run(60_000)
  assert.ok(remote.comparison.blocksAppends())
})

for (const space of ['full', 'not full'] as const) {
  test(`a new leader deletes the listed segments if the partition starts inside an unlisted one (${space})`, async () => {
    const { objects, room } = smallStore(10_000)
    const { remote, run } = await leader(objects, { leaderEpoch: 1, segments: 7, segmentBytes: 200 })
    const { partition } = remote
    await run()
    await remote.update((segments) => segments.slice(0, 2), remote.partition.leaderEpoch)
    const { segments } = await manifestIn(objects)
    const startOffset = segments.at(-1)!.endOffset + 1
    if (space === 'full') room.bytesMax = 0
    Object.assign(partition, { leaderEpoch: 2, logStartOffset: startOffset, knownStartOffset: startOffset })
    for (let count = 0; count < 2; count++) await run().catch((error) => assert.equal(error.failure, 'full'))
    const names = await namesIn(objects)
    assert.ok(!segments.some(({ name }) => names.includes(name)))
  })
}

test('retention keeps an object that is listed twice until both entries have expired', async () => {
  const objects = new MemoryObjectStore()
  const { remote, run } = await leader(objects, { leaderEpoch: 1, segments: 4, segmentBytes: 200 })
  await run()
  const { segments } = await manifestIn(objects)
  const { name, endOffset } = segments[0]!
  await remote.update((all) => [...segmentsBelow(all, 1), ...segmentsFrom(all, 1)], remote.partition.leaderEpoch)
  const exists: boolean[] = []
  for (const logStartOffset of [1, endOffset]) {
    Object.assign(remote.partition, { logStartOffset })
    await run()
    exists.push((await namesIn(objects)).includes(name))
  }
  assert.deepEqual(exists, [true, false])
})

for (const request of ['get', 'list'] as const) {
  test(`a slow request from an earlier leader epoch does not block appends after a takeover (${request})`, async (t) => {
    const objects = new MemoryObjectStore()
    const earlier = await leader(objects, { leaderEpoch: 1, segments: 6 })
    await earlier.run()
    if (request === 'list') await earlier.remote.update((all) => all.slice(0, 1), earlier.remote.partition.leaderEpoch)
    const { fixture, remote } = await leader(objects, { leaderEpoch: 2, segments: 1 })
    fixture.append(remote.partition.log, { leaderEpoch: 2 })
    const [sent, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const original: (...parameters: never[]) => Promise<unknown> = objects[request].bind(objects)
    const slow = async (...parameters: never[]) => {
      const response = await original(...parameters)
      sent.resolve()
      await released.promise
      return response
    }
    t.mock.method(objects, request, slow, { times: 1 })
    remote.comparison.elected()
    const stale = assert.rejects(remote.segments(), RemoteLogError)
    await sent.promise
    // The response arrives after the next takeover has compared the log, and before it has written the manifest.
    const put = objects.put.bind(objects)
    t.mock.method(objects, 'put', async (...parameters: Parameters<typeof put>) => {
      released.resolve()
      await stale
      return await put(...parameters)
    })
    Object.assign(remote.partition, { leaderEpoch: 3 })
    remote.comparison.elected()
    await fixture.finished(remote.segments())
    assert.ok(!remote.comparison.blocksAppends())
  })
}

for (const manifest of ['empty', 'absent'] as const) {
  test(`the manifest records a deletion inside a quarantined upload (${manifest} manifest)`, async (t) => {
    const objects = new MemoryObjectStore()
    const earlier = await leader(objects, { leaderEpoch: 1, segments: 7, segmentBytes: 400 })
    await earlier.run()
    await earlier.remote.update(() => [], earlier.remote.partition.leaderEpoch)
    if (manifest === 'absent') await objects.delete([PREFIX + MANIFEST_NAME])
    const { remote, run } = await leader(objects, { leaderEpoch: 2, segments: 7, segmentBytes: 4000 })
    await run()
    const put = t.mock.method(objects, 'put')
    Object.assign(remote.partition, { logStartOffset: 2, knownStartOffset: 2 })
    await run()
    await run()
    assert.equal(put.mock.callCount(), 1)
    assert.equal((await manifestIn(objects)).startOffset, 2)
  })
}

test('a manifest write from an earlier leader epoch is not retried after a takeover', async (t) => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 2 })
  await run()
  const [sent, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const get = objects.get.bind(objects)
  const slow = async (...parameters: Parameters<typeof get>) => {
    const response = await get(...parameters)
    sent.resolve()
    await released.promise
    return response
  }
  t.mock.method(objects, 'put', () => Promise.reject(new ObjectStoreError('Timed out', 'unavailable')), { times: 1 })
  t.mock.method(objects, 'get', slow, { times: 1 })
  const stale = remote.update(() => [], remote.partition.leaderEpoch)
  await sent.promise
  Object.assign(remote.partition, { leaderEpoch: 3 })
  const segments = await fixture.finished(remote.segments())
  released.resolve()
  await assert.rejects(stale, RemoteLogError)
  assert.deepEqual((await manifestIn(objects)).segments, segments)
})

test('a deletion that waited for free space does not apply its start offset in a later leader epoch', async (t) => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await run()
  Object.assign(remote.partition, { logStartOffset: 2, lowWatermark: 1 })
  const remove = objects.delete.bind(objects)
  const slow = async (keys: readonly string[]) => {
    await remove(keys)
    // An unclean election has lowered the start offset.
    Object.assign(remote.partition, { leaderEpoch: 3, logStartOffset: 1, knownStartOffset: 1 })
  }
  t.mock.method(objects, 'put', () => Promise.reject(new ObjectStoreError('There is no space', 'full')), { times: 1 })
  t.mock.method(objects, 'delete', slow, { times: 1 })
  await assert.rejects(run(), RemoteLogError)
  const segments = await fixture.finished(remote.segments())
  assert.ok(segments.some(({ startOffset }) => startOffset === 1))
})

test('a manifest that a follower requested before tiering was disabled does not allow it to delete segments', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 2 })).run()
  const { fixture, remote } = await leader(objects, { leaderEpoch: 1, segments: 2 })
  Object.assign(remote.partition, { isLeader: false })
  const copied = remote.copiedEndOffset()
  remote.close()
  await assert.rejects(fixture.finished(copied), RemoteLogError)
})

test('a leader searches for merged copies of missing records again in each leader epoch', async (t) => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 1 })
  const cause = new ObjectStoreError('The shared object does not exist', 'absent')
  t.mock.method(remote.partition.log, 'usingSegment', () =>
    Promise.reject(new ObjectSourceError('Cannot read', { cause })),
  )
  const search = t.mock.method(remote, 'recoverMerged')
  const searches: number[] = []
  for (const leaderEpoch of [1, 1, 3]) {
    Object.assign(remote.partition, { leaderEpoch })
    await fixture.finished(remote.segments())
    await assert.rejects(run(), ObjectSourceError)
    searches.push(search.mock.callCount())
  }
  assert.deepEqual(searches, [1, 1, 2])
})

test('a follower does not omit the aborted transactions of a segment that the leader has deleted since the read', async () => {
  const objects = new MemoryObjectStore()
  const first = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await first.run()
  const { fixture, remote } = await leader(objects, { leaderEpoch: 1, segments: 3 })
  Object.assign(remote.partition, { isLeader: false })
  remote.partition.log.changes.advanceLogStartOffset(3)
  const lease = await fixture.finished(remote.reader.read({ offset: 0, maxOffset: 3, maxBytes: 1, minOneBatch: true }))
  assert.ok(lease.bytes > 0)
  lease.release()
  Object.assign(first.remote.partition, { logStartOffset: 1 })
  await first.run()
  await fixture.time.run(1)
  assert.equal((await fixture.finished(remote.segments({ ageMsMax: 0 })))[0]!.startOffset, 1)
  await assert.rejects(fixture.finished(remote.reader.abortedTransactions(0, 1)), /does not list offset 0/)
})

test('retention does not expire the records after a gap together with the last segment before it', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: -1 })
  const { partition, parts } = remote
  const { log } = partition
  const nowMs = fixture.time.wallMs()
  for (const laterMs of [0, 9000, 9000, 9000, 9000])
    fixture.append(log, { leaderEpoch: 1, timestampsMs: [nowMs + laterMs] })
  await fixture.finished(log.whenSynced())
  Object.assign(partition, { lastStableOffset: 5, highWatermark: 5 })
  await run()
  while (log.logStartOffset < 4) await fixture.finished(log.changes.removeOldest(4))
  await objects.delete([PREFIX + MANIFEST_NAME, PREFIX + (await manifestIn(objects)).segments[1]!.name])
  const advanceLogStart: RemoteParts['advanceLogStart'] = async (_, offset) => {
    Object.assign(partition, { logStartOffset: offset, knownStartOffset: offset })
  }
  Object.assign(parts, { advanceLogStart })
  Object.assign(partition, { leaderEpoch: 2, rules: { ...RULES, retention: { ...ENDLESS, retentionMs: 5000 } } })
  const starts: number[] = []
  for (const elapsedMs of [9000, 0, 9000]) {
    fixture.time.jumpWall(elapsedMs)
    await run().catch((error) => assert.match(error.message, /covers offsets 1 to 3/))
    starts.push(partition.logStartOffset)
  }
  assert.deepEqual(starts, [1, 1, 5])
})

for (const damage of ['lost', 'outdated'] as const) {
  test(`an idle leader retries the rebuild of a manifest that is ${damage}`, async (t) => {
    const objects = new MemoryObjectStore()
    const { fixture, run, older } = await uploaded(objects)
    const { segments } = await manifestIn(objects)
    if (damage === 'lost') await objects.delete([PREFIX + MANIFEST_NAME])
    else await objects.put(PREFIX + MANIFEST_NAME, bytesSource(older))
    await fixture.time.run(600_000)
    const put = t.mock.method(objects, 'put', () => Promise.reject(new ObjectStoreError('Slow down', 'unavailable')))
    await assert.rejects(run(), { failure: 'unavailable' })
    put.mock.restore()
    await run()
    assert.deepEqual((await manifestIn(objects)).segments, segments)
  })
}

test('retries of a takeover store one quarantine object', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 4 })).run()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 2, segments: 1 })
  fixture.append(remote.partition.log, { leaderEpoch: 2 })
  const put = objects.put.bind(objects)
  objects.put = async (key, source, options) => {
    if (key.endsWith(MANIFEST_NAME)) throw new ObjectStoreError('Access denied', 'denied')
    return await put(key, source, options)
  }
  for (let count = 0; count < 5; count++) await assert.rejects(run(), { failure: 'denied' })
  assert.equal((await namesIn(objects)).filter((name) => name.endsWith('.quarantine')).length, 1)
})

test('no segment is lost if a manifest with pages is restored after a leader has uploaded some records again', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 6 })
  await run()
  const backup = new Map<string, Buffer>()
  for (const { key } of await objects.list(PREFIX)) {
    backup.set(key, (await objects.get(key, { position: 0, bytesMax: 10_000 })).content)
  }
  await objects.delete([PREFIX + MANIFEST_NAME])
  Object.assign(remote.partition, { leaderEpoch: 2, lastStableOffset: 2 })
  await run()
  for (const [key, content] of backup) await objects.put(key, bytesSource(content))
  await fixture.time.run(600_000)
  await run()
  const { segments } = await manifestIn(objects)
  assert.equal(segments[0]!.startOffset, 0)
  assert.deepEqual(segments, remote.knownSegments)
})

test('a corrupt local segment does not block the deletion of expired objects', async (t) => {
  const objects = new MemoryObjectStore()
  const current = await uploaded(objects)
  const { partition } = current.remote
  await appendOne(current)
  t.mock.method(partition.log, 'usingSegment', () => Promise.reject(new CorruptLogError('Cannot upload')))
  Object.assign(partition, { logStartOffset: 3, knownStartOffset: 3 })
  await assert.rejects(current.run(), CorruptLogError)
  assert.deepEqual(await namesIn(objects), [MANIFEST_NAME])
})

test('disabling tiering frees space even if the object store is too full to write a new manifest', async () => {
  const { objects, room } = smallStore(10_000)
  const { remote, run } = await uploaded(objects)
  room.bytesMax = (await objects.list(PREFIX)).reduce((sum, { size }) => sum + size, -1)
  const rules = { ...RULES, remote: null, deletesRemote: true }
  Object.assign(remote.partition, { leaderEpoch: 2, logStartOffset: 3, knownStartOffset: 3, rules })
  await run()
  assert.deepEqual(await namesIn(objects), [MANIFEST_NAME])
})

test('a leader replaces a lost manifest page, without which other replicas cannot read the manifest', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, run } = await leader(objects, { leaderEpoch: 1, segments: 8 })
  await run()
  const { segments, chapters } = await manifestIn(objects)
  await objects.delete([PREFIX + chapters[1]!.name])
  await fixture.time.run(3_600_000)
  await run()
  assert.deepEqual((await manifestIn(objects)).segments, segments)
})
