/**
 * SipHash-2-4 with 128 bits of output (Aumasson and Bernstein, 2012). Without the secret, it is infeasible to find a
 * collision. `node:crypto` does not offer it, and a call of any of its hashes takes several times as long for a short
 * input.
 */

const COMPRESSION_ROUNDS = 2
const FINALIZATION_ROUNDS = 4

export const SECRET_BYTES = 16

export class SipHash {
  /** The four words of the state, each as its low and its high half. */
  readonly #state = new Int32Array(8)
  readonly #initial: Int32Array
  readonly #digest = new Uint32Array(4)

  constructor(secret: Buffer) {
    const constants = Buffer.from('somepseudorandomlygeneratedbytes').swap64()
    this.#initial = Int32Array.from(
      { length: 8 },
      (_, half) => constants.readInt32LE(4 * half) ^ secret.readInt32LE((4 * half) % SECRET_BYTES),
    )
    this.#initial[2]! ^= 0xee
  }

  /** Returns the hash as four little-endian words, which are valid until the next call. */
  digest(bytes: Buffer): Uint32Array {
    const state = this.#state
    for (let half = 0; half < 8; half++) state[half] = this.#initial[half]!
    const { length } = bytes
    let at = 0
    for (; at + 8 <= length; at += 8) this.#absorb(halfAt(bytes, at), halfAt(bytes, at + 4))
    let low = 0
    let high = length << 24
    for (let shift = 0; at < length; at++, shift += 8) {
      if (shift < 32) low |= bytes[at]! << shift
      else high |= bytes[at]! << (shift - 32)
    }
    this.#absorb(low, high)
    state[4]! ^= 0xee
    this.#squeeze(0)
    state[2]! ^= 0xdd
    this.#squeeze(2)
    return this.#digest
  }

  #absorb(low: number, high: number): void {
    const state = this.#state
    state[6]! ^= low
    state[7]! ^= high
    mix(state, COMPRESSION_ROUNDS)
    state[0]! ^= low
    state[1]! ^= high
  }

  #squeeze(at: number): void {
    const state = this.#state
    mix(state, FINALIZATION_ROUNDS)
    this.#digest[at] = state[0]! ^ state[2]! ^ state[4]! ^ state[6]!
    this.#digest[at + 1] = state[1]! ^ state[3]! ^ state[5]! ^ state[7]!
  }
}

function halfAt(bytes: Buffer, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
}

/** Applies SipRound. `l` and `h` are the low and high halves of the words 0 to 3. */
function mix(state: Int32Array, rounds: number): void {
  // biome-ignore format: one line for each word
  let l0 = state[0]!, h0 = state[1]!,
    l1 = state[2]!, h1 = state[3]!,
    l2 = state[4]!, h2 = state[5]!,
    l3 = state[6]!, h3 = state[7]!
  for (let round = 0; round < rounds; round++) {
    // v0 += v1; v1 = rotl(v1, 13) ^ v0; v2 += v3; v3 = rotl(v3, 16) ^ v2
    const sumL0 = (l0 + l1) | 0
    const sumH0 = (h0 + h1 + carry(l0, l1, sumL0)) | 0
    const midL1 = ((l1 << 13) | (h1 >>> 19)) ^ sumL0
    const midH1 = ((h1 << 13) | (l1 >>> 19)) ^ sumH0
    const sumL2 = (l2 + l3) | 0
    const sumH2 = (h2 + h3 + carry(l2, l3, sumL2)) | 0
    const midL3 = ((l3 << 16) | (h3 >>> 16)) ^ sumL2
    const midH3 = ((h3 << 16) | (l3 >>> 16)) ^ sumH2
    // v0 = rotl(v0, 32) + v3; v3 = rotl(v3, 21) ^ v0
    l0 = (sumH0 + midL3) | 0
    h0 = (sumL0 + midH3 + carry(sumH0, midL3, l0)) | 0
    l3 = ((midL3 << 21) | (midH3 >>> 11)) ^ l0
    h3 = ((midH3 << 21) | (midL3 >>> 11)) ^ h0
    // v2 += v1; v1 = rotl(v1, 17) ^ v2; v2 = rotl(v2, 32), which swaps the halves
    h2 = (sumL2 + midL1) | 0
    l2 = (sumH2 + midH1 + carry(sumL2, midL1, h2)) | 0
    l1 = ((midL1 << 17) | (midH1 >>> 15)) ^ h2
    h1 = ((midH1 << 17) | (midL1 >>> 15)) ^ l2
  }
  state[0] = l0
  state[1] = h0
  state[2] = l1
  state[3] = h1
  state[4] = l2
  state[5] = h2
  state[6] = l3
  state[7] = h3
}

/** The carry of an unsigned addition of 32 bits. */
function carry(left: number, right: number, sum: number): number {
  return ((left & right) | ((left | right) & ~sum)) >>> 31
}
