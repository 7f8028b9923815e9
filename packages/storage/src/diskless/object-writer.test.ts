import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { type Deferred, deferred, freeBuffer, seededRandom } from '@ottla/base'
import { type ObjectSource, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { type BatchLocation, objectKey } from '../segment/diskless-reference.ts'
import { ObjectWriter, type ObjectWriterOptions } from './object-writer.ts'

const INTERVAL_MS = 250

/** A store whose uploads the test completes manually. */
function fixture(options: Partial<ObjectWriterOptions> = {}) {
  const time = new FakeTime({ isAlone: true })
  const store = new MemoryObjectStore({ clock: time })
  const uploads: Deferred<void>[] = []
  const put = async (key: string, source: ObjectSource): Promise<string> => {
    const upload = deferred<void>()
    uploads.push(upload)
    await upload.promise
    return await store.put(key, source)
  }
  const cached = new Map<string, Buffer>()
  const writer = new ObjectWriter({
    store: { put },
    clock: time,
    timers: time,
    clusterId: () => 'cluster',
    brokerId: 7,
    writer: 'AAAAAAAAAAAAAAAAAAAAAA',
    intervalMs: () => INTERVAL_MS,
    objectBytesMax: () => 1_000,
    uploadsMax: 2,
    bytesMax: 10_000,
    stored: (key, chunks) => void cached.set(key, Buffer.concat(chunks)),
    ...options,
  })
  const outcomes: string[] = []
  const locations = new Map<string, BatchLocation | Error>()
  const add = (text: string, partition = 0): boolean => {
    const onResult = (outcome: BatchLocation | Error): void => {
      outcomes.push(text)
      locations.set(text, outcome)
    }
    return writer.add({ partition: `${partition}`, bytes: Buffer.from(text), onResult })
  }
  const read = async (text: string): Promise<string> => {
    const { object, position, size } = locations.get(text) as BatchLocation
    const key = objectKey('cluster', object)
    const { content } = await store.get(key, { position: 0, bytesMax: 1_000_000 })
    assert.equal(content.length, object.bytes)
    assert.deepEqual(cached.get(key), content)
    return content.subarray(position, position + size).toString()
  }
  return { time, store, uploads, writer, outcomes, locations, add, read }
}

describe('ObjectWriter', () => {
  test('an object counts as referenced by each of its partitions from the start of its upload', async () => {
    const { time, writer, add } = fixture()
    for (const partitions of [
      [0, 1],
      [1, 2],
    ]) {
      for (const partition of partitions) add('a', partition)
      await time.run(INTERVAL_MS)
    }
    assert.deepEqual(
      writer.stillReferenced((partition) => (partition === '0' ? 1 : 0)),
      [
        { from: 0, to: 2 },
        { from: 1, to: 2 },
      ],
    )
  })

  test('the batches of one flush interval are uploaded as one object, grouped by partition', async () => {
    const { time, store, uploads, writer, outcomes, add, read } = fixture()
    for (const [text, partition] of [
      ['a1', 0],
      ['b1', 1],
      ['a2', 0],
      ['c1', 2],
      ['b2', 1],
    ] as const)
      add(text, partition)
    await time.run(INTERVAL_MS - 1)
    assert.equal(uploads.length, 0)
    await time.run(1)
    uploads[0]!.resolve()
    await time.settle()
    assert.deepEqual(outcomes, ['a1', 'a2', 'b1', 'b2', 'c1'])
    for (const text of outcomes) assert.equal(await read(text), text)
    const objects = await store.list('')
    assert.deepEqual(
      objects.map(({ key }) => key),
      ['diskless/cluster/7/AAAAAAAAAAAAAAAAAAAAAA/0000000000'],
    )
    const { content } = await store.get(objects[0]!.key, { position: 0, bytesMax: 1_000 })
    assert.equal(content.toString(), 'a1a2b1b2c1')
    assert.equal(writer.heldBytes, 0)
    assert.equal(time.pendingTimers, 0)
  })

  test('a full object is uploaded without waiting for the flush interval', async () => {
    const { time, uploads, add } = fixture()
    add('a'.repeat(999))
    await time.settle()
    assert.equal(uploads.length, 0)
    add('b')
    assert.equal(uploads.length, 1)
    await time.run(INTERVAL_MS)
    assert.equal(uploads.length, 1, 'nothing is left for another object')
  })

  test('batches complete in order per partition even if uploads finish out of order, without blocking other partitions', async () => {
    const { time, uploads, writer, outcomes, add } = fixture()
    add('a1', 0)
    await time.run(INTERVAL_MS)
    add('a2', 0)
    add('b1', 1)
    await time.run(INTERVAL_MS)
    uploads[1]!.resolve()
    await time.settle()
    assert.deepEqual(outcomes, ['b1'])
    assert.equal(writer.completedNumber, 0)
    uploads[0]!.resolve()
    await time.settle()
    assert.deepEqual(outcomes, ['b1', 'a1', 'a2'])
    assert.equal(writer.completedNumber, 2)
  })

  test('a failed upload fails only the batches that it contains, in append order', async () => {
    const { time, uploads, writer, outcomes, locations, add, read } = fixture()
    add('a1')
    await time.run(INTERVAL_MS)
    add('a2')
    await time.run(INTERVAL_MS)
    uploads[1]!.resolve()
    const error = new ObjectStoreError('busy', 'unavailable')
    uploads[0]!.reject(error)
    await time.settle()
    assert.deepEqual(outcomes, ['a1', 'a2'])
    assert.equal(locations.get('a1'), error)
    const { objects, failedObjects, bytes } = writer.traffic
    assert.deepEqual([objects.value, failedObjects.value, bytes.value], [1, 1, 2])
    assert.equal(await read('a2'), 'a2')
  })

  test('while the store is slow, the writer uploads larger objects instead of more objects', async () => {
    const { time, store, uploads, outcomes, add } = fixture({ uploadsMax: 1 })
    add('first')
    await time.run(INTERVAL_MS)
    for (let index = 1; index < 20; index++) {
      add(`${index}`)
      await time.run(INTERVAL_MS / 10)
    }
    assert.equal(uploads.length, 1)
    uploads[0]!.resolve()
    await time.settle()
    uploads[1]!.resolve()
    await time.settle()
    assert.equal(outcomes.length, 20)
    assert.equal((await store.list('')).length, 2)
  })

  test('a hung upload blocks its partition until a hedged request succeeds', async () => {
    const { time, uploads, outcomes, add } = fixture()
    add('a1')
    await time.run(INTERVAL_MS)
    add('a2')
    await time.run(INTERVAL_MS)
    uploads[1]!.resolve()
    await time.run(1_000)
    assert.deepEqual(outcomes, [])
    uploads[2]!.resolve()
    await time.settle()
    assert.deepEqual(outcomes, ['a1', 'a2'])
  })

  test('pending bytes are bounded, but a single batch of any size is accepted', async () => {
    const { time, uploads, writer, add } = fixture({ bytesMax: 100 })
    assert.equal(add('a'.repeat(300)), true)
    assert.equal(add('b'), false)
    await time.run(INTERVAL_MS)
    assert.equal(writer.heldBytes, 300)
    uploads[0]!.resolve()
    await time.settle()
    assert.equal(add('b'), true)
  })

  test('producers are paused while too many bytes are pending, and resume once those bytes are uploaded', async () => {
    const { time, uploads, writer, add } = fixture({ bytesMax: 100 })
    add('a'.repeat(99))
    assert.equal(writer.whenWritable, null)
    add('b')
    let hasCapacity = false
    writer.whenWritable!.then(() => {
      hasCapacity = true
    })
    await time.run(INTERVAL_MS)
    assert.equal(hasCapacity, false)
    uploads[0]!.resolve()
    await time.settle()
    assert.deepEqual([hasCapacity, writer.whenWritable], [true, null])
  })

  test('a hedged upload that outlives its chunks ends without replacing the object', async () => {
    const { time, store, uploads, outcomes, add } = fixture({ stored: (_, [chunk]) => freeBuffer(chunk!) })
    add('a1')
    await time.untilTrue(() => uploads.length === 2)
    for (const upload of uploads.toReversed()) {
      upload.resolve()
      await time.settle()
    }
    const [object] = await store.list('')
    const { content } = await store.get(object!.key, { position: 0, bytesMax: 100 })
    assert.deepEqual([outcomes, content.toString()], [['a1'], 'a1'])
  })

  test('close uploads the buffered batches, and waits until all uploads have finished', async () => {
    const { time, uploads, writer, outcomes, add } = fixture({ uploadsMax: 1 })
    add('a1')
    await time.run(INTERVAL_MS)
    add('a2')
    let isOver = false
    const end = writer[Symbol.asyncDispose]().then(() => {
      isOver = true
    })
    for (const upload of [0, 1]) {
      await time.settle()
      assert.equal(isOver, false)
      uploads[upload]!.resolve()
    }
    await time.until(end)
    assert.deepEqual(outcomes, ['a1', 'a2'])
    await fixture().writer[Symbol.asyncDispose]()
  })

  test('under random store faults, each batch completes once, in order, and at the reported location', async () => {
    await eachSeed({ file: import.meta.url, count: 50 }, async (seed) => {
      const random = seededRandom(seed)
      const w = fixture({ uploadsMax: 1 + random.below(4), bytesMax: 3_000 })
      const added: string[][] = [[], [], []]
      for (let index = 0; index < 200; index++) {
        const partition = random.below(3)
        const text = `${partition} ${index} `.padEnd(random.below(300), '.')
        if (w.add(text, partition)) added[partition]!.push(text)
        await w.time.run(random.below(60))
        const upload = w.uploads[random.below(w.uploads.length + 1)]
        if (random.below(10) === 0) upload?.reject(new ObjectStoreError('busy', 'unavailable'))
        else if (random.below(3) > 0) upload?.resolve()
      }
      const end = w.writer[Symbol.asyncDispose]()
      await w.time.untilTrue(() => {
        for (const upload of w.uploads) upload.resolve()
        return w.writer.heldBytes === 0
      })
      await w.time.until(end)
      for (const partition of [0, 1, 2]) {
        assert.deepEqual(
          w.outcomes.filter((text) => text.startsWith(`${partition} `)),
          added[partition],
        )
      }
      for (const [text, location] of w.locations)
        if (!(location instanceof Error)) assert.equal(await w.read(text), text)
      assert.equal(w.time.pendingTimers, 0)
    })
  })
})
