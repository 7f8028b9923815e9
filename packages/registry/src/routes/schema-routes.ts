/** The routes below /schemas. */
import { withTimeout } from '@ottla/base/time'
import { RegistryError } from '../errors.ts'
import {
  findGuid,
  findId,
  hasPrefix,
  isVisible,
  type LookupScope,
  listSubjects,
  registrationsOf,
  visibleVersions,
} from '../rules/lookups.ts'
import { decodesAlike, SCHEMA_TYPES } from '../rules/references.ts'
import { resolveAlias } from '../rules/settings.ts'
import { rulesOf } from '../store/schema-content.ts'
import type { Registered, RegistryState, Version } from '../store/state.ts'
import { contextOf, DEFAULT_CONTEXT, qualify } from '../subject-names.ts'
import { type Call, PlainText, type Route } from './call.ts'

const PAGE_SCHEMAS_MAX = 1_000
const PAGE_LENGTH_MAX = 32_000_000
/** How long the lookup of a cached schema waits for the reader to catch up with the end of the topic. */
const FRESHNESS_WAIT_MS_MAX = 500

/** The result of a lookup by id or GUID. */
interface Found {
  readonly state: RegistryState
  /** The schemas that the request could mean. The first one is returned. */
  readonly candidates: readonly Registered[]
  /** A version with that schema which the caller may read. */
  readonly version: Version
}

export const SCHEMA_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/schemas',
    query: ['subjectPrefix', 'latestOnly', 'deleted', 'ruleType', 'aliases', 'offset', 'limit'],
    about: `Lists the versions that the caller may read, at most ${PAGE_SCHEMAS_MAX} in one response.`,
    async handle(call) {
      const state = await call.store.read()
      const { visibility } = call
      const prefix = call.subjectPrefix('')
      const aliases = await aliasesByTarget(call, state)
      const targets = aliases.keys().filter((target) => aliases.get(target)!.some(hasPrefix(prefix)))
      const listed = new Set([...listSubjects(state, prefix, 'all'), ...targets])
      const subjects = await call.permissions.readable([...listed].sort())
      const from = call.flag('latestOnly') ? -1 : 0
      const ruleType = call.query.get('ruleType')
      const versions = subjects
        .flatMap((one) => visibleVersions(state, one, visibility).slice(from))
        .filter(({ schema }) => !ruleType || rulesOf(schema.ruleSet).some((rule) => rule['type'] === ruleType))
      let length = 0
      return await Array.fromAsync(call.page(versions, PAGE_SCHEMAS_MAX), async (version) => {
        const shown = { ...(await call.versionResponse(state, version)), aliases: aliases.get(version.subject) }
        length += JSON.stringify(shown).length
        if (length <= PAGE_LENGTH_MAX) return shown
        throw new RegistryError(
          'TOO_LARGE',
          `The response would exceed ${PAGE_LENGTH_MAX} characters. Use a smaller "limit" parameter`,
        )
      })
    },
  },
  { method: 'GET', path: '/schemas/types', about: 'Lists the supported schema types.', handle: () => SCHEMA_TYPES },
  {
    method: 'GET',
    path: '/schemas/ids/:id',
    query: ['subject', 'format', 'referenceFormat', 'fetchMaxId'],
    about:
      'Returns the schema with an id, even if its versions are soft-deleted. `subject` selects the context. The response has `ambiguous: true` if the id could also denote a schema of another context.',
    async handle(call) {
      const found = await readSchema(call, byId)
      const { subject, version, timestampMs: ts, isDeleted: deleted } = found.version
      const highest = call.flag('fetchMaxId') && { maxId: found.state.highestId(contextOf(subject)) }
      return { subject, version, ...(await showFound(call, found)), ts, deleted, ...highest }
    },
  },
  {
    method: 'GET',
    path: '/schemas/ids/:id/schema',
    query: ['subject', 'format'],
    about: 'Returns only the text of the schema with an id.',
    async handle(call) {
      return new PlainText((await showFound(call, await readSchema(call, byId))).schema)
    },
  },
  {
    method: 'GET',
    path: '/schemas/ids/:id/subjects',
    query: ['subject', 'deleted', 'offset', 'limit'],
    about: 'Lists the subjects that have the schema with an id.',
    handle: async (call) => call.page([...new Set((await versionsOfId(call)).map(({ subject }) => subject))]),
  },
  {
    method: 'GET',
    path: '/schemas/ids/:id/versions',
    query: ['subject', 'deleted', 'offset', 'limit'],
    about: 'Lists the subjects and versions that have the schema with an id.',
    handle: async (call) => call.page(await versionsOfId(call)).map(({ subject, version }) => ({ subject, version })),
  },
  {
    method: 'GET',
    path: '/schemas/guids/:guid',
    query: ['subject', 'format'],
    about: 'Returns the schema with a GUID. `subject` selects the context of its references.',
    handle: async (call) => await showFound(call, await readSchema(call, byGuid)),
  },
  {
    method: 'GET',
    path: '/schemas/guids/:guid/ids',
    about: 'Lists the contexts and ids under which the caller may read the schema with a GUID.',
    async handle(call) {
      const found = registrationsOf(await call.store.read(), guidIn(call))
      await readableVersion(call, found)
      const readable = await call.permissions.readable(found.flatMap(({ versions }) => versions))
      const visible = new Set(readable.map(({ schema }) => schema))
      return found
        .filter(({ schema }) => visible.has(schema))
        .map(({ context, schema }) => ({ context, id: schema.id }))
    },
  },
]

