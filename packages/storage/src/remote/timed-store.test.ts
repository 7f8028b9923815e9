import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { bytesSource, type ObjectStore, type PutOptions, type RemovalOptions } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { TimedStore } from './timed-store.ts'

/** A store with one object, which never responds to the first request of this kind. */
async function storeThatDrops(operation: 'get' | 'list') {
  const time = new FakeTime()
  const objects = new MemoryObjectStore({ clock: time })
  await objects.put('manifest', bytesSource(Buffer.from('content')))
  const original = objects[operation]
  objects[operation] = () => {
    Object.assign(objects, { [operation]: original })
    return deferred<never>().promise
  }
  return { time, store: new TimedStore(objects, { clock: time, timers: time }) }
}

test('a hung read of a whole object is hedged, regardless of the read’s size limit', async () => {
  const { time, store } = await storeThatDrops('get')
  const { content } = await time.until(store.get('manifest', { position: 0, bytesMax: 2 ** 29 }))
  assert.equal(content.toString(), 'content')
  assert.ok(time.monotonicMs() < 2_000)
})

test('a hung list request is hedged', async () => {
  const { time, store } = await storeThatDrops('list')
  assert.equal((await time.until(store.list(''))).length, 1)
  assert.ok(time.monotonicMs() < 2_000)
})

test('a listing is cancelled once its hedged request succeeds', async () => {
  const time = new FakeTime()
  const objects = new MemoryObjectStore({ clock: time })
  const signals: (AbortSignal | undefined)[] = []
  objects.list = (_, options) => (signals.push(options?.signal) === 1 ? deferred<never>().promise : Promise.resolve([]))
  await time.until(new TimedStore(objects, { clock: time, timers: time }).list(''))
  assert.equal(signals[0]?.aborted, true)
})

test('a slow download is hedged only after it has stopped making progress', async () => {
  const time = new FakeTime()
  const objects = new MemoryObjectStore({ clock: time })
  const startsMs: number[] = []
  objects.get = async (_, { onProgress }) => {
    if (startsMs.push(time.monotonicMs()) > 1) return { content: Buffer.alloc(1), size: 1, version: '1' }
    for (let pieces = 0; pieces < 100; pieces++) {
      await time.sleep(100)
      onProgress?.(8000)
    }
    return await deferred<never>().promise
  }
  await time.until(
    new TimedStore(objects, { clock: time, timers: time }).get('a', { position: 0, bytesMax: 1_000_000 }),
  )
  assert.deepEqual(startsMs, [0, 11_000])
})

test('a timeout aborts a deletion and a removal of uploads', async () => {
  const time = new FakeTime()
  const signals: (AbortSignal | undefined)[] = []
  const hang = (options?: RemovalOptions): Promise<never> => {
    signals.push(options?.signal)
    return deferred<never>().promise
  }
  const objects: ObjectStore = new MemoryObjectStore({ clock: time })
  objects.delete = (_, options) => hang(options)
  objects.removeUploads = hang
  const store = new TimedStore(objects, { clock: time, timers: time })
  await assert.rejects(time.until(store.delete(['a'])), /did not respond/)
  await assert.rejects(time.until(store.removeUploads({ beganBeforeMs: 0 })), /did not respond/)
  assert.deepEqual(
    signals.map((signal) => signal?.aborted),
    [true, true],
  )
})

/**
 * A store whose writes take 100 ms, and fail for the key `failing`. `sent` has the key and the start time of each
 * write.
 */
function pacedStore(rewriteIntervalMs = 1000) {
  const time = new FakeTime()
  const beganMs = time.monotonicMs()
  const sent: string[] = []
  const put = async (key: string): Promise<string> => {
    sent.push(`${key} ${time.monotonicMs() - beganMs}`)
    await time.sleep(100)
    if (key === 'failing') throw new Error('No response')
    return 'version'
  }
  const objects = Object.assign(new MemoryObjectStore({ clock: time }), { rewriteIntervalMs, put })
  const store = new TimedStore(objects, { clock: time, timers: time })
  const write = (key: string, options?: PutOptions) => store.put(key, bytesSource(Buffer.alloc(1)), options)
  return { time, store, sent, write }
}

for (const [rule, intervalMs, keys, options, expected] of [
  ['a key is written a second after its last write has ended', 1000, 'a a a', {}, 'a 0, a 1100, a 2200'],
  ['other keys do not wait', 1000, 'a b c a', {}, 'a 0, b 100, c 200, a 1100'],
  ['a failed write counts too', 1000, 'failing failing', {}, 'failing 0, failing 1100'],
  ['an urgent write does not wait', 1000, 'a a', { isUrgent: true }, 'a 0, a 100'],
  ['nothing waits in a store without a limit', 0, 'a a', {}, 'a 0, a 100'],
] as const) {
  test(`pacing: ${rule}`, async () => {
    const { time, sent, write } = pacedStore(intervalMs)
    for (const key of keys.split(' ')) await time.until(Promise.allSettled([write(key, options)]))
    assert.equal(sent.join(', '), expected)
  })
}

test('concurrent writes to one key take turns, and one that still waits at a shutdown is never sent', async () => {
  const { time, store, sent, write } = pacedStore()
  const writing = Promise.allSettled([write('a'), write('a'), write('a')])
  await time.run(1500)
  assert.deepEqual([store.isWritable('a'), store.isWritable('b')], [false, true])
  await store[Symbol.asyncDispose]()
  await time.run(5000)
  assert.deepEqual(
    [sent, (await writing).map(({ status }) => status).sort()],
    [
      ['a 0', 'a 1100'],
      ['fulfilled', 'fulfilled', 'rejected'],
    ],
  )
})
