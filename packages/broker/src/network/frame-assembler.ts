/**
 * Splits the bytes of one connection into frames. A frame consists of an int32 size, followed by that many bytes.
 *
 * A frame that is complete in one read is delivered in place, without a copy. Any other frame must reserve memory from
 * the budget before its body is read, and is assembled in a pooled buffer. The socket reads the rest of a large frame
 * directly into that buffer (`readTarget`). While the frame waits for memory, or the connection cannot accept the next
 * frame, the assembler stalls. It then buffers at most one read, and the connection pauses its socket. Small
 * high-priority frames, which other requests may depend on, do not wait when the budget is exhausted. Delivered frames
 * are views of the buffer, and are valid only during the callback.
 */
import { allocateOffHeap, assert, freeBuffer } from '@ottla/base'
import type { FramePool } from './frame-pool.ts'
import type { FrameShare } from './request-memory.ts'

const SIZE_BYTES = 4
/** The size of the API key, which is the first field of a request. */
const KEY_BYTES = 2
/** Placeholder for the API key of a frame that is too short to contain one. */
const NO_KEY = -1
/**
 * The maximum size of a high-priority frame that may exceed the budget. It is enough for a follower fetch of 3,000
 * partitions.
 */
const URGENT_BYTES_MAX = 128 * 1024
/** High-priority frames may use up to this multiple of the memory budget. */
const URGENT_SHARE = 5 / 4
/**
 * The minimum size of a frame that is read directly into its buffer. Smaller frames cost less if one read fetches
 * several of them.
 */
export const DIRECT_READ_BYTES_MIN = 128 * 1024

export interface FrameAssemblerOptions {
  readonly frameBytesMax: number
  readonly share: FrameShare
  readonly pool: FramePool
  /**
   * Whether the connection can start a request of this API now. If not, the assembler stalls until `ready` is called.
   * The frame reserves no memory meanwhile, because the stall may last for a whole long poll.
   */
  readonly mayStart: (apiKey: number, isComplete: boolean) => boolean
  /** Delivers one frame, at [start, end) of the buffer. Returns whether the next frame may follow immediately. */
  readonly frame: (buffer: Buffer, start: number, end: number) => boolean
  /** Called when the socket must pause (true) or may resume (false). */
  readonly stalled: (stalled: boolean) => void
  /** Called when a frame has to wait for the budget. */
  readonly waits?: () => void
  /** Whether a request of this API is granted memory even if the budget is exhausted. */
  readonly isUrgent?: (apiKey: number) => boolean
  /**
   * Called if the client has sent the start of an HTTP request instead of a frame size. The callback receives a copy of
   * the bytes read so far, and returns whether an HTTP handler takes over. If so, the assembler stops reading.
   */
  readonly http?: (begin: Buffer) => boolean
  /** Called if the client has sent an invalid frame size. The assembler then stops reading. */
  readonly rejected: (reason: string) => void
}

/** The minimum fraction of a frame that must arrive between two progress checks (`isTooSlow`). */
const GROWTH_MIN = 0.01

/** The first three bytes from a TLS client: a handshake record of version 1.0 or 1.2. */
const TLS_PREFIXES = [0x160301, 0x160303]
/**
 * The sixth byte that a TLS client sends (ClientHello). Among Kafka requests, only Fetch has this value at that
 * position, and no Fetch request is as large as the TLS prefix would imply.
 */
const CLIENT_HELLO = 1

/** The first four bytes of an HTTP request. Read as a frame size, each prefix exceeds a gigabyte. */
const HTTP_PREFIXES = ['GET ', 'HEAD', 'POST', 'PUT ', 'DELE', 'OPTI', 'PATC'].map((text) =>
  Buffer.from(text).readInt32BE(),
)

/** A lower bound for TLS and HTTP prefixes when they are read as a frame size. */
const FOREIGN_PREFIX_MIN = 0x1603_0000

/**
 * Whether the client speaks TLS or HTTP. This is checked even if the size limit would allow such a frame, because the
 * client would otherwise hang.
 */
