/** Tests successive leaders of one partition that share a manifest, including leaders that were already replaced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { bytesSource, type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { RemoteLogError } from '@ottla/storage'
import { MANIFEST_NAME, objectName } from '@ottla/storage/remote'
import { appendOne, leader, manifestIn, namesIn, PREFIX, uploaded } from '../../testing/tiered-leader.ts'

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

test('a leader with an empty log stays unavailable if the last listed segment is missing', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 3 })).run()
  await objects.delete((await manifestIn(objects)).segments.map(({ name }) => PREFIX + name))
  const { remote, run } = await leader(objects, { leaderEpoch: 2, segments: -1 })
  await assert.rejects(run(), /offsets 2 to 2 is missing: restore it, or run "ottla bucket rebuild --skip-lost"/)
  assert.ok(remote.partition.isRecovering)
})

async function contentOf(objects: ObjectStore): Promise<Buffer | null> {
  const found = await objects.get(PREFIX + MANIFEST_NAME, { position: 0, bytesMax: 100_000 }).catch(() => null)
  return found?.content ?? null
}

for (const problem of ['missing', 'outdated', 'corrupt'] as const) {
  for (const occasion of ['its next upload', 'its periodic check', 'a takeover'] as const) {
    test(`a leader stops at ${occasion} if the manifest is ${problem}, changes nothing, and resumes after the repair`, async () => {
      const objects = new MemoryObjectStore()
      const current = await uploaded(objects)
      const { fixture, remote, run, read } = current
      const [intact, { segments }, names] = [
        await contentOf(objects),
        await manifestIn(objects),
        await namesIn(objects),
      ]
      const damaged = { missing: null, outdated: current.older, corrupt: Buffer.from('{\n') }[problem]
      if (damaged === null) await objects.delete([PREFIX + MANIFEST_NAME])
      else await objects.put(PREFIX + MANIFEST_NAME, bytesSource(damaged))
      if (occasion === 'its next upload') await appendOne(current)
      if (occasion === 'its periodic check') await fixture.time.run(600_000)
      if (occasion === 'a takeover') Object.assign(remote.partition, { leaderEpoch: 2 })
      for (const days of [0, 4]) {
        await fixture.time.run(days * 86_400_000)
        await assert.rejects(run(), /run "ottla bucket rebuild STORE --cluster cluster --topic t --partition 0"/)
      }
      assert.deepEqual(await contentOf(objects), damaged)
      assert.ok(new Set(await namesIn(objects)).isSupersetOf(new Set(names.slice(0, -1))))
      assert.ok(
        fixture.logger.lines.some(
          ({ fields }) => fields['event'] === 'tiering.stopped' && fields['problem'] === problem,
        ),
      )
      const lease = await fixture.finished(read(2))
      assert.ok(lease.bytes > 0, 'The leader still serves the segments that it knew')
      lease.release()
      await objects.put(PREFIX + MANIFEST_NAME, bytesSource(intact!))
      await run()
      assert.deepEqual((await manifestIn(objects)).segments.slice(0, 3), segments)
    })
  }
}

test('a gap between the tiers is reported to readers and operators, and suspends uploads and deletions', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run, read, older } = await uploaded(objects)
  await objects.put(PREFIX + MANIFEST_NAME, bytesSource(older))
  await objects.delete([PREFIX + (await namesIn(objects))[2]])
  const names = await namesIn(objects)
  Object.assign(remote.partition, { leaderEpoch: 2, isRecovering: true })
  for (const days of [0, 4]) {
    await fixture.time.run(days * 86_400_000)
    await assert.rejects(run(), /covers offsets 1 to 2/)
  }
  assert.deepEqual(
    [await namesIn(objects), remote.stats.missingOffsets, remote.partition.isRecovering],
    [names, 2, false],
  )
  assert.ok(fixture.logger.lines.some(({ level, fields }) => level === 'error' && fields['firstOffset'] === 1))
  ;(await fixture.finished(read(0))).release()
  await assert.rejects(fixture.finished(read(1)), RemoteLogError)
  Object.assign(remote.partition, { logStartOffset: 3, knownStartOffset: 3 })
  await run()
  assert.deepEqual([await namesIn(objects), remote.stats.missingOffsets], [[MANIFEST_NAME], 0])
})

test('no object is deleted when the manifest is rolled back to any earlier version', async () => {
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
      versions.push((await contentOf(objects))!)
    }
    const names = await namesIn(objects)
    while (partition.log.logStartOffset < count)
      await current.fixture.finished(partition.log.changes.removeOldest(count))
    await objects.put(PREFIX + MANIFEST_NAME, bytesSource(versions[random.below(count - 1)]!))
    if (random.below(2) === 0) Object.assign(partition, { leaderEpoch: 2 })
    else await current.fixture.time.run(600_000)
    current.fixture.time.jumpWall(2 ** 41)
    await assert.rejects(current.run(), /ottla bucket (rebuild|verify)/)
    assert.deepEqual(await namesIn(objects), names)
  })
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
    remote.partition.beginRecovery()
    await assert.rejects(run(), /is missing: run "ottla bucket rebuild/)
    await fixture.time.run(60_000)
    assert.ok(remote.partition.isRecovering)
    assert.ok(
      fixture.logger.lines.some(({ level, fields }) => level === 'error' && fields['event'] === 'tiering.stopped'),
    )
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

for (const [request, failure, isRecovering] of [
  ['get', 'unavailable', true],
  ['list', 'unavailable', true],
  ['put', 'unavailable', true],
  ['get', 'denied', true],
  ['put', 'denied', false],
  ['put', 'full', false],
] as const) {
  test(`a leader ${isRecovering ? 'keeps recovering' : 'serves'} if ${request} fails as ${failure}`, async (t) => {
    const objects = new MemoryObjectStore()
    await (await leader(objects, { leaderEpoch: 1, segments: 2 })).run()
    t.mock.method(objects, request, () => Promise.reject(new ObjectStoreError('No', failure)))
    const { fixture, remote, run } = await leader(objects, { leaderEpoch: 2, segments: 2 })
    remote.partition.beginRecovery()
    await assert.rejects(run(), { failure })
    await fixture.time.run(60_000)
    assert.equal(remote.partition.isRecovering, isRecovering)
  })
}

test('a recovering leader continues after a segment that the deposed leader lists during the takeover', async (t) => {
  const objects = new MemoryObjectStore()
  const deposed = await leader(objects, { leaderEpoch: 1, segments: 1 })
  await deposed.run()
  await appendOne(deposed)
  await appendOne(deposed)
  const { remote, run } = await leader(objects, { leaderEpoch: 2, segments: 1 })
  remote.partition.beginRecovery()
  const put = objects.put.bind(objects)
  const late = async (...parameters: Parameters<typeof put>) => {
    await deposed.run()
    return await put(...parameters)
  }
  t.mock.method(objects, 'put', late, { times: 1 })
  const restart = t.mock.method(remote.partition, 'restartAfter', async () => {})
  await run()
  assert.deepEqual(
    restart.mock.calls.map(({ arguments: [history] }) => history!.startOffset),
    [3],
  )
})

for (const request of ['get', 'list'] as const) {
  test(`a slow request from an earlier leader epoch does not block appends after a takeover (${request})`, async (t) => {
    const objects = new MemoryObjectStore()
    const earlier = await leader(objects, { leaderEpoch: 1, segments: 6 })
    await earlier.run()
    const { fixture, remote } = await leader(objects, { leaderEpoch: 2, segments: 6 })
    remote.partition.beginRecovery()
    const [sent, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const original: (...parameters: never[]) => Promise<unknown> = objects[request].bind(objects)
    const slow = async (...parameters: never[]) => {
      const response = await original(...parameters)
      sent.resolve()
      await released.promise
      return response
    }
    t.mock.method(objects, request, slow, { times: 1 })
    const stale = assert.rejects(remote.segments(), RemoteLogError)
    await sent.promise
    // The response arrives after the next takeover has read the manifest, and before it has written the manifest.
    const put = objects.put.bind(objects)
    t.mock.method(objects, 'put', async (...parameters: Parameters<typeof put>) => {
      released.resolve()
      await stale
      return await put(...parameters)
    })
    Object.assign(remote.partition, { leaderEpoch: 3 })
    await fixture.finished(remote.segments())
    assert.ok(!remote.partition.isRecovering)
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

test('a manifest that a follower requested before tiering was disabled does not allow it to delete segments', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 2 })).run()
  const { fixture, remote } = await leader(objects, { leaderEpoch: 1, segments: 2 })
  Object.assign(remote.partition, { isLeader: false })
  const copied = remote.copiedEndOffset()
  remote.close()
  await assert.rejects(fixture.finished(copied), RemoteLogError)
})

test('a leader stops if the manifest lists other records than its log, and names the offset to discard', async () => {
  const objects = new MemoryObjectStore()
  await (await leader(objects, { leaderEpoch: 1, segments: 4 })).run()
  const [before, names] = [await contentOf(objects), await namesIn(objects)]
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 3, segments: 1 })
  fixture.append(remote.partition.log, { leaderEpoch: 2 })
  await assert.rejects(run(), /--partition 0 --discard-from 2"/)
  assert.deepEqual([await contentOf(objects), await namesIn(objects)], [before, names])
})
