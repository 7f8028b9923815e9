import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryStore } from '../store/memory/memory-store.ts'
import type { WatchEvent } from '../store/metadata-store.ts'
import type { MetadataImage } from './metadata-image.ts'
import { MetadataWatcher, WatcherClosed } from './metadata-watcher.ts'

const put = (key: string, value: string) => ({ ifRevision: [], puts: [{ key, value }], deletes: [] })
const cluster = (id: string) => put('cluster', JSON.stringify({ v: 1, clusterId: id }))
const fail = (error: unknown): void => assert.fail(String(error))

test('publishes images in order, and publishes the first image before open resolves', async () => {
  await using store = new MemoryStore()
  await store.commit(cluster('one'))
  const seen: string[] = []
  const onImage = (image: MetadataImage) => void seen.push(image.clusterId)
  await using watcher = await MetadataWatcher.open({ store, onImage, onFailure: fail })
  assert.deepEqual(seen, ['one'])
  await store.commit(cluster('two'))
  await store.commit(cluster('three'))
  const image = await watcher.reached(3)
  assert.deepEqual([seen, image.clusterId, watcher.image], [['one', 'two', 'three'], 'three', image])
})

for (const keeper of [null, { replace: async () => {}, append: async () => {} }]) {
  test(`a backlog of revisions is published over several turns, ${keeper ? 'with' : 'without'} a keeper`, async () => {
    await using store = new MemoryStore()
    const time = new FakeTime()
    const onImage = () => time.stall(10)
    await using watcher = await MetadataWatcher.open({
      store,
      keeper,
      scheduler: time.scheduler,
      onImage,
      onFailure: fail,
    })
    for (const id of 'abcde') await store.commit(cluster(id))
    await new Promise(setImmediate)
    assert.ok(watcher.image.revision <= 2)
    assert.deepEqual([await time.longestTurnMs(), watcher.image.revision], [10, 5])
  })
}

test('reloads a full snapshot when the watched revision has been compacted', async () => {
  await using store = new MemoryStore({ historyRevisionsMax: 1 })
  await using watcher = await MetadataWatcher.open({ store, onImage: () => undefined, onFailure: fail })
  for (const id of ['one', 'two', 'three']) await store.commit(cluster(id))
  await store.commit(
    put('brokers/1', '{"v":1,"incarnation":"i","rack":null,"listeners":[],"fenced":false,"epoch":null}'),
  )
  const image = await watcher.reached(4)
  assert.deepEqual([image.clusterId, image.brokers.get(1)!.epoch], ['three', 4])
})

/** The first watch delivers a revision without its changes, and then fails. */
class TornStore extends MemoryStore {
  #isTorn = false

  override async *watch(after: number, options: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    if (this.#isTorn) return yield* super.watch(after, options)
    this.#isTorn = true
    for await (const event of super.watch(after, options)) {
      if (event.type === 'revision') yield { ...event, changes: [] }
      yield { type: 'compacted' }
      return
    }
  }
}

test('a reload picks up changes missed by a broken watch, even without further writes', async () => {
  await using store = new TornStore()
  await using watcher = await MetadataWatcher.open({ store, onImage: () => undefined, onFailure: fail })
  await store.commit(cluster('one'))
  const image = await watcher.until(({ clusterId }) => clusterId === 'one')
  assert.deepEqual([image.revision, image.isReloaded], [1, true])
  await store.commit(cluster('two'))
  assert.equal((await watcher.reached(2)).isReloaded, false)
})

test('an unreadable document fails the watcher and rejects all callers that are waiting for an image', async () => {
  await using store = new MemoryStore()
  const failures: unknown[] = []
  await using watcher = await MetadataWatcher.open({
    store,
    onImage: () => undefined,
    onFailure: (error) => failures.push(error),
  })
  const waiting = assert.rejects(watcher.reached(9), WatcherClosed)
  await store.commit(put('cluster', '{"v":99}'))
  await waiting
  assert.match(String(failures[0]), /schema version 99/)
})

test('disposing the watcher rejects all callers that are waiting for an image', async () => {
  await using store = new MemoryStore()
  const watcher = await MetadataWatcher.open({ store, onImage: () => undefined, onFailure: fail })
  const waiting = assert.rejects(watcher.reached(9), WatcherClosed)
  await watcher[Symbol.asyncDispose]()
  await waiting
  await assert.rejects(watcher.reached(9), WatcherClosed)
})

test('waiting for a metadata image can be cancelled with an abort signal', async () => {
  await using store = new MemoryStore()
  await using watcher = await MetadataWatcher.open({ store, onImage: () => undefined, onFailure: fail })
  const stop = new AbortController()
  const waiting = assert.rejects(watcher.reached(9, stop), WatcherClosed)
  stop.abort()
  await waiting
  await assert.rejects(watcher.reached(9, stop), WatcherClosed)
  assert.equal(watcher.isClosed, false)
})
