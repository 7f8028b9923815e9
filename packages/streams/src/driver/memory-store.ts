/** The test driver's store. A commit encodes the written values, so that a test detects state that would not survive a restart. */
import { firstIndex } from '@ottla/base'
import type { Store, StoreCodec, StoreKey, StoreRange } from '../topology.ts'

export class MemoryStore implements Store {
  readonly #codec: StoreCodec
  /** The keys of the store in ascending order. */
  readonly #keys: StoreKey[] = []
  readonly #committed = new Map<StoreKey, Buffer>()
  readonly #written = new Map<StoreKey, unknown>()

  constructor(codec: StoreCodec) {
    this.#codec = codec
  }

  get(key: StoreKey): unknown {
    if (this.#written.has(key)) return this.#written.get(key)
    const bytes = this.#committed.get(key)
    return bytes === undefined ? undefined : this.#codec.decode(bytes)
  }

  range({ from, to, limit, isReverse = false }: StoreRange): [StoreKey, unknown][] {
    const [start, end] = [this.#indexOf(from), this.#indexOf(to)]
    const keys = isReverse
      ? this.#keys.slice(Math.max(start, end - limit), end).reverse()
      : this.#keys.slice(start, Math.min(end, start + limit))
    return keys.map((key) => [key, this.get(key)])
  }

  put(key: StoreKey, value: unknown): void {
    if (!this.#written.has(key) && !this.#committed.has(key)) this.#keys.splice(this.#indexOf(key), 0, key)
    this.#written.set(key, value)
  }

  delete(key: StoreKey): void {
    const [wasWritten, wasCommitted] = [this.#written.delete(key), this.#committed.delete(key)]
    if (wasWritten || wasCommitted) this.#keys.splice(this.#indexOf(key), 1)
  }

  commit(): void {
    for (const [key, value] of this.#written)
      this.#committed.set(key, Buffer.from(this.#codec.encode(value) as Uint8Array))
    this.#written.clear()
  }

  #indexOf(key: StoreKey): number {
    return firstIndex((index) => this.#keys[index]! >= key, { to: this.#keys.length })
  }
}
