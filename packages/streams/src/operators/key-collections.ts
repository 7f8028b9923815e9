/**
 * The lists and maps that `process` keeps for a key. Each element is an entry of the store, so a change writes only
 * that element.
 *
 *     key                                      value
 *     "c" key id END "l" name END              [first index, end index]
 *     "c" key id END "l" name END time(index)  the element, in an array
 *     "c" key id END "m" name END              the number of entries
 *     "c" key id END "m" name END "k" map key  the value, in an array
 */
import { END, keyId, keyOf, prefixRange, scan, timeKey } from '../encoding/keys.ts'
import { copyValue } from '../encoding/values.ts'
import type { Store, StoreKey } from '../topology.ts'

const COLLECTIONS = 'c'

/** A list of the current key. Values are copied when they are stored and when they are read. */
export interface KeyList<T> {
  readonly length: number
  push(value: T): void
  /** A negative index counts from the end. */
  at(index: number): T | undefined
  /** Removes and returns the first value. */
  shift(): T | undefined
  values(): IterableIterator<T>
  clear(): void
}

/**
 * A map of the current key. Its keys are compared by content. Values are copied when they are stored and when they are
 * read.
 */
export interface KeyMap<K, V> {
  readonly size: number
  get(key: K): V | undefined
  has(key: K): boolean
  set(key: K, value: V): void
  /** Returns whether the key existed. */
  delete(key: K): boolean
  /** Reads all entries, in no defined order. */
  entries(): [K, V][]
  clear(): void
}

export function deleteCollections(store: Store, id: string): void {
  for (const [key] of scan(store, prefixRange(COLLECTIONS + id + END))) store.delete(key)
}

/** The collections of one call of a handler. Its writes reach the store only if the call succeeds. */
export class KeyCollections {
  readonly #store: Store
  readonly #prefix: string
  readonly #checkUsable: () => void
  /** Undefined is a deletion. */
  readonly #writes = new Map<StoreKey, unknown>()

  constructor(store: Store, { id, checkUsable }: { id: string; checkUsable: () => void }) {
    this.#store = store
    this.#prefix = COLLECTIONS + id + END
    this.#checkUsable = checkUsable
  }

  list(name: string): KeyList<unknown> {
    const prefix = `${this.#prefix}l${keyId(name)}${END}`
    const bounds = (): [number, number] => (this.#get(prefix) as [number, number] | undefined) ?? [0, 0]
    const element = (index: number): unknown => this.#element(prefix + timeKey(index))
    return {
      get length() {
        return bounds()[1] - bounds()[0]
      },
      push: (value) => {
        const [from, to] = bounds()
        this.#put(prefix + timeKey(to), [copyValue(value)])
        this.#put(prefix, [from, to + 1])
      },
      at: (index) => element(bounds()[index < 0 ? 1 : 0] + Math.trunc(index)),
      shift: () => {
        const [from, to] = bounds()
        if (from === to) return undefined
        const value = element(from)
        this.#put(prefix + timeKey(from), undefined)
        this.#put(prefix, from + 1 === to ? undefined : [from + 1, to])
        return value
      },
      *values() {
        for (let [index] = bounds(); index < bounds()[1]; index++) yield element(index)
      },
      clear: () => {
        for (let [index, to] = bounds(); index < to; index++) this.#put(prefix + timeKey(index), undefined)
        this.#put(prefix, undefined)
      },
    }
  }

  map(name: string): KeyMap<unknown, unknown> {
    const prefix = `${this.#prefix}m${keyId(name)}${END}`
    const entries = `${prefix}k`
    const size = (): number => (this.#get(prefix) as number | undefined) ?? 0
    const has = (key: unknown): boolean => this.#get(entries + keyId(key)) !== undefined
    return {
      get size() {
        return size()
      },
      get: (key) => this.#element(entries + keyId(key)),
      has,
      set: (key, value) => {
        if (!has(key)) this.#put(prefix, size() + 1)
        this.#put(entries + keyId(key), [copyValue(value)])
      },
      delete: (key) => {
        if (!has(key)) return false
        this.#put(entries + keyId(key), undefined)
        this.#put(prefix, size() === 1 ? undefined : size() - 1)
        return true
      },
      entries: () => this.#keys(entries).map((key) => [keyOf(key.slice(entries.length)), this.#element(key)]),
      clear: () => {
        for (const key of [prefix, ...this.#keys(entries)]) this.#put(key, undefined)
      },
    }
  }

  /** The entries that `save` would put. */
  get written(): [StoreKey, unknown][] {
    return [...this.#writes].filter(([, value]) => value !== undefined)
  }

  save(): void {
    for (const [key, value] of this.#writes) {
      if (value === undefined) this.#store.delete(key)
      else this.#store.put(key, value)
    }
  }

  #get(key: StoreKey): unknown {
    this.#checkUsable()
    return this.#writes.has(key) ? this.#writes.get(key) : this.#store.get(key)
  }

  #element(key: StoreKey): unknown {
    return copyValue((this.#get(key) as [unknown] | undefined)?.[0])
  }

  #put(key: StoreKey, value: unknown): void {
    this.#checkUsable()
    this.#writes.set(key, value)
  }

  #keys(prefix: string): StoreKey[] {
    this.#checkUsable()
    const keys = new Set(Array.from(scan(this.#store, prefixRange(prefix)), ([key]) => key))
    for (const key of this.#writes.keys()) if (key.startsWith(prefix)) keys.add(key)
    return [...keys].filter((key) => this.#get(key) !== undefined).sort()
  }
}
