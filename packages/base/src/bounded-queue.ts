/**
 * A FIFO queue with a maximum length. When it is full, `push` returns false, and the caller applies backpressure or
 * rejects the item. It is a ring buffer, so the cost of an operation does not depend on the length.
 */
import { assert } from './assert.ts'

const SLOTS_MIN = 16

export class BoundedQueue<T> {
  readonly lengthMax: number
  #slots: (T | undefined)[] = new Array(SLOTS_MIN)
  #head = 0
  #length = 0

  constructor(options: { lengthMax: number }) {
    assert(options.lengthMax >= 1, `lengthMax must be at least 1, not ${options.lengthMax}`)
    this.lengthMax = options.lengthMax
  }

  get length(): number {
    return this.#length
  }

  get isFull(): boolean {
    return this.#length >= this.lengthMax
  }

  /** Appends an item. Returns false, without adding it, if the queue is full. */
  push(item: T): boolean {
    if (this.isFull) return false
    if (this.#length === this.#slots.length) this.#grow()
    this.#slots[this.#slotAt(this.#length)] = item
    this.#length++
    return true
  }

  peek(): T | undefined {
    return this.#length === 0 ? undefined : this.#slots[this.#head]
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined
    const item = this.#slots[this.#head]
    this.#slots[this.#head] = undefined
    this.#head = this.#slotAt(1)
    this.#length--
    return item
  }

  clear(): void {
    this.#slots = new Array(SLOTS_MIN)
    this.#head = 0
    this.#length = 0
  }

  /** Iterates from the oldest to the newest item without removing any. */
  *[Symbol.iterator](): Iterator<T> {
    for (let index = 0; index < this.#length; index++) yield this.#slots[this.#slotAt(index)] as T
  }

  /** Maps a queue index to a ring buffer slot. The capacity is a power of two, so a bit mask can replace the modulo. */
  #slotAt(index: number): number {
    return (this.#head + index) & (this.#slots.length - 1)
  }

  #grow(): void {
    const items = [...this]
    this.#slots = items.concat(new Array(items.length))
    this.#head = 0
  }
}
