import assert from 'node:assert/strict'
import fs, { mkdtempSync, readdirSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'
import { deferred } from '../deferred.ts'
import { objectContract } from '../testing/object-contract.ts'
import type { BackgroundThread } from '../threads/background-thread.ts'
import { DirectoryObjectStore, makeSharedDirectory } from './directory-store.ts'
import { bytesSource } from './object-store.ts'

const base = mkdtempSync(join(tmpdir(), 'ottla-objects-'))
after(() => rmSync(base, { recursive: true, force: true }))

const newRoot = (): string => mkdtempSync(join(base, 'root-'))

objectContract('DirectoryObjectStore', async (t) => {
  const store = new DirectoryObjectStore(newRoot())
  t.after(() => store[Symbol.asyncDispose]())
  return store
})

describe('DirectoryObjectStore', () => {
  test('a missing directory is not treated as an empty store', async () => {
    const store = new DirectoryObjectStore(join(base, 'not-mounted'))
    const failure = { name: 'ObjectStoreError', failure: 'unavailable' }
    await assert.rejects(store.put('a', bytesSource(Buffer.alloc(1))), failure)
    await assert.rejects(store.get('a', { position: 0, bytesMax: 1 }), failure)
    await assert.rejects(store.list(''), failure)
    await assert.rejects(store.delete(['a']), failure)
    await assert.rejects(store.removeUploads({ beganBeforeMs: 0 }), failure)
  })

  test('leaves no empty directories after a delete, and no temporary files after an upload', async () => {
    const root = newRoot()
    const store = new DirectoryObjectStore(root)
    await store.put('a/b/c', bytesSource(Buffer.from('x')))
    await store.put('a/d', bytesSource(Buffer.from('x')), { onlyIfAbsent: true })
    assert.deepEqual(readdirSync(join(root, '~uploads')), [])
    assert.equal(statSync(join(root, 'a/d')).nlink, 1)
    await store.delete(['a/b/c'])
    assert.deepEqual(readdirSync(join(root, 'a')), ['d'])
    await store.delete(['a/d'])
    assert.deepEqual(readdirSync(root), ['~uploads'])
  })

  test('a protected object fails a deletion, but the other objects are deleted', async (t) => {
    const root = newRoot()
    const store = new DirectoryObjectStore(root)
    for (const key of ['a/1', 'a/2']) await store.put(key, bytesSource(Buffer.from('x')))
    const denied = Object.assign(new Error('Operation not permitted'), { code: 'EPERM' })
    t.mock.method(fs.promises, 'unlink', () => Promise.reject(denied), { times: 1 })
    await assert.rejects(store.delete(['a/1', 'a/2']), { failure: 'denied' })
    assert.deepEqual(readdirSync(join(root, 'a')), ['1'])
  })

  test('on Windows, an overwrite is retried if the object is open; elsewhere the same error is final', async (t) => {
    const platform = Object.getOwnPropertyDescriptor(process, 'platform')!
    t.after(() => Object.defineProperty(process, 'platform', platform))
    await using store = new DirectoryObjectStore(newRoot())
    await store.put('a', bytesSource(Buffer.from('old')))
    const isOpen = Object.assign(new Error('Operation not permitted'), { code: 'EPERM' })
    t.mock.method(fs.promises, 'rename', () => Promise.reject(isOpen))
    Object.defineProperty(process, 'platform', { ...platform, value: 'linux' })
    await assert.rejects(store.put('a', bytesSource(Buffer.from('new'))), { failure: 'denied' })
    Object.defineProperty(process, 'platform', { ...platform, value: 'win32' })
    const version = await store.put('a', bytesSource(Buffer.from('new')))
    const stored = await store.get('a', { position: 0, bytesMax: 9 })
    assert.deepEqual([String(stored.content), stored.version], ['new', version])
  })

  test('removes stale temporary files left by an interrupted upload', async () => {
    const root = newRoot()
    const store = new DirectoryObjectStore(root)
    await store.put('a', bytesSource(Buffer.from('x')))
    for (const [name, atMs] of [['old', 1_000_000] as const, ['new', 3_000_000] as const]) {
      const path = join(root, '~uploads', name)
      writeFileSync(path, 'half')
      utimesSync(path, atMs / 1_000, atMs / 1_000)
    }
    await store.removeUploads({ beganBeforeMs: 2_000_000 })
    assert.deepEqual(readdirSync(join(root, '~uploads')), ['new'])
    assert.equal((await store.list('')).length, 1)
  })

  test('two stores that share a directory serialize conditional writes to the same object', async () => {
    const root = newRoot()
    await using one = new DirectoryObjectStore(root)
    await using other = new DirectoryObjectStore(root)
    let version = await one.put('a', bytesSource(Buffer.from('0')))
    for (let round = 1; round < 6; round++) {
      const ifMatch = version
      const puts = [one, other].map((store) => store.put('a', bytesSource(Buffer.from(`${round}`)), { ifMatch }))
      const [done, ...more] = (await Promise.allSettled(puts)).filter(({ status }) => status === 'fulfilled')
      assert.equal(more.length, 0)
      version = (done as PromiseFulfilledResult<string>).value
    }
  })

  test('a hung lock on the file server does not block other calls or prevent the store from closing', async () => {
    const posted: unknown[] = []
    const hanging: BackgroundThread = {
      post: (message) => posted.push(message),
      keepProcess: () => {},
      [Symbol.asyncDispose]: () => deferred<void>().promise,
    }
    await using store = new DirectoryObjectStore(newRoot(), { threads: { start: () => hanging } })
    const ifMatch = await store.put('a', bytesSource(Buffer.from('x')))
    let isStored = false
    void store.put('a', bytesSource(Buffer.from('y')), { ifMatch }).finally(() => (isStored = true))
    while (posted.length === 0) await store.put('b', bytesSource(Buffer.from('z')))
    assert.equal(String((await store.get('a', { position: 0, bytesMax: 9 })).content), 'x')
    assert.equal(isStored, false)
  })
})

test('a shared directory is created with its parents, whose names are fsynced up to the first that existed', {
  skip: process.platform === 'win32',
}, async (t) => {
  const root = newRoot()
  await using handle = await fs.promises.open(root)
  const synced: number[] = []
  t.mock.method(Object.getPrototypeOf(handle), 'sync', async function (this: typeof handle) {
    synced.push((await this.stat()).ino)
  })
  for (let time = 0; time < 2; time++) await makeSharedDirectory(join(root, 'a', 'b'))
  assert.deepEqual(
    synced,
    ['a/b', 'a', ''].map((path) => statSync(join(root, path)).ino),
  )
})

test('only a shared store leaves the permissions of its objects to the umask', {
  skip: process.platform === 'win32',
}, async () => {
  for (const isShared of [false, true]) {
    const root = newRoot()
    await using store = new DirectoryObjectStore(root, isShared ? { isShared } : {})
    await store.put('a/b', bytesSource(Buffer.of(1)))
    fs.mkdirSync(join(root, 'plain'))
    writeFileSync(join(root, 'plain/file'), '')
    const modeOf = (path: string): number => statSync(join(root, path)).mode & 0o777
    assert.deepEqual([modeOf('a'), modeOf('a/b')], isShared ? [modeOf('plain'), modeOf('plain/file')] : [0o700, 0o600])
  }
})

test('a put fsyncs its content before the object exists, and then each directory up to the root', {
  skip: process.platform === 'win32',
}, async (t) => {
  const root = newRoot()
  await using handle = await fs.promises.open(root)
  const synced: string[] = []
  const sync = t.mock.method(Object.getPrototypeOf(handle), 'sync', async function (this: typeof handle) {
    synced.push(`${(await this.stat()).ino} ${fs.existsSync(join(root, 'a/b/c'))}`)
  })
  await using store = new DirectoryObjectStore(root)
  await store.put('a/b/c', bytesSource(Buffer.from('x')))
  assert.deepEqual(
    synced,
    ['a/b/c', 'a/b', 'a', ''].map((path, index) => `${statSync(join(root, path)).ino} ${index > 0}`),
  )

  sync.mock.mockImplementation(() => Promise.reject(Object.assign(new Error('No space'), { code: 'ENOSPC' })))
  await assert.rejects(store.put('d', bytesSource(Buffer.from('x'))), { failure: 'full' })
  assert.deepEqual([fs.existsSync(join(root, 'd')), readdirSync(join(root, '~uploads'))], [false, []])
})

test('an I/O error is not taken for a missing object, in a listing or a deletion', async (t) => {
  await using store = new DirectoryObjectStore(newRoot())
  await store.put('a/b', bytesSource(Buffer.from('x')))
  const fail = () => Promise.reject(Object.assign(new Error('I/O error'), { code: 'EIO' }))
  t.mock.method(fs.promises, 'readdir', fail, { times: 1 })
  await assert.rejects(store.list(''), { failure: 'unavailable' })
  t.mock.method(fs.promises, 'unlink', fail, { times: 1 })
  await assert.rejects(store.delete(['a/b']), { failure: 'unavailable' })
  t.mock.method(fs.promises, 'stat').mock.mockImplementationOnce(fail, 1)
  await assert.rejects(store.list(''), { failure: 'unavailable' })
})

test('the lock file outlasts the uploads, and a file that NFS has deleted is not listed', async () => {
  const root = newRoot()
  await using store = new DirectoryObjectStore(root)
  await store.put('a', bytesSource(Buffer.from('x')))
  for (const name of ['~uploads/.lock', '.nfs0000000a1b']) writeFileSync(join(root, name), '')
  await store.removeUploads({ beganBeforeMs: Number.POSITIVE_INFINITY })
  assert.deepEqual([readdirSync(join(root, '~uploads')), (await store.list('')).length], [['.lock'], 1])
})
