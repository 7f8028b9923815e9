import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { FrameReader, FrameSizeError } from './frame-reader.ts'

function framed(...bodies: Buffer[]): Buffer {
  return Buffer.concat(
    bodies.flatMap((body) => {
      const size = Buffer.alloc(4)
      size.writeInt32BE(body.length)
      return [size, body]
    }),
  )
}

function readIn(chunks: Buffer[], bytesMax = 1000): Buffer[] {
  const frames: Buffer[] = []
  const reader = new FrameReader({ bytesMax, onFrame: (frame) => frames.push(frame) })
  for (const chunk of chunks) {
    const lent = Buffer.from(chunk)
    reader.push(lent)
    lent.fill(0xee)
  }
  return frames
}

test('frames are parsed regardless of chunk boundaries, and stay valid after the input buffer is reused', async () => {
  const bodies = fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 6 })
  await fc.assert(
    fc.property(bodies, fc.integer({ min: 1, max: 50 }), (arrays, step) => {
      const expected = arrays.map((array) => Buffer.from(array))
      const stream = framed(...expected)
      const chunks: Buffer[] = []
      for (let at = 0; at < stream.length; at += step) chunks.push(stream.subarray(at, at + step))
      assert.deepEqual(readIn(chunks), expected)
    }),
    { numRuns: 200 },
  )
})

test("bytes read directly into a frame's buffer are not copied, regardless of chunk boundaries", async () => {
  const bodies = fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 6 })
  await fc.assert(
    fc.property(bodies, fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1 }), (arrays, steps) => {
      const expected = arrays.map((array) => Buffer.from(array))
      const stream = framed(...expected)
      const frames: Buffer[] = []
      const reader = new FrameReader({ bytesMax: 1000, onFrame: (frame) => frames.push(frame) })
      for (let at = 0, turn = 0; at < stream.length; turn++) {
        const { readTarget } = reader
        const buffer = readTarget ?? Buffer.alloc(50)
        const bytes = buffer.subarray(0, stream.copy(buffer, 0, at, at + steps[turn % steps.length]!))
        reader.push(bytes)
        if (readTarget === null) buffer.fill(0xee)
        at += bytes.length
      }
      assert.deepEqual(frames, expected)
    }),
    { numRuns: 200 },
  )
})

test('a frame that exceeds the initial allocation is read completely', () => {
  const body = Buffer.alloc(20 * 1024 * 1024, 7)
  const stream = framed(body)
  const chunks = [stream.subarray(0, 3), stream.subarray(3, 9_000_000), stream.subarray(9_000_000)]
  assert.ok(readIn(chunks, body.length)[0]!.equals(body))
})

test('a frame of the maximum size is read, and a larger one is rejected before its body arrives', () => {
  assert.equal(readIn([framed(Buffer.alloc(10))], 10).length, 1)
  assert.throws(() => readIn([framed(Buffer.alloc(11)).subarray(0, 4)], 10), FrameSizeError)
  assert.throws(() => readIn([Buffer.from([0xff, 0xff, 0xff, 0xff])]), FrameSizeError)
})

test('consecutive frames can reuse the same buffer', () => {
  let memory = Buffer.alloc(0)
  const frames: string[] = []
  const reader = new FrameReader({
    bytesMax: 1000,
    memory: (bytes) => {
      if (memory.length < bytes) memory = Buffer.alloc(bytes * 2)
      return memory
    },
    onFrame: (frame) => frames.push(frame.toString()),
  })
  const bodies = ['first', 'a longer one', '', 'last']
  const stream = framed(...bodies.map((body) => Buffer.from(body)))
  for (let at = 0; at < stream.length; at += 7) reader.push(stream.subarray(at, at + 7))
  assert.deepEqual(frames, bodies)
})

test('a frame that outgrows its buffer keeps the bytes that were already read', () => {
  const lent: Buffer[] = []
  const body = Buffer.alloc(20 * 1024 * 1024, 'growing')
  const reader = new FrameReader({
    bytesMax: body.length,
    memory: (bytes) => {
      if ((lent.at(-1)?.length ?? 0) < bytes) lent.push(Buffer.alloc(bytes))
      return lent.at(-1)!
    },
    onFrame: (frame) => assert.ok(frame.equals(body)),
  })
  const stream = framed(body)
  for (let at = 0; at < stream.length; at += 3_000_000) reader.push(stream.subarray(at, at + 3_000_000))
  assert.ok(lent.length > 1)
  reader.push(stream)
  reader.push(stream.subarray(0, 4))
  for (let at = 4; at < stream.length;) {
    const target = reader.readTarget!
    assert.ok(target.length > 0)
    const count = stream.copy(target, 0, at)
    reader.push(target.subarray(0, count))
    at += count
  }
})

test('a TLS alert in place of a frame is reported as a port that requires TLS', () => {
  assert.throws(() => readIn([Buffer.from([0x15, 3, 3, 0, 2, 2, 0x50])], 10), /The port requires TLS/)
})
