/** Tests uploads and their retries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { CorruptLogError, RemoteLogError } from '@ottla/storage'
import { MANIFEST_NAME, outdatedFrom } from '@ottla/storage/remote'
import { DIRECTORY } from '@ottla/storage/testing/log-fixture.ts'
import { appendOne, leader, manifestIn, namesIn, RULES, smallStore } from '../../testing/tiered-leader.ts'
import { historyAfter } from './log-restart.ts'

test('retries a failed manifest write with backoff, without uploading the segment again', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 1 })
  await fixture.finished(remote.segments())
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
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: 1 })
  await fixture.finished(remote.segments())
  const put = objects.put.bind(objects)
  objects.put = async (key, source) => {
    await put(key, source)
    throw new ObjectStoreError('No response', 'unavailable')
  }
  for (let count = 0; count < 3; count++) await assert.rejects(run(), ObjectStoreError)
  assert.deepEqual((await namesIn(objects)).slice(1), [MANIFEST_NAME])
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
  assert.deepEqual([listed.slice(0, 2), (await namesIn(objects)).length], [[[], [3]], 2])
})

test('an interrupted upload after DeleteRecords leaves no unexplained gap between the objects', async () => {
  const objects = new MemoryObjectStore()
  const current = await leader(objects, { leaderEpoch: 1, segments: 1 })
  await current.run()
  for (let count = 0; count < 3; count++) await appendOne(current)
  Object.assign(current.remote.partition, { logStartOffset: 3, knownStartOffset: 3 })
  const put = objects.put.bind(objects)
  objects.put = (key, source, options) => {
    if (key.endsWith('.segment')) current.remote.close()
    return put(key, source, options)
  }
  await assert.rejects(current.run(), /no longer the leader/)
  const { startOffset, segments } = await manifestIn(objects)
  assert.deepEqual({ startOffset, segments }, { startOffset: 3, segments: [] })
})

test('does not add a segment uploaded in an earlier epoch to the manifest, because another leader may have deleted it', async () => {
  const objects = new MemoryObjectStore()
  const answer = deferred<void>()
  const late = new Proxy(objects, {
    get: (target, name) => {
      const method = Reflect.get(target, name)?.bind(target)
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
  assert.equal((await namesIn(objects)).length, 2)
  await other.run()
  Object.assign(first.remote.partition, { leaderEpoch: 7 })
  await first.fixture.finished(first.remote.segments())
  answer.resolve()
  await assert.rejects(running, RemoteLogError)
  assert.deepEqual((await manifestIn(objects)).segments, [])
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

/** Uploads four segments, each from another producer. Returns the size of the producer state in each object. */
async function uploadedStateBytes(
  corruptOffsets: readonly number[],
  objects = new MemoryObjectStore(),
): Promise<number[]> {
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: -1 })
  const { log } = remote.partition
  for (let producerId = 0; producerId < 5; producerId++) {
    fixture.append(log, { leaderEpoch: 1, producerId, producerEpoch: 0, baseSequence: 0 })
    await fixture.finished(log.whenSynced())
  }
  await fixture.time.run(1000)
  Object.assign(remote.partition, { highWatermark: 5, lastStableOffset: 5 })
  for (const offset of corruptOffsets) {
    const file = fixture.disk.open(`${log.directory}/${String(offset).padStart(20, '0')}.snapshot`)
    file.write(Buffer.from('junk'), file.size() - 4)
    file.close()
  }
  await run()
  const { segments } = await manifestIn(objects)
  return await Array.fromAsync(segments, async (last) => {
    const history = await fixture.finished(historyAfter(remote, segments, last))
    return history!.producers?.length ?? 0
  })
}

for (const corruptOffsets of [[1], [2], [2, 3], [1, 2, 3, 4]]) {
  test(`uploads the state of all producers although the snapshots at offsets ${corruptOffsets} are corrupt`, async () => {
    const intact = await uploadedStateBytes([])
    assert.equal(new Set(intact).size, 4)
    assert.deepEqual(await uploadedStateBytes(corruptOffsets), intact)
    assert.deepEqual(await uploadedStateBytes(corruptOffsets, limitedStore().objects), intact)
  })
}

/**
 * A store that asks for a second between the writes to a key. `ends` has the end offset of each manifest that was
 * written. `stored` is called after the upload of each segment, with the number of uploads so far.
 */
function limitedStore(stored: (uploads: number) => void = () => {}) {
  const objects = Object.assign(new MemoryObjectStore(), { rewriteIntervalMs: 1000 })
  const put = objects.put.bind(objects)
  const ends: number[] = []
  let uploads = 0
  objects.put = async (key, source, options) => {
    const version = await put(key, source, options)
    if (key.endsWith('.segment')) stored(++uploads)
    if (key.endsWith(MANIFEST_NAME)) ends.push((await manifestIn(objects)).segments.at(-1)?.endOffset ?? 0)
    return version
  }
  return {
    objects,
    ends,
    segmentCount: async () => (await namesIn(objects)).filter((name) => name.endsWith('.segment')).length,
  }
}

type Leader = Awaited<ReturnType<typeof leader>>
const assign =
  (fields: object) =>
  ({ remote }: Leader) =>
    void Object.assign(remote.partition, fields)
