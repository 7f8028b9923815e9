/**
 * Cuts the bytes of one connection into frames: an int32 size, followed by that many bytes.
 *
 * A frame that is complete in one read is handed over in place, without a copy. Any other frame needs bytes of the budget
 * before its body is read, and is then assembled in a pooled buffer. While it waits for the budget, or while the connection
 * cannot take the next frame, the assembler stalls: it keeps what was read (one read at most), and the connection pauses its
 * socket. Small frames that others may wait for do not wait while the budget is used up. Frames are views of the buffer, and valid only
 * during the call.
 */
import { assert, freeBuffer } from '@ottla/base'
import type { FramePool } from './frame-pool.ts'
import type { FrameShare } from './request-memory.ts'

const SIZE_BYTES = 4
/** A request begins with the key of its API. */
const KEY_BYTES = 2
/** Stands for the key of a frame that is too short to have one. */
const NO_KEY = -1
/** The largest frame that may exceed the budget. The fetch of a follower with 3,000 partitions has room in it. */
const URGENT_BYTES_MAX = 128 * 1024
/** Such frames may take the budget up to this multiple. */
const URGENT_SHARE = 5 / 4

export interface FrameAssemblerOptions {
  readonly frameBytesMax: number
  readonly share: FrameShare
  readonly pool: FramePool
  /**
   * Whether the connection takes a request of this API now. If not, the assembler stalls until `ready` is called. The frame gets no
   * bytes of the budget meanwhile, because the wait may last as long as a long poll.
   */
  readonly mayStart: (apiKey: number) => boolean
  /** The connection takes one frame, in [start, end) of the buffer, and hands it on. Returns whether the next frame can follow at once. */
  readonly frame: (buffer: Buffer, start: number, end: number) => boolean
  /** The socket has to pause (true), or may continue (false). */
  readonly stalled: (stalled: boolean) => void
  /** A frame waits for bytes of the budget. */
  readonly waits?: () => void
  /** Whether a request of this kind gets its memory although the budget is used up. */
  readonly isUrgent?: (apiKey: number) => boolean
  /**
   * The client has sent the begin of an HTTP request instead of a size. Gets a copy of what was read from there on, and returns whether
   * somebody else answers it. Nothing more is read here then.
   */
  readonly http?: (begin: Buffer) => boolean
  /** The client sent an invalid size. Nothing more is read. */
  readonly refused: (reason: string) => void
}

/** The share of a frame that must arrive between two calls of `isTooSlow`. */
const GROWTH_MIN = 0.01

/** The first three bytes of a client that speaks TLS: a handshake, in the version 1.0 or 1.2 of the record layer. */
const TLS_BEGINNINGS = [0x160301, 0x160303]
/** Its sixth byte. Of Kafka's requests only Fetch has it there, and none is so large. */
const CLIENT_HELLO = 1

/** The first four bytes of a request. As a size, each is more than a gigabyte. */
const HTTP_BEGINNINGS = ['GET ', 'HEAD', 'POST', 'PUT ', 'DELE', 'OPTI', 'PATC'].map((text) =>
  Buffer.from(text).readInt32BE(),
)

/** All of these beginnings are larger sizes. */
const OTHERS_LEAST = 0x1603_0000

/** Whether the client speaks TLS or HTTP, also where a request may be so large: it would wait for ever. */
function isOther(size: number, bytes: Buffer, bodyAt: number): boolean {
  if (size < OTHERS_LEAST) return false
  return HTTP_BEGINNINGS.includes(size) || (TLS_BEGINNINGS.includes(size >>> 8) && bytes[bodyAt + 1] === CLIENT_HELLO)
}

/** Of the request that begins there. Buffer's methods would allocate for the check of their arguments. */
export function apiKeyAt(bytes: Buffer, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!
}

