import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileReport, type Mutant } from './mutation-report.ts'

const source = 'const isDue =\n  now >\n    deadline\n'

function mutant(status: string, replacement = 'now >= deadline'): Mutant {
  return {
    fileName: 'due.ts',
    location: { start: { line: 2, column: 3 }, end: { line: 3, column: 13 } },
    replacement,
    status,
  }
}

test('counts each outcome, and names the survivors by their code', () => {
  const statuses = ['Killed', 'RuntimeError', 'Timeout', 'Ignored', 'Survived', 'NoCoverage']
  assert.deepEqual(fileReport({ path: 'due.ts' }, { source, mutants: statuses.map((status) => mutant(status)) }), {
    counts: { killed: 1, 'timed out': 1, equivalent: 0, survived: 3 },
    problems: [
      'due.ts:2: ended the process: now > deadline → now >= deadline',
      'due.ts:2: survived: now > deadline → now >= deadline',
      'due.ts:2: not reached: now > deadline → now >= deadline',
    ],
  })
})

test('a file without mutants does not pass', () => {
  assert.deepEqual(fileReport({ path: 'due.ts' }, { source, mutants: [] }).problems, ['due.ts: has no mutants'])
})

test('an entry of the equivalent mutants excuses one survivor, and is reported if it excuses none', () => {
  const equivalent = [
    ['now > deadline → now >= deadline', 'a reason'],
    ['now > deadline → true', 'a reason'],
  ] as const
  const mutants = [mutant('Survived'), mutant('Survived'), mutant('Killed', 'true')]
  assert.deepEqual(fileReport({ path: 'due.ts', equivalent }, { source, mutants }), {
    counts: { killed: 1, 'timed out': 0, equivalent: 1, survived: 1 },
    problems: [
      'due.ts:2: survived: now > deadline → now >= deadline',
      'due.ts: listed, but did not survive: now > deadline → true',
    ],
  })
})
