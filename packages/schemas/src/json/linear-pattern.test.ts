import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { linearPattern } from './linear-pattern.ts'

const ATOMS = String.raw`a b 1 . \s \S \w \d é 😀 \ud83d\ude00 \u{1F600} [ab] [^a] [\b] [^] \p{Letter} \x61 \cJ`.split(
  ' ',
)
const QUANTIFIERS = ['*', '+', '?', '*?', '{2}', '{0,2}', '{1,}', '{0}']

const PATTERNS = fc.letrec<{ pattern: string }>((tie) => ({
  pattern: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(...ATOMS, '^', '$', '\\b', '\\B', ''),
    fc.array(tie('pattern'), { minLength: 2, maxLength: 3 }).map((parts) => parts.join('')),
    fc.tuple(tie('pattern'), tie('pattern')).map(([one, other]) => `${one}|${other}`),
    fc.tuple(tie('pattern'), fc.constantFrom(...QUANTIFIERS)).map(([body, count]) => `(${body})${count}`),
    fc
      .tuple(fc.constantFrom('=', '!', '<=', '<!', ':', 'i:', 's:', 'm:'), tie('pattern'))
      .map(([kind, body]) => `(?${kind}${body})`),
  ),
})).pattern
const TEXTS = fc.string({ unit: fc.constantFrom(...'abA1 \u00a0\r\né😀\b'), maxLength: 6 })

/** V8 also tries to match in the middle of a surrogate pair, which the specification rules out. */
function matchesNatively(pattern: string, text: string): boolean {
  return new RegExp(`^[^]*?(?:${pattern})`, 'u').test(text)
}

test('a pattern matches the same texts as a RegExp', async () => {
  await fc.assert(
    fc.property(PATTERNS, fc.array(TEXTS, { minLength: 10 }), (pattern, texts) => {
      const linear = linearPattern(pattern)
      for (const text of texts) assert.equal(linear.test(text), matchesNatively(pattern, text), JSON.stringify(text))
    }),
    { numRuns: 1_000 },
  )
})

test('accepts needless escapes, and the syntax of Java and Go', () => {
  const cases = [
    [String.raw`^(?=.*[\!\@])\d\-\s[\w-.]+.$`, '1-\u00a0a-.@', '1-\u00a0a-.x'],
    [String.raw`^[\p{L}\-\ ]+$`, 'é -', 'p{L}'],
    ['^{a}]$', '{a}]', 'a'],
    ['(?i)^(?!no)[a-z]+$', 'YES', 'NO'],
    [String.raw`\A[[:alpha:]]\pL\z`, 'aé', 'aé1'],
    [String.raw`^\Q.\E\p{Greek}$`, '.α', 'xα'],
    ['^.{1001,65535}$', 'x'.repeat(2_000), 'x'.repeat(1_000)],
  ] as const
  for (const [pattern, valid, invalid] of cases) {
    assert.deepEqual([valid, invalid].map(linearPattern(pattern).test), [true, false], pattern)
  }
})

test('needs no backtracking for nested lookarounds', () => {
  assert.equal(linearPattern('^((?=(a+)+(?<!(a*)*b))a+)+$').test(`${'a'.repeat(20_000)}!`), false)
})

test('names the reason why a pattern cannot be used', () => {
  const cases = [
    [String.raw`(a)\1`, /backreference/],
    ['((a{1000}){1000}){1000}', /more than 250000 states/],
    ['(){99999999999}', /more than 250000 states/],
    ['(a', /unmatched/],
    ['a{2,1}', /out of order/],
    ['[a', /Invalid regular expression/],
  ] as const
  for (const [pattern, reason] of cases) assert.throws(() => linearPattern(pattern), reason)
})
