import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { SharedCopies } from './shared-copies.ts'

test('a copy keeps its content until it is released, and shared memory is used again after it was full', () => {
  const [copies, random] = [new SharedCopies(), seededRandom('copies')]
  const held: { readonly copy: Buffer; readonly original: Buffer }[] = []
  let kinds = ''
  for (let round = 0; round < 200; round++) {
    const original = Buffer.alloc(1 + random.below(1_000_000), round)
    held.push({ copy: copies.copyOf(original), original })
    kinds += held.at(-1)!.copy.buffer instanceof SharedArrayBuffer ? 's' : 'o'
    if (held.length < 4) continue
    const [released] = held.splice(random.below(held.length), 1)
    assert.ok(released!.copy.equals(released!.original), `round ${round}`)
    copies.release(released!.copy)
  }
  assert.match(kinds, /^s{8}.*o.*s{8}/)
})
