/**
 * An ordered set of strings, as a list of sorted chunks. An insertion or deletion moves the elements of one chunk only.
 */

const CHUNK_LENGTH_MAX = 512

export class SortedKeys {
  /** No chunk is empty. */
  readonly #chunks: string[][] = []

  constructor(keys: Iterable<string>) {
    const sorted = [...keys].sort()
    const length = CHUNK_LENGTH_MAX / 2
    for (let at = 0; at < sorted.length; at += length) this.#chunks.push(sorted.slice(at, at + length))
  }

  add(key: string): void {
    if (this.#chunks.length === 0) return void this.#chunks.push([key])
    const index = this.#chunkOf(key)
    const chunk = this.#chunks[index]!
    const at = lowerBound(chunk, key)
    if (chunk[at] === key) return
    chunk.splice(at, 0, key)
    if (chunk.length > CHUNK_LENGTH_MAX) this.#chunks.splice(index + 1, 0, chunk.splice(CHUNK_LENGTH_MAX / 2))
  }

  delete(key: string): void {
    const index = this.#chunkOf(key)
    const chunk = this.#chunks[index] ?? []
    const at = lowerBound(chunk, key)
    if (chunk[at] !== key) return
    if (chunk.length === 1) this.#chunks.splice(index, 1)
    else chunk.splice(at, 1)
  }

  /** Yields the keys in [from, to). The set must not change during the iteration. */
  *ascending(from: string, to: string): Generator<string, void, void> {
    for (let index = this.#chunkOf(from); index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index]!
      for (let at = lowerBound(chunk, from); at < chunk.length; at++) {
        if (chunk[at]! >= to) return
        yield chunk[at]!
      }
    }
  }

  /** Like `ascending`, from the last key to the first. */
  *descending(from: string, to: string): Generator<string, void, void> {
    for (let index = Math.min(this.#chunkOf(to), this.#chunks.length - 1); index >= 0; index--) {
      const chunk = this.#chunks[index]!
      for (let at = lowerBound(chunk, to) - 1; at >= 0; at--) {
        if (chunk[at]! < from) return
        yield chunk[at]!
      }
    }
  }

  /** The last chunk whose first key is not greater than this key, or the first chunk. */
  #chunkOf(key: string): number {
    let low = 0
    let high = this.#chunks.length - 1
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if (this.#chunks[middle]![0]! <= key) low = middle
      else high = middle - 1
    }
    return low
  }
}

/** The index of the first key that is not less than this key. */
function lowerBound(keys: readonly string[], key: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (keys[middle]! < key) low = middle + 1
    else high = middle
  }
  return low
}
