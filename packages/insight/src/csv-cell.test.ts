import assert from 'node:assert/strict'
import { test } from 'node:test'
import { csvCell } from './csv-cell.ts'

test('a cell is quoted where RFC 4180 needs it, and no part of it is a formula', () => {
  const cells = {
    'a=b c-d': 'a=b c-d',
    '': '""',
    'a,b': '"a,b"',
    'a"b': '"a""b"',
    'a\nb': '"a\nb"',
    '-42': '-42',
    '-1.5E-3': '-1.5E-3',
    '-1-1': "'-1-1",
    '-1\n': `"'-1\n"`,
    '+4930': "'+4930",
    '=1+1': "'=1+1",
    '＠a': "'＠a",
    '\ta': "'\ta",
    'a\tb': 'a\tb',
    'x;=1': "x;'=1",
    "x; ' -1": "x; ' '-1",
  }
  for (const [text, cell] of Object.entries(cells)) assert.equal(csvCell(text), cell)
})

test('escapes text that a spreadsheet would evaluate as a formula', () => {
  for (const text of ['=1+2', '+1', '-a', '@a', '\ta', '＝1+2', '＠a']) assert.equal(csvCell(text), `'${text}`)
  assert.equal(csvCell('\ra'), '"\'\ra"')
  assert.equal(csvCell('a=1'), 'a=1')
  assert.equal(csvCell('17;=1+1;b'), "17;'=1+1;b")
  assert.equal(csvCell('17\t@a'), "17\t'@a")
  assert.equal(csvCell('a\n=1'), '"a\n\'=1"')
  assert.equal(csvCell('x;"=1+1;y'), '"x;""\'=1+1;y"')
  assert.equal(csvCell('x; =1+1'), "x; '=1+1")
  assert.equal(csvCell('a = 1'), 'a = 1')
  assert.equal(csvCell('=A1,"b"'), '"\'=A1,""b"""')
})

test('export stays fast for a value with a long run of spaces', () => {
  const padded = 'x'.padEnd(1_000_000)
  assert.equal(csvCell(padded), padded)
  assert.equal(csvCell(`${' '.repeat(1_000_000)}=1+1`).slice(-5), "'=1+1")
})
