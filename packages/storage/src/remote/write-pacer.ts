/**
 * Spaces one process's writes to each key, for a store with a `rewriteIntervalMs`. The interval counts from the end of
 * the previous write, even a failed one, because the store may have applied it at any time until then. Other processes
 * are not seen, so the store may still throttle a write.
 */
import type { Clock, Timers } from '@ottla/base/time'

export class WritePacer {
  readonly #clock: Clock
  readonly #timers: Timers
  /** When each recently written key may be written again, earliest first. */
  readonly #writableMs = new Map<string, number>()

  constructor({ clock, timers }: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = clock
    this.#timers = timers
  }

  /** How long a write to the key would have to wait now. */
  waitMs(key: string): number {
    return Math.max(0, Math.ceil((this.#writableMs.get(key) ?? -Infinity) - this.#clock.monotonicMs()))
  }

  /**
   * Calls `write` as soon as the key may be written. Rejects with the signal's reason if the signal aborts before that.
   */
  async run<T>(
    write: () => Promise<T>,
    { key, intervalMs, signal }: { readonly key: string; readonly intervalMs: number; readonly signal: AbortSignal },
  ): Promise<T> {
    for (let ms = this.waitMs(key); ms > 0; ms = this.waitMs(key)) await this.#timers.sleep(ms, { signal })
    this.#block(key, intervalMs)
    try {
      return await write()
    } finally {
      this.#block(key, intervalMs)
    }
  }

  #block(key: string, intervalMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [oldest, writableMs] of this.#writableMs) {
      if (writableMs > nowMs) break
      this.#writableMs.delete(oldest)
    }
    this.#writableMs.delete(key)
    this.#writableMs.set(key, nowMs + intervalMs)
  }
}
