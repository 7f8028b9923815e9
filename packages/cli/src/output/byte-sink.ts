/**
 * A buffer that coalesces small writes, so that a command that writes a million short records makes only a few hundred
 * system calls. It copies the bytes, so the caller may reuse the source immediately.
 */

/** The initial size of the buffer. */
const BLOCK_BYTES = 256 * 1024

export class ByteSink {
  #block = Buffer.allocUnsafe(BLOCK_BYTES)
  #at = 0

  /** The number of bytes that `take` would return. */
  get size(): number {
    return this.#at
  }

  /** Whether enough bytes are buffered for a write. */
  get isFull(): boolean {
    return this.#at >= BLOCK_BYTES / 2
  }

  bytes(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#block.set(bytes, this.#at)
    this.#at += bytes.length
  }

  text(text: string): void {
    // A UTF-16 code unit takes at most three bytes in UTF-8.
    this.#reserve(text.length * 3)
    this.#at += this.#block.write(text, this.#at)
  }

  /** Returns all bytes and empties the buffer. The caller owns the returned buffer. */
  take(): Buffer {
    const taken = this.#block.subarray(0, this.#at)
    this.#block = Buffer.allocUnsafe(BLOCK_BYTES)
    this.#at = 0
    return taken
  }

  #reserve(size: number): void {
    if (this.#at + size <= this.#block.length) return
    const larger = Buffer.allocUnsafe(Math.max(this.#block.length * 2, this.#at + size))
    this.#block.copy(larger, 0, 0, this.#at)
    this.#block = larger
  }
}
