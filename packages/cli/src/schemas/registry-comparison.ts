/**
 * Verifies a migration: asks the new registry for each version of the old one, as serializers and deserializers would.
 * It only reads. Where a registry's answer depends on its own rules, as that of a lookup does, the old registry's
 * answer is the expected one.
 */
import { isDeepStrictEqual } from 'node:util'
import { SchemaRegistryError } from '@ottla/client/errors'
import { effectiveSetting, ifFound, subjectPath, subjectSegment } from '@ottla/client/registry'
import type { RegistryAccess } from './registry-access.ts'

export interface Difference {
  /** Null for the global config. */
  readonly subject: string | null
  readonly version: number | null
  readonly message: string
}

export interface Comparison {
  readonly subjects: number
  readonly versions: number
  readonly differences: readonly Difference[]
}

interface Registries {
  readonly source: RegistryAccess
  readonly target: RegistryAccess
}

interface SourceVersion {
  readonly subject: string
  readonly version: number
  readonly isDeleted: boolean
  readonly isLatest: boolean
}

type Fields = Readonly<Record<string, unknown>>

/**
 * The settings that determine whether a registration succeeds. Modes and `validateNewSchemas` are left out, because a
 * migration changes them.
 */
const SETTINGS = [
  'compatibilityLevel',
  'compatibilityPolicy',
  'compatibilityGroup',
  'normalize',
  'validateFields',
  'alias',
  'defaultMetadata',
  'overrideMetadata',
  'defaultRuleSet',
  'overrideRuleSet',
]
/**
 * The second form in which serializers send a schema: generated Avro classes inline references, and Protobuf clients
 * send descriptors.
 */
const FORMATS: Readonly<Record<string, string>> = { AVRO: 'resolved', PROTOBUF: 'serialized' }

export async function compareRegistries(registries: Registries): Promise<Comparison> {
  const subjects = await allSubjects(registries.source)
  const differences = await configDifferences(registries, null)
  let versions = 0
  for (const subject of subjects) {
    differences.push(...(await configDifferences(registries, subject)))
    const [all, live, targetLive] = await Promise.all([
      versionsOf(registries.source, subject, true),
      versionsOf(registries.source, subject, false),
      versionsOf(registries.target, subject, false),
    ])
    for (const version of all) {
      const one = { subject, version, isDeleted: !live.includes(version), isLatest: version === live.at(-1) }
      const messages = await versionDifferences(registries, one, targetLive.includes(version))
      differences.push(...messages.map((message) => ({ subject, version, message })))
    }
    // Serializers that use the latest version would switch to such a version.
    for (const version of targetLive.filter((one) => !all.includes(one)))
      differences.push({ subject, version, message: 'the source does not have this version' })
    versions += all.length
  }
  return { subjects: subjects.length, versions, differences }
}

/**
 * Some registries list other contexts only for the prefix `:*:`, which others take literally. Some limit a page, and
 * some ignore `offset`.
 */
async function allSubjects(registry: RegistryAccess): Promise<string[]> {
  const all = new Set<string>()
  for (const prefix of ['', '&subjectPrefix=%3A*%3A']) {
    const listed = new Set<string>()
    for (let offset = -1; offset < listed.size;) {
      offset = listed.size
      const page = await registry.requestJson({ path: `/subjects?deleted=true&offset=${offset}${prefix}` })
      for (const subject of page as string[]) listed.add(subject)
    }
    for (const subject of listed) all.add(subject)
  }
  return [...all].sort()
}

async function versionsOf(registry: RegistryAccess, subject: string, deleted: boolean): Promise<number[]> {
  const path = `${subjectPath(subject)}/versions?deleted=${deleted}`
  return ((await ifFound(registry.requestJson({ path }))) ?? []) as number[]
}

async function configDifferences({ source, target }: Registries, subject: string | null): Promise<Difference[]> {
  const [old, current] = await Promise.all([
    effectiveSetting(source, 'config', subject),
    effectiveSetting(target, 'config', subject),
  ])
  return changedFields(SETTINGS, old, current).map((message) => ({ subject, version: null, message }))
}

async function versionDifferences(registries: Registries, one: SourceVersion, isLive: boolean): Promise<string[]> {
  const path = `${subjectPath(one.subject)}/versions/${one.version}?deleted=true`
  const old = withType(await registries.source.requestObject({ path }))
  const found = await ifFound(registries.target.requestObject({ path }))
  // A registry may respond with the version of an alias target, or of another context.
  if (found === null || found['subject'] !== old['subject']) return [`the version with id ${old['id']} is missing`]
  const current = withType(found)
  const messages = changedFields(['id', 'schemaType', 'references', 'metadata', 'ruleSet'], old, current)
  if (isLive === one.isDeleted) messages.push(`the version is ${isLive ? 'no longer ' : ''}soft-deleted`)
  if (messages.length > 0) return messages
  return [
    ...(old['guid'] === undefined ? [] : changedFields(['guid'], old, current)),
    ...(await decodingDifferences(registries.target, { one, old, current })),
    ...(one.isDeleted ? [] : await lookupDifferences(registries, { one, old, path })),
    ...(one.isLatest ? await evolutionDifferences(registries, one.subject, old) : []),
  ]
}

