import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, type Random, seededRandom } from '@ottla/base'
import { DiskError, MemoryDisk } from '@ottla/base/disk'
import { type Connection, MemoryNetwork } from '@ottla/base/network'
import type { FileRange, MessagePart } from '@ottla/base/sending'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryFileSender } from '@ottla/base/testing/memory-file-sender.ts'
import { CorruptLogError } from '@ottla/storage'
import { RangeSending, SLICE_BYTES_MIN } from './range-sending.ts'
import {
  CACHED_MS_MAX,
  DIRECT_BYTES_MAX,
  PIECE_BYTES_MAX,
  RANGE_PIECE_BYTES,
  ResponseWriter,
} from './response-writer.ts'

const CONTENT = Buffer.from(Uint32Array.from({ length: 300_000 }, (_, index) => index).buffer)

const SLICES_BYTES_MAX = 8 * 1024 * 1024

async function fixture(random?: Random) {
  const time = new FakeTime()
  const disk = new MemoryDisk()
  const file = disk.open('/file', { create: true })
  file.write(CONTENT, 0)
  const files = new MemoryFileSender(random && { random })
  const sends = new RangeSending({ files, slicesBytesMax: SLICES_BYTES_MAX })
  const network = new MemoryNetwork({ timers: time })
  const events: string[] = []
  let writer!: ResponseWriter
  const accept = (socket: Connection): void => {
    writer = new ResponseWriter({
      socket,
      sends,
      clock: time,
      scheduler: time.scheduler,
      isEncrypted: false,
      aborted: (reason) => events.push(reason),
    })
    socket.handlers = { onData: () => {}, onClose: () => writer.close() }
  }
  await network.join('broker').listen({ host: 'broker', port: 1, accept })
  const client = await time.until(network.join('client').connect({ host: 'broker', port: 1, timeoutMs: 1000 }))
  const pieces: Buffer[] = []
  client.handlers = { onData: (bytes) => pieces.push(Buffer.from(bytes)), onClose: () => events.push('closed') }
  /** Like a real range, it may accept fewer bytes than it has read. */
  const range = (position = 0, length = CONTENT.length): FileRange & { revocation: string | null } => {
    let next = position
    const accepted = (bytes: number): number => {
      const count = random?.below(4) === 0 ? 1 + random.below(bytes) : bytes
      next += count
      return count
    }
    return {
      file,
      position,
      length,
      batchBytesMax: 1024,
      cachedMs: Number.NEGATIVE_INFINITY,
      revocation: null,
      onRevoked: null,
      readCached: (into) => accepted(file.readSync(into, next)),
      read: async (into) => accepted(await file.read(into, next)),
    }
  }
  const write = (...parts: MessagePart[]): void => {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0)
    writer.write(parts, bytes, () => events.push('released'))
  }
  return { time, disk, files, sends, writer, client, events, range, write, received: () => Buffer.concat(pieces) }
}

for (const way of ['sendfile', 'copy', 'disk'] as const) {
  test(`buffers and ranges arrive in order by ${way}, and the connection ends after them`, async () => {
    const { time, files, sends, writer, events, range, write, received } = await fixture(seededRandom(way))
    files.isEncrypting = way === 'copy'
    files.isCold = way === 'disk'
    const [head, large] = [Buffer.from('head'), CONTENT.subarray(1, DIRECT_BYTES_MAX + 2)]
    write(head, range(5, 700_000), head, range(), large)
    write(head)
    writer.end()
    await time.settle()
    const expected = Buffer.concat([head, CONTENT.subarray(5, 700_005), head, CONTENT, large, head])
    assert.ok(received().equals(expected))
    assert.deepEqual(events, ['released', 'released', 'closed'])
    const { sendfile, copy, disk } = sends.rangeBytes
    assert.equal(sendfile.value + copy.value + disk.value, 700_000 + CONTENT.length)
    assert.ok(sends.rangeBytes[way].value > CONTENT.length / 4)
    assert.equal(writer.bufferedBytes, 0)
  })
}

test('a stalled reader keeps its range, and pages that were evicted meanwhile are not sent on the event loop', async () => {
  const { time, files, writer, client, events, range, write, received } = await fixture()
  client.pause()
  write(range())
  await time.run(CACHED_MS_MAX + 1)
  assert.deepEqual(events, [])
  assert.ok(writer.bufferedBytes > CONTENT.length / 2)
  const { sentBytes } = files
  files.isCold = true
  client.resume()
  await time.settle()
  assert.ok(received().equals(CONTENT))
  assert.deepEqual([events, files.sentBytes], [['released'], sentBytes])
})

