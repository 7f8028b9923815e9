/** The tests that every implementation of ObjectStore must pass. */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { DiskError } from '../disk/disk.ts'
import { bytesSource, LIST_LENGTH_MAX, type ObjectFailure, type ObjectStore } from '../objects/object-store.ts'

/** Creates an empty store. */
export type MakeStore = (t: TestContext) => Promise<ObjectStore>

export interface ContractOptions {
  /** Creates many empty objects faster than individual `put` calls would. */
  readonly fill?: (store: ObjectStore, keys: readonly string[]) => void
}

const WHOLE = { position: 0, bytesMax: 1_000_000_000 }

export function objectContract(name: string, makeStore: MakeStore, options: ContractOptions = {}): void {
  describe(name, () => {
    contents(makeStore)
    conditions(makeStore)
    lists(makeStore)
    longLists(makeStore, options)
    uploads(makeStore)
  })
}

async function textOf(store: ObjectStore, key: string): Promise<string> {
  return (await store.get(key, WHOLE)).content.toString('latin1')
}

function put(store: ObjectStore, key: string, text: string, options?: Parameters<ObjectStore['put']>[2]) {
  return store.put(key, bytesSource(Buffer.from(text)), options)
}

async function failsWith(promise: Promise<unknown>, failure: ObjectFailure): Promise<void> {
  await assert.rejects(promise, { name: 'ObjectStoreError', failure })
}

function contents(makeStore: MakeStore): void {
  test('reads a stored object completely and by range', async (t) => {
    const store = await makeStore(t)
    const version = await put(store, 'a/b=1/c_d-e.log', '0123456789')
    assert.deepEqual(await store.get('a/b=1/c_d-e.log', { position: 2, bytesMax: 3 }), {
      content: Buffer.from('234'),
      size: 10,
      version,
    })
    assert.equal(await textOf(store, 'a/b=1/c_d-e.log'), '0123456789')
  })

  test('a range is clipped at the end of the object, and is empty beyond it', async (t) => {
    const store = await makeStore(t)
    const version = await put(store, 'a', 'abc')
    const read = (position: number) => store.get('a', { position, bytesMax: 10 })
    assert.deepEqual(await read(1), { content: Buffer.from('bc'), size: 3, version })
    for (const position of [3, 1_000_000]) {
      assert.deepEqual(await read(position), { content: Buffer.alloc(0), size: 3, version })
    }
  })

  test('stores and reads an empty object', async (t) => {
    const store = await makeStore(t)
    const version = await put(store, 'a', '')
    assert.deepEqual(await store.get('a', WHOLE), { content: Buffer.alloc(0), size: 0, version })
  })

  test('streams a large object without holding all of it in memory', async (t) => {
    const store = await makeStore(t)
    const size = 11_000_003
    const byteAt = (position: number) => (position * 7 + (position >>> 16)) & 0xff
    const read = async (into: Uint8Array, position: number): Promise<number> => {
      assert.ok(position + into.length <= size, 'nothing is read beyond the end')
      for (let index = 0; index < into.length; index++) into[index] = byteAt(position + index)
      return into.length
    }
    await store.put('large', { size, read })
    for (const position of [0, 5_242_860, 10_485_740, size - 50]) {
      const { content } = await store.get('large', { position, bytesMax: 50 })
      assert.deepEqual(
        [...content],
        Array.from({ length: 50 }, (_, index) => byteAt(position + index)),
      )
    }
  })

  test('stores no object if the upload source fails or is shorter than its declared size', async (t) => {
    const store = await makeStore(t)
    const size = 11_000_000
    const broken = async (into: Uint8Array, position: number): Promise<number> => {
      if (position + into.length === size) throw new DiskError('the disk is broken', 'EIO')
      return into.length
    }
    await assert.rejects(store.put('a', { size, read: broken }), {
      name: 'ObjectSourceError',
      message: /the disk is broken/,
    })
    await assert.rejects(store.put('a', { size: 10, read: async () => 9 }), /only 9 bytes were read/)
    await failsWith(store.get('a', WHOLE), 'absent')
    assert.deepEqual(await store.list(''), [])
  })

  test('stores no object if the upload is aborted', async (t) => {
    const store = await makeStore(t)
    const end = new AbortController()
    const read = async (into: Uint8Array, position: number): Promise<number> => {
      if (position > 0) end.abort(new Error('the topic was deleted'))
      return into.length
    }
    await assert.rejects(store.put('a', { size: 11_000_000, read }, { signal: end.signal }), /the topic was deleted/)
    await assert.rejects(put(store, 'a', 'a', { signal: end.signal }), /the topic was deleted/)
    assert.deepEqual(await store.list(''), [])
    await assert.rejects(store.get('a', { ...WHOLE, signal: end.signal }), /the topic was deleted/)
  })

  test('deletes objects and ignores missing ones', async (t) => {
    const store = await makeStore(t)
    const keys = Array.from({ length: 5 }, (_, index) => `t/${index}/a`)
    for (const key of keys) await put(store, key, key)
    await store.delete([...keys.slice(1), 'missing', 't/7/missing'])
    await store.delete([])
    await failsWith(store.get('t/1/a', WHOLE), 'absent')
    assert.deepEqual(
      (await store.list('')).map(({ key }) => key),
      ['t/0/a'],
    )
  })
}