/**
 * The schema for a given id never changes, so a cached schema is served even while `_schemas` is unavailable, and
 * consumers keep running. An up-to-date state is required to report a missing schema, or to rule out that the requested
 * subject has the id in another context.
 */
async function readSchema(call: Call, find: (call: Call, state: RegistryState) => Registered[]): Promise<Found> {
  const { cached } = call.store
  const canUseCached = cached !== null && isConclusive(call, cached, find(call, cached)[0])
  const reading = call.store.read()
  const state = canUseCached ? ((await ifPrompt(call, reading)) ?? cached) : await reading
  const candidates = find(call, state)
  // All ids of a GUID have the same text, so any of them authorizes it.
  const authorizing = call.params['guid'] === undefined ? candidates.slice(0, 1) : registrationsOf(state, guidIn(call))
  return { state, candidates, version: await readableVersion(call, authorizing) }
}

/**
 * Whether a result from a stale state remains valid even if the requested subject has since been registered in another
 * context.
 */
function isConclusive(call: Call, state: RegistryState, found: Registered | undefined): boolean {
  if (found === undefined) return false
  // For a lookup by GUID, the context affects only how the schema's references are resolved.
  if (call.params['guid'] !== undefined && found.schema.references.length === 0) return true
  const { scope, searchesContexts } = lookupScope(call)
  if (!searchesContexts) return scope === '' || found.context === contextOf(scope)
  return state.versionsOf(qualify(scope, found.context)).some(({ schema }) => schema.id === found.schema.id)
}

/**
 * The response includes the context unless it is the default, because a client needs it to resolve the references.
 * Confluent's clients expect the first match of an ambiguous id, so the ambiguity is only marked. Ottla's client
 * refuses to decode with such a response.
 */
async function showFound(call: Call, { state, candidates: [first, ...others] }: Found) {
  const { context } = first!
  const isAmbiguous = others.some((other) => !decodesAlike(state, first!, other))
  return {
    ...(await call.schemaResponse(state, first!)),
    ...(context !== DEFAULT_CONTEXT && { context }),
    ...(isAmbiguous && { ambiguous: true }),
  }
}

async function ifPrompt<T>(call: Call, pending: Promise<T>): Promise<T | null> {
  const { timers } = call.client.ports
  const onTimeout = () => null
  return await withTimeout(() => pending.catch(() => null), { timers, timeoutMs: FRESHNESS_WAIT_MS_MAX, onTimeout })
}

/**
 * Prefers a version of the requested subject. Rejects if nothing was found, or if the caller may read none of the
 * versions.
 */
async function readableVersion(call: Call, found: readonly Registered[]): Promise<Version> {
  const { id, guid } = call.params
  if (found.length === 0) throw new RegistryError('SCHEMA_NOT_FOUND', `Schema ${id ?? guid} not found`)
  const versions = found.length === 1 ? found[0]!.versions : found.flatMap((one) => one.versions)
  const requested = qualify(lookupScope(call).scope, found[0]!.context)
  const preferred = versions.findLast(({ subject }) => subject === requested)
  return await call.permissions.requireAnyReadable(preferred === undefined ? versions : [preferred, ...versions])
}

function byId(call: Call, state: RegistryState): Registered[] {
  const id = call.params['id'] ?? ''
  return /^\d+$/.test(id) ? findId(state, Number(id), lookupScope(call)) : []
}

function byGuid(call: Call, state: RegistryState): Registered[] {
  return findGuid(state, guidIn(call), lookupScope(call))
}

function guidIn(call: Call): string {
  return call.params['guid']?.toLowerCase() ?? ''
}

function lookupScope(call: Call): LookupScope {
  const subject = call.query.get('subject') ?? ''
  return { scope: qualify(subject, call.context), searchesContexts: subject !== '' && call.lacksContext(subject) }
}

/** Returns the aliases that the caller may read, if the request asks for them. */
async function aliasesByTarget(call: Call, state: RegistryState): Promise<Map<string, string[]>> {
  if (!call.flag('aliases')) return new Map()
  const aliases = [...state.configuredScopes().filter((scope) => resolveAlias(state, scope) !== scope)]
  return Map.groupBy(await call.permissions.readable(aliases.sort()), (alias) => resolveAlias(state, alias))
}

async function versionsOfId(call: Call): Promise<Version[]> {
  const found = byId(call, await call.store.read()).slice(0, 1)
  await readableVersion(call, found)
  const versions = await call.permissions.readable(found[0]!.versions.filter((one) => isVisible(one, call.visibility)))
  return versions.sort((a, b) => (a.subject === b.subject ? a.version - b.version : a.subject < b.subject ? -1 : 1))
}
