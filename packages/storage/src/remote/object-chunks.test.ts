import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Deferred, deferred } from '@ottla/base'
import { type ObjectPart, type ObjectRange, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { CHUNK_BYTES, ObjectChunks } from './object-chunks.ts'

/** A store whose responses the test controls. */
function fixture({ chunksMax = 8, readsMax = 3, waitingMax = 2 } = {}) {
  const requests: { readonly position: number; readonly response: Deferred<ObjectPart> }[] = []
  const contents: Buffer[] = []
  const get = (_: string, { position }: ObjectRange): Promise<ObjectPart> => {
    const response = deferred<ObjectPart>()
    requests.push({ position, response })
    return response.promise
  }
  const chunks = new ObjectChunks({
    store: { get },
    clock: new FakeTime(),
    bytesMax: chunksMax * CHUNK_BYTES,
    readsMax: () => readsMax,
    waitingMax,
  })
  const object = { key: 'a', bytes: 20 * CHUNK_BYTES }
  const time = new FakeTime()
  const respond = async (index: number): Promise<void> => {
    await time.settle()
    const { position, response: waiting } = requests[index]!
    const content = Buffer.alloc(CHUNK_BYTES, position / CHUNK_BYTES + 1)
    contents.push(content)
    waiting.resolve({ content, size: object.bytes, version: '1' })
  }
  const read = async (position: number, bytes = 10): Promise<number[]> => {
    const into = Buffer.alloc(bytes)
    await chunks.read(object, into, position)
    return [...new Set(into)]
  }
  return {
    time,
    requests,
    contents,
    respond,
    read,
    positions: () => requests.map(({ position }) => position / CHUNK_BYTES),
  }
}

test('concurrent readers of a chunk share one request, and later readers are served from the cache', async () => {
  const { read, respond, positions } = fixture()
  const reads = [read(5), read(9)]
  await respond(0)
  assert.deepEqual(await Promise.all(reads), [[1], [1]])
  assert.deepEqual(await read(100), [1])
  assert.deepEqual(positions(), [0])
})

test('a read across a chunk boundary returns the bytes of both chunks', async () => {
  const { read, respond } = fixture()
  const reading = read(CHUNK_BYTES - 5)
  await respond(0)
  await respond(1)
  assert.deepEqual(await reading, [1, 2])
})

test('limits the number of concurrent and queued requests, and rejects further reads', async () => {
  const { read, respond, positions } = fixture({ readsMax: 1, waitingMax: 1 })
  const [first, second] = [read(0), read(10 * CHUNK_BYTES)]
  await assert.rejects(read(15 * CHUNK_BYTES), (error) => {
    return error instanceof ObjectStoreError && error.failure === 'unavailable'
  })
  assert.deepEqual(positions(), [0])
  await respond(0)
  await first
  await respond(1)
  assert.deepEqual(await second, [11])
})

test('a failed request is not cached', async () => {
  const { read, respond, requests, time } = fixture()
  const failing = read(0)
  await time.settle()
  requests[0]!.response.reject(new ObjectStoreError('gone for a moment', 'unavailable'))
  await assert.rejects(failing, /for a moment/)
  const again = read(0)
  await respond(1)
  assert.deepEqual(await again, [1])
})

test('the least recently used chunks are evicted', async () => {
  const { read, respond, positions } = fixture({ chunksMax: 2 })
  for (const [index, chunk] of [0, 5, 10].entries()) {
    const reading = read(chunk * CHUNK_BYTES)
    await respond(index)
    await reading
  }
  await read(10 * CHUNK_BYTES)
  const again = read(0)
  await respond(3)
  assert.deepEqual(positions(), [0, 5, 10, 0])
  await again
})

test('the memory of an evicted chunk is freed only after its waiting readers have read it', async () => {
  const { read, respond, contents, time } = fixture({ chunksMax: 2 })
  const reads = [0, 5, 10].map((number) => read(number * CHUNK_BYTES))
  for (const index of [0, 1, 2]) await respond(index)
  assert.deepEqual(await Promise.all(reads), [[1], [6], [11]])
  await time.settle()
  assert.deepEqual(
    contents.map(({ length }) => length),
    [0, CHUNK_BYTES, CHUNK_BYTES],
  )
})

test('a read with too small an object size does not truncate the object for other readers', async () => {
  const stored = Buffer.from('records, producers')
  const get = async (_: string, { position, bytesMax }: ObjectRange) => ({
    content: stored.subarray(position, position + bytesMax),
  })
  const chunks = new ObjectChunks({
    store: { get },
    clock: new FakeTime(),
    bytesMax: CHUNK_BYTES,
    readsMax: () => 1,
    waitingMax: 1,
  })
  await chunks.read({ key: 'a', bytes: 7 }, Buffer.alloc(7), 0)
  const into = Buffer.alloc(9)
  await chunks.read({ key: 'a', bytes: stored.length }, into, 9)
  assert.equal(into.toString(), 'producers')
})

test('a chunk of a truncated object is not cached, so reads succeed once the object is restored', async () => {
  const { time, requests, respond, read } = fixture()
  const failing = assert.rejects(read(0), /shorter than/)
  await time.settle()
  requests[0]!.response.resolve({ content: Buffer.alloc(5), size: 5, version: '0' })
  await failing
  const [bytes] = await Promise.all([read(0), respond(1)])
  assert.deepEqual(bytes, [1])
})
