/**
 * The port through which a service reaches the audit trail of its broker. The brokers record what a caller's own client
 * does. A service adds the changes that it makes with its own client, and the requests that it rejects itself. The
 * console also adds reads and sends.
 */
import type { ServiceRequest } from './service-config.ts'

export interface AuditedCaller {
  readonly user: string | null
  /** The name of the person, if the token has one. */
  readonly fullName?: string | undefined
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

/** What a caller has done with records. It must hold no part of a record, and no search term. */
export interface AuditedAccess extends Omit<AuditedChange, 'activity'> {
  readonly activity: 'read' | 'write' | 'update'
  readonly status: 'success' | 'unknown'
  readonly code?: string
}

/** Never rejects. */
export type RecordAccess = (access: AuditedAccess) => Promise<void>

export interface AuditedRejection {
  readonly caller: AuditedCaller
  readonly status: 401 | 403
  readonly method: string
  /** The path without the query, which may contain a token. */
  readonly path: string
  /** The topic that the path names. */
  readonly topic?: string
  /** The permission on that topic that the caller lacks, if it is known. */
  readonly permission?: string
}

export interface AuditPort {
  begin(caller: AuditedCaller, changes: readonly AuditedChange[]): ReturnType<BeginChanges>
  accessed(caller: AuditedCaller, access: AuditedAccess): void
  rejected(rejection: AuditedRejection): void
}

export type Person = Pick<AuditedCaller, 'user' | 'fullName'>

/** The routes of the console and the gateway that belong to one topic. A gateway's queue has the name of its topic. */
const TOPIC_PATH = /^(?:\/api\/v1)?\/(?:topics|queues)\/([^/]+)/

export function auditedCaller({ caller, remoteAddress, listener = '' }: ServiceRequest, person: Person): AuditedCaller {
  return { ...person, address: caller?.address ?? remoteAddress ?? '127.0.0.1', listener }
}

/**
 * Returns null unless the status is a denial or a failed login. A browser's first request, which has no credentials, is
 * neither.
 */
export function rejectionOf(
  request: ServiceRequest,
  { status, permission, ...person }: Person & { readonly status: number; readonly permission?: string | undefined },
): AuditedRejection | null {
  const { method, url, headers } = request
  const hasCredentials = headers['authorization'] !== undefined || /[?&]access_token=/.test(url)
  const path = url.split('?', 1)[0]!
  // A browser gets a page with the status 400 for a callback that is replayed, forged or refused by the provider.
  const isFailedLogin = (status === 401 && hasCredentials) || (status === 400 && path === '/oidc/callback')
  if (status !== 403 && !isFailedLogin) return null
  const topic = topicIn(path)
  const denied = topic === undefined ? {} : { topic, ...(permission !== undefined && { permission }) }
  return { caller: auditedCaller(request, person), status: isFailedLogin ? 401 : 403, method, path, ...denied }
}

function topicIn(path: string): string | undefined {
  // The characters of a topic's name are ASCII, so each escape is one character.
  return TOPIC_PATH.exec(path)?.[1]?.replaceAll(/%[2-7][\da-f]/gi, decodeURIComponent)
}
