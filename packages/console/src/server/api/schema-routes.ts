/** The read-only routes for the subjects of the schema registry. */
import { describeTopics, listTopics } from '@ottla/client/admin'
import { SchemaRegistryError } from '@ottla/client/errors'
import { subjectSegment } from '@ottla/client/registry'
import { NoRegistryError } from '@ottla/insight/records'
import { HttpError } from '@ottla/service'
import type { SchemaVersion, SubjectDetail, SubjectEntry } from '../../api.ts'
import { type ApiContext, type Route, wholeOf } from './route.ts'

type Registry = NonNullable<ApiContext['registry']>

export const SCHEMA_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/subjects',
    summary: 'List the subjects of the schema registry',
    gives: 'SubjectEntry[]',
    async handle(_, context): Promise<SubjectEntry[]> {
      const names = await context.registry?.requestJson({ path: '/subjects' }).catch((error) => {
        if (!(error instanceof NoRegistryError)) throw httpErrorOf(error)
      })
      const entries = ((names ?? []) as string[]).map((name) => ({ name, topic: topicOf(name) }))
      if (!isFiltered(context)) return entries
      const topics = new Set<string | null>((await listTopics(context.client)).map(({ name }) => name))
      return entries.filter(({ topic }) => topics.has(topic))
    },
  },
  {
    method: 'GET',
    path: '/subjects/{name}',
    summary: 'Get the version numbers and the compatibility level of a subject',
    gives: 'SubjectDetail',
    handle: ({ part }, context) =>
      withSubject(part('name'), context, async (registry, segment): Promise<SubjectDetail> => {
        const versions = (await registry.requestJson({ path: `/subjects/${segment}/versions` })) as number[]
        // Ignore errors here: third-party registries may not reveal the compatibility level, and the page is useful without it.
        const config = await registry
          .requestObject({ path: `/config/${segment}?defaultToGlobal=true` })
          .catch(() => null)
        const compatibility = (config?.['compatibilityLevel'] ?? null) as string | null
        return { name: part('name'), topic: topicOf(part('name')), versions, compatibility }
      }),
  },
  {
    method: 'GET',
    path: '/subjects/{name}/versions/{version}',
    summary: 'Get a version of a subject, with its schema',
    gives: 'SchemaVersion',
    handle: ({ part }, context) =>
      withSubject(part('name'), context, async (registry, segment): Promise<SchemaVersion> => {
        const version = wholeOf(part('version'), 'The version')
        const found = await registry.requestObject({ path: `/subjects/${segment}/versions/${version}` })
        const { id, schemaType = 'AVRO', schema } = found
        const references = (found['references'] ?? []) as SchemaVersion['references']
        return { version, id: Number(id), type: String(schemaType), schema: String(schema), references }
      }),
  },
]

async function withSubject<T>(
  name: string,
  context: ApiContext,
  read: (registry: Registry, segment: string) => Promise<T>,
): Promise<T> {
  if (context.registry === null)
    throw new HttpError(404, 'No schema registry is configured: set console.schema.registry.url')
  if (isFiltered(context)) {
    const topic = topicOf(name)
    const [described] = topic === null ? [] : await describeTopics(context.client, [topic])
    if (described?.error !== null)
      throw new HttpError(403, 'Not authorized to describe any topic that this subject belongs to')
  }
  try {
    return await read(context.registry, subjectSegment(name))
  } catch (error) {
    throw httpErrorOf(error)
  }
}

/**
 * Whether the subjects must be filtered. An external registry cannot authorize the console's users, so they see only the subjects of topics
 * that they may describe.
 */
function isFiltered({ isShared, user }: ApiContext): boolean {
  return isShared && user !== null
}

function topicOf(subject: string): string | null {
  return /^([\w.-]+)-(?:key|value)$/.exec(subject)?.[1] ?? null
}

/** Converts a registry error. Status 401 is not passed on, because the browser would prompt for the console's password. */
function httpErrorOf(error: unknown): unknown {
  if (error instanceof NoRegistryError) return new HttpError(404, error.message)
  if (!(error instanceof SchemaRegistryError)) return error
  const status = { unknown: 404, invalid: 400, incompatible: 409, refused: 403, away: 503, failing: 503 }[error.code]
  return new HttpError(status, error.message, { cause: error })
}