function isOther(size: number, bytes: Buffer, bodyAt: number): boolean {
  if (size < FOREIGN_PREFIX_MIN) return false
  return HTTP_PREFIXES.includes(size) || (TLS_PREFIXES.includes(size >>> 8) && bytes[bodyAt + 1] === CLIENT_HELLO)
}

/**
 * Reads the API key of the request at `at`. This avoids Buffer's read methods, which allocate when they validate their
 * arguments.
 */
export function apiKeyAt(bytes: Buffer, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!
}

export class FrameAssembler {
  readonly #options: FrameAssemblerOptions
  #frameBytesMax: number
  #share: FrameShare
  /**
   * Bytes buffered during a stall and not yet split into frames, starting at `#bufferedFrom`. They are charged to the
   * budget.
   */
  #buffered: Buffer | null = null
  #bufferedFrom = 0
  /** Accumulates the next frame's prefix: the size field and the first byte of the API key. */
  readonly #prefix = Buffer.alloc(SIZE_BYTES + 1)
  #prefixFilled = 0
  /** The frame being assembled, its size, and the bytes received so far. The frame is charged to the budget. */
  #body: Buffer | null = null
  #bodySize = 0
  #bodyCharge = 0
  /** The budget that the current frame was charged to. `#share` may have changed since then. */
  #bodyShare: FrameShare
  #bodyFilled = 0
  /** The number of frame bytes received as of the last check, or −1 if there has been no check. */
  #filledAtLastCheck = -1
  /** Cancels the wait for memory. Null unless a frame is waiting for the budget. */
  #withdraw: (() => void) | null = null
  /** Whether the connection cannot accept a frame now. It is initially true, until the connection calls `ready`. */
  #ownerBusy = true
  #closed = false

  constructor(options: FrameAssemblerOptions) {
    this.#options = options
    this.#frameBytesMax = options.frameBytesMax
    this.#share = options.share
    this.#bodyShare = options.share
  }

  /** Whether the next frame is only partly received. */
  get hasPartialFrame(): boolean {
    return this.#prefixFilled > 0 || this.#body !== null || this.#buffered !== null
  }

  /** Whether a partly received frame has reserved its full size from the budget. */
  get holdsBytes(): boolean {
    return this.#body !== null
  }

  /** Whether the next frame has reserved memory or is waiting for it. */
  get isAssembling(): boolean {
    return this.#body !== null || this.#withdraw !== null
  }

