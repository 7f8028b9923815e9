/**
 * Splits a byte stream into frames: an int32 size, then that many bytes. Each frame gets its own buffer, and decoded
 * values are views of it. The socket reads most of a large frame directly into this buffer. Bytes read elsewhere are
 * copied, because the socket reuses its buffer immediately. The buffer grows as bytes arrive, so a bogus size wastes no
 * memory.
 */
import { allocateOffHeap } from '@ottla/base'

/** Returns a frame buffer of at least the given size. The reader uses the buffer until the next call. */
export type FrameMemory = (bytes: number) => Buffer

const SIZE_BYTES = 4
/**
 * The maximum initial buffer size. For larger frames, the buffer grows as bytes arrive. A fetch response of the default
 * size, 16 MiB, fits without growing.
 */
const RESERVE_BYTES_MAX = 17 * 1024 * 1024

/** The first two bytes of a TLS alert record, with which a TLS server responds to plaintext. */
const TLS_ALERT = 0x1503

/** The size of a frame is negative or above the maximum. The peer is probably not a Kafka broker. */
export class FrameSizeError extends Error {
  constructor(size: number, sizeMax: number) {
    super(
      size >>> 16 === TLS_ALERT
        ? 'The port requires TLS, but the client connected without it (set security.protocol to SSL or SASL_SSL)'
        : `Cannot read a frame of ${size} bytes: at most ${sizeMax} are allowed (is this a Kafka broker's port?)`,
    )
    this.name = 'FrameSizeError'
  }
}

export class FrameReader {
  readonly #bytesMax: number
  readonly #onFrame: (frame: Buffer) => void
  readonly #memory: FrameMemory
  readonly #head = allocateOffHeap(SIZE_BYTES)
  #headBytes = 0
  /** The size of the current frame, or −1 between frames. */
  #size = -1
  #frame: Buffer = this.#head
  #have = 0

  /**
   * `bytesMax` limits the frame size, excluding the size prefix. Without `memory`, a new buffer is allocated for each
   * frame.
   */
  constructor(options: { bytesMax: number; onFrame: (frame: Buffer) => void; memory?: FrameMemory | undefined }) {
    this.#bytesMax = options.bytesMax
    this.#onFrame = options.onFrame
    this.#memory = options.memory ?? Buffer.allocUnsafe
  }

  /** Whether a frame is partially received. */
  get isWithinFrame(): boolean {
    return this.#size >= 0 || this.#headBytes > 0
  }

  /** The buffer for the rest of the current frame, if any. `push` does not copy bytes that were read into it. */
  get readTarget(): Buffer | null {
    if (this.#size < 0) return null
    if (this.#have === this.#frame.length) this.#grow(this.#have + 1)
    return this.#frame.subarray(this.#have, this.#size)
  }

  /**
   * Consumes the next bytes. The caller may reuse them afterwards, unless they were read into `readTarget`. Throws
   * FrameSizeError.
   */
  push(bytes: Buffer): void {
    if (this.#isInPlace(bytes)) return this.#advance(bytes.length)
    let at = 0
    while (at < bytes.length) at = this.#size < 0 ? this.#readSize(bytes, at) : this.#readBody(bytes, at)
  }

  #readSize(bytes: Buffer, at: number): number {
    const count = Math.min(SIZE_BYTES - this.#headBytes, bytes.length - at)
    bytes.copy(this.#head, this.#headBytes, at, at + count)
    this.#headBytes += count
    if (this.#headBytes === SIZE_BYTES) this.#begin(this.#head.readInt32BE(0))
    return at + count
  }

  #begin(size: number): void {
    if (size < 0 || size > this.#bytesMax) throw new FrameSizeError(size, this.#bytesMax)
    this.#headBytes = 0
    this.#size = size
    this.#have = 0
    this.#frame = this.#memory(Math.min(size, RESERVE_BYTES_MAX))
    if (size === 0) this.#finish()
  }

  #readBody(bytes: Buffer, at: number): number {
    const count = Math.min(this.#size - this.#have, bytes.length - at)
    if (this.#have + count > this.#frame.length) this.#grow(this.#have + count)
    bytes.copy(this.#frame, this.#have, at, at + count)
    this.#advance(count)
    return at + count
  }

  #isInPlace(bytes: Buffer): boolean {
    const frame = this.#frame
    return this.#size >= 0 && bytes.buffer === frame.buffer && bytes.byteOffset === frame.byteOffset + this.#have
  }

  #advance(count: number): void {
    this.#have += count
    if (this.#have === this.#size) this.#finish()
  }

  #grow(needed: number): void {
    const larger = this.#memory(Math.min(this.#size, Math.max(needed, this.#frame.length * 2)))
    this.#frame.copy(larger, 0, 0, this.#have)
    this.#frame = larger
  }

  #finish(): void {
    const frame = this.#frame.subarray(0, this.#size)
    this.#size = -1
    this.#frame = this.#head
    this.#onFrame(frame)
  }
}
