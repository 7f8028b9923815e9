/**
 * A pool of reusable objects of one kind. It tracks how many objects have been idle for a while, so that memory
 * allocated during a burst is eventually released.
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

  /** Removes and returns up to `countMax` objects that have been unused since the previous call. */
  takeIdle(countMax = Number.POSITIVE_INFINITY): T[] {
    const count = Math.min(this.#idleCount, countMax)
    const idle = this.#free.splice(this.#free.length - count, count)
    this.#idleCount = this.#free.length
    return idle
  }
}
