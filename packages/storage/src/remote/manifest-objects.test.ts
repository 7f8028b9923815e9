import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { systemTimers } from '@ottla/base/time'
import { formatManifest, MANIFEST_NAME, type ManifestPage } from './manifest.ts'
import { ManifestObjects } from './manifest-objects.ts'
import { objectName } from './object-names.ts'
import { type RemoteSegment, segmentsBelow, segmentsFrom } from './remote-segments.ts'

const SIZES = { log: 100, offsetIndex: 8, timeIndex: 12, aborted: 0, producers: 40 }

function segmentAt(startOffset: number, length: number, leaderEpoch = 1): RemoteSegment {
  const name = objectName({ firstOffset: startOffset, leaderEpoch, random: `${length}`, kind: 'segment' })
  const epochs = [{ epoch: leaderEpoch, startOffset }]
  const range = { baseOffset: startOffset, startOffset, endOffset: startOffset + length }
  return { name, ...range, epochs, maxTimestamp: 7, retentionTimeMs: 8, sizes: SIZES }
}

function fixture(segmentsPerPage: number) {
  const store = new MemoryObjectStore()
  const random = seededRandom('chapters')
  const options = { store, keyOf: (name: string) => name, random, timers: systemTimers }
  const objects = new ManifestObjects({ ...options, segmentsPerPage: () => segmentsPerPage })
  const names = async () => (await store.list('')).map(({ key }) => key).filter((key) => key.endsWith('.chapter'))
  return { store, random, objects, names }
}

test('the manifest round-trips after any uploads, deletions and truncations', async () => {
  for (let round = 0; round < 60; round++) {
    const { objects, random } = fixture(1 + (round % 4))
    let segments: readonly RemoteSegment[] = []
    let pages: readonly ManifestPage[] = []
    let version: string | null = null
    for (let write = 0, end = 0; write < 40; write++) {
      const start = segments[0]?.startOffset ?? end
      for (let count = random.below(5); count > 0; count--) {
        const next = segmentAt(end, 1 + random.below(5), write)
        segments = [...segments, next]
        end = next.endOffset
      }
      if (random.below(3) === 0) segments = segmentsFrom(segments, start + random.below(20))
      if (random.below(5) === 0) {
        end = Math.max(segments[0]?.startOffset ?? 0, end - random.below(30))
        segments = segmentsBelow(segments, end)
      }
      const condition = version === null ? { onlyIfAbsent: true } : { ifMatch: version }
      const written = await objects.write(
        { write: `${write}`, leaderEpoch: write, startOffset: 0, pages, segments },
        condition,
      )
      const read = await objects.read(random.below(2) === 0 ? pages : [])
      assert.deepEqual(read, written)
      assert.deepEqual(read!.manifest.segments, segments)
      pages = written.manifest.pages
      version = written.version
    }
  }
})

test('each upload rewrites only a small part of the segment list', async () => {
  const { objects, store } = fixture(10)
  let stored = await objects.write(
    { write: '', leaderEpoch: 1, startOffset: 0, pages: [], segments: [] },
    { onlyIfAbsent: true },
  )
  for (let count = 0; count < 500; count++) {
    const { manifest, version } = stored
    const segments = [...manifest.segments, segmentAt(count, 1)]
    stored = await objects.write({ ...manifest, segments }, { ifMatch: version })
  }
  assert.equal(stored.manifest.pages.length, 49)
  const { size } = await store.get(MANIFEST_NAME, { position: 0, bytesMax: 1 })
  const whole = await formatManifest({ ...stored.manifest, pages: [] }, async () => {})
  assert.ok(size < whole.length / 8, `${size} of ${whole.length} bytes`)
})

test('a long manifest written by an earlier release is split into pages by the next writes', async () => {
  const { objects, store, names } = fixture(10)
  const segments = Array.from({ length: 100 }, (_, at) => segmentAt(at, 1))
  const content = await formatManifest(
    { write: 'x', leaderEpoch: 1, startOffset: 0, pages: [], segments },
    async () => {},
  )
  await store.put(MANIFEST_NAME, bytesSource(content))
  const counts: number[] = []
  for (let write = 0; write < 4; write++) {
    const { manifest, version } = (await objects.read([]))!
    assert.deepEqual(manifest.segments, segments)
    await objects.write(manifest, { ifMatch: version })
    counts.push((await names()).length)
  }
  assert.deepEqual(counts, [4, 8, 9, 9])
})

test('the manifest is not split into pages until all brokers support pages', async () => {
  const { objects, names } = fixture(Infinity)
  const segments = Array.from({ length: 2000 }, (_, at) => segmentAt(at, 1))
  await objects.write({ write: 'x', leaderEpoch: 1, startOffset: 0, pages: [], segments }, { onlyIfAbsent: true })
  assert.deepEqual(await names(), [])
})

test('a manifest read is retried if pages are deleted concurrently, and fails if a page is permanently missing', async () => {
  const { objects, store, names } = fixture(2)
  const segments = Array.from({ length: 9 }, (_, at) => segmentAt(at, 1))
  const first = await objects.write(
    { write: 'x', leaderEpoch: 1, startOffset: 0, pages: [], segments },
    { onlyIfAbsent: true },
  )
  const get = store.get.bind(store)
  store.get = async (key, range) => {
    if (key === MANIFEST_NAME) return await get(key, range)
    store.get = get
    const manifest = { ...first.manifest, segments: segments.slice(4) }
    await objects.write(manifest, { ifMatch: first.version })
    await store.delete((await names()).slice(0, 2))
    return await get(key, range)
  }
  assert.deepEqual((await objects.read([]))!.manifest.segments, segments.slice(4))
  await store.delete(await names())
  await assert.rejects(objects.read([]), /Cannot read "manifest.ndjson": a manifest page is missing: .*\.chapter/)
})

test('retries of a failed manifest write add no page objects, unless the segments or the leader epoch change', async () => {
  const { objects, names } = fixture(1)
  const segments = [0, 1, 2].map((offset) => segmentAt(offset, 1))
  const manifest = { write: '', leaderEpoch: 1, startOffset: 0, pages: [], segments }
  const fail = async (changes = {}) => {
    await assert.rejects(objects.write({ ...manifest, ...changes }, { ifMatch: 'stale' }))
    return (await names()).length
  }
  assert.deepEqual([await fail(), await fail(), await fail({ leaderEpoch: 2 })], [2, 2, 4])
  const changed = { leaderEpoch: 2, segments: segments.with(1, segmentAt(1, 1, 2)) }
  assert.equal(await fail(changed), 5)
  const written = await objects.write({ ...manifest, ...changed }, { onlyIfAbsent: true })
  assert.deepEqual(await objects.read([]), written)
  assert.equal((await names()).length, 5)
})
