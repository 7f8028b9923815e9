/** Finds subjects, versions and ids in the state, and throws the API's errors for missing ones. */
import { RegistryError } from '../errors.ts'
import type { Registered, RegistryState, Version } from '../store/state.ts'
import { ALL_CONTEXTS, contextOf, DEFAULT_CONTEXT, joinSubject, qualify, splitSubject } from '../subject-names.ts'

/** Selects the versions that are visible to a request: live versions, all versions, or only soft-deleted versions. */
export type Visibility = 'live' | 'all' | 'deleted'

export interface VersionQuery {
  readonly subject: string
  readonly version: number | 'latest'
  readonly visibility: Visibility
}

export function isVisible({ isDeleted }: Version, visibility: Visibility): boolean {
  return visibility === 'all' || isDeleted === (visibility === 'deleted')
}

export function visibleVersions(state: RegistryState, subject: string, visibility: Visibility): Version[] {
  return state.versionsOf(subject).filter((one) => isVisible(one, visibility))
}

/** Never returns an empty list. */
export function requireVersions(state: RegistryState, subject: string, visibility: Visibility): Version[] {
  const versions = visibleVersions(state, subject, visibility)
  if (versions.length === 0) throw subjectNotFound(subject)
  return versions
}

export function findVersion(state: RegistryState, { subject, version, visibility }: VersionQuery): Version | undefined {
  if (version === 'latest') return state.versionsOf(subject).findLast((one) => isVisible(one, visibility))
  const found = state.version(subject, version)
  return found !== undefined && isVisible(found, visibility) ? found : undefined
}

export function requireVersion(state: RegistryState, query: VersionQuery): Version {
  const found = findVersion(state, query)
  if (found !== undefined) return found
  requireVersions(state, query.subject, query.visibility)
  throw versionNotFound(query.version)
}

/** Returns the subjects that begin with the prefix, sorted. A subject is soft-deleted if all of its versions are. */
export function listSubjects(state: RegistryState, prefix: string, visibility: Visibility): string[] {
  const isInAll = prefix.startsWith(ALL_CONTEXTS)
  const wanted = isInAll ? { context: null, name: prefix.slice(ALL_CONTEXTS.length) } : splitSubject(prefix)
  const isListed = (subject: string): boolean => {
    const { context, name } = splitSubject(subject)
    if (!name.startsWith(wanted.name) || !(isInAll || context === wanted.context)) return false
    return (
      visibility === 'all' ||
      state.versionsOf(subject).every(({ isDeleted }) => isDeleted) === (visibility === 'deleted')
    )
  }
  return [...state.subjects().filter(isListed)].sort()
}

/**
 * Finds an id in the context of `scope`. A deserializer has only the unqualified subject name, so an id that is not found under this
 * subject in the default context is also looked up under the same name in the other contexts.
 */
export function findId(state: RegistryState, id: number, scope: string): Registered | undefined {
  const own = state.byId(contextOf(scope), id)
  if (scope === '' || contextOf(scope) !== DEFAULT_CONTEXT || state.contexts().size === 1) return own
  for (const context of state.contexts()) {
    const subject = joinSubject({ context, name: scope })
    if (state.versionsOf(subject).some(({ schema }) => schema.id === id)) return state.byId(context, id)
  }
  return own
}

/**
 * Finds a GUID in all contexts. The schema's references may resolve differently in each context, so the context that `findId` would select
 * for `scope` comes first.
 */
export function findGuid(state: RegistryState, guid: string, scope: string): Registered[] {
  const rank = ({ context, versions }: Registered): number => {
    const wanted = qualify(scope, context)
    const hasSubject = contextOf(wanted) === context && versions.some(({ subject }) => subject === wanted)
    return (hasSubject ? 0 : 2) + (context === contextOf(scope) ? 0 : 1)
  }
  const found = state.byHash(guid).filter(({ schema }) => schema.guid === guid)
  return found.sort((a, b) => rank(a) - rank(b))
}

export function subjectNotFound(subject: string): RegistryError {
  return new RegistryError('SUBJECT_NOT_FOUND', `Subject '${subject}' not found.`)
}

export function versionNotFound(version: number | 'latest'): RegistryError {
  return new RegistryError('VERSION_NOT_FOUND', `Version ${version} not found.`)
}
