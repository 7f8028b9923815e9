/** A counting semaphore: a caller waits until a permit is free, first come first served. */
import { assert } from './assert.ts'
import { type Deferred, deferred } from './deferred.ts'

export class Semaphore {
  #free: number
  /** The waiting callers. The queue needs no limit of its own, because each caller waits for only one permit. */
  readonly #waiting: Deferred<void>[] = []

  constructor(options: { readonly permitsMax: number }) {
    assert(options.permitsMax > 0, 'A semaphore needs at least one permit')
    this.#free = options.permitsMax
  }

  /** Resolves once a permit is acquired. The caller must release the permit. */
  acquire(): Promise<void> {
    const permit = deferred<void>()
    this.#waiting.push(permit)
    this.#assign()
    return permit.promise
  }

  release(): void {
    this.#free++
    this.#assign()
  }

  #assign(): void {
    while (this.#free > 0 && this.#waiting.length > 0) {
      this.#free--
      this.#waiting.shift()!.resolve()
    }
  }
}
