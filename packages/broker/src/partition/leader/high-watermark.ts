/**
 * The high watermark of one partition. It survives role changes, and both roles advance it: the leader from the
 * progress of its ISR (leader-role.ts), the follower from its leader's responses (follower-role.ts).
 *
 * Invariant: logStartOffset ≤ high watermark ≤ logEndOffset. Records are deleted only after they are committed.
 */
import { assert } from '@ottla/base'
import type { Log } from '@ottla/storage'

export class HighWatermark {
  readonly #log: Log
  #offset: number

  constructor(log: Log, offset: number) {
    this.#log = log
    this.#offset = offset
    this.verify()
  }

  /** Records below this offset are committed. */
  get offset(): number {
    return this.#offset
  }

  /** Returns false if the high watermark is already at or above `next`. */
  advance(next: number): boolean {
    assert(next <= this.#log.logEndOffset, 'The high watermark must not exceed the log end offset')
    if (next <= this.#offset) return false
    this.#offset = next
    this.#log.committed(next)
    return true
  }

  /** Called after the log was truncated, or reset to the leader's log start offset. */
  truncated(): void {
    const { logStartOffset, logEndOffset } = this.#log
    this.#offset = Math.max(logStartOffset, Math.min(this.#offset, logEndOffset))
  }

  verify(): void {
    const { logStartOffset, logEndOffset } = this.#log
    assert(this.#offset >= logStartOffset, 'The high watermark must not be below the log start offset')
    assert(this.#offset <= logEndOffset, 'The high watermark must not exceed the log end offset')
  }
}
