import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { bytesSource, type ObjectStore, type RemovalOptions } from '@ottla/base/objects'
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
