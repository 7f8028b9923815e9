import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseStat, residentMegabytes, spentBetween, threadTimes } from './process-usage.ts'

const threads = (...all: [id: string, seconds: number, isCompiler?: boolean][]) =>
  new Map(all.map(([id, seconds, isCompiler = false]) => [id, { seconds, isCompiler }]))

test('counts the compilers apart, a new thread in full, and an exited thread not at all', () => {
  const before = threads(['1', 10], ['2', 5, true], ['3', 100])
  const after = threads(['1', 12], ['2', 5.5, true], ['4', 1])
  assert.deepEqual(spentBetween(before, after), { work: 3, compilers: 0.5 })
  assert.deepEqual(spentBetween(before, threads(['1', 11])), { work: 1, compilers: null })
})

test('parses /proc/PID/stat when the process name contains parentheses and spaces', () => {
  const stat = '4242 (a) b (c)) S 1 4242 4242 0 -1 4194304 100 0 0 0 250 125 30 20 20 0 11 0 100 0 0'
  assert.deepEqual(parseStat(stat), { own: 3.75, children: 0.5 })
})

test('reads the usage of this process', { skip: process.platform !== 'linux' }, () => {
  assert.ok(spentBetween(new Map(), threadTimes([process.pid])).work > 0)
  assert.ok(residentMegabytes(process.pid) > 10)
})
