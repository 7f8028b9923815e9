/** Predicts `ottla schema delete` with requests that only read, because the registry's API has no dry run. */
import { printable } from '@ottla/base'
import { effectiveSetting, ifFound, liveVersions, subjectPath } from '@ottla/client/registry'
import { CommandError, NotFoundError } from '../exit-codes.ts'
import type { RegistryAccess } from './registry-access.ts'
import { versionPath } from './subjects.ts'

interface Deletion {
  readonly subject: string
  /** A number or `latest`, or null for all versions. */
  readonly version: string | null
  readonly permanent: boolean
}

/** Returns the versions that the deletion would remove. Throws if the registry would reject it. */
export async function previewDeletion(registry: RegistryAccess, deletion: Deletion): Promise<number[]> {
  const { subject, permanent } = deletion
  const versions = await versionsOf(registry, deletion)
  const cannot = `Cannot delete from "${printable(subject)}"`
  const live = permanent ? await liveVersions(registry, subject) : []
  if (versions.some((version) => live.includes(version)))
    throw new NotFoundError(`${cannot}: soft-delete first, without --permanent`)
  const { mode } = await effectiveSetting(registry, 'mode', subject)
  if (String(mode).startsWith('READONLY')) throw new CommandError(`${cannot}: its mode is ${mode}`)
  // A version may refer to an earlier one that is deleted with it, so the newest come first.
  const deletedIds = new Set<unknown>()
  for (const version of versions.toReversed()) {
    const path = `${subjectPath(subject)}/versions/${version}`
    const referrers = await ifFound(registry.requestJson({ path: `${path}/referencedby?deleted=${permanent}` }))
    const id = ((referrers ?? []) as number[]).find((one) => !deletedIds.has(one))
    if (id !== undefined) throw new CommandError(`${cannot}: the schema with the id ${id} refers to version ${version}`)
    deletedIds.add((await registry.requestObject({ path: `${path}?deleted=true` }))['id'])
  }
  return versions
}

async function versionsOf(registry: RegistryAccess, { subject, version, permanent }: Deletion): Promise<number[]> {
  const query = `?deleted=${permanent}`
  if (version === null)
    return (await registry.requestJson({ path: `${subjectPath(subject)}/versions${query}` })) as number[]
  const found = await registry.requestObject({ path: versionPath({ subject, version }) + query })
  return [Number(found['version'])]
}
