/** Errors of a service with their HTTP status, and the mapping from client library errors to statuses. */
import { asError } from '@ottla/base'
import { HandshakeError, NetworkError } from '@ottla/base/network'
import {
  AuthenticationError,
  BrokenProtocolError,
  BrokersUnreachableError,
  ConnectionClosedError,
  CorruptBatchError,
  DeliveryTimeoutError,
  DisposedError,
  OverloadError,
  RecordTooLargeError,
  RequestTimeoutError,
  UnsupportedVersionError,
} from '@ottla/client/errors'
import { EncodeError, ProtocolError } from '@ottla/protocol'
import { isMalformedRecords } from '@ottla/protocol/records'

/** The code of a token that is missing, invalid or expired. */
export const INVALID_TOKEN = 'INVALID_TOKEN'
/** The code of a request without a session, to a console with OpenID Connect. */
export const SIGN_IN_REQUIRED = 'SIGN_IN_REQUIRED'

export class HttpError extends Error {
  override readonly name = 'HttpError'
  readonly status: number
  /** Kafka's error name if a broker returned one, or a name specific to the service. */
  readonly code: string | null

  /** For status 405: the allowed methods. */
  readonly allow: readonly string[]
  /** For status 401: whether a token is accepted instead of the password. */
  readonly offersTokens: boolean

  constructor(
    status: number,
    message: string,
    options: ErrorOptions & {
      readonly code?: string
      readonly allow?: readonly string[]
      readonly offersTokens?: boolean
    } = {},
  ) {
    super(message, options)
    this.status = status
    this.code = options.code ?? null
    this.allow = options.allow ?? []
    this.offersTokens = options.offersTokens ?? false
  }
}

const STATUS: Readonly<Record<string, number>> = {
  UNKNOWN_TOPIC_OR_PARTITION: 404,
  GROUP_ID_NOT_FOUND: 404,
  RESOURCE_NOT_FOUND: 404,
  TOPIC_ALREADY_EXISTS: 409,
  NON_EMPTY_GROUP: 409,
  UNKNOWN_MEMBER_ID: 409,
  SECURITY_DISABLED: 409,
  OFFSET_OUT_OF_RANGE: 409,
  MESSAGE_TOO_LARGE: 413,
  RECORD_LIST_TOO_LARGE: 413,
  THROTTLING_QUOTA_EXCEEDED: 429,
  LEADER_NOT_AVAILABLE: 503,
  SHARE_SESSION_LIMIT_REACHED: 503,
  COORDINATOR_NOT_AVAILABLE: 503,
  COORDINATOR_LOAD_IN_PROGRESS: 503,
  REQUEST_TIMED_OUT: 504,
}

/**
 * The HTTP statuses for errors that did not come from a broker. Any other non-broker error indicates a bug in the
 * service.
 */
const STATUS_OF_KIND: readonly (readonly [kind: new (...args: never[]) => Error, status: number])[] = [
  [RangeError, 400],
  // An EncodeError means that a number from the caller is too large for Kafka's protocol.
  [EncodeError, 400],
  [AuthenticationError, 401],
  [RecordTooLargeError, 413],
  [UnsupportedVersionError, 502],
  [BrokenProtocolError, 502],
  [BrokersUnreachableError, 503],
  [ConnectionClosedError, 503],
  [NetworkError, 503],
  [DisposedError, 503],
  [OverloadError, 503],
  [RequestTimeoutError, 504],
  [DeliveryTimeoutError, 504],
]

export function httpErrorOf(error: unknown): HttpError {
  if (error instanceof HttpError) return error
  const cause = asError(error)
  if (cause instanceof ProtocolError) {
    return new HttpError(statusOf(cause.error), cause.message, { code: cause.error, cause })
  }
  if (cause instanceof CorruptBatchError || isMalformedRecords(cause))
    return new HttpError(502, cause.message, { code: 'CORRUPT_MESSAGE', cause })
  if (isAboutCertificates(cause)) {
    const message = `The TLS handshake between the service and the brokers failed: ${cause.message}`
    return new HttpError(502, message, { cause })
  }
  const [, status = 500] = STATUS_OF_KIND.find(([kind]) => cause instanceof kind) ?? []
  return new HttpError(status, cause.message, { cause })
}

/** Whether the error is a certificate problem, so that retrying with other credentials would not help. */
export function isAboutCertificates(error: Error): boolean {
  return error instanceof AuthenticationError && error.cause instanceof HandshakeError
}

function statusOf(name: string): number {
  if (name.endsWith('_AUTHORIZATION_FAILED')) return 403
  if (name.startsWith('INVALID_') || name === 'POLICY_VIOLATION') return 400
  return STATUS[name] ?? 502
}

/** Throws the error contained in the result of an admin operation, if there is one. */
export function orThrow(outcome: { readonly error: Error | null } | undefined): void {
  if (outcome !== undefined && outcome.error !== null) throw outcome.error
}
