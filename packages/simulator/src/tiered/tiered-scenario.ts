/** Tiered and diskless topics under faults of brokers and of the object store. */
import type { Scenario } from '../search/scenario.ts'
import { tieredRun } from '../tiered-run.ts'

export const TIERED_SCENARIO: Scenario = {
  name: 'tiered',
  summary: 'tiered and diskless topics, and their bucket',
  faultsMs: 40_000,
  expected: [],
  knownFaults: [],
  async run(trial) {
    await tieredRun(trial.seed, trial)
    return []
  },
}
