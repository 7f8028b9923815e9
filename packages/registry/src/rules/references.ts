/** Resolves the references of a schema to the texts that its parser needs. */
import type { SchemaType } from '@ottla/schemas/definition'
import type { Source } from '../checks/check-types.ts'
import { RegistryError } from '../errors.ts'
import { isSameJson, type Reference, type SchemaContent } from '../store/schema-content.ts'
import type { Registered, RegistryState, Version } from '../store/state.ts'
import { contextOf, qualify } from '../subject-names.ts'
import { findVersion } from './lookups.ts'
import { resolveAlias } from './settings.ts'

export const SCHEMA_TYPES: readonly SchemaType[] = ['AVRO', 'JSON', 'PROTOBUF']
/** The limits on the direct and transitive dependencies of a schema. */
export const REFERENCES_MAX = 1_000
const REFERENCED_LENGTH_MAX = 16_000_000
/** The version number that selects the latest version when a request uses it in a reference. */
export const LATEST = -1

/** Replaces LATEST by a version number. Throws if a referenced version does not exist. */
export function pinReferences(state: RegistryState, references: readonly Reference[], context: string): Reference[] {
  return references.map((reference) => {
    const version = reference.version === LATEST ? 'latest' : reference.version
    const visibility = version === 'latest' ? 'live' : 'all'
    const found = findVersion(state, { subject: qualify(reference.subject, context), version, visibility })
    if (found !== undefined) return { ...reference, version: found.version }
    checkNotAlias(state, reference, context)
    throw missing(reference)
  })
}

/** Throws unless a new version may have these pinned references. */
export function checkReferable(state: RegistryState, references: readonly Reference[], context: string): void {
  for (const reference of references) {
    checkNotAlias(state, reference, context)
    if (state.version(qualify(reference.subject, context), reference.version)?.isDeleted !== false)
      throw missing(reference)
  }
}

/**
 * The registry resolves a reference in the subject that it names, but a client that fetches it would get the alias's
 * target.
 */
function checkNotAlias(state: RegistryState, reference: Reference, context: string): void {
  const subject = qualify(reference.subject, context)
  const target = resolveAlias(state, subject)
  if (target === subject) return
  const problem = `subject '${reference.subject}' is an alias. Refer to '${target}' instead`
  throw new RegistryError('INVALID_SCHEMA', `Invalid reference '${reference.name}': ${problem}`)
}

/**
 * Throws if one reference name denotes different schemas. Parsers accept one text per name, so both parsing and the
 * compatibility check would ignore the second schema.
 */
export function checkUnambiguous(state: RegistryState, references: readonly Reference[], context: string): void {
  const schemas = new Map<string, SchemaContent>()
  const namesOf = (schema: SchemaContent): string => JSON.stringify(schema.references.map(({ name }) => name).sort())
  for (const { name, schema } of dependenciesOf(state, references, context)) {
    // The references of the second schema would be ignored too. If they have the same names, this loop compares them as
    // well.
    const known = schemas.get(name) ?? schema
    if (known !== schema && (known.text !== schema.text || namesOf(known) !== namesOf(schema))) {
      const problem = 'the schema and its dependencies use this name for different schemas'
      throw new RegistryError(
        'INVALID_SCHEMA',
        `Invalid reference '${name}': ${problem}. Refer to the same version in all of them`,
      )
    }
    schemas.set(name, schema)
  }
}

type InContext = Pick<Registered, 'schema' | 'context'>

/** Whether a record is decoded in the same way with both schemas, which may be in different contexts. */
export function decodesAlike(state: RegistryState, one: InContext, other: InContext): boolean {
  const textsOf = ({ schema, context }: InContext): string[] => [
    schema.type,
    schema.text,
    ...dependenciesOf(state, schema.references, context).flatMap(({ name, schema }) => [name, schema.text]),
  ]
  return isSameJson(textsOf(one), textsOf(other))
}

/** Yields every direct and transitive reference that can be resolved, even if several have the same name. */
function* dependenciesOf(
  state: RegistryState,
  references: readonly Reference[],
  context: string,
): Generator<Version & { readonly name: string }> {
  const visited = new Set<SchemaContent>()
  const pending = references.map((reference) => ({ reference, from: context }))
  for (const { reference, from } of pending) {
    const found = state.version(qualify(reference.subject, from), reference.version)
    if (found === undefined) continue
    yield { ...found, name: reference.name }
    if (visited.has(found.schema)) continue
    visited.add(found.schema)
    for (const next of found.schema.references) pending.push({ reference: next, from: contextOf(found.subject) })
  }
}

/** Throws RegistryError if the type is unknown, or if a reference cannot be resolved. */
export function sourceOf(
  state: RegistryState,
  schema: Pick<SchemaContent, 'type' | 'text' | 'references'> & { readonly isStored?: boolean },
  context: string,
): Source {
  const type = SCHEMA_TYPES.find((one) => one === schema.type)
  if (type === undefined) {
    throw new RegistryError('INVALID_SCHEMA', `Invalid schema type ${schema.type}: expected ${SCHEMA_TYPES.join(', ')}`)
  }
  const references: Source['references'][number][] = []
  const names = new Set<string>()
  let length = 0
  const visit = (reference: Reference, from: string): void => {
    if (names.has(reference.name)) return
    names.add(reference.name)
    const found = state.version(qualify(reference.subject, from), reference.version)
    if (found === undefined) throw missing(reference)
    length += found.schema.text.length
    if (names.size > REFERENCES_MAX || length > REFERENCED_LENGTH_MAX) {
      const limits = `${REFERENCES_MAX} schemas or ${REFERENCED_LENGTH_MAX} characters`
      throw new RegistryError('TOO_LARGE', `The schema depends on more than ${limits}. Remove references`)
    }
    for (const next of found.schema.references) visit(next, contextOf(found.subject))
    references.push({ name: reference.name, text: found.schema.text })
  }
  for (const reference of schema.references) visit(reference, context)
  const subjects = new Set(Array.from(dependenciesOf(state, schema.references, context), ({ subject }) => subject))
  return { type, text: schema.text, references, subjects: [...subjects], isStored: schema.isStored ?? true }
}

function missing({ name, subject, version }: Reference): RegistryError {
  const problem = `subject '${subject}' has no ${version === LATEST ? 'versions' : `version ${version}`}`
  return new RegistryError(
    'INVALID_SCHEMA',
    `Invalid reference '${name}': ${problem}. Register the referenced schema first`,
  )
}
