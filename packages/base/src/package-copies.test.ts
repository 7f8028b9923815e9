import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as own from './package-copies.ts'

function classesOf({ recognizeAcrossCopies }: typeof own) {
  class One extends Error {}
  class Two extends Error {}
  recognizeAcrossCopies({ One, Two })
  return { One, Two, Special: class extends One {} }
}

test('instanceof accepts the same class of another copy, and nothing else', async () => {
  const { One, Special } = classesOf(own)
  const other = classesOf(await import(`${import.meta.resolve('./package-copies.ts')}?copy`))
  const accepted = [new One(), new Special(), new other.One(), new other.Special()]
  for (const value of accepted) assert.ok(value instanceof One)
  for (const value of [new other.Two(), { name: 'One' }, One.prototype, null, 'One']) assert.ok(!(value instanceof One))
  assert.deepEqual(
    accepted.map((value) => value instanceof Special),
    [false, true, false, false],
  )
  assert.deepEqual([...accepted, new Error(), null].map(own.isOfOtherCopy), [false, false, true, true, false, false])
})
