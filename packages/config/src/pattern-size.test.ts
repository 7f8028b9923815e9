import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RE2JS } from 're2js'
import { clientPattern, PATTERN_CHOICES_MAX, PATTERN_SIZE_MAX } from './client-pattern.ts'
import { patternSize } from './pattern-size.ts'

const PATTERNS: readonly string[] = [
  'orders',
  'orders-[0-9]{4}',
  '[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}',
  'a{1000}',
  '(abcde){200}',
  '((ab){10}c){20,30}',
  '(a|bc)*d+e?',
  '(?i)[[:alpha:]{5}]{3,}x{0,7}',
  '\\p{Greek}{50}\\Q{9}{9}\\E\\d{40}',
  '[]{9}]{9}',
]

test('the estimated size of a regular expression is close to its compiled size, and never below it', () => {
  for (const pattern of PATTERNS) {
    const [size, compiled] = [patternSize(pattern).steps, RE2JS.compile(pattern).programSize()]
    assert.ok(size >= compiled - 4 && size <= 20 * compiled, `${pattern}: ${size} for ${compiled}`)
  }
})

test('rejects a short regular expression that would take seconds to compile', () => {
  for (const pattern of ['a{1000}'.repeat(1_000), '((a{100}b){10}c)'.repeat(100), 'x'.repeat(PATTERN_SIZE_MAX + 1)]) {
    assert.throws(() => clientPattern(pattern, 'The pattern'), /The pattern is too large/)
  }
  for (const pattern of PATTERNS) assert.ok(clientPattern(pattern, 'The pattern'))
})

test('counts the branching points along the longest path through a regular expression', () => {
  const rows: [pattern: string, choices: number][] = [
    ['orders-.*', 1],
    ['(.?){1000}', 1000],
    ['(a?b*){3,5}c', 12],
    ['(a?|b?c?|d)e+', 3],
    ['a{2,}[*?+]\\*', 1],
  ]
  for (const [pattern, choices] of rows) assert.equal(patternSize(pattern).choices, choices, pattern)
})

test('a pattern that would be slow to match is rejected, but a long list of names or prefixes is not', () => {
  const wrong = ['(.?){1000}', 'x?'.repeat(PATTERN_CHOICES_MAX + 1), '((a?){20}){20}']
  for (const pattern of wrong) assert.throws(() => clientPattern(pattern, 'The pattern'), /The pattern is too large/)
  const names = Array.from({ length: 1_000 }, (_, i) => `topic-${i}`)
  for (const pattern of [names.join('|'), names.map((name) => `(${name}-.*)`).join('|')]) {
    assert.ok(clientPattern(pattern, 'The pattern').matches('topic-999-a') === pattern.includes('*'))
  }
})
