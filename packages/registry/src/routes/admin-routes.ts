/** The routes for configs, modes and contexts, and for the registry as a whole. */
import { VERSION } from '@ottla/base'
import { describeCluster } from '@ottla/client/admin'
import { RegistryError } from '../errors.ts'
import { deleteContext, highestIdEntry } from '../rules/deletion.ts'
import { deleteConfig, deleteMode, effectiveConfig, effectiveMode, setMode, updateConfig } from '../rules/settings.ts'
import type { Conflict, RegistryState } from '../store/state.ts'
import { DEFAULT_CONTEXT, describeScope } from '../subject-names.ts'
import { configOf, modeOf } from './bodies.ts'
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
    about:
      'Changes the settings in the body: `compatibility`, `compatibilityPolicy`, `compatibilityGroup`, `normalize`, `alias`, ' +
      '`defaultMetadata`, `overrideMetadata`, `defaultRuleSet` and `overrideRuleSet`.',
    async handle(call) {
      await call.permissions.require('alterConfigs', call.scope)
      const update = configOf(call.body())
      await call.change((state) => updateConfig(state, call.scope, update))
      const { compatibilityLevel: compatibility, ...others } = update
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
    query: ['force'],
    about: 'Sets the `mode`: READWRITE, READONLY, READONLY_OVERRIDE or IMPORT. IMPORT needs `force` if schemas exist.',
    async handle(call) {
      const mode = modeOf(call.body())
      // IMPORT mode requires an administrator, because an import chooses schema ids, which all subjects of a context share.
      if (mode === 'IMPORT') await call.permissions.requireAdministrator()
      else await call.permissions.require('alterConfigs', call.scope)
      await call.change((state) => setMode(state, call.scope, { mode, force: call.flag('force') }))
      return { mode }
    },
  },
  {
    method: 'DELETE',
    path: '/mode/:subject?',
    about: 'Restores the inherited mode, and returns the previous one.',
    async handle(call) {
      await call.permissions.require('alterConfigs', call.scope)
      return { mode: await call.change((state) => deleteMode(state, call.scope)) }
    },
  },
]

/** The routes that are not available under the prefix /contexts/CONTEXT. */
export const REGISTRY_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/', about: 'Returns an empty object.', handle: () => ({}) },
  {
    method: 'GET',
    path: '/contexts',
    query: ['offset', 'limit'],
    about: 'Lists the contexts.',
    handle: async (call) => call.page([...(await call.store.read()).contexts()].sort()),
  },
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
        const contexts = new Set([DEFAULT_CONTEXT, ...state.contextsWithIds()])
        const highestIds = Array.from(contexts, (context) => highestIdEntry(state, context))
        return { entries: [...highestIds, ...state.repairs()], result: { schemas: state.schemaCount, discarded } }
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
    path: '/v1/metadata/version',
    about: "Returns Ottla's version.",
    handle: () => ({ version: VERSION, commitId: 'unknown' }),
  },
]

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
