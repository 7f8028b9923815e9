/**
 * Signs in to etcd, and owns the token that the channel sends with its requests. An operator may switch etcd's accounts on and
 * off, and change them, while brokers run:
 *
 * - While accounts are off, etcd needs no token and refuses to sign in. A channel with an account then sends no token, and signs
 *   in when a request without a token is refused.
 * - A token expires when it is not used for a while, and at every change of accounts. A refused token is replaced.
 */
import type { Clock } from '@ottla/base/time'
import type { EtcdConnection } from './etcd-connection.ts'
import { EtcdError } from './etcd-errors.ts'
import { AUTHENTICATE } from './etcd-messages.ts'

export interface Account {
  readonly user: string
  readonly password: string
}

/** null: no token is needed. */
export type Token = string | null

type Member = Pick<EtcdConnection, 'call'>

interface Refusal {
  readonly error: EtcdError
  readonly pauseMs: number
  readonly untilMs: number
}

const SIGN_IN_MS_MAX = 2_000
/** etcd needs tens of milliseconds of CPU time to check a password. So the pause doubles after each refusal. */
const REFUSED_PAUSE_MS = 250
const REFUSED_PAUSE_MS_MAX = 10_000

export class SignIn {
  readonly #account: Account | null
  readonly #clock: Clock
  /** undefined: the next request signs in first. */
  #token: Token | undefined
  #signingIn: Promise<Token> | null = null
  #refusal: Refusal | null = null

  constructor(account: Account | null, clock: Clock) {
    this.#account = account
    this.#clock = clock
    if (account === null) this.#token = null
  }

  /** Sends with a token. If etcd refuses the token, sends once more with a new one. */
  async send<Answer>(member: Member, send: (token: Token) => Promise<Answer>): Promise<Answer> {
    const token = await this.tokenFor(member)
    try {
      return await send(token)
    } catch (error) {
      if (this.#account === null || !(error instanceof EtcdError && error.isTokenRefused)) throw error
      this.forget(token)
      return send(await this.tokenFor(member))
    }
  }

  async tokenFor(member: Member): Promise<Token> {
    if (this.#token !== undefined) return this.#token
    this.#signingIn ??= this.#signIn(member).finally(() => {
      this.#signingIn = null
    })
    return this.#signingIn
  }

  /** Drops this token, so that the next request signs in. Does nothing if there is a newer token. */
  forget(token: Token): void {
    if (this.#account !== null && this.#token === token) this.#token = undefined
  }

  async #signIn(member: Member): Promise<Token> {
    const { user: name, password } = this.#account!
    if (this.#refusal !== null && this.#clock.monotonicMs() < this.#refusal.untilMs) throw this.#refusal.error
    try {
      const options = { timeoutMs: SIGN_IN_MS_MAX, token: null }
      this.#token = (await member.call(AUTHENTICATE, { name, password }, options)).token
    } catch (error) {
      if (!(error instanceof EtcdError && error.isAccountsOff)) throw this.#noted(error)
      this.#token = null
    }
    this.#refusal = null
    return this.#token
  }

  #noted(error: unknown): unknown {
    if (!(error instanceof EtcdError) || error.isTransient) return error
    const pauseMs = Math.min(REFUSED_PAUSE_MS_MAX, 2 * (this.#refusal?.pauseMs ?? REFUSED_PAUSE_MS / 2))
    this.#refusal = { error, pauseMs, untilMs: this.#clock.monotonicMs() + pauseMs }
    return error
  }
}
