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
    '=1+1': "'=1+1",
    '＠a': "'＠a",
    '\ta': "'\ta",
    'a\tb': 'a\tb',
    'x;=1': "x;'=1",
    "x; ' -1": "x; ' '-1",
  }
  for (const [text, cell] of Object.entries(cells)) assert.equal(csvCell(text), cell)
})
