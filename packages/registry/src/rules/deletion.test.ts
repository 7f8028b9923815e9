import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RegistryError } from '../errors.ts'
import type { Entry } from '../store/records.ts'
import type { RegistryState } from '../store/state.ts'
import type { Decision } from '../store/store.ts'
import { hidden, live, stateOf } from '../testing/entries.ts'
import { deleteContext, deleteSubject, deleteVersion } from './deletion.ts'

const config = (scope: string): Entry => ({ kind: 'config', scope, value: { compatibilityLevel: 'FULL' } })
const mode = (scope: string, value = 'READWRITE'): Entry => ({ kind: 'mode', scope, value })
const marker = (subject: string, value: number | null): Entry => ({ kind: 'subject-deleted', subject, value })
const highestId = (value: number, context = '.'): Entry => ({ kind: 'highest-id', context, value })
const tombstones = (...entries: Entry[]): Entry[] => entries.map((entry) => ({ ...entry, value: null }))
const CONTEXT: Entry = { kind: 'context', context: '.eu', value: true }
const SETTINGS = [config('a'), mode('a')]

type Deletion = (state: RegistryState) => Decision<unknown>

/** Deletes the version, or without one the subject. */
function deletion(isPermanent: boolean) {
  return (subject: string, version?: number | 'latest'): Deletion =>
    (state) =>
      version === undefined
        ? deleteSubject(state, { subject, isPermanent })
        : deleteVersion(state, { subject, version, isPermanent })
}

const [soft, permanent] = [deletion(false), deletion(true)]
const context = (name: string) => (state: RegistryState) => deleteContext(state, name)

function decide(stored: readonly Entry[], remove: Deletion): Decision<unknown> {
  return remove(stateOf(stored))
}

const ACCEPTED: readonly (readonly [string, readonly Entry[], Deletion, result: unknown, readonly Entry[]])[] = [
  ['a soft delete hides only its version', [live('a', 2), live('a', 3)], soft('a', 2), 2, [hidden('a', 2)]],
  [
    'a soft delete of the last version keeps the settings',
    [live('a', 2), ...SETTINGS],
    soft('a', 2),
    2,
    [hidden('a', 2)],
  ],
  [
    'a soft delete of the latest version hides the highest live one',
    [live('a', 2), live('a', 3), hidden('a', 4)],
    soft('a', 'latest'),
    3,
    [hidden('a', 3)],
  ],
  [
    'a permanent delete records the highest id first, and keeps the settings of the other versions',
    [live('a', 2), hidden('a', 3), live('b', 7), ...SETTINGS],
    permanent('a', 'latest'),
    3,
    [highestId(70), ...tombstones(live('a', 3))],
  ],
  [
    'a permanent delete of the last version removes the settings',
    [hidden('a', 2), ...SETTINGS, config('')],
    permanent('a', 2),
    2,
    [highestId(20), ...tombstones(live('a', 2), ...SETTINGS)],
  ],
  [
    'the highest id is that of the version’s context',
    [hidden(':.eu:a', 2), live('a', 7)],
    permanent(':.eu:a', 2),
    2,
    [highestId(20, '.eu'), ...tombstones(live(':.eu:a', 2))],
  ],
  ['IMPORT mode permits a delete', [live('a', 2), mode('a', 'IMPORT')], soft('a', 2), 2, [hidden('a', 2)]],
  [
    'a hidden referrer permits a soft delete',
    [live('a', 2), hidden('b', 5, ['a', 2])],
    soft('a', 2),
    2,
    [hidden('a', 2)],
  ],
  [
    'a reference to another version permits a delete',
    [live('a', 2), live('a', 3), live('b', 5, ['a', 3])],
    soft('a', 2),
    2,
    [hidden('a', 2)],
  ],
  [
    'the marker of a subject also covers its hidden versions, and keeps the settings',
    [live('a', 2), live('a', 3), hidden('a', 4), ...SETTINGS],
    soft('a'),
    [2, 3],
    [marker('a', 4)],
  ],
  ['a subject may refer to itself', [live('a', 2), live('a', 3, ['a', 2])], soft('a'), [2, 3], [marker('a', 3)]],
  [
    'a hidden referrer permits hiding a subject',
    [live('a', 2), hidden('b', 5, ['a', 2])],
    soft('a'),
    [2],
    [marker('a', 2)],
  ],
  [
    'a permanent delete of a subject removes its versions before its marker and settings',
    [hidden('a', 2), hidden('a', 3, ['a', 2]), live('b', 7), ...SETTINGS],
    permanent('a'),
    [2, 3],
    [highestId(70), ...tombstones(live('a', 2), live('a', 3), marker('a', 3), ...SETTINGS)],
  ],
  [
    'the highest id is that of the subject’s context, and only existing settings are removed',
    [hidden(':.eu:a', 2), live('a', 7), mode(':.eu:a')],
    permanent(':.eu:a'),
    [2],
    [highestId(20, '.eu'), ...tombstones(live(':.eu:a', 2), marker(':.eu:a', 2), mode(':.eu:a'))],
  ],
  [
    'an empty context is removed with its settings',
    [CONTEXT, config(':.eu:'), config(''), live('a', 2), live(':.europe:a', 2)],
    context('.eu'),
    undefined,
    tombstones(CONTEXT, config(':.eu:')),
  ],
  ['an unknown context needs no record', [], context('.eu'), undefined, []],
]

