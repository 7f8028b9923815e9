import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget, seededRandom } from '@ottla/base'
import { DIRECT_READ_BYTES_MIN, FrameAssembler } from './frame-assembler.ts'
import { FramePool } from './frame-pool.ts'

const FRAME_BYTES_MAX = 10_000

/**
 * Wraps an assembler and records its callbacks. The simulated connection accepts frames until the test marks it as
 * busy.
 */
class Fixture {
  readonly share: ByteBudget
  readonly pool = new FramePool({ bytesMax: 1_000_000 })
  readonly frames: string[] = []
  readonly rejections: string[] = []
  /** The buffer that contained the last frame. */
  memory: Buffer = Buffer.alloc(0)
  readonly assembler: FrameAssembler
  isPaused = false
  /** The number of frames that the connection accepts before it becomes busy. */
  taken = Infinity
  /** The connection blocks frames with this API key. */
  blockedKey: number | null = null

  constructor(
    options: {
      share?: ByteBudget
      ready?: boolean
      isUrgent?: (apiKey: number) => boolean
      frameBytesMax?: number
    } = {},
  ) {
    this.share = options.share ?? new ByteBudget('frames', 1_000_000)
    this.assembler = new FrameAssembler({
      frameBytesMax: options.frameBytesMax ?? FRAME_BYTES_MAX,
      share: this.share,
      pool: this.pool,
      mayStart: (apiKey) => apiKey !== this.blockedKey,
      frame: (buffer, start, end) => {
        this.frames.push(buffer.toString('latin1', start, end))
        this.memory = buffer
        return --this.taken > 0
      },
      stalled: (stalled) => {
        this.isPaused = stalled
      },
      rejected: (reason) => this.rejections.push(reason),
      ...(options.isUrgent && { isUrgent: options.isUrgent }),
    })
    if (options.ready ?? true) this.assembler.ready()
  }

  /** Pushes the bytes and then overwrites them, to simulate a socket that reuses its read buffer. */
  push(bytes: Buffer): void {
    const read = Buffer.from(bytes)
    this.assembler.push(read)
    read.fill(0xdd)
  }

  /** Reads the start of `bytes` like a socket: into `target` if there is one. Returns the number of bytes read. */
  read(bytes: Buffer, target = this.assembler.readTarget): number {
    if (target === null) this.push(bytes)
    else this.assembler.push(target.subarray(0, bytes.copy(target)))
    return Math.min(bytes.length, target?.length ?? Infinity)
  }
}

function frameOf(text: string): Buffer {
  const frame = Buffer.alloc(4 + text.length)
  frame.writeInt32BE(text.length)
  frame.write(text, 4, 'latin1')
  return frame
}

function sizeOnly(size: number): Buffer {
  const prefix = Buffer.alloc(4)
  prefix.writeInt32BE(size)
  return prefix
}

test('a frame reserves no memory for its body while its API is blocked, regardless of how the reads are split', () => {
  const texts = ['first', `no${'x'.repeat(300)}`, 'last']
  const bytes = Buffer.concat(texts.map(frameOf))
  const keyEnd = frameOf('first').length + 6
  for (let splitAt = 0; splitAt <= bytes.length; splitAt++) {
    const fixture = new Fixture()
    fixture.blockedKey = Buffer.from('no').readInt16BE()
    const end = Math.max(splitAt, keyEnd)
    fixture.push(bytes.subarray(0, splitAt))
    assert.equal(
      fixture.isPaused,
      splitAt >= keyEnd,
      `reading pauses once the API key is complete (split at ${splitAt})`,
    )
    fixture.push(bytes.subarray(splitAt, end))
    fixture.assembler.ready()
    assert.deepEqual([fixture.frames, fixture.isPaused, fixture.assembler.isAssembling], [['first'], true, false])
    fixture.blockedKey = null
    fixture.assembler.ready()
    fixture.push(bytes.subarray(end))
    assert.deepEqual([fixture.frames, fixture.isPaused, fixture.share.usedBytes], [texts, false, 0])
  }
})

