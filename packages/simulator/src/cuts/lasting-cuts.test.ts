/** Runs each fault once where it is hardest, because the few fixed seeds of the scenario do not reach them all. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Trial } from '../search/trial.ts'
import { type Cut, LASTING_CUTS_SCENARIO, runCut } from './lasting-cuts-scenario.ts'

const CUTS: [what: string, Cut][] = [
  ['the controller and a broker lose each other', { fault: 'cut-link', brokers: 3, ends: [0, 1] }],
  ['one broker cannot connect to another', { fault: 'blocked-direction', brokers: 3, ends: [1, 2] }],
  ['a broker can open no connection', { fault: 'opens-none', brokers: 3, ends: [1, 0] }],
  ['the controller accepts no connection', { fault: 'accepts-none', brokers: 3, ends: [0, 1] }],
  ['a broker hangs, and loses its session', { fault: 'hung-broker', brokers: 3, ends: [1, 0] }],
  ['the only two brokers lose each other', { fault: 'cut-link', brokers: 2, ends: [0, 1] }],
  ['the only other broker cannot connect to the controller', { fault: 'blocked-direction', brokers: 2, ends: [1, 0] }],
  [
    'established connections are silent, and no leader moves',
    { fault: 'silent-connections', brokers: 3, ends: [0, 1] },
  ],
  ['a link is slow, and no leader moves', { fault: 'slow-link', brokers: 3, ends: [0, 1] }],
  ['a link flaps, and no leader moves', { fault: 'flapping-link', brokers: 3, ends: [0, 1] }],
  ['a broker is saturated, and no leader moves', { fault: 'saturated-broker', brokers: 2, ends: [0, 1] }],
]

for (const [what, cut] of CUTS) {
  test(`partitions, groups and transactions progress while ${what}`, async () => {
    const trial = new Trial({ seed: 1, faultsMs: LASTING_CUTS_SCENARIO.faultsMs })
    assert.deepEqual([...(await runCut(trial, cut)), ...trial.anomalies], [])
  })
}
