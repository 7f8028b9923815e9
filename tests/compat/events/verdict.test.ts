import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Expectation, type Harm, harmInLog, NOTHING, type Outcome, verdictOf } from './verdict.ts'

const runWith = (...harms: Harm[]): Outcome => ({ ...NOTHING, ...Object.fromEntries(harms.map((harm) => [harm, 1])) })
const CLEAN = runWith()
const DOUBLED = runWith('doubled')
const FAILED = runWith('failed')
const thrice = (...harms: Harm[]): Outcome[] => Array(3).fill(runWith(...harms))
const RETRYING: Expectation = {
  references: [CLEAN, CLEAN],
  disturbance: 'rejection',
  harmedRunsToFail: 3,
  races: { rejection: ['reordered'], crash: ['doubled'] },
}

const LOGS: readonly [name: string, partitions: number[][], harm: Partial<Outcome>][] = [
  [
    'partitions have no order among them',
    [
      [2, 3],
      [0, 1],
    ],
    {},
  ],
  ['a record that was not acknowledged may be stored', [[0, 1, 2, 3, 4]], {}],
  ['a missing record is lost, even if a copy makes up the count', [[0, 1, 1, 3]], { lost: 1, doubled: 1 }],
  [
    'a copy in another partition is doubled',
    [
      [0, 1, 2],
      [2, 3],
    ],
    { doubled: 1 },
  ],
  ['a late copy is not also reordered', [[0, 1, 2, 0, 3]], { doubled: 1 }],
  [
    'an overtaken record is reordered',
    [
      [1, 0],
      [3, 2],
    ],
    { reordered: 2 },
  ],
  ['a missing topic has lost everything', [], { lost: 4 }],
]

for (const [name, partitions, harm] of LOGS)
  test(name, () => assert.deepEqual(harmInLog([0, 1, 2, 3], partitions), { ...NOTHING, acknowledged: 4, ...harm }))

const CELLS: readonly [
  name: string,
  runs: Outcome[],
  Partial<Expectation>,
  verdict: 'passed' | 'undecided' | Harm[],
][] = [
  ['a cell needs a run', [], {}, 'undecided'],
  ['one run without harm passes', [CLEAN], {}, 'passed'],
  ['harm that both references do passes', [DOUBLED], { references: [DOUBLED, DOUBLED] }, 'passed'],
  ['harm that only Kafka does fails', thrice('doubled'), { references: [DOUBLED, CLEAN] }, ['doubled']],
  ['harm that only the last release does fails', thrice('doubled'), { references: [CLEAN, DOUBLED] }, ['doubled']],
  ['failed records do not excuse a stuck producer', thrice('failed', 'stuck'), { failsRecords: true }, ['stuck']],
  ['a race of the producer passes', thrice('reordered'), {}, 'passed'],
  ['a crash includes the races of a rejection', thrice('reordered', 'doubled'), { disturbance: 'crash' }, 'passed'],
  ['a race needs its disturbance', thrice('reordered'), { disturbance: 'none' }, ['reordered']],
  ['harm that a stall can explain is repeated', [runWith('doubled', 'failed', 'stuck')], {}, 'undecided'],
  ['one clean run does not clear it', [DOUBLED, CLEAN], {}, 'undecided'],
  ['a producer that may lose records has no guarantees', [DOUBLED], { races: { crash: ['lost'] } }, 'undecided'],
  ['two clean runs clear it', [DOUBLED, CLEAN, DOUBLED, CLEAN], {}, 'passed'],
  ['the third harmed run fails', [DOUBLED, CLEAN, DOUBLED, DOUBLED], {}, ['doubled']],
  ['runs with different harms add up', [DOUBLED, FAILED], { harmedRunsToFail: 2 }, ['doubled', 'failed']],
  ['a loss with acks=all fails at once', [runWith('lost')], { disturbance: 'crash' }, ['lost']],
  ['a copy from an idempotent producer fails at once', [DOUBLED], { races: {} }, ['doubled']],
  [
    'a guarantee that a reference breaks is repeated',
    [DOUBLED],
    { races: {}, references: [DOUBLED, CLEAN] },
    'undecided',
  ],
]

for (const [name, runs, expectation, verdict] of CELLS) {
  const expected = typeof verdict === 'string' ? { is: verdict } : { is: 'failed', harms: verdict }
  test(name, () => assert.deepEqual(verdictOf(runs, { ...RETRYING, ...expectation }), expected))
}

test('after two harmed runs, the next one is the last chance', () => {
  assert.deepEqual(verdictOf([DOUBLED, CLEAN, DOUBLED], RETRYING), { is: 'undecided', isLastChance: true })
})
