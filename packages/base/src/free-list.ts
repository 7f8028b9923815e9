/**
 * A pool of reusable objects of one kind. Tracks how many have been idle for a while, so that the memory of a burst is eventually released.
 */
export class FreeList<T> {
  readonly #free: T[] = []
  /** The smallest number of free objects since the last `takeIdle`. */
  #idleCount = 0

  get count(): number {
    return this.#free.length
  }

  take(): T | undefined {
    const taken = this.#free.pop()
    if (this.#free.length < this.#idleCount) this.#idleCount = this.#free.length
    return taken
  }

  give(one: T): void {
    this.#free.push(one)
  }

  /** Takes the objects that were not needed since the last call, at most `countMax`. */
  takeIdle(countMax = Number.POSITIVE_INFINITY): T[] {
    const count = Math.min(this.#idleCount, countMax)
    const idle = this.#free.splice(this.#free.length - count, count)
    this.#idleCount = this.#free.length
    return idle
  }
}
