/**
 * Adds the schemas of a backup to a registry, with their ids. It changes no schema that the registry has, and makes no
 * other version the latest of a subject that has a history of its own.
 */
import type { Entry } from '../store/records.ts'
import { isReformatted, isSameReferences, type SchemaContent } from '../store/schema-content.ts'
import type { RegistryState, Version } from '../store/state.ts'
import { checkSubject, contextOf, DEFAULT_CONTEXT, qualify, splitSubject } from '../subject-names.ts'
import { checkWritable } from './settings.ts'

export interface Wanted {
  /** The subjects that the user has asked for. Their soft-deleted versions become visible again. */
  readonly subjects: readonly string[]
  /** The topics whose records need their schemas, and the ids and GUIDs in those records. */
  readonly topics: readonly string[]
  readonly ids: ReadonlySet<number | string>
  /** The context for the subjects of the default context. */
  readonly context?: string | undefined
}

export interface RestoredVersion {
  readonly subject: string
  readonly id: number
  /** Whether it is added as soft-deleted. Its id can still be read. */
  readonly isDeleted: boolean
}

export interface Restoration {
  readonly entries: readonly Entry[]
  readonly versions: readonly RestoredVersion[]
  /** A sentence for each id or reference that would mean another schema. With any, the entries must not be stored. */
  readonly clashes: readonly string[]
}

/** The ids and GUIDs of a registry's schemas, as they appear in records. */
export function idsOf(state: RegistryState): Set<number | string> {
  return new Set(allVersions(state).flatMap(idsOfVersion))
}

/** Throws RegistryError if a subject is read-only. */
export function restoration(target: RegistryState, source: RegistryState, wanted: Wanted): Restoration {
  const { versions, referenced } = withReferences(source, neededVersions(source, wanted))
  const context = wanted.context === undefined ? DEFAULT_CONTEXT : `.${wanted.context.replace(/^\./, '')}`
  const parts = Array.from(
    Map.groupBy(versions, ({ subject }) => subject),
    ([name, some]) => {
      const facts = { source, name, referenced, revives: wanted.subjects.includes(name) }
      return subjectRestoration(target, some, { ...facts, subject: qualify(name, context) })
    },
  )
  const added = parts.flatMap((part) => part.versions)
  const contexts = new Set(added.map(({ subject }) => contextOf(subject))).difference(target.contexts())
  const newContexts = Array.from(contexts, (one): Entry => ({ kind: 'context', context: one, value: true }))
  return {
    entries: [...newContexts, ...parts.flatMap((part) => part.entries)],
    versions: added,
    clashes: parts.flatMap((part) => part.clashes),
  }
}

interface SubjectFacts {
  readonly source: RegistryState
  /** The subject in the source, and in the target. */
  readonly name: string
  readonly subject: string
  readonly referenced: ReadonlySet<Version>
  readonly revives: boolean
}

function subjectRestoration(target: RegistryState, wanted: readonly Version[], facts: SubjectFacts): Restoration {
  const { source, name, subject, referenced, revives } = facts
  const present = target.versionsOf(subject)
  const hasOwnHistory = present.some(
    ({ version, schema }) => (source.version(name, version)?.schema ?? schema).id !== schema.id,
  )
  let lastVersion = Math.max(present.at(-1)?.version ?? 0, source.versionsOf(name).at(-1)!.version)
  const entries: Entry[] = []
  const versions: RestoredVersion[] = []
  const clashes: string[] = []
  for (const one of wanted) {
    const { id } = one.schema
    const schema = target.byId(contextOf(subject), id)?.schema ?? one.schema
    const occupant = target.version(subject, one.version)
    if (!isSame(schema, one.schema)) clashes.push(`id ${id} of ${subject}`)
    else if (referenced.has(one) && !isSame(occupant?.schema ?? schema, schema))
      clashes.push(`version ${one.version} of ${subject}, to which another schema refers`)
    const isDeleted = one.isDeleted || hasOwnHistory
    const isRevived = revives && !isDeleted && occupant?.isDeleted === true
    const isPresent = occupant !== undefined && present.some((other) => other.schema.id === id)
    if (isPresent && !isRevived) continue
    const version = occupant === undefined || isRevived ? one.version : ++lastVersion
    entries.push({ kind: 'version', subject, version, value: { schema, isDeleted } })
    versions.push({ subject, id, isDeleted })
  }
  if (entries.length === 0) return { entries, versions, clashes }
  checkSubject(subject)
  checkWritable(target, subject)
  const config = source.config(name)
  const isNew = present.length === 0 && target.config(subject) === undefined
  const settings: Entry[] = isNew && config !== undefined ? [{ kind: 'config', scope: subject, value: config }] : []
  return { entries: [...entries, ...settings], versions, clashes }
}

/** A record names no subject, so one version is enough for an id that the topic's own subjects lack. */
function neededVersions(source: RegistryState, { subjects, topics, ids }: Wanted): Version[] {
  const ownNames = new Set(topics.flatMap((topic) => [`${topic}-key`, `${topic}-value`]))
  const all = allVersions(source)
  const needed = all.filter(({ subject }) => subjects.includes(subject) || ownNames.has(splitSubject(subject).name))
  const covered = new Set(needed.flatMap(idsOfVersion))
  const rank = ({ subject }: Version): number => Number(contextOf(subject) !== DEFAULT_CONTEXT)
  for (const one of all.toSorted((a, b) => rank(a) - rank(b))) {
    if (!idsOfVersion(one).some((id) => ids.has(id) && !covered.has(id))) continue
    needed.push(one)
    for (const id of idsOfVersion(one)) covered.add(id)
  }
  return needed
}

function withReferences(source: RegistryState, needed: readonly Version[]) {
  const versions = new Set(needed)
  const referenced = new Set<Version>()
  // The iteration also visits what it adds.
  for (const { subject, schema } of versions) {
    for (const reference of schema.references) {
      const found = source.version(qualify(reference.subject, contextOf(subject)), reference.version)
      if (found === undefined) continue
      versions.add(found)
      referenced.add(found)
    }
  }
  return { versions: [...versions].sort((a, b) => a.version - b.version), referenced }
}

function allVersions(state: RegistryState): Version[] {
  return [...state.subjects().flatMap((subject) => state.versionsOf(subject))]
}

function idsOfVersion({ schema }: Version): (number | string)[] {
  return [schema.id, schema.guid.replaceAll('-', '')]
}

function isSame(one: SchemaContent, other: SchemaContent): boolean {
  return isReformatted(one, other) && isSameReferences(one.references, other.references)
}
