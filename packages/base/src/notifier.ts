/**
 * Lets several callers wait for the same event. `notifyAll` wakes all of them. A caller that stops waiting retains no
 * memory, whereas a callback on a shared promise would be retained until that promise settles.
 */
import { type Deferred, deferred } from './deferred.ts'

export class Notifier {
  readonly #waiting = new Set<Deferred<void>>()

  get hasWaiters(): boolean {
    return this.#waiting.size > 0
  }

  /** Resolves at the next `notifyAll`. Rejects with the signal's reason if the signal aborts first. */
  async wait({ signal }: { signal?: AbortSignal | undefined } = {}): Promise<void> {
    signal?.throwIfAborted()
    const waiter = deferred<void>()
    const abort = (): void => waiter.reject(signal?.reason)
    signal?.addEventListener('abort', abort, { once: true })
    this.#waiting.add(waiter)
    try {
      await waiter.promise
    } finally {
      this.#waiting.delete(waiter)
      signal?.removeEventListener('abort', abort)
    }
  }

  notifyAll(): void {
    // Clearing a set allocates, even if it is empty.
    if (!this.hasWaiters) return
    for (const waiter of this.#waiting) waiter.resolve()
    this.#waiting.clear()
  }
}