  /**
   * The missing part of a large frame, which the socket may fill from its start and pass to `push`. Null if there is no
   * such frame, or if buffered bytes must be copied into it first.
   */
  get readTarget(): Buffer | null {
    if (this.#body === null || this.#bodySize < DIRECT_READ_BYTES_MIN || this.#buffered !== null) return null
    return this.#bodyFilled < this.#bodySize ? this.#body.subarray(this.#bodyFilled, this.#bodySize) : null
  }

  /**
   * Whether a frame with reserved memory is arriving too slowly: less than 1% of its size since the last call, although
   * the client could have sent more. This prevents a client from holding memory by sending one byte at a time.
   */
  isTooSlow(): boolean {
    const before = this.#filledAtLastCheck
    this.#filledAtLastCheck = this.#body === null || this.#isStalled() ? -1 : this.#bodyFilled
    return before >= 0 && this.#filledAtLastCheck >= 0 && this.#filledAtLastCheck - before < this.#bodySize * GROWTH_MIN
  }

  /**
   * Changes the size limit and the budget for subsequent frames. Called while a frame is being delivered, or during a
   * stall after it.
   */
  allow({ frameBytesMax, share }: Pick<FrameAssemblerOptions, 'frameBytesMax' | 'share'>): void {
    assert(this.#withdraw === null, 'No frame may wait for memory when the memory budget is replaced')
    const from = this.#bufferedFrom
    const buffered = this.#takeBuffered()
    this.#frameBytesMax = frameBytesMax
    this.#share = share
    if (buffered !== null) this.#holdBuffered(buffered, from)
  }

  push(bytes: Buffer): void {
    if (this.#closed) return
    const isStalled = this.#isStalled()
    if (this.#body !== null && bytes.buffer === this.#body.buffer) this.#filledDirectly(this.#body, bytes)
    else {
      const end = isStalled ? 0 : this.#split(bytes, 0)
      if (end < bytes.length && !this.#closed) this.#keep(bytes.subarray(end))
    }
    if (isStalled) this.#options.stalled(true)
  }

  /** Stops delivering frames until the connection calls `ready`. */
  rest(): void {
    this.#ownerBusy = true
  }

  /** Resumes delivering frames. */
  ready(): void {
    if (!this.#ownerBusy || this.#closed) return
    this.#ownerBusy = false
    this.#processBuffered()
  }

  /** Releases all buffers and reserved bytes. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#withdraw?.()
    this.#withdraw = null
    this.#dropBody()
    this.#takeBuffered()
  }

  #isStalled(): boolean {
    return this.#ownerBusy || this.#withdraw !== null
  }

  #processBuffered(): void {
    const from = this.#bufferedFrom
    const buffered = this.#takeBuffered()
    this.#deliverIfComplete()
    if (buffered !== null) {
      const end = this.#split(buffered, from)
      if (end < buffered.length && !this.#closed) this.#holdBuffered(buffered, end)
      else freeBuffer(buffered)
    }
    if (!this.#isStalled() && !this.#closed) this.#options.stalled(false)
  }

  /** Returns the position at which processing stopped, or the length of `bytes`. */
  #split(bytes: Buffer, from: number): number {
    let at = from
    while (at < bytes.length && !this.#closed && !this.#isStalled()) {
      at = this.#body !== null || this.#prefixFilled > 0 ? this.#assemble(bytes, at) : this.#takeWhole(bytes, at)
    }
    return at
  }

  /**
   * Delivers a frame directly if it is complete in this read, which is the fast path. Otherwise starts assembling the
   * frame.
   */
  #takeWhole(bytes: Buffer, at: number): number {
    const bodyAt = at + SIZE_BYTES
    if (bodyAt > bytes.length) return this.#assemble(bytes, at)
    const size = bytes.readInt32BE(at)
    if (!this.#accepts(size, bytes, bodyAt)) return bytes.length
    if (bodyAt + size > bytes.length) return this.#assemble(bytes, at)
    if (!this.#mayStart(size < KEY_BYTES ? NO_KEY : apiKeyAt(bytes, bodyAt), true)) return at
    this.#emitFrame(bytes, bodyAt, bodyAt + size)
    return bodyAt + size
  }

  #assemble(bytes: Buffer, from: number): number {
    if (this.#body !== null) return this.#fillBody(bytes, from)
    let at = from
    while (this.#prefixFilled < SIZE_BYTES && at < bytes.length) this.#prefix[this.#prefixFilled++] = bytes[at++]!
    if (this.#prefixFilled < SIZE_BYTES) return at
    const size = this.#prefix.readInt32BE(0)
    if (this.#prefixFilled === SIZE_BYTES) {
      if (!this.#accepts(size, bytes, at)) return bytes.length
      if (size >= KEY_BYTES && at < bytes.length) this.#prefix[this.#prefixFilled++] = bytes[at++]!
    }
    // The API key will arrive with the next read. This happens because TLS clients may send the size field separately.
    if (at === bytes.length) return at
    const apiKey = size < KEY_BYTES ? NO_KEY : (this.#prefix[SIZE_BYTES]! << 8) | bytes[at]!
    const arrivedBytes = this.#prefixFilled - SIZE_BYTES + bytes.length - at
    if (!this.#mayStart(apiKey, arrivedBytes >= size)) return at
    if (!this.#admit(size, this.#options.isUrgent?.(apiKey) === true)) return at
    return this.#fillBody(bytes, at)
  }

  #mayStart(apiKey: number, isComplete: boolean): boolean {
    if (this.#options.mayStart(apiKey, isComplete)) return true
    this.#stall()
    return false
  }

  #accepts(size: number, bytes: Buffer, bodyAt: number): boolean {
    if (size > 0 && size <= this.#frameBytesMax && !isOther(size, bytes, bodyAt)) return true
    this.#closed = true
    if (HTTP_PREFIXES.includes(size)) {
      const begin = allocateOffHeap(SIZE_BYTES + bytes.length - bodyAt)
      begin.writeInt32BE(size)
      bytes.copy(begin, SIZE_BYTES, bodyAt)
      if (this.#options.http?.(begin)) return false
    }
    this.#options.rejected(
      TLS_PREFIXES.includes(size >>> 8)
        ? 'received a TLS handshake on a plaintext listener'
        : `invalid request size of ${size} bytes; the size must be between 1 and socket.request.max.bytes=${this.#frameBytesMax} (the limit is lower before authentication)`,
    )
    return false
  }

  #admit(size: number, isUrgent: boolean): boolean {
    this.#bodySize = size
    this.#bodyCharge = this.#options.pool.capacityOf(size)
    this.#bodyShare = this.#share
    const { usedBytes, bytesMax } = this.#share
    if (isUrgent && size <= URGENT_BYTES_MAX && usedBytes < bytesMax * URGENT_SHARE) {
      this.#share.takeNow(this.#bodyCharge)
      this.#beginBody()
      return true
    }
    this.#withdraw = this.#bodyShare.take(this.#bodyCharge, () => {
      this.#withdraw = null
      this.#beginBody()
      if (!this.#ownerBusy) this.#processBuffered()
    })
    if (this.#withdraw === null) {
      this.#beginBody()
      return true
    }
    this.#options.stalled(true)
    this.#options.waits?.()
    return false
  }

  #beginBody(): void {
    this.#body = this.#options.pool.take(this.#bodySize)
    this.#bodyFilled = this.#prefixFilled - SIZE_BYTES
    if (this.#bodyFilled > 0) this.#body[0] = this.#prefix[SIZE_BYTES]!
    this.#prefixFilled = 0
    this.#filledAtLastCheck = -1
  }

  #fillBody(bytes: Buffer, at: number): number {
    const body = this.#body
    assert(body !== null, 'The frame buffer must be allocated before the body is read')
    const copied = bytes.copy(body, this.#bodyFilled, at, at + this.#bodySize - this.#bodyFilled)
    this.#bodyFilled += copied
    this.#deliverIfComplete()
    return at + copied
  }

  /**
   * Counts bytes that were read into `readTarget`. If they complete the frame during a stall, it is delivered when the
   * stall ends.
   */
  #filledDirectly(body: Buffer, bytes: Buffer): void {
    const isNext = this.#buffered === null && bytes.byteOffset === body.byteOffset + this.#bodyFilled
    assert(isNext, 'A direct read must continue the frame')
    this.#bodyFilled += bytes.length
    if (!this.#isStalled()) this.#deliverIfComplete()
  }

  #deliverIfComplete(): void {
    if (this.#body === null || this.#bodyFilled < this.#bodySize) return
    this.#emitFrame(this.#body, 0, this.#bodySize)
    this.#dropBody()
  }

  #dropBody(): void {
    if (this.#body === null) return
    this.#options.pool.give(this.#body)
    this.#bodyShare.give(this.#bodyCharge)
    this.#body = null
  }

  #emitFrame(buffer: Buffer, start: number, end: number): void {
    if (!this.#options.frame(buffer, start, end) && !this.#closed) this.#stall()
  }

  #stall(): void {
    this.#ownerBusy = true
    this.#options.stalled(true)
  }

  /** Appends a copy of the bytes to those already buffered. */
  #keep(bytes: Buffer): void {
    const from = this.#bufferedFrom
    const buffered = this.#takeBuffered()
    this.#holdBuffered(buffered === null ? Buffer.from(bytes) : Buffer.concat([buffered.subarray(from), bytes]), 0)
    if (buffered !== null) freeBuffer(buffered)
  }

  #holdBuffered(buffered: Buffer, from: number): void {
    this.#buffered = buffered
    this.#bufferedFrom = from
    this.#share.add(buffered.length - from)
  }

  #takeBuffered(): Buffer | null {
    const buffered = this.#buffered
    if (buffered !== null) this.#share.remove(buffered.length - this.#bufferedFrom)
    this.#buffered = null
    this.#bufferedFrom = 0
    return buffered
  }
}
