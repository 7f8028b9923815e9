import assert from 'node:assert/strict'
import { test } from 'node:test'
import { difference } from './same-lines.ts'

const FILE = ['a', 'b', 'x', 'c', 'x', 'd']

function partition(...lines: readonly string[]): Buffer {
  return Buffer.from(lines.map((line) => `${line}\n`).join(''), 'latin1')
}

test('reports no difference if each partition preserves the line order of the file', () => {
  assert.equal(difference(FILE, [partition('a', 'x', 'x'), partition(), partition('b', 'c', 'd')]), null)
  assert.equal(difference(FILE, [partition(...FILE)]), null)
})

test('detects lost, duplicated, swapped and changed lines', () => {
  assert.match(difference(FILE, [partition('a', 'b', 'x', 'c', 'd')])!, /1 times missing: "x"/)
  assert.match(difference(FILE, [partition(...FILE), partition('a')])!, /partition 1: record 0 is there too often/)
  assert.match(difference(FILE, [partition('b', 'a', 'x', 'c', 'x', 'd')])!, /record 1 is out of order: "a"/)
  assert.match(difference(FILE, [partition('a', 'b', 'x', 'c', 'x', 'd\xff')])!, /record 5 is not in the file/)
})

test('detects a misplaced line even if the file contains that line twice', () => {
  assert.match(difference(FILE, [partition('a', 'b', 'c', 'x', 'x', 'd')])!, /record 4 is out of order: "x"/)
})
