/** The interface between a SASL mechanism and network/sasl-authenticator.ts, which drives the exchange with the client. */

/** Some mechanisms must be disposed. */
export interface SaslMechanism extends Partial<Disposable> {
  /** The name that clients request, for example SCRAM-SHA-256. */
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
  /** Wall-clock expiry of the user's credential. Absent if the credential does not expire. */
  readonly endMs?: number
  /** Whether the user authenticated with a delegation token. */
  readonly isTokenAuthenticated?: boolean
  /** Set if `answer` reports a failed authentication. The exchange throws this error after the client's next message. */
  readonly refusal?: LoginError
}

/** The message is sent to the client, so it must not reveal whether a user exists. */
export class LoginError extends Error {
  override readonly name = 'LoginError'
  /** The user name that the client claims. Null if the client has not sent one. */
  readonly user: string | null
  /** For the log only. */
  readonly reason: string | null
  constructor(message: string, user: string | null, reason: string | null = null) {
    super(message)
    this.user = user
    this.reason = reason
  }
}
