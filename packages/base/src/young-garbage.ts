/**
 * Helps V8 free short-lived Buffers cheaply, for code that cannot reuse or free them (free-buffer.ts) because the
 * application may still hold them.
 *
 * V8 frees such memory in a young-generation collection, which takes less than a millisecond but starts only when new
 * objects fill up to 16 MB. A Buffer is a small object regardless of its length. After 64 MB of Buffer memory V8 runs a
 * full collection instead, which takes tens of milliseconds: an application that read 1 KB records spent a third of its
 * time in full collections. So this class also allocates filler objects.
 */

const WORD_BYTES = 8
/**
 * One word of filler is allocated per this many Buffer bytes, so that the young generation fills up after 32 MB of
 * Buffers.
 */
const BYTES_PER_WORD = 2 * WORD_BYTES
/**
 * The maximum size of a filler object, in words. V8 would allocate a larger one outside the young generation's regular
 * space.
 */
const WORDS_MAX = 8 * 1024

export class YoungGarbage {
  /** Retains the last filler object, because V8 optimizes away allocations that are never referenced. */
  #last: readonly undefined[] = []

  /** Call this after allocating `bytes` of Buffer memory but few other objects. */
  balance(bytes: number): void {
    for (let left = Math.floor(bytes / BYTES_PER_WORD); left > 0; left -= WORDS_MAX)
      this.#last = new Array(Math.min(left, WORDS_MAX))
  }

  /** For tests: the size of the last filler object, in words. */
  get lastWords(): number {
    return this.#last.length
  }
}
