/**
 * Tells the audit trail who reads and sends records in the console. The brokers cannot, because the console also
 * fetches records for their timestamps, which shows them to nobody.
 */
import { checkPermissions } from '@ottla/insight/access'
import { httpErrorOf, type RecordAccess } from '@ottla/service'
import type { RecordPlace } from '../../api.ts'
import type { ApiCall, ApiContext, Route } from './route.ts'

/** Every route below this path reads or sends records. */
const RECORDS = '/topics/{name}/records'
/** It reads the topic in its path, and writes others. */
export const RESEND = `${RECORDS}/resend`
const JOBS = '/groups/{name}/jobs'
/** A live view is recorded again after this time. */
const STREAM_INTERVAL_MS = 60_000

type Result = ReturnType<Route['handle']>
type Access = Omit<Parameters<RecordAccess>[0], 'status'>
type Context = Pick<ApiContext, 'client'> & { readonly recordAccess: RecordAccess }

/** Calls the route's handler. An access is recorded before its result reaches the caller. */
export function handleAudited(route: Route, call: ApiCall, context: ApiContext): Result {
  const result = route.handle(call, context)
  const { client, recordAccess } = context
  const access = recordAccess && accessOf(route, call)
  if (recordAccess === undefined || !access) return result
  const audited = { client, recordAccess }
  return Symbol.asyncIterator in result ? streamed(result, access, audited) : awaited(result, access, audited)
}

/** Records a write to each topic that a step of a resend has sent to, or tried to. */
export async function auditResend(
  sending: Promise<void>,
  { recordAccess, topics }: Pick<ApiContext, 'recordAccess'> & { readonly topics: ReadonlyMap<string, unknown> },
): Promise<void> {
  let status: 'success' | 'unknown' = 'unknown'
  try {
    await sending
    status = 'success'
  } finally {
    for (const name of topics.keys())
      await recordAccess?.({
        operation: `POST ${RESEND}`,
        activity: 'write',
        resource: { type: 'topic', name },
        status,
      })
  }
}

function accessOf({ method, path, changes }: Route, { part }: ApiCall): Access | null {
  const operation = `${method} ${path}`
  if (path.startsWith(JOBS) && method !== 'GET')
    return { operation, activity: 'update', resource: { type: 'group', name: part('name') } }
  if (!path.startsWith(RECORDS)) return null
  const activity = method === 'GET' || changes === false || path === RESEND ? 'read' : 'write'
  return { operation, activity, resource: { type: 'topic', name: part('name') } }
}

async function awaited(result: Promise<unknown>, access: Access, { recordAccess }: Context): Promise<unknown> {
  const value = await result.catch(async (error: unknown) => {
    const { status } = httpErrorOf(error)
    // After a timeout or an outage, the record may have been written.
    if (access.activity !== 'read' && status >= 500)
      await recordAccess({ ...access, status: 'unknown', code: `${status}` })
    throw error
  })
  const { partition, offset } = (value ?? {}) as Partial<RecordPlace>
  const data = offset !== undefined && { data: { partitions: [{ topic: access.resource.name, partition, offset }] } }
  await recordAccess({ ...access, resource: { ...access.resource, ...data }, status: 'success' })
  return value
}

async function* streamed(
  lines: AsyncIterable<string>,
  access: Access,
  { client, recordAccess }: Context,
): AsyncGenerator<string, void, void> {
  const { clock } = client.ports
  let dueMs = Number.NEGATIVE_INFINITY
  for await (const line of lines) {
    if (clock.monotonicMs() >= dueMs) {
      dueMs = clock.monotonicMs() + STREAM_INTERVAL_MS
      // A search reports a denied fetch in a line of its own.
      const need = { resourceType: 'topic', resourceName: access.resource.name, operation: 'read' } as const
      const [isAllowed] = await checkPermissions(client, [need])
      if (isAllowed !== false) await recordAccess({ ...access, status: 'success' })
    }
    yield line
  }
}
