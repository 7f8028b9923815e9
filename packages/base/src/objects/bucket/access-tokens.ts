/**
 * Gets OAuth access tokens from a cloud's own library. The libraries are large, so they are optional peer dependencies,
 * and are loaded when a store that needs them is opened.
 */

import { deferred } from '../../deferred.ts'
import { type LazyModule, MissingModuleError } from '../../lazy-module.ts'
import { printable, shortened } from '../../printable.ts'
import { errorMessageOf } from '../../thrown.ts'
import { systemClock } from '../../time/clock.ts'
import { systemTimers } from '../../time/node-timers.ts'
import { withTimeout } from '../../time/with-timeout.ts'
import { RequestError } from './bucket-api.ts'
import type { Attempt } from './rest-client.ts'

/**
 * Both libraries renew a token several minutes before it expires, so one that they have returned is valid for longer
 * than this.
 */
const REUSE_MS = 60_000
/** The libraries try several sources in turn, so they get the time of several requests. */
const REQUESTS_MAX = 3
const REASON_LENGTH_MAX = 2_000

/** Resolves with the value of the Authorization header. */
export type Credential = () => Promise<string>

export interface AccessTokensOptions {
  /**
   * Called again after a failure, so that a corrected key file is read, and a request that hangs in the library is
   * abandoned.
   */
  readonly createCredential: () => Credential
  /** Whether an error of the library lasts until an operator changes something. */
  readonly isRefusal: (error: unknown) => boolean
  readonly idleTimeoutMs: number
}

export class AccessTokens {
  readonly #options: AccessTokensOptions
  #credential: Credential | null = null
  #current: { readonly header: string; readonly untilMs: number } | null = null
  #renewal: Promise<string> | null = null
  #discardedMs = Number.NEGATIVE_INFINITY

  constructor(options: AccessTokensOptions) {
    this.#options = options
  }

  /** Adds a token to the attempt. Rejects with RequestError. */
  async authorize(attempt: Attempt, signal: AbortSignal): Promise<void> {
    const header = await this.header(signal)
    attempt.headers['authorization'] = header
    attempt.discardToken = () => this.#discard(header)
  }

  /**
   * A library caches a token for up to an hour, even if it was revoked or the clock is behind. So the credential is
   * replaced too, but at most once per REUSE_MS, because the service may reject every token.
   */
  #discard(header: string): boolean {
    if (header !== this.#current?.header) return true
    const nowMs = systemClock.monotonicMs()
    if (nowMs < this.#discardedMs + REUSE_MS) return false
    this.#discardedMs = nowMs
    this.#current = null
    this.#credential = null
    return true
  }

  /**
   * Resolves with the value of the Authorization header. Concurrent calls share one renewal. Rejects with RequestError.
   */
  async header(signal: AbortSignal): Promise<string> {
    if (this.#current !== null && systemClock.monotonicMs() < this.#current.untilMs) return this.#current.header
    signal.throwIfAborted()
    this.#renewal ??= this.#renew().finally(() => {
      this.#renewal = null
    })
    const aborted = deferred<never>()
    const abort = (): void => aborted.reject(signal.reason)
    signal.addEventListener('abort', abort, { once: true })
    try {
      return await Promise.race([this.#renewal, aborted.promise])
    } finally {
      signal.removeEventListener('abort', abort)
    }
  }

  async #renew(): Promise<string> {
    const { createCredential, isRefusal, idleTimeoutMs } = this.#options
    const timeoutMs = REQUESTS_MAX * idleTimeoutMs
    const onTimeout = (): never => {
      throw new Error(`timed out after ${timeoutMs} ms`)
    }
    try {
      this.#credential ??= createCredential()
      const header = await withTimeout(this.#credential, { timers: systemTimers, timeoutMs, onTimeout })
      this.#current = { header, untilMs: systemClock.monotonicMs() + REUSE_MS }
      return header
    } catch (error) {
      this.#credential = null
      // The library's error is not kept as the cause, because it refers to its request, which contains the secret.
      throw new RequestError(
        `cannot get an access token: ${reasonOf(error)}`,
        isRefusal(error) ? 'denied' : 'unavailable',
      )
    }
  }
}

/**
 * A syntax error of JSON.parse quotes its input, such as a token response. An error for a missing file quotes a key
 * that was given as its path.
 */
function reasonOf(error: unknown): string {
  const message = errorMessageOf(error)
    .replace(/(Unexpected token .*|".*) is not valid JSON/s, 'it is not JSON')
    .replace(/-----BEGIN .*/s, '…')
  return shortened(printable(message.replaceAll(/\s+/g, ' ')), REASON_LENGTH_MAX)
}

/** Throws MissingModuleError with the commands that install the package. */
export function loadOptionalPeer<T>(library: LazyModule<T>, { name, user }: { name: string; user: string }): T {
  try {
    return library.load()
  } catch (error) {
    const [reason] = errorMessageOf((error as Error).cause).split('\n')
    throw new MissingModuleError(`${user} needs the package ${name} (${reason}). Install it beside ottla:
  npm install --global ${name}    if ottla is installed globally
  npm install ${name}             if ottla is installed in a project
For the Debian package, install npm, and add "--prefix /usr/local" to the first command.
With npx, put "--package ottla --package ${name}" before the command`)
  }
}
