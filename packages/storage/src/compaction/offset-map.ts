/**
 * A compaction's map from each key to its latest offset, in one fixed-size block of memory.
 *
 * Open addressing with linear probing; a slot is six 32-bit words:
 *
 * | word | content                                                                              |
 * | ---- | ------------------------------------------------------------------------------------ |
 * | 0–3  | the key's SipHash; word 0 gives the slot where a search begins                       |
 * | 4–5  | offset + 1, high word first; 0 if the slot is empty                                  |
 *
 * The map stores only hashes, not keys. Two keys with the same 128 bits would be treated as one, but finding such a
 * pair is infeasible. Each map has a random secret, which affects only where in the map a key is stored.
 *
 * Unlike Kafka's, the map also notes for each offset whether a later one has replaced it. So a record of the dirty
 * section is hashed and searched only once, and not again when it is cleaned. Invariant: for every offset that was put,
 * `isLatest` is unknown or agrees with `get`. That takes one more byte for each slot.
 */
import { assert, systemRandom } from '@ottla/base'
import { SECRET_BYTES, SipHash } from './sip-hash.ts'

const SLOT_WORDS = 6
export const SLOT_BYTES = SLOT_WORDS * 4
/** The maximum size of the map. As in Kafka, a larger configured buffer is not fully used. */
const BYTES_MAX = 0x7fff_ffff
const TWO_TO_32 = 0x1_0000_0000
/** What is known of an offset. 0 means that it was not put. */
const LATEST = 1
const REPLACED = 2

export interface OffsetMapOptions {
  /** `log.cleaner.dedupe.buffer.size` */
  readonly bytesMax: number
  /** `log.cleaner.io.buffer.load.factor`: the fraction of the slots that may be occupied. */
  readonly loadFactor: number
  /** An upper bound on the number of keys. The map allocates only as much memory as this many keys need. */
  readonly keysMax: number
}

export class OffsetMap {
  readonly #words: Uint32Array
  readonly #slots: number
  /** The states of the offsets from `#firstOffset` on. A later offset has no state, and a write to it is ignored. */
  readonly #states: Uint8Array
  #firstOffset = 0
  readonly #hash = new SipHash(systemRandom.bytes(SECRET_BYTES))
  /** The maximum number of keys. */
  readonly capacity: number
  #count = 0

  constructor({ bytesMax, loadFactor, keysMax }: OffsetMapOptions) {
    assert(loadFactor > 0 && loadFactor <= 1, 'The load factor must be greater than 0 and at most 1')
    const affordable = Math.floor(Math.min(bytesMax, BYTES_MAX) / SLOT_BYTES)
    // One slot stays empty, so that the search for a missing key ends.
    const needed = Math.ceil(keysMax / loadFactor) + 1
    this.#slots = Math.max(2, Math.min(affordable, needed))
    this.capacity = Math.max(1, Math.min(this.#slots - 1, Math.floor(this.#slots * loadFactor)))
    this.#words = new Uint32Array(this.#slots * SLOT_WORDS)
    this.#states = new Uint8Array(this.#slots)
  }

  get count(): number {
    return this.#count
  }

  /** Sets the offset of a key; offsets must increase. Returns false, and changes nothing, if the map is full. */
  put(key: Buffer, offset: number): boolean {
    const digest = this.#hash.digest(key)
    const at = this.#find(digest)
    const words = this.#words
    const previous = this.#offsetAt(at)
    if (previous < 0) {
      if (this.#count === this.capacity) return false
      if (this.#count++ === 0) this.#firstOffset = offset
      for (let word = 0; word < 4; word++) words[at + word] = digest[word]!
    } else this.#states[previous - this.#firstOffset] = REPLACED
    this.#states[offset - this.#firstOffset] = LATEST
    words[at + 4] = Math.floor((offset + 1) / TWO_TO_32)
    words[at + 5] = (offset + 1) >>> 0
    return true
  }

  /** The latest offset of the key, or −1 if the key is not in the map. */
  get(key: Buffer): number {
    return this.#offsetAt(this.#find(this.#hash.digest(key)))
  }

  /** Whether this is the latest offset of its key. Null if that is unknown, so that the caller has to `get` the key. */
  isLatest(offset: number): boolean | null {
    const index = offset - this.#firstOffset
    const state = index >= 0 && index < this.#states.length ? this.#states[index] : 0
    return state === 0 ? null : state === LATEST
  }

  #offsetAt(at: number): number {
    return this.#words[at + 4]! * TWO_TO_32 + this.#words[at + 5]! - 1
  }

  /** Returns the index of the first word of the key's slot, or of the empty slot in which the key would be stored. */
  #find(digest: Uint32Array): number {
    const words = this.#words
    const w0 = digest[0]!
    const w1 = digest[1]!
    const w2 = digest[2]!
    const w3 = digest[3]!
    let at = (w0 % this.#slots) * SLOT_WORDS
    while (words[at + 4] !== 0 || words[at + 5] !== 0) {
      if (words[at] === w0 && words[at + 1] === w1 && words[at + 2] === w2 && words[at + 3] === w3) return at
      at += SLOT_WORDS
      if (at === words.length) at = 0
    }
    return at
  }
}