export class FrameAssembler {
  readonly #options: FrameAssemblerOptions
  #frameBytesMax: number
  #share: FrameShare
  /** Bytes that were read but not cut into frames yet, kept while stalled: those from `#keptFrom` on. They count in the budget. */
  #kept: Buffer | null = null
  #keptFrom = 0
  /** The size of the next frame and the first byte of its key, as far as they have arrived. */
  readonly #prefix = Buffer.alloc(SIZE_BYTES + 1)
  #prefixFilled = 0
  /** The frame that is being assembled, its size, and how much of it has arrived. It counts in the budget. */
  #body: Buffer | null = null
  #bodySize = 0
  #bodyCharge = 0
  /** Where the charge was taken: `#share` may have changed since. */
  #bodyShare: FrameShare
  #bodyFilled = 0
  /** How much of it had arrived at the last check; −1 if there was none. */
  #filledAtLook = -1
  /** Set while a frame waits for bytes of the budget. */
  #withdraw: (() => void) | null = null
  /** True at first, until the connection is ready for the first frame. */
  #ownerBusy = true
  #closed = false

  constructor(options: FrameAssemblerOptions) {
    this.#options = options
    this.#frameBytesMax = options.frameBytesMax
    this.#share = options.share
    this.#bodyShare = options.share
  }

  /** Whether only a part of the next frame has arrived. */
  get hasPartialFrame(): boolean {
    return this.#prefixFilled > 0 || this.#body !== null || this.#kept !== null
  }

  /** Whether a part of a frame has arrived, and holds bytes of the budget for all of it. */
  get holdsBytes(): boolean {
    return this.#body !== null
  }

  /** Whether the next frame has bytes of the budget, or waits for them. */
  get isAssembling(): boolean {
    return this.#body !== null || this.#withdraw !== null
  }

  /**
   * Whether a frame that holds bytes of the budget grows too slowly: since the last call it has got less than a hundredth of its
   * size, although the client could have sent more. So a client cannot keep the memory by sending byte by byte.
   */
  isTooSlow(): boolean {
    const before = this.#filledAtLook
    this.#filledAtLook = this.#body === null || this.#isStalled() ? -1 : this.#bodyFilled
    return before >= 0 && this.#filledAtLook >= 0 && this.#filledAtLook - before < this.#bodySize * GROWTH_MIN
  }

