/** The routes for the subjects and the compatibility settings of the schema registry. */
import { errorMessageOf } from '@ottla/base'
import type { Client } from '@ottla/client'
import { listTopics } from '@ottla/client/admin'
import { SchemaRegistryError } from '@ottla/client/errors'
import {
  deleteVersions,
  effectiveSetting,
  findVersion,
  ifFound,
  liveVersions,
  referencedSubject,
  registerSchema,
  resetCompatibility,
  type SchemaReference,
  type Submission,
  schemaOf,
  settingPath,
  subjectPath,
  testCompatibility,
} from '@ottla/client/registry'
import { NoRegistryError, sampleOf } from '@ottla/insight/records'
import { HttpError } from '@ottla/service'
import type {
  RegistrySummary,
  SchemaCheck,
  SchemaSample,
  SchemaVersion,
  SubjectDetail,
  SubjectEntry,
  SubjectFigures,
} from '../../api.ts'
import { requirePermissions } from '../required-permissions.ts'
import {
  changeSubject,
  httpErrorOf,
  isFiltered,
  needOf,
  readSubject,
  type SubjectChange,
  topicOf,
  useSubject,
} from '../subject-access.ts'
import { type ApiCall, type ApiContext, objectOf, type Route, textIn, wholeIn, wholeOf } from './route.ts'

type Registry = NonNullable<ApiContext['registry']>

const TYPES = ['AVRO', 'PROTOBUF', 'JSON']
const LEVELS = ['BACKWARD', 'FORWARD', 'FULL'].flatMap((level) => [level, `${level}_TRANSITIVE`]).concat('NONE')
/** The limits of the built-in registry. */
const SCHEMA_BYTES_MAX = 4 * 1024 * 1024
const REFERENCES_MAX = 1_000
const FIGURES_MAX = 100
/** The number of subjects that are read from the registry at once. */
const CONCURRENT_READS_MAX = 8
const WITH_DELETED = { deleted: 'true: include what is soft-deleted' }
const PERMANENT = { permanent: 'true: permanently delete what is already soft-deleted' }

const SCHEMA_BODY = {
  takes: 'NewSchema',
  bodyBytesMax: SCHEMA_BYTES_MAX,
  authorize: (name: string, client: Client) => requirePermissions(client, [needOf('write', name)]),
}

export const SCHEMA_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/registry',
    summary: 'Describe the schema registry',
    gives: 'RegistrySummary',
    async handle(_, { registry, isShared }): Promise<RegistrySummary> {
      if (registry === null) return { kind: 'none', compatibility: null }
      return { kind: isShared ? 'external' : 'built-in', compatibility: await levelOf(registry, null) }
    },
  },
  {
    method: 'PATCH',
    path: '/registry',
    summary: 'Set the compatibility level that subjects inherit',
    takes: 'CompatibilityChange',
    handle: ({ body }, context) => setCompatibility(context, { subject: null, body }),
  },
  {
    method: 'GET',
    path: '/subjects',
    summary: 'List the subjects of the schema registry',
    query: WITH_DELETED,
    gives: 'SubjectEntry[]',
    handle: ({ query }, context) => listSubjects(context, query.get('deleted') === 'true'),
  },
  {
    method: 'GET',
    path: '/subject-figures',
    summary: `Get the type, latest version and compatibility level of at most ${FIGURES_MAX} subjects. Omits those that cannot be read`,
    query: { name: 'A subject; may be repeated' },
    gives: 'SubjectFigures[]',
    handle: ({ query }, context) => subjectFigures(context, query.getAll('name')),
  },
  {
    method: 'GET',
    path: '/subjects/{name}',
    summary: 'Get the version numbers and the compatibility level of a subject',
    query: WITH_DELETED,
    gives: 'SubjectDetail',
    handle: ({ part, query }, context) =>
      readSubject(context, part('name'), (registry) =>
        describeSubject(registry, { name: part('name'), withDeleted: query.get('deleted') === 'true' }),
      ),
  },
  {
    method: 'PATCH',
    path: '/subjects/{name}',
    summary: 'Set the compatibility level of a subject; null restores the inherited level',
    takes: 'CompatibilityChange',
    handle: ({ part, body }, context) => setCompatibility(context, { subject: part('name'), body }),
  },
  {
    method: 'DELETE',
    path: '/subjects/{name}',
    summary: 'Soft-delete all versions of a subject',
    query: PERMANENT,
    handle: (call, context) => remove(call, context, null),
  },
  {
    method: 'POST',
    path: '/subjects/{name}/check',
    summary: 'Test whether a schema is valid and compatible. Changes nothing',
    ...SCHEMA_BODY,
    gives: 'SchemaCheck',
    changes: false,
    async handle({ part, body }, context) {
      const submission = submissionOf(part('name'), body)
      return await useSubject(context, accessOf(submission), (registry) => check(registry, submission))
    },
  },
  {
    method: 'POST',
    path: '/subjects/{name}/versions',
    summary: 'Register a schema as the next version of a subject, which need not exist',
    ...SCHEMA_BODY,
    gives: 'RegisteredVersion',
    async handle({ part, body }, context) {
      const submission = submissionOf(part('name'), body)
      const resource = { type: 'subject', name: submission.subject }
      const change = { operation: 'POST /subjects/{name}/versions', activity: 'create', resource } as const
      return await changeSubject(context, { ...change, ...accessOf(submission) }, (registry) =>
        registerSchema(registry, submission),
      )
    },
  },
  {
    method: 'GET',
    path: '/subjects/{name}/versions/{version}',
    summary: 'Get a version of a subject, with its schema',
    query: WITH_DELETED,
    gives: 'SchemaVersion',
    handle: ({ part, query }, context) =>
      readSubject(context, part('name'), async (registry): Promise<SchemaVersion> => {
        const version = wholeOf(part('version'), 'The version')
        const deleted = query.get('deleted') === 'true' ? '?deleted=true' : ''
        const found = await registry.requestObject({
          path: `${subjectPath(part('name'))}/versions/${version}${deleted}`,
        })
        const { id, schemaType = 'AVRO', schema } = found
        const references = (found['references'] ?? []) as SchemaVersion['references']
        return { version, id: Number(id), type: String(schemaType), schema: String(schema), references }
      }),
  },
  {
    method: 'GET',
    path: '/subjects/{name}/sample',
    summary: 'Generate JSON for a record of a subject, with a placeholder for each field',
    query: { version: 'Default: the latest', message: 'The Protobuf message. Default: the first' },
    gives: 'SchemaSample',
    handle: (call, context) => readSubject(context, call.part('name'), (registry) => sample(call, context, registry)),
  },
  {
    method: 'DELETE',
    path: '/subjects/{name}/versions/{version}',
    summary: 'Soft-delete a version of a subject',
    query: PERMANENT,
    handle: async (call, context) => await remove(call, context, wholeOf(call.part('version'), 'The version')),
  },
]

