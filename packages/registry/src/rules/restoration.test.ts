import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from '../store/records.ts'
import { guidOf } from '../store/schema-content.ts'
import type { RegistryState } from '../store/state.ts'
import { hidden, live, stateOf } from '../testing/entries.ts'
import { idsOf, restoration, type Wanted } from './restoration.ts'

/** Returns the entry with another id, and another text if one is given. */
function changed(entry: ReturnType<typeof live>, id: number, text = entry.value!.schema.text): Entry {
  const schema = { ...entry.value!.schema, id, text }
  return { ...entry, value: { isDeleted: false, schema: { ...schema, guid: guidOf(schema) } } }
}

/** Such as `a/1=10 a/2=(20)`, where the second version is soft-deleted. */
function textOf(state: RegistryState): string {
  const versions = [...state.subjects()].sort().flatMap((subject) => state.versionsOf(subject))
  return versions
    .map(({ subject, version, schema: { id }, isDeleted }) => `${subject}/${version}=${isDeleted ? `(${id})` : id}`)
    .join(' ')
}

function restored(target: readonly Entry[], source: readonly Entry[], some: Partial<Wanted>): RegistryState | string {
  const wanted = { subjects: [], topics: [], ids: new Set<number>(), ...some }
  const { entries, clashes, versions } = restoration(stateOf(target), stateOf(source), wanted)
  if (clashes.length > 0) return clashes.join('; ')
  assert.equal(versions.length, entries.filter(({ kind }) => kind === 'version').length)
  const state = stateOf([...target, ...entries])
  assert.deepEqual(restoration(state, stateOf(source), wanted), { entries: [], versions: [], clashes: [] })
  return state
}

const A = [live('a-value', 1), live('a-value', 2)]
const REFERRING = [live('base', 1), live('middle', 2, ['base', 1]), live('top', 3, ['middle', 2])]
const GUID = live('b', 3).value!.schema.guid.replaceAll('-', '')
const OF_A = { subjects: ['a-value'] }

for (const [name, target, source, wanted, expected] of [
  [
    'a subject keeps its ids and its deleted versions',
    [],
    [hidden('a-value', 1), A[1]!, live('b', 3)],
    OF_A,
    'a-value/1=(10) a-value/2=20',
  ],
  [
    'a missing version is added between the others',
    [A[0]!, live('a-value', 3)],
    A,
    OF_A,
    'a-value/1=10 a-value/2=20 a-value/3=30',
  ],
  [
    'a named subject is revived',
    [hidden('a-value', 1), hidden('a-value', 2)],
    [hidden('a-value', 1), A[1]!],
    OF_A,
    'a-value/1=(10) a-value/2=20',
  ],
  ['a live version is not deleted', A, [hidden('a-value', 1), A[1]!], OF_A, 'a-value/1=10 a-value/2=20'],
  ["a topic's subject is not revived", [hidden('a-value', 1)], [A[0]!], { topics: ['a'] }, 'a-value/1=(10)'],
  [
    'a topic brings its subjects of all contexts',
    [],
    [...A, live(':.c:a-key', 1), live('b-value', 3)],
    { topics: ['a'] },
    ':.c:a-key/1=10 a-value/1=10 a-value/2=20',
  ],
  [
    'an id brings one version, of the default context',
    [],
    [live(':.c:b', 3), live('b', 3), live('c', 3), live('b', 4)],
    { ids: new Set([30]) },
    'b/3=30',
  ],
  [
    "an id of the topic's own subject brings no other",
    [],
    [live('b', 1), A[0]!],
    { topics: ['a'], ids: new Set([10]) },
    'a-value/1=10',
  ],
  ['a GUID brings its version', [], [...A, live('b', 3)], { ids: new Set([GUID]) }, 'b/3=30'],
  [
    'references come along',
    [],
    [...REFERRING, live('base', 4), live('x', 5, ['gone', 1])],
    { subjects: ['top', 'x'] },
    'base/1=10 middle/2=21 top/3=31 x/5=51',
  ],
  [
    'a subject that was registered again keeps its latest version',
    [changed(A[0]!, 7, '{}')],
    A,
    OF_A,
    'a-value/1=7 a-value/2=(20) a-value/3=(10)',
  ],
  [
    'added versions follow those of the target',
    [changed(A[0]!, 7), live('a-value', 5)],
    [A[0]!],
    OF_A,
    'a-value/1=7 a-value/5=50 a-value/6=(10)',
  ],
  ['an id of another schema is a clash', [changed(live('own', 1), 20)], A, OF_A, 'id 20 of a-value'],
  [
    'an id with other references is a clash',
    [changed(live('own', 2), 21, '{"title":"21"}')],
    REFERRING,
    { subjects: ['middle'] },
    'id 21 of middle',
  ],
  [
    'an id of the same schema in another format is none',
    [changed(live('own', 1), 10, '{ "title": "10" }')],
    [A[0]!],
    OF_A,
    'a-value/1=10 own/1=10',
  ],
  [
    'a reference to another schema is a clash',
    [changed(live('base', 1), 7, '{}')],
    REFERRING,
    { subjects: ['middle'] },
    'version 1 of base, to which another schema refers',
  ],
  [
    'a reference to the same schema with another id is none',
    [changed(live('base', 1), 7)],
    REFERRING,
    { subjects: ['middle'] },
    'base/1=7 base/2=(10) middle/2=21',
  ],
  [
    'a context avoids a clash',
    [changed(live('own', 1), 10, '{}')],
    [A[0]!, live(':.c:b', 1)],
    { subjects: ['a-value', ':.c:b'], context: '.p' },
    ':.c:b/1=10 :.p:a-value/1=10 own/1=10',
  ],
] as [string, Entry[], Entry[], Partial<Wanted>, string][]) {
  test(name, () => {
    const result = restored(target, source, wanted)
    assert.equal(typeof result === 'string' ? result : textOf(result), expected)
  })
}

test('a new subject gets its config, and a new context is recorded', () => {
  const config = (compatibilityLevel: string): Entry => ({
    kind: 'config',
    scope: 'a-value',
    value: { compatibilityLevel },
  })
  const levelAfter = (target: Entry[]) =>
    (restored(target, [...A, config('FULL')], OF_A) as RegistryState).config('a-value')?.compatibilityLevel
  assert.deepEqual([[], [config('NONE')], [A[0]!]].map(levelAfter), ['FULL', 'NONE', undefined])
  const { entries } = restoration(stateOf([]), stateOf([A[0]!]), { ...OF_A, topics: [], ids: new Set(), context: 'p' })
  assert.deepEqual([entries[0], entries.length], [{ kind: 'context', context: '.p', value: true }, 2])
})

test('a read-only subject and an invalid context are rejected only if something would be added', () => {
  const readOnly: Entry = { kind: 'mode', scope: '', value: 'READONLY' }
  assert.throws(() => restored([readOnly], A, OF_A), /READONLY mode/)
  assert.equal(textOf(restored([...A, readOnly], A, OF_A) as RegistryState), 'a-value/1=10 a-value/2=20')
  assert.throws(() => restored([], A, { ...OF_A, context: '__GLOBAL' }), /holds only settings/)
})

test('the ids of a registry include the GUIDs, as records have them', () => {
  assert.deepEqual(idsOf(stateOf([live('b', 3)])), new Set([30, GUID]))
})