test('reassembles frames that are split at any byte', () => {
  const texts = ['first', 'x'.repeat(300), 'last']
  const bytes = Buffer.concat(texts.map(frameOf))
  for (let splitAt = 0; splitAt <= bytes.length; splitAt++) {
    const fixture = new Fixture()
    fixture.push(bytes.subarray(0, splitAt))
    fixture.push(bytes.subarray(splitAt))
    assert.deepEqual(fixture.frames, texts, `cut at ${splitAt}`)
    assert.equal(fixture.share.usedBytes, 0)
    assert.equal(fixture.assembler.hasPartialFrame, false)
  }
})

test('reassembles frames from single bytes and from chunks of any length', () => {
  const random = seededRandom('pieces')
  const texts = Array.from({ length: 40 }, (_, i) => String.fromCharCode(65 + (i % 26)).repeat(1 + random.below(5000)))
  const bytes = Buffer.concat(texts.map(frameOf))
  for (const pieceMax of [1, 7, 4096, 20_000]) {
    const fixture = new Fixture()
    for (let at = 0; at < bytes.length;) {
      const end = Math.min(bytes.length, at + 1 + random.below(pieceMax))
      fixture.push(bytes.subarray(at, end))
      at = end
    }
    assert.deepEqual(fixture.frames, texts)
    assert.equal(fixture.share.usedBytes, 0)
  }
})

test('offers the rest of a large frame to the socket, and nothing of a smaller frame', () => {
  for (const [size, offered] of [
    [DIRECT_READ_BYTES_MIN - 1, undefined],
    [DIRECT_READ_BYTES_MIN, DIRECT_READ_BYTES_MIN - 96],
    [DIRECT_READ_BYTES_MIN + 1, DIRECT_READ_BYTES_MIN - 95],
  ] as const) {
    const fixture = new Fixture({ frameBytesMax: 1_000_000 })
    const text = 'abcdefg'.repeat(size).slice(0, size)
    fixture.read(frameOf(text).subarray(0, 100))
    assert.equal(fixture.assembler.readTarget?.length, offered)
    fixture.read(frameOf(text).subarray(100))
    assert.ok(fixture.frames.length === 1 && fixture.frames[0] === text)
    assert.deepEqual([fixture.assembler.readTarget, fixture.share.usedBytes], [null, 0])
  }
})

test('a frame that a direct read completes during a stall takes no more memory, and is delivered first afterwards', () => {
  const fixture = new Fixture({ frameBytesMax: 1_000_000 })
  const large = frameOf('x'.repeat(DIRECT_READ_BYTES_MIN))
  fixture.read(large.subarray(0, 100))
  fixture.assembler.rest()
  fixture.read(large.subarray(100))
  assert.deepEqual([fixture.frames, fixture.isPaused, fixture.share.usedBytes], [[], true, DIRECT_READ_BYTES_MIN])
  fixture.read(frameOf('next'))
  fixture.taken = 1
  fixture.assembler.ready()
  assert.deepEqual([fixture.frames.map(({ length }) => length), fixture.isPaused], [[DIRECT_READ_BYTES_MIN], true])
  fixture.taken = Infinity
  fixture.assembler.ready()
  assert.deepEqual([fixture.frames.slice(1), fixture.isPaused, fixture.share.usedBytes], [['next'], false, 0])
})

test('reassembles large frames from any mixture of direct reads, copied reads and stalls', () => {
  const random = seededRandom('direct')
  const sizes = Array.from({ length: 30 }, (_, i) => (i % 3 === 0 ? 2 : DIRECT_READ_BYTES_MIN) + random.below(50_000))
  const texts = sizes.map((size) => random.bytes(251).toString('latin1').repeat(1_000).slice(0, size))
  const bytes = Buffer.concat(texts.map(frameOf))
  for (const pieceMax of [5_000, 60_000, 400_000]) {
    const fixture = new Fixture({ frameBytesMax: 1_000_000 })
    for (let at = 0; at < bytes.length;) {
      // A socket chooses its buffer after the previous read, so the stall may begin or end in between.
      const target = random.below(4) === 0 ? null : fixture.assembler.readTarget
      if (random.below(4) === 0) fixture.assembler.rest()
      else if (random.below(2) === 0) fixture.assembler.ready()
      at += fixture.read(bytes.subarray(at, at + 1 + random.below(pieceMax)), target)
    }
    fixture.assembler.ready()
    assert.deepEqual(
      fixture.frames.map((frame, index) => frame === texts[index]),
      texts.map(() => true),
    )
    assert.equal(fixture.share.usedBytes, 0)
  }
})

