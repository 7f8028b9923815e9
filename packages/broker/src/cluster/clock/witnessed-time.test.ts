import assert from 'node:assert/strict'
import { test } from 'node:test'
import { advanced, SPANS_MAX, STEPS_MAX, united, type Witness } from './witnessed-time.ts'

const SECOND = 1000

/** Parses periods and steps back in seconds, such as "0-10 500-600 <500". */
function spans(text: string): Witness {
  const witnessed = Array.from(text.matchAll(/(\d+)-(\d+)/g), ([, from, to]) => ({
    fromMs: Number(from) * SECOND,
    toMs: Number(to) * SECOND,
  }))
  return { witnessed, stepsBackMs: Array.from(text.matchAll(/<(\d+)/g), ([, time]) => Number(time) * SECOND) }
}

// biome-ignore format: a table
const ADVANCES: [name: string, before: string, ran: number, now: number, after: string][] = [
  ['the first period begins now', '', 5, 100, '100-100'],
  ['running time extends the last period', '0-10 200-300', 5, 305, '0-10 200-305'],
  ['so does a step of a minute', '200-300', 5, 365, '200-365'],
  ['a larger step begins a new period', '0-10 200-300', 5, 366, '0-10 200-305 366-366'],
  ['a step back of a minute shortens the period', '200-300', 5, 245, '200-245'],
  ['a period after the time is forgotten', '290-300', 5, 245, '245-245'],
  ['so does a larger step back', '0-10 200-300', 5, 244, '0-10 200-244'],
  ['the time under a wrong clock does not count after its correction', '0-100 9000-9300', 5, 405, '0-100 405-405 <405'],
  ['unless it was short', '0-100 9000-9030', 5, 135, '0-135 <135'],
  ['a step back of an hour is not noted', '0-9000 <7', 5, 5405, '0-5405 <7'],
  ['a larger one is', '0-9000 <7 <8000', 5, 5404, '0-5404 <7 <5404 <8000'],
]

for (const [name, before, ran, now, after] of ADVANCES) {
  test(name, () =>
    assert.deepEqual(advanced(spans(before), { ranMs: ran * SECOND, nowMs: now * SECOND }), spans(after)),
  )
}

// biome-ignore format: a table
const UNIONS: [name: string, own: string, others: string, after: string][] = [
  ['a broker that kept running fills a downtime', '0-100 9000-9010', '50-9010', '0-9010'],
  ['a downtime of all remains', '0-100 9000-9010', '0-200 8000-9010', '0-200 8000-9010'],
  ['a new broker takes the history', '9010-9010', '0-200 8000-9010', '0-200 8000-9010'],
  ['a gap of a minute closes', '0-100 9000-9010', '160-200 261-8940 9010-9010', '0-200 261-9010'],
  ['a period within another adds nothing', '0-9010', '100-200 9010-9010', '0-9010'],
  ['no period ends in the future', '9000-9010', '8000-9020 12000-12610', '8000-9010'],
  ['a broker that is ahead adds nothing', '9000-9010', '0-12611', '9000-9010'],
  ['nor does one that is behind', '9000-9010', '0-5409', '9000-9010'],
  ['nor one that reports no period', '9000-9010', '', '9000-9010'],
  ['a list that has missed a step back adds nothing after it', '0-200 9000-9010 <100', '0-9010', '0-200 9000-9010 <100'],
  ['and loses the rest', '0-9010', '50-200 9000-9010 <100', '0-200 9000-9010 <100'],
  ['a step that both know cuts nothing', '0-9010 <100', '9000-9010 <100', '0-9010 <100'],
  ['each is cut at its earliest unknown step', '0-9010 <300', '0-150 8000-9010 <100 <500', '0-150 9010-9010 <100 <300 <500'],
  ['the step of a broker with another time counts when they agree', '0-9010', '0-200 <100', '0-9010'],
]

for (const [name, own, others, after] of UNIONS) {
  test(name, () => assert.deepEqual(united(spans(own), spans(others)), spans(after)))
}

test('the oldest periods are forgotten beyond the limit', () => {
  const all = Array.from({ length: SPANS_MAX + 1 }, (_, at) => ({ fromMs: at * 100 * SECOND, toMs: at * 100 * SECOND }))
  const of = (witnessed: typeof all) => ({ witnessed, stepsBackMs: [] })
  assert.deepEqual(advanced(of(all.slice(0, -1)), { ranMs: 0, nowMs: all.at(-1)!.toMs }), of(all.slice(1)))
  assert.deepEqual(united(of(all.slice(-1)), of(all)), of(all.slice(1)))
})

test('a step that is forgotten beyond the limit does not return, and cuts nothing', () => {
  const own = { ...spans('0-9010'), stepsBackMs: Array.from({ length: STEPS_MAX }, (_, at) => (at + 2) * SECOND) }
  assert.deepEqual(united(own, spans('9000-9010 <1')), own)
})
