/** Tests which objects a leader deletes or quarantines, also in a full object store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import { MANIFEST_NAME, objectName, segmentsBelow, segmentsFrom } from '@ottla/storage/remote'
import { plainName } from '@ottla/storage/testing/segment-notation.ts'
import {
  appendOne,
  ENDLESS,
  editManifest,
  failing,
  leader,
  manifestIn,
  namesIn,
  PREFIX,
  RULES,
  recordRequests,
  smallStore,
  uploaded,
} from '../../testing/tiered-leader.ts'
import { ObjectCleaner } from './object-cleaner.ts'
import type { RemoteLog } from './remote-log.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'

interface Case {
  /** The number of uploaded segments, which have one offset each. From four on, the manifest has a page. */
  readonly segments?: number
  readonly segmentBytes?: number
  readonly partition?: Partial<TieredPartition>
  /** Unlisted objects, which make a scan due. */
  readonly orphans?: readonly string[]
  /** The random part of the name that the uploader will reuse. */
  readonly retried?: string
  readonly laterMs?: number
  /** Whether all objects are older than three days. */
  readonly isAged?: boolean
  readonly fails?: Parameters<typeof failing>
  readonly deposedAt?: string
  /** What happens concurrently with a request. */
  readonly during?: { readonly [request: string]: (remote: RemoteLog) => unknown }
  readonly runs?: number
}

/**
 * Cleans a partition that was clean before. Returns the writes, deletions and failures, and a `scan` for the listings.
 */
async function cleanup({ segments = 3, retried, orphans = [], ...given }: Case): Promise<string> {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, {
    leaderEpoch: 2,
    segments,
    segmentBytes: given.segmentBytes ?? 100,
  })
  const cleaner = new ObjectCleaner(remote, { reserveRetry: () => retried ?? null })
  const { partition } = remote
  await run()
  fixture.time.stall(5000)
  await fixture.finished(cleaner.clean(2))
  for (const name of orphans) await objects.put(PREFIX + name, bytesSource(Buffer.from('x')))
  if (orphans.length > 0) cleaner.scheduleScan()
  fixture.time.stall(given.laterMs ?? 0)
  if (given.isAged) fixture.time.jumpWall(2 ** 41)
  Object.assign(partition, given.partition)
  const fail = failing(...(given.fails ?? ['none']))
  const steps = recordRequests(objects, (request) => {
    if (request === given.deposedAt) Object.assign(partition, { isLeader: false })
    given.during?.[request]?.(remote)
    fail(request)
  })
  for (let count = 0; count < (given.runs ?? 1); count++) {
    const cleaning = cleaner[partition.rules.remote === null ? 'deleteAll' : 'clean'](partition.leaderEpoch)
    await fixture
      .finished(cleaning)
      .catch((error) => steps.push(error instanceof RemoteLogError ? 'deposed' : error.failure))
  }
  return steps
    .filter((step) => !step.startsWith('get'))
    .join(', ')
    .replaceAll('list, list', 'scan')
    .replaceAll(' manifest', '')
}

const startAt = (logStartOffset: number, lowWatermark = 3) => ({
  partition: { logStartOffset, leaderRole: { producersWaiting: 0, lowWatermark } },
})
const UNTIERED = { logStartOffset: 1, rules: { ...RULES, remote: null, deletesRemote: true } }
const legacy = (from: number) => plainName('segment', { from, by: 1 })
const page = (by: number) => plainName('chapter', { from: 0, by })