async function decodingDifferences(
  target: RegistryAccess,
  { one, old, current }: { one: SourceVersion; old: Fields; current: Fields },
): Promise<string[]> {
  const { id } = old
  const byId = await ifFound(
    target.requestObject({ path: `/schemas/ids/${id}?subject=${subjectSegment(one.subject)}` }),
  )
  if (byId === null || byId['schema'] !== current['schema']) return [`id ${id} does not lead to this version's schema`]
  if (byId['ambiguous'] === true) return [`id ${id} is ambiguous, so consumers need the context in the registry's URL`]
  if (current['schema'] === old['schema']) return []
  // Registries print schemas differently, so only a lookup shows whether two texts are one schema.
  const found = await attempt(target, `${subjectPath(one.subject)}?deleted=true`, requestOf(old))
  return typeof found !== 'string' && found['schema'] === current['schema'] ? [] : [`id ${id} has another schema`]
}

async function lookupDifferences(
  { source, target }: Registries,
  { one, old, path }: { one: SourceVersion; old: Fields; path: string },
): Promise<string[]> {
  const requests = new Map([['its text', requestOf(old)]])
  const format = FORMATS[`${old['schemaType']}`]
  const messages = []
  if (format === 'serialized' || (format !== undefined && isSet(old['references']))) {
    const [converted, here] = await Promise.all([source, target].map((it) => attempt(it, `${path}&format=${format}`)))
    if (typeof converted === 'object' && converted['schema'] !== old['schema']) {
      if (typeof here === 'string') messages.push(`format=${format} fails: ${here}`)
      const references = format === 'resolved' ? [] : old['references']
      requests.set(`its ${format} form`, requestOf({ ...old, schema: converted['schema'], references }))
    }
  }
  for (const [form, body] of requests) {
    const [expected, actual] = await Promise.all(
      [source, target].map((it) => attempt(it, subjectPath(one.subject), body)),
    )
    // A producer that the old registry rejects is not affected by the migration.
    if (typeof expected !== 'object') continue
    if (typeof actual !== 'object') messages.push(`a lookup of ${form} fails: ${actual}`)
    else if (actual['id'] !== expected['id'])
      messages.push(`a lookup of ${form} returns id ${actual['id']} instead of ${expected['id']}`)
  }
  return messages
}

/** The next version usually keeps most of the latest one, so the latest one must pass the checks for a new version. */
async function evolutionDifferences({ source, target }: Registries, subject: string, old: Fields): Promise<string[]> {
  const path = `/compatibility${subjectPath(subject)}/versions/latest?verbose=true`
  const [expected, actual] = await Promise.all([source, target].map((it) => attempt(it, path, requestOf(old))))
  const passes = (result: Fields | string | undefined) => typeof result === 'object' && result['is_compatible'] === true
  if (!passes(expected) || passes(actual)) return []
  return [`a successor would be rejected: ${typeof actual === 'object' ? actual['messages'] : actual}`]
}

/** Resolves with the error message if the registry rejects the request. */
async function attempt(registry: RegistryAccess, path: string, body?: object): Promise<Fields | string> {
  try {
    return await registry.requestObject({ path, ...(body && { body }) })
  } catch (error) {
    if (error instanceof SchemaRegistryError && (error.code === 'unknown' || error.code === 'invalid'))
      return error.message
    throw error
  }
}

function requestOf({ schema, schemaType, references }: Fields): object {
  return { schema, schemaType, ...(isSet(references) && { references }) }
}

function withType(version: Fields): Fields {
  return { ...version, schemaType: version['schemaType'] ?? 'AVRO' }
}

function changedFields(names: readonly string[], old: Fields, current: Fields): string[] {
  return names.flatMap((name) => {
    const [before, after] = [withoutDefaults(old[name]), withoutDefaults(current[name])]
    if (isDeepStrictEqual(before, after)) return []
    return `${name} is ${JSON.stringify(after) ?? 'not set'} instead of ${JSON.stringify(before) ?? 'not set'}`
  })
}

/** Registries differ in whether they omit a field that is null, false or empty. */
function withoutDefaults(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value || undefined
  const entries = Object.entries(value).map(([name, part]) => [name, withoutDefaults(part)] as const)
  const present = entries.filter(([, part]) => part !== undefined)
  if (present.length === 0) return undefined
  return Array.isArray(value) ? present.map(([, part]) => part) : Object.fromEntries(present)
}

function isSet(value: unknown): boolean {
  return withoutDefaults(value) !== undefined
}
