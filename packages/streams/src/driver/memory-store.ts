/**
 * The test driver's store. A checkpoint encodes the written values, so that a test detects state that would not survive
 * a restart.
 */
import { firstIndex } from '@ottla/base'
import { UnstorableError } from '../operators/barriers.ts'
import type { Change, Store, StoreCodec, StoreKey, StoreRange } from '../topology.ts'

export class MemoryStateStore implements Store {
  readonly #codec: StoreCodec
  /** The keys of the store in ascending order. */
  #keys: StoreKey[] = []
  readonly #committed = new Map<StoreKey, Buffer>()
  /** The entries as of the last checkpoint. */
  #encoded = new Map<StoreKey, Buffer>()
  /** The writes since then. Undefined is a deletion. */
  readonly #written = new Map<StoreKey, unknown>()

  constructor(codec: StoreCodec) {
    this.#codec = codec
  }

  get(key: StoreKey): unknown {
    if (this.#written.has(key)) return this.#written.get(key)
    const bytes = this.#encoded.get(key)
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
    if (!this.#has(key)) this.#keys.splice(this.#indexOf(key), 0, key)
    this.#written.set(key, value)
  }

  delete(key: StoreKey): void {
    if (!this.#has(key)) return
    this.#keys.splice(this.#indexOf(key), 1)
    this.#written.set(key, undefined)
  }

  takeChanges(): Change[] {
    const changes = Array.from(this.#written, ([key, value]) => {
      return { partition: 0, key, storeKey: key, value: value === undefined ? null : this.#encode(key, value) }
    })
    this.#written.clear()
    apply(changes, this.#encoded)
    return changes
  }

  commit(changes: readonly Change[]): void {
    apply(changes, this.#committed)
  }

  rollBack(): void {
    this.#written.clear()
    this.#encoded = new Map(this.#committed)
    this.#keys = [...this.#committed.keys()].sort()
  }

  #encode(key: StoreKey, value: unknown): Buffer {
    try {
      return Buffer.from(this.#codec.encode(value) as Uint8Array)
    } catch (cause) {
      throw new UnstorableError(key, cause)
    }
  }

  #has(key: StoreKey): boolean {
    return this.#written.has(key) ? this.#written.get(key) !== undefined : this.#encoded.has(key)
  }

  #indexOf(key: StoreKey): number {
    return firstIndex((index) => this.#keys[index]! >= key, { to: this.#keys.length })
  }
}

function apply(changes: readonly Change[], entries: Map<StoreKey, Buffer>): void {
  for (const { storeKey, value } of changes) {
    if (value === null) entries.delete(storeKey)
    else entries.set(storeKey, value as Buffer)
  }
}
