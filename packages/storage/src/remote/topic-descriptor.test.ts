/** Tests the listing of folders, including on a store with a hierarchical namespace. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ObjectStore } from '@ottla/base/objects'
import { foldersIn } from './topic-descriptor.ts'

test('lists each prefix once, even if the store skips keys under the start-after prefix', async () => {
  const keys = ['1/a', '1/b', '10/a', '100/a', '2/a', '2/~', '2/~a', '2/ä', '20/a', 'topic.json']
  const entries = keys.map((key) => ({ key: `t/${key}`, size: 1, modifiedMs: 0 }))
  const list: ObjectStore['list'] = async (_, { after = '' } = {}) =>
    entries.filter(({ key }) => key > after && !key.startsWith(`${after}/`))
  assert.deepEqual(await Array.fromAsync(foldersIn({ list }, 't/')), ['1', '10', '100', '2', '20'])
})

test('lists thousands of small folders with one request per page', async (t) => {
  const names = Array.from({ length: 3000 }, (_, at) => `${1000 + at}`)
  const entries = names.flatMap((name) => [...'abc'].map((one) => ({ key: `${name}/${one}`, size: 1, modifiedMs: 0 })))
  const list = t.mock.fn<ObjectStore['list']>(async (_, { after = '' } = {}) =>
    entries.filter(({ key }) => key > after).slice(0, 1000),
  )
  assert.deepEqual(await Array.fromAsync(foldersIn({ list }, '')), names)
  assert.equal(list.mock.callCount(), 10)
})
