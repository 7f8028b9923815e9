import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  decodeClaim,
  encodeClaim,
  type LocalSchedule,
  nextStep,
  type ScheduleClaim,
  type Situation,
  type Step,
} from './schedule-claims.ts'

/** Times are written in seconds, and a timing is its interval. */
const ms = (seconds: number): number => seconds * 1_000
const every = (timing: string) => (afterMs: number) => (Math.floor(afterMs / ms(+timing)) + 1) * ms(+timing)

const MINE = { version: 'mine', rank: 5 }
const [OLDER, NEWER] = [
  { version: 'older', rank: 4 },
  { version: 'newer', rank: 6 },
]
const CONTENDING = { ...MINE, timing: '10' }
const STARTING = { rank: null, startedMs: ms(135) }
const STARTED = { ...MINE, rank: ms(135) }

const claim = (until: number, more: Partial<ScheduleClaim> = {}): ScheduleClaim => ({
  untilMs: ms(until),
  timing: '10',
  owner: MINE,
  contender: null,
  ...more,
})
const writes = (written: ScheduleClaim | null, slots: number[] = []): Step => ({
  claim: written,
  slots: slots.map(ms),
  rank: (written?.owner ?? MINE).rank,
  standbyMs: null,
})
const waits = (seconds: number): Step => ({ claim: null, slots: [], rank: 5, standbyMs: ms(seconds) })
const contends = (until: number): Step => ({
  ...waits(10),
  claim: claim(until, { owner: NEWER, contender: CONTENDING }),
})
const twenty = (first: number, step: number) => Array.from({ length: 20 }, (_, index) => first + index * step)

