/** Finds subjects, versions and ids in the state, and throws the API's errors for missing ones. */
import { RegistryError } from '../errors.ts'
import type { Registered, RegistryState, Version } from '../store/state.ts'
import { ALL_CONTEXTS, contextOf, DEFAULT_CONTEXT, joinSubject, qualify, splitSubject } from '../subject-names.ts'
import { resolveAlias } from './settings.ts'

/** Selects the versions that are visible to a request: live versions, all versions, or only soft-deleted versions. */
export type Visibility = 'live' | 'all' | 'deleted'

export interface VersionQuery {
  readonly subject: string
  readonly version: number | 'latest'
  readonly visibility: Visibility
}

/** The `subject` parameter of a lookup by id or GUID, in canonical form. */
export interface LookupScope {
  readonly scope: string
  /** Whether the request has a subject but no context, so that the schema may be in any context. */
  readonly searchesContexts: boolean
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
  const isWanted = hasPrefix(prefix)
  const isListed = (subject: string): boolean => {
    if (!isWanted(subject)) return false
    return (
      visibility === 'all' ||
      state.versionsOf(subject).every(({ isDeleted }) => isDeleted) === (visibility === 'deleted')
    )
  }
  return [...state.subjects().filter(isListed)].sort()
}

/** Returns a test for the subjects that a `subjectPrefix` selects. */
export function hasPrefix(prefix: string): (subject: string) => boolean {
  const isInAll = prefix.startsWith(ALL_CONTEXTS)
  const wanted = isInAll ? { context: null, name: prefix.slice(ALL_CONTEXTS.length) } : splitSubject(prefix)
  return (subject) => {
    const { context, name } = splitSubject(subject)
    return name.startsWith(wanted.name) && (isInAll || context === wanted.context)
  }
}

/** Returns the subjects with this unqualified name in the other contexts, ordered by context. */
export function sameNameSubjects(state: RegistryState, name: string, visibility: Visibility): string[] {
  const contexts = [...state.contexts()].filter((context) => context !== DEFAULT_CONTEXT).sort()
  const subjects = contexts.map((context) => joinSubject({ context, name }))
  return subjects.filter((subject) => visibleVersions(state, subject, visibility).length > 0)
}

/** Returns the schemas that a record with this id may have been written with. The first one is the response. */
export function findId(state: RegistryState, id: number, lookup: LookupScope): Registered[] {
  const own = state.byId(contextOf(lookup.scope), id)
  if (!lookup.searchesContexts) return own === undefined ? [] : [own]
  const all = [...state.contexts()].sort().flatMap((context) => state.byId(context, id) ?? [])
  const underSubject = all.filter((one) => hasSubject(state, one, lookup.scope))
  if (underSubject.length > 0) return underSubject
  // As in Confluent's registry, only the subject leads to another context.
  return own === undefined ? [] : all
}

/**
 * Like `findId`, but a GUID is found in any context. The context still matters, because it determines the referenced
 * schemas.
 */
export function findGuid(state: RegistryState, guid: string, { scope, searchesContexts }: LookupScope): Registered[] {
  const all = registrationsOf(state, guid)
  const own = all.filter(({ context }) => context === contextOf(scope))
  const preferred = searchesContexts ? all.filter((one) => hasSubject(state, one, scope)) : own
  return preferred.length > 0 ? preferred : all
}

/** Returns the ids of a GUID, ordered by context. */
export function registrationsOf(state: RegistryState, guid: string): Registered[] {
  const found = state.byHash(guid).filter(({ schema }) => schema.guid === guid)
  return found.sort((a, b) => Number(a.context > b.context) - Number(a.context < b.context))
}

/** Whether the subject with this unqualified name, or its alias target, has the schema in the schema's context. */
function hasSubject(state: RegistryState, { context, schema }: Registered, name: string): boolean {
  const subject = qualify(name, context)
  return [subject, resolveAlias(state, subject)].some((one) =>
    state.versionsOf(one).some((version) => version.schema.id === schema.id),
  )
}

function subjectNotFound(subject: string): RegistryError {
  return new RegistryError('SUBJECT_NOT_FOUND', `Subject '${subject}' not found.`)
}

export function versionNotFound(version: number | 'latest'): RegistryError {
  return new RegistryError('VERSION_NOT_FOUND', `Version ${version} not found.`)
}
