import assert from 'node:assert/strict'
import { test } from 'node:test'
import { choosePrimary, newestLineage } from './primary-choice.ts'

const host = (lineage: string | null, started: string) => ({ lineage, started })
const [old, promoted, twin, pooled] = [host('7/9', 'a'), host('7/10', 'b'), host('7/10', 'c'), host('7/10', 'b')]
const [foreign, hidden] = [host('8/1', 'd'), host(null, 'e')]

for (const [name, writable, expected] of [
  ['no host', [], { type: 'none' }],
  ['one host', [old], { type: 'chosen', primary: old, former: [] }],
  ['one host without a lineage', [hidden], { type: 'chosen', primary: hidden, former: [] }],
  ['a former primary first', [old, promoted], { type: 'chosen', primary: promoted, former: [old] }],
  ['a former primary last', [promoted, old], { type: 'chosen', primary: promoted, former: [old] }],
  ['two ways to one server', [promoted, pooled], { type: 'chosen', primary: promoted, former: [] }],
  ['two promoted standbys', [promoted, pooled, twin], { type: 'several' }],
  ['another system', [promoted, foreign], { type: 'several' }],
  ['a second host without a lineage', [promoted, hidden], { type: 'several' }],
] as const) {
  test(`the primary among ${name}`, () => assert.deepEqual(choosePrimary(writable), expected))
}

test('the remembered lineage never falls within one system', () => {
  for (const [known, found, expected] of [
    [null, '7/1', '7/1'],
    ['7/2', null, '7/2'],
    ['7/10', '7/9', '7/10'],
    ['7/9', '7/10', '7/10'],
    ['7/9', '8/1', '8/1'],
  ] as const)
    assert.equal(newestLineage(known, found), expected)
})