const NO_COPIES = { ...RULES, remote: { ...RULES.remote, copies: false } }

// biome-ignore format: a table
const GROUPS: [rule: string, segments: number, afterSecondUpload: (leader: Leader) => void, ends: number[], objects: number][] = [
  ['has the whole backlog', 5, () => {}, [0, 5], 5],
  ['has at most 100 segments', 102, () => {}, [0, 100, 102], 102],
  ['ends when the manifest may be written', 5, ({ fixture }) => fixture.time.advance(1000), [0, 2, 5], 5],
  ['ends before an open transaction', 5, assign({ lastStableOffset: 3 }), [0, 3], 3],
  ['ends when uploads are disabled', 5, assign({ rules: NO_COPIES }), [0, 2], 2],
  ['ends when its first records are deleted', 5, assign({ logStartOffset: 1, knownStartOffset: 1 }), [0, 2, 5, 5], 4],
]

for (const [rule, segments, act, ...expected] of GROUPS) {
  test(`a group of uploads ${rule}`, async () => {
    const { objects, ends, segmentCount } = limitedStore((uploads) => uploads === 2 && act(current))
    const current: Leader = await leader(objects, { leaderEpoch: 1, segments })
    await current.run()
    assert.deepEqual([ends, await segmentCount()], expected)
  })
}

test('if an upload fails, the earlier segments of its group are listed, and its retry uses the same key and ends the group', async () => {
  const { objects, ends, segmentCount } = limitedStore((uploads) => {
    if (uploads === 3) throw new ObjectStoreError('No response', 'unavailable')
  })
  const { run, remote } = await leader(objects, { leaderEpoch: 1, segments: 5 })
  await assert.rejects(run(), { failure: 'unavailable' })
  assert.deepEqual(ends, [0, 2])
  await run()
  const { copies, failedCopies } = remote.stats
  assert.deepEqual([ends, await segmentCount(), copies, failedCopies], [[0, 2, 3, 5], 5, 6, 1])
})

test('repeated failures do not prolong a group, which would hide a rollback of the manifest', async () => {
  const { objects } = limitedStore((uploads) => {
    if (uploads % 3 === 0) throw new ObjectStoreError('No response', 'unavailable')
  })
  const { run } = await leader(objects, { leaderEpoch: 1, segments: 8 })
  for (let count = 0; count < 8; count++) await run().catch(() => undefined)
  const manifest = await manifestIn(objects)
  const unlisted = manifest.segments.map(({ name }) => name)
  assert.deepEqual([unlisted.length, outdatedFrom({ ...manifest, segments: [] }, { unlisted })], [8, 0])
})

test('a deposed leader neither continues its group nor lists it, and the next leader uploads the segments again', async () => {
  const { objects, ends, segmentCount } = limitedStore((uploads) => uploads === 3 && old.remote.close())
  const old: Leader = await leader(objects, { leaderEpoch: 1, segments: 5 })
  await assert.rejects(old.run(), RemoteLogError)
  assert.deepEqual([ends, await segmentCount()], [[0], 3])
  await (await leader(objects, { leaderEpoch: 2, segments: 5 })).run()
  assert.deepEqual(ends, [0, 0, 5])
})

for (const isApplied of [false, true]) {
  test(`a group is listed once after a manifest write without a response that was ${isApplied ? '' : 'not '}applied`, async () => {
    let isDown = false
    const { objects, segmentCount } = limitedStore((uploads) => {
      isDown = uploads === 5
    })
    const { run } = await leader(objects, { leaderEpoch: 1, segments: 5 })
    const [put, get] = [objects.put.bind(objects), objects.get.bind(objects)]
    const noResponse = () => Promise.reject(new ObjectStoreError('No response', 'unavailable'))
    objects.get = (key, range) => (isDown ? noResponse() : get(key, range))
    objects.put = async (key, source, options) => {
      if (!isDown) return await put(key, source, options)
      if (isApplied) await put(key, source, options)
      return await noResponse()
    }
    await assert.rejects(run(), { failure: 'unavailable' })
    isDown = false
    await run()
    const starts = (await manifestIn(objects)).segments.map(({ startOffset }) => startOffset)
    assert.deepEqual([starts, await segmentCount()], [[0, 1, 2, 3, 4], 5])
  })
}

test('an uploaded segment ages from its newest record, or from its last write if it has no timestamps', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: -1 })
  const { log } = remote.partition
  const startMs = fixture.time.wallMs()
  const timestampsMs = [startMs - 5_000, startMs + 5_000, -1, startMs]
  for (const timestampMs of timestampsMs) fixture.append(log, { leaderEpoch: 1, timestampsMs: [timestampMs] })
  await fixture.finished(log.whenSynced())
  const writtenMs = fixture.time.wallMs()
  fixture.time.jumpWall(60_000)
  Object.assign(remote.partition, { lastStableOffset: 4, highWatermark: 4 })
  await run()
  const [older, newer, untimed] = (await manifestIn(objects)).segments.map(({ retentionTimeMs }) => retentionTimeMs)
  assert.deepEqual([older, newer], timestampsMs.slice(0, 2))
  assert.ok(untimed! >= startMs && untimed! <= writtenMs, `${untimed}`)
})