function conditions(makeStore: MakeStore): void {
  test('a second put replaces the object, and changes its version', async (t) => {
    const store = await makeStore(t)
    const first = await put(store, 'a', 'first')
    const second = await put(store, 'a', 'other')
    assert.notEqual(first, second)
    assert.equal(await textOf(store, 'a'), 'other')
  })

  test('exactly one of several concurrent onlyIfAbsent puts succeeds', async (t) => {
    const store = await makeStore(t)
    const texts = ['a', 'b', 'c', 'd', 'e']
    const outcomes = await Promise.allSettled(texts.map((text) => put(store, 'x/y', text, { onlyIfAbsent: true })))
    const winner = outcomes.findIndex(({ status }) => status === 'fulfilled')
    assert.equal(await textOf(store, 'x/y'), texts[winner])
    for (const outcome of outcomes.toSpliced(winner, 1)) {
      assert.equal(outcome.status === 'rejected' && outcome.reason.failure, 'precondition-failed')
    }
  })

  test('exactly one of several concurrent ifMatch puts succeeds', async (t) => {
    const store = await makeStore(t)
    await put(store, 'x/y', '0', { onlyIfAbsent: true })
    // Puts may resolve in another order than they took effect, so each version is looked up by its content.
    const versions = new Map<string, string>()
    const add = async (): Promise<void> => {
      for (;;) {
        const current = await store.get('x/y', WHOLE)
        const next = String(Number(current.content.toString()) + 1)
        const outcome = await put(store, 'x/y', next, { ifMatch: current.version }).catch((error) => error.failure)
        if (outcome === 'precondition-failed') continue
        versions.set(next, outcome)
        return
      }
    }
    await Promise.all(Array.from({ length: 6 }, add))
    assert.deepEqual([...versions.keys()].toSorted(), ['1', '2', '3', '4', '5', '6'])
    assert.equal(await textOf(store, 'x/y'), '6')
    assert.equal((await store.get('x/y', WHOLE)).version, versions.get('6'))
  })

  test('an ifMatch put with the version of a deleted object fails', async (t) => {
    const store = await makeStore(t)
    const version = await put(store, 'a', 'a')
    await store.delete(['a'])
    await failsWith(put(store, 'a', 'b', { ifMatch: version }), 'precondition-failed')
    await failsWith(store.get('a', WHOLE), 'absent')
  })
}

function lists(makeStore: MakeStore): void {
  test('lists objects in key order, with sizes and modification times', async (t) => {
    const store = await makeStore(t)
    const keys = ['a-b/1', 'a.b', 'a/b/c', 'a/b-c', 'a/b0', 'a0', 'b']
    for (const key of keys.toReversed()) await put(store, key, key)
    const all = await store.list('')
    assert.deepEqual(
      all.map(({ key, size }) => [key, size]),
      keys.toSorted().map((key) => [key, key.length]),
    )
    const [first] = all
    assert.ok(all.every(({ modifiedMs }) => Math.abs(modifiedMs - first!.modifiedMs) < 60_000))
    assert.ok(first!.modifiedMs > Date.UTC(2020, 0))
  })

  test('lists only keys with the given prefix after the given start key, which need not exist', async (t) => {
    const store = await makeStore(t)
    for (const key of ['a/1/x', 'a/1/y', 'a/10/x', 'a/2/x', 'b/1/x']) await put(store, key, '')
    const keys = async (prefix: string, after?: string) =>
      (await store.list(prefix, after === undefined ? {} : { after })).map(({ key }) => key)
    assert.deepEqual(await keys('a/1'), ['a/1/x', 'a/1/y', 'a/10/x'])
    assert.deepEqual(await keys('a/1/'), ['a/1/x', 'a/1/y'])
    assert.deepEqual(await keys('a/', 'a/1/x'), ['a/1/y', 'a/10/x', 'a/2/x'])
    assert.deepEqual(await keys('a/', 'a/1/z'), ['a/10/x', 'a/2/x'])
    assert.deepEqual(await keys('', 'a/3'), ['b/1/x'])
    assert.deepEqual(await keys('b/', 'a/1/x'), ['b/1/x'])
    assert.deepEqual(await keys('c'), [])
    assert.deepEqual(await keys('', 'b/1/x'), [])
  })
}

function longLists(makeStore: MakeStore, { fill }: ContractOptions): void {
  test('paginates a long listing', async (t) => {
    const store = await makeStore(t)
    const keys = Array.from({ length: LIST_LENGTH_MAX + 5 }, (_, index) => `many/${String(index).padStart(5, '0')}`)
    if (fill === undefined) {
      for (let index = 0; index < keys.length; index += 50) {
        await Promise.all(keys.slice(index, index + 50).map((key) => put(store, key, '')))
      }
    } else fill(store, keys)
    const found: string[] = []
    for (
      let page = await store.list('many/');
      page.length > 0;
      page = await store.list('many/', { after: found.at(-1)! })
    ) {
      assert.ok(page.length <= LIST_LENGTH_MAX)
      found.push(...page.map(({ key }) => key))
    }
    assert.deepEqual(found, keys)
    await store.delete(keys)
    assert.deepEqual(await store.list(''), [])
  })
}

function uploads(makeStore: MakeStore): void {
  test('removing incomplete uploads leaves objects intact', async (t) => {
    const store = await makeStore(t)
    await store.removeUploads({ beganBeforeMs: Number.MAX_SAFE_INTEGER })
    await put(store, 'a', 'a')
    await store.removeUploads({ beganBeforeMs: 8_000_000_000_000 })
    assert.equal(await textOf(store, 'a'), 'a')
  })

  test('an invalid object key fails an assertion', async (t) => {
    const store = await makeStore(t)
    for (const key of ['', '/a', 'a/', 'a//b', '../a', 'a/./b', 'a b', 'ä', 'a'.repeat(201)]) {
      await assert.rejects(put(store, key, ''), { name: 'AssertionError' }, key)
      await assert.rejects(store.get(key, WHOLE), { name: 'AssertionError' })
      await assert.rejects(store.delete([key]), { name: 'AssertionError' })
    }
  })
}
