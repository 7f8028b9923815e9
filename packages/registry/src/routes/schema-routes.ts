/** The routes below /schemas. */
import { deferred } from '@ottla/base'
import { RegistryError } from '../errors.ts'
import { findGuid, findId, isVisible, listSubjects, visibleVersions } from '../rules/lookups.ts'
import { SCHEMA_TYPES } from '../rules/references.ts'
import type { Registered, RegistryState, Version } from '../store/state.ts'
import { contextOf, DEFAULT_CONTEXT, qualify } from '../subject-names.ts'
import { type Call, PlainText, type Route } from './call.ts'

const PAGE_SCHEMAS_MAX = 1_000
const PAGE_LENGTH_MAX = 32_000_000
/** How long the lookup of a cached schema waits for the reader to catch up with the end of the topic. */
const FRESHNESS_WAIT_MS_MAX = 500

export const SCHEMA_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/schemas',
    query: ['subjectPrefix', 'latestOnly', 'deleted', 'offset', 'limit'],
    about: `Lists the versions that the caller may read, at most ${PAGE_SCHEMAS_MAX} in one response.`,
    async handle(call) {
      const state = await call.store.read()
      const { visibility } = call
      const subjects = await call.permissions.readable(listSubjects(state, call.subjectPrefix(''), 'all'))
      const from = call.flag('latestOnly') ? -1 : 0
      const page = call.page(
        subjects.flatMap((one) => visibleVersions(state, one, visibility).slice(from)),
        PAGE_SCHEMAS_MAX,
      )
      let length = 0
      return await Array.fromAsync(page, async (version) => {
        const shown = await call.showVersion(state, version)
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
    query: ['subject', 'format', 'fetchMaxId'],
    about: 'Returns the schema with an id, even if its versions are soft-deleted. `subject` selects the context.',
    async handle(call) {
      const [state, registered] = await readSchema(call, (current) => byId(call, current))
      const highest = call.flag('fetchMaxId') && { maxId: state.highestId(registered.context) }
      return { ...(await showRegistered(call, [state, registered])), ...highest }
    },
  },
  {
    method: 'GET',
    path: '/schemas/ids/:id/schema',
    query: ['subject', 'format'],
    about: 'Returns only the text of the schema with an id.',
    async handle(call) {
      const { schema } = await call.showSchema(...(await readSchema(call, (current) => byId(call, current))))
      return new PlainText(schema)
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
    handle: async (call) => await showRegistered(call, await readSchema(call, (current) => byGuid(call, current))),
  },
  {
    method: 'GET',
    path: '/schemas/guids/:guid/ids',
    about: 'Lists the contexts and ids under which the caller may read the schema with a GUID.',
    async handle(call) {
      const found = await authorized(call, byGuid(call, await call.store.read()))
      const readable = await call.permissions.readable(found.flatMap(({ versions }) => versions))
      const visible = new Set(readable.map(({ schema }) => schema))
      return found
        .filter(({ schema }) => visible.has(schema))
        .map(({ context, schema }) => ({ context, id: schema.id }))
    },
  },
]

/**
 * The schema for a given id never changes, so a cached schema is served even while `_schemas` is unavailable, and consumers keep running.
 * An up-to-date state is required to report a missing schema, or to rule out that the requested subject has the id in another context.
 */
async function readSchema(
  call: Call,
  find: (state: RegistryState) => readonly Registered[],
): Promise<[RegistryState, Registered]> {
  const { cached } = call.store
  const canUseCached = cached !== null && isConclusive(call, cached, find(cached)[0])
  const reading = call.store.read()
  const state = canUseCached ? ((await ifPrompt(call, reading)) ?? cached) : await reading
  const [registered] = await authorized(call, find(state))
  return [state, registered!]
}

/** Whether a result from a stale state remains valid even if the requested subject has since been registered in another context. */
function isConclusive(call: Call, state: RegistryState, found: Registered | undefined): boolean {
  if (found === undefined) return false
  // For a lookup by GUID, the context affects only how the schema's references are resolved.
  if (call.params['guid'] !== undefined && found.schema.references.length === 0) return true
  const scope = lookupScope(call)
  if (scope === '') return true
  if (contextOf(scope) !== DEFAULT_CONTEXT) return found.context === contextOf(scope)
  return state.versionsOf(qualify(scope, found.context)).some(({ schema }) => schema.id === found.schema.id)
}

/** The response includes the context unless it is the default, because a client needs it to resolve the references. */
async function showRegistered(call: Call, [state, registered]: [RegistryState, Registered]): Promise<object> {
  const { context } = registered
  return { ...(await call.showSchema(state, registered)), ...(context !== DEFAULT_CONTEXT && { context }) }
}

async function ifPrompt<T>(call: Call, pending: Promise<T>): Promise<T | null> {
  const timedOut = deferred<null>()
  const timeout = call.client.ports.timers.after(FRESHNESS_WAIT_MS_MAX, () => timedOut.resolve(null))
  return await Promise.race([pending.catch(() => null), timedOut.promise]).finally(() => timeout.cancel())
}

/** Never returns an empty list. */
async function authorized(call: Call, found: readonly Registered[]): Promise<readonly Registered[]> {
  const { id, guid } = call.params
  if (found.length === 0) throw new RegistryError('SCHEMA_NOT_FOUND', `Schema ${id ?? guid} not found`)
  await call.permissions.requireAnyReadable(
    found.length === 1 ? found[0]!.versions : found.flatMap(({ versions }) => versions),
  )
  return found
}

function byId(call: Call, state: RegistryState): Registered[] {
  const id = call.params['id'] ?? ''
  const found = /^\d+$/.test(id) ? findId(state, Number(id), lookupScope(call)) : undefined
  return found === undefined ? [] : [found]
}

function byGuid(call: Call, state: RegistryState): Registered[] {
  return findGuid(state, call.params['guid']?.toLowerCase() ?? '', lookupScope(call))
}

/** Does not resolve an alias, which must not change how a record is decoded. */
function lookupScope(call: Call): string {
  return qualify(call.query.get('subject') ?? '', call.context)
}

async function versionsOfId(call: Call): Promise<Version[]> {
  const [registered] = await authorized(call, byId(call, await call.store.read()))
  const versions = await call.permissions.readable(
    registered!.versions.filter((one) => isVisible(one, call.visibility)),
  )
  return versions.sort((a, b) => (a.subject === b.subject ? a.version - b.version : a.subject < b.subject ? -1 : 1))
}
