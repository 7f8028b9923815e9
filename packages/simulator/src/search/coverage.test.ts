import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ClusterProbes } from '../cluster-probes.ts'
import { bareResult } from './case.ts'
import { Coverage } from './coverage.ts'
import { Trial } from './trial.ts'

const [LEADING, TRUNCATING, LOADING, ELECTED] = [
  'partition.leading',
  'follower.truncating',
  'coordinator.loading',
  'controller.elected',
] as const

test('coverage records the pairs of states that a broker reaches in quick succession, and lists the missing pairs', () => {
  const [trial, time] = [new Trial({ seed: 1, faultsMs: 0 }), new FakeTime()]
  const probes = new ClusterProbes(trial, time)
  const [one, other, killed] = [probes.of(1, () => true), probes.of(2, () => true), probes.of(3, () => false)]
  one.reach(TRUNCATING)
  other.reach(LOADING)
  killed.reach(ELECTED)
  time.advance(100)
  one.reach(LEADING)
  time.advance(1_000)
  one.reach(LOADING)

  const coverage = new Coverage([LEADING, TRUNCATING, LOADING, ELECTED])
  const observed = { counts: Object.fromEntries(trial.counts), pairs: [...trial.pairs] }
  coverage.add({ ...bareResult({ focus: 'a', seed: 1 }, { anomalies: [], cpuMs: 5 }), ...observed })
  assert.deepEqual(coverage.neverReached([LEADING, ELECTED, 'crash']), [ELECTED, 'crash'])
  assert.deepEqual(coverage.pairs, { met: 1, neverMet: [`${LOADING} + ${TRUNCATING}`, `${LOADING} + ${LEADING}`] })
})

test('a search has tested too little without a run, or if nearly all its sends have failed', () => {
  const coverage = new Coverage([])
  const add = (counts: Record<string, number>): void =>
    coverage.add({ ...bareResult({ focus: 'a', seed: 1 }, { anomalies: [], cpuMs: 5 }), counts })
  assert.equal(coverage.shortfall, 'no run has ended')
  add({})
  assert.equal(coverage.shortfall, null)
  add({ 'delivery failed': 90, 'delivery acknowledged': 9 })
  assert.equal(coverage.shortfall, '9 of 99 sends were acknowledged')
  add({ 'delivery acknowledged': 2 })
  assert.equal(coverage.shortfall, null)
})

test('rare code paths are forced only during fault injection, and only in some runs', () => {
  const taken = (seed: number, isBuggifying: boolean): boolean => {
    const probes = Object.assign(new ClusterProbes(new Trial({ seed, faultsMs: 0 }), new FakeTime()), { isBuggifying })
    const port = probes.of(1, () => true)
    return Array.from({ length: 200 }, () => port.buggify('isr.request-timed-out')).includes(true)
  }
  const seeds = Array.from({ length: 30 }, (_, seed) => seed)
  assert.deepEqual(new Set(seeds.map((seed) => taken(seed, true))), new Set([true, false]))
  assert.deepEqual(new Set(seeds.map((seed) => taken(seed, false))), new Set([false]))
})
