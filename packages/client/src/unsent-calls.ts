/**
 * Counts the calls of `kafka.send` and `queue.add` whose records have not reached a producer yet, because they wait for
 * the first connection, a schema or the setup of a queue. `kafka.close` waits for them, as a producer's `close` waits
 * for its records.
 */
import { type Deferred, deferred } from '@ottla/base'

export class UnsentCalls {
  #count = 0
  #emptied: Deferred<void> | null = null

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** Counts a call until the returned function is called, or until the signal shows that its caller has given up. */
  begin(signal: AbortSignal | undefined): () => void {
    let isCounted = true
    const end = (): void => {
      if (!isCounted) return
      isCounted = false
      signal?.removeEventListener('abort', end)
      if (--this.#count > 0) return
      this.#emptied?.resolve()
      this.#emptied = null
    }
    this.#count++
    signal?.addEventListener('abort', end)
    return end
  }

  async emptied(): Promise<void> {
    if (this.isEmpty) return
    this.#emptied ??= deferred()
    await this.#emptied.promise
  }
}
