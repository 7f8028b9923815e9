import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Harm, worseThanKafka } from './cuts.ts'
import type { ClientResult } from './result.ts'
import { SCENARIOS, type Scenario } from './scenarios.ts'
import { STEADY_KINDS, type SteadyKind } from './steady-client.ts'
import { gapMsMax, violations } from './verdict.ts'

const kind = (name: string): SteadyKind => STEADY_KINDS.find((one) => one.name === name)!
const scenario = (name: string): Scenario => SCENARIOS.find((one) => one.name === name)!
const KILL = scenario('kill -9 of the leader')
const PAUSE = scenario('pause of the leader, longer than a session')
const FINE: ClientResult = {
  kind: kind('ottla'),
  gapMs: 300,
  groupGapMs: 0,
  acknowledged: 9,
  failures: [],
  lost: 0,
  twice: 0,
  reordered: 0,
  misplaced: 0,
  unread: 0,
}

test('scenario names are unique', () => {
  assert.equal(new Set(SCENARIOS.map(({ name }) => name)).size, SCENARIOS.length)
})

test('reports no violation for a clean result, and one violation for each anomaly', () => {
  assert.deepEqual(violations(KILL, FINE), [])
  for (const fault of ['lost', 'twice', 'reordered', 'misplaced', 'unread']) {
    assert.deepEqual(violations(KILL, { ...FINE, [fault]: 2 }), [`2 ${fault}`])
  }
  assert.equal(violations(KILL, { ...FINE, failures: ['refused'] }).length, 1)
  assert.equal(violations(KILL, { ...FINE, gapMs: 3_001 }).length, 1)
})

test('with an unresponsive leader, Ottla’s client resumes after the session timeout, and other clients after the request timeout', () => {
  for (const { name } of STEADY_KINDS) assert.equal(gapMsMax(KILL, kind(name)), 3_000)
  assert.equal(gapMsMax(PAUSE, kind('ottla')), 11_000)
  assert.equal(gapMsMax(PAUSE, kind('librdkafka')), 71_000)
  assert.equal(gapMsMax(PAUSE, kind('kafkajs')), Number.POSITIVE_INFINITY)
})

const KAFKA: Harm = { writePauseMs: 30_000, readPauseMs: 60_000, duplicates: 1, lost: 1, failures: 0 }
const LIMITS: Harm = { writePauseMs: 45_000, readPauseMs: 50_000, duplicates: 6, lost: 0, failures: 0 }

test('each harm has its limit, and Kafka excuses neither a loss nor a pause for the whole cut', () => {
  assert.deepEqual(worseThanKafka(LIMITS, KAFKA), [])
  for (const [name, limit] of Object.entries(LIMITS)) {
    const found = worseThanKafka({ ...LIMITS, [name]: limit + 1 }, KAFKA).map((text) => text.split(' ')[0])
    assert.deepEqual(found, [name])
  }
})
