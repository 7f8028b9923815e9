/**
 * The port through which a service reaches the audit trail of its broker. The brokers record what a caller's own client
 * does. A service adds the changes that it makes with its own client, and the requests that it rejects itself.
 */
import type { ServiceRequest } from './service-config.ts'

export interface AuditedCaller {
  readonly user: string | null
  /** Principals such as `Group:ops`. */
  readonly groups?: readonly string[]
  readonly address: string
  readonly listener: string
}

/** A change of one resource. It must hold no secret and no record. */
export interface AuditedChange {
  /** The method and the route. */
  readonly operation: string
  readonly activity: 'create' | 'update' | 'delete'
  readonly resource: { readonly type: string; readonly name: string; readonly data?: object }
}

export interface ChangeResult {
  /** What was attempted in the end, which may differ from what was announced. */
  readonly changes: readonly AuditedChange[]
  /** `failure` means that nothing was changed. */
  readonly status: 'success' | 'failure' | 'unknown'
  readonly code?: string
}

/**
 * Announces changes before they are attempted, and resolves with the function that reports their result. If the thread
 * ends first, they are recorded with an unknown outcome. Rejects with HttpError if they cannot be recorded, and must
 * then not be made.
 */
export type BeginChanges = (changes: readonly AuditedChange[]) => Promise<(result: ChangeResult) => void>

export interface AuditedRejection {
  readonly caller: AuditedCaller
  readonly status: 401 | 403
  readonly method: string
  /** The path without the query, which may contain a token. */
  readonly path: string
}

export interface AuditPort {
  begin(caller: AuditedCaller, changes: readonly AuditedChange[]): ReturnType<BeginChanges>
  rejected(rejection: AuditedRejection): void
}

export function auditedCaller(
  { caller, remoteAddress, listener = '' }: ServiceRequest,
  user: string | null,
): AuditedCaller {
  return { user, address: caller?.address ?? remoteAddress ?? '127.0.0.1', listener }
}

/**
 * Returns null unless the status is a denial or a failed login. A browser's first request, which has no credentials, is
 * neither.
 */
export function rejectionOf(
  request: ServiceRequest,
  { status, user }: { readonly status: number; readonly user: string | null },
): AuditedRejection | null {
  const { method, url, headers } = request
  const hasCredentials = headers['authorization'] !== undefined || /[?&]access_token=/.test(url)
  const path = url.split('?', 1)[0]!
  // A browser gets a page with the status 400 for a callback that is replayed, forged or refused by the provider.
  const isFailedLogin = (status === 401 && hasCredentials) || (status === 400 && path === '/oidc/callback')
  if (status !== 403 && !isFailedLogin) return null
  return { caller: auditedCaller(request, user), status: isFailedLogin ? 401 : 403, method, path }
}
