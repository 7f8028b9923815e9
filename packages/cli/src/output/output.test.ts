import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesText, countOf, countText, fields, json, table } from './output.ts'

test('tables align text to the left and numbers to the right', () => {
  const text = table(
    ['TOPIC', 'PARTITIONS', 'NOTE'],
    [
      ['orders', 12, 'x'],
      ['a-long-name', 3, null],
    ],
  )
  assert.equal(text, 'TOPIC        PARTITIONS  NOTE\norders               12  x\na-long-name           3  -\n')
})

test('aligns tables and fields by display width', () => {
  const rows = ['👨‍👩‍👧', '订单组', 'a'].map((name) => [name, 1] as const)
  assert.equal(table(['GROUP', 'N'], rows), 'GROUP   N\n👨‍👩‍👧      1\n订单组  1\na       1\n')
  assert.equal(fields(rows), '👨‍👩‍👧:     1\n订单组: 1\na:      1\n')
})

test('a row may lack its last cells', () => {
  assert.equal(table(['A', 'B', 'C'], [['x'], ['x', 'y', 'z']]), 'A  B  C\nx\nx  y  z\n')
})

test('prints only the header of an empty table', () => {
  assert.equal(table(['A', 'B'], []), 'A  B\n')
})

test('control characters in names are escaped', () => {
  const [, row] = table(['GROUP', 'N'], [['a\x1b[2J\nb\u202e', 1]]).split('\n')
  assert.equal(row, 'a\\u001b[2J\\u000ab\\u202e  1')
  assert.equal(fields([['id', 'a\rb']]), 'id: a\\u000db\n')
})

test('aligns the values in a list of name-value pairs', () => {
  assert.equal(
    fields([
      ['id', 'x'],
      ['controller', 1],
      ['rack', null],
    ]),
    'id:         x\ncontroller: 1\nrack:       -\n',
  )
})

test('JSON output ends with a newline', () => {
  assert.equal(json({ a: 1 }), '{\n  "a": 1\n}\n')
  assert.equal(json('\x9b1m\u202e'), '"\\u009b1m\\u202e"\n')
})

test('formats sizes and counts in human-readable form', () => {
  assert.equal(bytesText(1023), '1023 B')
  assert.equal(bytesText(1536), '1.5 KiB')
  assert.equal(bytesText(2.5763), '3 B')
  assert.equal(countText(1234567.4), '1,234,567')
  assert.equal(countText(12), '12')
  assert.deepEqual(
    [countOf(0, 'move'), countOf(1, 'move'), countOf(2000, 'move')],
    ['0 moves', '1 move', '2,000 moves'],
  )
})
