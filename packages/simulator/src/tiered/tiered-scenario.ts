/** Tiered and diskless topics under faults of brokers and of the object store, and under the actions of an operator. */
import { REMOTE_PROBES } from '@ottla/base/testing/internals.ts'
import type { Scenario } from '../search/scenario.ts'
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
