import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReferencedObjects } from './referenced-objects.ts'

/** An object with a batch of a partition, or a sweep with the number below which each partition is merged. */
type Step = [partition: string, number: number] | { readonly [partition: string]: number }

const [A3, A7, A9, B5]: [Step, Step, Step, Step] = [
  ['a', 3],
  ['a', 7],
  ['a', 9],
  ['b', 5],
]

const CASES: [rule: string, steps: Step[], retained: string][] = [
  ['nothing before the first upload', [], ''],
  ['the only object of a partition', [A3], '3-4'],
  ['all objects from the first of a partition to its last', [A3, A7], '3-8'],
  ['a range for each partition', [A3, B5, A7], '3-8 5-6'],
  ['the whole range if only earlier objects are merged', [A3, A7, { a: 2 }], '3-8'],
  ['the rest of a partly merged range', [A3, A7, { a: 4 }], '4-8'],
  ['the last object until it is merged', [A3, A7, { a: 7 }], '7-8'],
  ['nothing once the last object is merged', [A3, A7, { a: 8 }], ''],
  ["an unmerged partition's objects inside a merged range", [A3, B5, A7, { a: 9 }], '5-6'],
  ['no merged object again if a later sweep knows less', [A3, A7, { a: 6 }, { a: 4 }], '6-8'],
  ['the rest of a range together with new objects', [A3, A7, { a: 6 }, A9], '6-10'],
  ['only the new objects of a partition that was fully merged', [A3, { a: 4 }, A9], '9-10'],
]

for (const [rule, steps, retained] of CASES) {
  test(`a sweep retains ${rule}`, () => {
    const objects = new ReferencedObjects()
    for (const step of steps) {
      if (Array.isArray(step)) objects.add(...step)
      else objects.stillReferenced((partition) => step[partition] ?? 0)
    }
    assert.equal(
      objects
        .stillReferenced(() => 0)
        .map(({ from, to }) => `${from}-${to}`)
        .join(' '),
      retained,
    )
  })
}
