/**
 * The sign-ins that a browser has begun. An attempt travels sealed in the parameter `state`, and a cookie of its own,
 * which holds the PKCE verifier, ties it to the browser. Tabs that begin at the same moment therefore do not overwrite
 * each other, and the cookies stay small.
 */
import type { Clock } from '@ottla/base/time'
import * as oauth from 'oauth4webapi'
import type { Challenge } from './openid-provider.ts'
import type { SealedCookies } from './sealed-cookies.ts'

/** A further attempt replaces the oldest, which bounds the size of the cookies. */
export const ATTEMPTS_MAX = 10
const ATTEMPT_MS_MAX = 30 * 60_000
const PREFIX = 'attempt-'
const ID_LENGTH = 8

export interface Attempt extends Challenge {
  /** The page to open afterwards, relative to the console's URL. */
  readonly next: string
  readonly begunMs: number
  /** Whether it replaces an attempt that was stale. */
  readonly isRestart?: boolean
}

/** An attempt of this console that cannot be completed: it has expired or ended, or its cookie is gone. */
export interface StaleAttempt {
  readonly next: string
  /**
   * False if a restart has just failed in the same way, as in a browser that blocks cookies. Another one would loop.
   */
  readonly mayRestart: boolean
}

interface State extends Pick<Attempt, 'nonce' | 'codeChallenge' | 'next' | 'isRestart'> {
  readonly expiresMs: number
}

export class Attempts {
  readonly #cookies: SealedCookies
  readonly #clock: Clock

  constructor(cookies: SealedCookies, clock: Clock) {
    this.#cookies = cookies
    this.#clock = clock
  }

  /** Returns a new attempt, and the Set-Cookie headers for it. `sent` are the browser's cookies, the oldest first. */
  async begin(
    { next, isRestart }: Pick<State, 'next' | 'isRestart'>,
    sent: ReadonlyMap<string, string>,
  ): Promise<{ attempt: Attempt; cookies: string[] }> {
    const nonce = oauth.generateRandomNonce()
    const verifier = oauth.generateRandomCodeVerifier()
    const codeChallenge = await oauth.calculatePKCECodeChallenge(verifier)
    const begunMs = this.#clock.wallMs()
    const content: State = {
      nonce,
      codeChallenge,
      next,
      expiresMs: begunMs + ATTEMPT_MS_MAX,
      ...(isRestart && { isRestart }),
    }
    const state = await this.#cookies.seal('attempt', Buffer.from(JSON.stringify(content)))
    const surplus = [...sent.keys()].filter((name) => name.startsWith(PREFIX)).slice(0, 1 - ATTEMPTS_MAX)
    // The headers of a response are bounded too.
    const cleared = surplus.slice(0, ATTEMPTS_MAX).map((name) => this.#cookies.clear(name))
    const own = this.#cookies.set(cookieOf(content), { value: verifier, lifetimeMs: ATTEMPT_MS_MAX })
    return { attempt: { ...content, state, verifier, begunMs }, cookies: [...cleared, own] }
  }

  /** Resolves with null unless this console has issued the state. Only an attempt of this browser can be completed. */
  async find(state: string, sent: ReadonlyMap<string, string>): Promise<Attempt | StaleAttempt | null> {
    const bytes = await this.#cookies.open('attempt', state)
    if (bytes === null) return null
    const content = JSON.parse(bytes.toString()) as State
    const verifier = sent.get(cookieOf(content))
    const { next, expiresMs, isRestart = false } = content
    const hasExpired = this.#clock.wallMs() >= expiresMs
    if (!verifier || hasExpired) return { next, mayRestart: hasExpired || !isRestart }
    // This is checked here too, because a provider without PKCE would ignore the verifier.
    const isOwn = (await oauth.calculatePKCECodeChallenge(verifier)) === content.codeChallenge
    return isOwn ? { ...content, state, verifier, begunMs: expiresMs - ATTEMPT_MS_MAX } : null
  }

  /** Returns the Set-Cookie header that ends the attempt. */
  end(attempt: Attempt): string {
    return this.#cookies.clear(cookieOf(attempt))
  }
}

function cookieOf({ codeChallenge }: Pick<Attempt, 'codeChallenge'>): string {
  return PREFIX + codeChallenge.slice(0, ID_LENGTH)
}
