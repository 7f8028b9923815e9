import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type Evidence,
  type Harm,
  harmInLog,
  type Limits,
  NOTHING,
  type Outcome,
  type Races,
  type Reference,
  verdictOf,
} from './verdict.ts'

const runOf = (counts: Partial<Outcome>): Outcome => ({ ...NOTHING, runs: 1, acknowledged: 100, ...counts })
const runWith = (...harms: Harm[]): Outcome => runOf(Object.fromEntries(harms.map((harm) => [harm, 1])))
const CLEAN = runWith()
const DOUBLED = runWith('doubled')
const FAILED = runWith('failed')
const STUCK = runWith('stuck')
const times = (count: number, counts: Partial<Outcome>): Outcome[] => Array(count).fill(runOf(counts))
const thrice = (...harms: Harm[]): Outcome[] => Array(3).fill(runWith(...harms))
type Expectation = Evidence & Limits

/** A reference on which the event did this to the cell's client. */
const did = (...harms: Harm[]): Reference => ({ outcome: runWith(...harms), row: [] })
const counted = (counts: Partial<Outcome>): Reference => ({ outcome: runOf(counts), row: [] })
/** A reference on which the event harmed only another client, which has these races. */
const didToOther = (races: Races, ...harms: Harm[]): Reference => ({
  outcome: CLEAN,
  row: [{ races, outcome: runWith(...harms) }],
})
const PLAIN: Races = { reordered: 'overtaking', doubled: 'resend' }
const ACKS_1: Races = { ...PLAIN, lost: 'acks=1' }
const COPIER: Races = { failed: 'aborted transaction' }
const RESENT = didToOther(PLAIN, 'doubled')
const RARELY_STUCK = { references: [did('stuck'), counted({ runs: 9, stuck: 1 })] }
const CORRECTED = { references: [RESENT, RESENT], lastRelease: did() }
const RETRYING: Expectation = {
  acknowledgedMin: 60,
  references: [did(), did()],
  harmedRunsToFail: 3,
  racingRunsToFail: 3,
  losingRunsToFail: 1,
  races: PLAIN,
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
  verdict: 'passed' | 'undecided' | (Harm | 'idle')[],
][] = [
  ['a cell needs a run', [], {}, 'undecided'],
  ['one run without harm passes', [CLEAN], {}, 'passed'],
  ['harm that both references do passes', [DOUBLED], { references: [did('doubled'), did('doubled')] }, 'passed'],
  ['harm that only Kafka does fails', thrice('doubled'), { references: [did('doubled'), did()] }, ['doubled']],
  [
    'harm that only the last release does fails',
    thrice('doubled'),
    { references: [did(), did('doubled')] },
    ['doubled'],
  ],
  [
    'failed records do not excuse a stuck producer',
    thrice('failed', 'stuck'),
    { references: [did('failed')] },
    ['stuck'],
  ],
  ['a declared race excuses nothing by itself', thrice('reordered'), {}, ['reordered']],
  ['a race passes if each reference shows it in another client', [DOUBLED], { references: [RESENT, RESENT] }, 'passed'],
  ['a race that only one reference shows fails', thrice('doubled'), { references: [RESENT, did()] }, ['doubled']],
  [
    'such a race may get more runs',
    thrice('doubled'),
    { references: [RESENT, did()], racingRunsToFail: 6 },
    'undecided',
  ],
  ['a race that no reference shows gets no more runs', thrice('doubled'), { racingRunsToFail: 6 }, ['doubled']],
  [
    'the same harm with another cause is no evidence',
    thrice('lost'),
    { races: ACKS_1, references: [didToOther({ lost: 'acks=0' }, 'lost')] },
    ['lost'],
  ],
  [
    'another harm of the same client is no evidence',
    thrice('lost'),
    { races: ACKS_1, references: [didToOther(ACKS_1, 'doubled')] },
    ['lost'],
  ],
  ['another stuck client is no evidence', thrice('stuck'), { references: [didToOther(PLAIN, 'stuck')] }, ['stuck']],
  ['a demotion may cost a race that it cost on the baseline', [DOUBLED], { demotion: RESENT }, 'passed'],
  ['a demotion may cost no other race', thrice('reordered'), { demotion: RESENT }, ['reordered']],
  [
    'a demotion never excuses a loss with acks=1',
    thrice('lost'),
    { races: ACKS_1, demotion: didToOther(ACKS_1, 'lost') },
    ['lost'],
  ],
  [
    'a demotion never excuses an aborted transaction',
    thrice('failed'),
    { races: COPIER, demotion: didToOther(COPIER, 'failed') },
    ['failed'],
  ],
  ['a demotion never excuses a fatal error', thrice('stuck'), { demotion: did('stuck') }, ['stuck']],
  ['harm that a stall can explain is repeated', [runWith('doubled', 'failed', 'stuck')], {}, 'undecided'],
  ['one clean run does not clear it', [DOUBLED, CLEAN], {}, 'undecided'],
  ['a producer that may lose records has no guarantees', [DOUBLED], { races: { lost: 'acks=0' } }, 'undecided'],
  ['two clean runs clear it', [DOUBLED, CLEAN, DOUBLED, CLEAN], {}, 'passed'],
  ['the third harmed run fails', [DOUBLED, CLEAN, DOUBLED, DOUBLED], {}, ['doubled']],
  ['runs with different harms add up', [DOUBLED, FAILED], { harmedRunsToFail: 2 }, ['doubled', 'failed']],
  ['clean runs do not clear a loss with acks=1', [runWith('lost'), CLEAN, CLEAN], { races: ACKS_1 }, ['lost']],
  [
    'such a loss is repeated if one reference shows it',
    [runWith('lost')],
    { races: ACKS_1, references: [did('lost'), did()] },
    'undecided',
  ],
  ['a loss with acks=all fails at once', [runWith('lost')], {}, ['lost']],
  ['a copy from an idempotent producer fails at once', [DOUBLED], { races: {} }, ['doubled']],
  [
    'a guarantee that a reference breaks is repeated',
    [DOUBLED],
    { races: {}, references: [did('doubled'), did()] },
    'undecided',
  ],
  [
    'an accepted harm may take half of the rest',
    times(1, { lost: 60 }),
    { references: [counted({ lost: 20 })] },
    'passed',
  ],
  ['more of it is repeated', times(1, { lost: 61 }), { references: [counted({ lost: 20 })] }, 'undecided'],
  ['more of it in each run fails', times(3, { lost: 61 }), { references: [counted({ lost: 20 })] }, ['lost']],
  [
    'more runs of a reference allow no larger share',
    times(3, { lost: 61 }),
    { references: [counted({ runs: 9, acknowledged: 900, lost: 180 })] },
    ['lost'],
  ],
  ['the race of another client has an amount too', times(3, { doubled: 51 }), { references: [RESENT] }, ['doubled']],
  ['so has the price of a demotion', times(3, { doubled: 51 }), { demotion: RESENT }, ['doubled']],
  [
    'a loss is compared with the best reference',
    times(3, { lost: 70 }),
    { races: ACKS_1, references: [counted({ lost: 90 }), did('lost')] },
    ['lost'],
  ],
  [
    'what grows on a slow machine is compared with the worst reference',
    times(1, { lost: 70, reordered: 70, failed: 200 }),
    {
      races: { lost: 'acks=0' },
      references: [counted({ lost: 50, reordered: 50, failed: 100 }), did('lost', 'reordered', 'failed')],
    },
    'passed',
  ],
  ['failures are a share of all attempts', times(1, { failed: 100 }), { references: [did('failed')] }, 'passed'],
  ['a few failures do not excuse most', times(3, { failed: 110 }), { references: [did('failed')] }, ['failed']],
  ['a client may be stuck as always', [STUCK], { references: [did('stuck'), did('stuck')] }, 'passed'],
  ['one that was rarely stuck is repeated', times(5, { stuck: 1 }), RARELY_STUCK, 'undecided'],
  ['it passes with its first good run', [...times(4, { stuck: 1 }), CLEAN], RARELY_STUCK, 'passed'],
  ['it fails after six stuck runs', times(6, { stuck: 1 }), RARELY_STUCK, ['stuck']],
  ['it may be stuck in half of many runs', [...times(5, {}), ...times(5, { stuck: 1 })], RARELY_STUCK, 'passed'],
  ['it may not be stuck in most of them', [...times(4, {}), ...times(6, { stuck: 1 })], RARELY_STUCK, ['stuck']],
  ['the last release excuses nothing', thrice('doubled'), { lastRelease: RESENT, racingRunsToFail: 6 }, ['doubled']],
  ['a harm that it still shows passes', [DOUBLED], { ...CORRECTED, lastRelease: RESENT }, 'passed'],
  ['a harm that it has corrected is repeated', times(5, { doubled: 1 }), CORRECTED, 'undecided'],
  ['a run without that harm passes', [...times(5, { doubled: 1 }), CLEAN], CORRECTED, 'passed'],
  ['six runs with it fail', times(6, { doubled: 1 }), CORRECTED, ['doubled']],
  [
    'so does a corrected price of a demotion',
    times(6, { doubled: 1 }),
    { demotion: RESENT, lastRelease: did() },
    ['doubled'],
  ],
  ['the limits can accept a relapse', [DOUBLED], { ...CORRECTED, acceptsRelapses: true }, 'passed'],
  ['the least number of records passes', times(1, { acknowledged: 60 }), {}, 'passed'],
  ['a run with fewer is repeated', times(1, { acknowledged: 59 }), {}, 'undecided'],
  [
    'a client that may be stuck must have worked before',
    times(3, { acknowledged: 0, stuck: 1 }),
    { references: [did('stuck')], racingRunsToFail: 6 },
    ['idle'],
  ],
]

for (const [name, runs, expectation, verdict] of CELLS) {
  const expected = typeof verdict === 'string' ? { is: verdict } : { is: 'failed', faults: verdict }
  test(name, () => assert.deepEqual(verdictOf(runs, { ...RETRYING, ...expectation }), expected))
}

test('after two harmed runs, the next one is the last chance', () => {
  assert.deepEqual(verdictOf([DOUBLED, CLEAN, DOUBLED], RETRYING), { is: 'undecided', isLastChance: true })
})
