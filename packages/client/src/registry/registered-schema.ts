/** Loads registered schemas together with all schemas that they refer to. */

import type { ReferencedSchema, RegisteredSchema } from '@ottla/schemas'
import { SchemaRegistryError } from '../errors.ts'
import { type RegistryConnection, subjectSegment } from './registry-connection.ts'

/** A reference to another schema. `name` is the type or file name that the referring schema uses. */
export interface SchemaReference {
  readonly name: string
  readonly subject: string
  readonly version: number
}

type RegistryRequester = Pick<RegistryConnection, 'requestObject'>

/** The same limit as in Ottla's registry, so that the client can load every schema that the registry accepts. */
const REFERENCES_MAX = 1_000
/** The error code of Ottla's registry for a schema that exists but that the caller is not authorized to read. */
const SCHEMA_FORBIDDEN = 40390
/** The error code for a path that the registry does not serve. A missing schema has its own code. */
const ROUTE_NOT_FOUND = 404

/** Returns the context prefix of a subject, such as `:.eu:`. The prefix of the default context is empty. */
export function contextPrefixOf(subject: string): string {
  return /^:\.[^:]*:/.exec(subject)?.[0] ?? ''
}

/** A referenced subject without a context prefix inherits the context of the referring subject. */
export function referencedSubject(subject: string, referrer: string): string {
  return contextPrefixOf(subject) === '' ? contextPrefixOf(referrer) + subject : subject
}

/**
 * Like `fetchFirstMatch`, but rejects if another schema context could be meant, because the record might be decoded to
 * wrong values.
 */
export async function fetchSchema(
  registry: RegistryRequester,
  schema: string,
  subject: string,
): ReturnType<RegistryRequester['requestObject']> {
  const response = await fetchFirstMatch(registry, schema, subject)
  if (response['ambiguous'] !== true) return response
  const problem = `Several contexts have a different schema ${schema.slice(schema.indexOf('/') + 1)}, and the subject "${subject}" does not select one`
  const advice = "Append /contexts/.NAME to the registry's URL, or /contexts/:.: for the default context"
  throw new SchemaRegistryError(`${problem}. ${advice}`, 'invalid')
}

/**
 * Fetches a schema by `ids/ID` or `guids/GUID`. The meaning of ids and references depends on the context, so the
 * request names the subject. If the registry rejects the request, it is retried without the subject, because the schema
 * may belong to another subject, or be readable only through another subject. The retry uses the default context, so it
 * is skipped if the subject names a context, or if the error shows that the schema exists.
 */
export async function fetchFirstMatch(
  registry: RegistryRequester,
  schema: string,
  subject: string,
): ReturnType<RegistryRequester['requestObject']> {
  const path = `/schemas/${schema}`
  const response = registry.requestObject({ path: `${path}?subject=${encodeURIComponent(subject)}` }).catch((error) => {
    if (!(error instanceof SchemaRegistryError) || error.isTemporary) throw error
    // Authentication does not depend on the subject, and with a renewed token the retry could return the schema of
    // another context.
    if (error.status === 401) throw error
    if (contextPrefixOf(subject) !== '' || error.errorCode === SCHEMA_FORBIDDEN) throw error
    return registry.requestObject({ path })
  })
  return await response.catch((cause) => {
    // Old registries have no route for GUIDs, but all have one for ids. If it is missing, the URL is wrong, and the
    // record may be valid.
    if (!(cause instanceof SchemaRegistryError) || cause.errorCode !== ROUTE_NOT_FOUND || !schema.startsWith('ids/'))
      throw cause
    const { message, status, errorCode } = cause
    throw new SchemaRegistryError(`${message}. Check the path in the registry's URL`, 'refused', {
      cause,
      status,
      errorCode,
    })
  })
}

/** Returns the schema in a registry response, with its references. */
export async function schemaOf(
  registry: RegistryRequester,
  response: Readonly<Record<string, unknown>>,
): Promise<RegisteredSchema & { readonly id: number; readonly guid: string | null }> {
  const { schema: text, schemaType: type, references, id, guid = null, subject, context } = response
  if (typeof text !== 'string') throw new SchemaRegistryError("The registry's response contains no schema", 'refused')
  const referrer = String(subject ?? ((context ?? '.') === '.' ? '' : `:${context}:`))
  const found = await referencedSchemas(registry, (references ?? []) as readonly SchemaReference[], referrer)
  return {
    type: String(type ?? 'AVRO'),
    text,
    references: found,
    id: Number(id),
    guid: guid === null ? null : String(guid),
  }
}

/** Returns all transitively referenced schemas, including soft-deleted schemas, which remain available to readers. */
export async function referencedSchemas(
  registry: RegistryRequester,
  references: readonly SchemaReference[],
  referrer = '',
): Promise<ReferencedSchema[]> {
  const found = new Map<string, string>()
  const requested = new Set<string>()
  const collect = async (some: readonly SchemaReference[], from: string): Promise<void> => {
    for (const { name, subject: given, version } of some) {
      if (requested.has(name)) continue
      if (requested.size >= REFERENCES_MAX)
        throw new SchemaRegistryError(`The schema has more than ${REFERENCES_MAX} references`, 'invalid')
      requested.add(name)
      const subject = referencedSubject(given, from)
      const path = `/subjects/${subjectSegment(subject)}/versions/${version}?deleted=true`
      const { schema, references: own } = await registry.requestObject({ path })
      await collect((own ?? []) as readonly SchemaReference[], subject)
      found.set(name, String(schema))
    }
  }
  await collect(references, referrer)
  return Array.from(found, ([name, text]) => ({ name, text }))
}
