/** The routes for configs, modes and contexts, and for the registry as a whole. */
import { VERSION } from '@ottla/base'
import { describeCluster } from '@ottla/client/admin'
import { RegistryError } from '../errors.ts'
import { deleteContext, highestIdEntry } from '../rules/deletion.ts'
import { deleteConfig, deleteMode, effectiveConfig, effectiveMode, setMode, updateConfig } from '../rules/settings.ts'
import type { Entry } from '../store/records.ts'
import { type Conflict, RESERVED_ID_MAX, type RegistryState } from '../store/state.ts'
import { DEFAULT_CONTEXT, describeScope } from '../subject-names.ts'
import { CONFIG_BODY_BYTES_MAX, configUpdateOf, MODE_BODY_BYTES_MAX, modeOf } from './bodies.ts'
import type { Call, Route } from './call.ts'

const CONFLICTS_LISTED_MAX = 100

export const SETTING_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/config/:subject?',
    query: ['defaultToGlobal'],
    about: 'Returns the global config, or that of a subject or context.',
    handle: async (call) => effectiveConfig(await stateWith(call, 'config'), call.scope),
  },
  {
    method: 'PUT',
    path: '/config/:subject?',
    bodyBytesMax: CONFIG_BODY_BYTES_MAX,
    about:
      'Changes the settings in the body: `compatibility`, `compatibilityPolicy`, `compatibilityGroup`, `normalize`, `alias`, `validateFields`, `validateNewSchemas`, ' +
      '`defaultMetadata`, `overrideMetadata`, `defaultRuleSet` and `overrideRuleSet`. A null removes a setting.',
    async handle(call) {
      await call.permissions.require('alterConfigs', call.scope)
      const update = configUpdateOf(await call.body())
      const { compatibilityLevel: compatibility, ...others } = await call.change((state) =>
        updateConfig(state, call.scope, update),
      )
      return { compatibility, ...others }
    },
  },
  {
    method: 'DELETE',
    path: '/config/:subject?',
    about: 'Restores the inherited config, and returns the previous one.',
    async handle(call) {
      await call.permissions.require('alterConfigs', call.scope)
      return await call.change((state) => deleteConfig(state, call.scope))
    },
  },
  {
    method: 'GET',
    path: '/mode/:subject?',
    query: ['defaultToGlobal'],
    about: 'Returns the global mode, or that of a subject or context.',
    handle: async (call) => ({ mode: effectiveMode(await stateWith(call, 'mode'), call.scope) }),
  },
  {
    method: 'PUT',
    path: '/mode/:subject?',
    bodyBytesMax: MODE_BODY_BYTES_MAX,
    query: ['force'],
    about:
      'Sets the `mode`: READWRITE, READONLY, READONLY_OVERRIDE or IMPORT. IMPORT needs `force` if schemas exist. A null restores the inherited mode.',
    async handle(call) {
      const mode = modeOf(await call.body())
      // IMPORT mode requires an administrator, because an import chooses schema ids, which all subjects of a context
      // share.
      if (mode === 'IMPORT') await call.permissions.requireAdministrator()
      else await call.permissions.require('alterConfigs', call.scope)
      await call.change((state) => setMode(state, call.scope, { mode, force: call.flag('force') }))
      return mode === null ? {} : { mode }
    },
  },
  {
    method: 'DELETE',
    path: '/mode/:subject?',
    query: ['recursive'],
    about: 'Restores the inherited mode, and returns the previous one. `recursive` includes the subjects of a context.',
    async handle(call) {
      await call.permissions.require('alterConfigs', call.scope)
      return { mode: await call.change((state) => deleteMode(state, call.scope, call.flag('recursive'))) }
    },
  },
  {
    method: 'GET',
    path: '/contexts',
    query: ['contextPrefix', 'offset', 'limit'],
    about: 'Lists the contexts in which the caller may read a subject.',
    async handle(call) {
      const state = await call.store.read()
      const contexts = [...state.contexts()].filter((one) => one.startsWith(call.query.get('contextPrefix') ?? ''))
      return call.page(await call.permissions.readableContexts(contexts.sort(), [...state.subjects()]))
    },
  },
]

