/** Resolves and updates the config and the mode of a scope. */
import { RegistryError } from '../errors.ts'
import type { Config, Entry } from '../store/records.ts'
import type { RegistryState } from '../store/state.ts'
import type { Decision } from '../store/store.ts'
import {
  checkScope,
  checkSubject,
  contextOf,
  DEFAULT_CONTEXT,
  describeScope,
  enclosingScopes,
  isContextScope,
  isInScope,
  qualify,
  splitSubject,
} from '../subject-names.ts'

export const COMPATIBILITY_LEVELS = [
  'NONE',
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
]
export const MODES = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT']

export type EffectiveConfig = Config & { readonly compatibilityLevel: string }

/** A null setting is removed. */
export type ConfigUpdate = { readonly [Name in keyof Config]?: Config[Name] | null }

/**
 * Each setting comes from the most specific scope that has it. An alias is not inherited, so that of a context has no
 * effect.
 */
export function effectiveConfig(state: RegistryState, scope: string): EffectiveConfig {
  const configs = enclosingScopes(scope).map((one) => {
    const { alias: _, ...inherited } = state.config(one) ?? {}
    return one === scope ? state.config(one) : inherited
  })
  return Object.assign({ compatibilityLevel: 'BACKWARD' }, ...configs.reverse())
}

export function effectiveMode(state: RegistryState, scope: string): string {
  const modes = enclosingScopes(scope).flatMap((one) => state.mode(one) ?? [])
  return modes.includes('READONLY_OVERRIDE') ? 'READONLY_OVERRIDE' : (modes[0] ?? 'READWRITE')
}

/**
 * Returns the target of an alias, and any other subject unchanged. Ignores an alias into another context, which another
 * registry may store.
 */
export function resolveAlias(state: RegistryState, subject: string): string {
  const target = targetOf(subject, state.config(subject)?.alias)
  return isContextScope(subject) || contextOf(target) !== contextOf(subject) ? subject : target
}

function targetOf(subject: string, alias: string | undefined): string {
  return alias === undefined || alias === '' ? subject : qualify(alias, contextOf(subject))
}

/** An alias never changes which schema a reference resolves to, nor which schema an id denotes within a context. */
function checkAlias(state: RegistryState, subject: string, target: string): void {
  if (target === subject || isContextScope(subject)) return
  const invalidAlias = (reason: string): RegistryError =>
    new RegistryError(
      'OPERATION_NOT_PERMITTED',
      `${describeScope(subject)} cannot be an alias of '${target}': ${reason}`,
    )
  checkSubject(target)
  if (contextOf(target) !== contextOf(subject))
    throw invalidAlias('an alias and its target must be in the same context')
  const next = resolveAlias(state, target)
  if (next !== target) throw invalidAlias(`the target is itself an alias of '${next}'`)
  const previous = state.configuredScopes().find((one) => one !== subject && resolveAlias(state, one) === subject)
  if (previous !== undefined) throw invalidAlias(`it is the target of the alias '${previous}'. Change that alias first`)
  const namesake = state.subjects().find((one) => unqualifiedNameOf(one) === subject)
  if (namesake !== undefined)
    throw invalidAlias(
      `schema id lookups for the alias would resolve to subject '${namesake}'. Use another name for the alias`,
    )
  // Clients fetch a reference by subject, so they would get the target's version.
  for (const one of state.versionsOf(subject)) {
    const [referrer] = state.referrersOf(one)
    if (referrer !== undefined)
      throw invalidAlias(
        `schema ${referrer.schema.id} refers to its version ${one.version}. Use another name for the alias`,
      )
  }
}

/**
 * Returns the name without its context, or undefined in the default context. `findId` also searches this subject for
 * that name.
 */
function unqualifiedNameOf(subject: string): string | undefined {
  const { context, name } = splitSubject(subject)
  return context === DEFAULT_CONTEXT ? undefined : name
}

/**
 * Throws if a subject in another context has the name of an alias in the default context. Records that were written
 * through the alias would be decoded with this subject's schemas.
 */
export function checkNotNamedAsAlias(state: RegistryState, subject: string): void {
  const name = unqualifiedNameOf(subject)
  if (name === undefined || resolveAlias(state, name) === name) return
  const problem = `has the name of the alias '${name}' in the default context. Use another name, or remove the alias`
  throw new RegistryError('OPERATION_NOT_PERMITTED', `${describeScope(subject)} ${problem}`)
}

export function checkWritable(state: RegistryState, scope: string): void {
  const mode = effectiveMode(state, scope)
  if (mode === 'READWRITE' || mode === 'IMPORT') return
  throw new RegistryError(
    'OPERATION_NOT_PERMITTED',
    `${describeScope(scope)} is in ${mode} mode. Change it with PUT /mode`,
  )
}

/** Settings that `update` omits keep their values. The result is the scope's own config. */
export function updateConfig(state: RegistryState, scope: string, update: ConfigUpdate): Decision<Config> {
  checkScope(scope)
  checkWritable(state, scope)
  checkAlias(state, scope, targetOf(scope, update.alias ?? undefined))
  const settings = Object.entries({ ...state.config(scope), ...update }).filter(([, value]) => value !== null)
  const value: Config = Object.fromEntries(settings)
  return { entries: [{ kind: 'config', scope, value }], result: value }
}

/** The result is the previous config. */
export function deleteConfig(state: RegistryState, scope: string): Decision<Config> {
  if (scope !== '' && state.config(scope) === undefined) throw nothingToDelete(scope, 'config')
  checkWritable(state, scope)
  return { entries: [{ kind: 'config', scope, value: null }], result: effectiveConfig(state, scope) }
}

/** A null mode restores the inherited mode. */
export function setMode(
  state: RegistryState,
  scope: string,
  { mode, force }: { mode: string | null; force: boolean },
): Decision<void> {
  checkScope(scope)
  if (mode === 'IMPORT' && !force && effectiveMode(state, scope) !== 'IMPORT') {
    const isLive = (subject: string): boolean => state.versionsOf(subject).some(({ isDeleted }) => !isDeleted)
    const existing = state.subjects().find((subject) => isInScope(subject, scope) && isLive(subject))
    if (existing !== undefined) {
      const message = `Cannot import, because subject '${existing}' has schemas. Add ?force=true to import anyway`
      throw new RegistryError('OPERATION_NOT_PERMITTED', message)
    }
  }
  return { entries: [{ kind: 'mode', scope, value: mode }], result: undefined }
}

/**
 * The result is the previous mode, if the scope had one. For a context, `isRecursive` also deletes the modes of its
 * subjects.
 */
export function deleteMode(state: RegistryState, scope: string, isRecursive: boolean): Decision<string | undefined> {
  const mode = state.mode(scope)
  if (scope !== '' && mode === undefined && !isRecursive) throw nothingToDelete(scope, 'mode')
  const isInside = (one: string): boolean => isRecursive && isContextScope(scope) && contextOf(one) === contextOf(scope)
  const scopes = new Set([scope, ...state.scopesWithMode().filter(isInside)])
  const entries = Array.from(scopes, (one): Entry => ({ kind: 'mode', scope: one, value: null }))
  return { entries, result: scope === '' ? effectiveMode(state, scope) : mode }
}

function nothingToDelete(scope: string, setting: string): RegistryError {
  return new RegistryError('SUBJECT_NOT_FOUND', `${describeScope(scope)} has no ${setting} override`)
}