for (const [rule, stored, remove, result, entries] of ACCEPTED)
  test(rule, () => assert.deepEqual(decide(stored, remove), { entries, result }))

const READONLY = mode('a', 'READONLY')

const REJECTED: readonly (readonly [string, readonly Entry[], Deletion, RegExp])[] = [
  ['a version of an unknown subject', [live('b', 2)], soft('a', 2), /^SUBJECT_NOT_FOUND/],
  ['an unknown version', [live('a', 2)], soft('a', 3), /^VERSION_NOT_FOUND/],
  ['a hidden version again', [hidden('a', 2)], soft('a', 2), /^VERSION_SOFT_DELETED.*'a' Version 2 was soft/],
  ['a live version permanently', [live('a', 2)], permanent('a', 2), /^VERSION_NOT_SOFT_DELETED.*not deleted first/],
  [
    'the latest version permanently while only an older one is hidden',
    [hidden('a', 2), live('a', 3)],
    permanent('a', 'latest'),
    /^VERSION_NOT_SOFT_DELETED/,
  ],
  ['a read-only version', [live('a', 2), READONLY], soft('a', 2), /^OPERATION_NOT_PERMITTED/],
  ['a read-only version permanently', [hidden('a', 2), READONLY], permanent('a', 2), /^OPERATION_NOT_PERMITTED/],
  [
    'a version with a live referrer',
    [live('a', 2), hidden('b', 4, ['a', 2]), live('b', 5, ['a', 2])],
    soft('a', 2),
    /^REFERENCE_EXISTS.*schema 51\. Delete the/,
  ],
  [
    'a version with a hidden referrer permanently',
    [hidden('a', 2), hidden('a', 5, ['a', 2])],
    permanent('a', 2),
    /^REFERENCE_EXISTS.*schema 51\. Permanently delete the/,
  ],
  ['an unknown subject', [live('b', 2)], soft('a'), /^SUBJECT_NOT_FOUND/],
  ['a hidden subject again', [hidden('a', 2)], soft('a'), /^SUBJECT_SOFT_DELETED/],
  [
    'a subject with a live version permanently',
    [live('a', 2), hidden('a', 3)],
    permanent('a'),
    /^SUBJECT_NOT_SOFT_DELETED/,
  ],
  ['a read-only subject', [live('a', 2), READONLY], soft('a'), /^OPERATION_NOT_PERMITTED/],
  ['a read-only subject permanently', [hidden('a', 2), READONLY], permanent('a'), /^OPERATION_NOT_PERMITTED/],
  [
    'a subject with a referrer to any version',
    [live('a', 2), live('a', 3), live('b', 5, ['a', 3])],
    soft('a'),
    /^REFERENCE_EXISTS.*version 3 of/,
  ],
  [
    'a subject with a hidden referrer permanently',
    [hidden('a', 2), hidden('b', 5, ['a', 2])],
    permanent('a'),
    /^REFERENCE_EXISTS/,
  ],
  ['the default context', [], context('.'), /^OPERATION_NOT_PERMITTED/],
  ['a context with a hidden subject', [CONTEXT, hidden(':.eu:a', 2)], context('.eu'), /^CONTEXT_NOT_EMPTY/],
  ['a context with a live subject', [CONTEXT, live(':.eu:a', 2)], context('.eu'), /^CONTEXT_NOT_EMPTY/],
]

for (const [what, stored, remove, expected] of REJECTED) {
  test(`does not delete ${what}`, () => {
    const isExpected = (error: unknown) =>
      error instanceof RegistryError && expected.test(`${error.kind}: ${error.message}`)
    assert.throws(() => decide(stored, remove), isExpected)
  })
}