async function listSubjects(context: ApiContext, withDeleted: boolean): Promise<SubjectEntry[]> {
  const list = async (path: string): Promise<string[]> => {
    const names = await context.registry?.requestJson({ path }).catch((error) => {
      if (!(error instanceof NoRegistryError)) throw httpErrorOf(error)
    })
    return (names ?? []) as string[]
  }
  const [live, all] = await Promise.all([list('/subjects'), withDeleted ? list('/subjects?deleted=true') : null])
  const isLive = new Set(live)
  const entries = (all ?? live).map((name) => ({
    name,
    topic: topicOf(name),
    ...(withDeleted && { deleted: !isLive.has(name) }),
  }))
  if (!isFiltered(context)) return entries
  const topics = new Set<string | null>((await listTopics(context.client)).map(({ name }) => name))
  return entries.filter(({ topic }) => topics.has(topic))
}

async function subjectFigures(context: ApiContext, names: readonly string[]): Promise<SubjectFigures[]> {
  if (names.length > FIGURES_MAX) throw new HttpError(400, `Request at most ${FIGURES_MAX} subjects`)
  // Only the listed subjects are read, so that a poll causes no denied request.
  const listed = new Set((await listSubjects(context, false)).map(({ name }) => name))
  const wanted = names.filter((name) => listed.has(name))
  const read = async (name: string): Promise<SubjectFigures[]> => {
    const latest = await context
      .registry!.requestObject({ path: `${subjectPath(name)}/versions/latest` })
      .catch(() => null)
    if (latest === null) return []
    const compatibility = await levelOf(context.registry!, name)
    return [{ name, type: String(latest['schemaType'] ?? 'AVRO'), version: Number(latest['version']), compatibility }]
  }
  const found: SubjectFigures[] = []
  for (let from = 0; from < wanted.length; from += CONCURRENT_READS_MAX)
    found.push(...(await Promise.all(wanted.slice(from, from + CONCURRENT_READS_MAX).map(read))).flat())
  return found
}

async function describeSubject(
  registry: Registry,
  { name, withDeleted }: { readonly name: string; readonly withDeleted: boolean },
): Promise<SubjectDetail> {
  const path = `${subjectPath(name)}/versions${withDeleted ? '?deleted=true' : ''}`
  const [versions, live, compatibility, own] = await Promise.all([
    registry.requestJson({ path }) as Promise<number[]>,
    withDeleted ? liveVersions(registry, name) : null,
    levelOf(registry, name),
    ifFound(registry.requestObject({ path: settingPath('config', name) })).catch(() => undefined),
  ])
  return {
    name,
    topic: topicOf(name),
    versions,
    compatibility,
    ...(own !== undefined && { inherits: (own?.['compatibilityLevel'] ?? null) === null }),
    ...(live !== null && { deletedVersions: versions.filter((version) => !live.includes(version)) }),
  }
}

