import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SourceUnit } from '../tidy/source.ts'
import { limitsPage } from './limits.ts'

const UNITS = Object.entries({
  'packages/a/src/one.ts':
    'const BODY_BYTES_MAX = 16 * 2 ** 20\nexport const LOCK_MS_MAX = 9 * 60_000\nconst DEPTH_MAX = 1_500',
  'packages/a/src/two.ts': 'const DEPTH_MAX = 3\nconst HALF_MAX = DEPTH_MAX / 2',
}).map(([path, text]) => ({ path, isTest: false, source: { text } as SourceUnit['source'] }))

const filled = (constant: string): string => limitsPage(`| what | stale <!-- ${constant} --> | effect |`, UNITS)

test('replaces the value of a row with that of its constant, in the unit that the name states', () => {
  assert.equal(filled('a BODY_BYTES_MAX'), '| what | 16 MiB <!-- a BODY_BYTES_MAX --> | effect |')
  assert.match(filled('a LOCK_MS_MAX'), /\| 9 min </)
  assert.match(filled('a/one DEPTH_MAX'), /\| 1,500 </)
})

test('rejects a row whose constant is missing, ambiguous or computed', () => {
  for (const constant of ['b LOCK_MS_MAX', 'a DEPTH_MAX', 'a HALF_MAX'])
    assert.throws(() => filled(constant), /matches [02] constants/)
})
