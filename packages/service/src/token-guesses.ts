/**
 * Rate-limits attempts to guess the token of a service, and logs the source address. The response to an invalid token
 * is delayed, and each address may have only a few such responses pending. Callers with the valid token are unaffected,
 * unless an attacker shares their address.
 */
import type { Logger } from '@ottla/base/logging'
import type { Timers } from '@ottla/base/time'
import { blockOf } from './address-block.ts'

const WAIT_MS = 1_000
/** The maximum number of delayed responses pending for one address. */
export const GUESSES_MAX = 10

export interface TokenGuessesOptions {
  readonly service: string
  readonly timers: Pick<Timers, 'sleep'>
  readonly logger: Pick<Logger, 'warn'>
}

export class TokenGuesses {
  readonly #options: TokenGuessesOptions
  /** The number of delayed responses, by address block. */
  readonly #waiting = new Map<string, number>()

  constructor(options: TokenGuessesOptions) {
    this.#options = options
  }

  /**
   * Whether this address has reached the limit of failed attempts. If so, tokens from this address must not be checked.
   */
  areTooMany(address: string): boolean {
    return (this.#waiting.get(blockOf(address)) ?? 0) >= GUESSES_MAX
  }

  /** Resolves when the response to an invalid token may be sent, or when the caller has disconnected. */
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
