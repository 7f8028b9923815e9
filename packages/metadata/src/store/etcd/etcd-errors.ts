/** The errors of requests to etcd, classified by what can be done about them. */

/** The gRPC codes that classify etcd's errors. */
export const GRPC_CODE = {
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const

/** An error answer of etcd, or an error of the connection to it. */
export class EtcdError extends Error {
  override readonly name = 'EtcdError'
  readonly code: number
  readonly details: string

  constructor(endpoint: string, { code, details }: { code: number; details: string }) {
    super(`etcd at ${endpoint}: ${details}`)
    this.code = code
    this.details = details
  }

  /**
   * Another member may answer, or this one later. It is not known whether a change was made. A stale token counts too: even a
   * new token may be refused while an operator keeps changing accounts.
   */
  get isTransient(): boolean {
    return (
      TRANSIENT.has(this.code) ||
      this.isTokenStale ||
      this.isFutureRevision ||
      (this.code === GRPC_CODE.resourceExhausted && /too many requests/.test(this.details))
    )
  }

  get isOutOfSpace(): boolean {
    return this.code === GRPC_CODE.resourceExhausted && /space exceeded/.test(this.details)
  }

  /** The request exceeds a limit of etcd, or gRPC's own limit, which has another message. */
  get isTooLarge(): boolean {
    return /request is too large|too many operations|message larger than max/.test(this.details)
  }

  /** The alarm for damaged data is raised. */
  get isCorrupt(): boolean {
    return this.code === GRPC_CODE.dataLoss
  }

  get isCompacted(): boolean {
    return this.code === GRPC_CODE.outOfRange && /compacted/.test(this.details)
  }

  /** This member has not reached a revision that another member has shown. */
  get isFutureRevision(): boolean {
    return this.code === GRPC_CODE.outOfRange && /future revision/.test(this.details)
  }

  get isLeaseGone(): boolean {
    return this.code === GRPC_CODE.notFound && /lease not found/.test(this.details)
  }

  /** The account lacks a right. */
  get isForbidden(): boolean {
    return this.code === GRPC_CODE.permissionDenied
  }

  /** Nothing was changed, and requests keep failing until an operator changes etcd's accounts or this broker's account. */
  get isAccountRefused(): boolean {
    return this.isForbidden || this.isWithoutAccount || /authentication failed/.test(this.details)
  }

  /** The token has expired, or accounts were changed. Nothing was changed by the request. */
  get isTokenRefused(): boolean {
    return this.code === GRPC_CODE.unauthenticated || this.isTokenStale || this.isWithoutAccount
  }

  /** Accounts are switched on, and the request had no token. */
  get isWithoutAccount(): boolean {
    return /user name is empty/.test(this.details)
  }

  /** Accounts are switched off: etcd needs no token, and refuses to sign in. */
  get isAccountsOff(): boolean {
    return /authentication is not enabled/.test(this.details)
  }

  /** The token is no longer valid. The request may succeed with a new one. */
  get isTokenStale(): boolean {
    return isAboutToken(this.details)
  }
}

/** Includes "revision of auth store is old", the answer to a token from before the last change of accounts. */
export function isAboutToken(details: string): boolean {
  return /auth token|auth store is old/.test(details)
}

const TRANSIENT: ReadonlySet<number> = new Set([
  GRPC_CODE.cancelled,
  GRPC_CODE.unknown,
  GRPC_CODE.deadlineExceeded,
  GRPC_CODE.failedPrecondition,
  GRPC_CODE.internal,
  GRPC_CODE.unavailable,
])
