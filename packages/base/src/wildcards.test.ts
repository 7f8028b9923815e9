import assert from 'node:assert/strict'
import { test } from 'node:test'
import { matchesWildcards } from './wildcards.ts'

test('a wildcard pattern must match the whole name, and * matches any sequence of characters', () => {
  for (const [pattern, name, matches] of [
    ['orders', 'orders', true],
    ['orders', 'orders-eu', false],
    ['orders*', 'orders', true],
    ['orders*', 'old-orders', false],
    ['*', 'orders', true],
    ['*.eu.*', 'shop.eu.orders', true],
    ['*.eu.*', 'shop.eu', false],
    ['a*a', 'a', false],
    ['a*b*a', 'aba', true],
    ['a*b*ba', 'aba', false],
    ['a.c', 'abc', false],
  ] as const) {
    assert.equal(matchesWildcards(pattern, name), matches, `${pattern} ${name}`)
  }
})
