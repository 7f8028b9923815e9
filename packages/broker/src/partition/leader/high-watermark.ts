/**
 * The high watermark of one partition. It outlives a change between the roles of leader and follower, which both move it: the
 * leader by what its in-sync replicas have (leader-role.ts), the follower by what its leader sends (follower-role.ts).
 *
 * Always: logStartOffset ≤ high watermark ≤ logEndOffset. Records are deleted only after they are committed.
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

  /** Records below it are committed. */
  get offset(): number {
    return this.#offset
  }

  /** Returns false if the high watermark is there already, or higher. */
  advance(next: number): boolean {
    assert(next <= this.#log.logEndOffset, 'The high watermark stays within the log')
    if (next <= this.#offset) return false
    this.#offset = next
    this.#log.committed(next)
    return true
  }

  /** The log was truncated, or begins anew where its leader's log begins. */
  truncated(): void {
    const { logStartOffset, logEndOffset } = this.#log
    this.#offset = Math.max(logStartOffset, Math.min(this.#offset, logEndOffset))
  }

  verify(): void {
    const { logStartOffset, logEndOffset } = this.#log
    assert(this.#offset >= logStartOffset, 'Only committed records are deleted')
    assert(this.#offset <= logEndOffset, 'The high watermark stays within the log')
  }
}
