/** Classifies a failed request based on the AWS SDK error. */
import type { ObjectFailure } from '../object-store.ts'

interface S3Error {
  readonly name: string
  readonly message: string
  readonly code?: unknown
  readonly $metadata?: { readonly httpStatusCode?: number }
}

/** Errors that are transient, although their HTTP status suggests a configuration problem. */
const TRANSIENT_ERRORS = new Set([
  ...['RequestTimeout', 'RequestTimeTooSkewed', 'ExpiredToken', 'TokenRefreshRequired', 'OperationAborted'],
  ...['ConditionalRequestConflict', 'NoSuchUpload', 'InvalidPart'],
])

/** The error codes with which Ceph, MinIO and other stores report that they are full. S3 itself is never full. */
const FULL = /(?:QuotaExceeded|StorageFull)$/
const INSUFFICIENT_STORAGE = 507

export function failureOf(error: unknown): ObjectFailure {
  const { name, $metadata } = error as S3Error
  const status = $metadata?.httpStatusCode ?? 0
  // Check the error name and not the HTTP status, because a proxy can return the same status.
  if (name === 'NoSuchKey') return 'absent'
  if (name === 'PreconditionFailed' || status === 412) return 'precondition-failed'
  if (FULL.test(name) || status === INSUFFICIENT_STORAGE) return 'full'
  if (TRANSIENT_ERRORS.has(name) || status === 408 || status === 429) return 'unavailable'
  return status >= 300 && status < 500 ? 'denied' : 'unavailable'
}

/**
 * Whether the store has certainly not applied a failed attempt, for example because it throttled it with 429. A timeout or a server error
 * leaves that open. So does `503 Slow Down`, which MinIO also returns for a write that has reached too few disks.
 */
export function wasRejected(error: unknown): boolean {
  const status = (error as S3Error).$metadata?.httpStatusCode ?? 0
  return status >= 400 && status < 500 && status !== 408
}

export function isNamed(error: unknown, ...names: readonly string[]): boolean {
  return names.includes((error as S3Error).name)
}

/** Returns a readable reason: `AccessDenied: Access Denied (status 403)`. */
export function reasonOf(error: unknown): string {
  const { name, message, code, $metadata } = error as S3Error
  const status = $metadata?.httpStatusCode
  const isNameRedundant = name === 'Error' || name === '' || message.includes(name)
  const kind = isNameRedundant ? (typeof code === 'string' && !message.includes(code) ? `${code}: ` : '') : `${name}: `
  return `${kind}${message}${status === undefined ? '' : ` (status ${status})`}`
}