for (const when of ['before', 'while']) {
  test(`a range that is revoked ${when} it is sent closes the connection, and is released`, async () => {
    const { time, client, events, range, write, received } = await fixture()
    const revoked = range()
    client.pause()
    if (when === 'before') revoked.revocation = 'revoked'
    write(revoked)
    await time.settle()
    revoked.revocation = 'revoked'
    revoked.onRevoked!()
    write(Buffer.from('next'))
    client.resume()
    await time.settle()
    assert.deepEqual(events, ['revoked', 'released', 'released', 'closed'])
    assert.ok(received().length < CONTENT.length && received().equals(CONTENT.subarray(0, received().length)))
  })
}

for (const error of [new DiskError('Cannot read', 'EIO'), new CorruptLogError('Its CRC is wrong')]) {
  test(`a ${error.name} closes the connection, and nothing of its piece is sent`, async () => {
    const { time, sends, events, range, write, received } = await fixture()
    write({ ...range(), readCached: () => null, read: () => Promise.reject(error) })
    await time.settle()
    assert.deepEqual([events, received().length], [['they cannot be read', 'released', 'closed'], 0])
    assert.ok(hasAllSlices(sends))
  })
}

test('a stalled reader gets the rest of a piece as it was checked, although the file has changed', async () => {
  const { time, disk, client, range, write, received } = await fixture()
  client.pause()
  write(range(0, RANGE_PIECE_BYTES))
  await time.settle()
  disk.open('/file').write(Buffer.alloc(RANGE_PIECE_BYTES), 0)
  client.resume()
  await time.settle()
  assert.ok(received().equals(CONTENT.subarray(0, RANGE_PIECE_BYTES)))
})

test('a range is not released while the thread pool reads it, even if the connection has closed', async () => {
  const { time, files, client, events, range, write } = await fixture()
  const reading = deferred<number>()
  files.isCold = true
  write({ ...range(), read: () => reading.promise })
  await time.settle()
  client.reset()
  await time.settle()
  assert.deepEqual(events, ['closed'])
  reading.reject(new DiskError('The file was truncated', 'EIO'))
  await time.settle()
  assert.deepEqual(events, ['closed', 'released'])
})

test('a turn sends a bounded number of bytes over all connections, and each connection gets its share', async () => {
  const time = new FakeTime()
  const sends = new RangeSending({ files: null })
  const response = Array.from({ length: 20 }, () => CONTENT)
  const sent = Array.from({ length: 50 }, () => ({ bytes: 0 }))
  for (const own of sent) {
    const write = (parts: readonly Uint8Array[]): void => {
      for (const { length } of parts) own.bytes += length
      time.stall(0.25)
    }
    const socket = { bufferedBytes: 0, write } as unknown as Connection
    new ResponseWriter({
      socket,
      sends,
      clock: time,
      scheduler: time.scheduler,
      isEncrypted: false,
      aborted: () => {},
    }).write(response, 20 * CONTENT.length)
  }
  for (let [turn, before] = [0, 0]; turn < 120; turn++) {
    time.turn()
    await new Promise(setImmediate)
    const total = sent.reduce((sum, { bytes }) => sum + bytes, 0)
    assert.ok(total > before && total - before <= PIECE_BYTES_MAX.plain)
    before = total
  }
  const shares = sent.map(({ bytes }) => bytes)
  assert.ok(Math.min(...shares) >= Math.max(...shares) / 2, `${shares}`)
})

for (const way of ['sendfile', 'copy', 'disk'] as const) {
  test(`a response is released only when nothing needs its bytes any more, if ranges go by ${way}`, async () => {
    for (let seed = 0; seed < 4; seed++) {
      const random = seededRandom(seed)
      const { time, files, sends, writer, client, range, received } = await fixture(random)
      Object.assign(files, { isEncrypting: way === 'copy', isCold: way === 'disk' })
      const expected: Buffer[] = []
      const released: number[] = []
      for (let response = 0; response < 12; response++) {
        const spans = [0, 1, 2].map(() => [random.below(1000), 1 + random.below(random.below(3) === 0 ? 400_000 : 50)])
        const contents = spans.map(([at, length]) => CONTENT.subarray(at, at! + length!))
        const parts = spans.map((span, index) =>
          random.below(3) === 0 ? range(...span) : Buffer.from(contents[index]!),
        )
        expected.push(...contents)
        // The owner reuses its buffers at once, and so does the next user of a slice.
        writer.write(parts, Buffer.concat(contents).length, () => {
          released.push(response)
          for (const part of parts) part instanceof Buffer ? part.fill(0) : Object.assign(part, { file: null })
        })
        client[random.below(2) === 0 ? 'pause' : 'resume']()
        await time.run(random.below(2 * CACHED_MS_MAX))
        const others = [SLICE_BYTES_MIN, 256 * 1024, 1024 * 1024].map((bytes) => sends.slices.take(bytes).fill(0))
        for (const slice of others) sends.slices.give(slice)
      }
      client.resume()
      await time.settle()
      assert.ok(received().equals(Buffer.concat(expected)), `seed ${seed}`)
      assert.deepEqual([released.toSorted((a, b) => a - b), writer.bufferedBytes], [[...Array(12).keys()], 0])
      assert.ok(hasAllSlices(sends))
    }
  })
}

