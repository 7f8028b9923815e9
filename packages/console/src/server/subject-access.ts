/**
 * Authorizes and audits the use of subjects. The built-in registry does both itself, because it is called as the user.
 * An external registry sees only the console's credentials. So the console applies the built-in registry's rules, and
 * records the change in the audit trail.
 */
import { type AccessCheck, describeTopics } from '@ottla/client/admin'
import { SchemaRegistryError } from '@ottla/client/errors'
import { CLUSTER } from '@ottla/insight/access'
import { NoRegistryError } from '@ottla/insight/records'
import { type AuditedChange, HttpError } from '@ottla/service'
import type { ApiContext } from './api/route.ts'
import { requirePermissions } from './required-permissions.ts'

type Registry = NonNullable<ApiContext['registry']>

export interface SubjectChange extends AuditedChange {
  /** Null for the global settings. */
  readonly subject: string | null
  readonly needs: readonly AccessCheck[]
}

/**
 * Returns the permission that an operation on a subject needs. The settings of a context, and the global ones, belong
 * to the cluster.
 */
export function needOf(operation: AccessCheck['operation'], subject: string | null): AccessCheck {
  if (subject === null || /^:\.[^:]*:?$/.test(subject)) return { ...CLUSTER, operation }
  // `:.:` names the default context, so `:.:orders-value` is the subject `orders-value`.
  const name = subject.replace(/^:\.:(?!:\.)/, '')
  return { resourceType: 'topic', resourceName: name.replace(/(?<=.)-(?:key|value)$/, ''), operation }
}

/** Reads from the registry, and converts its errors. */
export async function readSubject<T>(
  context: ApiContext,
  name: string | null,
  read: (registry: Registry) => Promise<T>,
): Promise<T> {
  if (context.registry === null)
    throw new HttpError(404, 'No schema registry is configured: set console.schema.registry.url')
  if (name !== null && isFiltered(context)) {
    const topic = topicOf(name)
    const [described] = topic === null ? [] : await describeTopics(context.client, [topic])
    if (described?.error !== null)
      throw new HttpError(403, 'Not authorized to describe any topic that this subject belongs to')
  }
  try {
    return await read(context.registry)
  } catch (error) {
    throw httpErrorOf(error)
  }
}

/**
 * Like `readSubject`, for a request that needs permissions beyond reading, and that may be the first use of the
 * built-in registry.
 */
export async function useSubject<T>(
  context: ApiContext,
  { subject, needs }: Pick<SubjectChange, 'subject' | 'needs'>,
  act: (registry: Registry) => Promise<T>,
): Promise<T> {
  return await readSubject(context, subject, async () => {
    if (context.isShared) await requirePermissions(context.client, needs, { isFinal: true })
    return await act(context.connection!)
  })
}

export async function changeSubject<T>(
  context: ApiContext,
  { subject, needs, ...change }: SubjectChange,
  act: (registry: Registry) => Promise<T>,
): Promise<T> {
  return await useSubject(context, { subject, needs }, async (registry) => {
    const changes = [change]
    const finish = context.isShared ? await context.beginChanges?.(changes) : undefined
    try {
      const result = await act(registry)
      finish?.({ changes, status: 'success' })
      return result
    } catch (error) {
      const isRejected = error instanceof SchemaRegistryError && !error.isTemporary
      const code = error instanceof SchemaRegistryError ? error.status : null
      finish?.({ changes, status: isRejected ? 'failure' : 'unknown', code: String(code ?? 500) })
      throw error
    }
  })
}

/** Whether the caller sees only the subjects of topics that it may describe. */
export function isFiltered({ isShared, user }: ApiContext): boolean {
  return isShared && user !== null
}

export function topicOf(subject: string): string | null {
  return /^([\w.-]+)-(?:key|value)$/.exec(subject)?.[1] ?? null
}

/**
 * Converts a registry error. Status 401 is not passed on, because the browser would prompt for the console's password.
 */
export function httpErrorOf(error: unknown): unknown {
  if (error instanceof NoRegistryError) return new HttpError(404, error.message)
  if (!(error instanceof SchemaRegistryError)) return error
  const status = { unknown: 404, invalid: 400, incompatible: 409, refused: 403, away: 503, failing: 503 }[error.code]
  return new HttpError(status, error.message, { cause: error })
}
