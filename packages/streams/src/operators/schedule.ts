/**
 * A priority queue ordered by time, kept in one section of a store. It holds timers, and the times at which windows
 * close or entries expire. The key of an entry is the section, the time and a subject. Only the earliest keys are
 * cached, so the queue may be larger than memory, and range reads are rare.
 */
import { firstIndex } from '@ottla/base'
import { keyAfter, PAGE_ENTRIES, prefixRange, TIME_LENGTH, timeAt, timeKey } from '../encoding/keys.ts'
import type { Store, StoreKey } from '../topology.ts'

const CACHED_KEYS_MAX = 2 * PAGE_ENTRIES

export interface Scheduled {
  readonly timeMs: number
  readonly subject: string
  readonly payload: unknown
}

export class Schedule {
  readonly #store: Store
  readonly #section: string
  readonly #end: StoreKey
  /** Invariant: these are exactly the stored keys below `#cachedTo`, in order. */
  #keys: StoreKey[] = []
  #cachedTo: StoreKey

  constructor(store: Store, section: string) {
    this.#store = store
    this.#section = section
    this.#cachedTo = section
    this.#end = prefixRange(section).to
    store.onUndo?.(() => {
      this.#keys = []
      this.#cachedTo = section
    })
  }

  /** The time of the earliest entry, or Infinity. */
  get firstMs(): number {
    if (this.#keys.length === 0 && this.#cachedTo !== this.#end) this.#load()
    return this.#keys.length === 0 ? Infinity : timeAt(this.#keys[0]!, 1)
  }

  /** The time of the latest entry up to `timeMs`, or −Infinity. */
  lastMsBy(timeMs: number): number {
    const [last] = this.#store.range({
      from: this.#section,
      to: this.#section + timeKey(timeMs + 1),
      limit: 1,
      isReverse: true,
    })
    return last === undefined ? -Infinity : timeAt(last[0], 1)
  }

  /** Adds an entry, replacing any entry with the same time and subject. */
  add(timeMs: number, subject: string, payload: unknown = 0): void {
    const key = this.#section + timeKey(timeMs) + subject
    this.#store.put(key, payload)
    if (key >= this.#cachedTo) return
    const index = this.#indexOf(key)
    if (this.#keys[index] !== key) this.#keys.splice(index, 0, key)
    if (this.#keys.length > CACHED_KEYS_MAX) this.#cachedTo = this.#keys.pop()!
  }

  remove(timeMs: number, subject: string): void {
    const key = this.#section + timeKey(timeMs) + subject
    this.#store.delete(key)
    const index = this.#indexOf(key)
    if (this.#keys[index] === key) this.#keys.splice(index, 1)
  }

  /** Removes and returns the earliest entry, which must exist. */
  takeFirst(): Scheduled {
    const timeMs = this.firstMs
    const key = this.#keys.shift()!
    const payload = this.#store.get(key)
    this.#store.delete(key)
    return { timeMs, subject: key.slice(1 + TIME_LENGTH), payload }
  }

  #indexOf(key: StoreKey): number {
    return firstIndex((index) => this.#keys[index]! >= key, { to: this.#keys.length })
  }

  #load(): void {
    this.#keys = this.#store.range({ from: this.#cachedTo, to: this.#end, limit: PAGE_ENTRIES }).map(([key]) => key)
    this.#cachedTo = this.#keys.length < PAGE_ENTRIES ? this.#end : keyAfter(this.#keys.at(-1)!)
  }
}
