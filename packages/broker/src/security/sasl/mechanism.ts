/** What each SASL mechanism gives to the conversation with a client, which network/sasl-authenticator.ts leads. */

/** Some mechanisms must be disposed. */
export interface SaslMechanism extends Partial<Disposable> {
  /** As clients ask for it, for example SCRAM-SHA-256. */
  readonly name: string
  begin(): SaslExchange
}

export interface SaslExchange {
  /** Throws LoginError. */
  next(token: Buffer): SaslStep
}

export interface SaslStep {
  readonly answer: Buffer
  /** The name of the user, when the exchange is complete. */
  readonly user: string | null
  /** When the user's credential ends, in wall time. Left out if it does not end. */
  readonly endMs?: number
  /** Whether the user was proven by a delegation token. */
  readonly isTokenAuthenticated?: boolean
  /** The answer says that the login is refused. The exchange throws this error when the client has replied to that. */
  readonly refusal?: LoginError
}

/** The message goes to the client, so it does not tell whether a user exists. */
export class LoginError extends Error {
  override readonly name = 'LoginError'
  /** As the client says. Null if it has not said a name. */
  readonly user: string | null
  /** For the log only. */
  readonly reason: string | null
  constructor(message: string, user: string | null, reason: string | null = null) {
    super(message)
    this.user = user
    this.reason = reason
  }
}
