import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { Storage } from './storage.ts'

test('a store is opened once for all files below a root, again after a failure, and closed at the end', async (t) => {
  const store = new MemoryObjectStore({ clock: new FakeTime() })
  const closing = t.mock.method(store, Symbol.asyncDispose)
  const opened: string[] = []
  const storage = new Storage(
    async (url) => (opened.push(url) === 1 ? Promise.reject(new Error('Down')) : store),
    '?a=b',
  )
  for (const root of ['s3://lake/w/', 's3://lake/w/t']) storage.addRoot(root)
  await assert.rejects(storage.locate('s3://lake/w/t/a'), /Down/)
  const uris = [
    's3://lake/w/t/a',
    's3a://lake/w/u/b',
    's3://lake/other/c',
    's3://lake/w/a b/d',
    'wasb://c@shop.blob.example/e',
  ]
  const keys = await Array.fromAsync(uris, async (uri) => (await storage.locate(uri)).key)
  assert.deepEqual(keys, ['t/a', 'u/b', 'c', 'd', 'e'])
  assert.deepEqual(opened, [
    's3://lake/w?a=b',
    's3://lake/w?a=b',
    's3://lake/other?a=b',
    's3://lake/w/a b?a=b',
    'azblob://c?a=b&account=shop',
  ])
  await assert.rejects(storage.locate('s3://lake/w/a b'), { failure: 'unusable' })
  await storage[Symbol.asyncDispose]()
  await storage[Symbol.asyncDispose]()
  assert.equal(closing.mock.callCount(), 4)
})

test('a part of a file is never taken for the whole, nor for the range that was asked for', async (t) => {
  const store = new MemoryObjectStore({ clock: new FakeTime() })
  const storage = new Storage(async (url) => (url === 's3://lake' ? store : assert.fail(url)))
  await storage.write('s3://lake/a', bytesSource(Buffer.from('abc')))
  const read = async (position: number, bytes: number) =>
    `${await storage.readRange('s3://lake/a', { position, bytes })}`
  assert.deepEqual([await read(1, 2), await read(1, 0)], ['bc', ''])
  await assert.rejects(read(1, 3), /ends after 3 bytes/)
  t.mock.method(store, 'get', async () => ({ content: Buffer.from('abc'), size: 4, version: '1' }))
  await assert.rejects(storage.read('s3://lake/a'), /it has more than/)
})