/** Whether no slice is in use. */
function hasAllSlices({ slices }: RangeSending): boolean {
  const largest = 1024 * 1024
  return Array.from({ length: SLICES_BYTES_MAX / largest }, () => slices.take(largest)).at(-1)!.length === largest
}

for (const when of ['before', 'after']) {
  test(`any range that is revoked ${when} its response is queued closes the connection, and none of it is sent`, async () => {
    for (const chosen of [0, 1, 2]) {
      const { time, client, events, range, write, received } = await fixture()
      const ranges = [range(), range(), range()]
      client.pause()
      write(CONTENT)
      await time.settle()
      if (when === 'before') ranges[chosen]!.revocation = 'revoked'
      write(...ranges)
      ranges[chosen]!.revocation = 'revoked'
      if (when === 'after') ranges[chosen]!.onRevoked!()
      client.resume()
      await time.settle()
      assert.deepEqual(events.toSorted(), ['closed', 'released', 'released', 'revoked'])
      assert.ok(received().length <= CONTENT.length)
    }
  })
}

test('bytes that the thread pool has read are not sent if their range was revoked meanwhile', async () => {
  const { time, files, sends, events, range, write, received } = await fixture()
  const reading = deferred<number>()
  const revoked = { ...range(), read: () => reading.promise }
  files.isCold = true
  write(revoked)
  await time.settle()
  revoked.revocation = 'revoked'
  revoked.onRevoked!()
  await time.settle()
  assert.deepEqual(events, ['revoked', 'closed'])
  reading.resolve(100)
  await time.settle()
  assert.deepEqual([events.at(-1), received().length, sends.rangeBytes.disk.value], ['released', 0, 0])
  assert.ok(hasAllSlices(sends))
})

test('a response for a closed connection is released, and nothing counts as buffered', async () => {
  const { time, writer, client, events, range, write } = await fixture()
  client.pause()
  write(range(), CONTENT)
  await time.settle()
  client.reset()
  await time.settle()
  write(range())
  write(Buffer.from('small'))
  assert.deepEqual([events.toSorted(), writer.bufferedBytes], [['closed', 'released', 'released', 'released'], 0])
})

test('bytes that bypass the socket count as taken, so that a reader of ranges is not closed as stalled', () => {
  const time = new FakeTime()
  const file = new MemoryDisk().open('/file', { create: true })
  file.write(CONTENT, 0)
  const sends = new RangeSending({ files: new MemoryFileSender() })
  const socket = { bufferedBytes: 0, takenBytes: 7, write() {} } as unknown as Connection
  const writer = new ResponseWriter({
    socket,
    sends,
    clock: time,
    scheduler: time.scheduler,
    isEncrypted: false,
    aborted: () => {},
  })
  const range = { file, position: 0, length: 100, batchBytesMax: 100, cachedMs: 0, revocation: null }
  writer.write([Buffer.from('head'), { ...range, readCached: () => 100 } as unknown as FileRange], 104)
  time.turn()
  assert.deepEqual([writer.takenBytes, writer.bufferedBytes], [111, 0])
})

for (const [batchBytesMax, pieceBytes] of [
  [1024, RANGE_PIECE_BYTES],
  [100_000, 200_000],
  [700_000, 700_000],
  [1_100_000, 1024 * 1024],
] as const) {
  test(`a range with batches of ${batchBytesMax} bytes is read in pieces of ${pieceBytes}`, async () => {
    const { time, sends, files, range } = await fixture()
    files.isEncrypting = true
    const sizes: number[] = []
    const write = ([piece]: Buffer[]) => void sizes.push(piece!.length)
    const socket = { write, bufferedBytes: 1 } as unknown as Connection
    const writer = new ResponseWriter({
      socket,
      sends,
      clock: time,
      scheduler: time.scheduler,
      isEncrypted: true,
      aborted: assert.fail,
    })
    writer.write([{ ...range(), batchBytesMax }], CONTENT.length)
    await time.settle()
    assert.deepEqual([sizes, sends.slices.usedBytes >= pieceBytes], [[pieceBytes], true])
  })
}

test('the response of a broker is sent before that of a client that has waited longer', async () => {
  const { time, sends } = await fixture()
  const order: string[] = []
  for (const [name, options] of [
    ['client', {}],
    ['broker', { isOfBroker: () => true }],
  ] as const) {
    const socket = { write: () => void order.push(name), bufferedBytes: 1 } as unknown as Connection
    const writer = new ResponseWriter({
      socket,
      sends,
      clock: time,
      scheduler: time.scheduler,
      isEncrypted: false,
      aborted: assert.fail,
      ...options,
    })
    writer.write([CONTENT], CONTENT.length)
  }
  await time.settle()
  assert.deepEqual(order, ['broker', 'client'])
})
