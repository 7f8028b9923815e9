/**
 * Limits the memory that clients can make the broker allocate, for example for requests. Bytes are reserved here before
 * they are allocated.
 *
 * Waiting callers are served in FIFO order, so small requests cannot starve a large one. A caller must release exactly
 * the bytes that it reserved, once. Bytes recorded with `add` are released with `remove`.
 */
import { assert } from './assert.ts'

interface Waiter {
  readonly bytes: number
  readonly admitted: () => void
}

export class ByteBudget {
  readonly name: string
  readonly bytesMax: number
  #used = 0
  /** The number of bytes in `#used` that were recorded with `add` rather than reserved. */
  #added = 0
  #peak = 0
  readonly #waiters: Waiter[] = []

  constructor(name: string, bytesMax: number) {
    assert(bytesMax > 0, `Byte budget ${name} must be positive`)
    this.name = name
    this.bytesMax = bytesMax
  }

  get usedBytes(): number {
    return this.#used
  }

  /** The largest value of `usedBytes` so far. */
  get peakBytes(): number {
    return this.#peak
  }

  get freeBytes(): number {
    return this.bytesMax - this.#used
  }

  get waiting(): number {
    return this.#waiters.length
  }

  /**
   * Reserves the bytes if they are available and no other caller is waiting. If nothing is reserved, always succeeds,
   * even if the request exceeds the whole budget or bytes recorded with `add` fill it, because the caller would
   * otherwise wait forever.
   */
  tryTake(bytes: number): boolean {
    if (this.#waiters.length > 0 || !this.#fits(bytes)) return false
    this.#count(bytes)
    return true
  }

  /**
   * Reserves the bytes now and returns null, or calls `admitted` once they are reserved. The returned function cancels
   * the wait.
   */
  take(bytes: number, admitted: () => void): (() => void) | null {
    if (this.tryTake(bytes)) return null
    const waiter = { bytes, admitted }
    this.#waiters.push(waiter)
    return () => this.#withdraw(waiter)
  }

  /**
   * Reserves the bytes even if they are not available, so usage may exceed the maximum. Use this for work that other
   * callers are waiting for.
   */
  takeNow(bytes: number): void {
    this.#count(bytes)
  }

  /** Releases reserved bytes. */
  give(bytes: number): void {
    const taken = this.#used - this.#added
    assert(bytes <= taken, `Cannot release ${bytes} bytes of byte budget ${this.name}: only ${taken} are reserved`)
    this.#used -= bytes
    this.#admit()
  }

  /** Accounts for bytes that are already allocated and cannot be rejected. Usage may exceed the maximum as a result. */
  add(bytes: number): void {
    this.#added += bytes
    this.#count(bytes)
  }

  /** Releases bytes that were recorded with `add`. */
  remove(bytes: number): void {
    assert(
      bytes <= this.#added,
      `Cannot remove ${bytes} bytes from byte budget ${this.name}: only ${this.#added} were added`,
    )
    this.#added -= bytes
    this.#used -= bytes
    this.#admit()
  }

  #fits(bytes: number): boolean {
    return this.#used + bytes <= this.bytesMax || this.#used === this.#added
  }

  #count(bytes: number): void {
    this.#used += bytes
    if (this.#used > this.#peak) this.#peak = this.#used
  }

  #admit(): void {
    while (this.#waiters.length > 0 && this.#fits(this.#waiters[0]!.bytes)) {
      const waiter = this.#waiters.shift()!
      this.#count(waiter.bytes)
      waiter.admitted()
    }
  }

  #withdraw(waiter: Waiter): void {
    const index = this.#waiters.indexOf(waiter)
    if (index >= 0) this.#waiters.splice(index, 1)
    this.#admit()
  }
}
