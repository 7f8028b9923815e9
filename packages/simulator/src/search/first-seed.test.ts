/** The part of the simulation that `npm test` runs. scenarios.test.ts has all scenarios, and more seeds. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { CLUSTER_SCENARIOS } from '../cluster-scenarios.ts'
import { KILLS_SCENARIO } from '../kills-scenario.ts'
import { replayCommand } from './case.ts'
import { Worker } from './worker.ts'

const worker = new Worker()
after(() => worker[Symbol.dispose]())

for (const { name } of [...CLUSTER_SCENARIOS, KILLS_SCENARIO]) {
  test(`the first seed of the scenario "${name}" has no anomaly`, async () => {
    const one = { focus: name, seed: 1 }
    const { anomalies, counts } = await worker.run(one)
    assert.deepEqual(anomalies, [], `${anomalies[0]}\n${replayCommand(one)}`)
    assert.notDeepEqual(counts, {})
  })
}
