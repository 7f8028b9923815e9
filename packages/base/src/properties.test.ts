import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseProperties } from './properties.ts'
import * as fc from './testing/fast-check.ts'

const pairs = (text: string) => parseProperties(text).map(({ key, value }) => [key, value])

test('accepts =, : and whitespace as separators between key and value', () => {
  assert.deepEqual(pairs('a=1\nb:2\nc 3\nd = 4\ne\t:\t5\nf==6'), [
    ['a', '1'],
    ['b', '2'],
    ['c', '3'],
    ['d', '4'],
    ['e', '5'],
    ['f', '=6'],
  ])
})

test('comments, empty lines and a byte order mark are skipped', () => {
  assert.deepEqual(parseProperties('\uFEFF# one\n\n  ! two\r\na=1 # not a comment'), [
    { key: 'a', value: '1 # not a comment', line: 4 },
  ])
})

test('a trailing backslash continues the line, and the indentation of the next line is dropped', () => {
  assert.deepEqual(parseProperties('a=1,\\\n   2,\\\r\n\t3\nb=\\\\\nc=4'), [
    { key: 'a', value: '1,2,3', line: 1 },
    { key: 'b', value: '\\', line: 4 },
    { key: 'c', value: '4', line: 5 },
  ])
})

test('a # on a continuation line is part of the value, not a comment', () => {
  assert.deepEqual(pairs('a=1\\\n#2'), [['a', '1#2']])
})

test('escapes are resolved in keys and values', () => {
  assert.deepEqual(pairs('a\\=b\\:c\\ d=\\t\\u00e9\\z'), [['a=b:c d', '\té' + 'z']])
  assert.throws(() => parseProperties('x=1\na=\\u12'), /Line 2: \\u needs four/)
})

test('a key without a separator has an empty value, and the end of the file terminates a continued line', () => {
  assert.deepEqual(pairs('a\nb=1\\'), [
    ['a', ''],
    ['b', '1'],
  ])
})

test('parsing fails only on a malformed \\u escape', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', '=', ':', ' ', '\\', '\n', '\r', '#', '\t') })
  await fc.assert(
    fc.property(text, (written) => {
      parseProperties(written)
    }),
  )
})