/** The routes that are not available under the prefix /contexts/CONTEXT. */
export const REGISTRY_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/', about: 'Returns an empty object.', handle: () => ({}) },
  {
    method: 'DELETE',
    path: '/contexts/:context',
    about: 'Deletes an empty context, and its config and mode.',
    async handle(call) {
      await call.permissions.requireAdministrator()
      await call.change((state) => deleteContext(state, call.context))
    },
  },
  {
    method: 'POST',
    path: '/takeover',
    query: ['force', 'discard'],
    about:
      'Makes this registry the writer of a `_schemas` topic that another registry has written. It needs `discard` if the registry has ' +
      'skipped records. Only Ottla has this route.',
    async handle(call) {
      await call.permissions.requireAdministrator()
      const takeover = call.flag('force') ? 'forced' : 'checked'
      const decide = (state: RegistryState) => {
        const discarded = state.conflicts()
        if (discarded.length > 0 && !call.flag('discard')) throw wouldDiscard(discarded)
        return {
          entries: [...highestIdEntries(state), ...state.repairs()],
          result: { schemas: state.schemaCount, discarded },
        }
      }
      return await call.store.change(decide, { signal: call.checking.signal, takeover })
    },
  },
  {
    method: 'GET',
    path: '/v1/metadata/id',
    about: 'Returns the id of the Kafka cluster.',
    async handle({ client }) {
      const { clusterId } = await describeCluster(client)
      return {
        scope: { path: [], clusters: { 'kafka-cluster': clusterId, 'schema-registry-cluster': 'schema-registry' } },
      }
    },
  },
  {
    method: 'GET',
    path: '/v1/metadata/deployment',
    about: 'Returns an empty list of deployment attributes.',
    handle: () => ({ attributes: [] }),
  },
  {
    method: 'GET',
    path: '/v1/metadata/version',
    about: "Returns Ottla's version.",
    handle: () => ({ version: VERSION, commitId: 'unknown' }),
  },
]

/**
 * Karapace has no contexts, so its clients look up the ids of subjects such as `:.eu:orders` in the default context
 * too.
 */
function highestIdEntries(state: RegistryState): Entry[] {
  const others = [...state.contextsWithIds()].filter((context) => context !== DEFAULT_CONTEXT)
  const counted = others.map((context) => state.highestId(context)).filter((id) => id <= RESERVED_ID_MAX)
  const value = counted.reduce((a, b) => Math.max(a, b), state.highestId(DEFAULT_CONTEXT))
  return [{ kind: 'highest-id', context: DEFAULT_CONTEXT, value }, ...others.map((one) => highestIdEntry(state, one))]
}

function wouldDiscard(conflicts: readonly Conflict[]): RegistryError {
  const listed = conflicts
    .slice(0, CONFLICTS_LISTED_MAX)
    .map(({ offset, key, reason }) => `offset ${offset}, key ${key}: ${reason}`)
  return new RegistryError(
    'OPERATION_NOT_PERMITTED',
    'The takeover would discard records that this registry has skipped, and that the other registry may have served. Save a copy of ' +
      `the topic, and then add discard=true. Skipped records (${listed.length} of ${conflicts.length}): ${listed.join('; ')}`,
  )
}

/** Rejects if the subject does not override the setting, unless the request accepts the inherited value. */
async function stateWith(call: Call, setting: 'config' | 'mode'): Promise<RegistryState> {
  const { scope } = call
  await call.permissions.require('describe', scope)
  const state = await call.store.read()
  const mayInherit = call.params['subject'] === undefined || scope === '' || call.flag('defaultToGlobal')
  if (mayInherit || state[setting](scope) !== undefined) return state
  const kind = setting === 'config' ? 'SUBJECT_CONFIG_NOT_FOUND' : 'SUBJECT_MODE_NOT_FOUND'
  const name = setting === 'config' ? 'compatibility' : 'mode'
  throw new RegistryError(kind, `${describeScope(scope)} does not have subject-level ${name} configured`)
}
