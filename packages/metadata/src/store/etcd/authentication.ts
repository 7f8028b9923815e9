/**
 * Authenticates to etcd, and owns the token that the channel sends with its requests. An operator may enable or disable
 * etcd's authentication, and change users, while brokers are running:
 *
 * - While authentication is disabled, etcd needs no token and rejects Authenticate requests. A channel with credentials
 *   then sends no token, and authenticates when a request without a token is rejected.
 * - A token expires after a period without use, and is invalidated by every change to users or roles. A rejected token
 *   is replaced.
 * - A token names a position in etcd's log, and etcd delays the request until its log is that long. A new or restored
 *   etcd therefore rarely rejects an old token, and a token that only times out is replaced too.
 */
import { decodeText, TextDecodingError } from '@ottla/base'
import { type Disk, DiskError, NodeDisk } from '@ottla/base/disk'
import { type Clock, exponentialBackoffMs } from '@ottla/base/time'
import type { EtcdConnection } from './etcd-connection.ts'
import { EtcdError } from './etcd-errors.ts'
import { AUTHENTICATE } from './etcd-messages.ts'

export interface Account {
  readonly user: string
  readonly password: string
  /** The file that the password came from. It is read again when etcd rejects the password. */
  readonly passwordFile?: string
}

/** Returns the first line of a file. Throws DiskError or TextDecodingError. */
export function readPassword(disk: Pick<Disk, 'readFile'>, path: string): string {
  return decodeText(disk.readFile(path), path).split(/\r?\n/, 1)[0]!
}

/** An auth token; null if no token is needed. */
export type Token = string | null

type Member = Pick<EtcdConnection, 'call'>

interface Rejection {
  readonly error: EtcdError
  readonly failures: number
  readonly untilMs: number
}

const AUTHENTICATE_MS_MAX = 2_000
/**
 * The initial backoff after a rejected password. It doubles after each failure, because etcd needs tens of milliseconds
 * of CPU time to check a password.
 */
const BACKOFF_MS = 250
const BACKOFF_MS_MAX = 10_000
/**
 * How long requests may time out before their token is suspected. A failover or a slow etcd must not also pay for a
 * password check.
 */
const TIMEOUTS_MS_MAX = 10_000

export class Authenticator {
  #account: Account | null
  readonly #clock: Clock
  readonly #disk: Pick<Disk, 'readFile'>
  /** The current token; undefined if the next request must authenticate first. */
  #token: Token | undefined
  #authenticating: Promise<Token> | null = null
  #rejection: Rejection | null = null
  /** The time of the first timeout since the last response, or null. */
  #timingOutSinceMs: number | null = null

  constructor(account: Account | null, clock: Clock, disk: Pick<Disk, 'readFile'> = new NodeDisk()) {
    this.#account = account
    this.#clock = clock
    this.#disk = disk
    if (account === null) this.#token = null
  }

  /** Sends a request with a token. If etcd rejects the token, retries once with a new one. */
  async send<Answer>(member: Member, send: (token: Token) => Promise<Answer>): Promise<Answer> {
    const token = await this.tokenFor(member)
    try {
      const answer = await send(token)
      this.#timingOutSinceMs = null
      return answer
    } catch (error) {
      if (this.#account === null || !(error instanceof EtcdError)) throw error
      if (error.isTimeout) this.#timedOut(token)
      if (!error.isTokenRejected) throw error
      this.forget(token)
      return send(await this.tokenFor(member))
    }
  }

  async tokenFor(member: Member): Promise<Token> {
    if (this.#token !== undefined) return this.#token
    this.#authenticating ??= this.#signIn(member).finally(() => {
      this.#authenticating = null
    })
    return this.#authenticating
  }

  /**
   * Discards this token, so that the next request authenticates. Does nothing if the token has already been replaced.
   */
  forget(token: Token): void {
    if (this.#account !== null && this.#token === token) this.#token = undefined
  }

  #timedOut(token: Token): void {
    const nowMs = this.#clock.monotonicMs()
    this.#timingOutSinceMs ??= nowMs
    if (nowMs - this.#timingOutSinceMs < TIMEOUTS_MS_MAX) return
    this.#timingOutSinceMs = null
    this.forget(token)
  }

  async #signIn(member: Member): Promise<Token> {
    if (this.#rejection !== null && this.#clock.monotonicMs() < this.#rejection.untilMs) throw this.#rejection.error
    try {
      this.#token = await this.#authenticate(member, this.#account!).catch((error) => {
        const changed = error instanceof EtcdError && error.isAccountRejected ? this.#changedAccount() : null
        if (changed === null) throw error
        return this.#authenticate(member, changed)
      })
    } catch (error) {
      if (!(error instanceof EtcdError && error.isAuthDisabled)) throw this.#noted(error)
      this.#token = null
    }
    this.#rejection = null
    return this.#token
  }

  async #authenticate(member: Member, account: Account): Promise<Token> {
    const options = { timeoutMs: AUTHENTICATE_MS_MAX, token: null }
    const { token } = await member.call(AUTHENTICATE, { name: account.user, password: account.password }, options)
    this.#account = account
    return token
  }

  /** Returns null unless the password file is readable, and has another password. */
  #changedAccount(): Account | null {
    const account = this.#account!
    try {
      const password = account.passwordFile && readPassword(this.#disk, account.passwordFile)
      return password === undefined || password === account.password ? null : { ...account, password }
    } catch (error) {
      if (error instanceof DiskError || error instanceof TextDecodingError) return null
      throw error
    }
  }

  #noted(error: unknown): unknown {
    if (!(error instanceof EtcdError) || error.isTransient) return error
    const failures = (this.#rejection?.failures ?? 0) + 1
    const pauseMs = exponentialBackoffMs(failures, { firstMs: BACKOFF_MS, maxMs: BACKOFF_MS_MAX })
    this.#rejection = { error, failures, untilMs: this.#clock.monotonicMs() + pauseMs }
    return error
  }
}
