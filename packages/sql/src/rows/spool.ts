/** A buffered writer for the spool file, from which DuckDB reads a topic. The file has one JSON line per record. */

const BILLION = 1e9
const BILLION_DIGITS = 9
const FLUSH_BYTES = 1 << 20
const [SPACE, COMMA, ZERO] = [32, 44, 48]

export class Spool {
  /** The length of the longest line, in bytes. */
  lineBytesMax = 0
  readonly #write: (bytes: Buffer) => void
  #buffer = Buffer.allocUnsafe(2 * FLUSH_BYTES)
  #at = 0
  #lineStart = 0

  /** The `write` callback must not keep a reference to the buffer that it receives. */
  constructor(write: (bytes: Buffer) => void) {
    this.#write = write
  }

  text(text: string): void {
    this.#reserve(3 * text.length)
    this.#at += this.#buffer.write(text, this.#at)
  }

  ascii(text: string): void {
    this.#reserve(text.length)
    const buffer = this.#buffer
    let at = this.#at
    for (let i = 0; i < text.length; i++) buffer[at++] = text.charCodeAt(i)
    this.#at = at
  }

  /** Copies a part of valid JSON text. Line breaks, which can occur only between tokens, become spaces. */
  json(source: Buffer, start: number, end: number): void {
    this.#reserve(end - start)
    const buffer = this.#buffer
    let to = this.#at
    for (let from = start; from < end; from++) {
      const byte = source[from]!
      buffer[to++] = Math.max(byte, SPACE)
    }
    this.#at = to
  }

  integer(value: number): void {
    if (!(value >= 0 && value < 1e15)) {
      this.ascii(String(value))
      return
    }
    // Split the value, because timestamps exceed 32 bits and dividing such numbers is slow.
    const high = Math.floor(value / BILLION)
    if (high > 0) this.#digits(high, 1)
    this.#digits(value - high * BILLION, high > 0 ? BILLION_DIGITS : 1)
  }

  #digits(value: number, lengthMin: number): void {
    let length = 1
    for (let rest = value | 0; rest >= 10; rest = (rest / 10) | 0) length++
    length = Math.max(length, lengthMin)
    this.#reserve(length)
    const buffer = this.#buffer
    const start = this.#at
    for (let at = start + length - 1, rest = value | 0; at >= start; at--, rest = (rest / 10) | 0) {
      buffer[at] = ZERO + (rest % 10)
    }
    this.#at += length
  }

  /** Starts a line, and discards an incomplete one. Each member must be followed by a comma. */
  startLine(): void {
    this.#at = this.#lineStart
    this.ascii('{')
  }

  endLine(): void {
    if (this.#buffer[this.#at - 1] === COMMA) this.#at--
    this.ascii('}\n')
    this.lineBytesMax = Math.max(this.lineBytesMax, this.#at - this.#lineStart)
    this.#lineStart = this.#at
    if (this.#at >= FLUSH_BYTES) this.flush()
  }

  /** Writes the complete lines, and discards an incomplete one. */
  flush(): void {
    this.#write(this.#buffer.subarray(0, this.#lineStart))
    this.#at = 0
    this.#lineStart = 0
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes <= this.#buffer.length) return
    const larger = Buffer.allocUnsafe(Math.max(2 * this.#buffer.length, this.#at + bytes))
    this.#buffer.copy(larger, 0, 0, this.#at)
    this.#buffer = larger
  }
}