const CASES: [rule: string, Case, expected: string][] = [
  ['sends no request while nothing is due', { laterMs: 3_599_999 }, ''],
  ['scans once an hour', { laterMs: 3_600_000, runs: 2 }, 'scan'],
  ['scans in each leader epoch, after the takeover', { partition: { leaderEpoch: 3 } }, 'scan, put, scan'],
  ['writes the manifest before it deletes', startAt(2), 'put, delete 0 1'],
  ['keeps a page that lists a live segment', { segments: 4, ...startAt(1) }, 'put, delete 0'],
  ['deletes a page with its last segment', { segments: 4, ...startAt(2) }, 'put, delete 0 1 page'],
  ['does not delete if the write fails', { ...startAt(2), fails: ['put', 'denied'] }, 'put, denied'],
  ['does not delete if it is deposed during the write', { ...startAt(2), deposedAt: 'put manifest' }, 'put, deposed'],
  ['does nothing on a follower', { partition: { isLeader: false, leaderEpoch: 3 } }, 'deposed'],
  [
    'repeats a failed deletion',
    { ...startAt(1), fails: ['delete', 'denied'], runs: 2 },
    'put, delete 0, denied, scan, put, delete 0',
  ],
  [
    'frees a full store up to the start offset',
    { ...startAt(2), fails: ['put', 'full'] },
    'put, delete 0 1, put, delete 0 1',
  ],
  [
    'frees only what no electable replica needs',
    { ...startAt(2, 1), fails: ['put', 'full', 'full'] },
    'put, delete 0, put, full',
  ],
  ['deletes everything after tiering is disabled', { partition: UNTIERED }, 'put, delete 0 1 2, scan'],
  [
    'frees all of an abandoned folder',
    { partition: UNTIERED, fails: ['put', 'full', 'full'] },
    'put, delete 0 1 2, put, full',
  ],
  [
    'frees nothing if a takeover is denied',
    { partition: { ...UNTIERED, leaderEpoch: 3 }, fails: ['put', 'denied'] },
    'put, denied',
  ],
  ['fences the manifest before it deletes an orphan', { orphans: [page(2)] }, 'scan, put, delete page'],
  ['keeps an orphan if the fence fails', { orphans: [page(2)], fails: ['put', 'full'] }, 'scan, put, full'],
  ['keeps the objects of later leaders and of other tools', { orphans: [page(3), 'notes'] }, 'scan'],
  ['keeps listed segments and pages at any age', { segments: 4, laterMs: 3_600_000, isAged: true }, 'scan'],
  ['does not fence for a young orphan', { orphans: [legacy(1)] }, 'scan'],
  ['deletes only the orphans that are due', { orphans: [legacy(1), legacy(3)], isAged: true }, 'scan, put, delete 1'],
  [
    'deletes young orphans after tiering is disabled',
    { orphans: [legacy(7)], partition: UNTIERED },
    'put, delete 0 1 2, scan, put, delete 7',
  ],
  ['does not record the start of an empty manifest without orphans', { segments: 0, ...startAt(1) }, ''],
  ['records it with orphans', { segments: 0, orphans: [legacy(7)], ...startAt(1) }, 'scan, put'],
  [
    'frees nothing in a full store if no segment has expired whole',
    { segmentBytes: 200, ...startAt(1), fails: ['put', 'full'] },
    'put, full',
  ],
  ['keeps the object that an upload will reuse', { orphans: [page(2)], retried: '-a.' }, 'scan'],
  ['deletes other orphans during an upload', { orphans: [page(2)], retried: 'other' }, 'scan, put, delete page'],
  [
    'deletes an orphan of any name while no upload is retried',
    { orphans: [page(2).replace('-a.', '-null.')] },
    'scan, put, delete page',
  ],
  [
    'frees nothing after it is deposed',
    { partition: { leaderEpoch: 3, logStartOffset: 2 }, fails: ['put', 'full'], deposedAt: 'put manifest', runs: 2 },
    'scan, put, deposed, deposed',
  ],
  [
    'fails if it is deposed during its last deletion',
    { orphans: [page(2)], deposedAt: 'delete page' },
    'scan, put, delete page, deposed',
  ],
  [
    'does not record a start that passes the listed segments during the scan',
    { orphans: [legacy(7)], during: { list: ({ partition }) => Object.assign(partition, { logStartOffset: 4 }) } },
    'scan',
  ],
  [
    'does not record the start once the manifest is unknown',
    {
      segments: 0,
      orphans: [page(2), legacy(7)],
      ...startAt(1),
      during: { 'delete page': (remote) => remote.forgetManifest() },
    },
    'scan, put, delete page',
  ],
  ['does not scan early if the wall clock jumps', { isAged: true }, ''],
  [
    'fails if its last scan fails after tiering is disabled',
    { partition: UNTIERED, fails: ['list', 'denied'] },
    'put, delete 0 1 2, list, denied',
  ],
  [
    'fails if it cannot record the start',
    { segments: 0, orphans: [legacy(7)], ...startAt(1), fails: ['put', 'denied'] },
    'scan, put, denied',
  ],
  [
    'fails if it cannot delete an orphan',
    { orphans: [page(2)], fails: ['delete', 'denied'] },
    'scan, put, delete page, denied',
  ],
  [
    'does not repeat the write if it cannot free space',
    { ...startAt(2), fails: ['put', 'full'], during: { 'delete 0 1': () => failing('delete', 'denied')('delete') } },
    'put, delete 0 1, denied',
  ],
  ['ends a scan when it is deposed', { orphans: [page(2)], deposedAt: 'list' }, 'list, deposed'],
]

for (const [rule, given, expected] of CASES) {
  test(`a cleanup ${rule}`, async () => assert.equal(await cleanup(given), expected))
}

