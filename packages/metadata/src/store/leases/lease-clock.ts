/**
 * The memory that the event loop shares with the lease renewal thread. It holds the time of the event loop's last tick,
 * and the earliest time at which each lease may expire. All times come from the event loop's clock
 * (`SuspendAwareClock`), so two different clocks are never compared. The TTL of a renewed lease is measured from the
 * last tick *before* the renewal request was sent.
 *
 *   int64[0]       µs of the last tick
 *   int64[1 + n]   µs at which lease n may expire; 0 if there is no lease n, −1 if the store reported that it has ended
 */
const US_PER_MS = 1000
const ENDED = -1n

export const LEASES_MAX = 16

export class LeaseClock {
  readonly shared: SharedArrayBuffer
  readonly #words: BigInt64Array

  constructor(shared: SharedArrayBuffer = new SharedArrayBuffer(8 * (1 + LEASES_MAX))) {
    this.shared = shared
    this.#words = new BigInt64Array(shared)
  }

  tick(nowMs: number): void {
    Atomics.store(this.#words, 0, BigInt(Math.floor(nowMs * US_PER_MS)))
  }

  tickedAtMs(): number {
    return Number(Atomics.load(this.#words, 0)) / US_PER_MS
  }

  /** Returns the lease's expiry time, or 0 if it has ended. */
  endMs(slot: number): number {
    const word = Atomics.load(this.#words, 1 + slot)
    return word === ENDED ? 0 : Number(word) / US_PER_MS
  }

  setEnd(slot: number, endMs: number): void {
    Atomics.store(this.#words, 1 + slot, BigInt(Math.floor(endMs * US_PER_MS)))
  }

  /**
   * Extends a lease. Never shortens it, because responses may arrive out of order, and never revives a lease that has
   * ended.
   */
  extend(slot: number, endMs: number): void {
    if (this.#isUsed(slot) && endMs > this.endMs(slot)) this.setEnd(slot, endMs)
  }

  end(slot: number): void {
    if (this.#isUsed(slot)) Atomics.store(this.#words, 1 + slot, ENDED)
  }

  free(slot: number): void {
    Atomics.store(this.#words, 1 + slot, 0n)
  }

  freeSlot(): number | null {
    for (let slot = 0; slot < LEASES_MAX; slot++) if (Atomics.load(this.#words, 1 + slot) === 0n) return slot
    return null
  }

  #isUsed(slot: number): boolean {
    return Atomics.load(this.#words, 1 + slot) > 0n
  }
}
