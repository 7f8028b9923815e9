/**
 * Makes it slow to guess the token of a service, and tells the log who tries. A wrong token is answered late, and one address can wait for
 * few such answers at a time. Who has the right one notices nothing, unless somebody at the same address is guessing.
 */
import type { Logger } from '@ottla/base/logging'
import type { Timers } from '@ottla/base/time'
import { blockOf } from '@ottla/service/host'

const WAIT_MS = 1_000
/** From one address at the same time. */
export const GUESSES_MAX = 10

export interface TokenGuessesOptions {
  readonly service: string
  readonly timers: Pick<Timers, 'sleep'>
  readonly logger: Pick<Logger, 'warn'>
}

export class TokenGuesses {
  readonly #options: TokenGuessesOptions
  /** Answers that wait, by the block of the address. */
  readonly #waiting = new Map<string, number>()

  constructor(options: TokenGuessesOptions) {
    this.#options = options
  }

  /** Whether no further token of this address may be looked at now. */
  areTooMany(address: string): boolean {
    return (this.#waiting.get(blockOf(address)) ?? 0) >= GUESSES_MAX
  }

  /** Resolves when the answer to a wrong token may leave, or when the caller has left. */
  async wait(address: string, gone: AbortSignal): Promise<void> {
    const { service, timers, logger } = this.#options
    const block = blockOf(address)
    const others = this.#waiting.get(block) ?? 0
    if (others === 0)
      logger.warn(`Rejected a request to the ${service} from ${address}: invalid token`, {
        event: 'service.token-rejected',
      })
    this.#waiting.set(block, others + 1)
    await timers.sleep(WAIT_MS, { signal: gone }).catch(() => {})
    const left = this.#waiting.get(block)! - 1
    if (left === 0) this.#waiting.delete(block)
    else this.#waiting.set(block, left)
  }
}