test('a cleanup counts the objects that it tries to delete, and the failures', async () => {
  const objects = new MemoryObjectStore()
  const { remote, run } = await uploaded(objects)
  recordRequests(objects, failing('delete', 'denied'))
  Object.assign(remote.partition, { logStartOffset: 2 })
  await assert.rejects(run(), { failure: 'denied' })
  await run()
  assert.deepEqual([remote.stats.deletions, remote.stats.failedDeletions], [4, 2])
})

test('an unlisted object is deleted at an age of three days, even if the leader changes', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 5, segments: 2 })
  await run()
  const nameOf = (firstOffset: number, leaderEpoch: number, kind: 'segment' | 'quarantine' = 'segment') =>
    objectName({ firstOffset, leaderEpoch, random: 'x', kind })
  const [interrupted, beyondEnd] = [nameOf(0, 4), nameOf(7, 4)]
  const [rejected, quarantine] = [nameOf(1, 2), nameOf(1, 3, 'quarantine')]
  const unlisted = [interrupted, rejected, quarantine, beyondEnd]
  for (const name of unlisted) await objects.put(PREFIX + name, bytesSource(Buffer.from('x')))
  const { modifiedMs } = (await objects.list(PREFIX + interrupted))[0]!
  const left: string[][] = []
  for (const [leaderEpoch, hours, doubtedHours] of [
    [6, 71, 0],
    [7, 73, 2],
    [8, 73, 0],
  ] as const) {
    Object.assign(fixture.time, {
      evidence: () => ({ witnessed: [{ fromMs: 0, toMs: fixture.time.wallMs() - doubtedHours * 3_600_000 }] }),
    })
    fixture.time.jumpWall(modifiedMs + hours * 3_600_000 - fixture.time.wallMs())
    Object.assign(remote.partition, { leaderEpoch })
    await run()
    left.push((await namesIn(objects)).filter((name) => unlisted.includes(name)))
  }
  assert.deepEqual(left, [unlisted, unlisted, [rejected, quarantine, beyondEnd]])
  assert.deepEqual([remote.stats.quarantinedObjects, remote.stats.quarantinedBytes], [3, 3])
})

test('an orphan is deleted only if the manifest does not list it after the fence', async () => {
  const exists: boolean[] = []
  for (const isListedLate of [false, true]) {
    const objects = new MemoryObjectStore()
    const { fixture, remote, run } = await leader(objects, { leaderEpoch: 2, segments: 3 })
    await run()
    const { segments } = await manifestIn(objects)
    await remote.update((all) => all.slice(1), 2)
    // A write whose outcome was unknown takes effect after the leader has read the manifest.
    if (isListedLate) await editManifest(objects, () => ({ segments }))
    fixture.time.jumpWall(2 ** 41)
    await fixture.finished(new ObjectCleaner(remote, { reserveRetry: () => null }).clean(2))
    exists.push((await namesIn(objects)).includes(segments[0]!.name))
  }
  assert.deepEqual(exists, [false, true])
})

test('a leader keeps the objects of later leaders', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 5, segments: 2 })
  await fixture.finished(remote.segments())
  const later = objectName({ firstOffset: 0, leaderEpoch: 9, random: 'x', kind: 'segment' })
  await objects.put(PREFIX + later, bytesSource(Buffer.from('x')))
  fixture.time.jumpWall(2 ** 41)
  await run()
  assert.ok((await namesIn(objects)).includes(later))
})

