import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { bytesSource, type ObjectStore } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { copyLogs, failing, MemoryBucket } from '../testing/memory-buckets.ts'
import { TOMBSTONE } from './objects.ts'

const [FIRST, SECOND] = ['1970-01-01T00-00-00Z', '1970-01-01T00-00-01Z']
const LOG = { startOffset: 0, endOffset: 1 }

test('a run without new records stores only its marker and its manifest, even if its clock is behind', async () => {
  const bucket = new MemoryBucket()
  await (await copyLogs(bucket.open(), LOG)).prune(1)
  const keys: string[] = []
  const put: ObjectStore['put'] = (key, ...rest) => {
    keys.push(key)
    return bucket.store.put(key, ...rest)
  }
  await copyLogs(bucket.openWith({ put }), LOG)
  // The second request for the marker tests the store's conditions.
  assert.deepEqual(keys, [`runs/${SECOND}`, `runs/${SECOND}`, `manifests/${SECOND}`])
})

test('a run takes no id that has a tombstone', async () => {
  const bucket = new MemoryBucket()
  await bucket.store.put(`manifests/${FIRST}`, bytesSource(TOMBSTONE))
  assert.equal((await copyLogs(bucket.open(), LOG)).backup.id, SECOND)
})

test('a run does not begin while it is unknown whether the store honors conditions', async () => {
  const bucket = new MemoryBucket()
  const put: ObjectStore['put'] = (...values) => bucket.store.put(...values).catch(failing('unavailable'))
  await assert.rejects(bucket.openWith({ put }).beginWriting(0), { failure: 'unavailable' })
})

test('a run whose manifest got no response is published, and keeps its marker', async () => {
  const bucket = new MemoryBucket()
  const put: ObjectStore['put'] = async (key, source, options) => {
    const version = await bucket.store.put(key, source, options)
    if (!key.startsWith('manifests/')) return version
    options?.onUnknownOutcome?.()
    return await failing('unavailable')()
  }
  await (await copyLogs(bucket.openWith({ put }), LOG)).prune(1)
  assert.deepEqual([(await bucket.backups()).length, await bucket.keys('runs/')], [1, [`runs/${FIRST}`]])
})

test('an aborted run stores its tombstone, but waits at most 5 s for that', async () => {
  for (const [delayMs, expected] of [
    [4000, [4000, [`manifests/${FIRST}`]]],
    [9000, [5000, []]],
  ] as const) {
    const bucket = new MemoryBucket()
    const time = new FakeTime()
    const stop = new AbortController()
    const put: ObjectStore['put'] = async (key, source, options) => {
      if (key.startsWith('manifests/')) await time.sleep(delayMs, { signal: options!.signal! })
      return await bucket.store.put(key, source, options)
    }
    const writing = await bucket.openWith({ put }, { timers: time, signal: stop.signal }).beginWriting(0)
    stop.abort()
    await time.until(Promise.resolve(writing[Symbol.asyncDispose]()))
    assert.deepEqual([time.monotonicMs(), await bucket.keys('manifests/')], expected)
    assert.equal(time.pendingTimers, 0)
  }
})

test('after a failed upload, a run uploads no further segment', async () => {
  const bucket = new MemoryBucket()
  const put: ObjectStore['put'] = (key, ...rest) =>
    key.includes('a-0') ? failing('full')() : bucket.store.put(key, ...rest)
  await using writing = await bucket.openWith({ put }).beginWriting(0)
  await writing.sink.create('a-0', 0).finish()
  await nextTurn()
  await assert.rejects(writing.sink.create('b-0', 0).finish(), { failure: 'full' })
})
