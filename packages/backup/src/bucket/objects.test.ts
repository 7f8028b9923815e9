import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, type ObjectStore } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { failing, MemoryBucket, URL } from '../testing/memory-buckets.ts'
import { BucketObjects, type BucketPorts } from './objects.ts'

const ID = '1970-01-01T00-00-00Z'
const KEY = `runs/${ID}`
const CONTENT = Buffer.from('mine')

const objectsWith = (overrides: Partial<ObjectStore>, ports: Partial<BucketPorts> = {}) =>
  new MemoryBucket().openWith(overrides, ports).objects

test("an object's URL has one slash before the key, and no options", () => {
  const { ports } = objectsWith({})
  for (const end of ['', '/', '//', '?region=r', '/?endpoint=http://a/'])
    assert.equal(new BucketObjects(URL + end, ports).urlOf(KEY), `${URL}/${KEY}`)
})

test('a listing has no foreign object, and only the segments of the given run', async () => {
  const bucket = new MemoryBucket()
  const segments = [ID, '1970-01-01T00-00-01Z'].map((id) => `segments/${id}/0-a-0.log`)
  const own = [`manifests/${ID}`, KEY, ...segments]
  for (const key of [...own, ...own.map((one) => `${one}.old`)]) await bucket.store.put(key, bytesSource(CONTENT))
  const { objects } = bucket.open()
  const listings = [objects.list('manifests'), objects.list('runs'), objects.list('segments')]
  const keysOf = async (...some: typeof listings) => (await Promise.all(some)).flat().map(({ key }) => key)
  assert.deepEqual(await keysOf(...listings), own)
  assert.deepEqual(await keysOf(objects.list('segments', ID)), [segments[0]])
})

test('a listing that repeats a key or goes back is rejected', async () => {
  for (const seconds of ['00', '10', '0132']) {
    const pages = [[...seconds].map((second) => ({ key: KEY.replace('0Z', `${second}Z`), size: 1, modifiedMs: 0 }))]
    const objects = objectsWith({ list: async () => pages.pop() ?? [] })
    await assert.rejects(objects.list('runs'), { failure: 'denied', message: /in key order/ })
  }
})

test('a key that is taken counts as created only if it has the same content', async () => {
  const createWith = (get: ObjectStore['get']) =>
    objectsWith({ put: failing('precondition-failed'), get }).create(KEY, CONTENT)
  const holding = (text: string) => async () => ({ content: Buffer.from(text), size: text.length, version: '1' })
  assert.deepEqual(await Promise.all([holding('mine'), holding('other'), failing('absent')].map(createWith)), [
    true,
    false,
    false,
  ])
  await assert.rejects(createWith(failing('denied')), { failure: 'denied' })
})

test('an upload leaves no parts and needs no probe, so that a write-once bucket accepts it', async () => {
  const put: ObjectStore['put'] = async (_key, _source, options) =>
    options?.isUrgent && options.skipsProbe ? '1' : await failing('denied')()
  assert.equal(await objectsWith({ put }).create(KEY, CONTENT), true)
})

test('deleting nothing needs no permission', async () => {
  await assert.doesNotReject(objectsWith({ delete: failing('denied') }).delete([]))
})

test('a request outlasts an outage of two minutes, and reports each pause', async () => {
  const time = new FakeTime()
  const causes: string[] = []
  const onRetry = ({ message }: Error) => void causes.push(message)
  const objects = objectsWith({ get: failing('unavailable') }, { timers: time, onRetry })
  await time.until(assert.rejects(objects.get(KEY), { failure: 'unavailable' }), { withinMs: 130_000 })
  assert.deepEqual([Math.round(time.monotonicMs() / 10_000), causes], [12, Array(9).fill('It is unavailable')])
})

test('an abort reaches each kind of request', async () => {
  const stop = async (...values: unknown[]): Promise<never> => {
    throw (values.at(-1) as { signal: AbortSignal }).signal.reason
  }
  const signal = AbortSignal.abort(new Error('Stopped'))
  const objects = objectsWith({ list: stop, get: stop, put: stop, delete: stop }, { signal })
  const requests = [objects.list('runs'), objects.get(KEY), objects.put(KEY, CONTENT), objects.delete([KEY])]
  await Promise.all(requests.map((request) => assert.rejects(request, /Stopped/)))
})
