/** Both sides run in this thread, on real files. packages/config/src/upload-thread.test.ts runs the real thread. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import fs, { fstatSync, mkdtempSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'

import { deferred } from '../../deferred.ts'
import { NodeDisk } from '../../disk/node-disk.ts'
import { FakeTime } from '../../testing/fake-time.ts'
import { MemoryLogger } from '../../testing/memory-logger.ts'
import { MemoryObjectStore } from '../../testing/memory-object-store.ts'
import { END_MS_MAX } from '../bucket/bucket-api.ts'
import { PART_BYTES } from '../bucket/part-buffers.ts'
import { type ObjectSource, ObjectSourceError, type ObjectStore, ObjectStoreError } from '../object-store.ts'
import { REST_BYTES_MAX, serveUploads, ThreadedUploads } from './threaded-uploads.ts'
import type { UploadRequest, UploadResponse, UploadStart } from './upload-messages.ts'

const BYTES = PART_BYTES + 1
const CONTENT = Buffer.alloc(BYTES + 100, 'a segment, ')
const REST = Buffer.from('its indexes')

function fixture(t: TestContext, { put, canStart = true }: { put?: ObjectStore['put']; canStart?: boolean } = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-uploads-'))
  const path = join(directory, 'segment')
  writeFileSync(path, CONTENT)
  const file = new NodeDisk().open(path)
  t.after(() => {
    file.close()
    rmSync(directory, { recursive: true })
  })
  const onLoop = new MemoryObjectStore()
  const inThread = new MemoryObjectStore()
  // The two are one bucket for a reader, and are separate to show who has stored an object.
  const getOwn = onLoop.get.bind(onLoop)
  onLoop.get = (key, range) => inThread.get(key, range).catch(() => getOwn(key, range))
  const logger = new MemoryLogger()
  const started = deferred<UploadStart>()
  const thread = {
    starts: 0,
    hasExited: false,
    keepsProcess: false,
    requests: [] as UploadRequest['kind'][],
    receive: (_request: UploadRequest) => {},
    respond: (_response: UploadResponse) => {},
    fail: (_error: Error) => {},
    timeOut: () => {},
    exit: async (): Promise<void> => {},
  }
  const store = new ThreadedUploads(onLoop, {
    logger,
    timers: {
      after: (delayMs, run) => {
        assert.equal(delayMs, END_MS_MAX)
        thread.timeOut = run
        return { cancel() {} }
      },
    },
    startThread: ({ onMessage, onFailure }) => {
      if (!canStart) throw new Error('no threads')
      thread.starts++
      thread.fail = onFailure
      const host = { data: null, post: onMessage, onMessage: (_message: unknown) => {} }
      serveUploads(host, Promise.resolve(put === undefined ? inThread : { put }))
      thread.receive = host.onMessage
      thread.respond = onMessage
      return {
        post: (message) => {
          thread.requests.push((message as UploadRequest).kind)
          started.resolve(message as UploadStart)
          host.onMessage(message)
        },
        keepProcess() {
          thread.keepsProcess = true
        },
        async [Symbol.asyncDispose]() {
          await thread.exit()
          thread.hasExited = true
        },
      }
    },
  })
  const sourceOf = (bytes = BYTES, rest = REST): ObjectSource => {
    const whole = Buffer.concat([CONTENT.subarray(0, bytes), rest])
    return { size: whole.length, start: { file, bytes }, read: async (into, at) => whole.copy(into, 0, at) }
  }
  return { store, onLoop, inThread, logger, thread, path, file, sourceOf, started: started.promise }
}

async function keysOf(store: ObjectStore): Promise<string[]> {
  return (await store.list('')).map(({ key }) => key)
}

async function assertStored(store: ObjectStore, key: string): Promise<void> {
  const { content } = await store.get(key, { position: 0, bytesMax: 2 * BYTES })
  assert.ok(content.equals(Buffer.concat([CONTENT.subarray(0, BYTES), REST])))
}

function isOpen(descriptor: number): boolean {
  try {
    return fstatSync(descriptor).size === CONTENT.length
  } catch {
    return false
  }
}

const untilAborted: ObjectStore['put'] = async (_key, _source, options) => {
  const aborted = deferred<string>()
  const signal = options!.signal!
  signal.throwIfAborted()
  signal.addEventListener('abort', () => aborted.reject(signal.reason))
  return await aborted.promise
}

test('one thread uploads the start of each large file with the rest of its source, and the file is closed', async (t) => {
  const { store, onLoop, inThread, thread, sourceOf, started } = fixture(t)
  const version = await store.put('a', sourceOf())
  await store.put('b', sourceOf())
  await assertStored(inThread, 'a')
  assert.equal(version, (await inThread.get('a', { position: 0, bytesMax: 1 })).version)
  assert.deepEqual([await keysOf(inThread), await keysOf(onLoop), thread.starts], [['a', 'b'], [], 1])
  assert.equal(isOpen((await started).descriptor), false)
  await store[Symbol.asyncDispose]()
  assert.deepEqual([thread.keepsProcess, thread.hasExited, thread.requests], [true, true, ['start', 'start']])
})

test('the thread gets large indexes, even if they take a while to read', async (t) => {
  const read = Buffer.alloc(1024 * 1024)
  const { store, sourceOf } = fixture(t, { put: async (_key, source) => `${await source.read(read, BYTES)}` })
  const rest = Buffer.alloc(1024 * 1024, REST)
  const source = sourceOf(BYTES, rest)
  await store.put('a', { ...source, read: (into, at) => setImmediate().then(() => source.read(into, at)) })
  assert.ok(read.equals(rest))
})

test('the thread reads any range of the object', async (t) => {
  const pieces: string[] = []
  const put: ObjectStore['put'] = async (_key, source) => {
    for (const position of [BYTES - 4, BYTES - 2, BYTES, BYTES + 4]) {
      const into = Buffer.alloc(4)
      pieces.push(`${await source.read(into, position)} ${into}`)
    }
    return 'v'
  }
  const { store, sourceOf } = fixture(t, { put })
  await store.put('a', sourceOf())
  const end = CONTENT.toString('latin1', BYTES - 4, BYTES)
  assert.deepEqual(pieces, [`4 ${end}`, `4 ${end.slice(2)}it`, '4 its ', '4 inde'])
})

test('the thread reads only what is left of a truncated file, and does not continue with the rest', async (t) => {
  const counts: number[] = []
  const put: ObjectStore['put'] = async (_key, source) => {
    for (const position of [BYTES - 6, BYTES - 2]) counts.push(await source.read(Buffer.alloc(8), position))
    return 'v'
  }
  const { store, path, sourceOf } = fixture(t, { put })
  truncateSync(path, BYTES - 2)
  await store.put('a', sourceOf())
  assert.deepEqual(counts, [4, 0])
})

type ReadArguments = [number, Uint8Array, number, number, number, (error: Error | null, count: number) => void]

test('the thread continues a read that the kernel has ended early', async (t) => {
  const { store, inThread, sourceOf } = fixture(t)
  const { read } = fs
  t.mock.method(fs, 'read', (...[descriptor, into, at, length, position, done]: ReadArguments) =>
    read(descriptor, into, at, Math.min(length, 100_003), position, done),
  )
  await store.put('a', sourceOf())
  await assertStored(inThread, 'a')
})

test('a read that fails in the thread is repeated by the event loop, through the source', async (t) => {
  const { store, onLoop, inThread, logger, sourceOf } = fixture(t)
  t.mock.method(fs, 'read', (...[, , , , , done]: ReadArguments) => done(new Error('EIO: i/o error'), 0))
  await store.put('a', sourceOf())
  assert.deepEqual([await keysOf(inThread), await keysOf(onLoop)], [[], ['a']])
  assert.match(JSON.stringify(logger.lines), /EIO/)
})

test('a read that hangs delays only its own upload', async (t) => {
  const { store, inThread, sourceOf } = fixture(t)
  const hung = deferred<ReadArguments>()
  t.mock.method(fs, 'read', (...args: ReadArguments) => hung.resolve(args), { times: 1 })
  const delayed = store.put('a', sourceOf())
  const args = await Promise.race([hung.promise, delayed.then(() => assert.fail('The read was a blocking one'))])
  await store.put('b', sourceOf())
  assert.deepEqual(await keysOf(inThread), ['b'])
  fs.read(...args)
  await delayed
  await assertStored(inThread, 'a')
})

test('small, conditional and other uploads, and all other calls, go to the store itself', async (t) => {
  const { store, onLoop, thread, sourceOf } = fixture(t)
  const { start: _, ...withoutFile } = sourceOf()
  const version = await store.put('small', sourceOf(PART_BYTES))
  await store.put('small', sourceOf(), { ifMatch: version })
  await store.put('new', sourceOf(), { onlyIfAbsent: true })
  await store.put('long-rest', sourceOf(BYTES, Buffer.alloc(REST_BYTES_MAX + 1)))
  await store.put('no-file', withoutFile)
  await assertStored(store, 'small')
  await store.delete(['small'])
  assert.deepEqual([await keysOf(store), thread.starts], [['long-rest', 'new', 'no-file'], 0])
  assert.deepEqual(await keysOf(onLoop), await keysOf(store))
})

test('the probe and the removal of uploads are those of the store itself', async (t) => {
  const { store, onLoop } = fixture(t)
  await store.probe()
  const denied = () => Promise.reject(new ObjectStoreError('No access', 'denied'))
  Object.assign(onLoop, { probe: denied, removeUploads: denied })
  await assert.rejects(store.probe(), { failure: 'denied' })
  await assert.rejects(store.removeUploads({ beganBeforeMs: 0 }), { failure: 'denied' })
})

test('the limit of the rest does not count the file', async (t) => {
  const { store, inThread, sourceOf } = fixture(t)
  await store.put('a', sourceOf(BYTES, Buffer.alloc(REST_BYTES_MAX)))
  assert.deepEqual(await keysOf(inThread), ['a'])
})

test('disposal lets an aborted upload clean up before it ends the thread', async (t) => {
  const mayEnd = deferred<void>()
  const put: ObjectStore['put'] = (key, source, options) =>
    untilAborted(key, source, options).finally(() => mayEnd.promise)
  const { store, thread, sourceOf, started } = fixture(t, { put })
  const aborted = assert.rejects(store.put('a', sourceOf()), { failure: 'unavailable' })
  await started
  const disposing = store[Symbol.asyncDispose]()
  await setImmediate()
  assert.equal(thread.hasExited, false)
  mayEnd.resolve()
  await Promise.all([disposing, aborted])
  assert.equal(thread.hasExited, true)
})

test('a file that was renamed or replaced is uploaded through its source', async (t) => {
  const { store, onLoop, thread, path, sourceOf } = fixture(t)
  renameSync(path, `${path}.deleted`)
  await store.put('renamed', sourceOf())
  writeFileSync(path, Buffer.alloc(CONTENT.length))
  const opening = t.mock.method(fs, 'openSync')
  await store.put('replaced', sourceOf())
  assert.equal(isOpen(opening.mock.calls[0]!.result!), false)
  await assertStored(onLoop, 'renamed')
  await assertStored(onLoop, 'replaced')
  assert.equal(thread.starts, 0)
})

test('files are distinguished by inode numbers that a double cannot hold', async (t) => {
  const { store, thread, file, sourceOf } = fixture(t)
  t.mock.method(fs, 'fstatSync', (descriptor: number, options?: { bigint?: boolean }) => {
    const ino = 2n ** 60n + (descriptor === file.descriptor ? 0n : 1n)
    return { dev: 1, ino: options?.bigint ? ino : Number(ino) }
  })
  await store.put('a', sourceOf())
  assert.equal(thread.starts, 0)
})

test('the event loop repeats an upload that has failed in the thread, and reports its own failure', async (t) => {
  const put = () => Promise.reject(new ObjectStoreError('Unknown CA', 'unavailable'))
  const { store, onLoop, logger, sourceOf } = fixture(t, { put })
  await store.put('a', sourceOf())
  await assertStored(onLoop, 'a')
  t.mock.method(onLoop, 'put', () => Promise.reject(new ObjectStoreError('No access', 'denied')))
  await assert.rejects(store.put('b', sourceOf()), { failure: 'denied', message: 'No access' })
  assert.equal(logger.lines.length, 1)
  assert.match(JSON.stringify(logger.lines), /Unknown CA/)
})

test('an upload of the thread counts only if the store itself has the whole object', async (t) => {
  const { store, onLoop, logger, sourceOf } = fixture(t, { put: async () => 'a version in another bucket' })
  await onLoop.put('shorter', sourceOf(1))
  for (const key of ['absent', 'shorter']) {
    await store.put(key, sourceOf())
    await assertStored(onLoop, key)
  }
  assert.equal(logger.lines.length, 2)
  assert.match(JSON.stringify(logger.lines), /does not exist.*has stored 12 of/)
})

test('an abort reaches the upload in the thread, and the read that looks for its object', async (t) => {
  for (const step of ['put', 'get']) {
    const aborting = new AbortController()
    const wereAborted: unknown[] = []
    const abort = async ({ signal }: { signal?: AbortSignal } = {}): Promise<never> => {
      aborting.abort(new Error('too late'))
      wereAborted.push(signal?.aborted)
      throw new Error('aborted')
    }
    const { store, onLoop, sourceOf } = fixture(
      t,
      step === 'put' ? { put: (_key, _source, options) => abort(options) } : {},
    )
    onLoop.get = (_key, range) => abort(range)
    await assert.rejects(store.put('a', sourceOf(), { signal: aborting.signal }), /too late/)
    assert.deepEqual(wereAborted, [true])
  }
})

test('both sides forget an upload that has ended, and ignore a late message about it', async (t) => {
  const signals: AbortSignal[] = []
  const put: ObjectStore['put'] = async (_key, _source, options) => `${signals.push(options!.signal!)}`
  const { store, thread, sourceOf, started } = fixture(t, { put })
  const { signal } = new AbortController()
  await store.put('a', sourceOf(), { signal })
  const { id } = await started
  thread.receive({ kind: 'abort', id })
  thread.respond({ id, outcome: { version: 'late' } })
  assert.deepEqual([signals[0]!.aborted, getEventListeners(signal, 'abort')], [false, []])
})

test('a truncated file is a failure of the source', async (t) => {
  const { store, onLoop, inThread, path, file } = fixture(t)
  truncateSync(path, BYTES - 1)
  const source: ObjectSource = { size: BYTES, start: { file, bytes: BYTES }, read: (into, at) => file.read(into, at) }
  await assert.rejects(store.put('a', source), ObjectSourceError)
  assert.deepEqual([await keysOf(inThread), await keysOf(onLoop)], [[], []])
})

test("the thread's descriptor outlives the caller's until the thread has responded, and is not read afterwards", async (t) => {
  const mayEnd = deferred<void>()
  const begun = deferred<ObjectSource>()
  const put: ObjectStore['put'] = async (key, source, options) => {
    begun.resolve(source)
    return await untilAborted(key, source, options).finally(() => mayEnd.promise)
  }
  const { store, onLoop, file, sourceOf } = fixture(t, { put })
  const aborting = new AbortController()
  const uploading = store.put('a', sourceOf(), { signal: aborting.signal })
  const source = await begun.promise
  aborting.abort(new Error('too late'))
  file.close()
  const into = Buffer.alloc(9)
  await source.read(into, 0)
  assert.equal(`${into}`, 'a segment')
  mayEnd.resolve()
  await assert.rejects(uploading, /too late/)
  await assert.rejects(source.read(into, 0), /must not be read after its upload/)
  assert.deepEqual(await keysOf(onLoop), [])
})

test('after the thread has failed, the event loop performs its uploads and all later ones', async (t) => {
  const { store, onLoop, logger, thread, sourceOf, started } = fixture(t, { put: untilAborted })
  const uploading = store.put('a', sourceOf())
  await started
  thread.fail(new Error('out of memory'))
  await uploading
  await store.put('b', sourceOf())
  await assertStored(onLoop, 'a')
  assert.deepEqual([await keysOf(onLoop), thread.starts, logger.lines.length], [['a', 'b'], 1, 1])
  const threadless = fixture(t, { canStart: false })
  await threadless.store.put('a', threadless.sourceOf())
  await assertStored(threadless.onLoop, 'a')
})

test('disposal aborts the uploads, and ends a thread that does not respond', async (t) => {
  const polite = fixture(t, { put: untilAborted })
  const aborted = assert.rejects(polite.store.put('a', polite.sourceOf()), { failure: 'unavailable' })
  await polite.started
  await polite.store[Symbol.asyncDispose]()
  await aborted
  const { store, thread, sourceOf, started } = fixture(t, { put: () => deferred<string>().promise })
  const abandoned = assert.rejects(store.put('a', sourceOf()), { failure: 'unavailable' })
  const { descriptor } = await started
  const disposing = store[Symbol.asyncDispose]()
  assert.deepEqual([thread.hasExited, isOpen(descriptor)], [false, true])
  thread.timeOut()
  await Promise.all([disposing, abandoned])
  assert.deepEqual([thread.hasExited, isOpen(descriptor)], [true, false])
})

test('disposal does not wait for a thread that cannot exit, whose descriptor stays open', async (t) => {
  const { store, thread, sourceOf, started } = fixture(t, { put: () => deferred<string>().promise })
  const mayExit = deferred<void>()
  thread.exit = () => mayExit.promise
  const abandoned = assert.rejects(store.put('a', sourceOf()), { failure: 'unavailable' })
  const { descriptor } = await started
  const disposing = store[Symbol.asyncDispose]()
  thread.timeOut()
  await disposing
  assert.equal(isOpen(descriptor), true)
  mayExit.resolve()
  await abandoned
  assert.equal(isOpen(descriptor), false)
})

test('disposal waits for the exit of a thread that has responded', async (t) => {
  const { store, thread, sourceOf } = fixture(t)
  await store.put('a', sourceOf())
  thread.exit = () => setImmediate()
  await store[Symbol.asyncDispose]()
  assert.equal(thread.hasExited, true)
})

test('a store that has started no thread has the rewrite interval of its own store, and closes that', async () => {
  const closed: unknown[] = []
  for (const rewriteIntervalMs of [undefined, 7]) {
    const own = { rewriteIntervalMs, [Symbol.asyncDispose]: async () => void closed.push(rewriteIntervalMs) }
    await using store = new ThreadedUploads(own as unknown as ObjectStore, {
      startThread: () => assert.fail(),
      logger: new MemoryLogger(),
      timers: new FakeTime(),
    })
    assert.equal(store.rewriteIntervalMs, rewriteIntervalMs)
  }
  assert.deepEqual(closed, [undefined, 7])
})
