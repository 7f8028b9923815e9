/** Corrupts bytes for tests. The same seed gives the same corruption, so that a failure can be reproduced. */

/** A small generator of 32-bit numbers (xorshift). The seed must not be 0. */
export function numbersFrom(seed: number): () => number {
  let state = seed
  return () => {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    return state >>> 0
  }
}

/** Returns a copy with one to four corrupted bytes. One in three copies is also truncated. */
export function mutated(bytes: Buffer, random: () => number): Buffer {
  const length = random() % 3 === 0 ? random() % (bytes.length + 1) : bytes.length
  const copy = Buffer.from(bytes.subarray(0, length))
  if (copy.length === 0) return copy
  for (let changes = 1 + (random() % 4); changes > 0; changes--) copy[random() % copy.length] = random() & 0xff
  return copy
}
