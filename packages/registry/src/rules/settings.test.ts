import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RegistryError } from '../errors.ts'
import { configUpdateOf, modeOf } from '../routes/bodies.ts'
import type { Config, Entry } from '../store/records.ts'
import type { RegistryState } from '../store/state.ts'
import type { Decision } from '../store/store.ts'
import { hidden, live, stateOf } from '../testing/entries.ts'
import {
  checkNotNamedAsAlias,
  deleteConfig,
  deleteMode,
  effectiveConfig,
  effectiveMode,
  resolveAlias,
  setMode,
  updateConfig,
} from './settings.ts'

const GLOBAL = ':.__GLOBAL:'
const DENIED = 'OPERATION_NOT_PERMITTED'
const mode = (scope: string, value: string | null): Entry => ({ kind: 'mode', scope, value })
const config = (scope: string, value: Config | null): Entry => ({ kind: 'config', scope, value })

/** The entries that the change writes, or the kind of its error. */
function outcomeOf(stored: readonly Entry[], decide: (state: RegistryState) => Decision<unknown>) {
  try {
    return decide(stateOf(stored)).entries
  } catch (error) {
    if (error instanceof RegistryError) return error.kind
    throw error
  }
}

test('the most specific mode applies, unless an enclosing scope has READONLY_OVERRIDE', () => {
  const cases: [Entry[], string][] = [
    [[mode('', 'READONLY_OVERRIDE'), mode('a', 'READONLY'), mode(':.eu:b', 'IMPORT')], 'READWRITE'],
    [[mode(GLOBAL, 'READONLY')], 'READONLY'],
    [[mode(GLOBAL, 'READONLY'), mode(':.eu:', 'IMPORT')], 'IMPORT'],
    [[mode(':.eu:', 'READONLY'), mode(':.eu:a', 'READWRITE')], 'READWRITE'],
    [[mode(':.eu:', 'READONLY_OVERRIDE'), mode(':.eu:a', 'READWRITE')], 'READONLY_OVERRIDE'],
    [[mode(GLOBAL, 'READONLY_OVERRIDE'), mode(':.eu:', 'IMPORT')], 'READONLY_OVERRIDE'],
  ]
  for (const [stored, expected] of cases) {
    assert.equal(effectiveMode(stateOf(stored), ':.eu:a'), expected)
    const all = [...stored, config(':.eu:a', { normalize: true })]
    const isReadOnly = expected.startsWith('READONLY')
    assert.equal(outcomeOf(all, (state) => updateConfig(state, ':.eu:a', {})) === DENIED, isReadOnly)
    assert.equal(outcomeOf(all, (state) => deleteConfig(state, ':.eu:a')) === DENIED, isReadOnly)
  }
})

test('each setting is inherited separately, except for an alias', () => {
  const state = stateOf([
    config(GLOBAL, { normalize: true, validateFields: true }),
    config('', { compatibilityLevel: 'FULL', validateFields: false, alias: 'x' }),
    config('a', { compatibilityLevel: 'NONE', alias: 'y' }),
  ])
  assert.deepEqual(
    ['a', 'b', ':.eu:a'].map((scope) => effectiveConfig(state, scope)),
    [
      { compatibilityLevel: 'NONE', normalize: true, validateFields: false, alias: 'y' },
      { compatibilityLevel: 'FULL', normalize: true, validateFields: false },
      { compatibilityLevel: 'BACKWARD', normalize: true, validateFields: true },
    ],
  )
})

test('an update keeps the settings that it omits, and a deletion removes only its own scope', () => {
  const stored = [config('a', { compatibilityLevel: 'FULL', normalize: true }), config('b', { normalize: true })]
  assert.deepEqual(
    outcomeOf(stored, (state) => updateConfig(state, 'a', { normalize: null, validateFields: false })),
    [config('a', { compatibilityLevel: 'FULL', validateFields: false })],
  )
  assert.deepEqual(
    ['a', '', 'c'].map((scope) => outcomeOf(stored, (state) => deleteConfig(state, scope))),
    [[config('a', null)], [config('', null)], 'SUBJECT_NOT_FOUND'],
  )
})

