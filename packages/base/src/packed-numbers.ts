/**
 * Encodes lists of non-negative safe integers as unsigned LEB128, which is compact for data that consists mostly of
 * small deltas. It has no side effects.
 */

const [DIGIT, MORE] = [128, 0x80]

export function packNumbers(numbers: readonly number[]): Uint8Array {
  const bytes: number[] = []
  for (let number of numbers) {
    for (; number >= DIGIT; number = Math.floor(number / DIGIT)) bytes.push((number % DIGIT) | MORE)
    bytes.push(number)
  }
  return new Uint8Array(bytes)
}

/** Reads a sequence of LEB128 varints. If the last one is truncated, it is decoded from the bytes that are present. */
export class NumberReader {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }

  /** Returns the next number, or 0 at the end of the input. */
  next(): number {
    let number = 0
    for (let factor = 1; ; factor *= DIGIT) {
      const byte = this.#bytes[this.#at++] ?? 0
      number += (byte & ~MORE) * factor
      if (byte < MORE) return number
    }
  }

  /** Returns a view of the next bytes. */
  bytes(length: number): Uint8Array {
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }
}
