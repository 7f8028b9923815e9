/**
 * Deletes versions, subjects and contexts. A soft delete hides a version, and keeps the subject's config and mode. Only
 * a soft-deleted version can be deleted permanently.
 */
import { RegistryError } from '../errors.ts'
import type { Entry } from '../store/records.ts'
import type { RegistryState, Version } from '../store/state.ts'
import type { Decision } from '../store/store.ts'
import { contextOf, DEFAULT_CONTEXT, scopeOfContext } from '../subject-names.ts'
import { findVersion, listSubjects, requireVersion, requireVersions, visibleVersions } from './lookups.ts'
import { checkWritable } from './settings.ts'

interface Deletion {
  readonly subject: string
  readonly isPermanent: boolean
}

export function deleteVersion(
  state: RegistryState,
  { subject, version: wanted, isPermanent }: Deletion & { readonly version: number | 'latest' },
): Decision<number> {
  const query = { subject, version: wanted }
  const live = isPermanent ? undefined : findVersion(state, { ...query, visibility: 'live' })
  const target = live ?? requireVersion(state, { ...query, visibility: 'all' })
  const { version, schema, isDeleted } = target
  const name = `Subject '${subject}' Version ${version}`
  if (isDeleted && !isPermanent) throw new RegistryError('VERSION_SOFT_DELETED', alreadySoftDeleted(name))
  if (!isDeleted && isPermanent) throw new RegistryError('VERSION_NOT_SOFT_DELETED', notSoftDeleted(name))
  checkWritable(state, subject)
  checkUnreferenced(state, [target], isPermanent)
  if (!isPermanent)
    return { entries: [{ kind: 'version', subject, version, value: { schema, isDeleted: true } }], result: version }
  const settings = state.versionsOf(subject).length === 1 ? settingsTombstones(state, subject) : []
  return { entries: [highestIdEntry(state, contextOf(subject)), tombstoneOf(target), ...settings], result: version }
}

export function deleteSubject(state: RegistryState, { subject, isPermanent }: Deletion): Decision<number[]> {
  const all = requireVersions(state, subject, 'all')
  const live = visibleVersions(state, subject, 'live')
  const name = `Subject '${subject}'`
  if (live.length === 0 && !isPermanent) throw new RegistryError('SUBJECT_SOFT_DELETED', alreadySoftDeleted(name))
  if (live.length > 0 && isPermanent) throw new RegistryError('SUBJECT_NOT_SOFT_DELETED', notSoftDeleted(name))
  checkWritable(state, subject)
  const targets = isPermanent ? all : live
  checkUnreferenced(state, targets, isPermanent)
  // Compaction keeps only a subject's last delete marker, so this marker must also cover the versions that earlier
  // markers deleted.
  const marker: Entry = { kind: 'subject-deleted', subject, value: isPermanent ? null : all.at(-1)!.version }
  const removals = isPermanent ? [highestIdEntry(state, contextOf(subject)), ...all.map(tombstoneOf)] : []
  return {
    entries: [...removals, marker, ...(isPermanent ? settingsTombstones(state, subject) : [])],
    result: targets.map(({ version }) => version),
  }
}

export function deleteContext(state: RegistryState, context: string): Decision<void> {
  if (context === DEFAULT_CONTEXT)
    throw new RegistryError('OPERATION_NOT_PERMITTED', 'The default context cannot be deleted')
  const [subject] = listSubjects(state, scopeOfContext(context), 'all')
  if (subject !== undefined) {
    const message = `Context '${context}' is not empty. Permanently delete its subjects first, such as '${subject}'`
    throw new RegistryError('CONTEXT_NOT_EMPTY', message)
  }
  const removal: Entry[] = state.contexts().has(context) ? [{ kind: 'context', context, value: null }] : []
  return { entries: [...removal, ...settingsTombstones(state, scopeOfContext(context))], result: undefined }
}

/**
 * Returns the entry that records the highest id. After compaction, only this entry prevents the reuse of permanently
 * deleted ids.
 */
export function highestIdEntry(state: RegistryState, context: string): Entry {
  return { kind: 'highest-id', context, value: state.highestId(context) }
}

export function tombstoneOf({ subject, version }: Version): Entry {
  return { kind: 'version', subject, version, value: null }
}

/**
 * A soft-deleted schema can still be read by its id, so the versions that it references must not be deleted
 * permanently.
 */
function checkUnreferenced(state: RegistryState, targets: readonly Version[], isPermanent: boolean): void {
  const deleted = new Set(targets)
  for (const target of targets) {
    const referrer = state.referrersOf(target).find((one) => !deleted.has(one) && (isPermanent || !one.isDeleted))
    if (referrer === undefined) continue
    throw new RegistryError(
      'REFERENCE_EXISTS',
      `One or more references exist to version ${target.version} of subject '${target.subject}', such as from schema ` +
        `${referrer.schema.id}. ${isPermanent ? 'Permanently delete' : 'Delete'} the referring versions first`,
    )
  }
}

function settingsTombstones(state: RegistryState, scope: string): Entry[] {
  const kinds = (['config', 'mode'] as const).filter((kind) => state[kind](scope) !== undefined)
  return kinds.map((kind) => ({ kind, scope, value: null }))
}

function alreadySoftDeleted(name: string): string {
  return `${name} was soft deleted. Set permanent=true to delete permanently`
}

function notSoftDeleted(name: string): string {
  return `${name} was not deleted first before being permanently deleted`
}
