/**
 * Reads numbers and texts from the bytes of a record. Anybody may have written them, with another schema or by mistake, so a reader
 * never goes past their end, and a few bytes never become a large value: it throws FormatError.
 */
import { isUtf8 } from 'node:buffer'

export class FormatError extends Error {
  override readonly name = 'FormatError'
}

const DEPTH_MAX = 500
/** Items that need no byte, as nulls, could be as many as a count says. */
const EMPTY_ITEMS_MAX = 1_000

export class ByteReader {
  readonly #bytes: Buffer
  #at = 0
  #depth = 0
  #itemsLeft: number

  constructor(bytes: Buffer) {
    this.#bytes = bytes
    this.#itemsLeft = bytes.length + EMPTY_ITEMS_MAX
  }

  get left(): number {
    return this.#bytes.length - this.#at
  }

  byte(): number {
    return this.#bytes[this.skip(1)]!
  }

  take(count: number): Buffer {
    const start = this.skip(count)
    return this.#bytes.subarray(start, start + count)
  }

  /** The next bytes as UTF-8. */
  text(length: number): string {
    const start = this.skip(length)
    return this.#bytes.toString('utf8', start, start + length)
  }

  /** As `text`, but throws FormatError where that one substitutes U+FFFD. */
  validText(length: number): string {
    const text = this.text(length)
    if (text.includes('\ufffd') && !isUtf8(this.#bytes.subarray(this.#at - length, this.#at))) {
      throw new FormatError('a text is not valid UTF-8')
    }
    return text
  }

  /** Little-endian, as the next one. */
  float(): number {
    return this.#bytes.readFloatLE(this.skip(4))
  }

  double(): number {
    return this.#bytes.readDoubleLE(this.skip(8))
  }

  /** Returns the place where the skipped bytes begin. */
  skip(count: number): number {
    if (!(count >= 0)) throw new FormatError('a length is negative')
    if (count > this.left) throw new FormatError('the bytes end too early')
    const start = this.#at
    this.#at += count
    return start
  }

  /** A zigzag-encoded integer of at most 64 bits. Exact: a bigint if it is no safe integer. */
  zigzag(): number | bigint {
    let raw = 0
    for (let scale = 1; scale < 2 ** 49; scale *= 128) {
      const byte = this.byte()
      raw += (byte & 0x7f) * scale
      if (byte < 128) return raw % 2 === 0 ? raw / 2 : -(raw + 1) / 2
    }
    let large = BigInt(raw)
    for (let shift = 49n; shift < 70n; shift += 7n) {
      const byte = this.byte()
      large |= BigInt(byte & 0x7f) << shift
      if (large >> 64n !== 0n) break
      if (byte < 128) return exact((large >> 1n) ^ -(large & 1n))
    }
    throw new FormatError('an integer has more than 64 bits')
  }

  /** Called before the items of a list are read. */
  expect(items: number): number {
    this.#itemsLeft -= items
    if (!(this.#itemsLeft >= 0)) throw new FormatError('a list has more items than the bytes can hold')
    return items
  }

  /** Called before a value is read that holds others, and `leave` behind it. After an error the reader is of no more use. */
  enter(): void {
    if (++this.#depth > DEPTH_MAX) throw new FormatError('the values are nested too deeply')
  }

  leave(): void {
    this.#depth--
  }

  end(): void {
    if (this.left > 0) throw new FormatError(`${this.left} bytes are left over`)
  }
}

/** Seven bytes and more may still hold a safe integer. */
function exact(value: bigint): number | bigint {
  const number = Number(value)
  return Number.isSafeInteger(number) ? number : value
}