/** Unless a case says otherwise, the time is 135, and the process has run a schedule with the timing 10 since 0. */
const CASES: readonly (readonly [string, ScheduleClaim | undefined, Partial<LocalSchedule & Situation>, Step])[] = [
  ['a new schedule has no missed slots', undefined, STARTING, writes(claim(135, { owner: STARTED }))],
  ['an owner adds its due slots', claim(110), {}, writes(claim(130), [120, 130])],
  ['an owner without a due slot writes nothing', claim(130), {}, writes(null)],
  ['a restart keeps the rank, and makes up missed slots', claim(110), STARTING, writes(claim(130), [120, 130])],
  [
    'a process keeps its rank if it is higher',
    claim(120, { owner: { ...MINE, rank: 1 } }),
    {},
    writes(claim(130), [130]),
  ],
  [
    'another job with the same timing makes up missed slots',
    claim(110, { owner: NEWER }),
    STARTING,
    writes(claim(135, { owner: STARTED }), [120, 130]),
  ],
  [
    'a start outranks an owner with a faster clock, and does not move the time back',
    claim(200, { owner: { ...NEWER, rank: ms(200) } }),
    STARTING,
    writes(claim(200, { owner: { ...MINE, rank: ms(200) + 1 } })),
  ],
  [
    'another timing makes up the slots that both have',
    claim(90, { owner: NEWER, timing: '15' }),
    STARTING,
    writes(claim(135, { owner: STARTED }), [120]),
  ],
  [
    'another timing has no missed slots if none is common',
    claim(111, { owner: NEWER, timing: '37' }),
    { ...STARTING, startedMs: ms(130) },
    writes(claim(135, { owner: STARTED })),
  ],
  [
    'another timing makes up the newest slot of the former one, if it has that slot',
    claim(40, { owner: NEWER, timing: '40' }),
    { ...STARTING, catchUpMs: 0 },
    writes(claim(135, { owner: STARTED }), [120]),
  ],
  [
    'another timing does not make up the newest slot of the former one otherwise',
    claim(37, { owner: NEWER, timing: '37' }),
    { ...STARTING, catchUpMs: 0 },
    writes(claim(135, { owner: STARTED })),
  ],
  [
    'the former timing stays stored until its missed slots are made up',
    claim(0, { owner: OLDER, timing: '70' }),
    { startedMs: ms(210), nowMs: ms(210) },
    writes(claim(200, { timing: '70' }), [70, 140]),
  ],
  [
    'no slot is taken out of order while the former timing stays stored',
    claim(0, { owner: OLDER, timing: '300' }),
    { startedMs: ms(310), nowMs: ms(310) },
    writes(claim(200, { timing: '300' })),
  ],
  ['the last step of a change stores the new timing', claim(130, { timing: '70' }), {}, writes(claim(135))],
  ['an owner answers a contender', claim(130, { contender: { ...OLDER, timing: '7' } }), {}, writes(claim(135))],
  [
    'a newer definition that returns takes over at once, with its slots since its start',
    claim(112, { owner: OLDER, timing: '7' }),
    {},
    writes(claim(135), [120, 130]),
  ],
  ['a replaced definition waits for its slot', claim(130, { owner: NEWER }), { quietMs: ms(5) }, waits(7)],
  ['so does one of the same rank', claim(130, { owner: { ...NEWER, rank: 5 } }), { quietMs: ms(5) }, waits(7)],
  ['it waits at most a minute', claim(130, { owner: NEWER }), { quietMs: ms(59) }, waits(1)],
  ['it contends after a minute', claim(130, { owner: NEWER }), { quietMs: ms(60) }, contends(130)],
  ['it does not contend right after a claim', claim(120, { owner: NEWER }), { quietMs: ms(1) }, waits(1)],
  ['it contends after its slot', claim(120, { owner: NEWER }), { quietMs: ms(2) }, contends(120)],
  ['it waits for the answer', claim(120, { owner: NEWER, contender: CONTENDING }), { quietMs: ms(9) }, waits(1)],
  [
    'it also waits if another process of its definition has contended with a lower rank',
    claim(120, { owner: NEWER, contender: { ...CONTENDING, rank: 1 } }),
    { quietMs: ms(9) },
    waits(1),
  ],
  [
    'it takes over without an answer, and keeps its rank',
    claim(120, { owner: NEWER, timing: '7', contender: CONTENDING }),
    { quietMs: ms(10) },
    writes(claim(135), [130]),
  ],
  [
    'it displaces an older contender',
    claim(120, { owner: NEWER, contender: { ...OLDER, timing: '7' } }),
    {},
    contends(120),
  ],
  [
    'it lets another contender go first, unless that one is older',
    claim(120, { owner: NEWER, contender: { version: 'other', rank: 5, timing: '7' } }),
    { quietMs: ms(10) },
    waits(10),
  ],
  [
    'a start makes up the slots for which its timing has contended',
    claim(120, { owner: NEWER, timing: '7', contender: CONTENDING }),
    STARTING,
    writes(claim(135, { owner: STARTED }), [130]),
  ],
  [
    'a slot that 0.3.0 has stored continues',
    claim(110, { owner: null, timing: null }),
    STARTING,
    writes(claim(135, { owner: STARTED }), [120, 130]),
  ],
  [
    'a creation that 0.3.0 has stored continues',
    claim(117.5, { owner: null, timing: null }),
    STARTING,
    writes(claim(135, { owner: STARTED }), [120, 130]),
  ],
  [
    'a slot of another timing that 0.3.0 has stored leaves no missed slots',
    claim(111, { owner: null, timing: null }),
    STARTING,
    writes(claim(135, { owner: STARTED })),
  ],
  ['a running process loses no slot to such a claim', claim(111, { timing: null }), {}, writes(claim(135), [120, 130])],
  [
    'many slots that 0.3.0 has missed continue under this timing',
    claim(10, { timing: null }),
    { nowMs: ms(300) },
    writes(claim(210), twenty(20, 10)),
  ],
]

for (const [rule, last, given, step] of CASES) {
  test(rule, () => {
    const local = { ...MINE, timing: '10', next: every('10'), catchUpMs: Infinity, startedMs: 0, ...given }
    const situation = { last, lastNext: every(last?.timing ?? '10'), nowMs: ms(135), quietMs: 0, ...given }
    assert.deepEqual(nextStep(local, situation), step)
  })
}

test('a stored claim is read back, and begins with the time that 0.3.0 reads', () => {
  for (const stored of [claim(120), claim(120, { contender: CONTENDING })]) {
    assert.deepEqual(decodeClaim(Buffer.from(encodeClaim(stored)), claim(1, { contender: CONTENDING })), stored)
    assert.equal(Number.parseInt(encodeClaim(stored), 10), ms(120))
  }
})

test('a time without a valid definition keeps the owner and the contender, and anything else is a new schedule', () => {
  const before = claim(1, { contender: CONTENDING })
  for (const text of ['2000', '2000 {', '2000 null', '2000 {"timing":"10"}', '2000 {"owner":{"rank":1}}']) {
    assert.deepEqual(decodeClaim(Buffer.from(text), before), { ...before, untilMs: 2_000, timing: null })
    assert.deepEqual(decodeClaim(Buffer.from(text), undefined), claim(2, { timing: null, owner: null }))
  }
  for (const value of [null, Buffer.from('soon')]) assert.equal(decodeClaim(value, before), undefined)
})
