import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Trial } from '../search/trial.ts'
import { DISK_EVENTS, DISKS_SCENARIO } from './disks-scenario.ts'

for (const [index, event] of Object.keys(DISK_EVENTS).entries()) {
  test(`the cluster copes with ${event}`, async () => {
    // search/scenarios.test.ts runs the first seeds.
    const seed = Object.keys(DISK_EVENTS).length + index
    const trial = new Trial({ seed, scenario: DISKS_SCENARIO.name, faultsMs: 0 })
    const anomalies = await DISKS_SCENARIO.run(trial)
    assert.deepEqual(anomalies, [], [...anomalies, `${[...trial.features]}`, ...trial.transcript].join('\n'))
  })
}
