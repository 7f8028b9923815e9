/** Tiered and diskless topics under faults of brokers and of the object store, and under the actions of an operator. */
import { REMOTE_PROBES } from '@ottla/base/testing/internals.ts'
import type { Scenario } from '../search/scenario.ts'
import { RESTORES, SWEEPS } from './tiered-plan.ts'
import { runTieredTrial } from './tiered-trial.ts'

export const TIERED_SCENARIO: Scenario = {
  name: 'tiered',
  summary: 'tiered and diskless topics, and their bucket',
  faultsMs: 15_000,
  expected: [
    ...REMOTE_PROBES.states,
    ...REMOTE_PROBES.branches,
    'process replaced',
    'object lost',
    'backup restored',
    'cluster copied',
  ],
  knownFaults: [],
  run: runTieredTrial,
}

export const RESTORES_SCENARIO: Scenario = {
  ...TIERED_SCENARIO,
  name: 'restores',
  summary: 'tiered and diskless topics that are restored from a backup',
  expected: ['backup restored', 'remote.lease-in-use', 'remote.log-restored-from-bucket'],
  run: (trial) => runTieredTrial(trial, RESTORES),
}

export const SWEEPS_SCENARIO: Scenario = {
  ...TIERED_SCENARIO,
  name: 'sweeps',
  summary: 'the deletion of diskless objects, with slow listings and replaced processes',
  expected: ['diskless.sweep-begun', 'diskless.sweep-listed', 'process replaced'],
  run: (trial) => runTieredTrial(trial, SWEEPS),
}
