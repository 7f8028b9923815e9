/**
 * The requests with which the command line and the console read and change the subjects and settings of any registry.
 */
import { SchemaRegistryError } from '../errors.ts'
import type { SchemaReference } from './registered-schema.ts'
import { type RegistryConnection, subjectSegment } from './registry-connection.ts'

type Registry = Pick<RegistryConnection, 'requestObject' | 'requestJson'>

/** A schema that is to be checked or registered under a subject. */
export interface Submission {
  readonly subject: string
  readonly type: string
  readonly text: string
  readonly references: readonly SchemaReference[]
  readonly normalize?: boolean | undefined
}

export function subjectPath(subject: string): string {
  return `/subjects/${subjectSegment(subject)}`
}

/** Returns the path of a setting of a subject or a context, or of the global setting. */
export function settingPath(setting: 'config' | 'mode', subject: string | null): string {
  return subject === null ? `/${setting}` : `/${setting}/${subjectSegment(subject)}`
}

/** Resolves with null if the registry reports that the resource does not exist. */
export async function ifFound<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request
  } catch (error) {
    if (error instanceof SchemaRegistryError && error.code === 'unknown') return null
    throw error
  }
}

/** Returns the config or mode that applies to a subject. Some registries ignore `defaultToGlobal`. */
export async function effectiveSetting(
  registry: Registry,
  setting: 'config' | 'mode',
  subject: string | null,
): ReturnType<Registry['requestObject']> {
  const path = `${settingPath(setting, subject)}?defaultToGlobal=true`
  return (await ifFound(registry.requestObject({ path }))) ?? (await registry.requestObject({ path: `/${setting}` }))
}

/**
 * Lets a subject inherit its compatibility again. Every registry can delete a config, but that would also remove its
 * other settings, such as an alias. A null removes only one.
 */
export async function resetCompatibility(registry: Registry, subject: string | null): Promise<void> {
  const path = settingPath('config', subject)
  const config = await ifFound(registry.requestObject({ path }))
  if (config === null) return
  const body = { compatibility: null, compatibilityPolicy: null }
  const hasOthers = Object.keys(config).some((name) => name !== 'compatibilityLevel' && name !== 'compatibilityPolicy')
  if (hasOthers) await registry.requestObject({ path, method: 'PUT', body })
  else await ifFound(registry.requestJson({ path, method: 'DELETE' }))
}

/**
 * Deletes one version of a subject, or all if `version` is null, and resolves with the deleted versions. The registry
 * must not retry the request, because deleting `latest` twice would remove two versions.
 */
export async function deleteVersions(
  registry: Pick<Registry, 'requestJson'>,
  { subject, version, permanent }: { subject: string; version: number | string | null; permanent: boolean },
): Promise<number[]> {
  const path = `${subjectPath(subject)}${version === null ? '' : `/versions/${version}`}?permanent=${permanent}`
  return [await registry.requestJson({ path, method: 'DELETE' })].flat() as number[]
}

/** Returns the versions that are not deleted, in ascending order. A subject that does not exist has none. */
export async function liveVersions(registry: Registry, subject: string): Promise<number[]> {
  return ((await ifFound(registry.requestJson({ path: `${subjectPath(subject)}/versions` }))) ?? []) as number[]
}

/** Returns the version of the subject that has this schema, or null. */
export async function findVersion(registry: Registry, submission: Submission): Promise<number | null> {
  const path = `${subjectPath(submission.subject)}?normalize=${submission.normalize === true}`
  const found = await ifFound(registry.requestObject({ path, body: bodyOf(submission) }))
  return found === null ? null : Number(found['version'])
}

/** Asks the registry to compare the schema with the versions that its compatibility level selects. */
export async function testCompatibility(
  registry: Registry,
  submission: Submission,
): Promise<{ readonly isCompatible: boolean; readonly messages: readonly string[] }> {
  const { subject, normalize = false } = submission
  const path = `/compatibility${subjectPath(subject)}/versions?verbose=true&normalize=${normalize}`
  const { is_compatible: compatible, messages } = await registry.requestObject({ path, body: bodyOf(submission) })
  return { isCompatible: compatible === true, messages: Array.isArray(messages) ? messages.map(String) : [] }
}

/** Registers the schema. Idempotent. */
export async function registerSchema(
  registry: Registry,
  submission: Submission,
): Promise<{ readonly version: number; readonly id: number }> {
  const [path, body] = [subjectPath(submission.subject), bodyOf(submission)]
  const query = submission.normalize === true ? '?normalize=true' : ''
  const stored = await registry.requestObject({ path: `${path}/versions${query}`, body })
  // Some registries return only the id, so the version must be looked up separately.
  const { id, version } = 'version' in stored ? stored : await registry.requestObject({ path: path + query, body })
  return { version: Number(version), id: Number(id) }
}

/**
 * Old registries support only Avro and recognize neither optional field, so these are sent only when they are needed.
 */
function bodyOf({ type, text, references }: Submission): object {
  return { schema: text, ...(type !== 'AVRO' && { schemaType: type }), ...(references.length > 0 && { references }) }
}
