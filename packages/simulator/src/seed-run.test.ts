import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { queryObjects } from 'node:v8'
import { FakeTime } from '@ottla/base/time/fake-time.ts'
import { letCompositeSignalsGo } from './composite-signals.ts'
import { type SeedRunOptions, seedRun } from './seed-run.ts'

/** Until a planted bug is found. */
const PLANTED_SEEDS_MAX = 30
/** Half as long as by hand (`main.ts --seeds N`), so that the tests see more seeds. */
const FAULTS_MS = 30_000
const SEEDS = 24
/** In this time a single broker ends about seven times. */
const ALONE = { brokers: 1, faultsMs: 2_000 } as const
const SEEDS_ALONE = 60

test('whatever fails, nothing acknowledged is lost, duplicated or reordered, and the cluster comes to rest', async () => {
  await findNothing(SEEDS, ['--faults-ms', String(FAULTS_MS)])
})

test('a single broker keeps what it has acknowledged when its power fails at any operation of its disk', async () => {
  await findNothing(SEEDS_ALONE, ['--brokers', String(ALONE.brokers), '--faults-ms', String(ALONE.faultsMs)])
})

test('a seed gives the same run each time, and leaves nothing of it in memory', async () => {
  letCompositeSignalsGo()
  const run = { seed: 'a', faultsMs: FAULTS_MS }
  const [first, second] = [await seedRun(run), await seedRun(run)]
  assert.deepEqual(second.transcript, first.transcript)
  assert.deepEqual([second.sent, second.acknowledged, second.read], [first.sent, first.acknowledged, first.read])
  assert.equal(queryObjects(FakeTime), 0, 'Thousands of runs follow each other in one process')
})

for (const lie of ['files', 'names'] as const) {
  test(`a disk that reports syncs of ${lie} that it has not done is detected`, async () => {
    assert.match(await firstAnomalies({ ...ALONE, lie }), /lost|waits in the queue/)
  })
}

test('followers that confirm records they have not synced are detected', async () => {
  assert.match(await firstAnomalies({ topicConfigs: { 'write.caching': 'true' } }), /lost|moved|not in sync/)
})

async function findNothing(seeds: number, how: readonly string[]): Promise<void> {
  const main = fileURLToPath(new URL('main.ts', import.meta.url))
  const args = [main, '--seeds', String(seeds), '--jobs', '2', ...how]
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const told: string[] = []
  for await (const line of createInterface({ input: child.stdout })) told.push(line)
  assert.deepEqual(
    told.filter((line) => /^(SEED|NEVER)/.test(line)),
    [],
    told.join('\n'),
  )
  assert.ok(
    told.some((line) => line.startsWith(`${seeds} seeds, 0 with anomalies`)),
    told.join('\n'),
  )
}

/** Of the first seeds that have any. */
async function firstAnomalies(planted: Omit<SeedRunOptions, 'seed'>): Promise<string> {
  for (let seed = 1; seed <= PLANTED_SEEDS_MAX; seed++) {
    const { anomalies } = await seedRun({ seed, ...planted })
    if (anomalies.length > 0) return anomalies.join('\n')
  }
  return ''
}