test('unlisted segments are deleted by retention.ms, but not by a start offset inherited from an earlier leader', async () => {
  const left: number[] = []
  for (const retentionMs of [-1, 1000]) {
    const { fixture, remote, run } = await leader(new MemoryObjectStore(), { leaderEpoch: 1, segments: 1 })
    await run()
    await remote.update(() => [], 1)
    const rules = { ...RULES, retention: { ...ENDLESS, retentionMs } }
    Object.assign(remote.partition, { leaderEpoch: 2, logStartOffset: 2, knownStartOffset: 2, rules })
    fixture.time.jumpWall(2000)
    await run()
    left.push(remote.stats.quarantinedObjects)
  }
  assert.deepEqual(left, [1, 0])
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
  Object.assign(remote.partition, { leaderRole: { lowWatermark: 0 } })
  await assert.rejects(run(), { failure: 'full' })
  const whileNeeded = await namesIn(objects)
  assert.ok(
    names.every((name) => whileNeeded.includes(name)),
    'another replica may be elected, and start with these records',
  )
  Object.assign(remote.partition, { leaderRole: { lowWatermark: 2 } })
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

for (const space of ['full', 'not full'] as const) {
  test(`a new leader deletes the listed segments if the partition starts inside an unlisted one (${space})`, async () => {
    const { objects, room } = smallStore(10_000)
    const { remote, run } = await leader(objects, { leaderEpoch: 1, segments: 7, segmentBytes: 200 })
    const { partition } = remote
    await run()
    await editManifest(objects, (all) => ({ segments: all.segments.slice(0, 2) }))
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

test('a deletion that waited for free space does not apply its start offset in a later leader epoch', async (t) => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await run()
  Object.assign(remote.partition, { logStartOffset: 2, leaderRole: { lowWatermark: 1 } })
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

test('disabling tiering empties a full store, even if the records are still in the local log', async () => {
  const { objects, room } = smallStore(10_000)
  const { remote, run } = await leader(objects, { leaderEpoch: 1, segments: 3 })
  await run()
  assert.equal((await namesIn(objects)).length, 4)
  room.bytesMax = (await objects.list(PREFIX)).reduce((sum, { size }) => sum + size, 0) / 2
  Object.assign(remote.partition, { leaderEpoch: 2, rules: { ...RULES, remote: null, deletesRemote: true } })
  await run().catch((error: Error) => assert.match(error.message, /no space/))
  assert.deepEqual(await namesIn(objects), [MANIFEST_NAME])
})

test('a running leader stops within an hour if a manifest page is lost, which other replicas need', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, run } = await leader(objects, { leaderEpoch: 1, segments: 8 })
  await run()
  await objects.delete([PREFIX + (await manifestIn(objects)).pages[1]!.name])
  await fixture.time.run(3_600_000)
  await assert.rejects(run(), /page is missing.*: run "ottla bucket rebuild/)
})

/** Makes the store reject all writes after the next `count`, as if other partitions had filled it. */
function fillAfter(objects: MemoryObjectStore, count: number): void {
  const put = objects.put.bind(objects)
  objects.put = (...args) =>
    count-- > 0 ? put(...args) : Promise.reject(new ObjectStoreError('There is no space', 'full'))
}

for (const cause of ['DeleteRecords', 'disabling tiering'] as const) {
  for (const writes of [0, 1, 2]) {
    test(`${cause} frees space if the object store fills up after ${writes} more writes`, async () => {
      const objects = new MemoryObjectStore()
      const current = await uploaded(objects)
      const { partition } = current.remote
      const deleted = (await manifestIn(objects)).segments.map(({ name }) => name)
      for (let count = 0; count < 2; count++) await appendOne(current)
      Object.assign(partition, { logStartOffset: 4, knownStartOffset: 4 })
      if (cause === 'disabling tiering')
        Object.assign(partition, { leaderEpoch: 2, rules: { ...RULES, remote: null, deletesRemote: true } })
      fillAfter(objects, writes)
      for (let count = 0; count < 3; count++) await current.run().catch((error) => assert.equal(error.failure, 'full'))
      const left = (await namesIn(objects)).filter((name) => deleted.includes(name))
      assert.deepEqual(left, [])
    })
  }
}

test('a partition no longer reports a full store once the cleanup after disabling tiering has succeeded', async () => {
  const { remote, run } = await uploaded(new MemoryObjectStore())
  Object.assign(remote.partition, { logStartOffset: 3, rules: { ...RULES, remote: null, deletesRemote: true } })
  remote.lastError = new ObjectStoreError('There is no space', 'full')
  await run()
  assert.equal(remote.stats.waitingForSpace, 0)
})

test('deleted segments are not quarantined if a leader change interrupts the next upload', async () => {
  const objects = new MemoryObjectStore()
  const current = await uploaded(objects)
  const { partition } = current.remote
  const deleted = (await manifestIn(objects)).segments.map(({ name }) => name)
  for (let count = 0; count < 2; count++) await appendOne(current)
  Object.assign(partition, { logStartOffset: 4, knownStartOffset: 4 })
  const put = objects.put.bind(objects)
  objects.put = (key, source, options) => {
    if (key.endsWith('.segment')) Object.assign(partition, { leaderEpoch: 2 })
    return put(key, source, options)
  }
  await assert.rejects(current.run(), RemoteLogError)
  await current.run()
  const left = (await namesIn(objects)).filter((name) => deleted.includes(name))
  assert.deepEqual(left, [])
})

test('an upload that keeps failing does not block the deletion of expired objects', async () => {
  const objects = new MemoryObjectStore()
  const current = await uploaded(objects)
  await appendOne(current)
  Object.assign(current.remote.partition, { logStartOffset: 3, knownStartOffset: 3 })
  const put = objects.put.bind(objects)
  objects.put = (key, source, options) =>
    key.endsWith('.segment')
      ? Promise.reject(new ObjectStoreError('Multipart uploads are denied', 'denied'))
      : put(key, source, options)
  await assert.rejects(current.run(), { failure: 'denied' })
  assert.deepEqual(await namesIn(objects), [MANIFEST_NAME])
})
