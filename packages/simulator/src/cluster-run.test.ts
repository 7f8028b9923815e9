import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ClusterRunOptions, clusterRun } from './cluster-run.ts'
import { REPLICATION, SINGLE_BROKER } from './cluster-scenarios.ts'
import { Trial } from './search/trial.ts'

const SEEDS_MAX = 30

for (const lie of ['files', 'names'] as const) {
  test(`the checkers detect a disk that skips fsyncs of ${lie === 'names' ? 'directories' : lie}`, async () => {
    await assertFinds(/^(lost|not in sync)/, { ...SINGLE_BROKER, faults: ['power-loss'], lie })
  })
}

test('the checkers detect followers that acknowledge records they have not synced', async () => {
  const topicConfigs = { 'write.caching': 'true' }
  await assertFinds(/lost|moved|not in sync/, { ...REPLICATION, topicConfigs })
})

/**
 * Runs seeds until one has the anomaly. Others may come first: a lost directory can also keep its partition offline.
 */
async function assertFinds(anomaly: RegExp, options: ClusterRunOptions): Promise<void> {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const anomalies = await clusterRun(new Trial({ seed, faultsMs: 2_000 }), options)
    if (anomaly.test(anomalies.join('\n'))) return
  }
  assert.fail(`None of ${SEEDS_MAX} seeds has the anomaly ${anomaly}`)
}