async function sample({ part, query }: ApiCall, { client }: ApiContext, registry: Registry): Promise<SchemaSample> {
  const version = query.has('version') ? wholeOf(query.get('version')!, 'The version') : 'latest'
  const found = await registry.requestObject({ path: `${subjectPath(part('name'))}/versions/${version}` })
  const schema = await schemaOf(registry, found)
  const options = { message: query.get('message'), nowMs: client.ports.clock.wallMs() }
  const generated = await sampleOf(schema, options).catch((cause) => {
    throw new HttpError(400, `Cannot generate a sample: ${errorMessageOf(cause)}`, { cause })
  })
  return { version: Number(found['version']), id: schema.id, type: schema.type, ...generated }
}

/** Errors are ignored, because third-party registries may not reveal the level, and the pages are useful without it. */
async function levelOf(registry: Registry, subject: string | null): Promise<string | null> {
  const config = await effectiveSetting(registry, 'config', subject).catch(() => null)
  return (config?.['compatibilityLevel'] ?? null) as string | null
}

async function setCompatibility(
  context: ApiContext,
  { subject, body }: { readonly subject: string | null; readonly body: unknown },
): Promise<void> {
  const { compatibility } = objectOf(body)
  const isReset = compatibility === null && subject !== null
  if (!isReset && !LEVELS.some((level) => level === compatibility))
    throw new HttpError(400, `"compatibility" must be one of ${LEVELS.join(', ')}`)
  const change: SubjectChange = {
    subject,
    needs: [needOf('alterConfigs', subject)],
    operation: subject === null ? 'PATCH /registry' : 'PATCH /subjects/{name}',
    activity: 'update',
    resource: { type: 'subject-config', name: subject ?? '<default>', data: { compatibility } },
  }
  await changeSubject(context, change, async (registry) => {
    if (isReset) await resetCompatibility(registry, subject)
    else await registry.requestObject({ path: settingPath('config', subject), method: 'PUT', body: { compatibility } })
  })
}

async function remove({ part, query }: ApiCall, context: ApiContext, version: number | null): Promise<void> {
  const [subject, permanent] = [part('name'), query.get('permanent') === 'true']
  const change: SubjectChange = {
    subject,
    needs: [needOf('delete', subject)],
    operation: `DELETE /subjects/{name}${version === null ? '' : '/versions/{version}'}`,
    activity: 'delete',
    resource: { type: 'subject', name: subject, data: { ...(version !== null && { version }), permanent } },
  }
  await changeSubject(context, change, (registry) => deleteVersions(registry, { subject, version, permanent }))
}

/**
 * Only the registry parses the schema, because it bounds the time for that, and the console's thread serves all users.
 */
async function check(registry: Registry, submission: Submission): Promise<SchemaCheck> {
  try {
    const isNew = (await liveVersions(registry, submission.subject)).length === 0
    const version = isNew ? null : await findVersion(registry, submission)
    if (version !== null) return { result: 'registered', version, messages: [] }
    // Some registries do not check a schema for a subject without versions.
    const testing = testCompatibility(registry, submission)
    const { isCompatible = true, messages = [] } = (await (isNew ? ifFound(testing) : testing)) ?? {}
    if (isNew) return { result: isCompatible ? 'new' : 'invalid', messages }
    return { result: isCompatible ? 'compatible' : 'incompatible', messages }
  } catch (error) {
    if (!(error instanceof SchemaRegistryError && error.code === 'invalid')) throw error
    return { result: 'invalid', messages: [error.message] }
  }
}

/** A result can reveal parts of a referenced schema, so the caller must be allowed to read it. */
function accessOf({ subject, references }: Submission): Pick<SubjectChange, 'subject' | 'needs'> {
  const referenced = references.map((one) => needOf('describe', referencedSubject(one.subject, subject)))
  return { subject, needs: [needOf('write', subject), ...referenced] }
}

function submissionOf(subject: string, body: unknown): Submission {
  const given = objectOf(body)
  const { references = [] } = given
  const type = textIn(given, 'type')
  if (!TYPES.includes(type)) throw new HttpError(400, `"type" must be one of ${TYPES.join(', ')}`)
  if (!Array.isArray(references) || references.length > REFERENCES_MAX)
    throw new HttpError(400, `"references" must be an array of at most ${REFERENCES_MAX} references`)
  // Text that was copied from a file may begin with a byte order mark.
  const text = textIn(given, 'schema').replace(/^\ufeff/, '')
  return { subject, type, text, references: references.map(referenceOf) }
}

function referenceOf(given: unknown): SchemaReference {
  const reference = objectOf(given)
  const version = wholeIn(reference, 'version')
  if (version === undefined || version < 1) throw new HttpError(400, 'A reference needs a "version" of at least 1')
  return { name: textIn(reference, 'name'), subject: textIn(reference, 'subject'), version }
}
