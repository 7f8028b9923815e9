/**
 * Rate-limits log lines that clients can trigger. Lines beyond the limit are counted, and the count is logged later.
 */
import type { LogFields, Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'

/** The maximum number of lines in a burst, and the sustained rate in lines per second. */
export const LINES_MAX = 100
const LINES_PER_SECOND = 10

export class RateLimitedLog {
  readonly #logger: Logger
  readonly #clock: Clock
  /** The subject of the log lines. It is used in the message that reports how many lines were suppressed. */
  readonly #subject: string
  #allowance = LINES_MAX
  #refilledMs: number
  #suppressed = 0

  constructor({ logger, clock }: { readonly logger: Logger; readonly clock: Clock }, subject: string) {
    this.#logger = logger
    this.#clock = clock
    this.#subject = subject
    this.#refilledMs = clock.monotonicMs()
  }

  info(message: string, fields: LogFields): void {
    if (this.#isAllowed()) this.#logger.info(message, fields)
  }

  error(message: string, fields: LogFields): void {
    if (this.#isAllowed()) this.#logger.error(message, fields)
  }

  #isAllowed(): boolean {
    this.#refill()
    if (this.#allowance < 1) {
      this.#suppressed++
      return false
    }
    this.#allowance--
    return true
  }

  #refill(): void {
    const nowMs = this.#clock.monotonicMs()
    const lines = ((nowMs - this.#refilledMs) / 1000) * LINES_PER_SECOND
    this.#allowance = Math.min(LINES_MAX, this.#allowance + lines)
    this.#refilledMs = nowMs
    if (this.#suppressed === 0 || this.#allowance < 2) return
    this.#allowance--
    this.#logger.info(`${this.#suppressed} more ${this.#subject} were not logged`, { event: 'request.log-suppressed' })
    this.#suppressed = 0
  }
}
