import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ClusterRunOptions, clusterRun } from './cluster-run.ts'
import { REPLICATION, SINGLE_BROKER } from './cluster-scenarios.ts'
import { Trial } from './search/trial.ts'

const SEEDS_MAX = 30

for (const lie of ['files', 'names'] as const) {
  test(`the checkers detect a disk that skips fsyncs of ${lie === 'names' ? 'directories' : lie}`, async () => {
    assert.match(await firstAnomalies({ ...SINGLE_BROKER, faults: ['power-loss'], lie }), /^(lost|not in sync)/)
  })
}

test('the checkers detect followers that acknowledge records they have not synced', async () => {
  const topicConfigs = { 'write.caching': 'true' }
  assert.match(await firstAnomalies({ ...REPLICATION, topicConfigs }), /lost|moved|not in sync/)
})

/** Runs seeds until one fails, and returns its anomalies. */
async function firstAnomalies(options: ClusterRunOptions): Promise<string> {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const anomalies = await clusterRun(new Trial({ seed, faultsMs: 2_000 }), options)
    if (anomalies.length > 0) return anomalies.join('\n')
  }
  return ''
}
