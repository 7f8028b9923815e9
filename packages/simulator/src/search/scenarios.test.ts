import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { REPOSITORY_ROOT, regressions } from '@ottla/base/testing/seeds.ts'
import { PROBE_TABLES } from '../cluster-probes.ts'
import { PLANTED_BUGS } from '../planted/bugs.ts'
import { type Case, isTestFile, type Result, replayCommand } from './case.ts'
import { modelFiles } from './model-files.ts'
import { SCENARIOS } from './scenarios.ts'
import { Worker } from './worker.ts'

/** The number of fixed seeds per scenario. */
const SEEDS = 12
const WORKERS_MAX = 4

const workers = Array.from({ length: Math.min(WORKERS_MAX, availableParallelism()) }, () => new Worker())
after(() => {
  for (const worker of workers) worker[Symbol.dispose]()
})

async function assertNoAnomaly(cases: readonly Case[]): Promise<void> {
  const waiting = [...cases]
  const results: Result[] = []
  const work = async (worker: Worker): Promise<void> => {
    for (let one = waiting.shift(); one !== undefined; one = waiting.shift()) results.push(await worker.run(one))
  }
  await Promise.all(workers.map(work))
  const failures = results.flatMap(({ case: one, anomalies }) =>
    anomalies.slice(0, 1).map((text) => `${text}\n${replayCommand(one)}`),
  )
  assert.deepEqual(failures, [])
}

for (const { name: focus } of SCENARIOS) {
  test(`${focus}: runs with the fixed seeds and the regression seeds have no anomalies`, async () => {
    const fixed = Array.from({ length: SEEDS }, (_, index) => ({ focus, seed: index + 1 }))
    await assertNoAnomaly([...fixed, ...regressions().filter((one) => one.focus === focus)])
  })
}

test('a simulation is deterministic regardless of which simulations ran earlier in the process', async () => {
  using fresh = new Worker()
  for (const { name: focus } of SCENARIOS) {
    const run = async (worker: Worker) => ({ ...(await worker.run({ focus, seed: 1 }, { isReplay: true })), cpuMs: 0 })
    const [first, second] = await Promise.all([run(fresh), run(workers[0]!)])
    assert.ok(first.transcript.length > 0)
    assert.deepEqual(first, second)
  }
})

test('every regression seed, planted bug and known fault refers to an existing scenario or test file', () => {
  const names = SCENARIOS.map(({ name }) => name)
  const seededFiles = [...modelFiles(), 'packages/base/src/testing/seeds.test.ts']
  const takesSeeds = (focus: string): boolean => (isTestFile(focus) ? seededFiles : names).includes(focus)
  // The search can run any test file against a planted bug, including exhaustive models, which have no seeds.
  const exists = (focus: string): boolean =>
    isTestFile(focus) ? existsSync(join(REPOSITORY_ROOT, focus)) : names.includes(focus)
  const seeded = [...regressions(), ...SCENARIOS.flatMap(({ knownFaults }) => knownFaults)]
  const stale = [
    ...seeded.filter(({ focus }) => focus !== undefined && !takesSeeds(focus)),
    ...PLANTED_BUGS.filter(({ focus }) => !exists(focus)),
  ]
  assert.deepEqual(stale, [])
})

test('every probe is in the expected coverage of at least one scenario', () => {
  const expected = new Set(SCENARIOS.flatMap(({ expected }) => expected))
  const probes = PROBE_TABLES.flatMap(({ states, branches }) => [...states, ...branches])
  assert.deepEqual(
    probes.filter((name) => !expected.has(name)),
    [],
  )
})