test('delivers the complete frames of one read without copying them or charging the memory budget', () => {
  const fixture = new Fixture()
  fixture.push(Buffer.concat(Array.from({ length: 500 }, (_, i) => frameOf(`frame ${i}`))))
  assert.equal(fixture.frames.length, 500)
  assert.equal(fixture.share.peakBytes, 0)
})

test('rejects a TLS or HTTP client regardless of the frame size limit', () => {
  const hello = Buffer.from('16030100c8010000c40303', 'hex')
  for (const frameBytesMax of [FRAME_BYTES_MAX, 0x7fff_ffff]) {
    for (const [bytes, expected] of [
      [hello, /TLS handshake on a plaintext listener/],
      [Buffer.from('GET / HTTP/1.1\r\n'), /invalid request size of/],
    ] as const) {
      for (const split of [0, 2, 4]) {
        const fixture = new Fixture({ frameBytesMax })
        if (split > 0) fixture.push(bytes.subarray(0, split))
        fixture.push(bytes.subarray(split))
        assert.match(fixture.rejections.join(), expected, `${split}`)
        assert.equal(fixture.share.usedBytes, 0)
      }
    }
  }
})

test('accepts a frame of the maximum size, and rejects a larger, zero or negative size', () => {
  for (const split of [false, true]) {
    const largest = new Fixture()
    const bytes = frameOf('m'.repeat(FRAME_BYTES_MAX))
    largest.push(bytes.subarray(0, split ? 3 : bytes.length))
    largest.push(split ? bytes.subarray(3) : Buffer.alloc(0))
    assert.equal(largest.frames[0]?.length, FRAME_BYTES_MAX)
    for (const size of [FRAME_BYTES_MAX + 1, 0x7fff_ffff, -1, -0x8000_0000, 0]) {
      const fixture = new Fixture()
      const prefix = sizeOnly(size)
      fixture.push(Buffer.concat([frameOf('before'), prefix.subarray(0, split ? 2 : 4)]))
      fixture.push(split ? prefix.subarray(2) : Buffer.alloc(0))
      fixture.push(frameOf('behind'))
      assert.deepEqual(fixture.frames, ['before'], `size ${size}`)
      assert.equal(fixture.rejections.length, 1)
      assert.match(fixture.rejections[0]!, /socket\.request\.max\.bytes=10000/)
      fixture.assembler.close()
      assert.equal(fixture.share.usedBytes, 0)
    }
  }
})

test('buffers frames without loss until the connection is ready', () => {
  const fixture = new Fixture({ ready: false })
  fixture.push(frameOf('early').subarray(0, 6))
  fixture.push(Buffer.concat([frameOf('early').subarray(6), frameOf('next')]))
  assert.deepEqual([fixture.frames, fixture.isPaused, fixture.share.usedBytes], [[], true, 17])
  fixture.assembler.ready()
  assert.deepEqual([fixture.frames, fixture.isPaused, fixture.share.usedBytes], [['early', 'next'], false, 0])
})

test('frees buffered input once its frames are delivered', () => {
  const fixture = new Fixture({ ready: false })
  const texts = Array.from({ length: 10 }, () => 'x'.repeat(9_000))
  fixture.push(Buffer.concat(texts.map(frameOf)))
  fixture.assembler.ready()
  assert.deepEqual(fixture.frames, texts)
  assert.equal(fixture.memory.length, 0)
})

test('the next frame is not delivered until a busy connection becomes ready', () => {
  const fixture = new Fixture()
  fixture.taken = 2
  fixture.push(Buffer.concat(['a', 'b', 'c', 'd'].map(frameOf)))
  assert.deepEqual([fixture.frames, fixture.isPaused], [['a', 'b'], true])
  assert.equal(fixture.share.usedBytes, 10, 'bytes already read are charged')
  fixture.taken = 1
  fixture.assembler.ready()
  assert.deepEqual([fixture.frames, fixture.isPaused, fixture.share.usedBytes], [['a', 'b', 'c'], true, 5])
  const { memory } = fixture
  fixture.taken = Infinity
  fixture.assembler.ready()
  assert.equal(fixture.memory, memory, 'buffered bytes are copied once')
  assert.deepEqual([fixture.frames, fixture.isPaused, fixture.share.usedBytes], [['a', 'b', 'c', 'd'], false, 0])
})

