import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileReport, summary } from './mutation-report.ts'
import type { Trial, Verdict } from './trials.ts'

const source = 'const isDue =\n  now >\n    deadline\n'

function trial(verdict: Verdict): Trial {
  return {
    id: '0',
    fileName: 'due.ts',
    location: { start: { line: 1, column: 2 }, end: { line: 2, column: 12 } },
    replacement: 'now >= deadline',
    verdict,
  }
}

test('counts each outcome, and names the survivors by their code', () => {
  const verdicts = ['killed', 'ended the process', 'timed out', 'survived', 'not reached'] as const
  const trials = verdicts.map((verdict) => trial(verdict))
  assert.deepEqual(fileReport('due.ts', { source, trials }), {
    counts: { killed: 1, 'timed out': 1, survived: 3 },
    problems: [
      'due.ts:2: ended the process: now > deadline → now >= deadline',
      'due.ts:2: survived: now > deadline → now >= deadline',
      'due.ts:2: not reached: now > deadline → now >= deadline',
    ],
  })
})

test('sums the reports, and gives the share of survivors', () => {
  const report = fileReport('due.ts', { source, trials: [trial('not reached'), trial('killed'), trial('timed out')] })
  assert.equal(summary([report, report], 'all').trim().replaceAll(/ +/g, ' '), '2 2 2 33.3 % all')
})
