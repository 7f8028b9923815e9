import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type FinalState, Progress } from './progress.ts'
import { NOTHING, type Outcome } from './verdict.ts'

/** The even keys are in partition 0, and the odd ones in partition 1. */
const source = [0, 1, 2, 3].map((key) => ({ key, partition: key % 2, offset: key >> 1 }))
const at = (...offsets: number[]) => offsets.map((offset, partition) => ({ partition, offset }))
const ALL = 'read 1 3 0 2, committed 1 3 0 2'

const CASES: readonly [name: string, output: string, Partial<FinalState>, Partial<Outcome>][] = [
  ['each record once is no harm', ALL, {}, {}],
  ['an empty batch has no key', `${ALL}, read , committed `, {}, {}],
  ['a record before a commit is skipped', 'read 1 2 3, committed 1 2 3', {}, { lost: 1 }],
  ['a record after the last commit is not skipped', 'read 0 1 3, committed 0 1 3', {}, { acknowledged: 3 }],
  ['a repeat after a failed commit is not doubled', `read 1, failed with code 2, ${ALL}`, {}, { failed: 1 }],
  ['a repeat after a commit is doubled', `${ALL}, read 2 3`, {}, { doubled: 2 }],
  ['an older or missing offset would repeat records', ALL, { positions: at(1) }, { doubled: 3 }],
  ['a partition has an order', `read 2, ${ALL}`, {}, { reordered: 1 }],
  ['copies have no order', ALL, { copies: [3, 2, 1, 0] }, {}],
  ['a copier is judged by its target', ALL, { copies: [0, 1, 1, 3] }, { lost: 1, doubled: 1 }],
]

for (const [name, output, state, harm] of CASES) {
  test(name, () => {
    const progress = new Progress()
    for (const line of output.split(', ')) progress.take(line)
    const outcome = progress.outcome({ source, positions: at(2, 2), ...state })
    assert.deepEqual(outcome, { ...NOTHING, runs: 1, acknowledged: 4, ...harm })
  })
}