  /** Gives the frames after the present one another limit and budget. Called while a frame is handed over. */
  allow({ frameBytesMax, share }: Pick<FrameAssemblerOptions, 'frameBytesMax' | 'share'>): void {
    assert(this.#kept === null && this.#withdraw === null, 'Nothing counts in the old budget except the present frame')
    this.#frameBytesMax = frameBytesMax
    this.#share = share
  }

  push(bytes: Buffer): void {
    if (this.#closed) return
    const isStalled = this.#isStalled()
    const end = isStalled ? 0 : this.#cut(bytes, 0)
    if (end < bytes.length && !this.#closed) this.#keep(bytes.subarray(end))
    if (isStalled) this.#options.stalled(true)
  }

  /** The connection takes no frame until it calls `ready`. */
  rest(): void {
    this.#ownerBusy = true
  }

  /** The connection can take frames again. */
  ready(): void {
    if (!this.#ownerBusy || this.#closed) return
    this.#ownerBusy = false
    this.#goOn()
  }

  /** Returns all buffers and bytes of the budget. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#withdraw?.()
    this.#withdraw = null
    this.#dropBody()
    this.#takeKept()
  }

  #isStalled(): boolean {
    return this.#ownerBusy || this.#withdraw !== null
  }

  #goOn(): void {
    const from = this.#keptFrom
    const kept = this.#takeKept()
    if (kept !== null) {
      const end = this.#cut(kept, from)
      if (end < kept.length && !this.#closed) this.#holdKept(kept, end)
      else freeBuffer(kept)
    }
    if (!this.#isStalled() && !this.#closed) this.#options.stalled(false)
  }

  /** Returns where it had to stop, or the length of `bytes`. */
  #cut(bytes: Buffer, from: number): number {
    let at = from
    while (at < bytes.length && !this.#closed && !this.#isStalled()) {
      at = this.#body !== null || this.#prefixFilled > 0 ? this.#assemble(bytes, at) : this.#takeWhole(bytes, at)
    }
    return at
  }

  /** The usual case: the frame is complete in what was read. Otherwise begins to assemble it. */
  #takeWhole(bytes: Buffer, at: number): number {
    const bodyAt = at + SIZE_BYTES
    if (bodyAt > bytes.length) return this.#assemble(bytes, at)
    const size = bytes.readInt32BE(at)
    if (!this.#accepts(size, bytes, bodyAt)) return bytes.length
    if (bodyAt + size > bytes.length) return this.#assemble(bytes, at)
    if (!this.#mayStart(size < KEY_BYTES ? NO_KEY : apiKeyAt(bytes, bodyAt))) return at
    this.#hand(bytes, bodyAt, bodyAt + size)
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
    // The key comes with the next read. Clients that use TLS may send the size by itself.
    if (at === bytes.length) return at
    const apiKey = size < KEY_BYTES ? NO_KEY : (this.#prefix[SIZE_BYTES]! << 8) | bytes[at]!
    if (!this.#mayStart(apiKey) || !this.#admit(size, this.#options.isUrgent?.(apiKey) === true)) return at
    return this.#fillBody(bytes, at)
  }

  #mayStart(apiKey: number): boolean {
    if (this.#options.mayStart(apiKey)) return true
    this.#stall()
    return false
  }

  #accepts(size: number, bytes: Buffer, bodyAt: number): boolean {
    if (size > 0 && size <= this.#frameBytesMax && !isOther(size, bytes, bodyAt)) return true
    this.#closed = true
    if (HTTP_BEGINNINGS.includes(size)) {
      const begin = Buffer.alloc(SIZE_BYTES + bytes.length - bodyAt)
      begin.writeInt32BE(size)
      bytes.copy(begin, SIZE_BYTES, bodyAt)
      if (this.#options.http?.(begin)) return false
    }
    this.#options.refused(
      TLS_BEGINNINGS.includes(size >>> 8)
        ? 'it begins with TLS, and this listener is one without TLS'
        : `a frame of ${size} bytes; the size must be between 1 and socket.request.max.bytes=${this.#frameBytesMax}, less before a login`,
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
      if (!this.#ownerBusy) this.#goOn()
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
    this.#filledAtLook = -1
  }

  #fillBody(bytes: Buffer, at: number): number {
    const body = this.#body
    assert(body !== null, 'A frame body is filled after it was admitted')
    const copied = bytes.copy(body, this.#bodyFilled, at, at + this.#bodySize - this.#bodyFilled)
    this.#bodyFilled += copied
    if (this.#bodyFilled === this.#bodySize) {
      this.#hand(body, 0, this.#bodySize)
      this.#dropBody()
    }
    return at + copied
  }

  #dropBody(): void {
    if (this.#body === null) return
    this.#options.pool.give(this.#body)
    this.#bodyShare.give(this.#bodyCharge)
    this.#body = null
  }

  #hand(buffer: Buffer, start: number, end: number): void {
    if (!this.#options.frame(buffer, start, end) && !this.#closed) this.#stall()
  }

  #stall(): void {
    this.#ownerBusy = true
    this.#options.stalled(true)
  }

  /** Copies the bytes behind those that are kept already. */
  #keep(bytes: Buffer): void {
    const from = this.#keptFrom
    const kept = this.#takeKept()
    this.#holdKept(kept === null ? Buffer.from(bytes) : Buffer.concat([kept.subarray(from), bytes]), 0)
    if (kept !== null) freeBuffer(kept)
  }

  #holdKept(kept: Buffer, from: number): void {
    this.#kept = kept
    this.#keptFrom = from
    this.#share.add(kept.length - from)
  }

  #takeKept(): Buffer | null {
    const kept = this.#kept
    if (kept !== null) this.#share.remove(kept.length - this.#keptFrom)
    this.#kept = null
    this.#keptFrom = 0
    return kept
  }
}