test('IMPORT needs force if its scope has a live schema', () => {
  const stored = [hidden('a', 1), live('a', 2), hidden('b', 1), hidden(':.eu:a', 1), live('c', 1), mode('c', 'IMPORT')]
  const needsForce = { a: true, '': true, [GLOBAL]: true, b: false, c: false, ab: false, ':.eu:': false }
  for (const [scope, isDenied] of Object.entries(needsForce)) {
    const set = (value: string, force: boolean) =>
      outcomeOf(stored, (state) => setMode(state, scope, { mode: value, force }))
    assert.deepEqual(set('IMPORT', false), isDenied ? DENIED : [mode(scope, 'IMPORT')], scope)
    assert.deepEqual(
      [set('IMPORT', true), set('READONLY', false)],
      [[mode(scope, 'IMPORT')], [mode(scope, 'READONLY')]],
    )
  }
})

test("only the recursive deletion of a context's mode deletes others, and only within that context", () => {
  const state = stateOf(['a', 'b', ':.eu:', ':.eu:a', ':.us:a'].map((scope) => mode(scope, 'READONLY')))
  const cases = [
    ['a', true, ['a'], 'READONLY'],
    ['', false, [''], 'READWRITE'],
    ['', true, ['', 'a', 'b'], 'READWRITE'],
    [':.eu:', false, [':.eu:'], 'READONLY'],
    [':.eu:', true, [':.eu:', ':.eu:a'], 'READONLY'],
    [':.us:', true, [':.us:', ':.us:a'], undefined],
  ] as const
  for (const [scope, isRecursive, deleted, result] of cases)
    assert.deepEqual(deleteMode(state, scope, isRecursive), { entries: deleted.map((one) => mode(one, null)), result })
  assert.throws(() => deleteMode(state, ':.us:', false), { kind: 'SUBJECT_NOT_FOUND' })
})

test('an alias is rejected if it would change what an id or a reference denotes', () => {
  const stored = [config('x', { alias: 'y' }), live(':.eu:n', 1), live('r', 1), live('r', 2), live('a', 1, ['r', 2])]
  const cases = [
    ['a', 'y', null],
    ['x', 'z', null],
    ['y', '', null],
    ['', ':.eu:n', null],
    ['a', 'x', DENIED],
    ['y', 'a', DENIED],
    ['a', ':.eu:n', DENIED],
    ['n', 'a', DENIED],
    ['r', 'a', DENIED],
    ['a', '__GLOBAL', 'INVALID_SUBJECT'],
    ['__GLOBAL', 'a', 'INVALID_SUBJECT'],
  ] as const
  for (const [scope, alias, error] of cases)
    assert.deepEqual(
      outcomeOf(stored, (state) => updateConfig(state, scope, { alias })),
      error ?? [config(scope, { alias })],
      `${scope} ${alias}`,
    )
  assert.throws(() => checkNotNamedAsAlias(stateOf(stored), ':.eu:x'), { kind: DENIED })
  for (const subject of ['x', ':.eu:y']) checkNotNamedAsAlias(stateOf(stored), subject)
})

test('a request can set each level and each mode, but only for a valid scope', () => {
  for (const level of ['NONE', ...['BACKWARD', 'FORWARD', 'FULL'].flatMap((one) => [one, `${one}_TRANSITIVE`])])
    assert.equal(configUpdateOf({ compatibility: level }).compatibilityLevel, level)
  for (const name of ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'])
    assert.equal(modeOf({ mode: name }), name)
  assert.throws(() => setMode(stateOf([]), ':*:', { mode: 'READONLY', force: true }), { kind: 'INVALID_SUBJECT' })
})

test('a stored alias is followed only from a subject, and only within its context', () => {
  for (const [scope, alias, expected] of [
    [':.eu:a', 'b', ':.eu:b'],
    ['a', ':.eu:b', 'a'],
    [':.eu:', 'b', ':.eu:'],
  ] as const)
    assert.equal(resolveAlias(stateOf([config(scope, { alias })]), scope), expected)
})

test('a subject that has a config can become an alias', () => {
  const outcome = outcomeOf([config('a', { normalize: true })], (state) => updateConfig(state, 'a', { alias: 'b' }))
  assert.deepEqual(outcome, [config('a', { normalize: true, alias: 'b' })])
})
