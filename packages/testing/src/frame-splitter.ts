/** Splits a Kafka protocol byte stream into frames. It copies the bytes, so the caller may reuse its buffers. */

export const SIZE_BYTES = 4

export class FrameSplitter {
  readonly #frameBytesMax: number
  #chunks: Buffer[] = []
  #bytes = 0
  /**
   * The length of the next frame including its size field, or the length of the size field until that field has been
   * received.
   */
  #neededBytes = SIZE_BYTES

  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax
  }

  /** Returns the frames that are now complete, each with its size field. Throws RangeError for an invalid size. */
  push(chunk: Uint8Array): Buffer[] {
    this.#chunks.push(Buffer.from(chunk))
    this.#bytes += chunk.length
    if (this.#bytes < this.#neededBytes) return []
    const frames: Buffer[] = []
    let rest = Buffer.concat(this.#chunks)
    for (;;) {
      this.#neededBytes = SIZE_BYTES + (rest.length < SIZE_BYTES ? 0 : this.#sizeOf(rest))
      if (rest.length < this.#neededBytes) break
      frames.push(rest.subarray(0, this.#neededBytes))
      rest = rest.subarray(this.#neededBytes)
    }
    this.#chunks = [rest]
    this.#bytes = rest.length
    return frames
  }

  #sizeOf(frame: Buffer): number {
    const size = frame.readInt32BE(0)
    if (size < 0 || size > this.#frameBytesMax) throw new RangeError(`Invalid frame size: ${size} bytes`)
    return size
  }
}
