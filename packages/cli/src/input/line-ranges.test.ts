import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LineRanges, withSkippedLines } from './line-ranges.ts'

test('a list of lines is sorted and merged', () => {
  for (const [list, merged] of [
    [undefined, ''],
    ['57, 1-2 ', '1-2,57'],
    ['3,1-2,5', '1-3,5'],
    ['1-100,20-30,7-7', '1-100'],
    ['10-12,4-4,11-20', '4,10-20'],
  ])
    assert.equal(String(LineRanges.parse(list)), merged)
  assert.equal(String(new LineRanges([[5, 4]])), '')
})

test('anything but line numbers is rejected', () => {
  for (const list of ['', '0', '1,', '3-2', 'x1', '1x', '1-', '-1', '1-2-3', '1 2', '1.5'])
    assert.throws(() => LineRanges.parse(list), /--ignore-lines takes line numbers/, list)
})

test('finds single lines, and any line of a row that has several', () => {
  const lines = LineRanges.parse('2-3,6,9-10')
  const all = Array.from({ length: 12 }, (_, i) => i + 1)
  assert.equal(all.filter((line) => lines.has(line)).join(), '2,3,6,9,10')
  assert.equal(all.filter((line) => !lines.has(line, line + 1)).join(), '4,7,11,12')
  assert.equal(LineRanges.parse(undefined).has(1), false)
})

test('the gaps are the lines of a range that are not in the set', () => {
  const gapsOf = (list?: string) => LineRanges.parse(list).gapsIn([2, 9]).join(' ')
  assert.deepEqual([undefined, '2-9', '2,9', '3-4,6-8'].map(gapsOf), ['2,9', '', '3,8', '2,2 5,5 9,9'])
})

test('a remedy repeats the lines that were skipped, unless they would hide it', () => {
  const message = 'Add --ignore-lines 57, or --ignore-lines 58. See --ignore-lines in the help'
  const oddLines = (count: number) => LineRanges.parse(Array.from({ length: count }, (_, i) => 2 * i + 1).join())
  assert.equal(withSkippedLines(message, undefined), message)
  assert.equal(withSkippedLines(message, LineRanges.parse(undefined)), message)
  assert.equal(
    withSkippedLines(message, oddLines(2)),
    'Add --ignore-lines 1,3,57, or --ignore-lines 1,3,58. See --ignore-lines in the help',
  )
  assert.match(withSkippedLines(message, oddLines(20)), /^Add --ignore-lines 1,3,.*,39,57,/)
  assert.match(withSkippedLines(message, oddLines(21)), /^Add a second option, --ignore-lines 57,/)
})
