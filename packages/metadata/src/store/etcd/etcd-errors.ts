/** Errors from etcd requests, classified by how the caller can handle them. */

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

/** An error response from etcd, or a connection error. */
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
   * Whether a retry, on another member or later, may succeed. After such an error it is unknown whether a change was
   * applied. A stale token is also transient, because even a new token may be rejected while an operator keeps changing
   * users.
   */
  get isTransient(): boolean {
    return (
      TRANSIENT.has(this.code) ||
      this.isTokenStale ||
      this.isFutureRevision ||
      (this.code === GRPC_CODE.resourceExhausted && /too many requests/.test(this.details))
    )
  }

  get isTimeout(): boolean {
    return this.code === GRPC_CODE.deadlineExceeded
  }

  get isOutOfSpace(): boolean {
    return this.code === GRPC_CODE.resourceExhausted && /space exceeded/.test(this.details)
  }

  /** Whether the request exceeds one of etcd's limits, or gRPC's own limit, which has a different message. */
  get isTooLarge(): boolean {
    return /request is too large|too many operations|message larger than max/.test(this.details)
  }

  /** Whether the CORRUPT alarm is active. */
  get isCorrupt(): boolean {
    return this.code === GRPC_CODE.dataLoss
  }

  get isCompacted(): boolean {
    return this.code === GRPC_CODE.outOfRange && /compacted/.test(this.details)
  }

  /** Whether this member has not yet reached a revision that another member has reported. */
  get isFutureRevision(): boolean {
    return this.code === GRPC_CODE.outOfRange && /future revision/.test(this.details)
  }

  get isLeaseGone(): boolean {
    return this.code === GRPC_CODE.notFound && /lease not found/.test(this.details)
  }

  /** Whether the user lacks a permission. */
  get isForbidden(): boolean {
    return this.code === GRPC_CODE.permissionDenied
  }

  /**
   * Whether the credentials were rejected. Nothing was changed, and requests keep failing until an operator changes
   * etcd's users or this broker's credentials.
   */
  get isAccountRejected(): boolean {
    return this.isForbidden || this.isWithoutAccount || /authentication failed/.test(this.details)
  }

  /** Whether the token has expired, or users were changed. The request changed nothing. */
  get isTokenRejected(): boolean {
    return this.code === GRPC_CODE.unauthenticated || this.isTokenStale || this.isWithoutAccount
  }

  /** Whether authentication is enabled, and the request had no token. */
  get isWithoutAccount(): boolean {
    return /user name is empty/.test(this.details)
  }

  /** Whether authentication is disabled: etcd needs no token, and rejects Authenticate requests. */
  get isAuthDisabled(): boolean {
    return /authentication is not enabled/.test(this.details)
  }

  /** Whether the token is no longer valid. The request may succeed with a new one. */
  get isTokenStale(): boolean {
    return isAboutToken(this.details)
  }
}

/**
 * Whether the error concerns the auth token. This includes "revision of auth store is old", which etcd returns for a
 * token issued before the last change to users or roles.
 */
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
