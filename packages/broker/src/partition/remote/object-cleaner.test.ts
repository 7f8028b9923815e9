/** Tests which objects a leader deletes or quarantines, also in a full object store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import { MANIFEST_NAME, objectName, segmentsBelow, segmentsFrom } from '@ottla/storage/remote'
import {
  appendOne,
  ENDLESS,
  leader,
  manifestIn,
  namesIn,
  PREFIX,
  RULES,
  smallStore,
  uploaded,
} from '../../testing/tiered-leader.ts'
import type { RemoteParts } from './remote-parts.ts'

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