test('pauses reading a frame’s body while the memory budget is exhausted, and resumes when memory is released', () => {
  const share = new ByteBudget('frames', 8192)
  share.tryTake(8192)
  const fixture = new Fixture({ share })
  const bytes = frameOf('w'.repeat(3000))
  fixture.push(bytes.subarray(0, 1000))
  assert.deepEqual([fixture.isPaused, share.waiting], [true, 1])
  share.give(8192)
  assert.deepEqual([fixture.isPaused, share.waiting, share.usedBytes], [false, 0, 4096])
  fixture.push(bytes.subarray(1000))
  assert.deepEqual([fixture.frames[0]?.length, share.usedBytes], [3000, 0])
})

test('a frame keeps waiting for memory when its connection becomes ready while the budget is exhausted', () => {
  const share = new ByteBudget('frames', 8192)
  const fixture = new Fixture({ share, ready: false })
  fixture.push(frameOf('w'.repeat(3000)).subarray(0, 1000))
  share.tryTake(8000)
  fixture.assembler.ready()
  assert.deepEqual([fixture.isPaused, share.waiting, fixture.frames], [true, 1, []])
  fixture.push(frameOf('w'.repeat(3000)).subarray(1000))
  share.give(8000)
  assert.deepEqual([fixture.isPaused, fixture.frames[0]?.length, share.usedBytes], [false, 3000, 0])
})

test('when the memory budget is exhausted, the next frame is admitted only after another frame is released', () => {
  const share = new ByteBudget('frames', 3 * 4096 + 2000)
  const fixtures = Array.from({ length: 4 }, () => new Fixture({ share }))
  const bytes = frameOf('y'.repeat(4000))
  for (const fixture of fixtures) fixture.push(bytes.subarray(0, 2000))
  assert.deepEqual(
    fixtures.map(({ isPaused }) => isPaused),
    [false, false, false, true],
  )
  fixtures[0]!.push(bytes.subarray(2000))
  assert.equal(fixtures[3]!.isPaused, false)
  for (const fixture of fixtures.slice(1)) fixture.push(bytes.subarray(2000))
  assert.deepEqual(
    fixtures.map(({ frames }) => frames.length),
    [1, 1, 1, 1],
  )
  assert.deepEqual([share.usedBytes, share.waiting, share.peakBytes <= share.bytesMax], [0, 0, true])
})

test('frames waiting for memory do not deadlock if their buffered bytes fill the budget', () => {
  const share = new ByteBudget('frames', 2 * 4096)
  const fixtures = Array.from({ length: 20 }, () => new Fixture({ share }))
  const bytes = frameOf('y'.repeat(4000))
  for (const fixture of fixtures) fixture.push(bytes.subarray(0, 2000))
  assert.ok(share.usedBytes > 2 * share.bytesMax)
  for (let left = fixtures.length; left > 0; left--) {
    const admitted = fixtures.find(({ isPaused, frames }) => !isPaused && frames.length === 0)
    assert.ok(admitted, `${left} frames are deadlocked`)
    admitted.push(bytes.subarray(2000))
  }
  assert.deepEqual([share.usedBytes, share.waiting], [0, 0])
})

test('high-priority frames may exceed the memory budget by 25%', () => {
  const share = new ByteBudget('frames', 4 * 4096)
  assert.equal(share.tryTake(4 * 4096), true)
  const waiting = new Fixture({ share })
  waiting.push(frameOf('w'.repeat(3000)).subarray(0, 1000))
  const isUrgent = (apiKey: number) => apiKey === 1
  const bytes = frameOf(`\x00\x01${'f'.repeat(3000)}`)
  const [first, second] = [new Fixture({ share, isUrgent }), new Fixture({ share, isUrgent })]
  for (const fixture of [first, second]) fixture.push(bytes.subarray(0, 1000))
  assert.deepEqual([waiting.isPaused, first.isPaused, second.isPaused], [true, false, true])
  first.push(bytes.subarray(1000))
  assert.equal(first.frames.length, 1)
  const split = new Fixture({ share, isUrgent })
  split.push(bytes.subarray(0, 4))
  split.push(bytes.subarray(4))
  assert.equal(split.frames.length, 1, 'the frame is admitted even if its size prefix arrives separately')
  for (const { assembler } of [waiting, second]) assembler.close()
  assert.equal(share.usedBytes, 4 * 4096)
})

