/**
 * Decides when a disk call has blocked the event loop for too long. The time is counted in checks, so a pause of the
 * process does not count.
 */
import type { BlockingCalls } from '../disk/blocking-calls.ts'

export const CHECK_INTERVAL_MS = 1000
/** Shorter than a broker's session, so that the cause is logged before the failover. */
export const BLOCKED_MS_MAX = 5000

export interface BlockedCallOptions {
  readonly calls: BlockingCalls
  /** Called when a call has lasted for BLOCKED_MS_MAX. The returned function is called when it has ended. */
  readonly onBlocked: (path: string) => (blockedMs: number) => void
}

export class BlockedCall {
  readonly #options: BlockedCallOptions
  #call = 0
  #blockedMs = 0
  #onEnded: ((blockedMs: number) => void) | null = null

  constructor(options: BlockedCallOptions) {
    this.#options = options
  }

  /** Must be called every CHECK_INTERVAL_MS. */
  check(): void {
    const { calls, onBlocked } = this.#options
    const call = calls.current
    if (call !== 0 && call === this.#call) {
      this.#blockedMs += CHECK_INTERVAL_MS
      const path = calls.markSlow(call)
      if (this.#blockedMs >= BLOCKED_MS_MAX) this.#onEnded ??= onBlocked(path)
      return
    }
    this.#onEnded?.(this.#blockedMs)
    this.#onEnded = null
    this.#call = call
    this.#blockedMs = 0
  }
}