test('detects a client that sends a frame too slowly, unless the broker has paused the connection', () => {
  const share = new ByteBudget('frames', 8192)
  const [holder, waiter] = [new Fixture({ share }), new Fixture({ share })]
  const check = () => [holder, waiter].map(({ assembler }) => assembler.isTooSlow())
  const bytes = frameOf('w'.repeat(8000))
  for (const fixture of [holder, waiter]) fixture.push(bytes.subarray(0, 6))
  assert.deepEqual(
    [check(), check()],
    [
      [false, false],
      [true, false],
    ],
  )
  for (const [sent, isTooSlow] of [
    [1, true],
    [100, false],
    [79, true],
  ] as const) {
    holder.push(bytes.subarray(6, 6 + sent))
    assert.deepEqual(check(), [isTooSlow, false], `${sent} bytes of 8,000`)
  }
  holder.assembler.close()
  assert.deepEqual(
    [check(), check()],
    [
      [false, false],
      [false, true],
    ],
  )
})

test('closing the assembler releases all memory in every state', () => {
  const bytes = frameOf('z'.repeat(3000))
  const moments: [string, (fixture: Fixture) => void][] = [
    ['idle', () => {}],
    ['inside the size', ({ assembler }) => assembler.push(bytes.subarray(0, 2))],
    ['inside a body', ({ assembler }) => assembler.push(bytes.subarray(0, 100))],
    [
      'while the owner is busy',
      (fixture) => {
        fixture.taken = 1
        fixture.push(Buffer.concat([frameOf('a'), bytes]))
      },
    ],
    [
      'while it waits for the share',
      ({ assembler, share }) => {
        assert.equal(share.tryTake(share.bytesMax), true)
        assembler.push(bytes.subarray(0, 100))
        assembler.push(bytes.subarray(100, 200))
        assert.equal(share.waiting, 1)
      },
    ],
  ]
  for (const [moment, arrange] of moments) {
    const fixture = new Fixture()
    arrange(fixture)
    fixture.assembler.close()
    fixture.assembler.close()
    if (moment === 'while it waits for the share') fixture.share.give(fixture.share.bytesMax)
    assert.deepEqual([fixture.share.usedBytes, fixture.share.waiting], [0, 0], moment)
    fixture.push(bytes)
    fixture.assembler.ready()
    assert.deepEqual(
      fixture.frames.filter((frame) => frame !== 'a'),
      [],
      moment,
    )
  }
})

test('closing a connection mid-frame releases its memory exactly once', () => {
  for (const split of [0, 50]) {
    const share = new ByteBudget('frames', 100_000)
    const assembler: FrameAssembler = new FrameAssembler({
      frameBytesMax: FRAME_BYTES_MAX,
      share,
      pool: new FramePool({ bytesMax: 0 }),
      mayStart: () => true,
      frame: () => {
        assembler.close()
        return true
      },
      stalled: () => {},
      rejected: () => {},
    })
    assembler.ready()
    const bytes = Buffer.concat([frameOf('q'.repeat(100)), frameOf('r'.repeat(100))])
    assembler.push(bytes.subarray(0, split))
    assembler.push(bytes.subarray(split))
    assert.equal(share.usedBytes, 0)
  }
})

test('bytes that are buffered when the budget is replaced are charged to the new budget, and are not lost', () => {
  const fixture = new Fixture()
  const next = frameOf('next')
  fixture.taken = 1
  fixture.push(Buffer.concat([frameOf('first'), next]))
  const share = new ByteBudget('frames', 1_000_000)
  fixture.assembler.allow({ frameBytesMax: FRAME_BYTES_MAX, share })
  assert.deepEqual([fixture.share.usedBytes, share.usedBytes], [0, next.length])
  fixture.assembler.ready()
  assert.deepEqual([fixture.frames, share.usedBytes], [['first', 'next'], 0])
})
